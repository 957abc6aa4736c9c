"""The command line: every command has a help text, wrong words get the nearest right one, errors their exit codes."""

import contextlib
import errno
import os
import subprocess
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from lab.apps.control.control_socket import newest_cluster
from lab.apps.control.fault_requests import Injection
from lab.cli import background_cluster
from lab.cli.batches.scenario_catalogue import list_text, read_scenarios
from lab.cli.console import COMMAND_SYNONYMS
from lab.cli.doctor import doctor_text
from lab.cli.main import SECTIONS, main
from lab.cli.rechecking import check_history, report_again
from lab.errors import ExitCode, LabBugError, PlanError, SetupError
from lab.hosts.privileges import abilities
from lab.hosts.privileges.userns import NoPrivilegeError
from lab.recording.rundir import RunDir
from lab.show import Plain
from lab.stages.checking.checked_plan import refuse_mistakes
from nodes.commands.admin import mqadmin
from nodes.commands.shutdown import mqshutdown
from tests.partition_matrix import read_matrix
from tools.campaigns.leaks import MachineResources

PLANS = Path(__file__).resolve().parents[4] / "plans"
VISIBLE = [name for name, command in main.commands.items() if not command.hidden and name != "admin"]


@pytest.mark.slow
@pytest.mark.parametrize("name", VISIBLE)
def test_every_command_explains_itself(name: str) -> None:
    """In one sentence at least."""
    found = CliRunner().invoke(main, [name, "--help"])
    assert found.exit_code == 0
    assert found.output.startswith("Usage:")


def options(command: click.Command, path: str) -> Iterator[tuple[str, click.Option]]:
    """All options of a command and of the commands below it."""
    for parameter in command.params:
        if isinstance(parameter, click.Option):
            yield f"{path} {parameter.opts[0]}", parameter
    for name, below in command.commands.items() if isinstance(command, click.Group) else ():
        yield from options(below, f"{path} {name}")


@pytest.mark.parametrize("program", [main, mqadmin, mqshutdown], ids=["lab", "mqadmin", "mqshutdown"])
def test_every_option_is_explained(program: click.Command) -> None:
    """With a sentence behind its name."""
    found = dict(options(program, str(program.name)))
    assert found
    assert [path for path, option in found.items() if not option.help] == []


def test_the_help_names_every_configuration_of_the_scenarios() -> None:
    """And a scenario that has no configuration `sync` is run in its first."""
    scenarios = read_scenarios()
    said = CliRunner().invoke(main, ["scenario", "run", "--help"]).output.replace("\n", " ")
    assert [name for name in scenarios.configurations if f" {name}" not in said] == []
    assert (scenarios.scenario("S7").default, scenarios.scenario("S13").default) == ("sync", "dledger3")


@pytest.mark.parametrize("refused", [False, True])
def test_the_doctor_looks_from_where_runs_look(refused: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Inside the user namespace that a run of this user would have, and with the system's tools; where none is given it
    says so and goes on."""
    seen = []

    def ensure() -> None:
        seen.append("namespace")
        if refused:
            raise NoPrivilegeError("no user namespaces here")

    def doctor_text() -> tuple[ExitCode, str]:
        seen.append(os.environ["PATH"])
        return ExitCode.SETUP_FAILED if refused else ExitCode.VALID, "found"

    monkeypatch.setattr("lab.hosts.privileges.userns.ensure", ensure)
    monkeypatch.setattr("lab.cli.machine_commands.doctor_text", doctor_text)
    monkeypatch.setenv("PATH", "/usr/bin:/sbin")
    found = CliRunner().invoke(main, ["doctor"])
    assert (found.exit_code, seen) == (4 if refused else 0, ["namespace", "/usr/bin:/sbin:/usr/sbin"])
    assert "found" in found.output
    assert ("no user namespaces here" in found.output) is refused


@pytest.mark.parametrize(
    ("lacking", "code", "first", "told"),
    [
        ("loop-ext4", ExitCode.VALID, "This machine can run clusters:", "✗ fault power"),
        ("compiled-nodes", ExitCode.VALID, "This machine can run clusters:", "– compiled nodes"),
        ("nft", ExitCode.SETUP_FAILED, "This machine cannot run clusters:", "✗ lab run, up, try; pytest"),
    ],
)
def test_the_doctor_says_what_users_can_do_and_what_not(
    lacking: str, code: ExitCode, first: str, told: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        abilities, "ability", lambda name: abilities.Ability(name != lacking, "" if name != lacking else "why")
    )
    said, text = doctor_text()
    assert (said, text.splitlines()[0]) == (code, first)
    marked = [(line, below) for line, below in pairwise(text.splitlines()) if not line.startswith("  ✓") and below]
    assert any(line.startswith(f"  {told}") and below.strip() == f"{lacking}: why" for line, below in marked), text


@pytest.mark.parametrize(("proven", "code"), [(True, ExitCode.VALID), (False, ExitCode.UNKNOWN)])
def test_a_fault_by_hand_that_is_not_proven_shows_in_the_exit_code(
    proven: bool, code: ExitCode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A script that hurts and goes on would otherwise take what never happened for done."""
    monkeypatch.setattr(background_cluster, "newest_cluster", RunDir)
    monkeypatch.setattr(background_cluster, "ask", lambda *_: Injection(said="f1 kill:voter: nothing", proven=proven))
    found = CliRunner().invoke(main, ["inject", "kill:voter"])
    assert (found.exit_code, found.output) == (code, "f1 kill:voter: nothing\n")


def test_the_overview_has_every_command_and_cuts_no_words() -> None:
    told = [name for commands in SECTIONS.values() for name in commands]
    assert sorted(told) == sorted(name for name, command in main.commands.items() if not command.hidden)
    lines = CliRunner().invoke(main, ["--help"]).output.splitlines()
    assert not [line for line in lines if "..." in line.replace("[ARGS]...", "") or len(line) > 80]
    assert [words for commands in SECTIONS.values() for words in commands.values() if not any(
        line.endswith(words) for line in lines)] == []  # fmt: skip


@pytest.mark.parametrize("help_option", ["-h", "--help"])
def test_every_group_of_commands_takes_both_words_for_help(help_option: str) -> None:
    """`lab`, and RocketMQ's administration, where -h means help too."""
    for arguments in ([], ["scenario"], ["admin"], ["admin", "topicRoute"]):
        found = CliRunner().invoke(main, [*arguments, help_option])
        assert (found.exit_code, found.output.startswith("Usage:")) == (0, True), arguments


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["rnu"], "did you mean 'run'?"),
        (["start"], "did you mean 'up'?"),
        (["remove"], "known: "),  # not promote, which is only spelt alike
        (["plans"], "did you mean 'new'?"),
        (["scenario", "lst"], "did you mean 'list'?"),
        (["run", "--cliens", "3"], "--clients"),
        (["run", "--rate", "fast"], "not a valid integer"),
        (["run", "plans/none.toml"], "cannot read plan plans/none.toml"),
        (["check", "none.jsonl"], "cannot read history none.jsonl"),
        (["check", "none.jsonl", "--checker", "C99"], "unknown checker 'C99'"),
    ],
)
def test_wrong_words_are_usage_errors(arguments: list[str], says: str) -> None:
    """Exit code 2 and one clear message."""
    found = CliRunner().invoke(main, arguments)
    assert found.exit_code == ExitCode.USAGE
    assert says in found.output


@pytest.mark.parametrize(
    ("words", "options"),
    [(["help"], ["--help"]), (["help", "run"], ["run", "--help"]), (["version"], ["--version"])],
)
def test_help_and_version_are_taken_without_dashes(words: list[str], options: list[str]) -> None:
    """`lab help` asked "did you mean 'heal'?"."""
    said, meant = (CliRunner().invoke(main, one) for one in (words, options))
    assert (said.exit_code, said.output) == (0, meant.output)


def test_commands_that_nobody_calls_are_not_offered() -> None:
    found = CliRunner().invoke(main, ["remove"])
    assert "serve" not in found.output


def test_a_terminal_without_our_signs_gets_others(tmp_path: Path) -> None:
    """LANG=en_US is Latin-1: Chinese names and the lines of tables ended in a traceback."""
    (tmp_path / "plan.toml").write_text('name = "主从"\ntext = "3–5 s"\n', encoding="utf-8")
    found = CliRunner(charset="latin-1").invoke(main, ["run", "--dry-run", str(tmp_path / "plan.toml")])
    assert found.exit_code == 0
    assert found.output.startswith('name = "\\u4e3b\\u4ece"\ntext = "3-5 s"\n')


@pytest.mark.slow
def test_a_closed_output_is_no_bug_of_the_lab(tmp_path: Path) -> None:
    """As some schedulers start programs."""
    words = ["sh", "-c", '"$@" >&- 2>&-', "sh", sys.executable, "-m", "lab", "runs", "--out", str(tmp_path)]
    assert subprocess.run(words, check=False).returncode == 0


def test_what_others_call_a_command_leads_to_one_that_there_is() -> None:
    assert {meant for words in COMMAND_SYNONYMS.values() for meant in words} <= main.commands.keys()
    assert COMMAND_SYNONYMS.keys().isdisjoint(main.commands)


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (PlanError("p"), ExitCode.USAGE),
        (SetupError("s"), ExitCode.SETUP_FAILED),
        (LabBugError("b"), ExitCode.OUR_BUG),
        (ZeroDivisionError("z"), ExitCode.OUR_BUG),
        (PermissionError(errno.EACCES, "Permission denied", "/root/runs"), ExitCode.SETUP_FAILED),
        (KeyboardInterrupt(), ExitCode.UNKNOWN),
    ],
)
def test_errors_have_their_exit_codes(error: BaseException, code: ExitCode, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever raises them; our own bugs ask for a report."""

    def fail() -> str:
        raise error

    monkeypatch.setattr("lab.cli.machine_commands.clean_text", fail)
    found = CliRunner().invoke(main, ["clean"])
    assert found.exit_code == code
    assert ("report" in found.output) == (code is ExitCode.OUR_BUG)


@pytest.mark.parametrize(
    ("trouble", "code", "says"),
    [
        (BrokenPipeError(errno.EPIPE, "Broken pipe"), ExitCode.UNKNOWN, ""),
        (OSError(errno.ENOSPC, "No space left on device"), ExitCode.SETUP_FAILED, "written to stdout: No space left"),
    ],
)
def test_a_verdict_stays_what_it_is_when_nobody_reads_it(
    trouble: OSError, code: ExitCode, says: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`lab check RUN | head` exited with 1, which means invalid."""
    whole = click.echo

    def echo(text: str, *, err: bool = False) -> None:
        if not err:
            raise trouble
        whole(text, err=True)

    monkeypatch.setattr("lab.cli.run_commands.report_again", lambda _, **__: (ExitCode.UNKNOWN, "verdict: unknown"))
    monkeypatch.setattr(click, "echo", echo)
    found = CliRunner().invoke(main, ["report", "run"])
    assert found.exit_code == code
    assert says in found.output


@pytest.mark.slow
def test_help_that_nobody_reads_is_no_verdict() -> None:
    """`lab --help | true` exited with 1, which means invalid."""
    reading, writing = os.pipe()
    os.close(reading)
    try:
        done = subprocess.run([sys.executable, "-m", "lab", "--help"], stdout=writing, check=False)
    finally:
        os.close(writing)
    assert done.returncode == ExitCode.BROKEN_PIPE


def test_a_broken_pipe_of_the_labs_own_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would look like a reader who has gone, and say nothing."""

    def fail() -> str:
        raise BrokenPipeError(errno.EPIPE, "Broken pipe")

    monkeypatch.setattr("lab.cli.machine_commands.clean_text", fail)
    found = CliRunner().invoke(main, ["clean"])
    assert found.exit_code == ExitCode.OUR_BUG
    assert "a pipe inside the lab is broken" in found.output


def test_a_path_without_the_tools_of_a_run_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    """`lab run` ended with a traceback and called it a bug of the lab."""
    monkeypatch.setattr("lab.hosts.privileges.userns.ensure", lambda: None)
    monkeypatch.setattr("lab.cli.console.shutil.which", lambda tool: None if tool == "sh" else f"/bin/{tool}")
    found = CliRunner().invoke(main, ["run"])
    assert found.exit_code == ExitCode.SETUP_FAILED
    assert "PATH leads to no sh" in found.output


def test_a_run_goes_on_when_nobody_reads_its_progress() -> None:
    """`lab run PLAN 2>&1 | head` ended the run, with the exit code of an invalid one."""
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "w", buffering=1) as out:
        Plain(out).line("load begins")
        with contextlib.suppress(BrokenPipeError):  # what is left in its buffer
            out.close()


def test_a_folder_that_was_removed_underfoot_is_no_bug_of_the_lab(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The working folder itself."""
    (tmp_path / "gone").mkdir()
    monkeypatch.chdir(tmp_path / "gone")
    (tmp_path / "gone").rmdir()
    with pytest.raises(SetupError, match="folder in runs: No such file or directory; --out chooses another place"):
        RunDir.create(Path("runs"), "run")


def test_administration_is_mounted() -> None:
    """Under RocketMQ's own names."""
    found = CliRunner().invoke(main, ["admin", "clusterList", "-n", "nonsense"])
    assert found.exit_code == ExitCode.USAGE
    assert "host:port" in found.output


@pytest.mark.slow
def test_scenarios_and_the_matrix_name_their_expected_verdicts() -> None:
    """Each plan exists, each configuration is known, and both halves of the truth are in the table."""
    scenarios = read_scenarios()
    expected = {(found.name, name): verdict for found in scenarios.all for name, verdict in found.verdicts().items()}
    assert all((PLANS / cell.plan).exists() for found in scenarios.all for cell in found.cells.values())
    assert (expected["S7", "async"], expected["S7", "sync"]) == ("invalid", "valid")
    assert "S7" in list_text(scenarios)
    synced = scenarios.plan(scenarios.scenario("S2"), "sync-flush")
    assert (synced.master, synced.broker["flushDiskType"]) == ({"brokerRole": "SYNC_MASTER"}, "SYNC_FLUSH")
    with pytest.raises(PlanError, match="did you mean 'sync'"):
        scenarios.plan(scenarios.scenario("S2"), "synk")
    with pytest.raises(PlanError, match="has no configuration sync"):
        scenarios.plan(scenarios.scenario("S13"), "sync")
    with pytest.raises(PlanError, match="unknown scenario"):
        scenarios.scenario("X1")
    for found in scenarios.all:
        for configuration in found.verdicts():
            plan = scenarios.plan(found, configuration)
            refuse_mistakes(plan)
    five = scenarios.plan(scenarios.scenario("S14"), "dledger5")
    assert (five.cluster.mode, five.cluster.replicas, five.fault[0].kind) == ("dledger", 5, "kill:leader-minority")
    cases = read_matrix(PLANS / "partition-matrix.toml")
    assert len(cases) == len({case.name for case in cases}) == 37
    assert {case.role for case in cases} == {"ASYNC_MASTER", "SYNC_MASTER", "DLedger"}


def test_no_cluster_no_hands(tmp_path: Path) -> None:
    """Playing by hand without a cluster says how to start one."""
    with pytest.raises(PlanError, match="lab up"):
        newest_cluster(tmp_path)


def test_a_folder_that_is_no_run(tmp_path: Path) -> None:
    """Neither judged nor reported."""
    with pytest.raises(PlanError, match="is not a run"):
        report_again(tmp_path)
    with pytest.raises(PlanError, match="is not a run: it has no history"):
        check_history(tmp_path, (), as_json=False)
    with pytest.raises(PlanError, match="cannot read history"):
        check_history(tmp_path / "nothing", (), as_json=False)


def test_what_is_left_behind_is_named() -> None:
    """Only what was not there before."""
    empty = MachineResources(*(frozenset(),) * 6)
    before = MachineResources(frozenset({"other"}), *(frozenset(),) * 5)
    after = MachineResources(frozenset({"other", "new"}), frozenset({"17 python"}), *(frozenset(),) * 4)
    assert before.added_since(empty) == ["namespaces: other"]
    assert after.added_since(before) == ["namespaces: new", "processes: 17 python"]
    assert before.added_since(before) == []


def test_the_list_of_scenarios_says_whose_verdicts_it_shows():
    listed = CliRunner().invoke(main, ["scenario", "list"]).output
    verdicts = [line.strip() for line in listed.splitlines() if line.startswith("      ")]
    assert {line.partition(": ")[0] for line in verdicts} == {"built-in broker", "Apache RocketMQ"}
    assert "Apache's DLedger acknowledges before it syncs" in listed
