"""Loads a broker's saved topics or consumer groups (JSON file and journal) at its start, and handles damage in them.

Nothing is dropped in silence. An unfinished last line and a cut end of a journal are logged, and a copy of the journal
is kept. A journal that an earlier release has ignored is merged into the table which that release has left. Every other
damage refuses the start and changes no file.
"""

from itertools import count, pairwise
from typing import Any

import msgspec

from nodes.broker.metadata.settings_table import SettingsTable, TableChanges
from nodes.broker.metadata.table_file import Journal, JournaledFile
from nodes.broker.metadata.topics import TopicConfig
from nodes.log import EventLog
from nodes.store.checksum import has_checksum, verify_if_present
from nodes.store.disk import Disk

__all__ = ["NAMES_LOGGED_MAX", "TablesDamaged", "decode_table", "keep_copy", "replay_journal"]


NAMES_LOGGED_MAX = 20
"""Topics or groups that one line of the log names."""


class TablesDamaged(Exception):
    """A table file that cannot be read; the text names it and the remedy.

    The broker refuses to start, since without the file it would forget topics or progress.
    """


def decode_table[Document: msgspec.Struct](content: bytes, model: type[Document]) -> Document:
    """Return the document in a table's file. Raises ValueError if the file is damaged.

    A file without a checksum comes from an earlier release or from an operator. It must at least have the key of the
    table, which is the last field of `model`.
    """
    verify_if_present(content)
    try:
        document = msgspec.json.decode(content, type=model)
        if not has_checksum(content):
            keys = msgspec.json.decode(content, type=dict[str, msgspec.Raw])
            table_key = msgspec.structs.fields(model)[-1].encode_name
            if keys and table_key not in keys:
                raise ValueError(f"the key {table_key} is missing")
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from None
    return document


def keep_copy(disk: Disk, path: str, content: bytes) -> str:
    """Save what the file `path` held under an unused name beside it, and return that name. Raises OSError."""
    names = (f"{path}.kept-{number}" for number in count(1))
    copy = next(name for name in names if not disk.exists(name))
    disk.replace_atomically(copy, content)
    return copy


def replay_journal[T](
    disk: Disk,
    log: EventLog,
    file: JournaledFile,
    table: SettingsTable[T],
    decoder: msgspec.json.Decoder[Any],
    *,
    is_verified: bool,
) -> bool:
    """Apply a journal to the table that was loaded from `file`. Raises TablesDamaged, OSError.

    `is_verified` says that the table's file has a checksum. Returns False if acknowledged changes may be missing.
    """
    try:
        journal = file.read_journal(trust_mark=is_verified)
        lines: list[TableChanges[T]] = [decoder.decode(text) for text in journal.changes]
        pending = _pending_lines(table, lines, journal, is_verified=is_verified)
    except (ValueError, msgspec.DecodeError, RecursionError) as error:
        raise TablesDamaged(
            f"{file.journal_path}: {error}; replace the files {file.path}* by those of a backup or of another broker of"
            " this group, or move the journal away to start without its changes"
        ) from error
    if pending is None:
        _merge(disk, log, file, table, lines)
    for changes in pending or ():
        table.apply(changes)
    if journal.lost_bytes:
        log.error(
            "table-journal-cut",
            path=file.journal_path,
            lines=len(lines),
            lost_bytes=journal.lost_bytes,
            kept=_keep_file(disk, log, file.journal_path),
            text="the journal is shorter than what was synced, so acknowledged changes are missing; a slave that has"
            " them keeps a copy of its table",
        )
    elif journal.unfinished_bytes:
        log.warning(
            "table-journal-torn",
            path=file.journal_path,
            lines=len(lines),
            bytes=journal.unfinished_bytes,
            kept=_keep_file(disk, log, file.journal_path),
            text="the last line of the journal is unfinished and is passed over",
        )
    return not journal.lost_bytes


def _pending_lines[T](
    table: SettingsTable[T], lines: list[TableChanges[T]], journal: Journal, *, is_verified: bool
) -> list[TableChanges[T]] | None:
    """Return the lines that the table lacks; None if another program has changed it since. Raises ValueError."""
    for number, (earlier, later) in enumerate(pairwise(lines), 2):
        if later.before != earlier.after:
            raise ValueError(f"changes are missing before line {number}")
    versions = [changes.before for changes in lines]
    if table.version in versions:
        return lines[versions.index(table.version) :]
    if not lines or table.version == lines[-1].after or journal.was_being_replaced:
        return []
    if not is_verified and table.version.counter >= lines[0].before.counter:
        return None
    if is_verified and not journal.has_mark and table.version.counter > lines[-1].after.counter:
        return []
    raise ValueError(
        f"line 1 continues version {lines[0].before.counter} of the table, but the table has version"
        f" {table.version.counter}: changes are missing, or the files do not belong together"
    )


def _merge[T](
    disk: Disk, log: EventLog, file: JournaledFile, table: SettingsTable[T], lines: list[TableChanges[T]]
) -> None:
    """Apply all lines to a table that a release without journals has changed since.

    Where both have an entry, it is unknown which is newer. The journal's counts, since that release makes up settings
    for topics that it finds in the log; but a topic keeps the larger number of queues, so that no message is hidden.
    """
    final = {name: entry for changes in lines for name, entry in changes.entries.items()}
    merged = {name: _with_queues_of(table.get(name), entry) for name, entry in final.items()}
    entries = {name: entry for name, entry in merged.items() if entry != table.get(name)}
    if entries:
        log.warning(
            "table-journal-merged",
            path=file.journal_path,
            count=len(entries),
            names=list(entries)[:NAMES_LOGGED_MAX],
            kept=[_keep_file(disk, log, path) for path in (file.path, file.journal_path)],
            text="the table was changed without its journal, as earlier releases do; the journal's changes are applied",
        )
        table.apply(TableChanges(table.version, table.version.next(0), entries))


def _with_queues_of[T](present: T | None, entry: T | None) -> T | None:
    if not isinstance(present, TopicConfig) or not isinstance(entry, TopicConfig) or present.queues <= entry.queues:
        return entry
    return msgspec.structs.replace(
        entry, read_queue_nums=present.read_queue_nums, write_queue_nums=present.write_queue_nums
    )


def _keep_file(disk: Disk, log: EventLog, path: str) -> str:
    """Copy a file that is about to be replaced. Returns the copy's path; it is empty without a file or without room."""
    try:
        return keep_copy(disk, path, disk.read_bytes(path)) if disk.exists(path) else ""
    except OSError as error:
        log.error("table-not-saved", file=f"a copy of {path}", reason=error)
        return ""
