"""Loads a history: turns its stream of events into the numpy columns of a `History`, which the checks read.

It pairs each invocation with its completion, and records where the history breaks a rule that every history must keep.
"""

import gc
import sys
from array import array
from collections.abc import Iterable
from functools import partial
from pathlib import Path
from struct import error as StructError  # noqa: N812
from typing import Any, Final

import msgspec
import numpy as np

from checkers.history.calls import CALL, has_call_shape, is_of_load
from checkers.history.columns import (
    DRAIN,
    FAIL,
    HANDLE,
    INFO,
    LAB_PROCESS,
    MODE_ASSIGN,
    MODE_NONE,
    MODE_SUBSCRIBE,
    NEMESIS_PROCESS,
    OK,
    POLL,
    READ,
    Breach,
    History,
    NameTable,
    Sends,
)
from checkers.history.compiled_reader import COMPILED_READER, CompiledReader, Tables
from checkers.history.drain_parts import DRAIN_PART, DrainParts
from checkers.history.event import TIME_MAX, Event, HistoryError
from checkers.history.files import read_lines
from checkers.history.meta import Meta, MetaError, NewerFormatError, parse_meta
from checkers.history.row_tables import RowTable, end_columns, entry_columns, event_columns, read_columns, send_columns

BREACHES_KEPT: Final = 64
"""How many breaches of rules are kept with their text. The first breach of each rule is kept in any case."""

_TYPE: Final = {"invoke": 0, "ok": OK, "fail": FAIL, "info": INFO}
_MODE: Final = {None: MODE_NONE, "assign": MODE_ASSIGN, "subscribe": MODE_SUBSCRIBE}
_READ_KIND: Final = {"poll": POLL, "read": READ, "drain": DRAIN, "handle": HANDLE}

RULE_DENSE: Final = 1
RULE_PAIRED: Final = 2
RULE_ONE_OPEN: Final = 3
RULE_RETIRED: Final = 4
RULE_UNIQUE: Final = 5
RULE_KNOWN_RUN: Final = 6

SET_READ: Final = "read of a set"
"""The key in `History.other_events` of reads that returned a whole set."""

REGISTER_READ: Final = "read of a register"
"""The key in `History.other_events` of reads that name a `key`."""

FIRST_POLL: Final = "first poll of a member"
"""The key in `History.other_events` of the invocations that are the first to name a `member`."""

_SAMPLE_GAP_NS: Final = 100_000_000
_SHAPE_ERRORS: Final = (TypeError, ValueError, KeyError, IndexError, AttributeError, OverflowError, StructError)
"""The exceptions that reading a value of the wrong shape can raise."""


type _Pending = tuple[int, Event | bytes]
"""The index of an invocation that has no completion yet, and its event; the compiled reader stores the line instead."""

_EVENT: Final = msgspec.json.Decoder(Event)


class HistoryBuilder:
    """Takes events in order and builds a `History`.

    A history that breaks its rules raises no exception here: the breaches are recorded, and the check history-sound
    judges them.
    """

    def __init__(self) -> None:
        self.meta = Meta()
        self.has_meta = False
        self._count = 0
        self._last_time = 0
        self._events = RowTable("time process type f partner")
        self._open: dict[int, _Pending] = {}
        self._retired: set[int] = set()
        self._values = NameTable()
        self._queues = NameTable()
        self._nodes = NameTable()
        self._statuses = NameTable()
        self._acks = NameTable()
        self._errors = NameTable()
        self._groups = NameTable()
        self._functions = NameTable()
        self._keys = NameTable()
        # Few histories have these columns, so the compiled reader leaves their lines to `add`.
        self._key_of_invocation: dict[int, int] = {}
        self._orderly_completions: list[int] = []
        self._members: set[str] = set()  # it also leaves the lines that name one
        self._other_attempts: dict[int, list[str | None]] = {}
        self._error_samples: dict[int, str] = {}
        self._next_sample_at = 0
        self._sends = RowTable(
            "value invoked process requested_queue sentinel intended batch "
            "returned type queue offset status ack flushed node epoch attempts error"
        )
        self._reads = RowTable(
            "invoked returned type kind process queue start stop mode clear group node requested_offset round complete "
            "sentinel gaps_allowed nothing_at"
        )
        self._ends = RowTable("queue length invoked returned node")
        self.malformed: list[int] = []
        """Indices of events with a message that is not a string, or an offset or length that is not a natural
        number."""
        self._entry_offset = bytearray()
        self._entry_value = bytearray()
        self._drain_parts: dict[tuple[int, str], DrainParts] = {}  # by the index of the invocation, and the queue
        self._other_events: dict[str, list[Event]] = {}
        self._nemesis: list[Event] = []
        self._breaches: list[Breach] = []
        self._breach_counts: dict[int, int] = {}
        name_tables = (
            self._functions, self._values, self._queues, self._nodes, self._statuses, self._acks, self._groups,
        )  # fmt: skip
        self._tables: Tables = (
            self._events.buffer, self._sends.buffer, self._reads.buffer, self._entry_offset, self._entry_value,
            self._open, self._retired, *(part for names in name_tables for part in (names, names.names)),
        )  # fmt: skip

    @property
    def count(self) -> int:
        """Return how many events were added so far."""
        return self._count

    def _breach(self, rule: int, index: int, text: str) -> None:
        self._breach_counts[rule] = self._breach_counts.get(rule, 0) + 1
        if len(self._breaches) < BREACHES_KEPT or self._breach_counts[rule] == 1:
            self._breaches.append(Breach(rule, index, text))

    def take(self, reader: CompiledReader, block: bytes, at: int) -> tuple[int, int]:
        """Add the events of a block of lines, from byte `at` on, up to the first line that the compiled reader
        leaves.

        Returns how many events were added, and the byte at which that line begins; it is then decoded and given to
        `add`.
        """
        before = self._count
        at, self._count, self._last_time = reader.take_events(block, at, before, self._last_time, self._tables)
        return self._count - before, at

    def add(self, events: Iterable[Event]) -> None:
        """Add the next events. Raises `MetaError` for a meta event that this version cannot read."""
        events_buffer = self._events.buffer
        pack = self._events.pack
        functions = self._functions
        pending = self._open
        retired = self._retired
        types = _TYPE
        index = self._count - 1
        last = self._last_time
        for event in events:
            index += 1
            time = event.time
            process = event.process
            f = event.f
            kind = types[event.type]
            if event.index != index:
                self._breach(RULE_DENSE, index, f"event number {index} carries index {event.index}")
            if time < last:
                self._breach(RULE_DENSE, index, f"time runs backwards at event {index}: {time} after {last}")
            last = time
            if isinstance(process, str):
                events_buffer += pack(time, self._add_other(event, index), kind, functions[f], -1)
                continue
            if process in retired:
                self._breach(RULE_RETIRED, index, f"process {process} goes on at {index} after an unknown outcome")
            if kind == 0:
                events_buffer += pack(time, process, 0, functions[f], -1)
                if process in pending:
                    self._breach(RULE_ONE_OPEN, index, f"process {process} invokes at {index} with one outstanding")
                    self._end_without_completion(*_decode_pending(pending[process]))
                pending[process] = (index, event)
                continue
            invocation = _decode_pending(pending.pop(process)) if process in pending else None
            if kind == INFO:
                retired.add(process)
            if invocation is None or invocation[1].f != f:
                events_buffer += pack(time, process, kind, functions[f], -1)
                open_f = "nothing" if invocation is None else invocation[1].f
                self._breach(RULE_PAIRED, index, f"event {index} completes {f} of process {process}, open is {open_f}")
                if invocation is not None:
                    self._end_without_completion(*invocation)
                continue
            events_buffer += pack(time, process, kind, functions[f], invocation[0])
            try:
                if f == "send" or f == "append":
                    value = invocation[1].value
                    if event.value is not None and event.value != value:
                        self._breach(RULE_PAIRED, index, f"event {index} completes another value than {value!r}")
                    if value.__class__ is str:
                        self._add_send_row(event, index, kind, invocation, value, event.offset, 0)
                    else:
                        self._complete_send(event, index, kind, invocation)
                else:
                    self._complete(event, index, process, invocation)
            except _SHAPE_ERRORS as error:
                self._breach(RULE_PAIRED, index, f"event {index} ({f} {event.type}) is malformed: {error}")
        self._count = index + 1
        self._last_time = last

    def _add_other(self, event: Event, index: int) -> int:
        """Keep an event of the nemesis or of the lab, and return the number that stands for its process."""
        event.index = index
        if str(event.process).startswith("nemesis"):
            self._nemesis.append(event)
            return NEMESIS_PROCESS
        if event.f == "meta" and not self.has_meta:
            self._count = index  # the position that an error in the meta event is reported with
            self.meta = parse_meta(event.value)
            self.has_meta = True
        elif event.f == DRAIN_PART:
            self._add_drain_part(event.value, index)
        else:
            self._other_events.setdefault(event.f, []).append(event)
        return LAB_PROCESS

    def _add_drain_part(self, part: Any, index: int) -> None:
        """Keep a part of a final read until its completion comes. Without that, it does not count as read."""
        try:
            invoked_index, _ = self._open[part["process"]]
            self._drain_parts.setdefault((invoked_index, part["queue"]), DrainParts()).add(part, self._values)
        except _SHAPE_ERRORS as error:
            self._breach(RULE_PAIRED, index, f"event {index} is not the next part of an open final read: {error}")

    def _end_without_completion(self, index: int, event: Event) -> None:
        """Record an operation whose invocation never got a completion: its outcome is unknown."""
        if event.f == "send" or event.f == "append":
            self._complete_send(event, -1, INFO, (index, event))
        elif event.f == CALL:
            self._add_call(event, -1, (index, event))
        elif event.f not in _READ_KIND and event.f != "end":
            event.index = index
            self._other_events.setdefault(event.f, []).append(event)

    def _complete(self, event: Event, index: int, process: int, invocation: tuple[int, Event]) -> None:
        """Record an operation that is no send, with its completion `event` and its indexed `invocation`."""
        f = event.f
        invoked_index, invoked = invocation
        if f == CALL:
            self._add_call(event, index, invocation)
        elif f == "read" and invoked.key is not None:
            self._add_rare_operation(REGISTER_READ, index, event, invocation)
        elif f == "read" and isinstance(event.value, list):
            self._add_rare_operation(SET_READ, index, event, invocation)
        elif f in _READ_KIND:
            self._complete_read(event, index, process, invocation)
        elif f == "end":
            if event.type == "ok":
                if event.value.__class__ is not int or invoked.value.__class__ is not str:
                    self.malformed.append(index)
                queue = self._queues[invoked.value]
                node = self._nodes[event.node]
                self._ends.add((queue, int(event.value), invoked_index, index, node))
        else:
            self._add_rare_operation(f, index, event, invocation)

    def _add_call(self, event: Event, index: int, invocation: tuple[int, Event]) -> None:
        """Keep the events of a call, and give a write its row in `Sends`. `index` is -1 without a completion."""
        invoked_index, invoked = invocation
        if not has_call_shape(invoked) or (event.type == "ok" and not has_call_shape(event)):
            self._breach(RULE_PAIRED, invoked_index, f"the call at event {invoked_index} lacks [name, value]")
            return
        if index < 0:
            invoked.index = invoked_index
            self._other_events.setdefault(CALL, []).append(invoked)
        else:
            self._add_rare_operation(CALL, index, event, invocation)
        model = self.meta.traits.model
        if model is not None and invoked.value[0] not in model.reads and is_of_load(invoked):
            kind = INFO if index < 0 else _TYPE[event.type]
            self._add_send_row(event, index, kind, invocation, f"{invoked.value[0]} #{invoked_index}", None, 0)

    def _add_rare_operation(self, name: str, index: int, event: Event, invocation: tuple[int, Event]) -> None:
        """Keep the invocation and the completion of an operation that has no columns, one after the other."""
        invoked_index, invoked = invocation
        invoked.index = invoked_index
        event.index = index
        self._other_events.setdefault(name, []).extend((invoked, event))

    def _complete_send(self, event: Event, index: int, kind: int, invocation: tuple[int, Event]) -> None:
        """Add the row of a send, or a row for each value of a batch."""
        invoked_index, invoked = invocation
        value = invoked.value
        offset = event.offset
        if value.__class__ is str:
            self._add_send_row(event, index, kind, invocation, value, offset, 0)
        elif isinstance(value, list):
            if not all(part.__class__ is str for part in value):
                self.malformed.append(invoked_index)
            if isinstance(offset, list) and len(offset) != len(value):
                raise ValueError(f"{len(value)} values have {len(offset)} offsets")
            for number, part in enumerate(value):
                part_offset = offset[number] if isinstance(offset, list) else offset if number == 0 else None
                self._add_send_row(event, index, kind, invocation, part, part_offset, number)
        else:
            self.malformed.append(invoked_index)
            self._breach(RULE_UNIQUE, invoked_index, f"event {invoked_index} sends {value!r}, which is not a string")

    def _add_send_row(
        self,
        event: Event,
        index: int,
        kind: int,
        invocation: tuple[int, Event],
        value: Any,
        offset: Any,
        batch_number: int,
    ) -> None:
        invoked_index, invoked = invocation
        queue = invoked.queue
        flushed = event.flushed
        epoch = event.epoch
        if offset is not None and (offset.__class__ is not int or offset < 0):
            self.malformed.append(max(index, invoked_index))
        if invoked.key is not None:
            self._key_of_invocation[invoked_index] = self._keys[invoked.key]
        if event.tries and index >= 0 and kind != FAIL:
            self._other_attempts[invoked_index] = _queues_of_other_attempts(event)
        if kind != OK and isinstance(event.error, dict) and index >= 0 and event.time >= self._next_sample_at:
            self._error_samples[index] = sys.intern(str(event.error.get("text") or ""))
            self._next_sample_at = event.time + _SAMPLE_GAP_NS
        self._sends.buffer += self._sends.pack(
            self._values[value],
            invoked_index,
            invoked.process,
            self._queues[queue],
            1 if event.sentinel or invoked.sentinel else 0,
            -1 if invoked.intended is None else invoked.intended,
            batch_number,
            index,
            kind,
            self._queues[event.queue or queue],
            -1 if offset is None else offset,
            self._statuses[event.status],
            self._acks[event.ack],
            -1 if flushed is None else flushed,
            self._nodes[event.node],
            -1 if epoch is None else epoch,
            event.attempts or 1,
            -1 if kind == OK or index < 0 else self._errors[_error_name(event.error)],
        )

    @property
    def _entry_count(self) -> int:
        return len(self._entry_offset) // 8

    def _complete_read(self, event: Event, index: int, process: int, invocation: tuple[int, Event]) -> None:
        """Add a row for each queue that a read names, and an entry for each message that it returned."""
        invoked_index, invoked = invocation
        kind = _READ_KIND[event.f]
        # The invocation of a handler lists the messages that it handles; its completion may leave them out.
        batches = event.value if event.value is not None or kind != HANDLE else invoked.value
        batches = {} if batches is None else batches
        seek = invoked.seek or {}
        moved = bool(event.moved)
        from_offset = invoked.value if kind == READ and isinstance(invoked.value, dict) else {}
        if event.orderly or invoked.orderly:
            self._orderly_completions.append(index)
        if isinstance(invoked.member, str) and invoked.member not in self._members:
            self._members.add(invoked.member)
            invoked.index = invoked_index
            self._other_events.setdefault(FIRST_POLL, []).append(invoked)
        queue_names = dict.fromkeys(batches)
        if single := event.queue or invoked.queue:
            queue_names[single] = None
        for names in (event.queues, invoked.queues, seek, from_offset):
            if names:
                queue_names.update(dict.fromkeys(names))
        for name in queue_names:
            batch = batches.get(name, [])
            queue = self._queues[name]
            start = self._entry_count
            if not batch and batch.__class__ is not list:
                self.malformed.append(index)
            if batch and kind == DRAIN and isinstance(batch, dict):
                parts = self._drain_parts.pop((invoked_index, name), DrainParts())
                parts.check_total(batch)
                self._entry_offset += parts.offsets
                self._entry_value += parts.values
            elif batch:
                offsets, values = zip(*batch, strict=True)
                if (event.group or invoked.group) and None in offsets:  # a consumer need not know positions
                    offsets = tuple([-1 if offset is None else offset for offset in offsets])
                if {*map(type, offsets), *map(type, values)} != {int, str}:
                    self.malformed.append(index)
                self._entry_offset += array("q", offsets).tobytes()
                self._entry_value += array("i", map(self._values.__getitem__, values)).tobytes()
            clear = moved or name in seek
            requested_offset = None if moved and batch else seek.get(name, from_offset.get(name))
            row = (
                invoked_index, index, _TYPE[event.type], kind, process, queue, start, self._entry_count,
                _MODE.get(event.mode or invoked.mode, MODE_NONE), int(clear),
                self._groups[event.group or invoked.group], self._nodes[event.node],
                -1 if requested_offset is None else int(requested_offset),
                event.round or invoked.round or 0, int(bool(event.complete)),
                -1 if event.sentinel is None or isinstance(event.sentinel, bool) else event.sentinel,
                int(bool(event.filtered or invoked.filtered or name in (event.rebalance or ()))),
                -1 if batch or moved else _position_in(event.positions, name),
            )  # fmt: skip
            self._reads.add(row)

    def build(self, damage: str | None = None) -> History:
        """Return the history of all events that were added; `damage` says why the file could not be read to its end."""
        for pending in self._open.values():
            self._end_without_completion(*_decode_pending(pending))
        self._open.clear()
        events = event_columns(self._events)
        sends = send_columns(self._sends, events, self._key_of_invocation)
        self._check_values(sends)
        return History(
            meta=self.meta,
            has_meta=self.has_meta,
            events=events,
            sends=sends,
            reads=read_columns(self._reads, events, self._orderly_completions),
            entries=entry_columns(self._reads, self._entry_offset, self._entry_value),
            ends=end_columns(self._ends, events),
            values=self._values.names,
            queues=self._queues.names,
            nodes=self._nodes.names,
            statuses=self._statuses.names,
            acks=self._acks.names,
            errors=self._errors.names,
            groups=self._groups.names,
            functions=self._functions.names,
            other_events=self._other_events,
            nemesis=self._nemesis,
            breaches=tuple(self._breaches),
            breach_counts=dict(self._breach_counts),
            damage=damage,
            error_samples=self._error_samples,
            value_numbers=self._values,
            queue_numbers=self._queues,
            keys=self._keys.names,
            other_attempts=self._other_attempts,
        )

    def _check_values(self, sends: Sends) -> None:
        """Check the rules 5 and 6 of history-sound: each value is sent once, and no value that was read comes from
        another run.

        A value of another run shows that a node's store was not empty when this run began.
        """
        send_counts = np.bincount(sends.value, minlength=len(self._values.names))
        for number in np.flatnonzero(send_counts > 1).tolist():
            indices = sends.invoked[sends.value == number].tolist()
            text = f"the value {self._values.names[number]} is sent at events {', '.join(map(str, indices))}"
            self._breach(RULE_UNIQUE, indices[-1], text)
        run = self.meta.run
        for number in np.flatnonzero(send_counts == 0).tolist() if run else ():
            name = self._values.names[number]
            parts = name.rsplit("/", 2)
            if len(parts) == 3 and parts[1].isdigit() and parts[2].isdigit() and parts[0] != run:
                self._breach(RULE_KNOWN_RUN, -1, f"the value {name} belongs to run {parts[0]}, this is run {run}")


def _queues_of_other_attempts(completion: Event) -> list[str | None]:
    """Return the queues of a send's `tries` that did not certainly fail, without the one that gave its answer."""
    attempts = [attempt for attempt in completion.tries if attempt.get("outcome") != "fail"]
    answered = [attempt for attempt in attempts if attempt.get("outcome") == "ok"]
    if completion.type == "ok" and answered:
        attempts.remove(answered[-1])
    return [str(attempt["queue"]) if attempt.get("queue") else None for attempt in attempts]


def _position_in(positions: Any, queue: str) -> int:
    """Return the offset that the `positions` of an answer have for a queue, or -1."""
    position = positions.get(queue) if isinstance(positions, dict) else None
    return position if type(position) is int and 0 <= position <= TIME_MAX else -1


def _decode_pending(pending: _Pending) -> tuple[int, Event]:
    """Return a pending invocation as its index and its event, which is decoded first if only its line was stored."""
    index, event = pending
    return (index, _EVENT.decode(event)) if isinstance(event, bytes) else (index, event)


def _error_name(error: Any) -> str:
    """Return a short name for the error of an operation, so that equal errors can be counted."""
    if isinstance(error, dict):
        parts = [str(error[key]) for key in ("phase", "code") if error.get(key) is not None]
        return " ".join(parts) or str(error.get("text", "no reason given"))
    return "no reason given" if error is None else str(error)


def build_history(events: Iterable[Event]) -> History:
    """Build a history from events in memory; raises `MetaError` if this version cannot read its meta event."""
    builder = HistoryBuilder()
    builder.add(events)
    return builder.build()


def load_history(
    path: Path | str,
    *,
    strict: bool = False,
    reader: CompiledReader | None = COMPILED_READER,
    folder: Path | None = None,
) -> History:
    """Load a history file.

    A file that ends too early or is damaged gives the history up to the damage, with `damage` set; history-sound then
    makes the verdict unknown. With `strict`, and if not even the meta event could be read, it raises `HistoryError`
    instead. `OSError` passes through. With `folder` (that of the run) the file must lie inside it, also after following
    links. `reader` reads simple lines; without it the result is the same, but takes longer.
    """
    builder = HistoryBuilder()
    take = partial(builder.take, reader) if reader is not None else None
    damage: str | None = None
    # Loading makes millions of objects without reference cycles; garbage collection would scan them for nothing.
    collecting = gc.isenabled()
    gc.disable()
    try:
        for events in read_lines(Path(path), _EVENT, take, folder):
            builder.add(events)
    except HistoryError as error:
        if strict or not builder.has_meta:
            raise
        damage = str(error)
    except MetaError as error:
        count = builder.count
        is_newer = isinstance(error, NewerFormatError)
        raise HistoryError(
            str(path), count + 1, str(error), events_read=count, truncated=False, is_newer=is_newer
        ) from error
    finally:
        if collecting:
            gc.enable()
    if not builder.has_meta:
        raise HistoryError(
            str(path), 1, "there is no meta event, so this is not a history", events_read=builder.count, truncated=False
        )
    return builder.build(damage)
