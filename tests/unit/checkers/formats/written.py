"""Writes small histories for tests: events `PROCESS TYPE F VALUE` as in `test_near_misses`, or whole operations."""

from checkers import History, check
from tests.unit.checkers.formats.test_near_misses import edn, jsonl

WRITERS = {"edn": edn, "jsonl": jsonl}


def done(f, argument, result=None, *, key=None, process=0, end="<", more=""):
    """Both events of an operation. Only its completion names the key, and without an `end` there is none."""
    members = " ".join(filter(None, ["" if key is None else f'key="{key}"', more]))
    completion = f"{process} {end} {f} {argument if result is None else result}{' | ' + members if members else ''}\n"
    return f"{process} > {f} {argument}\n{completion if end else ''}"


def decided(tmp_path, model, events, *, kind="jsonl", read=None, **options):
    """The decision about a file of these events; `read` has the options for reading it."""
    path = tmp_path / f"history.{kind}"
    path.write_text(WRITERS[kind]("\n".join(events)))
    return check(History.read(path, model, **(read or {})), model, **options)
