"""Packs a run's operations as columns for its HTML report: requests, responses, and what became of each message.

The columns are JSON arrays of integers, and growing numbers are stored as differences, since these compress well and a
browser reads them fast. `page/run.js` unpacks them. To save memory, they stay numpy arrays until they are encoded.
"""

from collections.abc import Collection, Sequence
from enum import IntEnum
from typing import Any, Final

import numpy as np

from checkers.counter_examples.labels import shown
from checkers.explanation.losses.loss_faults import blames
from checkers.facts.facts import Facts
from checkers.facts.fates import KEPT_FATES, LOST_FATES, REMOVED_FATES, Fate
from checkers.facts.queues.transactions import lists_only_committed
from checkers.history.calls import CALL, is_rejection
from checkers.history.columns import FAIL, INFO, INVOKE, OK, History, Int, Mask, NameTable
from checkers.history.rare_operations import Operation, operations_of
from checkers.text.escaping import clipped
lazy from checkers.report.key_data import KeyData

OPERATIONS_MAX: Final = 250_000
"""How many operations a page holds, about 2 MB. If a run has more, the page first leaves out reads and other
operations, then messages that were kept or removed; the remaining ones are spread evenly."""


NAME_CHARS: Final = (24, 1000)
NAMES_CHARS: Final = 4_000_000
"""How many characters all values may have together. If there are many values, each is clipped to a shorter text."""

FATES: Final = (
    "kept", "lost", "undecided", "weak kept", "weak lost", "weak undecided", "failed", "found", "missing", "removed",
)  # fmt: skip
KEPT, LOST, UNDECIDED, WEAK_KEPT, WEAK_LOST, WEAK_UNDECIDED, FAILED, FOUND, MISSING, REMOVED = range(len(FATES))
"""How the page shows a `Fate` together with the answer to the send. The first three are for acknowledged messages, and
the next three for those stored without an acknowledgement. `found` was kept although its send did not succeed. `failed`
and `missing` were never seen, after an error and after an unknown outcome."""


def fates(facts: Facts) -> Int:
    """Return the fate of the message of each send, as an index into `FATES`."""
    outcome = facts.history.sends.type
    is_acknowledged = facts.is_acknowledged_by_send
    shown_as: dict[tuple[Fate, ...], Int | int] = {
        KEPT_FATES: np.select([is_acknowledged, facts.weak], [KEPT, WEAK_KEPT], FOUND),
        REMOVED_FATES: REMOVED,
        LOST_FATES: np.where(is_acknowledged, LOST, WEAK_LOST),
        (Fate.NEVER_SEEN,): np.where(outcome == FAIL, FAILED, MISSING),
        (Fate.NO_MESSAGE,): np.where(outcome == OK, KEPT, FAILED),  # this only decides which calls a full page omits
    }
    undecided = np.where(is_acknowledged, UNDECIDED, WEAK_UNDECIDED)
    return np.select([np.isin(facts.fates, members) for members in shown_as], list(shown_as.values()), undecided)


def _differences(numbers: Int) -> Int:
    return np.diff(numbers, prepend=0)


def _steps_within(queue: Int, offset: Int) -> Int:
    """Return the difference of each offset to the previous one in the same queue."""
    order = np.argsort(queue, kind="stable")
    steps = np.diff(offset[order], prepend=0)
    first = np.flatnonzero(np.diff(queue[order], prepend=-2))
    steps[first] = offset[order][first]
    result = np.empty_like(steps)
    result[order] = steps
    return result


def _places(queue: Int, offset: Int) -> Int:
    """Combine the numbers of queues and their offsets into one number each; -1 if there is no offset."""
    places: Int = np.where(offset >= 0, queue.astype(np.int64) * 2**40 + offset, -1)
    return places


def _expected(facts: Facts, rows: Int, queue: Int, offset: Int) -> Int:
    """Return the value that a consumer should read at each offset of a queue.

    That is the value of the last of the sends `rows` that was stored there, or 0 without one. The page stores only the
    difference between the value that was read and this one, which is almost always 0.
    """
    sends = facts.history.sends
    places = _places(facts.send_queue[rows], sends.offset[rows])
    order = np.argsort(places, kind="stable")
    wanted = _places(queue, offset)
    index = np.searchsorted(places[order], wanted, side="right") - 1
    if not len(order):
        return np.zeros(len(wanted), dtype=np.int64)
    is_known = (index >= 0) & (places[order][np.maximum(index, 0)] == wanted) & (wanted >= 0)
    return np.where(is_known, sends.value[rows][order][np.maximum(index, 0)], 0)


def _thinned(wanted: Mask, limit: int) -> Mask:
    """Return a mask with at most `room` of the rows in the mask `wanted`, evenly spread."""
    rows = np.flatnonzero(wanted)
    if len(rows) <= limit:
        return wanted
    kept: Mask = np.zeros(len(wanted), dtype=bool)
    if limit > 0:
        kept[rows[np.linspace(0, len(rows) - 1, limit).astype(np.int64)]] = True
    return kept


def _on_page(history: History, fate: Int) -> Mask:
    """Return a mask of the events whose invocations the page shows: all of them, up to OPERATIONS_MAX."""
    events = history.events
    sends = history.sends
    invocations: Mask = (events.type == INVOKE) & (events.process >= 0)
    if np.count_nonzero(invocations) <= OPERATIONS_MAX:
        return invocations
    is_ordinary = np.isin(fate, (KEPT, REMOVED))
    notable = np.zeros(len(events.time), dtype=bool)
    notable[sends.invoked[~is_ordinary]] = True
    ordinary = np.zeros(len(events.time), dtype=bool)
    ordinary[sends.invoked[is_ordinary]] = True
    chosen = _thinned(notable, OPERATIONS_MAX)
    for part in (ordinary & ~notable, invocations & ~notable & ~ordinary):
        chosen |= _thinned(part, OPERATIONS_MAX - int(np.count_nonzero(chosen)))
    return chosen


def _numbered(names: Sequence[str]) -> dict[str, Any]:
    """Pack names such as `run/client/17` as a prefix and a number.

    The numbers of a prefix mostly follow one another, so only the difference to the expected next number is stored.
    """
    least, most = NAME_CHARS
    limit = min(max(least, NAMES_CHARS // max(1, len(names))), most)
    heads: dict[str, int] = {}
    following: list[int] = []
    head_of: list[int] = []
    step: list[int | None] = []
    for name in names:
        head, slash, tail = name.rpartition("/")
        plain = slash == "/" and tail.isascii() and tail.isdecimal() and len(tail) < 10 and str(int(tail)) == tail
        key = f"{clipped(head, limit)}/" if plain else clipped(name, limit)
        place = heads.setdefault(key, len(heads))
        if place == len(following):
            following.append(0)
        head_of.append(place)
        step.append(int(tail) - following[place] if plain else None)
        if plain:
            following[place] = int(tail) + 1
    return {"heads": list(heads), "head": head_of, "step": step}


def _holders(facts: Facts) -> tuple[list[str], Int]:
    """Return the nodes whose logs were read at the end, and for each value a bit mask of the nodes that held it."""
    bits: dict[str, int] = {}  # a node may have a replica of several partitions
    held = np.zeros(len(facts.history.values), dtype=np.int64)
    for dumps in facts.replicas.final.values():
        for dump in dumps:
            if dump.problem is None and (dump.node in bits or len(bits) < 30):
                held[dump.value[dump.value >= 0]] |= 1 << bits.setdefault(dump.node, len(bits))
    return list(bits), held


def _proven_causes(facts: Facts, rows: Int) -> list[int]:
    """Return the index of the last fault that the loss of each send in `rows` took, or -1 if none is proven."""
    numbers = {fault.id: number for number, fault in enumerate(facts.faults)}
    try:
        return [numbers[blame.faults[-1]] if blame.is_proven else -1 for blame in blames(facts, rows)]
    except Exception:  # the verdict has a sentence about this crash, and the page must still show the loss
        return [-1] * len(rows)


def _sends(facts: Facts, rows: Int, fate: Int, place: Int) -> dict[str, Any]:
    sends = facts.history.sends
    lost_rows = rows[np.isin(facts.fates[rows], (*LOST_FATES, Fate.UNDECIDED)) & (sends.type[rows] == OK)]
    cause = np.full(len(sends), -1, dtype=np.int64)
    cause[lost_rows] = _proven_causes(facts, lost_rows)
    nodes, held = _holders(facts)
    return {
        "operation": _differences(place[sends.invoked[rows]]),
        "value": _differences(sends.value[rows].astype(np.int64)),
        "queue": facts.send_queue[rows],
        "offset": _steps_within(facts.send_queue[rows], sends.offset[rows]),
        "status": sends.status[rows],
        "node": sends.node[rows],
        "term": facts.send_term[rows],
        "error": sends.error[rows],
        "attempts": sends.attempts[rows],
        "fate": fate[rows],
        "cause": cause[rows],
        "held": held[sends.value[rows]],
        "replicas": nodes,
        **({"committed": True} if lists_only_committed(facts) else {}),  # "held" then leaves out aborted records
    }


def _reads(facts: Facts, sent: Int, place: Int) -> dict[str, Any]:
    """Return the columns of the reads that returned messages, followed by columns of all these messages in their order.

    `sent` are the rows of the sends that the page shows.
    """
    reads = facts.history.reads
    entries = facts.history.entries
    rows = np.flatnonzero((place[reads.invoked] >= 0) & (reads.stop > reads.start))
    count = (reads.stop - reads.start)[rows].astype(np.int64)
    within = np.arange(int(count.sum())) - np.repeat(np.cumsum(count) - count, count)
    taken = np.repeat(reads.start[rows].astype(np.int64), count) + within
    expected = _expected(facts, sent, np.repeat(reads.queue[rows], count), entries.offset[taken])
    return {
        "operation": _differences(place[reads.invoked[rows]]),
        "queue": reads.queue[rows],
        "count": count,
        "node": reads.node[rows],
        "group": reads.group[rows],
        "offset": _differences(entries.offset[taken]),
        "value": (entries.value[taken] - expected),
    }


def _receipts(history: History, place: Int) -> dict[str, Any]:
    """Return a row for each message that an `ack` acknowledged or a `receive` returned."""
    named = [(ack.invoked.index, ack.argument) for ack in operations_of(history, "ack")]
    for receive in operations_of(history, "receive"):
        entries = receive.result if isinstance(receive.result, list) else ()
        named += [(receive.invoked.index, entry[0]) for entry in entries if isinstance(entry, list) and entry]
    rows = [(place[index], history.value_numbers.get(name, -1)) for index, name in named if isinstance(name, str)]
    operation, value = np.array([row for row in rows if min(row) >= 0], dtype=np.int64).reshape(-1, 2).T
    return {"operation": _differences(operation), "value": _differences(value)}


def _commits(history: History, place: Int) -> dict[str, Any]:
    """Return a row for each queue of each commit of a consumer offset, in the order of their completions."""
    rows = []
    for commit in operations_of(history, "commit"):
        offsets = commit.argument if isinstance(commit.argument, dict) else {commit.field("queue"): commit.argument}
        rows += [
            (place[commit.invoked.index], history.queue_numbers.get(queue, -1), offset)
            for queue, offset in offsets.items()
            if isinstance(offset, int) and offset < 2**53
        ]
    operation, queue, offset = np.array([row for row in rows if min(row) >= 0], dtype=np.int64).reshape(-1, 3).T
    return {"operation": _differences(operation), "queue": queue, "offset": _steps_within(queue, offset)}


def operations(facts: Facts, example_lines: Collection[int] = (), keys: KeyData | None = None) -> dict[str, Any]:
    """Return the columns of a run's operations; `left_out` tells how many are not among them.

    `example_lines` are the lines of the calls in a counter-example. With `keys` the sends come from a user's programs,
    and their states take the place of `FATES`.
    """
    history = facts.history
    events = facts.history.events
    fate = keys.states if keys else fates(facts)
    chosen = _on_page(history, fate)
    chosen[[line - 1 for line in example_lines]] = True
    invocations = np.flatnonzero(chosen)
    invocations = invocations[np.argsort(events.position[invocations], kind="stable")]
    place = np.full(len(events.time) + 1, -1, dtype=np.int64)  # the last one answers for -1: no event
    place[invocations] = np.arange(len(invocations))
    sent = np.flatnonzero(place[history.sends.invoked] >= 0)
    answer = events.partner[invocations]
    begun = events.time[invocations] // 1000
    took = np.where(answer >= 0, events.time[answer] // 1000 - begun, -1)
    outcome = np.where(answer >= 0, events.type[answer], INFO)
    total = int(np.count_nonzero((events.type == INVOKE) & (events.process >= 0)))
    has_calls = not history.meta.traits.sends_messages
    columns = {
        "count": len(invocations),
        "left_out": total - len(invocations),
        "time": _differences(begun),
        "took": took,
        **({"keys": keys.packed(sent)} if keys else {}),
        "process": events.process[invocations],
        "f": events.f[invocations],
        "outcome": np.where(outcome == OK, 0, outcome),
        "functions": list(history.functions),
        "fates": list(FATES),
        "fate_counts": np.bincount(fate),
        "values": _numbered(() if has_calls else history.values),
        "queues": [clipped(name) for name in history.queues],
        "statuses": [clipped(name) for name in history.statuses],
        "errors": [clipped(name) for name in history.errors],
        "groups": [clipped(name) for name in history.groups],
        "consumer_groups": [clipped(name) for name in history.meta.consumer_groups],
        "nodes": [clipped(history.meta.node_at(name) or name) for name in history.nodes],
        "sends": _sends(facts, sent, fate, place),
        "reads": _reads(facts, sent, place),
        "receipts": _receipts(history, place),
        "commits": _commits(history, place),
    }
    return columns | call_columns(history, place, example_lines) if has_calls else columns


# --- Packs the calls of a workload without messages for the page, which draws and lists them as it does sends.


class CallFate(IntEnum):
    """How a call ended. Each number is that of the fate of a message that has the same colour; see `page/run.js`."""

    WRITTEN = 0
    IN_EXAMPLE = 1
    READ = 3
    UNKNOWN = 4
    FAILED = 6
    REJECTED = 7


def call_columns(history: History, place: Int, example_lines: Collection[int]) -> dict[str, Any]:
    """Return the JSON data with which the HTML report draws client calls, such as reads and writes of a register.

    `place` maps an event's index to its number on the page (-1: not shown). `example_lines` are the history lines of
    the counter-example.
    """
    model = history.meta.traits.model
    read_names = model.reads if model else ()
    calls = sorted(operations_of(history, CALL), key=lambda call: call.begin)
    # A call's fate is the category that colours it, such as written, failed or part of the counter-example.
    fates = np.array([_colour_category(call, read_names, example_lines) for call in calls], dtype=np.int64)
    table = _CallTable(calls, fates, number_by_event=place)
    return {
        "sends": table.as_send_columns(),  # the page draws calls with its code for sends
        "calls": [_call_caption(call, read_names) for call in table.calls],  # their captions
        "fate_counts": np.bincount(fates).tolist(),
        # `as_send_columns` has collected these names, and refers to them by index.
        "nodes": [clipped(name) for name in table.nodes.names],
        "errors": [clipped(name) for name in table.errors.names],
    }


class _CallTable:
    """The calls that the page shows. `nodes` and `errors` number the names that `as_send_columns` has met."""

    def __init__(self, calls: list[Operation], outcomes: Int, number_by_event: Int) -> None:
        """Keep the calls that the HTML report shows, each with the code of its outcome. `number_by_event` maps an
        event's index to its operation number in the report, or to -1 if it is not shown."""
        numbers = number_by_event[[call.invoked.index for call in calls]]
        visible_rows = np.flatnonzero(numbers >= 0)
        self.calls: list[Operation] = [calls[row] for row in visible_rows.tolist()]
        self._numbers = numbers[visible_rows]
        self._outcomes = outcomes[visible_rows]
        self.nodes = NameTable()  # both tables give names a number when the columns are built
        self.errors = NameTable()

    def as_send_columns(self) -> dict[str, Any]:
        """Return the calls in the HTML report's columns for sends, so that the same code can draw them."""
        absent = [-1] * len(self.calls)  # for the columns that apply only to sends
        return {
            "operation": _delta_encoded(self._numbers),
            "value": _delta_encoded(np.arange(len(self.calls))),  # the index of the call's text
            "offset": _delta_encoded(absent),
            "node": [self.nodes[call.field("node")] for call in self.calls],
            "error": [self.errors[_error_code(call)] for call in self.calls],
            "fate": self._outcomes.tolist(),  # the category that colours the call
            **dict.fromkeys(("queue", "status", "term", "attempts", "cause", "held"), absent),
            "replicas": [],
        }


def _delta_encoded(numbers: Int | list[int]) -> list[int]:
    """Return each number as its difference from the one before: [5, 6, 9] gives [5, 1, 3]."""
    deltas: list[int] = np.diff(numbers, prepend=0).tolist()
    return deltas


def _colour_category(call: Operation, reads: Collection[str], example_lines: Collection[int]) -> CallFate:
    """Return the category that colours a call in the report: part of the counter-example, or else its outcome."""
    line_number = call.invoked.index + 1
    if line_number in example_lines:
        return CallFate.IN_EXAMPLE
    if call.type == "ok":
        operation_name = call.argument[0]
        return CallFate.READ if operation_name in reads else CallFate.WRITTEN
    if call.returned is None or call.type == "info":
        return CallFate.UNKNOWN
    # A rejection is a regular answer, as to a compare-and-set that did not match.
    return CallFate.REJECTED if is_rejection(call.returned) else CallFate.FAILED


def _error_code(call: Operation) -> str | None:
    """Return the error code recorded for a client call, such as "REJECTED"; None without an error."""
    error = call.field("error")
    return str(error.get("code")) if isinstance(error, dict) else None


def _call_caption(call: Operation, reads: Collection[str]) -> str:
    """Return a call as `k1: read() → 3`."""
    name, argument = call.argument  # recorded as [name, argument], and the result as [name, result]
    text = f"{name}({'' if argument is None else shown(argument)})"
    if call.type == "ok":
        result = call.result[1]
        if name in reads or result != argument:  # most writes only echo their argument
            text += f" → {shown(result)}"
    return clipped(text if call.invoked.key is None else f"{call.invoked.key}: {text}")
