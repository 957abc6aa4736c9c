"""Decides which keys and values of a user's file are safe to pass to a test server, and to print."""

import re
from typing import Final

_WORD: Final = r"(?:[-+]?\d+\.\d+(?:[eE][-+]?\d+)?[a-zA-Z]{0,3}|[-+]?\w[\w-]{0,39})"
PLAIN_VALUE: Final = re.compile(rf"(?:{_WORD}(?:(?: | ?, ?|;){_WORD}){{0,63}})?", re.ASCII)
"""Numbers, sizes, durations and words. No address, path, class or placeholder has this form."""
_NAME: Final = re.compile(r"(?:[A-Za-z]+\d?|\d+)(?:[._ \[\]-]+(?:[A-Za-z]+\d?|\d+))*\]?")
_PLACEHOLDER: Final = re.compile(r"\$[\w{(]|\{\{|<[\w -]+>|@[\w.-]+@|%\w+%")


def is_surely_key(word: str, value: str) -> bool:
    """Return whether the first word of a line, which is no known setting, may be shown. A line without a value may be
    the rest of a password, or have one behind a sign that is no separator. Generated passwords mix in digits."""
    return bool(value.strip("=")) and _NAME.fullmatch(word) is not None


def has_placeholder(value: str) -> bool:
    """Return whether something, such as a template or a shell, fills in a part of a value later."""
    return _PLACEHOLDER.search(value) is not None


def has_stray_signs(value: str) -> bool:
    """Return whether a value still has quotes, a comment, a semicolon or a wide blank, which its format keeps."""
    return re.search(r"""^(["']).*\1$|[ \d]#|;$|[^\S\x00-\x7f]""", value) is not None


def problem_of_value(value: str, default: str) -> str:
    """Return why a value cannot be applied; empty if it can. The vendor's default shows which kind it must be."""
    if has_placeholder(value):
        return "its value is a placeholder that something fills in later"
    if len(value) > 1 and value[0] == value[-1] and value[0] in "\"'":
        return "the quotes around its value count as a part of it, and no valid value has quotes"
    if "#" in value:
        return "the server reads the comment after the value as a part of the value"
    if not PLAIN_VALUE.fullmatch(value):
        return "its value is no number and no word, and may name an address, a path or a class"
    if re.fullmatch(r"-?\d+", default) and not re.fullmatch(r"[-+]?\d+", value):
        return "its value is not a whole number"
    switch = next((words for words in (("true", "false"), ("yes", "no")) if default in words), None)
    return f"its value is neither {' nor '.join(switch)}" if switch and value.lower() not in switch else ""


def up_to_sign(key: str) -> str:
    """Return a key without what follows a sign such as "：", which was meant as its separator: it may be a password."""
    return re.sub(r"(?s)([^\w\x00-\x7f]|>).+", r"\1…", key)
