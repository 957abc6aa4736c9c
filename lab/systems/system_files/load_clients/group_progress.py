"""At the end of a test, waits until its consumer group will get no more messages, and says whether that is proven.

A system file does not tell a group's offsets, and the members run in several workers, which may have been killed. So
the proof is taken from the workers' journals, which are also what the checkers will see.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.history.drain_parts import DRAIN_PART
from checkers.history.lab_events import MEMBER_CHANGE, MemberChange
from lab.load.workloads.client_process import Sentinel
from lab.plan.load_routes import routes_of
from lab.plan.plan import Load, Plan
from lab.plan.schedules.threads import Thread, routes_with_members, threads_of
from lab.plan.topology import Queue, Topology
from lab.systems.interface.contract import RunningCluster
from lab.systems.system_files.load_clients.clients import MEMBERS
from lab.systems.system_files.load_clients.consumers import RECEIVE_S

POLL_S: Final = 0.1
MARGIN_S: Final = 3.0  # added to the file's redelivery_s
GAP_MAX_NS: Final = int(4 * RECEIVE_S * 1e9)
"""The most that counts of the time between two empty answers, so that a member which stalled proves nothing."""


class Event(msgspec.Struct):
    """The fields of a journal's event that the proof needs."""

    time: int
    process: int | str
    type: str
    f: str
    value: Any = None
    queue: str | None = None
    sentinel: bool | int | None = None


class Progress:
    """What the group has done, by the events so far. Each thread's events must be added in their order. Pure.

    ``members`` are the numbers of the consumers' threads among ``threads``. ``quiet_ns`` is how long all of them must
    have got nothing, if messages are left. ``is_wanted`` tells by its queue and its value whether a message passes the
    group's filter.
    """

    def __init__(
        self,
        queues: Sequence[str],
        members: Collection[int],
        threads: int,
        quiet_ns: int,
        is_wanted: Callable[[str, str], bool] = lambda _queue, _value: True,
    ) -> None:
        self._is_wanted = is_wanted
        self._queues = queues
        self._threads = threads
        self._needed_quiet_ns = quiet_ns
        self._handled: set[str] = set()
        self._sentinels: dict[str, str] = {}  # the newest of each queue
        self._stored: dict[str, set[str]] = {}  # what the newest complete read of each queue found
        self._parts: dict[str, set[str]] = {}  # what the parts of the newest long read of each queue have
        self._empty_ns: dict[int, list[int]] = {thread: [] for thread in members}  # when empty answers came
        self._eventful_ns = 0  # when a member last did anything else than to get an empty answer

    def note_change(self, change: MemberChange) -> None:
        """Take note that a member has left the group, or begins to join it."""
        if change.consumes:
            self._empty_ns[change.thread] = []
        else:
            self._empty_ns.pop(change.thread, None)

    def add(self, event: Event) -> None:
        """Take note of one event."""
        if event.f == DRAIN_PART:
            self._add_part(event.value)
        if not isinstance(event.process, int):
            return
        if (empty_ns := self._empty_ns.get(event.process % self._threads)) is not None:
            if event.f == "poll" and event.type == "ok" and not event.value:
                empty_ns.append(event.time)
            elif (event.f, event.type) != ("poll", "invoke"):
                self._eventful_ns = max(self._eventful_ns, event.time)
                empty_ns.clear()
        if event.type != "ok":
            return
        if event.f == "handle" and event.process % self._threads in self._empty_ns:
            self._handled.update(_values(event))
        elif event.f == "drain" and event.queue:
            is_in_parts = isinstance(event.value.get(event.queue), dict)
            self._stored[event.queue] = self._parts.pop(event.queue) if is_in_parts else set(_values(event))
        elif event.f == "send" and event.sentinel and event.queue:
            self._sentinels[event.queue] = event.value

    def _add_part(self, part: Mapping[str, Any]) -> None:
        if not part["after"]:
            self._parts[part["queue"]] = set()
        self._parts[part["queue"]].update(value for _, value in part["entries"])

    def unhandled(self) -> dict[str, int]:
        """Return for each queue how many messages of the final read nobody has handled."""
        return {queue: self._unhandled_count(queue) for queue in self._queues}

    def _unhandled_count(self, queue: str) -> int:
        left = self._stored.get(queue, set()) - self._handled
        return sum(self._is_wanted(queue, value) for value in left)

    def quiet_ns(self) -> int:
        """Return for how long every member has got only empty answers."""
        return min(
            sum(min(end - begin, GAP_MAX_NS) for begin, end in pairwise(times) if begin > self._eventful_ns)
            for times in self._empty_ns.values() or [[]]
        )

    def _lacks_end_marker(self, queue: str) -> bool:
        """An end marker that the group's filter rejects must have been reached by the final read instead."""
        marker = self._sentinels.get(queue)
        if marker is None or self._is_wanted(queue, marker):
            return marker not in self._handled
        return queue not in self._stored

    def proof(self) -> tuple[str | None, str]:
        """Return how it is proven that the group will handle no further message, or None; and a description."""
        left = sum(self.unhandled().values())
        if behind := [queue for queue in self._queues if self._lacks_end_marker(queue)]:
            return None, f"the group has not handled the end marker of {', '.join(behind)}; {left} messages are left"
        if not left and self._stored.keys() >= set(self._queues):
            return "all-handled", "the group has handled every message that the final read found"
        quiet_ns = self.quiet_ns()
        quiet = f"{left} messages are not handled, and all members have got nothing for {quiet_ns / 1e9:.1f} s"
        if quiet_ns >= self._needed_quiet_ns:
            return "quiet", quiet
        return None, f"{quiet}; {self._needed_quiet_ns / 1e9:g} s would prove that these never come"


def _values(event: Event) -> Iterator[str]:
    return (value for entries in event.value.values() for _, value in entries)


def _begins_in(thread: Thread, group: str) -> bool:
    return thread.subscriptions[0].group == group and not thread.is_spare


def progress_of_groups(
    plan: Plan, topology: Topology, redelivery_s: float | None, journals: Path
) -> list[GroupProgress]:
    """Return what follows each consumer group of a plan."""
    threads = threads_of(plan, topology)
    groups = []
    routes = routes_with_members(plan, topology)
    for name in routes.groups:
        assert redelivery_s is not None, "a plan with consumers is refused without it"
        members = [thread.number for thread in threads.of(*MEMBERS) if _begins_in(thread, name)]
        filters = routes.filters_of_members(name)
        groups.append(
            GroupProgress(plan.load, topology.queues, members, len(threads), redelivery_s, journals, name, filters)
        )
    return groups


class GroupProgress:
    """Implements `lab.systems.interface.contract.ConsumerGroups` by following the journals in a folder."""

    def __init__(
        self,
        load: Load,
        queues: Sequence[Queue],
        members: Collection[int],
        threads: int,
        redelivery_s: float,
        journals: Path,
        group: str = "",
        filters: Mapping[int, tuple[str, ...]] | None = None,
    ) -> None:
        self._group = group or load.group
        self._routes = routes_of(load)
        self._filters = dict(filters or {})  # of the members that read the first topic, by thread
        self._topics = [subscription.topic for subscription in self._routes.of_group(self._group)]
        names = [str(queue) for queue in queues if queue.topic in self._topics]
        self._quiet_ns = int((redelivery_s + MARGIN_S) * 1e9)
        self._progress = Progress(names, members, threads, self._quiet_ns, self._is_wanted)
        self._journals = journals
        self._bytes_read: dict[Path, int] = {}
        self._decoder = msgspec.json.Decoder(Event)

    async def settle(self, cluster: RunningCluster, goal: Mapping[Queue, int], deadline_ns: int) -> tuple[bool, str]:
        """See `ConsumerGroups`. The time for a redelivery is added to the deadline twice: a dead member's messages may
        come only after it, and then it must pass without any. No wait gives a proof if no queue has an end marker."""
        if goal:
            deadline_ns += 2 * self._quiet_ns
        while True:
            is_late = cluster.clock.monotonic_ns() >= deadline_ns
            await asyncio.to_thread(self._read_journals)
            proof, description = self._progress.proof()
            if proof or is_late:
                return proof is not None, description
            await asyncio.sleep(POLL_S)

    async def final_state(self, cluster: RunningCluster, sentinels: Mapping[Queue, Sentinel]) -> dict[str, Any]:
        """Return the value of the event ``group-final``, by what `settle` has read."""
        proof = self._progress.proof()[0]
        unhandled = self._progress.unhandled()
        return {
            "group": self._group,
            "lag": dict.fromkeys(unhandled, 0) if proof else unhandled,
            "retry": [],
            "dead": [],
            "topics": self._topics,
            "ok": proof is not None,
            "proof": proof,
            "quiet_ns": self._progress.quiet_ns(),
        }

    def _is_wanted(self, queue: str, value: str) -> bool:
        topic = Queue.parse(queue).topic
        if topic in self._routes.bound:  # the exchange has filtered already
            return True
        if topic == self._routes.topics[0].name and any(self._filters.values()):
            label = self._routes.label_of(topic, value)
            return any(label in labels for labels in self._filters.values())
        return self._routes.is_for(self._group, topic, value)

    def _read_journals(self) -> None:
        """Add the complete lines that were written since the last call."""
        for path in sorted(self._journals.glob("*.jsonl")):
            with path.open("rb") as journal:
                journal.seek(self._bytes_read.setdefault(path, 0))
                for line in journal:
                    if not line.endswith(b"\n"):
                        break
                    self._bytes_read[path] += len(line)
                    with contextlib.suppress(msgspec.DecodeError):  # the merge of the journals reports damage
                        self._add(self._decoder.decode(line))

    def _add(self, event: Event) -> None:
        if event.f != MEMBER_CHANGE:
            self._progress.add(event)
        elif (change := msgspec.convert(event.value, MemberChange)).group == self._group:
            self._progress.note_change(change)
            self._filters[change.thread] = change.labels
