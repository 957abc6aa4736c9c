"""Converts the sends and reads of a brokerlab run into operations on a log or a FIFO queue, for `lab check --model`.

Each message queue is one object. As append-log, each attempt of a send is an append, and every message in an answer a
read of its offset. An empty answer (see `checkers.facts.queues.log_operations`) and an offset that a complete final
read skipped are reads that found nothing there. As fifo-queue, the first delivery of a message dequeues it, since
reading a log removes nothing. A send that was answered with another status than SEND_OK is pending.

Positions may begin anywhere and have gaps: if messages were seen at 1, 2 and 5, they get the offsets 0, 1 and 2. Both
`lab check --model append-log` and the page of a run take their operations from `as_logs`.

A file is read once, into columns; an operation becomes an object when it is accessed.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any, Final

import msgspec
import numpy as np
import numpy.typing as npt

from checkers.facts.facts import Facts, gather
from checkers.facts.queues.log_operations import (
    empty_reads,
    entries_read,
    rows_by_queue,
    skipped_by_drains,
    stored_by_attempts,
)
from checkers.facts.queues.read_order import answers_before_requested_offsets, has_entries, skipped_messages
from checkers.history.builder import REGISTER_READ, RULE_RETIRED, SET_READ, HistoryBuilder
from checkers.history.columns import ALIAS_TOPICS, DRAIN, FAIL, INFO, OK, History, distinct
from checkers.history.compiled_reader import COMPILED_READER, CompiledReader
from checkers.history.event import SEND_OK, Event, HistoryError
from checkers.history.files import decode_block
from checkers.history.meta import MetaError
from checkers.linearizability.formats.opened_file import HistoryFile
from checkers.linearizability.operations import NEVER, NULL, Code, Int, LazyOperations, Operation, Operations, Outcome
lazy from checkers.linearizability.formats import json_lines
lazy from checkers.linearizability.formats.kept_locks import expiry_exemptions
lazy from checkers.linearizability.formats.lab_calls import ModelOperations, model_operations, recorded_calls

MODELS: Final = ("append-log", "fifo-queue")
SKIPPED_MAX: Final = 1000
"""How many skipped offsets of one drain become reads; the first of them is enough for a verdict."""

SHAPE: Final = (
    "this operation is not of the lab's format: a message is a string, an offset and a length a whole number from 0, "
    "an answer {queue: [[offset, message], …]}, and a send names its queue"
)

NO_MESSAGES: Final = "this reads a set or a register; only messages can be decided as a log or a queue"

_NAMES: Final = {
    Code.APPEND: "append",
    Code.LOG_READ: "read",
    Code.LOG_END: "read",
    Code.ENQUEUE: "enqueue",
    Code.DEQUEUE: "dequeue",
}
_COLUMN_TYPES: Final[Mapping[str, Any]] = {
    "code": np.int8, "outcome": np.int8, "queue": np.int32, "call": np.int32, "event": np.int32, "value": np.int64,
    "offset": np.int64, "node": np.int16,
}  # fmt: skip
"""As narrow as the history's columns, since a long run has several rows for each message."""
_OUTCOMES: Final[Mapping[int, Outcome]] = {OK: "ok", FAIL: "fail", INFO: "info"}


def read(
    source: HistoryFile, model: str | None, *, reader: CompiledReader | None = COMPILED_READER
) -> LabOperations | ModelOperations:
    """Read a history of the lab for one of `MODELS`, or for any model if its workload has no messages.

    Raises `FormatError` with the line of the first mistake.

    Values that were sent twice or belong to another run, and processes that go on after an unknown outcome, break rules
    of check history-sound, but do not keep a queue from being decided.
    """
    builder, lines = _events(source, reader)
    has_calls = not builder.meta.traits.sends_messages
    if model not in MODELS and not has_calls:
        models = " or ".join(MODELS)
        raise source.error(
            0,
            f"a history of the lab is judged as {models}, not as {model or 'a model of yours'}; without --model all "
            "checkers of the lab judge it",
        )
    history = builder.build()
    mistakes = [(breach.index, breach.text) for breach in history.breaches if breach.rule < RULE_RETIRED]
    if model is not None and not has_calls:
        mistakes += [(index, SHAPE) for index in (*builder.malformed, *_out_of_range(history, model))]
    mistakes += [(event.index, NO_MESSAGES) for name in (SET_READ, REGISTER_READ) for event in history.lab(name)]
    if mistakes:
        index, reason = min(mistakes)
        raise source.error(lines[index], reason)
    if has_calls:
        converted = model_operations(recorded_calls(history), model, str(source.path))
        unproven = (exemption.text for exemption in expiry_exemptions(history) if not exemption.holds)
        return ModelOperations(converted.operations, (*converted.doubts, *unproven))
    return as_logs(history, lines) if model == "append-log" else LabOperations(history, _fifo(history), lines)


def as_logs(history: History, lines: Sequence[int] | None = None, facts: Facts | None = None) -> LabOperations:
    """Return the operations of a loaded history on logs without gaps. `lines` has the line of each event. A caller
    that has the history's `facts` saves deriving them again."""
    rows, positions, names = _log(history, facts)
    offsets = rows.offset
    renumbered = {}
    shifts = {}
    for queue, places in rows_by_queue(rows.queue).items():
        known = positions.get(queue, np.zeros(0, np.int64))
        if len(known) and known[-1] >= len(known):
            placed = places[offsets[places] != NULL]
            offsets[placed] = np.searchsorted(known, offsets[placed])
            renumbered[history.queues[queue]] = _renumbering_text(known, history.meta.words.position)
            if known[-1] - known[0] < len(known):
                shifts[history.queues[queue]] = int(known[0])
    return LabOperations(history, rows, lines or range(1, len(history) + 1), renumbered, names, shifts)


def _renumbering_text(positions: Int, word: str) -> str:
    gaps = ", and the gaps are not counted" if positions[-1] - positions[0] >= len(positions) else ""
    return f"Offset 0 stands for the recorded {word} {positions[0]}{gaps}."


def _events(source: HistoryFile, reader: CompiledReader | None) -> tuple[HistoryBuilder, Sequence[int]]:
    """Return a builder with all events of a file, and the line of each event."""
    builder = HistoryBuilder()
    decoder = msgspec.json.Decoder(Event)
    take = partial(builder.take, reader) if reader is not None else None
    blank: list[int] = []
    last = 0
    for first, count, block in source.blocks():
        before = builder.count
        last = first + count
        text = block if block.endswith(b"\n") else block + b"\n"
        try:
            for events in decode_block(source.path, text, decoder, take, before):
                builder.add(events)
        except MetaError as error:
            raise source.error(first + builder.count - before, str(error)) from None
        except HistoryError as error:
            json_lines.decode_block(source, first, count, block, decoder)  # raises an error that describes the mistake
            raise source.error(error.line, error.reason) from None
        if builder.count - before < count:
            blank += [number for number, line in enumerate(text.split(b"\n")[:-1], first) if not line.strip()]
    return builder, sorted({*range(1, last)}.difference(blank)) if blank else range(1, builder.count + 1)


def _out_of_range(history: History, model: str) -> list[int]:
    """Return the events with an offset or a length out of range, or without a queue that the model needs."""
    sends = history.sends
    reads = history.reads
    entries = history.entries
    ends = history.ends
    is_log = model == "append-log"  # a send then needs no queue, and `why_no_logs` deals with missing positions
    lowest = -1 if is_log and history.meta.claims.by else 0  # a system file need not tell positions
    lacks_queue = (sends.queue < 0) & (not is_log)
    is_invalid = (entries.offset < lowest) | (entries.offset >= NEVER)
    invalid_events = (
        reads.returned[entries.read[is_invalid]],
        np.maximum(sends.invoked, sends.returned)[lacks_queue | (sends.offset >= NEVER)],
        ends.returned[(ends.queue < 0) | (ends.length < 0) | (ends.length >= NEVER)],
    )
    return [int(events.min()) for events in invalid_events if len(events)]


@dataclass(frozen=True, slots=True, eq=False)
class _Rows:
    """Operations as columns.

    `call` and `event` are the indices of the events that invoked and completed an operation (-1: none). `value`,
    `queue` and `node` are numbers of the history. `value` and `offset` are `NULL` where there is none.
    """

    code: Int
    outcome: Int
    queue: Int
    call: Int
    event: Int
    value: Int
    offset: Int
    node: Int

    @classmethod
    def of(cls, **columns: Any) -> _Rows:
        """Return rows. A single number stands for a column that repeats it."""
        size = len(columns["queue"])
        return cls(
            **{name: np.broadcast_to(np.asarray(column, _COLUMN_TYPES[name]), size) for name, column in columns.items()}
        )

    def at(self, places: Int) -> _Rows:
        """Return some rows."""
        return _Rows(*(getattr(self, column.name)[places] for column in fields(self)))


def _in_order(parts: Sequence[_Rows]) -> _Rows:
    """Return all rows in the order of their invocations. Rows of the same call keep their order."""
    order = np.argsort(np.concatenate([part.call for part in parts]), kind="stable")
    return _Rows(*(np.concatenate([getattr(part, column.name) for part in parts])[order] for column in fields(_Rows)))


def _sends(history: History, code: Code) -> _Rows:
    sends = history.sends
    strong = [number for number, name in enumerate(history.statuses) if name == SEND_OK]
    weak = (sends.type == OK) & (sends.status >= 0) & ~np.isin(sends.status, strong)
    outcome = np.where(weak, INFO, sends.type)
    placed = (outcome == OK) & (sends.offset >= 0) & (code == Code.APPEND)
    return _Rows.of(
        code=int(code), outcome=outcome, queue=sends.queue, call=sends.invoked, event=sends.returned, value=sends.value,
        offset=np.where(placed, sends.offset, NULL), node=np.where(sends.returned >= 0, sends.node, -1),
    )  # fmt: skip


def _log(history: History, facts: Facts | None) -> tuple[_Rows, dict[int, Int], Sequence[str]]:
    """Return the operations with their recorded positions, by queue all positions that have had a message, and the
    names of the values. Queues in which brokers keep copies, such as those for retries, are left out."""
    appends = _sends(history, Code.APPEND)
    attempts, messages_read, names = _further_attempts(history, appends, _messages_read(history))
    empty = empty_reads(history)
    ends_read = _Rows.of(
        code=int(Code.LOG_END), outcome=OK, queue=empty.queue, call=empty.invoked, event=empty.returned, value=NULL,
        offset=empty.offset, node=empty.node,
    )  # fmt: skip
    skips = list(_skipping_reads(history, facts, messages_read))
    positions = _positions([appends, messages_read, *skips])
    skipped = [
        _reads(history, Code.LOG_END, np.full(len(missing), drain)[:SKIPPED_MAX], NULL, missing[:SKIPPED_MAX])
        for drain, missing in skipped_by_drains(history, positions).items()
    ]
    rows = _in_order([appends, attempts, messages_read, ends_read, *skipped, *skips])
    logs = [number for number, name in enumerate(history.queues) if not name.startswith(ALIAS_TOPICS)]
    is_of_log = np.isin(rows.queue, logs)
    return rows if is_of_log.all() else rows.at(np.flatnonzero(is_of_log)), positions, names


def _skipping_reads(history: History, facts: Facts | None, messages_read: _Rows) -> Iterator[_Rows]:
    """Yield reads for the messages that readers skipped. One that asked for 12, or had got 11, and then got 13 was
    given 13 for offset 12, and likewise one that asked for 12 and got only 11. The values come from `messages_read`, in
    which the copies of a message differ."""
    if not _has_jumps(history):  # saves deriving the facts
        return
    facts = facts or gather(history)
    entries = history.entries
    given, skipped_rows = np.hstack([skipped_messages(facts), answers_before_requested_offsets(facts)])
    usable = entries_read(history)
    is_polled = history.reads.kind[entries.read[given]] != DRAIN  # `skipped_by_drains` has the others
    chosen = np.flatnonzero(is_polled & np.isin(given, usable))[:SKIPPED_MAX]
    values = messages_read.value[np.searchsorted(usable, given[chosen])]
    yield _reads(history, Code.LOG_READ, entries.read[given[chosen]], values, facts.logs.offset[skipped_rows[chosen]])


def _has_jumps(history: History) -> bool:
    """Tell whether a reader got another offset than it requested, or a later one than that after its last."""
    entries = history.entries
    reads = history.reads
    from_offset = has_entries(reads) & (reads.requested_offset >= 0)
    if (entries.offset[reads.start[from_offset]] != reads.requested_offset[from_offset]).any():
        return True
    polled = np.flatnonzero((reads.kind != DRAIN)[entries.read])
    polls = entries.read[polled]
    polled = polled[np.lexsort((reads.queue[polls], reads.process[polls]))]
    return bool((np.diff(entries.offset[polled]) > 1).any())


def _messages_read(history: History) -> _Rows:
    """Return a read of its offset for each message in an answer."""
    entries = history.entries
    usable = entries_read(history)
    return _reads(history, Code.LOG_READ, entries.read[usable], entries.value[usable], entries.offset[usable])


def _reads(history: History, code: Code, read: npt.NDArray[Any], value: npt.NDArray[Any] | int, offset: Int) -> _Rows:
    """Return an operation for each of these rows of `history.reads`."""
    reads = history.reads
    return _Rows.of(
        code=int(code), outcome=OK, queue=reads.queue[read], call=reads.invoked[read], event=reads.returned[read],
        value=value, offset=offset, node=reads.node[read],
    )  # fmt: skip


def _further_attempts(history: History, appends: _Rows, reads: _Rows) -> tuple[_Rows, _Rows, Sequence[str]]:
    """Return a pending append for each copy that was read and that a further attempt explains, then the reads, and the
    names of the values. `appends` has one row for each send. An attempt that nobody saw need not have happened.

    The second copy in a queue gets the value "… (copy 2)", and so do its reads. Several pending appends of one value
    would need a search, and a reader that skips one copy for the next would go unnoticed.
    """
    send_by_value = np.full(len(history.values) + 1, -1)  # the last is for an unreadable value, -1
    send_by_value[appends.value] = np.arange(len(appends.value))
    sent = np.flatnonzero(send_by_value[reads.value] >= 0)
    send = send_by_value[reads.value[sent]]
    is_elsewhere = (appends.queue[send] != reads.queue[sent]) | (appends.offset[send] != reads.offset[sent])
    unexplained = sent[is_elsewhere]
    places = np.stack([send[is_elsewhere], reads.queue[unexplained], reads.offset[unexplained]])
    (send, queue, _), copy_by_read = np.unique(places, axis=1, return_inverse=True)
    is_stored = stored_by_attempts(history, send, queue, appends.offset != NULL)

    send_and_queue = send * len(history.queues) + queue  # sorted
    earlier_copies = np.arange(len(send)) - np.searchsorted(send_and_queue, send_and_queue)
    earlier_copies += (appends.offset[send] != NULL) & (appends.queue[send] == queue)  # the acknowledged one
    value = appends.value[send]
    renamed = np.flatnonzero(is_stored & (earlier_copies > 0))
    names = [f"{history.values[value[copy]]} (copy {earlier_copies[copy] + 1})" for copy in renamed]
    value[renamed] = len(history.values) + np.arange(len(renamed))
    values_read = reads.value.copy()
    values_read[unexplained] = value[copy_by_read.ravel()]

    has_append = (earlier_copies == 0) & (appends.offset[send] == NULL) & (appends.queue[send] == queue)
    attempts = _Rows.of(
        code=int(Code.APPEND), outcome=INFO, queue=queue, call=appends.call[send], event=appends.event[send],
        value=value, offset=NULL, node=-1,
    ).at(np.flatnonzero(is_stored & ~has_append))  # fmt: skip
    return attempts, replace(reads, value=values_read), [*history.values, *names]


def _positions(parts: Sequence[_Rows]) -> dict[int, Int]:
    """Return for each queue the distinct positions of these operations, in ascending order."""
    queue = np.concatenate([part.queue[part.offset != NULL] for part in parts])
    offset = np.concatenate([part.offset[part.offset != NULL] for part in parts])
    return {number: distinct(offset[places]) for number, places in rows_by_queue(queue).items()}


def _fifo(history: History) -> _Rows:
    reads = history.reads
    entries = history.entries
    usable = np.flatnonzero((reads.type != FAIL)[entries.read])
    read = entries.read[usable]
    message = reads.queue[read].astype(np.int64) * (len(history.values) + 1) + entries.value[usable]
    order = np.argsort(message, kind="stable")
    begins = np.flatnonzero(np.diff(message[order], prepend=-1) != 0)
    call = reads.invoked[read].astype(np.int64)
    earliest = np.minimum.reduceat(call[order], begins) if len(begins) else call
    first = order[begins]  # of the deliveries of each message
    order_of_first = np.argsort(first)
    first = first[order_of_first]
    earliest = earliest[order_of_first]
    read = read[first]
    dequeues = _Rows.of(
        code=int(Code.DEQUEUE), outcome=OK, queue=reads.queue[read], call=earliest, event=reads.returned[read],
        value=entries.value[usable][first], offset=NULL, node=reads.node[read],
    )  # fmt: skip
    return _in_order([_sends(history, Code.ENQUEUE), dequeues])


class LabOperations(LazyOperations):
    """The operations of a history of the lab in the order of their invocations, made when they are accessed.

    `renumbered` has a sentence for each queue whose offsets are not its recorded positions. `values` names the
    values of the rows, if they have more than the history. `shifts` has the first position of each renumbered queue
    without gaps.
    """

    def __init__(
        self,
        history: History,
        rows: _Rows,
        lines: Sequence[int],
        renumbered: Mapping[str, str] | None = None,
        values: Sequence[str] = (),
        shifts: Mapping[str, int] | None = None,
    ) -> None:
        self.shifts = shifts or {}
        self._values = values or history.values
        self.renumbered = renumbered or {}
        self.history = history
        self._lines = lines
        self._rows = rows

    def parts(self) -> dict[str, Operations]:
        """Return the columns of each queue, in the order in which the queues first occur."""
        rows = self._rows
        queues = self.history.queues
        spans = sorted(rows_by_queue(rows.queue).values(), key=lambda span: int(span[0]))
        return {queues[rows.queue[span[0]]]: self._columns(span) for span in spans}

    def _columns(self, span: Int) -> Operations:
        kept = span[self._rows.outcome[span] != FAIL]
        rows = self._rows.at(kept)
        value, names = _renumber(rows.value, self._values)
        return Operations(
            call=rows.call.astype(np.int64),
            ret=np.where((rows.outcome == INFO) | (rows.event < 0), NEVER, rows.event.astype(np.int64)),
            f=rows.code.astype(np.uint8),
            a=value,
            b=rows.offset,
            names=names,
            source=self,
            row_source=kept,
        )

    def __len__(self) -> int:
        return len(self._rows.call)

    def operation_at(self, place: int) -> Operation:
        rows = self._rows
        history = self.history
        code = Code(int(rows.code[place]))
        outcome = _OUTCOMES[int(rows.outcome[place])]
        call = int(rows.call[place])
        event = int(rows.event[place])
        number = int(rows.value[place])
        at = int(rows.offset[place])
        node = int(rows.node[place])
        value = None if number == NULL else self._values[number]
        offset = None if at == NULL else at
        argument: Any = None
        result: Any = None
        if code == Code.ENQUEUE:
            argument = value
        elif code == Code.DEQUEUE:
            result = value
        elif code == Code.APPEND:
            argument = [None, value]
            result = [offset, value] if outcome == "ok" else None
        else:
            argument = [offset, None]
            result = [offset, value]
        ended = event >= 0
        return Operation(
            f=_NAMES[code],
            process=int(history.events.process[event if ended else call]),
            invoked=call,
            returned=event if ended and outcome != "info" else None,
            outcome=outcome,
            argument=argument,
            result=result,
            key=history.queues[rows.queue[place]],
            node=history.meta.node_at(history.nodes[node]) or history.nodes[node] if node >= 0 else None,
            invoked_line=self._lines[call],
            returned_line=self._lines[event] if ended else None,
            invoked_time=history.time_of(call),
            returned_time=history.time_of(event) if ended else None,
        )


def _renumber(values: Int, names: Sequence[str]) -> tuple[Int, list[str]]:
    """Return the values renumbered in the order in which they first occur, and their names; `NULL` stays."""
    known = np.flatnonzero(values != NULL)
    numbers = values[known]
    order = np.argsort(numbers, kind="stable")
    is_first = np.diff(numbers[order], prepend=-1) != 0
    first = order[is_first]  # where each distinct value is met first
    order_of_first = np.argsort(first)
    rank = np.empty(len(first), np.int64)
    rank[order_of_first] = np.arange(len(first))
    renumbered = np.full(len(values), NULL, np.int64)
    renumbered[known[order]] = rank[np.cumsum(is_first) - 1]
    return renumbered, [names[number] for number in numbers[first[order_of_first]].tolist()]
