"""Small random histories of transactions, and exhaustive checkers of each isolation level that share nothing with ours.

The checkers follow the operational definitions: they run the transactions in every order, with every snapshot.
"""

import random
from functools import cache

from checkers.linearizability.operations import Operation
from tests.unit.checkers.linearizability.histories import changed
from tests.unit.checkers.linearizability.oracle import brute_force

KEYS = ("x", "y")
WRITES = {"list-append": "append", "rw-register": "w"}
LEVELS = ("read-committed", "snapshot-isolation", "serializable", "strict-serializable")


def _frozen(value):
    return tuple(value) if isinstance(value, list) else value


def _first_state(model, init):
    return tuple(_frozen(init.get(key, [] if model == "list-append" else None)) for key in KEYS)


def _applied(state, op, earlier=None):
    """The state after a transaction, None where it would have read something else.

    `earlier` are the versions of each key that a read may show too, unless the transaction wrote the key before.
    """
    now = list(state)
    written = set()
    for name, key, value in op.result or op.argument:
        place = KEYS.index(key)
        if name != "r":
            now[place] = (*now[place], value) if name == "append" else value
            written.add(place)
        elif op.outcome == "ok":
            visible = (now[place],) if earlier is None or place in written else earlier[place]
            if _frozen(value) not in visible:
                return None
    return tuple(now)


def _serial_step(state, op, _unknown):
    after = _applied(state, op)
    return [] if after is None else [after]


def _committed_step(versions, op, _unknown):
    after = _applied(tuple(of_key[-1] for of_key in versions), op, versions)
    return [] if after is None else [tuple((*of_key, now) for of_key, now in zip(versions, after, strict=True))]


def _has_snapshots(first, ops):
    """Each transaction reads at one instant and commits at a later one, unless another wrote its keys between."""
    written = [frozenset(KEYS.index(key) for name, key, _ in op.argument if name != "r") for op in ops]

    @cache
    def ends(state, running, waiting):
        if not running and all(ops[row].outcome == "info" for row in waiting):
            return True
        for row in waiting:
            after = _applied(state, ops[row])
            if after is not None and ends(state, running | {(row, after)}, waiting - {row}):
                return True
        for row, after in running:
            others = running - {(row, after)}
            if not any(written[row] & written[other] for other, _ in others):  # the other could not commit any more
                now = tuple(after[place] if place in written[row] else value for place, value in enumerate(state))
                if ends(now, others, waiting):
                    return True
        return False

    return ends(first, frozenset(), frozenset(range(len(ops))))


def keeps_level(model, level, ops, init=None):
    """Tell whether some execution under an isolation level explains the history."""
    first = _first_state(model, init or {})
    if level == "strict-serializable":
        return brute_force(_serial_step, first, ops)
    concurrent = [changed(op, invoked=0, returned=1) for op in ops if op.outcome != "fail"]
    if level == "snapshot-isolation":
        return _has_snapshots(first, concurrent)
    if level == "serializable":
        return brute_force(_serial_step, first, concurrent)
    return brute_force(_committed_step, tuple((value,) for value in first), concurrent)


def initial_state(rng, model):
    """Draw an initial state: mostly none, else a value that transactions may write again."""
    value = rng.choice((0, 1))
    return {} if rng.random() < 0.7 else {"x": [value] if model == "list-append" else value}


def transactions(rng: random.Random, model, init=None, values=None):
    """Draw two to five transactions that read old snapshots, and sometimes anything that was ever written.

    With `values`, they write numbers below it again and again; else each number once.
    """
    lists = model == "list-append"
    state = {key: [] for key in KEYS} | {key: value if lists else [value] for key, value in (init or {}).items()}
    past = [state]
    ops = []
    number = 1

    def shown(versions):
        return list(versions) if lists else versions[-1] if versions else None

    for place in range(rng.randint(2, 5)):
        snapshot = dict(rng.choice(past) if rng.random() < 0.7 else state)
        state = dict(state)
        answered = []
        for _ in range(rng.randint(1, 3)):
            key = rng.choice(KEYS)
            if rng.random() < 0.5:
                answered.append(["r", key, shown(snapshot[key])])
                continue
            number += 1
            value = number if values is None else rng.randrange(values)
            snapshot[key], state[key] = [*snapshot[key], value], [*state[key], value]
            answered.append([WRITES[model], key, value])
        past.append(state)
        outcome = rng.choice(["ok"] * 10 + ["info", "fail"])
        ops.append(
            Operation(
                f="txn", process=place, invoked=max(0, 2 * place - rng.choice((0, 0, 3, 6))), outcome=outcome,
                returned=2 * place + 1 if outcome == "ok" else None, result=answered if outcome == "ok" else None,
                argument=[[name, key, None if name == "r" else value] for name, key, value in answered],
            )
        )  # fmt: skip
    reads = [step for op in ops for step in op.result or () if step[0] == "r"]
    for step in rng.sample(reads, min(len(reads), rng.choice((0, 0, 1, 2)))):
        versions = state[step[1]]
        versions = rng.sample([*versions, 99], len(versions) + 1) if rng.random() < 0.2 else versions
        step[2] = shown(versions[: rng.randint(0, len(versions))])
    return sorted(ops, key=lambda op: op.invoked)
