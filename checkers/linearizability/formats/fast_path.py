"""Reads a large JSON or EDN history quickly, without examining each value, if its lines are simple and regular.

That works if only a failed compare-and-set or the order of the lines can be ambiguous.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import numpy as np

from checkers.linearizability.findings import FileAnomaly
from checkers.linearizability.formats import json_lines
from checkers.linearizability.formats.ambiguities import (
    FAILED_CAS_NOTE,
    READS_AMBIGUITIES,
    Ambiguity,
    Interpretation,
    MissingOperation,
    failed_cas_ambiguity,
    order_ambiguity,
)
from checkers.linearizability.formats.edn_to_json import Irregular
from checkers.linearizability.formats.fields import SELF_EVIDENT, normalized
from checkers.linearizability.formats.keys import KEYED, KEYED_MODELS, QUEUES
from checkers.linearizability.formats.opened_file import HistoryFile
from checkers.linearizability.formats.queue_calls import says_empty
from checkers.linearizability.formats.recorded_columns import ENCODED
from checkers.linearizability.formats.recording import FAIL, INVOKE, OK, Pairs, RecordedOperations, Recording, pair
from checkers.linearizability.formats.shapes import functions, shape_of
from checkers.linearizability.formats.value_columns import Column, Values
from checkers.linearizability.operations import NULL
from checkers.linearizability.refusals import NO_CHANGES, is_refusal

FORMATS: Final = ("edn", "jsonl")
LENIENT: Final = {"edn": (*READS_AMBIGUITIES, "total-queue")}
"""Models whose checkers in Jepsen promise less than ours, which makes such histories ambiguous."""

PAIRS: Final = frozenset({"append-log", *KEYED_MODELS})
"""Models whose values are pairs anyway, so that a pair does not suggest a key."""


_MEMBER: Final = re.compile(rb'[{,]\s*"([^"\\]*)"\s*:')


def without_unknown_members(source: HistoryFile, ignored: set[str]) -> HistoryFile:
    """Return a source whose unknown members can be ignored, as none of them can name an object.

    Their names are added to `ignored`. Reading raises `Irregular` at the first block with a member that may name an
    object.
    """

    def watched() -> Iterator[bytes]:
        for _, _, block in source.blocks():
            member_names = set(_MEMBER.findall(block.partition(b"\n")[0]))
            if sum(block.count(b'"%s":' % name) for name in member_names) != block.count(b'":'):
                member_names = set(_MEMBER.findall(block))  # not all lines are like the first
            unknown_members = {name.decode(errors="replace") for name in member_names}.difference(json_lines.FIELDS)
            if any(normalized(name) not in SELF_EVIDENT for name in unknown_members):
                raise Irregular
            ignored.update(unknown_members)
            yield block

    return HistoryFile.of(watched(), str(source.path), source.limits)


@dataclass(frozen=True, slots=True, eq=False)
class PlainHistory:
    """A recording for one model."""

    recording: Recording
    pairs: Pairs
    model: str | None
    ambiguities: Sequence[Ambiguity]
    stated: Interpretation
    notes: Sequence[str] = ()
    doubts: Sequence[str] = ()
    findings: Sequence[FileAnomaly] = ()
    missing_operations: Sequence[MissingOperation] = ()
    real_time_doubt: str = ""
    _made: dict[tuple[str, bool], RecordedOperations] = field(default_factory=dict, init=False)

    def operations(self, reading: Interpretation) -> RecordedOperations:
        """Return the operations under an interpretation."""
        resolutions = {**reading, **self.stated}
        failed_cas, by_time = key = resolutions.get("failed-cas", "dropped"), resolutions.get("order") == "time"
        if key not in self._made:
            shape = shape_of(self.model, failed_cas)
            self._made[key] = RecordedOperations(self.recording, self.pairs, shape, by_time=by_time)
        return self._made[key]


def read(
    source: HistoryFile, model: str | None, stated: Interpretation, *, from_jepsen: bool, unknown_fields: bool = False
) -> PlainHistory | None:
    """Read a history; None if its values have to be examined one by one. Raises `FormatError` and `Irregular`.

    `stated` are the user's resolutions of ambiguities.
    """
    recording = json_lines.read(source, unknown_fields=unknown_fields)
    pairs = pair(recording)
    if np.count_nonzero(recording.type != INVOKE) > np.count_nonzero(pairs.complete >= 0):
        return None  # a completion that nothing invoked
    notes: tuple[str, ...] = ()
    if (
        model == "register"
        and recording.keys is None
        and "keyed" not in stated
        and (keyed_recording := _split_keys(recording, pairs)) is not None
    ):
        recording = keyed_recording
        notes = (KEYED,)
    if recording.keys is not None and (model not in ENCODED or not _has_keys(recording.keys, pairs)):
        return None
    if model is not None and not set(recording.names) <= set(functions(model)):
        return None  # other names for the same operations, or a mistake that is reported with all others
    if model is not None and (functions(model) == ("txn",) or not _has_plain_values(recording, pairs, model)):
        return None
    if model is not None and _has_refusal(recording, pairs, model):
        return None
    ambiguities = []
    is_order_open = "order" not in stated and not recording.indexed and model is not None
    if stated.get("order") == "time" or (is_order_open and (recording.time[1:] < recording.time[:-1]).any()):
        if not _has_usable_times(recording, pairs):
            return None
        ambiguities += [order_ambiguity()] if is_order_open else []
    if (
        "failed-cas" not in stated
        and model == "cas-register"
        and _has_failed(recording, pairs, "cas", without_error=True)
    ):
        if from_jepsen:
            notes = (*notes, FAILED_CAS_NOTE)
        else:
            ambiguities.append(failed_cas_ambiguity("loose"))
    return PlainHistory(recording, pairs, model, ambiguities, stated, notes)


def _has_usable_times(recording: Recording, pairs: Pairs) -> bool:
    """Tell whether every event has a time, which one without has as its number, and no operation ends before it
    begins."""
    time = recording.time
    is_completed = pairs.complete >= 0
    return bool(
        (time != recording.line - 1)[1:].all()
        and (time[pairs.invoke[is_completed]] <= time[pairs.complete[is_completed]]).all()
    )


def _has_keys(keys: Column, pairs: Pairs) -> bool:
    """Tell whether every invocation names its object, and no completion names another one."""
    if keys.kind == "plain":
        return False
    invoked_keys = keys.ids[pairs.invoke]
    completed_keys = keys.ids[pairs.complete[pairs.complete >= 0]]
    expected_keys = invoked_keys[pairs.complete >= 0]
    return bool((invoked_keys != NULL).all() and ((completed_keys == NULL) | (completed_keys == expected_keys)).all())


def _split_keys(recording: Recording, pairs: Pairs) -> Recording | None:
    """Return a recording of registers with the keys moved out of values that all are `[key, value]`; else None."""
    values = recording.values
    if not values.pairs or "read" not in recording.names or not _has_keys(values.first, pairs):
        return None
    if values.second.kind == "plain" or values.nothing.intersection(pairs.invoke.tolist() if values.nothing else ()):
        return None
    reads = pairs.invoke[recording.function[pairs.invoke] == recording.names.index("read")]
    if not len(reads) or (values.second.ids[reads] != NULL).any():
        return None
    return replace(recording, keys=values.first, values=Values(len(values), one=values.second))


def _has_plain_values(recording: Recording, pairs: Pairs, model: str) -> bool:
    """Tell whether no value can name an object or be a batch, and no failure can be an observation."""
    values = recording.values
    if not len(pairs):
        return not len(recording)
    if model in QUEUES:
        batches = values.pairs or (
            values.one.kind == "plain" and any(value.__class__ is list for value in values.tolist())
        )
        return not (
            batches or _has_failed(recording, pairs, "dequeue", without_error=False) or _says_empty(values.one, pairs)
        )
    if model == "mutex":
        return all(values[place] is None for place in pairs.invoke.tolist())
    first_value = None if model in PAIRS else values[int(pairs.invoke[0])]
    return not (first_value.__class__ is list and len(first_value) == 2)


def _has_refusal(recording: Recording, pairs: Pairs, model: str) -> bool:
    """Tell whether some change was answered with `false`, which a column of numbers or strings cannot hold."""
    values = recording.values
    if (values.second if values.pairs else values.one).kind != "plain":
        return False
    changes = [number for number, name in enumerate(recording.names) if name not in NO_CHANGES]
    is_ok = (pairs.complete >= 0) & (recording.type[pairs.complete] == OK)
    answered = is_ok & np.isin(recording.function[pairs.invoke], changes)
    events = zip(pairs.invoke[answered].tolist(), pairs.complete[answered].tolist(), strict=True)
    return any(is_refusal(model, values[invoke], values[complete]) for invoke, complete in events)


def _says_empty(values: Column, pairs: Pairs) -> bool:
    """Tell whether some answer is a word for an empty queue, and not a value that was enqueued."""
    if values.kind == "plain":
        listed = values.tolist()
        texts = {value for value in listed if value.__class__ is str}
        texts.difference_update(listed[at] for at in pairs.invoke.tolist() if listed[at].__class__ is str)
        return any(map(says_empty, texts))
    names = values.names
    if names is None:
        return False
    invoked = values.ids[pairs.invoke]
    is_enqueued = np.zeros(len(names), dtype=bool)
    is_enqueued[invoked[invoked != NULL]] = True
    return any(says_empty(names[number]) for number in np.flatnonzero(~is_enqueued).tolist())


def _has_failed(recording: Recording, pairs: Pairs, f: str, *, without_error: bool) -> bool:
    """Tell whether an operation of this name failed."""
    if f not in recording.names:
        return False
    complete = pairs.complete[pairs.complete >= 0]
    failed = complete[(recording.type[complete] == FAIL) & (recording.function[complete] == recording.names.index(f))]
    if not without_error or not recording.errors:
        return bool(len(failed))
    return not np.isin(failed, np.fromiter(recording.errors, np.int64)).all()
