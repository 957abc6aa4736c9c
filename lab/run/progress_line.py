"""The status line of a running run: time left, sends a second, their results, active faults, and the leaders."""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from checkers.text.formatting import joined
from lab.plans.topology import Group
from lab.systems.interface.contract import Views
from lab.workers.messages import Progress
from lab.workload_catalogue.declaration import Workload
from lab.workload_catalogue.shipped.queue import WORKLOAD as QUEUE

OVER_NS: Final = 2_000_000_000  # the rate is the mean over this time, so that it does not jump


class ProgressLine:
    """Remembers when how many sends had ended, to calculate the rate.

    `leader` is the system's word for a leader. With `is_claimed`, only a system file says who leads.
    """

    def __init__(
        self, time_limit_ns: int | None, leader: str = "leader", *, is_claimed: bool = False, workload: Workload = QUEUE
    ) -> None:
        self._workload = workload
        self._limit = time_limit_ns
        self._leader = leader
        self._verbs = ("claims to lead", "claim to lead") if is_claimed else ("leads", "lead")
        self.is_overtime = False
        self.is_aging = False  # the time limit does not count yet
        self._ended: deque[tuple[int, int]] = deque([(0, 0)])

    def render(self, now_ns: int, progress: Iterable[Progress], leaders: Sequence[str], faults: Sequence[str]) -> str:
        """Return the line for this moment of load time; the most important parts come first, for narrow terminals."""
        progress = tuple(progress)
        done, weak, unknown, failed = (
            sum(getattr(worker, key) for worker in progress) for key in ("ok", "weak", "info", "fail")
        )
        parts = [] if self.is_aging or self._limit is None else [self._remaining_text(self._limit - now_ns)]
        rejected = sum(worker.rejected for worker in progress)
        reads = 0 if self._workload.traits.model is None else sum(worker.polled for worker in progress)
        rate = self._rate(now_ns, done + unknown + failed + rejected + reads)
        parts.append(f"{rate:,.0f} {self._workload.unit}/s")
        parts.append(f"{done - weak:,} acknowledged")
        if faults:
            parts.append(f"now {' and '.join(faults)}")
        parts.append(f"{joined(leaders)} {self._verbs[len(leaders) > 1]}" if leaders else f"no {self._leader}")
        errors = sum(worker.refusals.unknown for worker in progress)
        others = {
            "with a weaker answer": weak,
            "unanswered": unknown - errors,
            "answered with an error": errors,
            "refused": failed,
            "rejected": rejected,
            "reads": reads,
        }
        for name, count in others.items():
            if count:
                parts.append(f"{count:,} {name}")
        return " · ".join(parts)

    def _remaining_text(self, remaining_ns: int) -> str:
        if remaining_ns > 0:
            return f"{remaining_ns / 1e9:.0f} s left"
        return "load goes on until all steps are over and the cluster serves" if self.is_overtime else "load has ended"

    def _rate(self, now_ns: int, ended: int) -> float:
        if now_ns < self._ended[-1][0]:  # the clock has begun again, after the aging
            self._ended.clear()
        self._ended.append((now_ns, ended))
        while len(self._ended) > 2 and now_ns - self._ended[1][0] >= OVER_NS:
            self._ended.popleft()
        since, before = self._ended[0]
        return (ended - before) * 1e9 / max(now_ns - since, 1)


def leaders_of(groups: Sequence[Group], answers: Mapping[str, Views], running: Iterable[str]) -> list[str]:
    """Return the nodes that lead a group according to their last answers: of the running nodes that say so, the one
    with the newest term."""
    running_nodes = set(running)
    leaders = []
    for group in groups:
        views = [views[group.name] for node, views in answers.items() if node in running_nodes and group.name in views]
        if leading := [view for view in views if view.leads]:
            leaders.append(max(leading, key=lambda view: view.term or 0).node)
    return list(dict.fromkeys(leaders))
