"""Notices a cluster that refuses all sends from the start of a test's load.

Faults would put no message at risk there, and the final read would wait in vain for its last acknowledgement.
"""

from collections.abc import Callable, Collection
from typing import Final

from checkers.text.escaping import visible_line
from lab.errors import SendsRefusedError
from lab.load.workers.messages import Progress
from lab.load.workloads.load_clock import LoadClock

GIVE_UP_AFTER_S: Final = 5.0
"""A healthy cluster may refuse its first sends, for example until a new leader has found its followers."""
REPORT_DELAY_S: Final = 1.0  # workers report a few times a second
POLL_S: Final = 0.1
MIN_REFUSALS: Final = 3


class RefusalWatch:
    """Follows the counts of the ``workers``. Its time counts from the first refusal, so a slow start uses none."""

    def __init__(
        self, workers: Callable[[], Collection[Progress]], now_s: Callable[[], float], unit: str = "sends"
    ) -> None:
        """``workers`` returns each client worker's newest counts. ``unit`` names their operations in the error text."""
        self._unit = unit
        self._workers = workers
        self._now_s = now_s
        self._first_refusal_s: float | None = None
        self._refused_at_last_report = 0

    def error(self) -> SendsRefusedError | None:
        """Update the count of refused sends after a worker's report, and return an error if the run should give up.

        It gives up once every send has been refused for `GIVE_UP_AFTER_S`, with at least `MIN_REFUSALS` refusals.
        """
        refused = self._count_if_all_refused()
        if refused <= self._refused_at_last_report:  # no new refusal, or (0) not all sends were refused
            return None
        self._refused_at_last_report = refused
        if self._first_refusal_s is None:
            self._first_refusal_s = self._now_s()
        refusing_s = self._now_s() - self._first_refusal_s
        if refusing_s < GIVE_UP_AFTER_S or refused < MIN_REFUSALS:
            return None
        most_refused_worker = max(self._workers(), key=lambda worker: worker.refusals.count)
        answer = most_refused_worker.refusals.last_answer
        return SendsRefusedError(
            f"the cluster refused all {refused:,} {self._unit} of the first {refusing_s:.0f} s, before any fault, "
            f"so nothing was judged; its last answer: {visible_line(answer)}"
        )

    async def hold_fault(self, clock: LoadClock) -> bool:
        """Delay a fault while the cluster has refused every send so far, since the run may soon be aborted for that.

        Return False if the load is stopped meanwhile.
        """
        while self._is_undecided():
            if not await clock.sleep_unless_stopped(POLL_S):
                return False
        return True

    def _is_undecided(self) -> bool:
        """Return whether all sends so far were refused, and it is too early to tell whether that will last."""
        is_recent = (
            self._first_refusal_s is not None
            and self._now_s() - self._first_refusal_s < GIVE_UP_AFTER_S + REPORT_DELAY_S
        )
        return is_recent and self._count_if_all_refused() > 0

    def _count_if_all_refused(self) -> int:
        """Return the number of refused sends; 0 if any has ended otherwise, as by a timeout or a lost connection."""
        workers = self._workers()
        refused = sum(worker.refusals.count for worker in workers)
        ended = sum(worker.ok + worker.fail + worker.info for worker in workers)  # info: unknown outcome
        return refused if refused == ended else 0
