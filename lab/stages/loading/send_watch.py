"""Watches the results of sends during the load: counts them for faults, and notices reused offsets and refusals.

It follows the client processes' event logs, since their progress reports come too late for a fault that waits for a few
sends.
"""

from array import array
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.text.escaping import visible_line
from lab.errors import SendsRefusedError
from lab.load.workers.messages import Progress
from lab.load.workloads.load_clock import LoadClock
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


# --- Notices during the load that two messages were acknowledged at one position, which no recovery can make right.


class PositionWatch:
    """Follows the clients' ``journals`` from now on."""

    def __init__(self, journals: Sequence[Path]) -> None:
        self._tails = JournalTails(journals)
        self._queues: defaultdict[str, _Positions] = defaultdict(_Positions)
        self._first_reuse_text = ""

    def reused_position(self) -> str:
        """Read the clients' new events, and return the first offset at which two different messages were acknowledged,
        as "position 7 of QUEUE"; "" if there is none so far."""
        if self._first_reuse_text:
            return self._first_reuse_text
        for event in self._tails.new_events(containing=b'"offset"'):
            # `f` is the operation, and `value` the message. A weak ack promises less than the configured guarantee.
            is_acknowledged = event["f"] in SEND_OPERATIONS and event["type"] == "ok" and event.get("ack") != "weak"
            if not is_acknowledged or event.get("offset") is None or "queue" not in event:
                continue
            for offset, message in zip(per_message(event["offset"]), per_message(event["value"]), strict=True):
                if 0 <= offset < 2**63 and not self._queues[event["queue"]].claim(offset, hash(str(message))):
                    self._first_reuse_text = f"position {offset} of {event['queue']}"
                    return self._first_reuse_text
        return ""


class _Positions:
    """The acknowledged positions of one queue, in 16 bytes each. They come almost in order, and may have large gaps."""

    def __init__(self) -> None:
        self._sorted_offsets = array("q")
        self._message_hashes = array("q")

    def claim(self, offset: int, message_hash: int) -> bool:
        """Note a message at an offset. Return False if another one has that offset."""
        index = bisect_left(self._sorted_offsets, offset)
        if index < len(self._sorted_offsets) and self._sorted_offsets[index] == offset:
            return self._message_hashes[index] == message_hash
        self._sorted_offsets.insert(index, offset)
        self._message_hashes.insert(index, message_hash)
        return True


# --- Notices a cluster that refuses all sends from the start of the load. Faults would put no message at risk there,
# and the drain would wait in vain for its last acknowledgement.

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
