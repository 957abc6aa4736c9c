"""Plans with common mistakes, and the messages that their authors get. Both are in tests/golden/plans.

`python -m tests.unit.lab.plan.test_mistaken_plans` writes the messages again. Read them as their readers would.
"""

import shutil
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.plan.mistakes import Mistake, ParsedToml, independent_mistakes, refusal

FOLDER = Path(__file__).parents[3] / "golden" / "plans"
PLANS = sorted(FOLDER.glob("*.toml"))


def answer(path: Path) -> str:
    """Return the output of `lab run --dry-run` in the folder of the plan. The command must fail with exit code 2."""
    result = CliRunner().invoke(main, ["run", "--dry-run", path.name])
    assert result.exit_code == 2
    return result.output


@pytest.mark.slow
@pytest.mark.parametrize("path", PLANS, ids=lambda path: path.stem)
def test_what_an_author_is_told(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """All mistakes at once, each with its file and line."""
    monkeypatch.chdir(FOLDER)
    assert answer(path) == path.with_suffix(".txt").read_text()


def test_there_are_enough_of_them() -> None:
    assert len(PLANS) >= 10


def test_mistakes_of_options_are_not_blamed_on_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An option overrules the line in the file."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(FOLDER / "out-of-bounds.toml", "plan.toml")
    result = CliRunner().invoke(main, ["run", "--dry-run", "plan.toml", "--rate", "-1", "--nemesis", "stop"])
    assert "  options: load.rate = -1: a whole number" in result.output
    assert "  options: stop: unknown fault stop; did you mean pause?" in result.output
    assert "plan.toml:8" not in result.output


def test_what_follows_from_a_mistake_is_none_of_its_own() -> None:
    """A mistake is dropped if it is about a default that replaced an unreadable value, or if its check used a wrong
    value."""
    unread = [Mistake("typed wrongly", ("loda",), meant=("load",))]
    mistakes = [
        Mistake("about a default", ("load", "rate")),
        Mistake("too short", ("time_limit",)),
        Mistake("too late", ("fault", 0, "at"), (("time_limit",),)),
        Mistake("wrong anyhow", ("fault", 0, "kind")),
        Mistake("of no place"),
    ]
    assert [mistake.words for mistake in independent_mistakes(mistakes, unread)] == [
        "too short",
        "wrong anyhow",
        "of no place",
    ]


def test_text_of_a_file_cannot_steer_a_terminal() -> None:
    assert str(refusal([Mistake("a\x1b[2Jb")], ParsedToml("p"))) == "p: a\N{REPLACEMENT CHARACTER}[2Jb"


if __name__ == "__main__":
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(FOLDER)
        for plan_path in PLANS:
            plan_path.with_suffix(".txt").write_text(answer(plan_path))
            click.echo(plan_path.with_suffix(".txt").read_text())
