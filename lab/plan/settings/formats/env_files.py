"""Reads a file of variables, such as .env, as Compose does."""

import re
from collections.abc import Mapping
from functools import partial
from typing import Final

from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.placed_texts import Placed
from lab.plan.settings.formats.text_files import TextFile

VARIABLE: Final = re.compile(r"\$(?:(\$)|(\w+)|\{(\w+)(?:(:?[-+?])((?:[^{}]|\{[^{}]*\})*))?\})")
VALUE_MAX: Final = 100_000
"""In characters. Variables that repeat each other would otherwise double with each line."""
_GAP: Final = re.compile(r"(?:\s+|#.*)*+")
_DEFINITION: Final = re.compile(
    r"""(?:export[^\S\n]+)?(?P<name>[\w.\[\]-]+)[^\S\n]*+(?:$|[=:][^\S\n]*+"""
    r"""(?:"(?P<double>(?:\\[\s\S]|[^"\\])*+)"|'(?P<single>(?:\\[\s\S]|[^'\\])*+)'|(?!["'])(?P<bare>.*)))""",
    re.MULTILINE,
)
_ESCAPES: Final = {"n": "\n", "r": "\r", "t": "\t", "\\": "\\", '"': '"', "$": "$$"}


def variables_in(file: TextFile, known: Mapping[str, Placed] | None = None) -> dict[str, Placed]:
    """Return the variables of a file. Their values may use earlier ones, and the ``known`` ones. A name alone takes its
    value from these, or from the user's shell. Raises FormatError for a line that Compose refuses."""
    text = "\n".join(file.lines)
    variables: dict[str, Placed] = {}
    usable = dict(known or {})
    position = 0
    line = 1
    while (gap := _GAP.match(text, position)) and gap.end() < len(text):
        line += gap[0].count("\n")
        if (found := _DEFINITION.match(text, gap.end())) is None:
            raise FormatError(file.where(line), "Compose cannot read this line; write NAME=VALUE, and close its quotes")
        if (value := _value_of(found, usable)) is not None:
            if len(value) > VALUE_MAX:
                raise FormatError(file.where(line), f"this value has more than {VALUE_MAX:,} characters")
            variables[found["name"]] = usable[found["name"]] = Placed(value, file.place(line))
        elif found["name"] in usable:
            variables[found["name"]] = usable[found["name"]]
        line += found[0].count("\n")
        position = found.end()
    return variables


def raw_variables_in(file: TextFile, known: Mapping[str, Placed]) -> dict[str, Placed]:
    """Return the variables of an env_file with the format `raw`, whose values keep their quotes, comments and dollar
    signs. Raises FormatError for a line that Compose refuses."""
    variables: dict[str, Placed] = {}
    for number, line in enumerate(map(str.lstrip, file.lines), 1):
        if not line or line.startswith("#"):
            continue
        name, sign, value = line.partition("=")
        if not name or re.search(r"[ \t]", name):
            raise FormatError(file.where(number), "Compose cannot read this line; write NAME=VALUE, without blanks")
        if sign:
            variables[name] = Placed(value, file.place(number))
        elif name in known:
            variables[name] = known[name]
    return variables


def _value_of(definition: re.Match[str], variables: Mapping[str, Placed]) -> str | None:
    """Return the value of a definition without its quotes or its comment; None for a name alone."""
    if (single := definition["single"]) is not None:
        return single.replace("\\'", "'")
    if (double := definition["double"]) is not None:
        return interpolated(re.sub(r"\\(.)", lambda escape: _ESCAPES.get(escape[1], escape[0]), double), variables)
    bare = definition["bare"]
    return None if bare is None else interpolated(bare.partition(" #")[0].rstrip(), variables)


def interpolated(text: str, variables: Mapping[str, Placed]) -> str:
    """Return a text with its variables filled in. One without a value stays a placeholder, since the user's shell may
    have one."""
    return VARIABLE.sub(partial(_filled, variables), text)


def _filled(variables: Mapping[str, Placed], found: re.Match[str]) -> str:
    if found[1]:
        return "$"
    name = found[2] or found[3]
    operator = found[4] or ""
    operand = found[5] or ""
    is_set = name in variables and bool(variables[name].text or ":" not in operator)
    if "+" in operator:
        return interpolated(operand, variables) if is_set else ""
    if is_set:
        return variables[name].text
    return interpolated(operand, variables) if "-" in operator else f"${{{name}}}"
