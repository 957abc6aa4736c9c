"""Turns a run into one row for each message or operation, for `lab export` and for users' own checks.

The fields of the rows are a stable interface, and listed in docs/reference/export.md.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple, overload

import numpy as np

from checkers.explanation.losses.loss_faults import blames
from checkers.facts.facts import Facts
from checkers.facts.fates import LOST_FATES, Fate
from checkers.facts.queues.group_deliveries import consuming_groups, deliveries_to
from checkers.facts.text import AS_PRINTED
from checkers.history.calls import CALL, is_of_load, is_rejection
from checkers.history.columns import FAIL, NEVER, OK, TYPES, History, Int
from checkers.history.rare_operations import Operation, operations_of
from checkers.programs.result import NEVER_HANDLED, STILL_PENDING
lazy from checkers.facts.program_keys import program_keys

BLOCK_ROWS: Final = 4096
_OUTCOMES: Final = {OK: "ok", FAIL: "failed"}
_FATE_WORDS: Final = tuple(fate.word for fate in Fate)
UNHANDLED_WORDS: Final = {NEVER_HANDLED: "never handled", STILL_PENDING: "not handled yet"}
"""The fates that only the keys of a user's programs have, by the kind of their finding."""


class MessageRow(NamedTuple):
    """One message that a client tried to send, or one key that a user's program reported as acknowledged."""

    id: str
    """The message's name in the history and the report."""
    sent_s: float
    """When the send began, in seconds since the run's start; rows are in this order. For a key of your program, when
    the program first reported it."""
    answered_s: float | None
    """When the send ended. For a key of your program, the same as `sent_s`."""
    client: int
    """The process that sent it; a client gets a new number after each send of unknown outcome. Your programs are
    counted from 0 in the order of their start."""
    queue: str | None
    """The queue to which it was sent. For a key of your program, the topic."""
    key: str | None
    """The key with which it was sent; empty for your programs."""
    node: str | None
    """The node that answered, if the lab's client library tells it."""
    position: int | None  # "offset" is a reserved word in SQL
    """The offset that the node gave, if the lab's client library tells it."""
    outcome: str
    """`ok`, `failed`, or `unknown`, as after a timeout."""
    answer: str | None
    """The status or the error, such as `SEND_OK`. For a key of your program, `printed as acknowledged`."""
    acknowledged: bool
    """True if the answer promised to keep the message. `FLUSH_SLAVE_TIMEOUT` is `ok`, but no such promise."""
    fate: str
    """What became of it: `read back`, `in dump`, `consumed`, `removed by limit`, `removed by command`,
    `removed in delivery`, `lost`, `vanished`, `never seen` or `undecided`. `lab docs verdict-rules` explains them.
    A key of your program that is not lost, and that a consumer group lacks, is `never handled`, or `not handled yet` if
    the group may still get it."""
    lost: bool
    """True if it was acknowledged and is proven to be gone."""
    fault: str | None
    """The id of the fault that is proven to have caused the loss; the last one, if it took several. For a key that
    was never handled, the fault that `dropped_by` names."""
    deliveries: int | None
    """How often all consumer groups together got it, or your consumers reported it as handled. Empty if the run has no
    consumer group."""
    first_delivery_s: float | None
    """When that first happened."""
    end_marker: bool
    """True for the messages that the lab sends after the load, to find the end of each queue."""
    dropped_by: str | None
    """For a key that was never handled, the stop of your consumer that dropped it, such as
    `the crash of bill.py-1 (crash-1)` or `the last stop of bill.py-1`. The stops of several groups have `; ` between
    them. Empty if the lab cannot attribute the key to a stop. `lab show ID` tells the order of events."""


class OperationRow(NamedTuple):
    """One operation of a workload without messages."""

    id: str
    """The operation's name in the history and the report."""
    sent_s: float
    """When the call began, in seconds since the run's start."""
    answered_s: float | None
    """When it ended."""
    client: int
    """The process that made the call."""
    node: str | None
    """The node that the client used, if that is known."""
    operation: str
    """What was called, such as `read`."""
    key: Any
    """The key on which it was called."""
    argument: Any
    """The argument of the call."""
    result: Any
    """What the call returned."""
    outcome: str
    """`ok`, `rejected`, `failed` or `unknown`."""
    answer: str | None
    """The code of the error, if there was one."""
    added_by_lab: bool
    """True for the operations on kept keys, and for final reads."""


class FaultInterval(NamedTuple):
    """One fault, from the start of its injection to the end of its healing."""

    id: str
    kind: str
    targets: tuple[str, ...]
    start_s: float
    end_s: float | None


def seconds(time_ns: int) -> float:
    """Return a time of the history in seconds, to the microsecond."""
    return time_ns // 1000 / 1e6


def node_names(history: History) -> list[str]:
    """Return the name of each node that answered a client, by its number. Clients often record an address."""
    return [history.meta.node_at(name) or name for name in history.nodes]


class MessageRows(Sequence[MessageRow]):
    """A row for each send, in their order. Rows are made as they are read, so a long run needs no memory for them."""

    def __init__(self, facts: Facts) -> None:
        history = facts.history
        self._facts = facts
        self._deliveries_by_message: Int = np.zeros(len(history.values), dtype=np.int64)
        self._first_delivery_by_message: Int = np.full(len(history.values), NEVER)
        for group in consuming_groups(history):
            deliveries = deliveries_to(history, group)
            self._deliveries_by_message += np.bincount(deliveries.value, minlength=len(history.values))
            self._first_delivery_by_message = np.minimum(
                self._first_delivery_by_message, deliveries.first_times(history)
            )
        self._fates = facts.fates
        self._unhandled_by_send: dict[int, str] = {}
        self._stops_by_send: dict[int, str] = {}
        self._fault_by_send: dict[int, str] = {}
        self._is_gone = np.isin(facts.fates, LOST_FATES)
        has_consumers = bool(consuming_groups(history))
        if history.meta.traits.from_programs:
            has_consumers = self._add_handlings()
        if not has_consumers:
            self._deliveries_by_message.fill(-1)  # none are recorded, which must not read as "never delivered"
        gone_sends = np.flatnonzero(self._is_gone & (history.sends.type == OK))
        blamed = zip(gone_sends.tolist(), blames(facts, gone_sends), strict=True)
        self._fault_by_send |= {send: blame.faults[-1] for send, blame in blamed if blame.is_proven}

    def _add_handlings(self) -> bool:
        """Count each key that a user's program has reported as handled as a delivery, and note the unhandled ones.
        Return whether any program could handle keys."""
        observed = program_keys(self._facts)
        for key, message in zip(observed.keys, self._facts.history.sends.value.tolist(), strict=True):
            self._deliveries_by_message[message] = len(key.handlings)
            self._first_delivery_by_message[message] = min((one.t_ns for one in key.handlings), default=NEVER)
        self._fates = np.where([key.is_taken for key in observed.keys], Fate.CONSUMED, self._fates)
        for send, key in enumerate(observed.keys):
            kind = key.unhandled_kind
            may_be_gone = kind == STILL_PENDING and self._fates[send] == Fate.UNDECIDED
            if not kind or self._is_gone[send] or may_be_gone:
                continue
            self._unhandled_by_send[send] = UNHANDLED_WORDS[kind]
            if stops := key.stops:
                self._stops_by_send[send] = "; ".join(stop.name for stop in stops)
            if faults := [stop.fault for stop in stops if stop.fault]:
                self._fault_by_send[send] = faults[-1]
        return bool(observed.readers)

    def __len__(self) -> int:
        return len(self._facts.fates)

    @overload
    def __getitem__(self, index: int) -> MessageRow: ...

    @overload
    def __getitem__(self, index: slice) -> list[MessageRow]: ...

    def __getitem__(self, index: int | slice) -> MessageRow | list[MessageRow]:
        selected = range(len(self))[index]  # raises IndexError as a list does
        rows = self._rows(np.array(selected, dtype=np.int64, ndmin=1))
        return rows if isinstance(index, slice) else rows[0]

    def __iter__(self) -> Iterator[MessageRow]:
        for start in range(0, len(self), BLOCK_ROWS):
            yield from self[start : start + BLOCK_ROWS]

    def _rows(self, selected: Int) -> list[MessageRow]:
        """Return the rows of the sends with these numbers."""
        facts = self._facts
        history = facts.history
        sends = history.sends
        messages = sends.value[selected]
        completions = sends.returned[selected]
        statuses = _names(history.statuses, sends.status[selected])
        if history.meta.traits.from_programs:
            statuses = [AS_PRINTED for _ in statuses]
        errors = _names(history.errors, sends.error[selected])
        is_acknowledged = facts.is_acknowledged_by_send[selected]
        fates = zip(selected.tolist(), _names(_FATE_WORDS, self._fates[selected]), strict=True)
        columns: dict[str, list[Any]] = {
            "id": _names(history.values, messages),
            "sent_s": _times(history.events.time[sends.invoked[selected]]),
            "answered_s": _times(np.where(completions >= 0, history.events.time[completions], NEVER)),
            "client": sends.process[selected].tolist(),
            "queue": _names(history.queues, facts.send_queue[selected]),
            "key": _names(history.keys, sends.key[selected]),
            "node": _names(node_names(history), sends.node[selected]),
            "position": _numbers(sends.offset[selected]),
            "outcome": [_OUTCOMES.get(outcome, "unknown") for outcome in sends.type[selected].tolist()],
            "answer": [status or error for status, error in zip(statuses, errors, strict=True)],
            "acknowledged": is_acknowledged.tolist(),
            "fate": [self._unhandled_by_send.get(send, fate) for send, fate in fates],
            "lost": (is_acknowledged & self._is_gone[selected]).tolist(),
            "fault": [self._fault_by_send.get(send) for send in selected.tolist()],
            "deliveries": _numbers(self._deliveries_by_message[messages]),
            "first_delivery_s": _times(self._first_delivery_by_message[messages]),
            "end_marker": (sends.sentinel[selected] != 0).tolist(),
            "dropped_by": [self._stops_by_send.get(send) for send in selected.tolist()],
        }
        return list(map(MessageRow._make, zip(*(columns[name] for name in MessageRow._fields), strict=True)))


def _names(names: Sequence[str], numbers: Int) -> list[str | None]:
    return [names[number] if number >= 0 else None for number in numbers.tolist()]


def _numbers(numbers: Int) -> list[int | None]:
    return [number if number >= 0 else None for number in numbers.tolist()]


def _times(times_ns: Int) -> list[float | None]:
    never = int(NEVER)
    return [None if time_ns == never else seconds(time_ns) for time_ns in times_ns.tolist()]


def _operation_row(call: Operation) -> OperationRow:
    name, argument = call.argument
    error = call.field("error")
    is_rejected = call.returned is not None and is_rejection(call.returned)
    return OperationRow(
        id=f"op/{call.invoked.index}",
        sent_s=seconds(call.invoked.time),
        answered_s=None if call.returned is None else seconds(call.returned.time),
        client=call.process,
        node=call.field("node"),
        operation=name,
        key=call.invoked.key,
        argument=argument,
        result=call.result[1] if call.type == "ok" else None,
        outcome="rejected" if is_rejected else _OUTCOMES.get(TYPES.index(call.type), "unknown"),
        answer=str(error.get("code")) if isinstance(error, dict) else None,
        added_by_lab=not is_of_load(call.invoked),
    )


def rows_of(facts: Facts) -> Sequence[MessageRow | OperationRow]:
    """Return a row for each message of a run, or for each operation if its workload has no messages."""
    if facts.history.meta.traits.sends_messages:
        return MessageRows(facts)
    return [_operation_row(call) for call in sorted(operations_of(facts.history, CALL), key=lambda call: call.begin)]


def column_names(history: History) -> tuple[str, ...]:
    """Return the fields of a run's rows."""
    return MessageRow._fields if history.meta.traits.sends_messages else OperationRow._fields


def fault_intervals(facts: Facts) -> list[FaultInterval]:
    """Return the faults of a run in the order of their injection."""
    return [
        FaultInterval(
            id=fault.id,
            kind=fault.kind,
            targets=fault.targets,
            start_s=seconds(fault.inject_begin),
            end_s=seconds(fault.heal_end) if fault.heal_seen and not fault.permanent else None,
        )
        for fault in facts.faults
    ]
