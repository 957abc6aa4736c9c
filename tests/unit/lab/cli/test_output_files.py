"""No option writes over a file of the user, and each can write its own output again."""

import ast
import contextlib
import io
import os
import re
import resource
import shutil
import subprocess
import sys
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options.output_options import RUN_REPORT, OutputFile, WritingCommand
from lab.cli.suite_commands import suite
from lab.errors import SetupError
from lab.recording.rundir import RunDir
from nodes.commands.admin import _write_body, mqadmin
from nodes.output_files import Output, refuse_overwriting

ROOT = Path(__file__).resolve().parents[4]
GOLDEN = ROOT / "tests" / "golden" / "linearizability"
AUDIT = ("audit", "conf", "--version", "5.3.3")
STALE = ("check", "stale.jsonl", "--model", "cas-register")
LEGAL = ("check", "legal.jsonl", "--model", "register")
WRITERS = [
    (*AUDIT, "--sarif"),
    (*AUDIT, "--patch"),
    (*AUDIT, "--save"),
    (*STALE, "--report"),
    (*STALE, "--picture"),
    (*LEGAL, "--emit-linearization"),
]
each_writer = pytest.mark.parametrize("words", WRITERS, ids=lambda words: words[-1])

READ = {
    *("assess sources", "audit source", "audit baseline", "audit-log sent", "audit-log seen", "bisect folder"),
    *("check history", "check checkers", "check fields", "ci plans", "export run", "monitor config", "new system"),
    *("replay folder", "report folder", "report model", "report check_files", "run plan", "run checkers"),
    *("search plan", "serve folder", "serve plan", "show model", "show check_files", "shrink folder", "try plan"),
    *("up plan", "run files", "run workload", "up workload", "try-system system", "try-system workload"),
}
"""The parameters whose files are only read."""
GUARDED_BY_THEIR_COMMAND = {"audit to", "ci to", "defects to", "new file", "queryMsgById body_file"}
FOLDER_OF_RUNS = "out"


def lab(*words):
    return CliRunner().invoke(main, [str(word) for word in words], catch_exceptions=False)


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert lab("new", "--example", "rocketmq", "conf").exit_code == 0
    shutil.copy(GOLDEN / "register-stale.jsonl", "stale.jsonl")
    events = (
        f'{{"process": 0, "type": "{kind}", "f": "{f}", "value": 1}}\n'
        for f in ("write", "read")
        for kind in ("invoke", "ok")
    )
    Path("legal.jsonl").write_text("".join(events))


def assert_refused(words, kept):
    before = Path(kept).read_bytes()
    done = lab(*words)
    assert (done.exit_code, "choose another name" in done.output) == (2, True), done.output
    assert Path(kept).read_bytes() == before


def parameters(command):
    yield from ((command, parameter) for parameter in command.params)
    if isinstance(command, click.Group):
        for inner in command.commands.values():
            yield from parameters(inner)


def test_every_parameter_that_names_a_file_is_guarded_or_only_reads():
    """A new option that writes needs the type OutputFile, and its command the class WritingCommand."""
    unknown = set()
    for command, parameter in (*parameters(main), *parameters(mqadmin)):
        if isinstance(parameter.type, OutputFile):
            assert isinstance(command, WritingCommand), command.name
        elif isinstance(parameter.type, click.Path | click.File) or "FILE" in (parameter.metavar or ""):
            unknown |= set() if parameter.name == FOLDER_OF_RUNS else {f"{command.name} {parameter.name}"}
    assert unknown <= READ | GUARDED_BY_THEIR_COMMAND


@pytest.mark.parametrize(
    "words",
    [*WRITERS, ("export", "none", "--to"), ("shrink", "none", "--to"), ("compare", "a", "b", "--page"), ("new",)],
    ids=lambda words: f"{words[0]} {words[-1]}",
)
def test_another_file_stays(words):
    """The commands without a run show that the refusal comes before any work."""
    Path("notes.csv").write_text("name = 'mine'\n")
    assert_refused((*words, "notes.csv"), "notes.csv")


@pytest.mark.parametrize(
    ("words", "name"),
    [
        (("ci", "demo", "--simulated"), "summary.md"),
        (("ci", "demo", "--simulated"), "junit.xml"),
        (("defects", "--system", "nats", "--offline"), "junit.xml"),
        (("audit", "conf", "--prove"), "report.md"),
    ],
)
def test_another_file_in_a_folder_of_results_stays(words, name):
    Path(name).write_text("mine\n")
    assert_refused((*words, "--to", "."), name)


def test_a_page_with_the_name_of_a_plan_stays():
    Path("reports").mkdir()
    Path("reports/demo.html").write_text("<!doctype html>\n<p>mine\n")
    assert_refused(("ci", "demo", "--simulated", "--to", "."), "reports/demo.html")


@pytest.mark.parametrize("name", ["suite.md", "suite.html", "suite.jsonl", "drills.md", "drills.html", "drills.json"])
def test_another_file_in_the_folder_of_a_suite_stays(name):
    Path(name).write_text("| mine |\n")
    assert_refused(("suite", *["--drills"] * name.startswith("drills"), "--simulated", "--out", "."), name)


def test_a_file_with_the_name_of_the_link_to_the_latest_run_stays():
    Path("latest").write_text("1.2.3\n")
    with pytest.raises(SetupError, match="is not a link to a run"):
        RunDir.create(Path(), "demo")
    assert Path("latest").read_text() == "1.2.3\n"


@pytest.mark.parametrize("words", [("--drills", "--only", "slave-down"), ("--only", "S1,sync")], ids=" ".join)
def test_a_suite_recognizes_its_own_files(words):
    subprocess.run([sys.executable, "-m", "lab", "suite", *words, "--simulated"], check=True)
    outputs = suite.outputs({"of_drills": "--drills" in words, "out": Path("runs")})
    assert all(output.path.stat().st_size for output in outputs)
    refuse_overwriting(outputs)
    refuse_overwriting([Output("--to", next(Path("runs").glob("*/*/report.html")), RUN_REPORT)])


@each_writer
def test_an_option_writes_an_empty_file_its_own_output_a_device_and_a_pipe(words):
    Path("output").touch()
    code = lab(*words[:-1]).exit_code
    assert [lab(*words, name).exit_code for name in ("output", "output", os.devnull)] == [code] * 3
    os.mkfifo("pipe")
    with Path("copy").open("wb") as copy, subprocess.Popen(["cat", "pipe"], stdout=copy):
        lab(*words, "pipe")
    assert Path("copy").read_bytes()[:20] == Path("output").read_bytes()[:20] != b""


@each_writer
def test_the_output_of_another_option_stays(words):
    other = WRITERS[WRITERS.index(words) - 1]
    lab(*other, "output")
    assert_refused((*words, "output"), "output")


@contextlib.contextmanager
def full_disk():
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (5, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def assert_kept_on_a_full_disk(words, name):
    """The earlier file stays, nothing else appears, and the result is printed."""
    first_line = lab(*words).stdout.partition("\n")[0]
    before = Path(name).read_bytes(), sorted(os.listdir(Path(name).parent))
    with full_disk():
        done = lab(*words)
    assert (done.exit_code, done.stdout.partition("\n")[0]) == (4, first_line), done.output
    assert re.search(f"cannot write .*{name}: File too large", done.stderr)
    assert (Path(name).read_bytes(), sorted(os.listdir(Path(name).parent))) == before
    return done


@each_writer
def test_a_failed_write_keeps_the_earlier_output_and_the_verdict(words):
    assert " output\n" not in assert_kept_on_a_full_disk((*words, "output"), "output").stdout
    with full_disk():
        assert lab(*words, "new").exit_code == 4
    assert not Path("new").exists()


def test_the_exit_code_stays_if_the_message_cannot_be_written_either():
    with open("/dev/full", "wb") as full:
        command = [sys.executable, "-m", "lab", *STALE, "--report", "/dev/full"]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=full, check=False)
    assert (done.returncode, done.stdout[:7]) == (4, b"invalid")


def test_a_failed_write_keeps_a_minimal_history():
    assert "stale.minimal" not in assert_kept_on_a_full_disk((*STALE, "--minimize"), "stale.minimal.jsonl").stdout


def test_a_failed_write_keeps_the_outputs_of_a_stored_run():
    run = ("run", "--simulated", "--nemesis", "kill:follower", "--time-limit", "10s", "--rate", "10", "--seed", "1")
    subprocess.run([sys.executable, "-m", "lab", *run], check=False)
    assert_kept_on_a_full_disk(("export", "--to", "rows.csv"), "rows.csv")
    assert_kept_on_a_full_disk(("compare", "latest", "latest", "--page", "page.html"), "page.html")
    assert_kept_on_a_full_disk(("report", "latest"), os.path.relpath(os.path.realpath("runs/latest/verdict.json")))


@each_writer
def test_an_option_writes_through_a_link_and_keeps_the_mode(words):
    Path("file").touch(0o600)
    Path("link").symlink_to("file")
    for _ in range(2):
        lab(*words, "link")
        assert (Path("link").is_symlink(), Path("file").stat().st_mode & 0o777) == (True, 0o600)
        assert Path("file").read_bytes()


WRITES_RESULTS = (
    *("brokerlab", "checkers", "lab/advice", "lab/batch", "lab/cli", "lab/monitor", "lab/plan", "lab/stages/results"),
)
OTHER_WRITERS = {
    "checkers/safe_files.py": "replace_file itself",
    "checkers/log_comparison/": "copies of logs in a temporary folder",
    "lab/advice/audit/baseline/revisions.py": "a git revision in a temporary folder",
    "lab/batch/ci.py": "appends to the summary of GitHub's job",
    "lab/batch/fork_server.py": "stderr of a run's process",
    "lab/batch/process.py": "the arguments and stderr of a run's process",
    "lab/batch/result_file.py": "a journal, which is appended to",
    "lab/batch/run_priority.py": "the priority of a session, in /proc",
    "lab/cli/options/as_root.py": "passes variables to sudo",
    "lab/cli/run_process.py": "passes a result to the parent process",
}


def is_write(call):
    name = getattr(call.func, "attr", getattr(call.func, "id", ""))
    if name not in ("open", "fdopen"):
        owner = getattr(getattr(call.func, "value", None), "id", "")
        return bool(
            re.fullmatch(r".*\.write_(text|bytes)|os\.(replace|rename)|shutil\.(copy.*|move)", f"{owner}.{name}")
        )
    arguments = " ".join(map(ast.unparse, (*call.args, *call.keywords)))
    return "os.devnull" not in arguments and bool(
        re.search(r"'([wax][bt+]*|rb?\+b?)'|O_(CREAT|WRONLY|RDWR)", arguments)
    )


def writes(source):
    return any(is_write(node) for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))


def test_only_replace_file_writes_results():
    """Use `checkers.safe_files.replace_file`, so that a full disk leaves no half file."""
    paths = (path for folder in WRITES_RESULTS for path in (ROOT / folder).rglob("*.py"))
    names = {str(path.relative_to(ROOT)) for path in paths if writes(path.read_text())}
    assert {name for name in names if not name.startswith(tuple(OTHER_WRITERS))} == set()


@pytest.mark.parametrize(
    "source",
    [
        *("(to / 'a').write_text(text)", "open(to, 'w')", "to.open(mode='a' if more else 'wb')", "shutil.copy(a, b)"),
        *("os.open(to, os.O_WRONLY)", "os.replace(a, b)"),
    ],
)
def test_each_way_to_write_is_noticed(source):
    assert writes(source)
    assert not writes("open(path, 'rb').read().replace('w', 'a')")


def test_standard_output_may_be_appended_to_a_file():
    Path("log").write_text("before\n")
    with Path("log").open("a") as log:
        subprocess.run([sys.executable, "-m", "lab", *AUDIT, "--sarif", "/dev/stdout"], stdout=log, check=False)
    assert Path("log").read_text().startswith('before\n{\n "$schema"')


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_an_input_in_the_format_of_the_option_stays_under_every_name(link):
    lab(*AUDIT, "--save", "saved.toml")
    link("saved.toml", "other.toml")
    assert_refused(("audit", "saved.toml", "--save", "other.toml"), "saved.toml")
    assert_refused((*AUDIT, "--baseline", "saved.toml", "--save", "other.toml"), "saved.toml")


def test_an_output_may_lie_in_the_audited_folder():
    codes = {lab(*AUDIT, "--sarif", "conf/a.sarif", "--save", "conf/saved.toml").exit_code for _ in range(2)}
    assert codes == {lab(*AUDIT).exit_code}


def test_an_empty_file_that_the_audit_reads_stays():
    lab("new", "--example", "nats", "nats")
    server = next(Path("nats").glob("*.conf"))
    server.write_text(f'{server.read_text()}\ninclude "local.conf"\n')
    Path("nats/local.conf").touch()
    assert_refused(("audit", "nats", "--sarif", "nats/local.conf"), "nats/local.conf")


def test_two_options_cannot_write_one_file():
    assert lab(*AUDIT, "--sarif", "one", "--save", "conf/../one").exit_code == 2
    assert not Path("one").exists()


def test_minimize_replaces_only_its_own_history():
    assert [lab(*STALE, "--minimize").exit_code for _ in range(2)] == [1, 1]
    Path("stale.minimal.jsonl").write_text("mine\n")
    assert_refused((*STALE, "--minimize"), "stale.minimal.jsonl")


def test_the_body_of_a_message_replaces_only_itself():
    for _ in range(2):
        _write_body(Path("body"), b"a.c")
    with pytest.raises(click.UsageError):
        _write_body(Path("body"), b"a.")
    assert Path("body").read_bytes() == b"a.c"
    with full_disk(), contextlib.redirect_stderr(io.StringIO()), pytest.raises(SystemExit, match="4"):
        _write_body(Path("other"), b"a long body")
    assert not Path("other").exists()


def test_a_server_appends_its_log_to_no_other_file():
    Path("namesrv.conf").write_text("listenPort=0\n")
    command = [sys.executable, "-m", "nodes", "namesrv", "-c", "namesrv.conf", "--log", "namesrv.conf"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, "is not a log of events" in done.stderr) == (2, True), done.stderr
