"""Reads a history of any format. `--format` names the format, or the first bytes of the file tell it."""

import codecs
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final, get_args

from checkers.linearizability.formats import (
    etcd,
    events,
    fast_path,
    go_structs,
    jepsen,
    json_objects,
    openchaos,
    porcupine,
)
from checkers.linearizability.formats.ambiguities import AmbiguousHistory
from checkers.linearizability.formats.calls import RawHistory
from checkers.linearizability.formats.edn_to_json import Irregular, as_json_lines
from checkers.linearizability.formats.fields import Fields
from checkers.linearizability.formats.history_files import open_history
from checkers.linearizability.formats.opened_file import FailedCas, Format, FormatError, HistoryFile, Limits
from checkers.linearizability.formats.recorded_columns import encode, split_by_key
from checkers.linearizability.formats.recording import RecordedOperations
from checkers.linearizability.formats.semantics import Semantics
from checkers.linearizability.garbage_collection import garbage_collection_paused
from checkers.linearizability.models import TRANSACTIONS
from checkers.linearizability.operations import Operation, Operations
lazy from checkers.facts.queues.log_operations import empty_reads, why_no_logs
lazy from checkers.linearizability.formats import lab_history

FORMATS: Final[tuple[Format, ...]] = get_args(Format)

LIMITS: Final = Limits()

CHANGING_ASSUMPTIONS: Final = frozenset({"set-reads", "counter-reads"})
"""The assumptions that change operations which the fast path would take as they are."""

COLUMNS_FROM: Final = 20_000
"""From how many operations on a history is decided as columns. Smaller ones are objects, which every check examines."""

RENUMBERED_NOTES: Final = 8
"""For so many queues of a run, a note says how their offsets differ from the recorded positions."""


@dataclass(frozen=True, slots=True)
class Options:
    """How a file is read. None: the format is told by the first bytes, and the file is interpreted as usual for its
    format.

    `fields` gives the names of its members, `keyed` says whether values are `[key, value]`, `skip` names operations to
    leave out, and `assume` resolves ambiguities of the file (`ambiguities.ASSUMPTIONS`).
    """

    format: Format | None = None
    failed_cas: FailedCas | None = None
    unknown_fields: bool = False
    limits: Limits = LIMITS
    fields: Fields = field(default_factory=Fields)
    keyed: bool | None = None
    skip: Sequence[str] = ()
    assume: Mapping[str, str] = field(default_factory=dict)

    def stated(self) -> dict[str, Any]:
        """Return the resolutions that the user chose, by the names of ambiguities."""
        resolutions: dict[str, Any] = dict(self.assume)
        if self.failed_cas is not None:
            resolutions["failed-cas"] = self.failed_cas
        if self.keyed is not None:
            resolutions["keyed"] = self.keyed
        if "key" in self.fields.members:
            resolutions["key"] = ""
        return resolutions


@dataclass(frozen=True, slots=True, eq=False)
class Imported:
    """A history that was read: its operations in the order of their invocations, and facts about the file.

    `columns` holds the operations as columns if the model has a fast encoding, else None; `parts` holds the columns of
    each object by its key if there are several. `open` gives the operations under other interpretations. `notes` tell
    what was left out or converted. `not_judged` says why there are no operations if the model does not apply.
    """

    path: str
    format: Format
    operations: Sequence[Operation]
    columns: Operations | None
    events: int
    parts: Mapping[str, Operations] | None = None
    open: AmbiguousHistory | None = None
    notes: Sequence[str] = ()
    not_judged: str = ""


def read_operations(path: Path | str, model: str | None, options: Options = Options()) -> Imported:
    """Read a history for a built-in model, or for a user's own (None).

    Raises `OSError`, and `FormatError` with the line for anything that does not fit the format or the model.
    """
    return read_source(open_history(Path(path), options.limits), model, options)


def read_source(source: HistoryFile, model: str | None, options: Options = Options()) -> Imported:
    """Read a history from an open source."""
    kind = options.format or detect(source)
    if kind not in FORMATS:
        raise ValueError(f"unknown format {kind!r}; there are {', '.join(FORMATS)}")
    if not source.head().strip():
        raise source.error(0, "holds no events: the file is empty")
    with garbage_collection_paused(), source:
        if kind == "lab":
            return _lab(source, model)
        has_user_options = (
            options.skip or options.keyed or options.fields != Fields() or options.assume.keys() & CHANGING_ASSUMPTIONS
        )
        if (
            has_user_options
            or kind not in fast_path.FORMATS
            or model in (*TRANSACTIONS, *fast_path.LENIENT.get(kind, ()))
        ):
            return _read_calls(source, kind, model, options)
        source.keep()
        try:
            imported = _read_fast(source, kind, model, options)
        except FormatError, Irregular:  # reading call by call reports all mistakes at once
            imported = None
        return imported or _read_calls(source.again(), kind, model, options)


def _read_fast(source: HistoryFile, kind: Format, model: str | None, options: Options) -> Imported | None:
    """Read plain lines fast; None if they have to be examined one by one."""
    ignored: set[str] = set()
    ignores_unknown = options.unknown_fields and kind == "jsonl"
    lines = (
        as_json_lines(source)
        if kind == "edn"
        else fast_path.without_unknown_members(source, ignored)
        if ignores_unknown
        else source
    )
    quick_history = fast_path.read(
        lines, model, options.stated(), from_jepsen=kind == "edn", unknown_fields=ignores_unknown
    )
    if quick_history is None:
        return None
    operations, columns, parts = for_engine(quick_history.operations({}), model)
    notes = [*quick_history.notes, *([f"ignored members: {', '.join(sorted(ignored))}"] if ignored else ())]
    ambiguous_history = quick_history if quick_history.ambiguities else None
    event_count = quick_history.recording.events
    return Imported(str(source.path), kind, operations, columns, event_count, parts, ambiguous_history, notes)


def for_engine(
    operations: Sequence[Operation], model: str | None
) -> tuple[Sequence[Operation], Operations | None, Mapping[str, Operations] | None]:
    """Return the `operations`, `columns` and `parts` of `Imported`: columns for a long and regular recording."""
    if (
        not isinstance(operations, RecordedOperations)
        or len(operations) < COLUMNS_FROM
        or (columns := encode(operations, model)) is None
        or (operations.keyed and not len(columns))  # all operations failed, so there would be no part to decide
    ):
        return list(operations), None, None
    return (operations, None, split_by_key(columns, operations)) if operations.keyed else (operations, columns, None)


def _read_calls(source: HistoryFile, kind: Format, model: str | None, options: Options) -> Imported:
    """Read a history of any form, call by call."""
    readers: dict[str, Callable[[HistoryFile, Fields], RawHistory]] = {
        "edn": partial(jepsen.read, own=model is None),
        "porcupine": porcupine.read,
        "openchaos": openchaos.read,
        "jsonl": partial(_objects, whole_structs=model in (None, "bank")),
    }
    raw_history = readers[kind](source, options.fields)
    if kind == "jsonl" and not options.unknown_fields and not raw_history.from_jepsen:
        events.refuse_unknown(raw_history)
    semantics = Semantics(raw_history, model, kind, options.stated())
    operations = semantics.prepare(options.fields.operations, options.skip)
    return Imported(
        str(source.path),
        kind,
        operations,
        None,
        raw_history.events,
        open=semantics,
        notes=tuple(raw_history.all_notes()),
    )


def _objects(source: HistoryFile, fields: Fields, *, whole_structs: bool) -> RawHistory:
    """Read JSON objects. With `whole_structs` the model takes Go's input and output structs as they are."""
    raw_history = RawHistory(str(source.path))
    is_array = source.head().lstrip().startswith(b"[")
    operations = etcd.as_whole_operations(raw_history, json_objects.objects(source, raw_history.problems.add))
    if not whole_structs:
        operations, fields = go_structs.flattened(raw_history, operations, fields)
    events.read_calls(raw_history.name, operations, fields, raw_history)
    if is_array and raw_history.usual_names and not raw_history.timed:  # Jepsen's events as elle-cli takes them
        raw_history.from_jepsen = True
        raw_history.failed_cas = "dropped"
    return raw_history


def _lab(source: HistoryFile, model: str | None) -> Imported:
    lab_operations = lab_history.read(source, model)
    path = str(source.path)
    if not isinstance(lab_operations, lab_history.LabOperations):
        calls = lab_operations.operations
        doubts = "; ".join(lab_operations.doubts)
        return Imported(path, "lab", [] if doubts else calls, None, len(calls), not_judged=doubts)
    count = len(lab_operations)
    if model == "append-log" and (reason := why_no_logs(lab_operations.history)):
        return Imported(path, "lab", [], None, count, not_judged=reason)
    notes = [f"{queue}: {text}" for queue, text in lab_operations.renumbered.items()]
    if len(notes) > RENUMBERED_NOTES:
        notes = [f"the offsets of {len(notes)} queues are counted from 0 and without gaps, unlike the recorded ones"]
    if model == "append-log" and not len(empty_reads(lab_operations.history).queue):
        notes.append("freshness was not tested: no recorded answer says that there is nothing at an offset")
    if count >= COLUMNS_FROM:
        return Imported(path, "lab", lab_operations, None, count, lab_operations.parts(), notes=notes)
    return Imported(path, "lab", list(lab_operations), None, count, notes=notes)


def detect(source: HistoryFile) -> Format:
    """Return the format that the first bytes of a history have. Raises `FormatError` if they fit none."""
    head = source.head()
    start = head.lstrip()
    if not start:
        raise source.error(0, "holds no events: the file is empty")
    first = start.split(b"\n", 1)[0]
    if re.match(rb'\[\s*(\{\s*"|\]\s*\Z)', start):
        return "jsonl"
    if start.startswith(b"{") and start[1:].lstrip().startswith(b'"'):
        return "lab" if b'"f":"meta"' in first.replace(b" ", b"") and b'"lab"' in first else "jsonl"
    if start[:1] in b"{[(;#":
        return "edn"
    if openchaos.is_openchaos(start.decode(errors="replace")):
        return "openchaos"
    if porcupine.is_log(start.decode(errors="replace")):
        return "porcupine"
    try:
        codecs.getincrementaldecoder("utf-8")().decode(head)
    except UnicodeDecodeError:
        raise source.error(
            1, "not UTF-8 text: a history is JSON lines, EDN or a log, plain or in zstd or gzip"
        ) from None
    raise source.error(
        1, f"begins like none of the formats {', '.join(FORMATS)}; --format says which one it is meant to be"
    )


__all__ = ["FORMATS", "Format", "FormatError", "Imported", "Options", "read_operations", "read_source"]
