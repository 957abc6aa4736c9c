"""Prepares one line of a user's file for the screen: without secrets, short enough, and with its value marked.

A line is shown whole only if it is recognized as harmless. Of any other, the screen gets the setting that the finding
is about, and its value only if the finding's own sentence has it, or if it is as plain as a number.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from checkers.text.escaping import printable
from checkers.text.passwords import MASK, is_secret, masked_text
from lab.settings.formats.public_lines import LINE_MAX, is_public

CUT: Final = "…"
SOURCE_CODE: Final = (".java", ".kt", ".scala", ".py", ".go", ".js", ".mjs", ".cjs", ".ts", ".cs", ".rb", ".rs", ".php")
VALUE_OF_VARIABLE: Final = re.compile(r"\s*value:")
_VALUE: Final = r"""(?P<value>"[^"]*"|'[^']*'|[^\s,;"'})\]]+)"""
_AFTER_KEY: Final = r"""(?![\w.-])["']?(?:\s*[=:,(]\s*|\s+)"""
_FIRST_SETTING: Final = re.compile(r"""\s*(?:- )?["']?(?P<key>[A-Za-z_][\w./-]*)["']?(?:\s*=(?!=)\s*|:\s+|:$|\s+)""")
_WITHOUT_SECRET: Final = re.compile(
    r"""\s*(?:- )?(?:topologyKey: ["']?[\w./-]+["']?|whenUnsatisfiable: \w+|storage(?:Mode)?: ["']?\w{1,12}["']?"""
    r"""|app\.kubernetes\.io/\w+: [\w.-]+|name: [A-Z_]+)\s*|\s*- ["']?[\w./-]+:/[\w./-]+(?::r[ow])?["']?\s*"""
)
"""Lines of manifests and compose files that findings point at, and that `is_public` does not know."""
_PLAIN_VALUE: Final = re.compile(r"""(?i)["']?(?:-?\d{1,3}|true|false|yes|no|on|off|all|none|latest|earliest)["']?""")
_LITERAL: Final = re.compile(r""""(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|`[^`]*`?|(?://|#|/\*).*|\b\d{4,}\b""")


class Quote(NamedTuple):
    """A line for the screen, and the columns of its marked part."""

    text: str
    start: int
    end: int


def quote_of(
    lines: Sequence[str], index: int, keys: Sequence[str], sentence: str, *, is_code: bool = False
) -> Quote | None:
    """Return the line with this index, or None if nothing of it can be shown.

    ``keys`` are the spellings of the setting to mark. ``sentence`` is that of the finding, which has no secret.
    """
    line = printable(lines[index][: 10 * LINE_MAX].expandtabs(4).strip("\ufeff").rstrip())
    if is_code:
        line = _LITERAL.sub(lambda literal: _code_literal(literal[0], keys, sentence), line).rstrip()
    elif index and VALUE_OF_VARIABLE.match(line) and is_secret(lines[index - 1].rpartition(":")[2].strip(" \"'")):
        line = f"value: {MASK}"
    elif not (is_public(lines, index) or _WITHOUT_SECRET.fullmatch(line)):
        line = _setting_alone(line, keys, sentence)
    line = masked_text(line).strip()
    return Quote(line, *_marked_span(line, keys, is_code=is_code)) if line else None


def fitted(quote: Quote, width: int) -> Quote:
    """Return the part of a line around its mark that fits into ``width`` columns."""
    text, start, end = quote
    if len(text) <= width:
        return quote
    dropped = max(0, min(start - width // 2, len(text) - width))
    text = CUT + text[dropped + 1 :] if dropped else text
    text = text[: width - 1] + CUT if len(text) > width else text
    return Quote(text, start - dropped, min(end - dropped, width))


def _setting_with(line: str, keys: Sequence[str]) -> re.Match[str] | None:
    """Return the last place where a line gives a value to one of the keys, since the last one counts."""
    for key in filter(None, keys):
        pattern = rf"(?<![\w.])[\"']?(?P<key>(?:--[a-z-]{{0,40}})?{re.escape(key)}){_AFTER_KEY}{_VALUE}"
        if matches := [*re.finditer(pattern, line, re.IGNORECASE)]:
            return matches[-1]
    return None


def _marked_span(line: str, keys: Sequence[str], *, is_code: bool) -> tuple[int, int]:
    """Return the columns of a setting's value; of a line without one, those of the whole line."""
    if setting := _setting_with(line, keys):
        return setting.span("value")
    end = len(re.sub(r"\s+#.*|,$", "", line))
    first = None if is_code else _FIRST_SETTING.match(line)
    return (first.end() if first and first.end() < end else 0), end


def _setting_alone(line: str, keys: Sequence[str], sentence: str) -> str:
    """Return what can be shown of a line that may have a secret."""
    if setting := _setting_with(line, keys):
        before, after = line[: setting.start()].strip(" -"), line[setting.end() :].strip(" ,")
        value = _shown_value(setting["key"], setting["value"], sentence)
        assignment = line[setting.start() : setting.start("value")] + value
        return f"{CUT if before else ''} {assignment} {CUT if after and value != CUT else ''}"
    first = _FIRST_SETTING.match(line)
    if first is None or not (re.search("[=:]", first[0]) or _is_word_of(first["key"], sentence)):
        return ""
    value = _shown_value(first["key"], line[first.end() :], sentence)
    return "" if value == CUT else first[0] + value


def _shown_value(key: str, value: str, sentence: str) -> str:
    is_known = not value or _PLAIN_VALUE.fullmatch(value) or _is_word_of(value.strip("\"'"), sentence)
    if is_secret(key):
        return MASK
    return value if is_known else CUT


def _code_literal(literal: str, keys: Sequence[str], sentence: str) -> str:
    """Return a string or a long number of source code, masked unless it is known to be harmless; no comment."""
    if literal.startswith(("#", "/")):
        return ""
    content = literal.strip("\"'`")
    is_known = content in keys or _PLAIN_VALUE.fullmatch(content) or _is_word_of(content, sentence)
    return literal if is_known or not content else f'"{MASK}"'


def _is_word_of(text: str, sentence: str) -> bool:
    """Return whether a sentence shows a text as a key or as a value. One of its ordinary words may be a password."""
    word = re.escape(text)
    return bool(text) and re.search(rf"={word}(?![\w.-]*\w)|(?<![\w-]){word}=", sentence) is not None
