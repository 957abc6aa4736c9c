"""Stored runs are found, listed and named, whatever state their folders are in."""

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import unquote_to_bytes

import pytest
from click.testing import CliRunner, Result
from hypothesis import given
from hypothesis import strategies as st

from checkers.judging.judgement import judge
from lab.batch.suite_cells import render_outcome
from lab.cli.main import main
from lab.errors import ExitCode, PlanError
from lab.hosts.manifest import Owner
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import write_plan
from lab.plan.shipped_plans import SHIPPED
from lab.plan.toml_reader import read_source
from lab.recording.rundir import RunDir
from lab.stages.results import browser, index_page, listing
from lab.stages.results.comparison import compare
from lab.stages.results.html_pages import document_page
from lab.stages.results.index_page import write_index
from lab.stages.results.listing import list_runs
from lab.stages.results.outcome import decode_outcome
from lab.stages.results.run_folders import find_run, require_run, run_folders
from lab.stages.results.settings import changed_settings, settings_text
from lab.stages.results.text_tables import table
from tests.unit.lab.judged_outcomes import interrupted_run

RECORDINGS = Path(__file__).resolve().parents[4] / "released" / "recordings"
KEYS = st.sampled_from(
    ["name", "seed", "cluster", "load", "mode", "system", "broker", "fault", "nemesis", "faults", "flaws"]
)
BEGAN = datetime(2026, 3, 1, 12, tzinfo=UTC)


def stored(runs: Path, plan: str, minute: int = 0, verdict: str | None = "valid", recording: str = "valid") -> RunDir:
    """A run of release 0.1.0 under another plan's name; ``verdict`` None: it was never judged."""
    folder = RunDir.create(runs, plan, BEGAN + timedelta(minutes=minute))
    source = (RECORDINGS / recording / "plan.toml").read_text()
    folder.write_plan(source.replace('name = "run"', f'name = "{plan}"'))
    if verdict is not None:
        value = json.loads((RECORDINGS / recording / "verdict.json").read_bytes())
        folder.verdict.write_text(json.dumps({**value, "valid": verdict}))
        folder.report.write_text("<!doctype html>")
    return folder


def lab(*words: str) -> Result:
    return CliRunner().invoke(main, words)


@pytest.fixture
def runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder `runs` of the current folder."""
    monkeypatch.chdir(tmp_path)
    return Path("runs")


def test_runs_of_the_first_release_are_listed_as_they_lie(tmp_path: Path) -> None:
    """Their folder holds the runs directly, and their verdicts have no summary."""
    shutil.copytree(RECORDINGS, tmp_path / "runs")
    found = {run.name: run for run in list_runs(tmp_path / "runs")}
    assert {
        name: (run.word, run.outcome.passed, run.outcome.acknowledged, run.outcome.lost) for name, run in found.items()
    } == {
        "valid": ("valid", True, 496, 0),
        "invalid": ("invalid", False, 504, 2),
        "unknown": ("unknown", False, 362, 0),
    }
    assert found["invalid"].changed["flaws"] == "drop-acked"


def test_every_state_has_its_word_and_none_ends_the_list(runs: Path) -> None:
    """Newest first; a list that stops at one damaged file would hide all others."""
    stored(runs, "whole", 9)
    stored(runs, "half-written", 8).verdict.write_text('{"valid": "valid", "why": [')
    stored(runs, "other-shape", 7).verdict.write_text('{"valid": ["valid"]}')
    stored(runs, "planless", 6).plan.write_bytes(b"name = \xff")
    alive = stored(runs, "alive", 5, None)
    dead = stored(runs, "killed", 4, None)
    alive.manifest.write_text(json.dumps({"owner": vars_of(Owner.this_process())}))
    dead.manifest.write_text(json.dumps({"owner": {**vars_of(Owner.this_process()), "start_ticks": 1}}))
    stored(runs, "recorded", 3, None).history.write_bytes(b"")
    RunDir.create(runs, "empty", BEGAN)
    assert [(run.plan, run.word) for run in list_runs(runs)] == [
        ("whole", "valid"),
        ("half-written", "damaged"),
        ("other-shape", "damaged"),
        ("planless", "valid"),
        ("alive", "running"),
        ("killed", "interrupted"),
        ("recorded", "not judged"),
        ("empty", "interrupted"),
    ]
    assert lab("runs").exit_code == ExitCode.VALID


def vars_of(owner: Owner) -> dict[str, object]:
    return {name: getattr(owner, name) for name in owner.__slots__}


@pytest.mark.parametrize(("verdict", "word"), [("invalid", "invalid"), ("unknown", "interrupted")])
def test_a_judged_run_that_was_interrupted_says_so(runs: Path, verdict: str, word: str) -> None:
    stored(runs, "short", 0, verdict).verdict.write_bytes(judge(interrupted_run(verdict).events).encode())
    assert [(run.state, run.outcome.verdict, run.word) for run in list_runs(runs)] == [("interrupted", verdict, word)]


CUT_SHORT = {"checker": "C0", "reasons": ["the run was cut short: what its plan had still to do was not seen"]}


@pytest.mark.parametrize(
    ("verdict", "interrupted"),
    [
        ({"valid": "unknown", "why": ["the run was interrupted; what there was until then is judged"]}, True),
        ({"verdict": "unknown", "why": ["The run was interrupted. One that runs to its end decides."]}, True),
        ({"verdict": "invalid", "records": [CUT_SHORT]}, True),
        ({"verdict": "invalid", "why": ["1 of 3 acknowledged messages is lost."]}, False),
        ({"verdict": "unknown", "why": ["The run was interrupted."], "interrupted": False}, False),
    ],
)
def test_only_a_verdict_of_an_earlier_release_is_interrupted_by_its_sentences(verdict: dict, interrupted: bool) -> None:
    assert decode_outcome(json.dumps(verdict).encode()).interrupted is interrupted


def test_a_verdict_of_an_earlier_release_has_its_undecided_checks() -> None:
    verdict = {"verdict": "invalid", "why": ["history-sound, latency and delivery could not be decided."]}
    assert decode_outcome(json.dumps(verdict).encode()).undecided_checks == ("history-sound", "latency", "delivery")


def test_what_is_remembered_is_as_good_as_what_is_read(runs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Rows are read again when one of their files changes, or what is remembered is damaged; and only then."""
    first = stored(runs, "a")
    second = stored(runs, "b")
    before = list_runs(runs)
    read: list[str] = []
    real = listing._read_row
    monkeypatch.setattr(listing, "_read_row", lambda folder, marks: read.append(folder.name) or real(folder, marks))
    assert list_runs(runs) == before
    assert read == []
    second.verdict.write_text('{"valid": "invalid"}')
    assert [run.outcome.verdict for run in list_runs(runs)] == ["invalid", "valid"]
    assert read == [second.path.relative_to(runs.absolute()).as_posix()]
    shutil.rmtree(first.path)
    (runs / listing.CACHE).write_bytes(b"{}")
    assert [run.outcome.verdict for run in list_runs(runs)] == ["invalid"]


def test_a_run_is_found_by_any_of_its_names(runs: Path) -> None:
    """And a cluster by hand, which nobody judges, is never the latest run."""
    old = stored(runs, "demo", 1)
    new = stored(runs, "demo", 2)
    other = stored(runs, "other", 3)
    twin = stored(runs, "demo", 2)
    RunDir.create(runs, "up", BEGAN + timedelta(minutes=9)).write_plan("")
    names = {
        "latest": other,
        "previous": twin,
        "demo": twin,
        f"demo/{old.path.name}": old,
        f"demo/{new.path.name}/": new,
        other.path.name: other,
        str(old.path): old,
        "runs/demo": twin,
    }
    assert {name: require_run(name, runs).path.resolve() for name in names} == {n: run.path for n, run in names.items()}
    assert len(run_folders(runs)) == 4
    assert find_run("dem", runs) is None
    with pytest.raises(PlanError, match="did you mean 'demo'"):
        require_run("dmo", runs)
    with pytest.raises(PlanError, match="there are no runs in nowhere"):
        require_run("latest", Path("nowhere"))


def test_a_trial_that_was_killed_is_listed(runs: Path) -> None:
    trial = RunDir.create(runs, "up", BEGAN)
    trial.write_plan("")
    assert list_runs(runs) == []
    (trial.programs / "shop-1").mkdir()
    assert [run.state for run in list_runs(runs)] == [listing.INTERRUPTED]
    trial.manifest.write_text(json.dumps({"owner": asdict(Owner.this_process())}))
    assert list_runs(runs) == []


def test_a_plan_that_has_not_run_is_not_repeated(runs: Path) -> None:
    """There is a plan of this name, and nobody asked to run it for the first time."""
    stored(runs, "other")
    said = lab("replay", "demo")
    assert said.exit_code == ExitCode.USAGE
    assert "no run is called demo" in said.output


@pytest.mark.parametrize("command", ["replay", "shrink"])
def test_what_is_no_run_is_neither_repeated_nor_judged(command: str, runs: Path) -> None:
    """`lab shrink nosuch` sent its user to `lab report nosuch`, and `lab replay FOLDER` to `lab new`."""
    stored(runs, "demo")
    Path("empty").mkdir()
    for word, says in {"dmeo": "no run is called dmeo; did you mean 'demo'?", "empty": "empty is not a run"}.items():
        said = lab(command, word)
        assert said.exit_code == ExitCode.USAGE
        assert says in said.output


def test_commands_that_are_told_can_be_copied(runs: Path) -> None:
    """A folder's name may have blanks."""
    folder = RunDir.create(Path("night shift"), "demo", BEGAN)
    folder.write_plan('name = "demo"\n')
    path = f"'{folder.path}'"
    assert f"lab report {path}" in lab("shrink", str(folder.path)).output
    assert f"lab replay {path}" in lab("show", str(folder.path)).output


@pytest.mark.slow
def test_the_page_of_a_run_stands_for_it(runs: Path) -> None:
    """It is what people have open, and copy the path of."""
    folder = stored(runs, "demo")
    shutil.copytree(RECORDINGS / "valid", folder.path, dirs_exist_ok=True)
    for file in (folder.report, folder.verdict):
        assert require_run(str(file), runs).path == folder.path
        found = lab("check", str(file), "--json")
        assert found.exit_code == ExitCode.VALID, found.output


@pytest.mark.slow
def test_commands_take_runs_by_name(runs: Path) -> None:
    """A path that is there means itself."""
    folder = stored(runs, "demo")
    shutil.copytree(RECORDINGS / "valid", folder.path, dirs_exist_ok=True)
    RunDir.create(runs, "up").write_plan("")  # `runs/latest` leads there now
    for words in (["check"], ["check", "demo"], ["report", f"demo/{folder.path.name}"]):
        found = lab(*words, "--json")
        assert found.exit_code == ExitCode.VALID, found.output
        assert json.loads(found.stdout)["folder"] == str(folder.path)
    Path("demo").write_text("")
    assert lab("check", "demo").exit_code == ExitCode.USAGE


@pytest.mark.parametrize("name", ["cut-destroy-promote", "demo", "soak", "rocketmq/controller"])
def test_a_run_of_a_shipped_plan_tells_only_what_was_changed(name: str) -> None:
    """As the run writes its plan down: whole, with a seed and versions. A seed that nobody chose is no change."""
    tables = dict(read_source(SHIPPED / f"{name}.toml").tables)

    def ran(**more: Any) -> dict[str, str]:
        plan, mistakes = plan_from_tables({**tables, "versions": {"python": "3"}, **more})
        assert mistakes == []
        return changed_settings(tomllib.loads(write_plan(plan)))

    assert ran(seed=tables.get("seed", 12345)) == {}
    assert ran(seed=tables.get("seed", 1), judge={**tables.get("judge", {}), "expect": "unknown"}) == {}
    assert ran(seed=99) == ({"seed": "99"} if "seed" in tables else {})
    assert ran(seed=tables.get("seed", 1), master={"brokerRole": "ASYNC_MASTER"})["brokerRole"] == "ASYNC_MASTER"


def test_what_a_run_lacks_of_its_plan_is_told() -> None:
    """A setting that was taken out again changes a run as much as one that was added."""
    tables = dict(read_source(SHIPPED / "cut-destroy-promote.toml").tables)
    plan, _ = plan_from_tables({**tables, "broker": {}, "fault": []})
    assert settings_text(changed_settings(tomllib.loads(write_plan(plan)))) == "no slaveTimeout, no faults"


def test_the_value_of_a_cell_comes_before_the_settings_that_it_lacks() -> None:
    changed = {"brokerRole": "", "faults": "kill:leader", "mode": "dledger"}
    assert settings_text(changed) == "mode=dledger, faults=kill:leader, no brokerRole"


TOML = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=9),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=9) | KEYS, inner, max_size=4),
    max_leaves=8,
)


@pytest.mark.slow
@given(st.dictionaries(KEYS, TOML, max_size=6))
def test_whatever_a_plan_holds_its_run_is_listed(tables: dict[str, Any]) -> None:
    assert all(isinstance(value, str) for value in changed_settings(tables).values())


def test_folders_of_others_are_told_and_never_taken_for_runs(runs: Path) -> None:
    stored(runs, "demo")
    for name in ("notes/old", "demo/pictures", "up/20260301T120000Z", ".hidden"):
        (runs / name).mkdir(parents=True)
    found = lab("runs", "--json")
    assert [run["plan"] for run in json.loads(found.stdout)] == ["demo"]
    assert "these folders contain no run: runs/demo/pictures, runs/notes\n" in found.stderr
    for command in ("open", "check"):
        said = lab(command, "runs/notes")
        assert said.exit_code == ExitCode.USAGE
        assert "runs/notes is not a run" in said.output


def test_the_index_links_reports_and_keeps_names_as_text(runs: Path) -> None:
    """A folder's name may hold markup, blanks, and bytes that are no letters."""
    folder = stored(runs, "demo")
    for name in ("<img src=x>&", "50% #1?", os.fsdecode(b"\xff")):
        shutil.copytree(folder.path, runs / name)
    assert len(write_index(runs)) == 4
    page = (runs / "index.html").read_text()
    assert "<img" not in page
    links = re.findall(r'href="([^"#]+)"', page)
    assert len(links) == 4
    for link in links:
        assert (os.fsencode(runs) + b"/" + unquote_to_bytes(link)).endswith(b"/report.html")
        assert os.path.isfile(os.fsencode(runs) + b"/" + unquote_to_bytes(link))
    assert lab("runs").exit_code == lab("runs", "--json").exit_code == ExitCode.VALID


def test_runs_that_end_at_once_are_all_in_the_index(runs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """One that ends after another has looked, and before that one writes, is written by whoever writes last."""
    stored(runs, "first")
    real = index_page.replace_file
    late = []

    def slowly(path: Path, content: bytes) -> None:
        if not late:
            late.append(stored(runs, "second"))
            write_index(runs)
        real(path, content)

    monkeypatch.setattr(index_page, "replace_file", slowly)
    assert [run.plan for run in write_index(runs)] == ["second", "first"]
    assert "second/" in (runs / "index.html").read_text()


def test_the_index_lists_each_kind_of_result_by_its_title_also_without_runs(tmp_path: Path) -> None:
    pages = ("suite.html", "drills.html", "search/plan-1/20270101T000000Z/index.html", "assess-conf/assessment.html")
    (tmp_path / "assess-conf").mkdir()
    (tmp_path / "assess-conf" / "assessment.jsonl").touch()
    (tmp_path / "assess-conf" / ".headline.json").write_text('{"verdict": "invalid", "text": "It loses."}')
    for number, name in enumerate(pages):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(document_page(f"<{number}>", []))
    write_index(tmp_path)
    index = (tmp_path / "index.html").read_text()
    assert set(re.findall(r'href="./(.*?)">&lt;(\d)&gt;<', index)) == set(zip(pages, "0123", strict=True))
    assert "It loses." in index


def test_a_folder_that_takes_no_page_is_listed_all_the_same(runs: Path) -> None:
    """Nor is a page replaced that the lab did not write."""
    stored(runs, "demo")
    (runs / "index.html").mkdir()
    (runs / listing.CACHE).mkdir()
    before = sorted(os.listdir(runs))
    assert len(write_index(runs)) == 1
    assert sorted(os.listdir(runs)) == before
    (runs / "index.html").rmdir()
    (runs / "index.html").write_text("my own")
    write_index(runs)
    assert (runs / "index.html").read_text() == "my own"
    assert write_index(Path("nowhere")) == []
    assert not Path("nowhere").exists()


def test_a_pipe_gets_short_lines_unless_it_asks_for_all(runs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COLUMNS", raising=False)
    monkeypatch.setattr("lab.stages.results.text_tables.settings_text", lambda _: "x" * 300)
    stored(runs, "demo")
    short, whole = (lab("runs", *options).stdout.splitlines() for options in ([], ["--all"]))
    assert (len(short), len(short[1]) < 160, whole[1].endswith("x" * 300)) == (2, True, True)


def test_a_narrow_screen_gets_everything(runs: Path) -> None:
    """What was changed goes below its run where it does not fit beside it."""
    stored(runs, "demo", recording="invalid")
    found = list_runs(runs)
    now = BEGAN + timedelta(minutes=5)
    wide = table(found, now)
    narrow = table(found, now, width=80)
    assert len(wide.splitlines()) == 2
    assert max(map(len, narrow.splitlines())) <= 80
    assert wide.split() == narrow.split()
    assert "5 min ago  valid       2" in wide


@pytest.mark.parametrize(
    ("uid", "environment", "why"),
    [
        (0, {"DISPLAY": ":0", "BROWSER": "firefox"}, "not started as root"),
        (1000, {}, "no graphical display"),
        (1000, {"WAYLAND_DISPLAY": "wayland-0"}, ""),
    ],
)
def test_a_browser_is_started_only_where_its_window_can_be_seen(
    uid: int, environment: dict[str, str], why: str, runs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the page's path is told, and why."""
    folder = stored(runs, "demo")
    opened = []
    monkeypatch.setattr(browser.os, "geteuid", lambda: uid)
    monkeypatch.setattr(browser.os, "environ", environment)
    monkeypatch.setattr(browser.webbrowser, "open", lambda url: opened.append(url) or True)
    text = browser.show_report(folder)
    assert text.splitlines()[0] == str(folder.report)
    assert (why in text) if why else text == str(folder.report)
    assert opened == ([] if why else [folder.report.as_uri()])
    folder.report.unlink()
    with pytest.raises(PlanError, match="lab report "):
        browser.show_report(folder)


def test_a_user_without_a_name_gets_a_command_for_ssh(tmp_path, monkeypatch):
    folder = stored(tmp_path, "demo")
    monkeypatch.setattr("pwd.getpwuid", {}.__getitem__)
    monkeypatch.setattr(browser.os, "environ", {"SSH_CONNECTION": "192.0.2.1 50000 192.0.2.7 22"})
    assert browser.show_report(folder).splitlines()[-1].split()[:2] == ["ssh", "192.0.2.7"]


def test_over_ssh_the_printed_command_shows_the_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The command is run, with scripts in the place of ssh and the browser."""
    folder = stored(tmp_path / "Bob's $runs; here", "demo")
    for name, script in (("ssh", 'echo "$1 $2 $3"; sh -c "$4"'), ("browser", 'cat "${1#file://}"')):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{Path(sys.executable).parent}:{os.defpath}", "BROWSER": "browser"}
    with monkeypatch.context() as patch:
        patch.setattr(browser.os, "environ", {"SSH_CONNECTION": "192.0.2.1 50000 192.0.2.7 2222", "SUDO_USER": "bob"})
        command = browser.show_report(folder).splitlines()[-1]
    shown = subprocess.run(["sh", "-c", command], cwd=tmp_path, env=environment, capture_output=True, check=True)
    assert shown.stdout.startswith(b"-p 2222 bob@192.0.2.7\n" + folder.report.read_bytes())


@pytest.mark.parametrize("is_limited", [True, False])
def test_a_listed_downtime_says_if_it_is_partial_or_the_machine_was_disturbed(runs, is_limited):
    down = {"affected": "groups" if is_limited else "topic", "span": [1, 26], "silence": [1, 2], "groups": ["<b>"]}
    remark = {"kind": "machine", "text": "Stalled.", "figures": ["downtime" if is_limited else "rate"]}
    fault = {"rto": {"rto": [25, 25], "down": down}}
    verdict = {"verdict": "valid", "rto_s": [25, 25], "faults": [fault], "remarks": [remark]}
    stored(runs, "pairs").verdict.write_text(json.dumps(verdict))
    for _ in ("read", "cached"):
        text, page = lab("runs").output, (runs / "index.html").read_text()
        assert {"25.0 s * (partial)" in text, "25.0 s *" in page, "only &lt;b&gt;" in page} == {is_limited}
        assert {"* The machine" in text, "* The machine" in page} == {is_limited}


@pytest.mark.parametrize(("affected", "text"), [("groups", "25.0 s (partial)"), ("topic", "25.0 s")])
def test_suites_and_comparisons_mark_a_partial_downtime(runs, affected, text):
    down = {"affected": affected, "span": [1, 26], "silence": [1, 2], "groups": ["b"]}
    fault = {"id": "f1", "rto": {"rto": [25, 25], "down": down}}
    folder = stored(runs, "pairs")
    folder.verdict.write_text(json.dumps({"verdict": "valid", "rto_s": [25, 25], "faults": [fault]}))
    compared = compare(folder.path, folder.path)
    assert [one.cells for one in compared.figures if one.key.endswith("rto_s")] == [(text, text)] * 2
    assert render_outcome(compared.runs[0].outcome) == f"valid, down {text}"
