"""Prepares a line of a user's file for the output of `lab audit`: secrets masked, shortened, and its value marked.

A line is shown whole only if it is recognized as harmless. Of any other, the screen gets the setting that the finding
is about, and its value only if the finding's own sentence has it, or if it is as plain as a number.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from checkers.text.escaping import printable
from checkers.text.passwords import MASK, is_secret, masked_text
from lab.advice.formats.public_lines import LINE_MAX, is_public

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


def quote_line(
    lines: Sequence[str], index: int, keys: Sequence[str], sentence: str, *, is_code: bool = False
) -> Quote | None:
    """Return ``lines[index]`` as the output may show it: with secrets masked, and with the columns of the setting's
    value. None if nothing of the line can be shown.

    ``keys`` are the spellings of the setting to mark. ``sentence`` is the text of the finding; it has no secret, so
    values that occur in it may be shown.
    """
    line = printable(lines[index][: 10 * LINE_MAX].expandtabs(4).strip("\ufeff").rstrip())
    if is_code:
        line = _LITERAL.sub(lambda literal: _redact_literal(literal[0], keys, sentence), line).rstrip()
    elif index and VALUE_OF_VARIABLE.match(line) and is_secret(lines[index - 1].rpartition(":")[2].strip(" \"'")):
        line = f"value: {MASK}"
    elif not (is_public(lines, index) or _WITHOUT_SECRET.fullmatch(line)):
        line = _redact_line(line, keys, sentence)
    line = masked_text(line).strip()
    return Quote(line, *_marked_span(line, keys, is_code=is_code)) if line else None


def fit_quote(quote: Quote, width: int) -> Quote:
    """Return a quoted line cut to ``width`` columns around its marked part, with "…" where text was dropped."""
    text, start, end = quote
    if len(text) <= width:
        return quote
    dropped = max(0, min(start - width // 2, len(text) - width))
    text = CUT + text[dropped + 1 :] if dropped else text
    text = text[: width - 1] + CUT if len(text) > width else text
    return Quote(text, start - dropped, min(end - dropped, width))


def _find_setting(line: str, keys: Sequence[str]) -> re.Match[str] | None:
    """Return the match, with the groups `key` and `value`, where a line gives a value to one of the keys. Of several,
    the last is returned, since that one counts."""
    for key in filter(None, keys):
        pattern = rf"(?<![\w.])[\"']?(?P<key>(?:--[a-z-]{{0,40}})?{re.escape(key)}){_AFTER_KEY}{_VALUE}"
        if matches := [*re.finditer(pattern, line, re.IGNORECASE)]:
            return matches[-1]
    return None


def _marked_span(line: str, keys: Sequence[str], *, is_code: bool) -> tuple[int, int]:
    """Return the first and the end column of the value to mark in a line. If none of the ``keys`` occurs, mark the
    value of the line's first setting, or else the whole line."""
    if setting := _find_setting(line, keys):
        return setting.span("value")
    end = len(re.sub(r"\s+#.*|,$", "", line))
    first = None if is_code else _FIRST_SETTING.match(line)
    return (first.end() if first and first.end() < end else 0), end


def _redact_line(line: str, keys: Sequence[str], sentence: str) -> str:
    """Return what can be shown of a line that may have a secret: only the setting with one of the ``keys``, or else its
    first setting if the value is harmless. Empty if nothing can be shown."""
    if setting := _find_setting(line, keys):
        has_text_before = line[: setting.start()].strip(" -")
        has_text_after = line[setting.end() :].strip(" ,")
        value = _redact_value(setting["key"], setting["value"], sentence)
        assignment = line[setting.start() : setting.start("value")] + value
        return f"{CUT if has_text_before else ''} {assignment} {CUT if has_text_after and value != CUT else ''}"
    first = _FIRST_SETTING.match(line)
    if first is None or not (re.search("[=:]", first[0]) or _is_key_or_value_in(first["key"], sentence)):
        return ""
    value = _redact_value(first["key"], line[first.end() :], sentence)
    return "" if value == CUT else first[0] + value


def _redact_value(key: str, value: str, sentence: str) -> str:
    """Return a value for the screen: masked if its key names a secret, itself if it is as plain as a number or the
    finding's ``sentence`` shows it, and else "…"."""
    is_harmless = not value or _PLAIN_VALUE.fullmatch(value) or _is_key_or_value_in(value.strip("\"'"), sentence)
    if is_secret(key):
        return MASK
    return value if is_harmless else CUT


def _redact_literal(literal: str, keys: Sequence[str], sentence: str) -> str:
    """Return a string or a long number from source code for the screen: masked, unless it is one of the ``keys``, a
    plain value, or shown in the finding's ``sentence``. A comment is dropped."""
    if literal.startswith(("#", "/")):
        return ""
    content = literal.strip("\"'`")
    is_harmless = content in keys or _PLAIN_VALUE.fullmatch(content) or _is_key_or_value_in(content, sentence)
    return literal if is_harmless or not content else f'"{MASK}"'


def _is_key_or_value_in(text: str, sentence: str) -> bool:
    """Return whether ``text`` occurs in a finding's ``sentence`` as the key or the value of a KEY=VALUE, and so is
    known to be no secret. The sentence's other words do not count, since an ordinary word may also be a password."""
    word = re.escape(text)
    return bool(text) and re.search(rf"={word}(?![\w.-]*\w)|(?<![\w-]){word}=", sentence) is not None
