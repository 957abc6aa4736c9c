"""`lab new`: the new plan runs as it is, and with everything that it offers as comments. Existing files are never
overwritten."""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.plan_keys import Key, plan_keys
from lab.plan.plan_template import new_plan
from lab.plan.shipped_plans import SHIPPED
from lab.stages.checking.options import RunOptions

OFF = re.compile(r"(?m)^#(?=[\[a-z])")  # what a user would take away


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_a_new_plan_is_possible_and_says_whom_it_hits(folder: Path) -> None:
    result = CliRunner().invoke(main, ["new", "mine.toml"])
    assert (result.exit_code, result.output) == (0, "wrote mine.toml; run it: lab run mine.toml\n")
    plan = plan_of(Path("mine.toml"), RunOptions())
    assert (plan.name, plan.fault[0].kind, plan.fault[0].target) == ("mine", "kill", "leader")


def test_everything_that_it_offers_is_possible(folder: Path) -> None:
    """All offered keys are used at the same time, after removing the # before them."""
    text = OFF.sub("", new_plan("p", "p"))
    (folder / "p.toml").write_text(text)
    plan = plan_of(Path("p.toml"), RunOptions())
    assert [step.target for step in plan.fault] == ["leader", "isolate-leader"]
    assert (plan.seed, plan.load.consume, plan.broker) == (7, "push", {"flushDiskType": "ASYNC_FLUSH"})


def test_every_key_can_be_had() -> None:
    tables = tomllib.loads(OFF.sub("", new_plan("p", "p", every_key=True)))
    written = {(table, key) for table, keys in tables.items() if isinstance(keys, dict) for key in keys}
    written |= {("fault", key) for key in tables["fault"][0]} | {("", key) for key in tables}
    left = {key.path for key in plan_keys() if (key.table, key.name) not in written}
    assert left == {"role", "master", "slave", "namesrv", "proxy", "nodes", "versions", "origins", "caveats"}


@pytest.mark.slow
@pytest.mark.parametrize("key", plan_keys(), ids=lambda key: key.path)
def test_the_example_of_a_key_is_a_value_of_it(key: Key) -> None:
    """It also differs from the default, since it would show nothing otherwise."""
    value = {key.name: key.example}
    fault = {"kind": "kill", "at": "3s", **value}
    _, mistakes = plan_from_tables(value if not key.table else {key.table: [fault] if key.table == "fault" else value})
    assert mistakes == []
    assert not key.words or key.example in key.words
    assert str(key.example) != str(key.default)


def test_a_file_that_is_there_stays(folder: Path) -> None:
    (folder / "mine.toml").write_text("precious")
    result = CliRunner().invoke(main, ["new", "mine.toml"])
    assert (result.exit_code, (folder / "mine.toml").read_text()) == (2, "precious")
    assert "mine.toml exists already and is not empty" in result.output


def test_a_copy_of_a_shipped_plan(folder: Path) -> None:
    assert CliRunner().invoke(main, ["new", "plans/mine.toml", "--from", "demo"]).exit_code == 0
    assert (folder / "plans" / "mine.toml").read_text() == (SHIPPED / "demo.toml").read_text()
    wrong = CliRunner().invoke(main, ["new", "other.toml", "--from", "dmeo"])
    assert "no shipped plan is called dmeo; did you mean 'demo'?" in wrong.output
    assert not (folder / "other.toml").exists()


@pytest.mark.parametrize(
    ("stem", "name"), [("my plan!", "my-plan"), ("latest", "mine"), ("计划", "计划"), ("...", "mine")]
)
def test_the_name_of_the_file_names_the_runs(stem: str, name: str) -> None:
    assert tomllib.loads(new_plan("p", stem))["name"] == name


@pytest.mark.slow
def test_shipped_plans_are_listed() -> None:
    result = CliRunner().invoke(main, ["new", "--list"])
    assert result.exit_code == 0
    assert "\ndemo\n    Three name servers" in result.output


def test_a_dry_run_needs_no_rights(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It prints a plan file that gives the same plan, and the times of the faults."""

    def refuse() -> None:
        raise AssertionError("no rights are needed")

    monkeypatch.setattr("lab.cli.run_commands.enter_namespace", refuse)
    result = CliRunner().invoke(main, ["run", "--dry-run", "demo", "--seed", "3"])
    assert result.exit_code == 0
    assert "#       4s to 8s     partition:isolate-leader (f1)\n" in result.output
    (folder / "whole.toml").write_text(result.output)
    assert plan_of(Path("whole.toml"), RunOptions()) == plan_of(Path("demo"), RunOptions(seed=3))
    assert [*folder.iterdir()] == [folder / "whole.toml"]


def test_a_dry_run_without_a_seed_draws_one(folder: Path) -> None:
    """It prints the seed, so that the run can use it."""
    output = CliRunner().invoke(main, ["run", "--dry-run", "soak"]).output
    (seed,) = re.findall(r"--seed (\d+) keeps it", output)
    again = CliRunner().invoke(main, ["run", "--dry-run", "soak", "--seed", seed]).output
    assert output.startswith(again.rstrip("\n"))


@pytest.mark.slow
def test_a_full_disk_leaves_no_half_of_a_plan(tmp_path: Path) -> None:
    """Otherwise the next attempt would fail because the file exists."""
    command = [
        "sh",
        "-c",
        'ulimit -f 0; exec "$@"',
        "sh",
        sys.executable,
        "-m",
        "lab",
        "new",
        str(tmp_path / "mine.toml"),
    ]
    process = subprocess.run(command, check=False, capture_output=True, text=True)
    assert (process.returncode, "cannot write" in process.stderr) == (4, True)
    assert list(tmp_path.iterdir()) == []
