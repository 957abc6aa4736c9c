"""Parses TOML text, and explains its common syntax errors.

Each error is repaired in memory, so that the remaining text can be read and all errors are reported at once.
"""

import re
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from checkers.text.passwords import declare_secrets_of_plan, masked_line
from lab.errors import PlanError
from lab.plan.mistakes import Mistake, ParsedToml, refusal
from lab.plan.toml_positions import lines_of

REPAIRS_MAX: Final = 20
TYPOGRAPHIC: Final = str.maketrans(
    "“”„‟″＂‘’‚‛′＇＝［］【】｛｝，＃：\u00a0\u3000０１２３４５６７８９", "\"\"\"\"\"\"''''''=[][]{},#:  0123456789"
)
"""Characters that word processors and Chinese keyboards produce instead of those of TOML."""
KEY: Final = r"[ \t]*[\w.-]+[ \t]*"
TEXT: Final = r"\"(?:[^\"\\]|\\.)*\"|'[^']*'|#.*"
OUTSIDE_TEXT: Final = re.compile(rf"{TEXT}|(.)")
BARE_VALUE: Final = re.compile(rf"{TEXT}|(=[ \t]*)([^\s\"'\[\]{{}},#=][^\"'\[\]{{}},#=]*?)(?=[ \t]*[,}}\]]|$)")

EMPTY_COMMENT: Final = "#"
"""What replaces a line that has to be removed."""

Repair = tuple[str, str]
"""A repaired line, and the text that explains the mistake."""


def source_of(text: str, name: str) -> ParsedToml:
    """Read the tables of a TOML text. Raises PlanError with all mistakes if one of them cannot be repaired."""
    slips: dict[int, list[str]] = {}  # by line
    while True:
        try:
            tables = tomllib.loads(text)
        except tomllib.TOMLDecodeError as error:
            text = _repaired(text, str(error), slips, name)
        except RecursionError:
            raise PlanError(f"{name} is not a plan: its values are nested too deeply") from None
        else:
            declare_secrets_of_plan(tables)  # a corrected line is quoted
            return ParsedToml(name, tables, lines_of(text), tuple(_mistakes(slips, text)))


def _mistakes(slips: Mapping[int, Sequence[str]], text: str) -> Iterator[Mistake]:
    lines = text.split("\n")
    for number, words in slips.items():
        meant = masked_line(lines[number - 1].strip())
        yield Mistake("; ".join([*words, *([f"write {meant}"] if meant != EMPTY_COMMENT else [])]), line=number)


def _repaired(text: str, toml_error: str, slips: dict[int, list[str]], name: str) -> str:
    """Return the text without the mistake that the parser reports, and add it to ``slips``. Raises PlanError if it
    cannot be repaired."""
    position = re.search(r"\(at line (\d+)", toml_error)
    lines = text.split("\n")
    number = int(position[1]) if position else len(lines)
    line = lines[number - 1]
    if "twice" in toml_error and line.strip().startswith("[fault]"):
        for index, other_line in enumerate(lines):
            if other_line.strip().startswith("[fault]"):
                slips.setdefault(index + 1, []).append("each fault has a table of its own, in two brackets")
                lines[index] = other_line.replace("[fault]", "[[fault]]", 1)
        return "\n".join(lines)
    for mend in REPAIRS if sum(map(len, slips.values())) < REPAIRS_MAX else ():
        mended, problem = mend(line, toml_error)
        if mended != line:
            lines[number - 1] = mended
            slips.setdefault(number, []).append(problem)
            return "\n".join(lines)
    problem = re.sub(r" \(at .*\)$", "", toml_error)
    if "nclosed inline table" in problem:
        problem = "a table in braces stands in one line"
    elif "twice" in problem and (table := re.match(r"\s*(\[[\w.]+\])", line)):
        problem = f"the table {table[1]} stands twice; put its keys together"
    else:  # a line that is not understood is not quoted, since it may have a password
        problem = f"this is not TOML: {problem[0].lower()}{problem[1:]}"
    mistakes = [*_mistakes(slips, text), Mistake(problem, line=number)]
    raise refusal(mistakes, ParsedToml(name), ending=len(mistakes) > 1)


def _typographic(line: str, toml_error: str) -> Repair:
    plain = OUTSIDE_TEXT.sub(lambda match: match[0].translate(TYPOGRAPHIC) if match[1] else match[0], line)
    replaced = dict.fromkeys(a for a, b in zip(line, plain, strict=True) if a != b)
    names = {"\u00a0": "a no-break space", "\u3000": "a wide space"}
    return plain, f"TOML does not know {' '.join(names.get(sign, sign) for sign in replaced)}"


def _comment(line: str, toml_error: str) -> Repair:
    return re.sub(r"^([ \t]*)(//|;)", r"\1#", line), "a comment begins with #"


def _fence(line: str, toml_error: str) -> Repair:
    return re.sub(
        r"^[ \t]*(```|~~~).*$", EMPTY_COMMENT, line
    ), "this line belongs to the page that the plan was copied from; remove it"


def _comma(line: str, toml_error: str) -> Repair:
    return re.sub(rf"^({KEY}=.*[^\s,])[ \t]*[,;][ \t]*$", r"\1", line), "a line ends without a comma or semicolon"


def _key_again(line: str, toml_error: str) -> Repair:
    key = re.match(rf"({KEY})=", line)
    if "overwrite" not in toml_error or key is None:
        return line, ""
    quotes = ", or if another key only begins alike, put both in quotes" if "." in key[1] else ""
    return EMPTY_COMMENT, f"{key[1].strip()} stands twice in this table; keep one{quotes}"


def _colon(line: str, toml_error: str) -> Repair:
    if table := re.fullmatch(rf"({KEY}):([ \t]*(?:#.*)?)", line):
        return f"[{table[1].strip()}]{table[2]}", "the name of a table is written in brackets, without a colon"
    mended = re.sub(rf"^({KEY}):[ \t]*", r"\1 = ", line).replace("  =", " =")
    return mended, "a key and its value are separated by =, not by a colon"


def _open_quote(line: str, toml_error: str) -> Repair:
    if not re.search("Illegal character|Unterminated string", toml_error) or line.count('"') % 2 == 0:
        return line, ""
    mended = f'{line.rstrip()}"'
    return mended, "a quote is not closed"


def _bare_text(line: str, toml_error: str) -> Repair:
    assignment = re.fullmatch(rf"({KEY}=[ \t]*)([^\s\"'\[{{#][^#\"]*?)([ \t]*(?:#.*)?)", line)
    if assignment is not None and re.fullmatch(r"\d{1,3}(,\d{3})+", assignment[2]):
        return assignment[1] + assignment[2].replace(",", "") + assignment[3], "a number has no commas"
    if assignment is not None:
        mended = assignment[1] + _quoted(assignment[2]) + assignment[3]
    else:
        mended = BARE_VALUE.sub(lambda match: match[1] + _quoted(match[2]) if match[1] else match[0], line)
    small = mended.count('"') == line.count('"')
    problem = "true and false are written in lower case" if small else "text and lengths of time need quotes"
    return mended, problem


def _quoted(value: str) -> str:
    """Return a value as TOML needs it: booleans in lower case, numbers unchanged, everything else in quotes."""
    if value.lower() in ("true", "false"):
        return value.lower()
    try:
        tomllib.loads(f"x = {value}")
    except tomllib.TOMLDecodeError:
        return f'"{value}"'
    return value


REPAIRS: Final[tuple[Callable[[str, str], Repair], ...]] = (
    _typographic, _comment, _fence, _comma, _key_again, _colon, _open_quote, _bare_text
)  # fmt: skip
"""Repairs of common mistakes. Each returns the line as it was probably meant; the first that changes the line is
used."""
