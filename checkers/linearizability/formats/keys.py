"""Finds the key that each operation of a history file acts on: in a field, or in Jepsen's values `[key, value]`."""

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import replace
from typing import Any, Final

from checkers.linearizability.formats.calls import NOT_COMPLETED, UNSET, Call, RawHistory, value_text
from checkers.linearizability.formats.recording import FAIL, INFO, OK
from checkers.linearizability.subhistory import hashable

KEYED_MODELS: Final = ("kv", "kv-append")
"""Models whose values contain the key."""

KEYED: Final = "the values are [key, value], so each key is decided alone; with --no-keyed each pair is one value"
QUEUES: Final = ("fifo-queue", "total-queue")
READS: Final = frozenset({"read", "dequeue", "drain", "get"})


def is_key(value: Any) -> bool:
    """Tell whether a value can be a key: a string or a number."""
    return value.__class__ in (str, int, float)


def _pair(value: Any) -> bool:
    return value.__class__ is list and len(value) == 2 and is_key(value[0])


def has_tuples(calls: Sequence[Call], model: str) -> bool | None:
    """Tell whether all values are `[key, value]`; None where a pair may also be a value."""
    arguments = [call.argument for call in calls]
    if not arguments or not all(map(_pair, arguments)):
        return False
    if model in (*KEYED_MODELS, "append-log"):
        return all(value[1].__class__ is list and len(value[1]) == 2 for value in arguments)
    if model == "multi-register":
        return all(value[1].__class__ is list for value in arguments)
    reads = [call for call in calls if call.f in READS or model == "mutex"]
    if any(call.argument[1] is None for call in reads):
        return all(call.argument[1] is None or _same(call.argument, call.result) for call in reads)
    swaps = [call.argument[1] for call in calls if call.f == "cas"]
    if swaps:
        return all(value.__class__ is list and len(value) == 2 for value in swaps)
    return None if reads else False


def with_nested_swaps(calls: Sequence[Call]) -> list[Call]:
    """Return each compare-and-set `[key, from, to]` as `[key, [from, to]]`, if there are others, all `[key, value]`."""

    def is_flat(value: Any) -> bool:
        return value.__class__ is list and len(value) == 3 and is_key(value[0])

    def nested(value: Any) -> Any:
        return [value[0], value[1:]] if is_flat(value) else value

    if all(call.f == "cas" for call in calls):
        return list(calls)
    if not all(call.key is None and (is_flat if call.f == "cas" else _pair)(call.argument) for call in calls):
        return list(calls)
    return [
        replace(call, argument=nested(call.argument), result=nested(call.result)) if call.f == "cas" else call
        for call in calls
    ]


def _same(argument: Any, result: Any) -> bool:
    return bool(argument == result)


def split_tuples(raw_history: RawHistory, calls: Sequence[Call]) -> list[Call]:
    """Move the keys out of values `[key, value]`."""
    keyed = []
    for call in calls:
        if not _pair(call.argument):
            raw_history.problems.add(
                call.line, f"the value must be [key, value] like the others, not {value_text(call.argument)}"
            )
            continue
        key, argument = call.argument
        result = call.result
        if result.__class__ is list and len(result) == 2 and is_key(result[0]):
            if result[0] != key:
                raw_history.problems.add(
                    call.completed_line or call.line,
                    f"answers for {value_text(result[0])}, but asked was {value_text(key)}",
                )
            result = result[1]
        keyed.append(replace(call, key=key, argument=argument, result=result))
    return keyed


def with_key_in_value(calls: Iterable[Call]) -> list[Call]:
    """Move the key of a member into the value, for models whose values contain the key."""
    converted = []
    for call in calls:
        key = call.key
        if key is None or (_pair(call.argument) and call.argument[0] == key):
            converted.append(call)
            continue
        result = call.result
        if result is not UNSET and (call.f == "get" or (result is not None and result is not True)):
            result = [key, result]
        converted.append(
            replace(call, argument=[key, None if call.argument is UNSET else call.argument], result=result, key=None)
        )
    return converted


def keyed_by_member(calls: Iterable[Call], name: str) -> list[Call]:
    """Use a member that the format does not know as the key."""
    if name == "value":
        return [replace(call, key=call.argument) for call in calls]
    return [replace(call, key=(call.others or {}).get(name)) for call in calls]


def has_lock_names(calls: Sequence[Call]) -> bool:
    """Tell whether the values of a mutex, which have no meaning for it, may name several locks."""
    return all(is_key(call.argument) for call in calls) and len({hashable(call.argument) for call in calls}) > 1


def key_candidates(calls: Sequence[Call]) -> list[str]:
    """Return the members that may name objects: every call has them, and they have several, repeated values."""
    names = set.intersection(*(set(call.others or ()) for call in calls)) if calls else set()
    value_counts = {name: len({hashable(call.others[name]) for call in calls if call.others}) for name in names}
    return [
        name
        for name in sorted(names, key=lambda name: (value_counts[name], name))
        if 1 < value_counts[name] < len(calls)
    ]


def _delivered(call: Call) -> list[Any]:
    """Return the values that a dequeue or a drain shows."""
    if call.f == "enqueue" or call.kind == FAIL or call.result is UNSET or call.result is None:
        return []
    return list(call.result) if call.f == "drain" and call.result.__class__ is list else [call.result]


def _place_enqueues(calls: Sequence[Call]) -> list[Call]:
    """Find the queues of enqueues that name none: those that delivered the value more often than it was enqueued."""
    enqueued = Counter(
        (hashable(call.argument), hashable(call.key))
        for call in calls
        if call.f == "enqueue" and call.key is not None and call.kind != FAIL
    )
    delivered: Counter[tuple[Hashable, Hashable]] = Counter()
    unexplained: dict[Hashable, list[Any]] = {}
    repeated: dict[Hashable, list[Any]] = {}
    for call in calls:
        for value in _delivered(call) if call.key is not None else ():
            value_and_key = hashable(value), hashable(call.key)
            delivered[value_and_key] += 1
            if delivered[value_and_key] > enqueued[value_and_key]:
                queues = unexplained if delivered[value_and_key] == 1 else repeated
                queues.setdefault(value_and_key[0], []).append(call.key)
    placed = []
    for call in calls:
        if call.f == "enqueue" and call.key is None and call.kind != FAIL:
            # A repetition may be a redelivery, so a queue that has no other explanation comes first.
            candidates = unexplained.get(hashable(call.argument)) or repeated.get(hashable(call.argument))
            call = replace(call, key=candidates.pop()) if candidates else call
        placed.append(call)
    return placed


def _with_known_queues(raw_history: RawHistory, calls: Sequence[Call]) -> list[Call]:
    """Find the queues of calls that name none.

    A dequeued value belongs to the queue where it was enqueued. A pending dequeue and one that found nothing count for
    every queue. Enqueues whose queue nothing tells share the queue without a name.
    """
    calls = _place_enqueues(calls)
    keys = {hashable(call.key): call.key for call in calls if call.key is not None}
    delivered = {hashable(value) for call in calls for value in _delivered(call)}
    queues_by_value: dict[Hashable, dict[Hashable, Any]] = {}
    doubts = []
    consumers_name_queues = any(call.f != "enqueue" and call.key is not None for call in calls)
    for call in calls:
        if call.f != "enqueue" or call.kind == FAIL:
            continue
        is_delivered = hashable(call.argument) in delivered
        if call.key is not None or call.kind == OK or is_delivered:
            keys[hashable(call.key)] = call.key
            queues_by_value.setdefault(hashable(call.argument), {})[hashable(call.key)] = call.key
        if call.key is None and call.kind == OK and not is_delivered and consumers_name_queues:
            doubts.append("enqueues name no queue and their values never came out, so they may be lost from any")
    keyed: list[Call] = []
    for call in calls:
        if call.key is not None or call.kind == FAIL or call.f == "enqueue":
            keyed.append(call)
            continue
        if call.f == "dequeue" and _delivered(call) and hashable(call.result) not in queues_by_value:
            keyed.append(call)  # nobody enqueued its value, so nothing tells its queue
            continue
        values_by_queue: dict[Hashable, list[Any]] = {}
        for value in _delivered(call):
            queues = queues_by_value.get(hashable(value)) or [next(iter(keys))]
            if len(queues) == 1:
                values_by_queue.setdefault(next(iter(queues)), []).append(value)
                continue
            doubts.append("dequeues name no queue and show values of several, so each was taken to be of all of them")
            pending = replace(call, f="dequeue", kind=INFO, completed=NOT_COMPLETED, result=UNSET)
            keyed += [replace(pending, key=keys[queue]) for queue in queues]
        if call.f == "drain" and call.result.__class__ is list:
            keyed += [replace(call, key=key, result=values_by_queue.get(queue, [])) for queue, key in keys.items()]
        elif _delivered(call):
            keyed += [replace(call, key=keys[queue]) for queue in values_by_queue]
        else:
            keyed += [replace(call, key=key) for key in keys.values()]
        if call.kind == INFO and len(keys) > 1 and (call.f == "drain" or not _delivered(call)):
            doubts.append(
                f"dequeues of unknown outcome name none of the {len(keys)} queues, so each was taken to be of all"
            )
    raw_history.doubts.extend(dict.fromkeys(doubts))
    return keyed


def _place_appends(raw_history: RawHistory, calls: Sequence[Call], keys: Sequence[Any]) -> list[Call]:
    """Find the logs of appends without a completion, which would have named them: a read of the value tells the log.

    If nobody read the value, the append may stand in any log with a hole.
    """
    appends = [call for call in calls if call.f == "append" and call.argument.__class__ is list and call.argument]
    appended = Counter(
        (hashable(call.argument[-1]), hashable(call.key))
        for call in appends
        if call.key is not None and call.kind != FAIL
    )
    logs_by_value: dict[Hashable, list[Any]] = {}
    offsets: dict[Hashable, set[Any]] = {hashable(key): set() for key in keys}
    for call in calls:
        if call.key is not None and call.kind == OK and call.result.__class__ is list and len(call.result) == 2:
            offset, value = call.result
            if value is not None and offset.__class__ is int and offset not in offsets[hashable(call.key)]:
                offsets[hashable(call.key)].add(offset)
                appended[hashable(value), hashable(call.key)] -= 1
                if appended[hashable(value), hashable(call.key)] < 0:  # more offsets have the value than appends
                    logs_by_value.setdefault(hashable(value), []).append(call.key)
    holes = any(len(known_offsets) < max(known_offsets, default=-1) + 1 for known_offsets in offsets.values())
    placed: list[Call] = []
    unplaced = 0
    for call in calls:
        if (
            call.key is not None
            or call.kind != INFO
            or call.f != "append"
            or not (call.argument.__class__ is list and call.argument)
        ):
            placed.append(call)
        elif hashable(call.argument[-1]) in logs_by_value:
            logs = logs_by_value[hashable(call.argument[-1])]
            placed.append(replace(call, key=logs.pop() if len(logs) > 1 else logs[0]))
        elif holes:
            unplaced += 1
            placed += [replace(call, key=key) for key in keys]
    if unplaced:
        raw_history.doubts.append(
            f"{unplaced} appends of unknown outcome name none of the {len(keys)} logs, which have holes"
        )
    return placed


def with_known_keys(raw_history: RawHistory, calls: Sequence[Call], model: str) -> list[Call]:
    """Find the objects of calls that name none, if other calls name theirs."""
    keys = {hashable(call.key): call.key for call in calls if call.key is not None}
    if not keys or all(call.key is not None for call in calls):
        return list(calls)
    if model in QUEUES:
        return _with_known_queues(raw_history, calls)
    keyed: list[Call] = []
    if model == "append-log":
        calls = _place_appends(raw_history, calls, list(keys.values()))
    for call in calls:
        if call.key is not None:
            keyed.append(call)
        elif call.kind != FAIL and not (call.kind == INFO and call.f in READS):
            raw_history.problems.add(
                call.line, "this operation names no object, but others do; its invocation has to name it"
            )
    return keyed
