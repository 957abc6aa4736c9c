"""A small streaming reader of EDN, the notation of Clojure's data, in bounded memory.

It yields one form at a time, also from a single vector around the whole file. Keywords and symbols become their names,
nil becomes None, lists and vectors become lists, sets become sorted lists, and characters strings. Tags are dropped,
since only the tagged form matters to a checker. Numbers are exact; ratios, infinities and decimals that no float holds
are texts.
"""

import codecs
import json
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from checkers.linearizability.formats.decimals import DIGITS_MAX, decimal
from checkers.linearizability.formats.opened_file import FormatError, HistoryFile, not_utf8

_SPACE: Final = re.compile(r"(?:[\s,]+|;[^\n]*\n)+")
_TOKEN: Final = re.compile(
    r"""\#?"[^"\\]*+(?:\\.[^"\\]*+)*+"  # a string, or a pattern
    | \#\{ | \#_ | \#?\^ | [\[\](){}]  # brackets and prefixes
    | \\.[A-Za-z0-9]*  # a character
    | [^\s,;"()\[\]{}\\^]+  # numbers, names, keywords, tags""",
    re.DOTALL | re.VERBOSE,
)
_WHOLE: Final = re.compile(r"[+-]?[0-9]+N?\Z")
_DECIMAL: Final = re.compile(r"[+-]?[0-9]+(?:\.[0-9]*)?(?:[eE][+-]?[0-9]+)?M?\Z")
_ESCAPE: Final = re.compile(r"\\(u[0-9a-fA-F]{4}|[0-7]{1,3}|.)", re.DOTALL)
_ESCAPES: Final = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f", '"': '"', "\\": "\\"}
_NAMED: Final = {"newline": "\n", "space": " ", "tab": "\t", "return": "\r", "backspace": "\b", "formfeed": "\f"}
_CLOSE: Final = {"[": "]", "(": ")", "{": "}", "#{": "}"}
_CONSTANTS: Final[dict[str, Any]] = {"nil": None, "true": True, "false": False}


class _Bad(Exception):
    """The text is not EDN; the message says why."""


class Keyword(str):
    """The name of a keyword, equal to the plain string."""

    __slots__ = ()


def plain(value: Any, both: Collection[str] = ()) -> Any:
    """Return a value with plain strings for its keywords. Keywords whose names are in `both` keep their colon."""
    kind = value.__class__
    if kind is Keyword:
        return f":{value}" if value in both else str(value)
    if kind is list:
        return [plain(item, both) for item in value]
    if kind is dict:
        has_integer_keys = all(key.__class__ is int for key in value)
        return {key if has_integer_keys else str(key): plain(item, both) for key, item in value.items()}
    return value


def names_in(value: Any, keywords: set[str], texts: set[str]) -> None:
    """Add the names of the keywords in a value to `keywords`, and its strings to `texts`."""
    kind = value.__class__
    if kind is Keyword:
        keywords.add(value)
    elif kind is str:
        texts.add(value)
    elif kind is list:
        for item in value:
            names_in(item, keywords, texts)
    elif kind is dict:
        for item in value.values():
            names_in(item, keywords, texts)


@dataclass(slots=True)
class _Open:
    """An unfinished form: its opening bracket, its items so far, and how many of the next items are skipped."""

    bracket: str
    items: list[Any] = field(default_factory=list)
    skip: int = 0


@dataclass(slots=True)
class _OpenForms:
    """The unfinished forms, outermost first. The first element collects the finished top-level forms."""

    depth: int
    stack: list[_Open] = field(default_factory=lambda: [_Open("")])

    def take(self, token: str) -> None:
        """Take the next token. Raises `_Bad`."""
        if token in _CLOSE:
            if len(self.stack) > self.depth:
                raise _Bad(f"nested deeper than {self.depth}")
            self.stack.append(_Open(token))
        elif token in "])}":
            top = self.stack.pop() if len(self.stack) > 1 else None
            if top is None or _CLOSE[top.bracket] != token:
                raise _Bad(f"{token!r} closes nothing" if top is None else f"{token!r} closes {top.bracket!r}")
            if top.skip:
                raise _Bad(f"nothing stands after a prefix before {token!r}")
            self._put(_finished(top))
        elif token in ("#_", "^", "#^"):
            self.stack[-1].skip += 1
        elif token[0] != "#" or token[:2] in ('#"', "##"):
            self._put(_read_atom(token.removeprefix("#") if token[-1] == '"' else token))

    def _put(self, value: Any) -> None:
        top = self.stack[-1]
        if top.skip:
            top.skip -= 1
        else:
            top.items.append(value)


def _finished(form: _Open) -> Any:
    items = form.items
    if form.bracket == "#{":
        return sorted_members(items)
    if form.bracket != "{":
        return items
    if len(items) % 2:
        raise _Bad("a map with a key and no value")
    entries: dict[Any, Any] = {}
    for key, value in zip(items[::2], items[1::2], strict=True):
        name = key if isinstance(key, str | int | float | bool | None) else repr(key)
        if name in entries:
            raise _Bad(f"a map with {name!r} twice")
        entries[name] = value
    return entries


def sorted_members(members: list[Any]) -> list[Any]:
    """Return the members of a set in an order that depends only on the members."""
    if len(members) < 2:
        return members
    if len(types := set(map(type, members))) == 1 and types <= {int, str, Keyword}:
        return sorted(members)
    return sorted(members, key=lambda member: (member.__class__.__name__, json.dumps(member, sort_keys=True)))


def _read_atom(token: str) -> Any:
    if token in _CONSTANTS:
        return _CONSTANTS[token]
    first = token[0]
    if first == '"':
        return _text(token[1:-1])
    if first == ":":
        return Keyword(token[1:])
    if _WHOLE.match(token):
        if len(token) > DIGITS_MAX:
            raise _Bad(f"a number of {len(token)} digits")
        return int(token.rstrip("N"))
    if _DECIMAL.match(token):
        try:
            return decimal(token.rstrip("M"))
        except ValueError as error:
            raise _Bad(str(error)) from None
    if first == "\\":
        return _character(token[1:])
    return Keyword(token)


def _text(body: str) -> str:
    return _ESCAPE.sub(_unescaped, body) if "\\" in body else body


def _unescaped(match: re.Match[str]) -> str:
    code = match[1]
    if code in _ESCAPES:
        return _ESCAPES[code]
    if len(code) == 5 and code[0] == "u":
        return chr(int(code[1:], 16))
    if code[0] in "01234567":
        return chr(int(code, 8))
    raise _Bad(f"the escape \\{code} means nothing")


def _character(name: str) -> str:
    if len(name) == 1:
        return name
    if name in _NAMED:
        return _NAMED[name]
    if re.fullmatch(r"u[0-9a-fA-F]{4}", name):
        return chr(int(name[1:], 16))
    raise _Bad(f"the character \\{name} means nothing")


def parse(text: str) -> Any:
    """Read a short text as one form. Raises `ValueError`."""
    value, remainder = first(text)
    if remainder.strip():
        raise ValueError("not one whole form")
    return value


def first(text: str) -> tuple[Any, str]:
    """Read the first form of a short text; return it and the remaining text. Raises `ValueError`."""
    nest = _OpenForms(50)
    position = 0
    finished = nest.stack[0].items
    try:
        while position < len(text) and not finished:
            if space := _SPACE.match(text, position):
                position = space.end()
            elif token := _TOKEN.match(text, position):
                nest.take(token[0])
                position = token.end()
            else:
                raise _Bad("a string without an end")
    except _Bad as error:
        raise ValueError(str(error)) from None
    if not finished:
        raise ValueError("not one whole form")
    return finished[0], text[position:]


def _text_pieces(source: HistoryFile) -> Iterator[str]:
    decoder = codecs.getincrementaldecoder("utf-8")()
    for piece in source.pieces():
        try:
            text = decoder.decode(piece)
        except UnicodeDecodeError as error:
            before = error.object[: error.start].count(b"\n")
            raise source.error(source.line + before, not_utf8(error)) from None
        source.line += text.count("\n")
        yield text
    try:
        decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        raise source.error(source.line, not_utf8(error)) from None


def forms(source: HistoryFile) -> Iterator[tuple[int, Any]]:
    """Yield (line of its first character, value) for every form, also from a vector around them.

    Raises `FormatError` with the line of a mistake. A form larger than the line limit is refused before it is in
    memory.
    """
    reader = _Forms(source)
    for text in _text_pieces(source):
        yield from reader.feed(text)
    yield from reader.end()


class _Forms:
    """Divides a stream of text into forms."""

    def __init__(self, source: HistoryFile) -> None:
        self._source = source
        self._nest = _OpenForms(source.limits.depth)
        self._pending: list[str] = []
        self._held = 0
        self._wait = 0
        self._line = 1
        self._start = 1
        self._size = 0
        self._around = False
        self._closed = False

    def feed(self, text: str) -> Iterator[tuple[int, Any]]:
        """Add text; yield the forms that are then finished. An unfinished rest is scanned again at twice its length."""
        self._pending.append(text)
        self._held += len(text)
        if self._held >= self._wait:
            yield from self._scan("".join(self._pending), final=False)
        if self._held > self._source.limits.line:
            raise self._error(self._source.too_long("form"))

    def end(self) -> Iterator[tuple[int, Any]]:
        """Finish the text. Raises `FormatError` if a form is unfinished."""
        yield from self._scan("".join(self._pending), final=True)
        if len(self._nest.stack) > 1 or (self._around and not self._closed):
            raise self._error("the file ends inside a form that begins here: it was cut short", self._start)

    def _error(self, reason: str, line: int | None = None) -> FormatError:
        return self._source.error(self._line if line is None else line, reason)

    def _scan(self, text: str, *, final: bool) -> Iterator[tuple[int, Any]]:
        position = 0
        end = len(text)
        counted = 0
        nest = self._nest
        while position < end:
            space = _SPACE.match(text, position)
            if space is not None:
                position = space.end()
                continue
            token = _TOKEN.match(text, position)
            if token is None and final:
                self._line += text.count("\n", counted, position)
                if text[position] == ";":
                    return
                raise self._error("a string begins here and has no end")
            if token is None or (token.end() == end and not final) or (token[0] == "#" and not final):
                break
            if len(nest.stack) == 1:
                self._line += text.count("\n", counted, position)
                counted = position
                self._start = self._line
                self._size = 0
                if self._closed:
                    raise self._error("something stands after the end of the history's vector")
                if not self._around and token[0] in "[(" and not nest.stack[0].skip:
                    self._around = True
                    position = token.end()
                    continue
                if self._around and token[0] in "])":
                    self._closed = True
                    position = token.end()
                    continue
            try:
                nest.take(token[0])
            except _Bad as error:
                self._line += text.count("\n", counted, position)
                raise self._error(f"not EDN: {error}") from None
            self._size += token.end() - position
            position = token.end()
            if self._size > self._source.limits.line:
                raise self._error(self._source.too_long("form"), self._start)
            bottom = nest.stack[0].items
            if bottom:
                yield self._start, bottom.pop()
        self._line += text.count("\n", counted, position)
        self._pending = [text[position:]]
        self._held = end - position
        self._wait = 2 * self._held
