"""Follows the sends of the load in the workers' journals. Their reports of progress come too late for a fault that
waits for a few sends."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

import msgspec

from lab.plans.topology import Queue
from lab.recording.event import Event
from lab.workloads.recorded_calls import CALL
from nemesis.watching import SendsSeen

_SENDS: Final = ("send", "append")
_decode: Final = msgspec.json.Decoder(Event).decode


class JournalSends:
    """Implements `nemesis.watching.Sends` with the journals at these paths. In a workload without messages, all
    operations but its ``reads`` count as sends."""

    def __init__(self, journals: Sequence[Path], reads: Collection[str] = ()) -> None:
        self._reads = reads
        self._journals = journals

    def watch(self, groups: Collection[str]) -> Callable[[], SendsSeen]:
        """See `Sends`."""
        return _Watch(self._journals, groups, self._reads).look


class JournalTails:
    """Reads the events that are added to these journals from now on."""

    def __init__(self, journals: Sequence[Path]) -> None:
        self._offsets = {path: path.stat().st_size for path in journals if path.exists()}

    def new_events(self) -> Iterator[Event]:
        """Yield the events since the last call, journal by journal."""
        for path in self._offsets:
            for line in self._new_lines(path):
                try:
                    yield _decode(line)
                except msgspec.DecodeError:  # the reading began while this line was being written
                    continue

    def _new_lines(self, path: Path) -> list[bytes]:
        with path.open("rb") as journal:
            journal.seek(self._offsets[path])
            *lines, incomplete = journal.read().split(b"\n")
            self._offsets[path] = journal.tell() - len(incomplete)
        return lines


class PositionWatch:
    """Notices that two messages were acknowledged at one position of a queue, which no recovery can make right."""

    def __init__(self, journals: Sequence[Path]) -> None:
        self._tails = JournalTails(journals)
        self._values: dict[tuple[str, int], object] = {}
        self._reused = ""

    def reused_position(self) -> str:
        """Return a phrase that names the first such position; empty if there is none so far."""
        for event in self._tails.new_events():
            is_acknowledged = event["f"] in _SENDS and event["type"] == "ok" and event.get("ack") != "weak"
            offset = event.get("offset")
            if not is_acknowledged or offset is None or offset < 0 or "queue" not in event:
                continue
            if self._values.setdefault((event["queue"], offset), event["value"]) != event["value"]:
                self._reused = self._reused or f"position {offset} of {event['queue']}"
        return self._reused


class _Watch:
    def __init__(self, journals: Sequence[Path], groups: Collection[str], reads: Collection[str]) -> None:
        self._reads = reads
        self._calls: Counter[int] = Counter()  # how many each process has begun
        self._tails = JournalTails(journals)
        self._groups = groups
        self._begun_ns: dict[str, int] = {}  # by the value of a send
        self._acknowledged = 0
        self._acknowledged_older = 0

    def look(self) -> SendsSeen:
        for event in self._tails.new_events():
            if event["f"] in _SENDS:
                self._take(event, str(event["value"]))
            elif event["f"] == CALL and event["value"][0] not in self._reads:
                process = event["process"]
                self._calls[process] += event["type"] == "invoke"
                self._take(event, f"{process}/{self._calls[process]}")
        return SendsSeen(tuple(self._begun_ns.values()), self._acknowledged, self._acknowledged_older)

    def _take(self, event: Event, value: str) -> None:
        """Count one event of the send with this value. If the library chooses the queue, only the answer names it."""
        queue = event.get("queue")
        if self._groups and queue and Queue.parse(queue).group not in self._groups:
            self._begun_ns.pop(value, None)
        elif event["type"] == "invoke":
            self._begun_ns[value] = event["time"]
        elif event["type"] == "ok" and value in self._begun_ns:
            self._acknowledged += 1
        elif event["type"] == "ok":
            self._acknowledged_older += 1
