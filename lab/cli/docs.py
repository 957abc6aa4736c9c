"""The command `lab docs`, which shows the manual without a clone or a network."""

import re
from pathlib import Path
from typing import Final

import click

from lab.errors import SetupError
lazy from lab.plan.synonyms import nearest

PACKAGED: Final = Path(__file__).resolve().parent / "manual"
"""The folder of a wheel into which setup.py copies the manual. A clone does not have it."""
REPOSITORY_ROOT: Final = Path(__file__).resolve().parents[2]
FOLDERS_WITH_PAGES: Final = ("checkers", "nodes", "examples", "benches")
"""The manual links to pages beside the sources in these folders."""
_CHAPTER_LINK: Final = re.compile(r"([\w.-]+)\.md\)")
_CODE_BLOCK: Final = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)


def _root() -> Path:
    return PACKAGED if PACKAGED.is_dir() else REPOSITORY_ROOT


def chapter_files() -> dict[str, Path]:
    """Return the manual's Markdown files by their lowercase names without `.md`. Raises SetupError without a manual."""
    root = _root()
    paths = []
    for pattern in ("*.md", "docs/*.md", "docs/*/*.md", "lab/*.md", "nodes/reference/*.md"):
        paths += sorted(root.glob(pattern))
    if not paths:
        raise SetupError(f"the manual is missing from {PACKAGED}; install brokerlab again")
    return {path.stem.lower(): path for path in paths}


def manual_parts() -> dict[str, dict[str, Path]]:
    """Return the chapters of each part of the manual, in the order of docs/contents.md."""
    unlisted = chapter_files()
    contents = unlisted["contents"].read_text(encoding="utf-8")
    parts: dict[str, dict[str, Path]] = {}
    for part in contents.split("\n## ")[1:]:
        title, _, text = part.partition("\n")
        parts[title] = {name: unlisted.pop(name) for name in _CHAPTER_LINK.findall(text.lower()) if name in unlisted}
    return {**parts, "Other pages": unlisted}


def _headings(path: Path) -> list[str]:
    """Return the title of a page, and then the headings of its sections."""
    return re.findall(r"(?m)^#+ (.+)", _CODE_BLOCK.sub("", path.read_text(encoding="utf-8")))


def _chapter_about(word: str) -> Path | None:
    """Return the first chapter with a word that begins so in its title, or else in one of its headings."""
    pattern = re.compile(rf"(?<!\w){re.escape(word)}", re.IGNORECASE)
    headings = {path: _headings(path) for part in manual_parts().values() for path in part.values()}
    by_title = [path for path in headings if pattern.search(headings[path][0])]
    by_heading = [path for path in headings if any(map(pattern.search, headings[path]))]
    return next(iter(by_title or by_heading), None)


def chapter_file(reference: str) -> Path:
    """Return the file for a chapter's name, for a link such as `../results.md#downtime`, or for a word in a heading.
    Raises UsageError."""
    files = chapter_files()
    wanted = [part for part in Path(reference.partition("#")[0].lower().removesuffix(".md")).parts if part != ".."]
    linked_pages = [path for folder in FOLDERS_WITH_PAGES for path in sorted(_root().glob(f"{folder}/**/*.md"))]
    for path in (*files.values(), *linked_pages):
        parts = [part.lower() for part in path.with_suffix("").parts]
        if parts[-len(wanted) :] == wanted:  # a link names only the end of a path
            return path
    name = wanted[-1] if wanted else ""
    if name in files and name != "readme" and {"docs", "reference", "measured"} & set(wanted):  # a URL
        return files[name]
    if len(wanted) == 1 and (about := _chapter_about(name)):
        return about
    hint = "" if name == "readme" else nearest(name, files, synonyms={})
    raise click.UsageError(f"the manual has no chapter {reference!r}{hint}")


def _contents_text() -> str:
    """Return the parts of the manual, with a line for the name and the title of each chapter."""
    width = max(map(len, chapter_files()))
    lines = []
    for title, chapters in manual_parts().items():
        lines += ["", title]
        lines += [f"  {name:{width}}  {_headings(path)[0]}" for name, path in chapters.items()]
    return "\n".join(lines[1:])


@click.command()
@click.argument("chapter", required=False)
@click.option("--path", "prints_path", is_flag=True, help="Print the path of the Markdown file instead of its text.")
def docs(chapter: str | None, prints_path: bool) -> None:
    """Show a chapter of the manual. Without CHAPTER, list all chapters in reading order.

    \b
    lab docs troubleshooting
    lab docs downtime            # a word in a title or a heading
    lab docs docs/rocketmq.md    # a path from a message or a link
    """
    if prints_path:
        click.echo(chapter_file(chapter or "readme"))
    elif chapter:
        click.echo_via_pager(chapter_file(chapter).read_text(encoding="utf-8").rstrip())
    else:
        click.echo(_contents_text())
