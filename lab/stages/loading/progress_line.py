"""The status line of a running run: time left, sends a second, their results, active faults, and the leaders."""

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from checkers.text.formatting import joined
from lab.load.workers.messages import Progress
from lab.plan.topology import Group
from lab.plan.workload_catalogue import QUEUE, Workload
from lab.systems.interface.contract import Views

RATE_WINDOW_NS: Final = 2_000_000_000  # the rate is the mean over this time, so that it does not jump


class _Sample(NamedTuple):
    at_ns: int
    ended: int  # how many operations had ended by then


class ProgressLine:
    """Remembers when how many sends had ended, to calculate the rate.

    `leader` is the system's word for a leader. With `is_claimed`, only a system file says who leads.
    """

    def __init__(
        self, time_limit_ns: int | None, leader: str = "leader", *, is_claimed: bool = False, workload: Workload = QUEUE
    ) -> None:
        """Prepare a run's status line. Without ``time_limit_ns``, it shows no remaining time.

        ``leader`` is the system's word, such as "master". ``is_claimed`` means that the lab cannot verify who leads.
        """
        self._workload = workload
        self._limit = time_limit_ns
        self._word_for_leader = leader
        self._verbs = ("claims to lead", "claim to lead") if is_claimed else ("leads", "lead")
        self.is_overtime = False
        self.delay_ns = 0  # by how much waits have moved the time limit
        self.is_waiting = False  # for something that the verdict needs
        self.has_ended = False  # perhaps before the time limit
        self.has_violation = False
        self.is_aging = False  # the load is still filling the stores, so its time limit does not count yet
        self._rate_samples = deque([_Sample(at_ns=0, ended=0)])

    def render(self, now_ns: int, progress: Iterable[Progress], leaders: Sequence[str], faults: Sequence[str]) -> str:
        """Return the status line, such as "12 s left · 200 sends/s · 1,600 acknowledged · n1 leads · 3 refused".

        The most important parts come first, for narrow terminals.
        """
        progress = tuple(progress)
        acknowledged = sum(worker.ok - worker.weak for worker in progress)  # weak: less than the configured guarantee
        other_outcomes = self._other_outcomes(progress)
        rate = self._rate(now_ns, ended=acknowledged + sum(other_outcomes.values()))
        parts = ["VIOLATION"] if self.has_violation else []
        if self._limit is not None and not self.is_aging:
            parts.append(self._remaining_text(self._limit + self.delay_ns - now_ns))
        parts.append(f"{rate:,.0f} {self._workload.unit}/s")
        parts.append(f"{acknowledged:,} acknowledged")
        if faults:
            parts.append(f"now {' and '.join(faults)}")
        parts.append(self._leaders_text(leaders))
        parts += [f"{count:,} {label}" for label, count in other_outcomes.items() if count]
        return " · ".join(parts)

    def _other_outcomes(self, progress: Sequence[Progress]) -> dict[str, int]:
        """Count all finished operations other than fully acknowledged writes, by their label in the status line."""
        unknown = sum(worker.info for worker in progress)  # they may or may not have taken effect
        unknown_after_error = sum(worker.refusals.unknown for worker in progress)
        sends_messages = self._workload.traits.sends_messages
        return {
            "with a weaker answer": sum(worker.weak for worker in progress),
            "unanswered": unknown - unknown_after_error,
            "answered with an error": unknown_after_error,
            "refused": sum(worker.fail for worker in progress),  # certainly without effect
            "rejected": sum(worker.rejected for worker in progress),  # such as a failed compare-and-set
            "reads": 0 if sends_messages else sum(worker.polled for worker in progress),
        }

    def _leaders_text(self, leaders: Sequence[str]) -> str:
        """Return a text such as "n1 leads" or "no leader"."""
        if not leaders:
            return f"no {self._word_for_leader}"
        singular, plural = self._verbs
        return f"{joined(leaders)} {plural if len(leaders) > 1 else singular}"

    def _remaining_text(self, remaining_ns: int) -> str:
        """Return the status line's countdown, such as "12 s left"; after the time limit, whether the load goes on."""
        if remaining_ns > 0 and not self.has_ended:
            return f"{remaining_ns / 1e9:.0f} s left"
        if self.is_overtime:
            return "load goes on until all steps are over and the cluster serves"
        return "load goes on" if self.is_waiting and not self.has_ended else "load has ended"

    def _rate(self, now_ns: int, ended: int) -> float:
        """Add a sample of how many operations have ``ended``, and return their rate per second in a sliding window."""
        if now_ns < self._rate_samples[-1].at_ns:  # the clock restarts once the stores are prefilled
            self._rate_samples.clear()
        self._rate_samples.append(_Sample(now_ns, ended))
        # Keep just enough samples to span the window.
        while len(self._rate_samples) > 2 and now_ns - self._rate_samples[1].at_ns >= RATE_WINDOW_NS:
            self._rate_samples.popleft()
        oldest = self._rate_samples[0]
        return (ended - oldest.ended) * 1e9 / max(now_ns - oldest.at_ns, 1)


def leaders_of(groups: Sequence[Group], answers: Mapping[str, Views], running: Iterable[str]) -> list[str]:
    """Return the leaders of the replica groups, each once. ``answers`` has the last statuses, by node and group.

    If several running nodes say that they lead a group, the newest term wins.
    """
    running_nodes = set(running)
    running_answers = [by_group for node, by_group in answers.items() if node in running_nodes]
    leaders = []
    for group in groups:
        views = [by_group[group.name] for by_group in running_answers if group.name in by_group]
        leading = [view for view in views if view.leads]
        if leading:
            leaders.append(max(leading, key=lambda view: view.term or 0).node)
    return list(dict.fromkeys(leaders))
