"""Finds the outages of a consumer group that follow from planned changes of its members or partitions."""

from collections.abc import Iterable

from checkers.checks.service.owed_outages import (
    OwedOutage,
)
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.deployments import Vacancy, deployments, member_changes, vacancies
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.service.serving_conditions import Span
from checkers.facts.serving.obligations import Obligation
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s


def vacancy_exemption(facts: Facts, outage: OwedOutage) -> Exemption | None:
    """Return an exemption for an outage of deliveries from a group, if the plan's deployments of consumers had
    left one of its queues without a consumer for nearly all that time; else None."""
    unread_periods = _periods_without_consumer(facts, outage)
    if not _spans_explain(facts, spans_of(unread_periods), outage):
        return None
    events = sorted({period.event for period in unread_periods})
    return Exemption(
        kind=ExemptionKind.NO_CONSUMER,
        source="the step deploy",
        harm=f"that {outage.group} delivered nothing to {outage.consumer_group}",
        evidence=tuple(events[:LISTED]),
        steps=_causing_deployments(facts, unread_periods),
        span_s=span_s(outage.begin, outage.end),
    )


def spans_of(periods: Iterable[Vacancy | Obligation]) -> list[Span]:
    return [(period.begin, period.end) for period in periods]


def _causing_deployments(facts: Facts, periods: list[Vacancy]) -> tuple[str, ...]:
    """Return the ids of the deploy steps during which one of these periods without a consumer began."""
    return tuple(step.id for step in deployments(facts.faults) if any(step.covers(period.begin) for period in periods))


def rebalance_text(facts: Facts, outage: OwedOutage) -> str:
    """Return a clause to append to the finding about an outage if a rebalance of the consumers may explain it; else "".

    No event shows a rebalance, so one is assumed for a grace period after partitions were added or members changed.
    """
    after_new_partitions = _spans_after_new_partitions(facts)
    after_deployments = _spans_after_deployments(facts, outage)
    if not outage.consumer_group or not _spans_explain(facts, after_new_partitions + after_deployments, outage):
        return ""
    do_partitions_suffice = _spans_explain(facts, after_new_partitions, outage)
    step = "alter:partitions" if do_partitions_suffice else "deploy"  # as a test plan names these steps
    return f"; but the consumers may have rebalanced after {step}: run again without that step"


def _spans_after_new_partitions(facts: Facts) -> list[Span]:
    """Return the span of each step that added partitions, extended by the grace period."""
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    additions = [step for step in facts.faults if step.has(Effect.ADDS_PARTITIONS)]
    return [(step.inject_begin, step.inject_end + grace_ns) for step in additions]


def _spans_after_deployments(facts: Facts, outage: OwedOutage) -> list[Span]:
    """Return the grace period after each change of consumers, and the spans in which a queue had no consumer."""
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    after_changes = [
        (change.time, change.time + grace_ns) for change in member_changes(facts.history, outage.consumer_group)
    ]
    return after_changes + spans_of(_periods_without_consumer(facts, outage))


def _periods_without_consumer(facts: Facts, outage: OwedOutage) -> list[Vacancy]:
    """Return the periods that overlap an outage, and in which a queue of the replica group had no running consumer."""
    return [
        vacancy
        for vacancy in vacancies(facts.history, outage.consumer_group)
        if split_queue(vacancy.queue).group == outage.group
        and vacancy.begin < outage.end
        and outage.begin < vacancy.end
    ]


def _spans_explain(facts: Facts, spans: list[Span], outage: OwedOutage) -> bool:
    """Tell whether these `spans` explain an outage: each part of the outage outside them must be within the allowed
    time without progress."""
    return bool(spans) and not outage.outlasts(spans, facts.history.meta.progress.window_s * 1e9)
