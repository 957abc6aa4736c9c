"""Renders the three summary lines of `lab assess`: what can be lost or stopped, what to change, and what that costs.

They are for a reader who reads nothing else, so each also says what is unknown.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import capitalized, joined, listed, many, sentence
from lab.advice.assessment.conclusions.advice import AdviceState, advice_state
from lab.advice.assessment.conclusions.downtime import Stop, longest_wait, summarize_downtime
from lab.advice.assessment.conclusions.known_losses import losses_added_by_upgrade
from lab.advice.assessment.conclusions.risks import RiskLevel, Risks, candidate_risks
from lab.advice.assessment.conclusions.table import Harm, classify_harm
from lab.advice.assessment.conclusions.tradeoff import (
    Benefit,
    Cost,
    advice_benefit,
    advice_cost,
    count_remaining_known_losses,
    main_steps,
)
from lab.advice.assessment.event_result import CONSUMERS, NOT_TRIED, PRODUCERS, VALID, Row
from lab.advice.assessment.rendering import programs, steps, summary
from lab.advice.assessment.rendering.differences import application_changes, cluster_changes
from lab.advice.assessment.rendering.downtimes import wait_text
from lab.advice.assessment.rendering.phrases import NAMED, events_phrase
from lab.advice.assessment.result import AdviceStep, Assessment, Candidate, Worse
from lab.stages.results.formatting import cell, count
from lab.stages.results.spread import Difference, milliseconds

LABELS: Final = ("Risk", "Change", "Cost")
_STOPS: Final = {
    Stop.ENDLESS: "the service had not resumed by the end of the run",
    Stop.PRODUCERS: "sends stop until the fault is repaired",
    Stop.CONSUMERS: "consumers stop until the fault is repaired",
    Stop.OPERATOR: "sends stop until an operator acts",
    Stop.ONE_GROUP: "one group of brokers takes no sends until it is repaired",
}
_WORSE: Final = {
    Worse.LOSS: "messages are now lost",
    Worse.FAILED_CHECK: "a check now fails",
    Worse.STALL: "sends now stop until the fault is repaired",
    Worse.LONGER_DOWNTIME: "the outage is now longer",
}


@dataclass(frozen=True, slots=True)
class Line:
    """One of the three lines. `answer` is its first sentence, and `rest` has the further ones."""

    label: str
    answer: str
    rest: str

    @property
    def text(self) -> str:
        """The whole line without its label."""
        return f"{self.answer} {self.rest}".strip()


def three_lines(assessment: Assessment, candidate: Candidate) -> list[Line]:
    """Return the summary of one cluster: the lines "Risk" (what can be lost or stopped), "Change" (what to do about it,
    and whether that was tested) and "Cost" (what that costs)."""
    return _lines(_sentences(assessment, candidate, NAMED)[0])


def short_lines(assessment: Assessment, candidate: Candidate, words: int) -> tuple[list[Line], list[str]]:
    """Return the three lines in at most so many `words`, and for each the rest for which it has no room.

    If the whole is too long, each sentence names only its worst event. The longest line then gives up its last
    sentences, but never its first, the results with the advice, or what was not tried.
    """
    parts, needed = _sentences(assessment, candidate, NAMED)
    if sum(map(_word_count, parts)) > words:
        parts, needed = _sentences(assessment, candidate, 1)
    whole = [[*part] for part in parts]
    while sum(map(_word_count, parts)) > words:
        if not (spare := [(part, text) for part in parts for text in reversed(part[1:]) if text not in needed]):
            break
        part, text = max(spare, key=lambda pair: _word_count(pair[0]))
        part.remove(text)
    rests = (" ".join(text for text in texts if text not in part) for texts, part in zip(whole, parts, strict=True))
    return _lines(parts), [f"{label}: {rest}" for label, rest in zip(LABELS, rests, strict=True) if rest]


def _word_count(texts: Sequence[str]) -> int:
    return sum(len(text.split()) for text in texts)


def _lines(parts: Sequence[Sequence[str]]) -> list[Line]:
    return [Line(label, first, " ".join(further)) for label, (first, *further) in zip(LABELS, parts, strict=True)]


def _sentences(assessment: Assessment, candidate: Candidate, named: int) -> tuple[list[list[str]], list[str]]:
    """Return the sentences of each line, the gravest first, and those that no summary may lack. A sentence has the
    titles of at most `named` events."""
    risks = candidate_risks(candidate, assessment.omitted_events)
    stops = [sentence(f"{_brief_events_phrase(rows, named)}, {_STOPS[stop]}") for stop, rows in risks.stops.items()]
    gaps = [*_gap_texts(assessment, candidate, risks)]
    needed = [*stops[:1], *gaps]
    risk = programs.add_program_risks(candidate, [*_loss_texts(risks, named), *stops, *_downtime_texts(risks)])
    risk += [*_uncertainty_texts(candidate, risks), *gaps]
    if candidate.configuration.conditions or candidate.topic_choice:
        risk.append("See the notes for the conditions of this result.")
    if advice := main_steps(candidate):
        benefit = advice_benefit(candidate)
        tested = [*_tested_texts(benefit, advice, named)]
        needed += tested
        change = [_advice_sentence(advice), *tested, *_benefit_limit_texts(benefit, named)]
        change += _known_loss_texts(candidate)
        cost = [*_cost_texts(advice_cost(candidate, advice), advice, named)]
    else:
        state = advice_state(candidate, is_interrupted=assessment.is_interrupted)
        risk += _known_loss_texts(candidate)
        change = [_what_to_do_if_no_advice(assessment, candidate, risks, state)]
        is_free = state is AdviceState.NOT_NEEDED and risks.level is RiskLevel.SAFE
        cost = ["Nothing, since nothing changes." if is_free else "Not measured, since no change was confirmed."]
    return [risk, programs.add_program_changes(candidate, change, has_advice=bool(advice)), cost], needed


def _loss_texts(risks: Risks, named: int) -> Iterator[str]:
    """Yield at least one sentence about the messages that a cluster lost or put at risk, and about its other
    failures."""
    table = risks.table
    if table.losing:
        largest_first = sorted(table.losing, key=lambda row: -(row.measured.lost or 0))
        yield f"Acknowledged messages are lost {events_phrase(largest_first, _loss_detail, named)}."
        if other_failures := sentence(summary.failures_without_loss(table)):
            yield other_failures
    else:
        yield summary.losses_text(table)
    if unprepared := [row for row in table.rows if row.without_procedure and row.without_procedure.lost]:
        yield f"Without the manual's procedure, messages were lost {events_phrase(unprepared)}."
    if untried := [row for row in table.rows if _is_safe_only_by_procedure(row)]:
        yield f"Without the manual's procedure, messages can be lost {events_phrase(untried)}."
    if table.at_risk and table.failures:
        yield f"Messages were also at risk {events_phrase(table.at_risk)}."


def _downtime_texts(risks: Risks) -> Iterator[str]:
    """Yield sentences about the events in which the service was down for too long. If it always resumed by
    itself, yield the longest wait of the clients."""
    table = risks.table
    if table.too_slow:
        yield f"The downtime exceeds your limit {events_phrase(table.too_slow)}."
    is_endless = any(summarize_downtime(table.rows, who).endless for who in (PRODUCERS, CONSUMERS))
    wait = None if risks.stops or is_endless else longest_wait(table.rows)
    if wait is not None:
        clients = "the lab's clients" if risks.programs.pairs else "clients"
        yield f"In these runs, {clients} waited for up to {wait_text(table.rows)}."
    longest_row = None if wait is None else wait.row
    reported = [
        row
        for row in table.rows
        if row.judgement.exceeds_downtime or row.judgement.may_exceed_downtime or row is longest_row
    ]
    if delayed := [row for row in reported if row.measured.processor_wait_s]:
        waits = events_phrase(delayed, lambda row: f" ({cell(row.measured.processor_wait_s, ' s')})")
        yield f"The test machine's lack of CPUs added to the downtime {waits}."


def _is_safe_only_by_procedure(row: Row) -> bool:
    """Return whether an event was survived with the vendor's procedure for bringing back an old leader, and was not run
    without that procedure. The summary then warns that skipping it is known to lose messages."""
    return row.verdict == VALID and row.without_procedure is not None and row.without_procedure.verdict == NOT_TRIED


def _brief_events_phrase(rows: Sequence[Row], named: int) -> str:
    """Return events as part of a sentence that names at most two of them, since the table has them all."""
    return events_phrase(rows, most=min(named, 2))


def _loss_detail(row: Row) -> str:
    """Return the size of an event's loss and its conditions as a parenthesis: " (412 of 4,020; accepted)"."""
    details = [
        f"{count(row.measured.lost)} of {count(row.measured.acknowledged)}"
        if row.measured.acknowledged
        else count(row.measured.lost)
    ]
    if classify_harm(row) is Harm.MISSED_BY_CONSUMERS:
        details.append("missed by consumers")
    if row.measured.lost_by_promotion:
        share = "" if row.measured.lost_by_promotion == row.measured.lost else f"{row.measured.lost_by_promotion:,} "
        details.append(f"{share}only if you promote a follower")
    if row.policy.is_accepted:
        details.append("accepted")
    return f" ({'; '.join(details)})"


def _uncertainty_texts(candidate: Candidate, risks: Risks) -> Iterator[str]:
    """Yield a sentence for each reason not to take a cluster for safe where it lost nothing: luck, findings of the
    audit, and a risky upgrade."""
    table = risks.table
    if table.failures and (lucky := len(table.lucky) - len(table.at_risk)):
        yield f"{many(lucky, 'further event')} lost nothing, but without a guarantee."
    if risks.beyond_runs:
        problems = joined([finding.problem for finding in risks.beyond_runs], 2)
        yield f"The audit finds what these runs may not show: {problems}."
    if any(finding not in risks.beyond_runs for finding in candidate.untested_code):
        yield "Your application may lose messages in a way that no run tests."
    if losses_added_by_upgrade(candidate):
        yield f"The upgrade to {candidate.upgrade_to} adds a known loss."


def _gap_texts(assessment: Assessment, candidate: Candidate, risks: Risks) -> Iterator[str]:
    """Yield sentences about the events without a result, and about a simulation."""
    table = risks.table
    gaps = []
    if risks.untried:
        gaps.append(f"{many(risks.untried, 'event was', 'events were')} not tried")
    if table.undecided:
        gaps.append(f"{many(len(table.undecided), 'event is', 'events are')} undecided")
    if assessment.is_interrupted:
        gaps.append("the assessment was interrupted")
    if gaps:
        yield f"{capitalized(listed(gaps))}, so {'more' if table.losing else 'messages'} may be lost."

    if candidate.configuration.tables.get("simulated"):
        yield "All runs were simulated."


def _known_loss_texts(candidate: Candidate) -> Iterator[str]:
    """Yield a sentence that counts the losses from other tests which may occur even with the advice, if there are
    any."""
    if known := count_remaining_known_losses(candidate):
        yield f"Other tests found {many(known, 'cause')} of loss that may remain."


def _what_to_do_if_no_advice(assessment: Assessment, candidate: Candidate, risks: Risks, state: AdviceState) -> str:
    """Return the summary line "Change" for a cluster without advice: what the audit calls for, or why the lab advises
    nothing."""
    if state is AdviceState.NOT_NEEDED and risks.beyond_runs:
        return f"The audit calls for a change: {'; '.join(finding.change for finding in risks.beyond_runs)}."
    if state is AdviceState.NOT_NEEDED and risks.stops:
        return "The lab has no change to advise against the stop."
    if state is AdviceState.NOT_NEEDED and risks.table.lucky:
        return "The lab tries advice only after a loss. See the audit for settings that guarantee these results."
    return summary.what_to_do(candidate, is_interrupted=assessment.is_interrupted)


def _advice_sentence(advice: Sequence[AdviceStep]) -> str:
    """Return the sentence that tells the user to apply the steps of the advice: "Use A and B; then C"."""
    return f"Use {'; then '.join(map(_step_phrase, advice))}."


def _step_phrase(step: AdviceStep) -> str:
    """Return every change in a step of the advice as part of a sentence, those of the application last."""
    of_cluster = steps.changes_text(cluster_changes(step))
    of_clients = listed(f"`{str(change).removeprefix('client.')}`" for change in application_changes(step))
    if of_cluster and of_clients:
        return f"{of_cluster}, and in the application {of_clients}"
    return of_cluster or f"{of_clients} in the application"


def _tested_texts(benefit: Benefit, advice: Sequence[AdviceStep], named: int) -> Iterator[str]:
    """Yield whether the advice was tested, which losses it has avoided, and which it has not."""
    if all(not step.rows for step in advice):
        yield "No run has confirmed that."
        return
    if benefit.cured:
        is_complete = not (benefit.still_failing or benefit.unavoidable or benefit.unconfirmed)
        events = "that event" if len(benefit.cured) == 1 else "those events"
        where = f"in {events}" if is_complete else events_phrase(benefit.cured, most=named)
        yield f"In a test with that, nothing was lost {where}."
    clauses = {
        "With that, the cluster still fails": benefit.still_failing,
        "No known setting helps": benefit.unavoidable,
        "It is not confirmed": benefit.unconfirmed,
        "With that, the service goes on": benefit.resuming,
    }
    yield from (f"{clause} {_brief_events_phrase(rows, named)}." for clause, rows in clauses.items() if rows)


def _benefit_limit_texts(benefit: Benefit, named: int) -> Iterator[str]:
    """Yield the events in which the advice guarantees nothing, does not end a stop, or was not run."""
    clauses = {"It only reduces the risk": benefit.unpromised, "The stop remains": benefit.still_stopping}
    yield from (f"{clause} {_brief_events_phrase(rows, named)}." for clause, rows in clauses.items() if rows)
    if benefit.not_repeated:
        yield f"{many(benefit.not_repeated, 'other event is', 'other events are')} untested with it."


def _cost_texts(cost: Cost, advice: Sequence[AdviceStep], named: int) -> Iterator[str]:
    """Yield a sentence for each cost of the advice, the gravest first. There is always one about the latency."""
    if cost.stops_without_replica:
        yield "Sends stop while one replica is down."
    yield from (sentence(f"{_brief_events_phrase(rows, named)}, {_WORSE[kind]}") for kind, rows in cost.worse.items())
    yield from (
        sentence(f"{_brief_events_phrase(rows, named)}, {_STOPS[stop]}") for stop, rows in cost.new_stops.items()
    )
    if cost.duplicates:
        yield steps.duplicates_text(cost.duplicates)
    if is_slower := cost.latency is not None and cost.latency.finding == "slower":
        yield _latency_text(cost.latency)
    yield from map(steps.expected_cost_text, cost.expected)
    if cost.topology:
        yield f"The cluster needs {steps.changes_text(cost.topology)}."
    if cost.changes_application and not any(map(application_changes, advice)):
        yield "The application must change."
    if not is_slower:
        yield _latency_text(cost.latency)


def _latency_text(figure: Difference | None) -> str:
    """Return a sentence about what the advice adds to the time of a send. `figure` is None if that was not measured."""
    if figure is None:
        return "The cost in latency was not measured."
    if figure.finding == "too few runs":
        return "The cost in latency is unknown, since the runs were too few."
    if figure.finding == "slower":
        before = milliseconds(figure.first.median)
        after = milliseconds(figure.second.median)
        return f"On the test machine, a send takes {after} ms instead of {before} ms ({figure.label})."
    return "Any added latency was within the noise of the test machine."
