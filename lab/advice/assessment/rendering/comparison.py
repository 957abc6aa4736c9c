"""Renders the arguments for and against moving to another cluster, when `lab assess` has tested several."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.text.formatting import listed, many, sentence
from lab.advice.assessment.conclusions.comparison import Recommendation, differences, recommendation
from lab.advice.assessment.conclusions.known_losses import protective_settings, unavoidable_known_losses
from lab.advice.assessment.conclusions.table import Harm, Table, classify_harm
from lab.advice.assessment.event_result import REACHES_BACK, Row
from lab.advice.assessment.rendering.known_losses import move_texts
from lab.advice.assessment.rendering.phrases import NAMED, events_phrase, quoted, skipped_text, when_clause
from lab.advice.assessment.rendering.steps import changes_text
from lab.advice.assessment.rendering.summary import own_notes
from lab.advice.assessment.result import Assessment, Candidate

CHOICE: Final = "Recommendation"
NEEDS_ALL: Final = (
    "a send needs every replica, so sends stop while any of them is down, also for maintenance. A failover does not "
    "help."
)


def comparison_lists(assessment: Assessment) -> dict[str, list[str]]:
    """Return, by heading, the sentences for and against each choice of the reader: to keep the first cluster, to move
    to another, or to apply the advice to either. A single cluster has none."""
    if len(assessment.candidates) < 2:
        return {}
    first, *others = assessment.candidates
    lists = {
        CHOICE: [*_recommendation_texts(first, others), *move_texts(first, others)],
        f"“{first.name}” as it is": list(_present_state_texts(first)),
    }
    for candidate in assessment.candidates:
        if candidate is not first and (points := list(_difference_texts(candidate, first))):
            points += [*_known_loss_texts(candidate), *own_notes(assessment, candidate)]
            lists[f"“{candidate.name}”, compared with “{first.name}” as it is"] = points
        lists[f"“{candidate.name}” with the advice"] = list(_advice_result_texts(candidate))
    return {heading: points for heading, points in lists.items() if points}


def mode_choices(assessment: Assessment) -> dict[str, str]:
    """Return the lab's general recommendation of a mode (a topology, such as "dledger") for each tested system that has
    several. Each is a question with its answer."""
    choices = (candidate.mode_choice for candidate in assessment.candidates)
    return {choice.question: choice.answer for choice in choices if choice}


def _recommendation_texts(first: Candidate, others: Sequence[Candidate]) -> Iterator[str]:
    """Yield the sentences that recommend keeping the `first` cluster with its advice, and say what that costs. Yield
    nothing if the runs do not support that recommendation."""
    if (choice := recommendation(first, others)) is None:
        return
    unsafe = quoted((other.name for other in others), "or")
    scope = " in the events that you have not accepted" if choice.excepts_accepted else ""
    yield (
        f"If losing no message{scope} matters most, keep “{first.name}” and use {_advice_phrase(first)}. With the "
        f"settings that were tried, a move to {unsafe} would not make you safe."
    )
    if choice.stalling:
        yield from _stall_texts(first, choice)
    yield from (f"Do not move to “{name}”: it is deprecated." for name in choice.deprecated)


def _stall_texts(first: Candidate, choice: Recommendation) -> Iterator[str]:
    """Yield sentences that say when sends stop on the recommended cluster."""
    events = events_phrase(choice.stalling)
    stop = f"sends stop {events}, for at least as long as the fault lasts."
    yield f"With those settings, {NEEDS_ALL if first.advice_needs_all_replicas else stop}"
    yield "If sends must resume by themselves, these runs give no candidate to recommend."
    if pairs := quoted(choice.with_two_replicas):
        yield f"{pairs} had only two replicas. A third one may change the result, so assess that next."


def _present_state_texts(first: Candidate) -> Iterator[str]:
    """Yield sentences about how the first cluster did with the user's settings, as the basis of the comparison."""
    if Table(first.rows).is_safe:
        yield " ".join(("It lost nothing in any event that was tried, one run each.", *first.configuration.conditions))
    yield from _drawback_texts(first.rows)
    yield from _known_loss_texts(first)


def _difference_texts(other: Candidate, first: Candidate) -> Iterator[str]:
    """Yield sentences that say where the `other` cluster is safer or less safe than the `first`, and where else it
    fails."""
    compared = differences(other, first)
    if compared.safer:
        settings = listed(Remedy(protective_settings(other)).phrases())
        condition = settings and f" It was tested with {settings}; without that, it is known to lose messages."
        yield f"It is safer {events_phrase(compared.safer)}.{condition}"
    if compared.needs_no_operator:
        yield f"Unlike “{first.name}”, it fails over without an operator."
    if compared.less_safe:
        yield f"It is less safe {events_phrase(compared.less_safe)}."
    yield from _drawback_texts(other.rows)
    if compared.luckier:
        yield f"It lost nothing {events_phrase(compared.luckier)}, but its settings do not promise that."


def _drawback_texts(rows: Sequence[Row]) -> Iterator[str]:
    """Yield sentences about a cluster's failed events, of which only the worst are described, and about the events in
    which clients stalled for too long."""
    table = Table(rows)
    failing = table.failures
    yield from (" ".join(filter(None, _failure_texts(row))) for row in failing[:NAMED])
    if losing := [row for row in failing[NAMED:] if row.measured.lost]:
        yield f"It also lost messages {events_phrase(losing)}."
    if others := [row for row in failing[NAMED:] if not row.measured.lost]:
        yield f"It also failed {events_phrase(others)}."
    if stalling := table.stalling:
        yield f"Sends stop {events_phrase(stalling)}, for at least as long as the fault lasts."
    if slow := table.too_slow:
        yield f"It exceeds the allowed downtime {events_phrase(slow)}."


def _failure_texts(row: Row) -> Iterator[str]:
    """Yield the sentences about an invalid event: its harm, and whether that is unavoidable or accepted."""
    promotion = " and an operator promotes a replica" if row.measured.needs_promotion else ""
    yield sentence(f"{when_clause(row)}{promotion}, {_harm_clause(row)}")
    if row.measured.reaches_back:
        yield REACHES_BACK
    if row.advice and row.advice.is_unavoidable:
        yield from ("No known setting avoids that.", row.advice.failures)
    if row.policy.is_accepted:
        yield "You have accepted this event."


def _harm_clause(row: Row) -> str:
    """Return a clause about what an invalid row meant for clients."""
    messages = many(row.measured.lost or 0, "acknowledged message")
    failed = f"a check failed: {'; '.join(row.judgement.findings)}" if row.judgement.findings else "a check failed"
    return {
        Harm.MISSED_BY_CONSUMERS: (
            f"its consumers missed {messages}. That counts as a loss, although no broker is known to have lost any"
        ),
        Harm.LOST: f"it lost {messages}",
        Harm.NO_RECOVERY: "it did not recover",
        Harm.LOSS_UNDECIDED: f"{failed}. The lab could not tell whether messages were lost",
        Harm.NO_LOSS_PROVEN: f"{failed}. No loss is proven in that run",
        Harm.NO_LOSS_AND_SERVED: f"{failed}. No loss is proven in that run, and clients were served again",
    }[classify_harm(row)]


def _known_loss_texts(candidate: Candidate) -> Iterator[str]:
    """Yield a sentence that counts the losses from other tests which a cluster may have with any settings, if any."""
    if known := unavoidable_known_losses(candidate):
        losses = many(len(known), "loss")
        yield f"Other tests of the lab found {losses} without a known remedy that it may have (listed below)."


def _advice_result_texts(candidate: Candidate) -> Iterator[str]:
    """Yield sentences about how a cluster did with all its advice, and what that costs; nothing without advice."""
    table = Table(candidate.advised_rows)
    if not table.applicable:
        return
    if table.has_survived:
        lucky = events_phrase(table.lucky)
        doubt = lucky and f" That is not guaranteed {lucky}."
        yield f"With {_advice_phrase(candidate)}, it lost nothing in any event that was tried, one run each.{doubt}"
    elif table.failures:
        yield f"With {_advice_phrase(candidate)}, it was not safe in every event."
    else:
        yield f"With {_advice_phrase(candidate)}, not every event has a result."
    yield from filter(None, [skipped_text(table.rows)])
    yield from _drawback_texts(table.rows)
    if candidate.advice_needs_all_replicas:
        yield sentence(NEEDS_ALL)
    if table.has_survived:
        yield from _known_loss_texts(candidate)


def _advice_phrase(candidate: Candidate) -> str:
    """Return all advised changes of a cluster as part of a sentence, those of the topology first."""
    return changes_text((*candidate.topology, *candidate.changes))
