"""Reads Jepsen's histories: EDN maps with :process, :type, :f and :value, one after the other or in one vector.

It accepts what all versions of Jepsen and Knossos wrote: with and without :index and :time, over one line or many, with
`#jepsen.history.Op{…}`, and with further keys of any name. The order of the maps is the order of events.
"""

from collections.abc import Iterator
from typing import Any

from checkers.linearizability.formats import edn, edn_to_json
from checkers.linearizability.formats.calls import UNSET, RawHistory
from checkers.linearizability.formats.events import read_calls
from checkers.linearizability.formats.fields import Fields
from checkers.linearizability.formats.opened_file import HistoryFile
from checkers.linearizability.formats.recording import FAIL, INFO


def read(source: HistoryFile, fields: Fields, *, own: bool = False) -> RawHistory:
    """Read a history; `own` is for a user's own model. Raises `FormatError` at the first damaged form."""
    with source:
        source.keep()
        try:
            raw_history = read_calls(str(source.path), edn_to_json.objects(source, by_number=not own), fields)
        except edn_to_json.Irregular:
            raw_history = read_calls(str(source.path), _maps(source.again()), fields)
            with_plain_values(raw_history)
    raw_history.from_jepsen = True
    raw_history.failed_cas = "dropped"
    return raw_history


def _maps(source: HistoryFile) -> Iterator[tuple[int, dict[Any, Any]]]:
    for line, form in edn.forms(source):
        if form.__class__ is not dict:
            raise source.error(line, f"an event is a map like {{:process 0, :type :invoke, …}}, not {str(form)[:60]!r}")
        yield line, form


def with_plain_values(raw_history: RawHistory) -> None:
    """Turn the values of all calls into plain data, in which a keyword is its name.

    If a history has both `:x` and `"x"` among its values, the keyword `:x` keeps its colon.
    """
    keywords: set[str] = set()
    texts: set[str] = set()
    calls = [*raw_history.calls, *raw_history.orphan_completions]
    for call in calls:
        if call.result.__class__ is edn.Keyword and call.kind in (FAIL, INFO):
            # old versions write the reason as the value: :value :timed-out
            call.error = call.error or str(call.result)
            call.result = UNSET
        for value in (call.argument, call.result, call.key):
            edn.names_in(value, keywords, texts)
    both = keywords & texts
    for call in calls:
        call.argument = edn.plain(call.argument, both)
        call.result = edn.plain(call.result, both)
        call.key = edn.plain(call.key, both)
        if call.error is not None:
            call.error = edn.plain(call.error)
