"""Counts the results of sends during a test's load, for faults that wait for a number of sends.

It follows the client processes' event logs, since their progress reports come too late for a fault that waits for a few
sends.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.load.workloads.recorded_calls import CALL, KEEP
from lab.plan.topology import Queue
from lab.recording.event import Event
from nemesis.injectors.watching import SendsSeen

SEND_OPERATIONS: Final = ("send", "append")
_decode_event: Final = msgspec.json.Decoder(Event).decode


class JournalSends:
    """Implements `nemesis.injectors.watching.Sends` with the journals at these paths. In a workload without messages,
    all operations but its ``reads`` count as sends."""

    def __init__(self, journals: Sequence[Path], reads: Collection[str] = ()) -> None:
        """``journals`` are the clients' event files. ``reads`` names the operations that do not count as sends."""
        self._read_operation_names = reads
        self._journals = journals

    def watch(self, groups: Collection[str]) -> Callable[[], SendsSeen]:
        """Return a function that reports the sends to these groups from now on; without groups, all sends."""
        return _SendCounter(self._journals, groups, self._read_operation_names).look


class JournalTails:
    """Reads the events that are added to these journals from now on."""

    def __init__(self, journals: Sequence[Path]) -> None:
        self._offsets = {path: path.stat().st_size for path in journals if path.exists()}

    def new_events(self, containing: bytes = b"") -> Iterator[Event]:
        """Yield the events since the last call, journal by journal. Only lines ``containing`` a text are decoded."""
        for path in self._offsets:
            for line in self._new_lines(path):
                if containing not in line:
                    continue
                try:
                    yield _decode_event(line)
                except msgspec.DecodeError:  # the reading began while this line was being written
                    continue

    def _new_lines(self, path: Path) -> list[bytes]:
        """Return the complete lines that were added to a journal since the last call."""
        with path.open("rb") as journal:
            journal.seek(self._offsets[path])
            *lines, incomplete = journal.read().split(b"\n")
            self._offsets[path] = journal.tell() - len(incomplete)
        return lines


def per_message(field: Any) -> list[Any]:
    """Return the value or the offset of a send as a list, which it already is for a batch."""
    return field if isinstance(field, list) else [field]


class _SendCounter:
    def __init__(self, journals: Sequence[Path], groups: Collection[str], reads: Collection[str]) -> None:
        """Count the sends to these replica ``groups`` (empty: all) that the clients' ``journals`` get from now on.

        ``reads`` names the operations that do not count as sends.
        """
        self._read_operation_names = reads
        self._calls_by_process: Counter[int] = Counter()  # how many each process has begun
        self._tails = JournalTails(journals)
        self._groups = groups
        self._begun_ns: dict[str, int] = {}  # by the value of a send
        self._acknowledged = 0
        self._acknowledged_from_before_watch = 0

    def look(self) -> SendsSeen:
        """Read the clients' new events, and return the start times of sends and the counts of acknowledgements.

        Acknowledgements of sends that began before this watch are counted separately.
        """
        for event in self._tails.new_events():
            if event["f"] in SEND_OPERATIONS:  # `f` is the operation, and `value` identifies the message
                for message in per_message(event["value"]):
                    self._note_start_or_ack(event, str(message))
            elif event["f"] == CALL:  # a key-value operation; a write counts as a send
                operation_name = event["value"][0]
                if operation_name in self._read_operation_names or event.get("mode") == KEEP:
                    continue
                # A write has no message id, so it is identified as "PROCESS/NUMBER".
                process = event["process"]
                if event["type"] == "invoke":
                    self._calls_by_process[process] += 1
                self._note_start_or_ack(event, f"{process}/{self._calls_by_process[process]}")
        return SendsSeen(tuple(self._begun_ns.values()), self._acknowledged, self._acknowledged_from_before_watch)

    def _note_start_or_ack(self, event: Event, send_id: str) -> None:
        """Note when a send begins ("invoke"), or count its acknowledgement ("ok").

        Sends to unwatched replica groups are dropped. Sends that began before the watch are counted separately.
        """
        queue = event.get("queue")
        if self._groups and queue and Queue.parse(queue).group not in self._groups:  # no groups: all are watched
            self._begun_ns.pop(send_id, None)  # its "invoke" was noted if that event named no queue
        elif event["type"] == "invoke":
            self._begun_ns[send_id] = event["time"]
        elif event["type"] == "ok" and send_id in self._begun_ns:
            self._acknowledged += 1
        elif event["type"] == "ok":
            self._acknowledged_from_before_watch += 1
