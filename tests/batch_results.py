"""Results of many runs from made-up outcomes, and what their outputs show."""

import html
import re
from collections.abc import Iterator
from itertools import pairwise

from lab.batch.comparison.stored_pair import pair_result
from lab.batch.table.documents import render_screen
from lab.batch.table.figures import Run
from lab.batch.table.result import BatchResult, CellResult
from lab.stages.results.comparison import RunComparison
from lab.stages.results.outcome import Outcome


def cell(*outcomes: Outcome, value: str = "a", **fields) -> CellResult:
    """Return the cell of a comparison with a run for each outcome."""
    runs = [Run(seed, outcome) for seed, outcome in enumerate(outcomes)]
    return CellResult(**{"column": f"key={value}", "values": {"key": value}, "cluster": "toy", "runs": runs} | fields)


def comparison(*cells: CellResult, **fields) -> BatchResult:
    return BatchResult("plan on toy", cells, **fields)


def comparison_text(two: RunComparison, width: int | None = 200) -> str:
    """Return the screen of `lab compare`."""
    return render_screen(pair_result(two), None, width)


def flat(text: str) -> str:
    return " ".join(text.split())


def page_text(page: str) -> str:
    """Return the words of a page in one line."""
    inline = re.sub(r"</?(?:a|b|code|span)\b[^>]*>", "", page.partition("<main>")[2])
    return flat(html.unescape(re.sub(r"<[^>]*>", " ", inline)))


def page_table(page: str) -> list[list[str]]:
    """Return the texts of the first table of a page."""
    rows = re.findall(r"<tr[^>]*>(.*?)</tr>", page.partition("</table>")[0], re.DOTALL)
    return [[page_text(f"<main>{one}") for one in re.findall(r"<t[dh][^>]*>(.*?)</t[dh]>", row)] for row in rows]


def markdown_text(markdown: str) -> str:
    """Return the words of Markdown, without links, emphasis and escapes."""
    without_links = re.sub(r"(?<!\\)\[([^]]*)]\([^)]*\)", r"\1", markdown)
    return html.unescape(re.sub(r"\*\*|\\(?=\W|_)", "", without_links))


def markdown_table(markdown: str) -> list[list[str]]:
    """Return the texts of the first table in Markdown."""
    table = next(part for part in markdown_text(markdown).split("\n\n") if part.startswith("|"))
    head, _, *rows = ([one.strip() for one in line.split("|")[1:-1]] for line in table.splitlines())
    return [head, *rows]


def screen_table(screen: str) -> list[list[str]]:
    """Return the texts of the table on a screen that is so wide that no cell is wrapped."""
    _, *lines = screen.partition("\n\n")[0].splitlines()
    starts = [0, *_column_starts(lines), None]
    return [[line[start:end].strip() for start, end in pairwise(starts)] for line in lines]


def _column_starts(lines: list[str]) -> Iterator[int]:
    for place in range(2, max(map(len, lines))):
        follows_gap = not any(line[place - 2 : place].strip() for line in lines)
        if follows_gap and any(line[place : place + 1].strip() for line in lines):
            yield place
