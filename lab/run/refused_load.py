"""Notices a cluster that refuses all sends from the start of the load. Faults would put no message at risk there, and
the drain would wait in vain for its last acknowledgement."""

from collections.abc import Collection, Sequence
from typing import Final

from checkers.text.escaping import visible_line
from lab.errors import SendsRefusedError
from lab.generator.faults import FaultPlan
from lab.plans.plan import Plan
from lab.workers.messages import Progress

PATIENCE_S: Final = 5.0
"""A healthy cluster may refuse its first sends, for example until a new leader has found its followers."""
LEAST_PATIENCE_S: Final = 3.0
MARGIN_S: Final = 1.0  # workers report a few times a second
LEAST_REFUSALS: Final = 3


def patience_s(plan: Plan, faults: Sequence[FaultPlan]) -> float:
    """Return for how long a cluster may refuse all sends: less than usual if the first fault or the end of the load
    would come before the decision."""
    starts_ns = [fault.at_ns for fault in faults if not (fault.after or fault.during)]
    calm_s = PATIENCE_S + MARGIN_S if plan.aging.is_wanted else min([plan.time_limit.ns, *starts_ns]) / 1e9
    return max(LEAST_PATIENCE_S, min(PATIENCE_S, calm_s - MARGIN_S))


class RefusalWatch:
    """Follows the workers' counts. Its time counts from the first refusal, so a slow start uses none of it."""

    def __init__(self, patience_s: float) -> None:
        self._patience_s = patience_s
        self._first_s: float | None = None
        self._refused = 0

    def error(self, now_s: float, workers: Collection[Progress]) -> SendsRefusedError | None:
        """Return the error that ends the run if servers have answered every send so far with an error, and still do so
        after the patience. A timeout or a lost connection is no answer."""
        refused = sum(worker.refusals.count for worker in workers)
        ended = sum(worker.ok + worker.fail + worker.info for worker in workers)
        if refused < ended or refused == self._refused:
            return None
        self._refused = refused
        if self._first_s is None:
            self._first_s = now_s
        if now_s - self._first_s < self._patience_s or refused < LEAST_REFUSALS:
            return None
        answer = max((worker.refusals for worker in workers), key=lambda refusals: refusals.count).last_answer
        return SendsRefusedError(
            f"the cluster refused all {refused:,} sends of the first {now_s - self._first_s:.0f} s, before any fault, "
            f"so nothing was judged; its last answer: {visible_line(answer)}"
        )
