"""Which stalls of a consumer group follow from steps that change its members or partitions? A part of C15."""

from __future__ import annotations

from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.deployments import Vacancy, deployments, member_changes, vacancies
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.machine_pauses import subtract_spans
from checkers.facts.serving_conditions import Span, merge_spans


def vacancy_excuse(facts: Facts, group: str, consumer_group: str, stall: Span) -> Excuse | None:
    """Return an excuse if a replica group delivered nothing because steps had stopped all members that read a queue."""
    vacant = _vacancies_during(facts, group, consumer_group, stall)
    if not _spans_explain_stall(facts, [(vacancy.begin, vacancy.end) for vacancy in vacant], stall):
        return None
    steps = [step for step in deployments(facts.windows) if any(step.covers(vacancy.begin) for vacancy in vacant)]
    return Excuse(
        kind=ExcuseKind.NO_CONSUMER,
        source="the step deploy",
        harm=f"that {group} delivered nothing to {consumer_group}",
        evidence=tuple(sorted({vacancy.event for vacancy in vacant})[:LISTED]),
        steps=tuple(step.id for step in steps),
        span_s=span_s(*stall),
    )


def rebalance_text(facts: Facts, group: str, consumer_group: str, stall: Span) -> str:
    """Return a clause to append to the finding about a stall if a rebalance of the consumers may explain it; else "".

    No event shows a rebalance, so one is assumed for a grace period after partitions were added or members changed.
    """
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    additions = [step for step in facts.windows if step.has(Effect.ADDS_PARTITIONS)]
    after_additions = [(step.inject_begin, step.inject_end + grace_ns) for step in additions]
    after_changes = [(change.time, change.time + grace_ns) for change in member_changes(facts.history, consumer_group)]
    without_consumer = [(one.begin, one.end) for one in _vacancies_during(facts, group, consumer_group, stall)]
    if not consumer_group or not _spans_explain_stall(facts, after_additions + after_changes + without_consumer, stall):
        return ""
    cause = "alter:partitions" if _spans_explain_stall(facts, after_additions, stall) else "deploy"
    return f"; but the consumers may have rebalanced after {cause}: run again without that step"


def _vacancies_during(facts: Facts, group: str, consumer_group: str, stall: Span) -> list[Vacancy]:
    """Return the periods that overlap a stall, and in which a queue of the replica group had no running consumer."""
    return [
        vacancy
        for vacancy in vacancies(facts.history, consumer_group)
        if split_queue(vacancy.queue).group == group and vacancy.begin < stall[1] and stall[0] < vacancy.end
    ]


def _spans_explain_stall(facts: Facts, spans: list[Span], stall: Span) -> bool:
    """Tell whether the spans cover so much of a stall that each remaining part is within the allowed silence."""
    if not spans:
        return False
    allowed_silence_ns = facts.history.meta.progress.window_s * 1e9
    uncovered = subtract_spans(merge_spans(spans), *stall)
    return all(end - begin <= allowed_silence_ns for begin, end in uncovered)
