"""The command `lab docs`, which shows the manual without a clone or a network."""

from pathlib import Path
from typing import Final

import click

from lab.errors import SetupError

PACKAGED: Final = Path(__file__).resolve().parent / "manual"
"""The folder of a wheel into which setup.py copies README and docs/. A clone does not have it."""
REPOSITORY_ROOT: Final = Path(__file__).resolve().parents[2]


def chapter_files() -> dict[str, Path]:
    """Return the manual's Markdown files by their lowercase names without `.md`. Raises SetupError without a manual."""
    root = PACKAGED if PACKAGED.is_dir() else REPOSITORY_ROOT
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
    without_anchor = reference.partition("#")[0]
    name = Path(without_anchor).name.lower().removesuffix(".md")
    if name not in files:
        raise click.UsageError(f"the manual has no chapter {reference!r}{nearest(name, files, synonyms={})}")
    return files[name]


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
