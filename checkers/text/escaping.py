"""Makes untrusted text safe for a terminal, Markdown or a spreadsheet: escapes special characters, clips long text."""

import re
from typing import Any, Final
from urllib.parse import quote

CHARS: Final = 400
SENTENCE_CHARS: Final = 2000
"""The longest text that a template puts into a page."""

_UNSEEN: Final = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff\ud800-\udfff]"
)

_MARKDOWN: Final = re.compile(r"([\\`*_\[\]|~!#@])")
_FORMULA_START: Final = re.compile(r'(?:^|(?<=;))(?=[\s"]*+[=+@-])')
"""In many locales a spreadsheet splits lines at semicolons, so a cell can also begin after one."""


def clipped(text: str, limit: int = CHARS) -> str:
    """Return a text, or only its first `limit` characters and its length if it is longer."""
    return text if len(text) <= limit else f"{text[:limit]}… ({len(text):,} characters)"


def visible(text: str) -> str:
    """Return a text with escapes for control characters, and for those that are invisible or change the direction."""
    return _UNSEEN.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def visible_line(text: str) -> str:
    """Return a text with escapes also for line breaks and tabs, so that a table cell cannot look like another row."""
    return visible(text).replace("\n", "\\u000a").replace("\t", "\\u0009")


def printable(text: str) -> str:
    """Return a text of the same length in which no character can control a terminal or begin a new line."""
    return "".join(letter if letter.isprintable() else "\N{REPLACEMENT CHARACTER}" for letter in text)


def without_workflow_command(line: str) -> str:
    """Return a line of output that does not begin with two colons, which GitHub would take for a workflow command."""
    return f"…{line.lstrip()}" if line.lstrip().startswith("::") else line


def relative_url(path: str) -> str:
    """Return a link to a path from a page's folder. Special characters are quoted, so it can name no other scheme."""
    return "./" + quote(path.encode(errors="surrogateescape"))


def markdown_cell(text: str) -> str:
    """Return a text escaped for a cell of a Markdown table."""
    flat = " ".join(visible(text).split()).replace("&", "&amp;").replace("<", "&lt;")
    return _MARKDOWN.sub(r"\\\1", flat)


def spreadsheet_cell(value: object) -> object:
    """Return a value for `csv.writer`: a text on one line, with an apostrophe before what a spreadsheet would take for
    a formula. Other values are unchanged, so a negative number stays a number."""
    if not isinstance(value, str):
        return value
    return _FORMULA_START.sub("'", visible_line(value))


def template_text(value: Any) -> Any:
    """Return a value as a template shows it: texts clipped and escaped, numbers and our own markup unchanged."""
    return (
        visible(clipped(value, SENTENCE_CHARS)) if isinstance(value, str) and not hasattr(value, "__html__") else value
    )
