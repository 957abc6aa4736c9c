"""Run folders that somebody else prepared: what the lab reads, writes and runs when it is given one."""

import errno
import os
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from checkers.facts.replica_dumps import load_replicas
from checkers.history.builder import load_history
from checkers.node_logs.reading import Start
from checkers.report.log_lines import log_lines
from lab.batch.ci import run_ci
from lab.batch.result_file import ResultFile
from lab.batch.shrinking import FOLDER, shrink
from lab.cli.main import main
from lab.cli.options import consent
from lab.cli.options.consent import ask_for_consent
from lab.cli.options.plan_with_options import tables_to_replay
from lab.errors import ExitCode, PlanError, SetupError
from lab.plan.duration import Duration
from lab.plan.plan import ClusterTable, Load, Monitor, Plan
from lab.plan.planfile import write_plan
from lab.show import Silent
from lab.stages.checking.checked_plan import plan_of_tables
from lab.stages.foreign_programs import render_foreign_programs
from tests.examples import thorough

RECORDINGS = Path(__file__).resolve().parents[3] / "released" / "recordings"
NAMES = ("history.jsonl.zst", "verdict.json", "report.html", "plan.toml", "manifest.json")
LOGGED = '{"t_ns": 1000, "wall_ms": 0, "node": "n", "event": "%s"}\n'


@pytest.fixture
def run(tmp_path, monkeypatch):
    """A run that a colleague handed on, in the current folder's runs, beside a file of somebody else."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "secret").write_text("of somebody else")
    run = tmp_path / "runs" / "shared" / "20260301T120000Z"
    shutil.copytree(RECORDINGS / "invalid", run)
    return run


def lab(*words):
    return CliRunner().invoke(main, [str(word) for word in words])


def test_a_report_is_written_into_the_folder_and_nowhere_else(run):
    secret = run.parents[2] / "secret"
    for name in ("verdict.json", "report.html"):
        (run / name).unlink(missing_ok=True)
        (run / name).symlink_to(secret)
    (run.parents[1] / "index.html").symlink_to(secret)
    assert lab("report", run).exit_code == ExitCode.INVALID
    assert lab("runs").exit_code == ExitCode.VALID
    assert secret.read_text() == "of somebody else"
    for name in ("verdict.json", "report.html"):
        assert not (run / name).is_symlink()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "kind"),
    [
        *((name, "link") for name in NAMES),
        (NAMES[0], "named pipe"),
        *(thorough(name, "named pipe") for name in NAMES[1:]),
    ],
)
def test_no_command_reads_elsewhere_or_waits_for_ever(run, name, kind):
    (run / name).unlink(missing_ok=True)
    if kind == "link":
        (run / name).symlink_to(run.parents[2] / "secret")
    else:
        os.mkfifo(run / name)
    commands = [("runs",), ("compare", run, run), ("check", run), ("show", run), ("report", run)]
    if name in ("verdict.json", "plan.toml"):
        commands[:0] = [("shrink", run), ("bisect", run, "--good", "1.0")]  # which refuse to begin
    for words in commands:
        done = lab(*words)
        assert done.exit_code != ExitCode.OUR_BUG, (words, done.output, done.exc_info)
        assert "of somebody else" not in done.output
    if name == "history.jsonl.zst":
        assert "cannot read history" in lab("check", run).output
        assert "cannot read history" in lab("report", run).output


def test_log_lines_come_from_the_runs_own_nodes(tmp_path):
    """Neither a link to a file nor one to a folder brings others into the page."""
    run = tmp_path / "run"
    other = tmp_path / "other"
    for folder in (run / "nodes" / "own", run / "nodes" / "file", other):
        folder.mkdir(parents=True)
    (run / "nodes" / "own" / "log.jsonl").write_text(LOGGED % "ours")
    (other / "log.jsonl").write_text(LOGGED % "theirs")
    (other / "x-release.log").write_text("2026-01-01 00:00:00 INFO main - theirs\n")
    (run / "nodes" / "file" / "log.jsonl").symlink_to(other / "log.jsonl")
    (run / "nodes" / "folder").symlink_to(other)
    (run / "nodes" / "release").mkdir()
    (run / "nodes" / "release" / "x-release.log").symlink_to(other / "x-release.log")
    (run / "nodes" / "waits").mkdir()
    os.mkfifo(run / "nodes" / "waits" / "x-release.log")
    table = log_lines(run, Start(0, 0))
    assert (table["nodes"], table["text"]) == (["own"], ["ours"])


def test_dumps_of_replicas_come_from_the_runs_own_folder(run):
    """One that lies elsewhere is a dump that could not be read, and never proves that a message is there."""
    history = load_history(run / "history.jsonl.zst")
    replicas = load_replicas(history, run)
    assert replicas.dumps
    assert {dump.problem for dump in replicas.dumps} == {None}
    (run / "replicas").rename(run.parent / "replicas")
    (run / "replicas").symlink_to("../replicas")
    assert all("leads out of" in (dump.problem or "") for dump in load_replicas(history, run).dumps)


def test_the_reports_of_a_pipeline_stay_in_their_folder(run, monkeypatch):
    """Nothing is written or removed behind a link that lay there before."""
    to = run.parents[2] / "lab-ci"
    elsewhere = run.parents[2] / "elsewhere"
    to.mkdir()
    elsewhere.mkdir()
    (elsewhere / "demo.html").write_text("of somebody else")
    (to / "reports").symlink_to(elsewhere)
    with pytest.raises(SetupError, match="leads out of"):
        run_ci([(Path("demo"), Plan(name="demo"))], 1, Path("runs"), to, Silent(), None, {})
    assert (elsewhere / "demo.html").read_text() == "of somebody else"


def test_the_runs_of_a_search_stay_in_the_runs_folder(run):
    (run / FOLDER).symlink_to(run.parents[2])
    with pytest.raises(PlanError, match="leads out of the run's folder"):
        shrink(run, None, None, 1, Duration.seconds(1), Silent())


@pytest.mark.parametrize("make", [os.symlink, os.link, lambda _, path: os.mkfifo(path)])
def test_the_results_of_a_batch_are_written_into_no_file_of_others(run, make):
    secret = run.parents[2] / "secret"
    make(secret, run / "smaller.jsonl")
    with pytest.raises(SetupError, match="cannot write"):
        ResultFile(run / "smaller.jsonl", "search", str, Silent())
    assert secret.read_text() == "of somebody else"


COMMAND = Plan(monitor=Monitor(command="mqadmin 'a\r\x1b[2K' true"))


def test_programs_that_a_plan_brings_are_told():
    """Also where its author would hide them from a terminal."""
    assert render_foreign_programs(Plan()) == []
    assert render_foreign_programs(Plan(monitor=Monitor(command="lab"))) == []
    assert render_foreign_programs(COMMAND) == [
        "the plan runs a command of its own, every 5s: mqadmin 'a\\u000d\\u001b[2K' true"
    ]
    assert render_foreign_programs(COMMAND, watched=False) == []
    release = Plan(
        cluster=ClusterTable(system="rocketmq", version="./release"),
        load=Load(client="java", client_version="/opt/client"),
        monitor=Monitor(webhook="0.0.0.0:9099"),
    )
    assert render_foreign_programs(release) == [
        "the plan accepts alerts from other machines at 0.0.0.0:9099",
        "the plan runs the brokers and name servers in the folder ./release",
        "the plan runs the client in the folder /opt/client",
    ]


@pytest.mark.parametrize(
    ("terminal", "yes", "answer", "asked"),
    [
        (True, False, True, 1),
        (True, False, False, 1),
        (True, True, None, 0),
        (False, True, None, 0),
        (False, False, False, 0),
    ],
)
def test_programs_need_an_answer_on_a_terminal_or_the_option(monkeypatch, terminal, yes, answer, asked):
    questions = []
    monkeypatch.setattr("sys.stdin.isatty", lambda: terminal, raising=False)
    monkeypatch.setattr("sys.stderr.isatty", lambda: terminal, raising=False)
    monkeypatch.setattr(consent.click, "confirm", lambda *words, **_: questions.append(words) or answer)
    if answer is False:
        with pytest.raises(PlanError, match=r"nothing was run.*--yes"):
            ask_for_consent(COMMAND, yes=yes)
    else:
        ask_for_consent(COMMAND, yes=yes)
    ask_for_consent(Plan(), yes=False)
    assert len(questions) == asked


def test_the_plan_that_was_told_is_the_one_that_runs(run):
    (run / "plan.toml").write_text(write_plan(COMMAND))
    for stored in (run, run / "plan.toml"):
        assert plan_of_tables(*tables_to_replay(stored)) == COMMAND
    (run / "plan.toml").rename(run.parent / "plan.toml")
    (run / "plan.toml").symlink_to("../plan.toml")
    with pytest.raises(PlanError, match="leads out of"):
        tables_to_replay(run)


def test_a_small_history_is_not_written_through_a_link_of_its_name(run):
    """`lab check --minimize` chooses the name, and writes into the current folder."""
    golden = Path(__file__).resolve().parents[3] / "golden" / "linearizability" / "register-stale.jsonl"
    Path("register-stale.minimal.jsonl").symlink_to("secret")
    done = lab("check", golden, "--model", "cas-register", "--minimize")
    assert done.exit_code == ExitCode.USAGE, done.output
    assert Path("secret").read_text() == "of somebody else"


MARKS = "open('marker', 'w').close()\n"


@pytest.mark.parametrize("command", [("replay",), ("replay", "--times", "2"), ("shrink",)], ids=" ".join)
@pytest.mark.parametrize(
    "lines",
    [
        'monitor.command = "touch marker"',
        'fault = [{kind = "command", at = "1s", run = ["touch", "marker"]}]',
        'cluster.system = "code.py"',
        'cluster.system = "valkey"\nload.workload = "code.py"',
        'judge.add = ["code.py"]',
        'cluster.system = "valkey"\nbroker.loadmodule = "code.so"',
        'cluster.system = "valkey"\nnemesis.faults = ["roll,set=notification-script=code.sh"]',
        'cluster.system = "kafka"\nclient."plugin.library.paths" = "code.so"',
    ],
)
def test_without_a_terminal_nothing_of_a_stored_plan_runs(run, monkeypatch, command, lines):
    for module in ("run_commands", "shrink"):
        monkeypatch.setattr(f"lab.cli.{module}.enter_namespace", lambda: None)
    (run / "code.py").write_text(MARKS)
    (run / "plan.toml").write_text(f'name = "given"\n{lines}\n')
    done = lab(*command, run)
    assert (done.exit_code, "--yes" in done.output) == (ExitCode.USAGE, True), done.output
    assert not Path("marker").exists()


TAKE_A_PLAN = [
    *(("run",), ("run", "--dry-run"), ("run", "--seeds", "2"), ("up",), ("ci",), ("search",), ("try-system",)),
    *(("assess",), ("audit",), ("new", "mine.toml", "--from"), ("try", "--topic", "t", "--plan")),
]


@pytest.mark.parametrize("command", TAKE_A_PLAN, ids=" ".join)
@pytest.mark.parametrize(
    "lines",
    [
        'cluster.system = "code.py"',
        'monitor.command = "touch marker"',
        'cluster = { system = "valkey", version = "./code.py" }',
        'vary = ["system=code.py,valkey"]',
    ],
)
def test_every_command_asks_for_a_plan_in_a_runs_folder(run, command, lines):
    (run / "code.py").write_text(MARKS)
    (run / "plan.toml").write_text(f'name = "given"\n{lines}\n')
    done = lab(*command, run / "plan.toml", *["true"] * (command[0] == "try"))
    assert (done.exit_code, "add --yes" in done.output) == (ExitCode.USAGE, True), done.output
    assert not Path("marker").exists()


def test_no_parameter_for_a_plan_lacks_the_consent():
    commands = [command for command in main.commands.values() if not command.hidden]
    named = {(one.name, p.name) for one in commands for p in one.params if p.name in ("plan", "plans")}
    assert named <= consent.PLAN_PARAMETERS.items()
    assert all(name in {p.name for p in main.commands[one].params} for one, name in consent.PLAN_PARAMETERS.items())


@pytest.mark.parametrize("name", ["{}/smallest.toml", "{}/smallest", "link.toml"])
def test_a_stored_plan_needs_consent_under_any_name(run, name):
    (run / "smallest.toml").write_text(write_plan(COMMAND))
    Path("link.toml").symlink_to(run / "smallest.toml")
    assert "add --yes" in lab("run", name.format(run), "--dry-run").output
    assert lab("run", name.format(run), "--dry-run", "--yes").exit_code == 0


def test_own_plans_and_stored_ones_without_programs_need_no_consent(run):
    Path("plan.toml").write_text(write_plan(COMMAND))
    Path("verdict.json").touch()
    assert lab("run", "plan.toml", "--dry-run").exit_code == 0
    (run / "plan.toml").write_text(write_plan(Plan()))
    assert lab("run", run / "plan.toml", "--dry-run", "--monitor", "true").exit_code == 0


def test_a_run_is_not_judged_without_its_private_plan(run, monkeypatch):
    """The plan may add a check. Root can read every file, so the refusal is imitated."""
    assert lab("check", run).exit_code != ExitCode.USAGE

    def refuse(path, *_):
        raise PermissionError(errno.EACCES, "Permission denied", str(path))

    monkeypatch.setattr("checkers.history.stored_plan.read_regular", refuse)
    done = lab("check", run)
    assert (done.exit_code, "plan.toml: Permission denied" in done.output) == (ExitCode.USAGE, True), done.output
