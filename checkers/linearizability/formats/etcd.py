"""Reads operations as etcd's robustness tests save them (`client-N/operations.json`), as transactions of steps.

A range is a read of each key in it, a put or a delete a write, and the answer of a transaction says which branch ran.
Revoking a lease deletes the keys that are attached to it; as in etcd's own model, no lease expires by itself. The
condition "the key does not exist" is a read. `etcd_revisions` judges the revisions; reads of old ones are left out.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain, zip_longest
from typing import Any, Final

from checkers.linearizability.formats.ambiguities import MissingOperation
from checkers.linearizability.formats.calls import RawHistory, value_text
from checkers.linearizability.formats.etcd_revisions import Answer, answer_of, has_placeholders, revision_anomalies

Object = Mapping[str, Any]
Steps = list[list[Any]]

REQUESTS: Final = frozenset({"range", "txn", "leaseGrant", "leaseRevoke", "defragment", "compact"})
SILENT: Final = frozenset({"leaseGrant", "defragment", "compact"})
TO_THE_END: Final = "\0"
"""The end of a range that has all keys from its start on."""

NOTE: Final = "etcd's keys, values and the revisions of its answers are judged; versions of keys and watches are not"
NO_REVISIONS_NOTE: Final = "only etcd's keys and values are judged: the answers have no revisions, or all the same one"


def as_whole_operations(raw_history: RawHistory, objects: Iterator[tuple[int, Object]]) -> Iterator[tuple[int, Object]]:
    """Yield reports as operations with `start`, `end`, `argument` and `result`; objects of another file unchanged."""
    first = next(objects, None)
    if first is None:
        return
    request = first[1].get("Input")
    if request.__class__ is not dict or "Call" not in first[1] or str(request.get("Type")) not in REQUESTS:
        yield from chain([first], objects)
        return
    reports = [first, *objects]
    reader = _Reader(raw_history)
    for take in (reader.collect_keys, reader.add_operations):
        for line, report in reports:
            try:
                take(line, report)
            except AttributeError, KeyError, TypeError:
                raw_history.problems.add(line, "not an operation of etcd's reports: a member is missing or is damaged")
        reader.keys = sorted(set(reader.keys))
    if reader.answers and not has_placeholders(reader.answers):
        raw_history.notes.append(NOTE)
        raw_history.findings += revision_anomalies(reader.answers)
    else:
        raw_history.notes.append(NO_REVISIONS_NOTE)
    raw_history.notes += [f"{count} × {name} left out" for name, count in reader.left_out.items()]
    yield from reader.operations


@dataclass(slots=True)
class _Reader:
    """Makes operations of reports. `keys` are all keys that ever had a value, `leased` the keys of each lease."""

    raw_history: RawHistory
    keys: list[str] = field(default_factory=list)
    leased: dict[int, dict[str, None]] = field(default_factory=dict)
    revoked: set[int] = field(default_factory=set)
    left_out: Counter[str] = field(default_factory=Counter)
    operations: list[tuple[int, Object]] = field(default_factory=list)
    answers: list[Answer] = field(default_factory=list)

    def collect_keys(self, _line: int, report: Object) -> None:
        """Note the keys and the leases of a report."""
        request = report["Input"]
        response = report.get("Output") or {}
        txn = request.get("Txn") or {}
        for operation in (*(txn.get("OperationsOnSuccess") or ()), *(txn.get("OperationsOnFailure") or ())):
            if operation.get("Type") == "put-operation":
                self.keys.append(str(operation["Put"]["Key"]))
                self.leased.setdefault(operation["Put"].get("LeaseID") or 0, {})[self.keys[-1]] = None
        for result in (response.get("Range") or {}, *((response.get("Txn") or {}).get("Results") or ())):
            self.keys += [str(pair["Key"]) for pair in result.get("KVs") or ()]
        if request["Type"] == "leaseRevoke":
            self.revoked.add(request["LeaseRevoke"]["LeaseID"])

    def add_operations(self, line: int, report: Object) -> None:
        """Add the transaction of a report; of one without an answer, a pending one for each branch that writes."""
        request = report["Input"]
        response = report.get("Output") or {}
        error = (
            response.get("Error") or response.get("ClientError") or ("persisted" if response.get("Persisted") else "")
        )
        error = error or ("" if response else "no answer")
        branches = [steps for steps in self._branches(line, request, None if error else response) if steps]
        client = report.get("ClientId", report.get("ClientID", 0))
        if not error and (answer := answer_of(line, client, report)) is not None:
            self.answers.append(answer)
        if len(branches) > 1:
            self.raw_history.doubts.append(f"the transaction of line {line} has no answer, and either branch writes")
        for steps in branches:
            operation = {
                "process": client, "f": "txn", "start": report["Call"],
                "end": report.get("Return"), "result": None if error else steps, "error": error,
                "argument": [[name, key, None if name == "r" else value] for name, key, value in steps],
            }  # fmt: skip
            self.operations.append((line, operation))

    def _branches(self, line: int, request: Object, response: Object | None) -> list[Steps]:
        """Return the steps that a request did; without a response, the writes of each branch that it may have taken."""
        kind = request["Type"]
        if kind == "range":
            return [self._reads(line, request["Range"], response.get("Range"))] if response else []
        if kind == "leaseRevoke":
            lease = request["LeaseRevoke"]["LeaseID"]
            return [[["revoke", key, lease] for key in self.leased.get(lease, ())]]
        if kind != "txn":
            self._leave_out(line, str(kind))
            return []
        txn = request["Txn"]
        conditions, on_success, on_failure = (
            txn.get(name) or [] for name in ("Conditions", "OperationsOnSuccess", "OperationsOnFailure")
        )
        if response is None:
            return [self._steps(line, branch, None) for branch in (on_success, on_failure if conditions else [])]
        answer = response.get("Txn") or {}
        if answer.get("Failure"):
            return [self._steps(line, on_failure, answer.get("Results") or [])]
        absent = [
            ["r", condition["Key"], None]
            for condition in conditions
            if condition.get("ExpectedRevision") == 0 and not condition.get("ExpectedVersion")
        ]
        return [absent + self._steps(line, on_success, answer.get("Results") or [])]

    def _steps(self, line: int, operations: list[Object], results: list[Object] | None) -> Steps:
        """Return the steps of a branch; without results only its writes."""
        steps: Steps = []
        for operation, result in zip_longest(operations, (results or [])[: len(operations)]):
            kind = operation.get("Type")
            if kind == "put-operation":
                put = operation["Put"]
                steps.append(["w", put["Key"], _value(put.get("Value"))])
                steps += [["lease", put["Key"], put["LeaseID"]]] if put.get("LeaseID") in self.revoked - {0} else []
            elif kind == "delete-operation":
                steps.append(["w", operation["Delete"]["Key"], None])
            elif kind != "range-operation":
                self._leave_out(line, f"operation {value_text(kind)} of a txn")
            elif results is not None:
                steps += self._reads(line, operation["Range"], result)
        return steps

    def _reads(self, line: int, request: Object, result: Object | None) -> Steps:
        """Return a read of each key that a range shows, and a read of null for each that it would have shown."""
        if request.get("Revision"):
            self.left_out["read of an old revision"] += 1
            return []
        if result is None:
            self.raw_history.doubts.append(f"the answer of line {line} does not say what was read")
            return []
        pairs = result.get("KVs") or []
        shown = {pair["Key"] for pair in pairs}
        absent = [key for key in self._keys_in(request["Start"], request.get("End")) if key not in shown]
        if request.get("Limit") and len(pairs) >= request["Limit"]:
            last = max(shown)
            absent = [key for key in absent if key < last]
        values = [] if request.get("KeysOnly") else [["r", pair["Key"], _value(pair.get("Value"))] for pair in pairs]
        return values + [["r", key, None] for key in absent]

    def _keys_in(self, start: str, end: str | None) -> Iterable[str]:
        if not end:
            return [start]
        return self.keys[bisect_left(self.keys, start) : None if end == TO_THE_END else bisect_left(self.keys, end)]

    def _leave_out(self, line: int, name: str) -> None:
        """Count a request or a part of one that has no steps; unless it is known to change no key, it may have."""
        self.left_out[name] += 1
        if name not in SILENT and self.left_out[name] == 1:
            self.raw_history.missing_operations.append(
                MissingOperation(f"{name} of line {line} may change keys, and was left out")
            )


def _value(value: Any) -> Any:
    if value.__class__ is not dict:
        return value
    return value["Value"] if value.get("Value") else {"hash": value["Hash"]} if value.get("Hash") else ""
