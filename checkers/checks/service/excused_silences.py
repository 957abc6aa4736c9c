"""States as excuses of C15 the times in which a group acknowledged nothing, and did not have to."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.checks.service.owed_progress import Obligation
from checkers.excuses import Excuse, ExcuseKind, span_s
from checkers.facts.facts import Facts
from checkers.facts.machine_pauses import clip_spans
from checkers.facts.serving_conditions import Span


def grace_excuses(facts: Facts, owed: Sequence[Obligation], silences: Sequence[Span], window: int) -> Iterator[Excuse]:
    """Yield an excuse for each of the `silences` (times without an acknowledgement) that a grace period makes
    acceptable.

    Such a silence is longer than the allowed `window`, but its part within a span in which the group had to serve
    (`owed`) is not.
    """
    grace_s = facts.history.meta.progress.grace_s
    loaded_ns = facts.idle.non_idle_ns
    for obligation in owed:
        grace_begin = obligation.begin - round(grace_s * 1e9)
        for begin, end in clip_spans(silences, grace_begin, obligation.end):
            silence_ns = loaded_ns(begin, end)  # without pauses of the load
            after_grace_ns = loaded_ns(max(begin, obligation.begin), end) if end > obligation.begin else 0
            if after_grace_ns <= window < silence_ns:
                yield Excuse(
                    kind=ExcuseKind.GRACE_PERIOD,
                    source=f"the grace period of {grace_s:g} s",
                    harm=f"{silence_ns / 1e9:.1f} s without an acknowledgement from {obligation.group}",
                    evidence=_last_change(facts, grace_begin),
                    span_s=span_s(begin, end),
                )


def _last_change(facts: Facts, time: int) -> tuple[int, ...]:
    """Return the events of the fault that was last injected or healed by a time, or else the meta event, which declares
    the grace period."""
    begun = [fault for fault in facts.windows if fault.inject_begin <= time]
    if not begun:
        return (0,)
    return max(begun, key=lambda fault: fault.heal_begin if fault.heal_begin <= time else fault.inject_begin).ops


def idle_excuses(facts: Facts) -> Iterator[Excuse]:
    """Yield an excuse for the lack of acknowledgements during each step that is proven to have paused the load."""
    for step in facts.idle.steps:
        if step.is_injection_proven and facts.idle.idle_ns(step.inject_end, step.heal_begin):
            yield Excuse(
                kind=ExcuseKind.IDLE_TIME,
                source=f"the idle step {step.id}",
                harm=f"{(step.heal_begin - step.inject_end) / 1e9:.1f} s without an acknowledgement",
                evidence=step.ops,
                steps=(step.id,),
                span_s=span_s(step.inject_end, step.heal_begin),
            )
