"""Words the configuration lines that a server would misread as "FILE:LINE: problem", for output other than an audit's.

An example is a value with a comment behind it.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import many
from lab.advice.config_parsing.misread_lines import MisreadLine
from lab.advice.discovery.listing import is_stream
from lab.advice.discovery.unread import shell_argument
from lab.plan.mistakes import without_tokens
from lab.plan.settings.formats.text_files import places_text

LINES_MAX: Final = 12


def misread_texts(lines: Sequence[MisreadLine]) -> list[str]:
    """Return "FILE:LINE: problem" for each of the first problems of these lines, and how many more there are."""
    places: dict[str, list[str]] = {}
    for line in lines:
        places.setdefault(line.problem, []).append(str(line.place))
    texts = [printable(without_tokens(f"{places_text(wheres)}: {problem}")) for problem, wheres in places.items()]
    more = len(texts) - LINES_MAX
    return [*texts[:LINES_MAX], *([f"`lab audit --all` shows {many(more, 'more such problem')}"] if more > 0 else [])]


def patch_advice(lines: Sequence[MisreadLine], source: Path) -> str:
    """Return the sentence that says how to correct these lines of a source; empty if no patch can."""
    if is_stream(source) or not any(line.correction for line in lines):
        return ""
    return printable(f"`lab audit {shell_argument(source)} --patch fixes.patch` corrects comments and misspelt keys.")


def misread_report(lines: Sequence[MisreadLine], source: Path) -> list[str]:
    """Return the texts about these lines of a source, followed by the advice; nothing without lines."""
    return [*misread_texts(lines), *filter(None, [patch_advice(lines, source)])]
