"""The command `lab docs`, which shows the manual without a clone or a network."""

from pathlib import Path
from typing import Final

import click

from lab.errors import SetupError

PACKAGED: Final = Path(__file__).resolve().parent / "manual"
"""The folder of a wheel into which setup.py copies the manual. A clone does not have it."""
REPOSITORY_ROOT: Final = Path(__file__).resolve().parents[2]
FOLDERS_WITH_PAGES: Final = ("checkers", "nodes", "examples")
"""The manual links to pages beside the sources in these folders."""


def _root() -> Path:
    return PACKAGED if PACKAGED.is_dir() else REPOSITORY_ROOT


def chapter_files() -> dict[str, Path]:
    """Return the manual's Markdown files by their lowercase names without `.md`. Raises SetupError without a manual."""
    root = _root()
    paths = []
    for pattern in ("*.md", "docs/*.md", "docs/*/*.md"):
        paths += sorted(root.glob(pattern))
    if not paths:
        raise SetupError(f"the manual is missing from {PACKAGED}; install brokerlab again")
    return {path.stem.lower(): path for path in paths}


def chapter_file(reference: str) -> Path:
    """Return the file for a chapter's name, or for a link such as `../results.md#downtime`. Raises UsageError."""
    from lab.plans.synonyms import nearest

    files = chapter_files()
    wanted = [part for part in Path(reference.partition("#")[0].lower().removesuffix(".md")).parts if part != ".."]
    linked_pages = [path for folder in FOLDERS_WITH_PAGES for path in sorted(_root().glob(f"{folder}/**/*.md"))]
    for path in (*files.values(), *linked_pages):
        parts = [part.lower() for part in path.with_suffix("").parts]
        if parts[-len(wanted) :] == wanted:  # a link names only the end of a path
            return path
    name = wanted[-1] if wanted else ""
    if "docs" in wanted and name in files and name != "readme":  # a URL, or the path of a chapter before it moved
        return files[name]
    hint = "" if name == "readme" else nearest(name, files, synonyms={})
    raise click.UsageError(f"the manual has no chapter {reference!r}{hint}")


def _contents_text() -> str:
    """Return a line for each chapter, with its name and its title."""
    files = chapter_files()
    width = max(map(len, files))
    lines = []
    for name, path in files.items():
        heading = path.read_text(encoding="utf-8").partition("\n")[0]
        lines.append(f"{name:{width}}  {heading.removeprefix('# ')}")
    return "\n".join(lines)


@click.command()
@click.argument("chapter", required=False)
@click.option("--path", "prints_path", is_flag=True, help="Print the path of the Markdown file instead of its text.")
def docs(chapter: str | None, prints_path: bool) -> None:
    """Show a chapter of the manual. Without CHAPTER, list all chapters.

    \b
    lab docs troubleshooting
    lab docs docs/rocketmq.md    # a path from a message or a link
    """
    if prints_path:
        click.echo(chapter_file(chapter or "readme"))
    elif chapter:
        click.echo_via_pager(chapter_file(chapter).read_text(encoding="utf-8").rstrip())
    else:
        click.echo(_contents_text())
