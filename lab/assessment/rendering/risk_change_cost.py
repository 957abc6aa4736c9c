"""The three lines with which an assessment begins: what can be lost or stopped, what to change, and what that costs.

They are for a reader who reads nothing else, so each also says what is unknown.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.remedy import ChangeKind
from checkers.text.formatting import capitalized, joined, listed, many, sentence
from lab.assessment.conclusions.advice import AdviceState, advice_state
from lab.assessment.conclusions.downtime import Stop, downtime_of, longest_wait
from lab.assessment.conclusions.known_losses import added_by_upgrade
from lab.assessment.conclusions.risks import Level, Risks, risks_of
from lab.assessment.conclusions.table import Harm, harm_of
from lab.assessment.conclusions.tradeoff import (
    Benefit,
    Cost,
    benefit_of,
    cost_of,
    remaining_known_losses,
    steps_in_turn,
)
from lab.assessment.rendering import programs, steps, summary
from lab.assessment.rendering.downtimes import wait_text
from lab.assessment.rendering.phrases import NAMED, named_events, when
from lab.assessment.result import CONSUMERS, NOT_TRIED, PRODUCERS, VALID, AdviceStep, Assessment, Candidate, Row, Worse
from lab.finished_runs.formatting import cell, count
from lab.finished_runs.spread import Difference, milliseconds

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
        """All sentences."""
        return f"{self.answer} {self.rest}".strip()


def three_lines(assessment: Assessment, candidate: Candidate) -> list[Line]:
    """Return the lines of one candidate, in the order of `LABELS`."""
    risks = risks_of(candidate, assessment.omitted_events)
    risk = [*programs.with_risks_of_programs(candidate, [*_harms(risks)]), *_unknowns(assessment, candidate, risks)]
    if advice := steps_in_turn(candidate):
        change = [_changes(advice), *_benefits(benefit_of(candidate), advice), *_known_losses(candidate)]
        cost = [*_costs(cost_of(candidate, advice))]
    else:
        state = advice_state(candidate, is_interrupted=assessment.is_interrupted)
        risk += _known_losses(candidate)
        change = [_without_advice(assessment, candidate, risks, state)]
        is_free = state is AdviceState.NOT_NEEDED and risks.level is Level.SAFE
        cost = ["Nothing, since nothing changes." if is_free else "Not measured, since no change was confirmed."]
    change = programs.with_changes_of_programs(candidate, change, has_advice=bool(advice))
    lines = zip(LABELS, (risk, change, cost), strict=True)
    return [Line(label, first, " ".join(further)) for label, (first, *further) in lines]


def _harms(risks: Risks) -> Iterator[str]:
    """Yield what was lost, and then what stopped. The first sentence is always about losses."""
    table = risks.table
    if table.losing:
        losing = sorted(table.losing, key=lambda row: -(row.lost or 0))
        yield f"Acknowledged messages are lost {named_events(losing, _loss)}."
        yield from filter(None, [sentence(summary.failures_without_loss(table))])
    else:
        yield summary.losses_text(table)
    if unprepared := [row for row in table.rows if row.without_procedure and row.without_procedure.lost]:
        yield f"Without the manual's procedure, messages were lost {named_events(unprepared)}."
    if untried := [row for row in table.rows if _is_safe_only_by_procedure(row)]:
        yield f"Without the manual's procedure, known defects lose messages {named_events(untried)}."
    if table.at_risk and table.failures:
        yield f"Messages were also at risk {named_events(table.at_risk)}."
    yield from (sentence(f"{_some_events(rows)}, {_STOPS[stop]}") for stop, rows in risks.stops.items())
    if table.too_slow:
        yield f"The downtime exceeds your limit {named_events(table.too_slow)}."
    has_recovered = not (risks.stops or any(downtime_of(table.rows, who).endless for who in (PRODUCERS, CONSUMERS)))
    wait = longest_wait(table.rows) if has_recovered else None
    if wait is not None:
        clients = "the lab's clients" if risks.programs.pairs else "clients"
        yield f"In these runs, {clients} waited for up to {wait_text(table.rows)}."
    named = [row for row in table.rows if row.exceeds_downtime or row.may_exceed_downtime or (wait and row is wait.row)]
    if delayed := [row for row in named if row.processor_wait_s]:
        waits = named_events(delayed, lambda row: f" ({cell(row.processor_wait_s, ' s')})")
        yield f"The test machine's lack of CPUs added to the downtime {waits}."


def _is_safe_only_by_procedure(row: Row) -> bool:
    """Return whether an event was survived with the manual's procedure for operators, and was not run without it."""
    return row.verdict == VALID and row.without_procedure is not None and row.without_procedure.verdict == NOT_TRIED


def _some_events(rows: Sequence[Row]) -> str:
    """Return a clause that names at most two events, since the table has them all."""
    return named_events(rows) if len(rows) <= 2 else f"{when(rows[0])} and in {len(rows) - 1} more events"


def _loss(row: Row) -> str:
    details = [f"{count(row.lost)} of {count(row.acknowledged)}" if row.acknowledged else count(row.lost)]
    if harm_of(row) is Harm.MISSED_BY_CONSUMERS:
        details.append("missed by consumers")
    if row.lost_by_promotion:
        share = "" if row.lost_by_promotion == row.lost else f"{row.lost_by_promotion:,} "
        details.append(f"{share}only if you promote a follower")
    return f" ({'; '.join(details + ['accepted'] * row.is_accepted)})"


def _unknowns(assessment: Assessment, candidate: Candidate, risks: Risks) -> Iterator[str]:
    """Yield all that keeps a reader from taking the other events for safe."""
    table, configuration = risks.table, candidate.configuration
    if table.failures and (lucky := len(table.lucky) - len(table.at_risk)):
        yield f"{many(lucky, 'further event')} lost nothing, but without a guarantee."
    if risks.beyond_runs:
        problems = joined([finding.problem for finding in risks.beyond_runs], 2)
        yield f"The audit finds what these runs may not show: {problems}."
    if added_by_upgrade(candidate):
        yield f"The upgrade to {candidate.upgrade_to} adds a known loss."
    gaps = [f"{many(risks.untried, 'event was', 'events were')} not tried"] if risks.untried else []
    gaps += [f"{many(len(table.undecided), 'event is', 'events are')} undecided"] if table.undecided else []
    gaps += ["the assessment was interrupted"] if assessment.is_interrupted else []
    if gaps:
        yield f"{capitalized(listed(gaps))}, so {'more' if table.losing else 'messages'} may be lost."
    if configuration.tables.get("simulated"):
        yield "All runs were simulated."
    if configuration.conditions or candidate.topic_choice:
        yield "See the notes for the conditions of this result."


def _known_losses(candidate: Candidate) -> Iterator[str]:
    if known := remaining_known_losses(candidate):
        yield f"{many(known, 'known loss', 'known losses')} from other tests may still occur."


def _without_advice(assessment: Assessment, candidate: Candidate, risks: Risks, state: AdviceState) -> str:
    if state is AdviceState.NOT_NEEDED and risks.beyond_runs:
        return f"The audit calls for a change: {'; '.join(finding.change for finding in risks.beyond_runs)}."
    if state is AdviceState.NOT_NEEDED and risks.stops:
        return "The lab has no change to advise against the stop."
    if state is AdviceState.NOT_NEEDED and risks.table.lucky:
        return "The lab tries advice only after a loss. See the audit for settings that guarantee these results."
    return summary.what_to_do(candidate, is_interrupted=assessment.is_interrupted)


def _changes(advice: Sequence[AdviceStep]) -> str:
    return f"Use {'; then '.join(map(_changes_of, advice))}."


def _changes_of(step: AdviceStep) -> str:
    """Return the changes of a step, of which those of the clients are only counted if there are many."""
    of_clients = [change for change in step.changes if change.kind is ChangeKind.APPLICATION]
    if len(step.changes) < NAMED or len(of_clients) < 2:
        return steps.changes_text(step.changes)
    of_cluster = [steps.changes_text([change]) for change in step.changes if change not in of_clients]
    return listed([*of_cluster, f"{len(of_clients)} settings in the application"])


def _benefits(benefit: Benefit, advice: Sequence[AdviceStep]) -> Iterator[str]:
    """Yield what the runs with the advice have shown, and what they have not."""
    if all(not step.rows for step in advice):
        yield "No run has confirmed that."
        return
    if benefit.cured:
        is_complete = not (benefit.still_failing or benefit.unavoidable or benefit.unconfirmed)
        events = "that event" if len(benefit.cured) == 1 else "those events"
        where = f"in {events}" if is_complete else named_events(benefit.cured)
        yield f"With that, nothing was lost {where}."
    clauses = {
        "With that, the service goes on": benefit.resuming,
        "It only reduces the risk": benefit.unpromised,
        "With that, the cluster still fails": benefit.still_failing,
        "No known setting helps": benefit.unavoidable,
        "It is not confirmed": benefit.unconfirmed,
        "The stop remains": benefit.still_stopping,
    }
    yield from (f"{clause} {_some_events(rows)}." for clause, rows in clauses.items() if rows)
    if benefit.not_repeated:
        yield f"{many(benefit.not_repeated, 'other event is', 'other events are')} untested with it."


def _costs(cost: Cost) -> Iterator[str]:
    """Yield the costs, the gravest first. There is always one about the latency."""
    if cost.stops_without_replica:
        yield "Sends stop while one replica is down."
    yield from (sentence(f"{_some_events(rows)}, {_WORSE[kind]}") for kind, rows in cost.worse.items())
    yield from (sentence(f"{_some_events(rows)}, {_STOPS[stop]}") for stop, rows in cost.new_stops.items())
    yield from map(steps.expected_cost_text, cost.expected)
    if cost.duplicates:
        yield steps.duplicates_text(cost.duplicates)
    if cost.topology:
        yield f"The cluster needs {steps.changes_text(cost.topology)}."
    if cost.changes_application:
        yield "The application must change."
    yield _latency(cost.latency)


def _latency(figure: Difference | None) -> str:
    if figure is None:
        return "The cost in latency was not measured."
    if figure.finding == "too few runs":
        return "The cost in latency is unknown, since the runs were too few."
    if figure.finding == "slower":
        before, after = milliseconds(figure.first.median), milliseconds(figure.second.median)
        return f"On the test machine, a send takes {after} ms instead of {before} ms ({figure.label})."
    return "Any added latency was within the noise of the test machine."
