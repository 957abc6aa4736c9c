"""Describes a dependency cycle of transactions: its name, one sentence, and why each transaction precedes the next."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

from checkers.counter_examples.finding import Edge, ExplainedAnomaly, at, call_at
from checkers.counter_examples.labels import SHORT, shortened, shown, transaction_steps
from checkers.linearizability.decision import Dependency
from checkers.linearizability.encoding import comparable
from checkers.linearizability.operations import Operation

_NAMES: Final = {
    "G0": "write cycle",
    "G1c": "circular information flow",
    "G-single": "read skew",
    "G-nonadjacent": "long fork",
    "G2": "write skew",
}
_CLAUSES: Final = {
    "ww": "{then} overwrote {first}'s {key}",
    "wr": "{then} read {first}'s {key}",
    "rw": "{first} missed {then}'s write to {key}",
    "rt": "{first} ended before {then} began",
}


def describe(
    anomaly: str, transactions: Sequence[Operation], cycle: Sequence[Dependency]
) -> Iterator[ExplainedAnomaly]:
    """Yield descriptions of a cycle, the most detailed first. The transactions are called T1, T2, … in its order."""
    count = len(transactions)
    start = min(range(count), key=lambda place: transactions[place].invoked)
    transactions = (*transactions[start:], *transactions[:start])
    cycle = (*cycle[start:], *cycle[:start])
    edges = []
    clauses = []
    for place, dependency in enumerate(cycle):
        following = (place + 1) % count
        names = f"T{place + 1}", f"T{following + 1}"
        edges.append(Edge(dependency.kind, _reason(dependency, transactions[place], transactions[following], *names)))
        clauses.append(_CLAUSES[dependency.kind].format(first=names[0], then=names[1], key=_key(dependency.key)))
    name = _name(anomaly, cycle)
    facts = f"{', '.join(clauses[:-1])}, but {clauses[-1]}"
    for sentence in (
        f"{facts}, so {'each would have to precede the other' if count == 2 else 'none of them can come first'}.",
        f"{facts}.",
        f"Each of these {count} transactions has to precede the next, and the last the first, so none can come first.",
    ):
        yield ExplainedAnomaly(name, sentence, None, transactions, tuple(edges))


def describe_lost_update(transactions: Sequence[Operation]) -> Iterator[ExplainedAnomaly]:
    """Yield the description of two transactions that changed the same version of a key."""
    first, second = sorted(transactions, key=lambda op: op.invoked)
    for _, key, _ in transaction_steps(first):
        reads = [_values(op, key, read=True)[:1] for op in (first, second)]
        writes = all(_values(op, key, read=False) for op in (first, second))
        if writes and reads[0] and comparable(reads[0]) == comparable(reads[1]):
            edges = tuple(
                Edge("rw", _reason(Dependency("rw", key), *pair))
                for pair in ((first, second, "T1", "T2"), (second, first, "T2", "T1"))
            )
            sentence = (
                f"T1{at(first)} and T2{at(second)} both read {_key(key)} as {shown(reads[0][0])} and both changed it, "
                "so neither saw the other's update."
            )
            yield ExplainedAnomaly("lost update", sentence, None, (first, second), edges)
            return


def _name(anomaly: str, cycle: Sequence[Dependency]) -> str:
    kinds = sorted(dependency.kind for dependency in cycle)
    if kinds == ["rw", "ww"] and comparable(cycle[0].key) == comparable(cycle[1].key):
        return "lost update"
    if "rt" not in kinds:
        return _NAMES.get(anomaly, anomaly)
    others = set(kinds) - {"rt"}
    if "rw" in others:
        return "stale read"
    return "read from the future" if "wr" in others else "reordered writes"


def _key(key: Any) -> str:
    return shortened(key, SHORT) if key.__class__ is str else f"key {shown(key)}"


def _values(op: Operation, key: Any, *, read: bool) -> list[Any]:
    """Return the values that a transaction read from a key, or wrote to it."""
    wanted = comparable(key)
    return [step[2] for step in transaction_steps(op) if (step[0] == "r") == read and comparable(step[1]) == wanted]


def _reason(dependency: Dependency, earlier: Operation, later: Operation, first: str, then: str) -> str:
    """Return why the transaction `earlier`, called `first`, has to precede `later`, called `then`."""
    if dependency.kind == "rt":
        return f"{first} returned{at(earlier)} before {then} began{call_at(later)}"
    key = _key(dependency.key)
    writer = earlier if dependency.kind == "wr" else later
    value = dependency.value
    value = shown(value if value is not None else next(iter(_values(writer, dependency.key, read=False)), None))
    verb = "appended" if any(step[0] == "append" for step in transaction_steps(writer)) else "wrote"
    if dependency.kind == "wr":
        return f"{then} read {value} in {key}, which {first} {verb}"
    if dependency.kind == "ww":
        overwritten = "".join(map(shown, _values(earlier, dependency.key, read=False)[-1:]))
        return f"{then} {verb} {value} to {key} after {first} {verb} {overwritten}"
    seen = "".join(f" as {shown(read)}" for read in _values(earlier, dependency.key, read=True)[:1])
    return f"{first} read {key}{seen}, so it did not see {value}, which {then} {verb}"
