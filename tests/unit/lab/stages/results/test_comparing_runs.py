"""Two stored runs beside each other: what differs in their settings, and what came of them."""

import json
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from checkers.history.builder import build_history
from checkers.judging.judgement import judge
from lab.cli.main import main
from lab.errors import ExitCode
from lab.recording.rundir import RunDir
from lab.stages.results.comparison import compare
from lab.stages.results.settings import differences
from tests.batch_results import comparison_text
from tests.unit.checkers.files import write_lines
from tests.unit.checkers.outage_stories import CUT_THEN_LOST, history_of

RECORDINGS = Path(__file__).resolve().parents[4] / "released" / "recordings"


def lab(*words: str) -> Result:
    return CliRunner().invoke(main, words)


@pytest.fixture
def runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Runs of release 0.1.0, in the folder `runs` of the current folder."""
    monkeypatch.chdir(tmp_path)
    shutil.copytree(RECORDINGS, "runs")
    return Path("runs")


def test_what_differs_is_told_and_nothing_else(runs: Path) -> None:
    found = lab("compare", "invalid", "unknown", "--json")
    assert found.exit_code == ExitCode.VALID, found.output
    value = json.loads(found.stdout)
    assert value["settings"] == {
        "flaws": ["drop-acked", ""],
        "lever_flaws": ["", "no-pause"],
        "workload": ["queue", "log"],
    }
    figures = value["figures"]
    assert {name: figures[name] for name in ("verdict", "acknowledged", "lost", "undecided")} == {
        "verdict": ["invalid", "unknown"],
        "acknowledged": [504, 362],
        "lost": [2, 0],
        "undecided": [0, 0],
    }
    assert figures["acknowledged-survive"] == ["invalid", "valid"]
    assert figures["f1_rto_s"][0] == [0.0, 0.247]
    assert "positions-go-forward" not in figures
    assert [run["folder"] for run in value["runs"]] == [
        str((runs / name).absolute()) for name in ("invalid", "unknown")
    ]


def test_a_plan_of_an_older_release_has_todays_defaults() -> None:
    """It was written without the keys that came later, and ran as their defaults say."""
    assert differences({"cluster": {"lever": "nft"}, "seed": 1}, {"load": {"queues": 4}, "seed": 1}) == {}
    assert differences({"master": {"brokerRole": "ASYNC_MASTER"}}, {"broker": {"brokerRole": "SYNC_MASTER"}}) == {
        "brokerRole": ("ASYNC_MASTER", "SYNC_MASTER")
    }


@pytest.mark.slow
def test_a_run_beside_itself_differs_in_nothing(runs: Path) -> None:
    text = comparison_text(compare(runs / "valid", runs / "valid"))
    assert "the same settings and the same seed" in text


@pytest.mark.slow
def test_what_a_run_lacks_is_told_and_hides_nothing_of_the_other(runs: Path) -> None:
    (runs / "unknown" / "verdict.json").write_text("{")
    (runs / "valid" / "plan.toml").unlink()
    found = compare(runs / "unknown", runs / "valid")
    assert [figure.values for figure in found.figures if figure.key in ("verdict", "lost")] == [
        (None, "valid"),
        (None, 0),
    ]
    assert len(found.notes) == 2
    assert all(note in comparison_text(found) for note in found.notes)


@pytest.mark.slow
def test_values_on_a_narrow_screen_stay_in_their_columns(runs: Path) -> None:
    found = compare(runs / "valid", runs / "invalid")
    wide = comparison_text(found)
    narrow = comparison_text(found, 70)
    assert max(map(len, narrow.splitlines())) <= 70 < max(map(len, wide.splitlines()))
    assert sorted(wide.split()) == sorted(narrow.split())


@pytest.mark.slow
def test_the_page_keeps_users_text_as_text_and_replaces_no_page_of_others(runs: Path) -> None:
    plan = runs / "valid" / "plan.toml"
    plan.write_text(plan.read_text().replace('topic = "lab"', 'topic = "<img src=x>"'))
    (runs / "valid" / "report.html").write_text("")
    Path("sub").mkdir()
    assert lab("compare", "valid", "invalid", "--page", "sub/two.html").exit_code == ExitCode.VALID
    page = Path("sub/two.html").read_text()
    assert "&lt;img src=x&gt;" in page
    assert "<img" not in page
    assert 'href="./../runs/valid/report.html"' in page
    assert lab("compare", "valid", "invalid", "--page", "sub/two.html").exit_code == ExitCode.VALID
    Path("mine.html").write_text("my own")
    assert lab("compare", "valid", "invalid", "--page", "mine.html").exit_code == ExitCode.USAGE
    assert Path("mine.html").read_text() == "my own"
    assert lab("compare", "valid", "invalid", "--page", "nowhere/two.html").exit_code == ExitCode.SETUP_FAILED


@pytest.mark.slow
def test_without_names_the_latest_run_is_beside_the_one_before_it(runs: Path) -> None:
    shutil.copytree(runs / "valid", runs / "demo" / "20260301T120000Z")
    shutil.copytree(runs / "valid", runs / "demo" / "20260301T120001Z")
    for name in ("valid", "invalid", "unknown"):
        shutil.rmtree(runs / name)
    names = [run["name"] for run in json.loads(lab("compare", "--json").stdout)["runs"]]
    assert names == ["demo/20260301T120000Z", "demo/20260301T120001Z"]
    shutil.rmtree(runs / names[0])
    alone = lab("compare")
    assert alone.exit_code == ExitCode.USAGE
    assert "only one run" in alone.output


@pytest.mark.slow
def test_a_time_away_that_a_release_told_too_short_is_corrected(runs: Path) -> None:
    """It took FLUSH_SLAVE_TIMEOUT for service. Lists say what is proven, and a comparison judges again."""
    events = history_of(*CUT_THEN_LOST)
    value = json.loads(judge(build_history(events)).encode())
    stored = value | {"rto_s": [3.9, 4.0], "faults": [{"id": "lost", "rto": {"state": "recovered", "rto": [3.9, 4.0]}}]}
    for record in stored["records"]:
        record["version"] = 1
    for name in ("old", "lost"):
        folder = RunDir(runs / name)
        folder.path.mkdir()
        folder.write_plan('name = "old"\n')
        write_lines(folder.history, events)
        folder.verdict.write_text(json.dumps(stored))
    RunDir(runs / "lost").history.unlink()
    listed = {run["name"]: run["rto_s"] for run in json.loads(lab("runs", "--json").stdout)}
    assert listed["old"] == listed["lost"] == [3.9, None]
    assert listed["invalid"][1] is not None, "there all answers were SEND_OK, and the figure was right"
    compared = json.loads(lab("compare", "lost", "old", "--json").stdout)
    assert compared["figures"]["rto_s"] == [[3.9, None], value["rto_s"]]
    assert value["rto_s"][0] > 10
    assert ["lost was judged" in note for note in compared["notes"]] == [True]
