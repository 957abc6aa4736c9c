"""The manual is short, its links lead somewhere, and `lab` accepts each command in it. No command is carried out."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from checkers.results.summary import ExitCode
from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.stages.checking.options import RunOptions
from tests.transcripts import BLOCK
from tests.unit.tools.reference.documents import PAGES, REFERENCE, ROOT, TRANSLATIONS, typed

OTHER_FOLDERS = ("docs/*", "lab", "checkers", "nodes", "tests", "examples", "benches")
ALL_PAGES = sorted(
    {*PAGES, *ROOT.glob("*.md"), *(path for name in OTHER_FOLDERS for path in ROOT.glob(f"{name}/**/*.md"))}
)


def refusal(line: str) -> str:
    """Why a command line would not be read, or nothing."""
    words = shlex.split(line)[1:]
    command: click.Command = main
    context = click.Context(main, info_name="lab")
    try:
        while isinstance(command, click.Group) and words and not words[0].startswith("-"):
            name, found, words = command.resolve_command(context, words)
            assert found is not None
            command, context = found, click.Context(found, parent=context, info_name=name, **found.context_settings)
        command.make_parser(context).parse_args(words)
    except click.UsageError as error:
        return f"{line}: {error.format_message()}"
    return ""


@pytest.mark.parametrize("page", PAGES, ids=lambda path: path.name)
def test_what_readers_are_told_to_type_is_taken(page: Path) -> None:
    assert [said for line in typed(page.read_text()) if (said := refusal(line))] == []


def test_a_wrong_line_is_found() -> None:
    text = "```\n$ lab rnu demo\nlab run demo --sed 7    again\nlab check; lab open --all\nlab runs | tail -3\n```"
    assert len(list(typed(text))) == 5
    assert len([line for line in typed(text) if refusal(line)]) == 3


def test_the_plan_of_the_experiment_is_a_plan(tmp_path: Path) -> None:
    example, *_ = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/experiments.md").read_text(), re.DOTALL)
    (tmp_path / "mine.toml").write_text(example)
    assert len(plan_of(tmp_path / "mine.toml", RunOptions()).fault) == 3


def test_the_example_of_a_plan_is_a_plan(tmp_path: Path) -> None:
    page = (ROOT / "docs/experiments.md").read_text()
    _, example, with_batches, *_ = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    (tmp_path / "batches.toml").write_text(with_batches)
    assert plan_of(tmp_path / "batches.toml", RunOptions()).load.send_batch == 10
    (tmp_path / "mine.toml").write_text(example)
    assert plan_of(tmp_path / "mine.toml", RunOptions()).judge.bounds == {"rto_s": 2}


def test_code_that_a_chapter_quotes_stands_in_its_source() -> None:
    """A comment in front of a block names the file. The copy stands in the chapter so that GitHub shows it, too."""
    quotation = re.compile(r"^<!-- from (\S+\.py) -->\n```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
    quoted = [found for page in PAGES for found in quotation.findall(page.read_text())]
    assert len(quoted) >= 4
    assert [code for source, code in quoted if code not in (ROOT / source).read_text()] == []


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub gives to the headings of a page."""
    headings = re.findall(r"(?m)^#+ (.+)$", BLOCK.sub("", page.read_text()))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def broken_links(page: Path) -> Iterator[str]:
    for link in re.findall(r"\]\(([^)\s]+)\)", BLOCK.sub("", page.read_text())):
        name, _, anchor = link.partition("#")
        target = page.parent / name if name else page
        if "://" not in link and not (target.exists() and (not anchor or anchor in anchors(target))):
            yield f"{page.name}: {link}"


def test_every_link_leads_somewhere(tmp_path: Path) -> None:
    assert [link for page in ALL_PAGES for link in broken_links(page)] == []
    (tmp_path / "page.md").write_text("# A `heading`\n[good](#a-heading) [bad](#other) [worse](other.md)")
    assert list(broken_links(tmp_path / "page.md")) == ["page.md: #other", "page.md: other.md"]


def test_the_manuals_table_of_contents_is_complete() -> None:
    contents = ROOT / "docs/contents.md"
    pages = {page.relative_to(contents.parent) for page in contents.parent.rglob("*.md") if page != contents}
    assert [page for page in pages if f"({page})" not in contents.read_text()] == []


def test_no_two_pages_share_a_name() -> None:
    pages = {*(ROOT / "docs").rglob("*.md"), *REFERENCE}
    assert len({page.name for page in pages}) == len(pages)


def test_the_table_of_exit_codes_is_complete() -> None:
    listed = re.findall(r"(?m)^\| (\d+) \|", (ROOT / "docs/results.md").read_text())
    assert list(map(int, listed)) == list(ExitCode)


def test_the_pictures_stay_under_a_megabyte() -> None:
    assert 0 < sum(path.stat().st_size for path in (ROOT / "docs").glob("*.png")) < 1_000_000


def test_there_are_lines_to_try() -> None:
    assert sum(len(list(typed(page.read_text()))) for page in PAGES) > 30


def facts(text: str) -> tuple[set[str], set[str], list[str]]:
    """What a page has in any language: long figures and words of programs, its links, and its blocks of code.

    Comments at the ends of lines are translated, and the two pages link to each other.
    """
    plain = re.sub(r"(?<=\d),(?=\d)", "", text)
    names = {page.name for pair in TRANSLATIONS.items() for page in pair}
    links = set(re.findall(r"\]\(([^)]+)\)", text)) - names
    blocks = [re.sub(r"  +# .*", "", block) for block in BLOCK.findall(text)]
    return {*re.findall(r"\d{3,}|`[^`\n]+`", plain)}, links, blocks


@pytest.mark.parametrize("page", TRANSLATIONS, ids=lambda path: path.name)
def test_a_chinese_page_says_the_same(page: Path) -> None:
    ours = facts(TRANSLATIONS[page].read_text())
    theirs = facts(page.read_text())
    assert theirs == ours
    assert all(len(kind) > 2 for kind in ours)
