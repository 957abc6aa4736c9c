"""Rewrites a Jepsen EDN history as JSON lines, which are read faster, if each line has one plain map; see edn.h."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from checkers.linearizability.formats.decimals import decimal
from checkers.linearizability.formats.line_scanner import TO_JSON, TO_OBJECTS
from checkers.linearizability.formats.opened_file import HistoryFile

STRINGS_AND_KEYWORDS: Final = 3
"""The flags of a history with both strings and keywords among its values, where `:x` and `"x"` may differ."""
BY_NUMBER: Final = 4
"""The flag of a map whose keys are numbers, which are texts in JSON."""


_WITHOUT_INDEX: Final = -(1 << 62)
"""The first index by which maps without an index stay so: only an index settles the order of events."""


class Irregular(Exception):
    """The history is not plain, or has a mistake. It has to be read call by call, which describes every mistake."""


def as_json_lines(source: HistoryFile) -> HistoryFile:
    """Return the history as JSON lines. Reading them raises `Irregular` at the first block that is not plain."""
    return HistoryFile.of(_rewritten(source), str(source.path), source.limits)


def _rewritten(source: HistoryFile) -> Iterator[bytes]:
    if TO_JSON is None or not source.head(1).startswith((b"{", b"#")):
        raise Irregular
    for _, _, block in source.blocks():
        rewritten = TO_JSON(block, _WITHOUT_INDEX)
        if rewritten is None:
            raise Irregular
        yield rewritten


def objects(source: HistoryFile, *, by_number: bool) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield (line, event) for maps that stand one on a line, with plain strings for keywords.

    `by_number` allows maps whose keys are numbers, which become texts. Raises `Irregular` at the first block that JSON
    cannot express.
    """
    if TO_OBJECTS is None or not source.head(1).startswith((b"{", b"#")):
        raise Irregular
    decoder: msgspec.json.Decoder[Any] = msgspec.json.Decoder(float_hook=decimal)
    kinds = 0
    for first, _, block in source.blocks():
        rewritten, kinds = TO_OBJECTS(block, kinds)
        is_ambiguous = kinds & STRINGS_AND_KEYWORDS == STRINGS_AND_KEYWORDS or (kinds & BY_NUMBER and not by_number)
        if rewritten is None or is_ambiguous:
            raise Irregular
        yield from enumerate(decoder.decode_lines(rewritten), first)
