"""Checks the revision numbers in a history of etcd's robustness tests: they must never go back or contradict a write.

If a delete is answered with revision 4 and a read that begins later with 3, the store has gone back, even if all values
fit. Each change gets a revision of its own, and a key's `ModRevision` is that of its last put. The rules use only
answered requests, so a request with an unknown outcome never causes a finding.
"""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from checkers.linearizability.findings import GOES_BACK, REUSED, WRONG_BRANCH, WRONG_MOD_REVISION, FileAnomaly
lazy from checkers.linearizability.formats.calls import value_text

_LINEARIZABLE_REQUESTS: Final = ("range", "txn", "leaseGrant", "leaseRevoke")
"""Compaction and defragmentation answer with the revision of one member, which may lag."""

KeyRevision = tuple[str, int]


@dataclass(slots=True, kw_only=True)
class Answer:
    """An answered request, with the revision of the store after it."""

    line: int
    client: Any
    called: float
    returned: float
    revision: int
    put: set[str] = field(default_factory=set)
    deleted: set[str] = field(default_factory=set)
    read: list[KeyRevision] = field(default_factory=list)
    met_conditions: list[KeyRevision] = field(default_factory=list)
    failed_conditions: list[KeyRevision] = field(default_factory=list)
    """At least one of these did not hold."""

    @property
    def is_change(self) -> bool:
        """Whether the request has certainly made a new revision."""
        return bool(self.put or self.deleted)

    @property
    def revision_before(self) -> int:
        """The revision of the state that the request found."""
        return self.revision - 1 if self.is_change else self.revision


def answer_of(line: int, client: Any, report: Mapping[str, Any]) -> Answer | None:
    """Extract the revisions from one successful request in etcd's test report. Return None if the request has no
    revision, need not be linearizable, or lacks its times."""
    request = report["Input"]
    response = report["Output"]
    revision = response.get("Revision") or 0
    is_historical_read = request["Type"] == "range" and request["Range"].get("Revision")
    if revision <= 0 or request["Type"] not in _LINEARIZABLE_REQUESTS or is_historical_read:
        return None
    if not _has_known_times(report):
        return None
    answer = Answer(line=line, client=client, called=report["Call"], returned=report["Return"], revision=revision)
    if request["Type"] == "range":
        _add_reads(answer, response.get("Range") or {})
    elif request["Type"] == "txn":
        _add_transaction(answer, request["Txn"], response.get("Txn") or {})
    return answer


def _has_known_times(report: Mapping[str, Any]) -> bool:
    """Tell whether a report has the times of its call and return. Go's harnesses write 0 or -1 for an unknown one."""
    if not all(isinstance(report.get(name), int | float) for name in ("Call", "Return")):
        return False
    returns_before_call = report["Return"] < report["Call"]
    return not returns_before_call


def _add_reads(answer: Answer, result: Mapping[str, Any]) -> None:
    """Add each key of an etcd range result, with its revision, to `answer.read`, unless the same request has put it."""
    for pair in result.get("KVs") or ():
        if (pair.get("ModRevision") or 0) > 0 and pair["Key"] not in answer.put:
            answer.read.append((pair["Key"], pair["ModRevision"]))


def _add_transaction(answer: Answer, request: Mapping[str, Any], response: Mapping[str, Any]) -> None:
    """Add to the summary `answer` what an etcd transaction compared, put, deleted and read, from its raw JSON."""
    has_failed = response.get("Failure")
    conditions = request.get("Conditions") or ()
    # (key, revision) for the conditions that name a real revision; those begin at 1.
    revision_conditions = [
        (str(condition["Key"]), condition["ExpectedRevision"])
        for condition in conditions
        if (condition.get("ExpectedRevision") or 0) > 0
    ]
    if not has_failed:
        answer.met_conditions = revision_conditions
    elif len(revision_conditions) == len(conditions):  # otherwise a condition of another kind may have failed
        answer.failed_conditions = revision_conditions
    executed = request.get("OperationsOnFailure" if has_failed else "OperationsOnSuccess") or ()
    _add_operations(answer, executed, iter(response.get("Results") or ()))


def _add_operations(answer: Answer, operations: Sequence[Any], results: Iterator[Any]) -> None:
    """Add to `answer` the keys that the operations of an etcd transaction put, deleted, and read at the current
    revision. `results` has their results in the same order."""
    for operation in operations:
        result = next(results, None) or {}
        kind = operation.get("Type")
        if kind == "put-operation":
            answer.put.add(operation["Put"]["Key"])
        elif kind == "delete-operation" and result.get("Deleted"):
            answer.deleted.add(operation["Delete"]["Key"])
        elif kind == "range-operation" and not operation["Range"].get("Revision"):
            _add_reads(answer, result)


def has_placeholders(answers: Sequence[Answer]) -> bool:
    """Tell whether the revisions in an etcd report are dummy values, as in a converted or hand-written file.

    Real changes each get a new revision, so one number throughout, despite several changes, is taken for a placeholder.
    """
    is_constant = len(answers) >= 3 and len({answer.revision for answer in answers}) == 1
    return is_constant and sum(answer.is_change for answer in answers) > 1


def revision_anomalies(answers: Sequence[Answer]) -> list[FileAnomaly]:
    """Return the anomalies among these answers.

    The revisions of keys are judged only if those of the store are in order, since they have no meaning otherwise.
    """
    in_call_order = sorted(answers, key=lambda answer: answer.called)
    changes = _ChangeIndex(in_call_order)
    # The store's revision must not go back. If it never does, no two changes may share a revision.
    anomalies = list(_stale_store_revisions(in_call_order)) or list(changes.shared_revisions(in_call_order))
    if not anomalies:
        for answer in in_call_order:
            anomalies += changes.contradictions(answer)  # the revisions of keys
    return anomalies


def _stale_store_revisions(in_call_order: Sequence[Answer]) -> Iterator[FileAnomaly]:
    """Yield an anomaly for each request that found the store at a lower revision than one returned before its call.

    `revision_before` is the revision that a request found: that of its answer, minus one if it changed the store.
    """
    for answer, highest in _with_highest_earlier(in_call_order):
        if highest is not None and answer.revision_before < highest.revision:
            yield _stale_revision_anomaly(answer, earlier=highest)


def _stale_revision_anomaly(answer: Answer, earlier: Answer) -> FileAnomaly:
    """Return the anomaly for an answer whose etcd revision is too low: below that of an `earlier` answer, or equal to
    it although the request changed the store."""
    after = f"after process {earlier.client} had got revision {earlier.revision}"
    if answer.revision < earlier.revision:
        return _anomaly_citing_answers(GOES_BACK, answer, f"got revision {answer.revision} {after}", earlier)
    return _anomaly_citing_answers(
        REUSED, answer, f"got revision {answer.revision} for a change that began {after}", earlier
    )


def _first_change_by_revision(answers: Sequence[Answer]) -> dict[int, Answer]:
    """Return for each revision the first of the answers that got it for a put or a delete."""
    changes: dict[int, Answer] = {}
    for answer in answers:
        if answer.is_change:
            changes.setdefault(answer.revision, answer)
    return changes


def _with_highest_earlier(by_call: Sequence[Answer]) -> Iterator[tuple[Answer, Answer | None]]:
    """Yield (answer, highest) for etcd answers sorted by call time. Of all answers that had returned before this call,
    `highest` has the highest revision; it is None if none had returned."""
    not_yet_returned = sorted(by_call, key=lambda answer: answer.returned, reverse=True)
    highest: Answer | None = None
    for answer in by_call:
        while not_yet_returned and not_yet_returned[-1].returned < answer.called:
            earlier = not_yet_returned.pop()
            if highest is None or earlier.revision > highest.revision:
                highest = earlier
        yield answer, highest


class _ChangeIndex:
    """The answered changes, by their revisions and their keys."""

    def __init__(self, answers: Sequence[Answer]) -> None:
        """Index the answers to puts and deletes by revision, and list for each key the revisions that changed it."""
        self._by_revision = _first_change_by_revision(answers)
        self._revisions = sorted(self._by_revision)
        self._revisions_of_key: dict[str, list[int]] = {}
        for revision in self._revisions:
            change = self._by_revision[revision]
            for key in change.put | change.deleted:
                self._revisions_of_key.setdefault(key, []).append(revision)

    def shared_revisions(self, answers: Sequence[Answer]) -> Iterator[FileAnomaly]:
        """Yield an anomaly for each change that has the revision of another one."""
        for answer in answers:
            if answer.is_change and (first := self._by_revision[answer.revision]) is not answer:
                text = f"got revision {answer.revision} for a change, as did process {first.client} for another"
                yield _anomaly_citing_answers(REUSED, answer, text, first)

    def contradictions(self, answer: Answer) -> Iterator[FileAnomaly]:
        """Yield the anomalies in the key revisions that one etcd request saw.

        Each revision that it read, or compared successfully, must be possible. If its comparisons failed, at least one
        must have been false; otherwise the transaction took the wrong branch.
        """
        for key, revision in answer.read:
            yield from self._anomaly_if_impossible(WRONG_MOD_REVISION, answer, "read", key, revision)
        for key, revision in answer.met_conditions:
            yield from self._anomaly_if_impossible(WRONG_BRANCH, answer, "passed a comparison of", key, revision)
        failed = answer.failed_conditions
        if failed and all(self._is_unchanged(key, revision, answer.revision_before) for key, revision in failed):
            key, revision = failed[0]
            text = f"failed a comparison of {value_text(key)} with revision {revision}, which that key still had"
            yield _anomaly_citing_answers(WRONG_BRANCH, answer, text, self._by_revision[revision])

    def _anomaly_if_impossible(
        self, name: str, answer: Answer, verb: str, key: str, revision: int
    ) -> Iterator[FileAnomaly]:
        """Yield an anomaly of the kind `name` if a request saw a key with an impossible ModRevision (`revision`).

        `verb` says how it saw the key, such as "read". `answer.revision_before` was the store's revision then.
        """
        latest_key_revision = self._last_change_revision(key, answer.revision_before)
        cited_write = self._by_revision.get(revision)  # the write that the anomaly cites as evidence
        if revision > answer.revision_before:  # from the future
            reason = f"the store was at revision {answer.revision_before}"
        elif latest_key_revision > revision:  # stale
            reason = f"revision {latest_key_revision} had changed it"
            cited_write = self._by_revision[latest_key_revision]
        elif cited_write is not None and key not in cited_write.put:  # `put`: the keys that it wrote
            reason = "that revision did not put it"
        else:
            return
        yield _anomaly_citing_answers(
            name, answer, f"{verb} {value_text(key)} with revision {revision}, but {reason}", cited_write
        )

    def _last_change_revision(self, key: str, until: int) -> int:
        """Return the revision of a key's last answered change up to a revision; 0 if there is none."""
        revisions = self._revisions_of_key.get(key, [])
        count = bisect_right(revisions, until)
        return revisions[count - 1] if count else 0

    def _is_unchanged(self, key: str, since: int, until: int) -> bool:
        """Return whether a key was put at revision `since`, and certainly not changed again up to revision `until`.
        That is certain only if every revision in between belongs to an answered request."""
        known_changes = bisect_right(self._revisions, until) - bisect_right(self._revisions, since)
        are_all_changes_known = known_changes == until - since
        is_last_put = self._last_change_revision(key, until) == since and key in self._by_revision[since].put
        return is_last_put and are_all_changes_known


def _anomaly_citing_answers(name: str, answer: Answer, predicate: str, other: Answer | None) -> FileAnomaly:
    """Return an anomaly with the text "process N `predicate`", which cites the lines of both answers."""
    lines = (answer.line,) if other is None else (other.line, answer.line)
    return FileAnomaly(name, (), f"process {answer.client} {predicate}", lines)
