"""Reads the files, commands and outputs that a tutorial shows, and compares those outputs with real ones.

A block of code whose first line is a comment with a file name is that file. In any other block, a line that begins with
`$ ` is a command, and the lines below it are its standard output, in which `…` stands for omitted text.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

BLOCK = re.compile(r"^```[a-z]*\n(.*?)^```", re.MULTILINE | re.DOTALL)
HEADING = re.compile(r"^## (.+)\n", re.MULTILINE)
FILE_NAME = re.compile(r"# (\w+\.\w+)\n")
PROMPT = re.compile(r"^\$ ", re.MULTILINE)
OMISSION = "…"
NUMBER = r"\d+(?:,\d{3})*(?:\.\d+)?"
MACHINE_REMARK = re.compile(
    r" \*(?=[ ,;]|$)| This machine disturbed the run: .*?\.(?= |$)(?: [\w ]+ may be too high\.)?"
)
VARYING = {
    "<time>": re.compile(r"\d{8}T\d{6}Z(?:-\d+)?"),
    "<digest>": re.compile(r"\b[0-9a-f]{8}(?=/)"),
    "<address>": re.compile(r"\d+(?:\.\d+){3}:\d+"),
    "<figure>": re.compile(rf"(?:≤ |at most |up to )?(?<![\w.=-]){NUMBER}(?:–{NUMBER})?(?!\.?\d)"),
    "<during the cut>": re.compile(r"(?<=, )(?:while|and from <figure> s on)(?= \S+ could not reach)"),
}
"""What differs between two runs. Numbers in names, versions and settings do not: broker-a-0, 5.5.1, replicas=2.

The last entry has the two wordings of a loss during a cut; the second appears if a message was on its way at the cut.
"""


@dataclass(frozen=True)
class File:
    """A file that the reader is told to save."""

    section: str
    name: str
    text: str


@dataclass(frozen=True)
class Command:
    """A line that the reader types, and the output that the page shows for it, which may be none."""

    section: str
    line: str
    shown: str


def steps_in(page: str) -> Iterator[File | Command]:
    """Yield the files and commands below the headings of a page, in their order."""
    _, *parts = HEADING.split(page)
    for section, text in zip(parts[::2], parts[1::2], strict=True):
        for block in BLOCK.findall(text):
            if name := FILE_NAME.match(block):
                yield File(section, name[1], block)
                continue
            for entry in PROMPT.split(block)[1:]:
                line, _, shown = entry.partition("\n")
                yield Command(section, line, shown)


def save_files(page: str, folder: Path) -> None:
    """Write the files that a page shows into a folder."""
    for step in steps_in(page):
        if isinstance(step, File):
            (folder / step.name).write_text(step.text)


def comparable(text: str) -> str:
    """Return the text without what differs between runs. That includes its layout, which follows from the figures."""
    text = MACHINE_REMARK.sub("", " ".join(text.split()))
    for placeholder, pattern in VARYING.items():
        text = pattern.sub(placeholder, text)
    return text


def matches(shown: str, output: str) -> bool:
    """Return whether the output is the one that a page shows: its excerpts in their order, and nothing else but where
    the page has an omission."""
    excerpts = (re.escape(comparable(excerpt)) for excerpt in shown.split(OMISSION))
    return re.fullmatch(".*".join(excerpts), comparable(output)) is not None
