"""Filters out the lines of a producer's or consumer's log that are no messages, such as the frame of a table.

Others are the remarks of tools in a list of bare ids, and text among JSON lines.

The database cannot scan such a log as it is, so a copy with only the messages is written.
"""

import csv
import re
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path
from typing import Final

import msgspec

from checkers.log_comparison.log_text import LogError, LogText, wrong_encoding_text

NOT_JSON: Final = "not JSON; one object a line is needed (grep '^{' leaves other lines out)"
BLANKS: Final = " \t\r\n\xa0\ufeff"
BARE_ID: Final = re.compile(r'"?(?P<id>[\w.:/@#+-]+=*|[^\W\d]+ \d+)"?')
"""A line that is an id and nothing else: one word, or a word and a number, as in `order 17`."""
_RULE: Final = r"[-=_+:|\s─-╿]*[-=_─═]{2}[-=_+:|\s─-╿]*"
_ROW_COUNT: Final = r"\(?\d+\ (?:rows?(?:\(s\))?(?:\ affected|\ selected|\ in\ set\ \(.*)?|行记录|行受影响)[.)]?"
FRAME: Final = re.compile(rf"(?=[-=_+:|\s─-╿]*$){_RULE}|{_ROW_COUNT}|```\w*")
"""What psql, mysql, sqlcmd and Markdown put around the rows of a table: dashes, the number of rows, or a fence."""
TOOL_REMARK: Final = re.compile(
    rf"(?:{FRAME.pattern})$ | "
    r"""%[ \d] | \#\s | [-=_]+$ | Processed\ a\ total\ of\  | \[[^\]]*\]\ (?:TRACE|DEBUG|INFO|WARN|ERROR)\b
    | (?:Caused\ by:\ )?(?:\w+\.)+\w*(?:Exception|Error)\b | at\ [\w.$/<>]+\( | \.\.\.\ \d+\ more | SLF4J
    | The\ consumer\ rebalance\ protocol""",
    re.VERBOSE,
)
"""What kcat and Kafka's console consumer print beside messages, and comments."""
PIECE_OF_JSON: Final = re.compile(rb'^\{|":|^[^{]*\}$')


def is_id_list(lines: Sequence[str], key: str) -> bool:
    """Tell whether these first lines of a log are ids without a header. `key` is what the user calls the id.

    A first line without a digit, or a word above numbers, may be a header, so it does not begin such a list.
    """
    stripped = [line for line in (line.strip(BLANKS) for line in lines) if line]
    content = [line for line in stripped if not TOOL_REMARK.match(line)]
    ids = [match["id"] for line in content if (match := BARE_ID.fullmatch(line))]
    if not content:
        return any(line.startswith(("% Reached end", "Processed a total of 0")) for line in stripped)
    if 2 * len(ids) <= len(content):
        return False
    headers = [number for number, text in enumerate(ids) if normalized(text) == normalized(key)]
    if headers:  # ids above the header are no title: a list without a header was joined with one that has it
        above, header, below = ids[: headers[0]], ids[headers[0]], ids[headers[0] + 1 :]
        return _resembles_ids(header, below) or not set(map(_shape, above)).isdisjoint(map(_shape, below))
    first, *rest = ids
    is_above_numbers = bool(rest) and all(map(str.isdecimal, rest))
    return _resembles_ids(first, rest) or (re.search(r"\d", first) is not None and not is_above_numbers)


def _resembles_ids(text: str, others: Sequence[str]) -> bool:
    """Tell whether a text is a number, is hexadecimal, or differs from one of the `others` in its numbers only."""
    if re.match(r"\d|[0-9a-fA-F-]{8,}$", text):
        return True
    return re.search(r"\d", text) is not None and _shape(text) in map(_shape, others)


def _shape(text: str) -> str:
    """Return what the ids of one series have in common: the text with 0 for each number."""
    return re.sub(r"[0-9a-fA-F-]{8,}|\d+", "0", text)


def is_frame(row: Sequence[str], header: Sequence[str]) -> bool:
    """Tell whether a row of a table is no message: it is empty, repeats the `header`, or matches `FRAME`."""
    text = " ".join(row).strip(BLANKS)
    if not text or FRAME.fullmatch(text):
        return True
    return all(bare_name(cell) == bare_name(name) for cell, name in zip_longest(row, header, fillvalue=""))


def bare_name(cell: str) -> str:
    """Return a cell as the name of a column. In joined files, a byte-order mark may precede its quotes."""
    return cell.strip(BLANKS + '"').lower()


def normalized(name: str) -> str:
    """Return the name of a column in lower case, without blanks, `_` and `-`."""
    return re.sub(r"[\s_-]", "", name.casefold())


def write_id_list(text: LogText, key: str, copy: Path) -> int:
    """Write a list of bare ids as CSV, and return the number of the remarks of tools and headers, which are left out.

    The first column has the id. A line that is neither an id nor a known remark may be a message, so it is kept as a
    row without an id. Raises LogError.
    """
    remarks = 0
    has_blanks = None
    header = None if _resembles_ids(key, [key]) else bare_name(key)
    try:
        with text.path.open(encoding="utf-8") as file, copy.open("w", encoding="utf-8", newline="") as out:
            writer = csv.writer(out, lineterminator="\n")
            for line in filter(None, (line.strip(BLANKS) for line in file)):
                if TOOL_REMARK.match(line) or bare_name(line) == header:
                    remarks += 1
                elif line != "null" and (match := BARE_ID.fullmatch(line)):
                    has_blanks = " " in line if has_blanks is None else has_blanks
                    is_id = has_blanks or " " not in line  # `total 9` is none below ids of one word
                    writer.writerow((match["id"], "") if is_id else ("", "text"))
                else:
                    writer.writerow(("", "text"))
    except UnicodeDecodeError:
        raise LogError(f"{text.name}: {wrong_encoding_text('utf-8')}") from None
    return remarks


def write_json_lines(text: LogText, keys: Sequence[str], copy: Path) -> int:
    """Write the JSON objects of a log, and return the number of its lines of text, which are left out.

    Raises LogError for a line that may be a message: a damaged object, or text that gives a value to one of `keys`.
    """
    names = b"|".join(re.escape(key.rpartition(".")[2].encode()) for key in keys)
    names_an_id = re.compile(rb"(?<![\w.(-])(?:" + names + rb") ?[=:] ?[\w'\"]", re.IGNORECASE)
    decoder = msgspec.json.Decoder(msgspec.Raw)
    texts = 0
    with text.path.open("rb") as file, copy.open("wb") as out:
        for number, line in enumerate(file, 1):
            try:
                decoder.decode(line)
            except msgspec.DecodeError, RecursionError:
                if PIECE_OF_JSON.search(line.strip()) or names_an_id.search(line):
                    raise LogError(f"{text.name}, line {number}: {NOT_JSON}") from None
                texts += bool(line.strip())
                out.write(b"\n")  # the other lines keep their numbers
            else:
                out.write(line)
    return texts
