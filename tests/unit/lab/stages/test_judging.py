"""From a run's folder to its verdict, and the last lines that tell it."""

import dataclasses
import json
from pathlib import Path
from typing import Any

import pytest

import brokerlab
from checkers import write_report
from checkers.results.verdict import Validity
from checkers.safe_files import WriteError
from lab.cli.models.check_model import CheckOptions, check_model
from lab.cli.rechecking import check_history, report_again
from lab.errors import ExitCode, PlanError, SetupError
from lab.hosts.manifest import Owner
from lab.recording.rundir import RunDir
from lab.stages.results.judged_run import judge_run
from lab.stages.results.trusted_code import NO_CODE
from tests.unit.checkers.files import write_lines
from tests.unit.checkers.story import Story


def run(folder: Path, **meta: Any) -> RunDir:
    """A small valid run."""
    folder_of_run = RunDir.create(folder, "small")
    write_lines(folder_of_run.history, Story(**meta).tell("0>s(a) 0<s(a)@0 1>poll 1<poll=[0:a]").drain("[a]").events)
    return folder_of_run


@pytest.mark.parametrize(
    ("removed", "must_be"), [((), Validity.VALID), (("C17",), Validity.VALID), (("C6",), Validity.UNKNOWN)]
)
def test_a_plan_may_remove_what_is_not_required(tmp_path: Path, removed: tuple[str, ...], must_be: Validity) -> None:
    folder = run(tmp_path, seed=7)
    folder.write_plan(f"seed = 7\njudge.remove = {list(removed)}")
    verdict = judge_run(folder.path, NO_CODE)
    assert verdict.valid is must_be, verdict.why
    assert not any(map(verdict.record, removed))


@pytest.mark.parametrize("plan", ["judge.remove = ['C6']", "seed = 7\njudge.remove = 6", "seed = 7\njudge = ["])
def test_a_damaged_plan_or_that_of_another_run_removes_no_check(tmp_path: Path, plan: str) -> None:
    folder = run(tmp_path, seed=7)
    folder.write_plan(plan)
    assert judge_run(folder.path, NO_CODE).record("C6") is not None


def killed(folder: Path, **owner: Any) -> RunDir:
    """What a lab that was killed in its drain leaves, by its manifest's owner."""
    folder_of_run = RunDir.create(folder, "killed")
    folder_of_run.write_plan("seed = 7")
    events = Story().tell("0>s(a) 0<s(a)@0 1>poll 1<poll=[0:a]").events
    for writer, seen in (("lab", events[:1]), ("client-1", events[1:])):
        write_lines(folder_of_run.journal(writer), seen)
    this = dataclasses.asdict(Owner.this_process())
    folder_of_run.manifest.write_text(json.dumps({"owner": {**this, **owner}, "created": []}))
    return folder_of_run


def test_a_killed_run_is_judged_by_its_journals(tmp_path: Path) -> None:
    """What was recorded shows what was lost until then, and can prove nothing of what was kept."""
    folder = killed(tmp_path, start_ticks=1)
    code, text = check_history(folder.path, (), as_json=False)
    assert code is ExitCode.UNKNOWN
    assert "The recording ends before the cluster was read back" in " ".join(text.split())
    assert folder.history.exists()
    size = folder.journal("lab").stat().st_size
    for written, words in ((size, ""), (size + 1, "the recording is damaged")):
        folder.history.unlink()
        folder.written.write_text(json.dumps({"lab": written}))
        if not words:
            assert report_again(folder.path)[0] is ExitCode.UNKNOWN
            continue
        with pytest.raises(SetupError, match=words):
            report_again(folder.path)


@pytest.mark.parametrize(
    ("owner", "words"),
    [
        ({}, "its lab still runs"),
        ({"boot_id": "another"}, "its journals may be incomplete, since the machine went down.*lab replay"),
        ({"no_owner": True}, "the run has not ended yet"),
        ({"start_ticks": "gone"}, "no client recorded an operation.*lab replay"),
    ],
)
def test_a_run_without_a_history_says_how_to_go_on(tmp_path: Path, owner: dict[str, Any], words: str) -> None:
    """Its lab may still be at it; and what a machine lost that went down would be laid to the cluster."""
    folder = killed(tmp_path, **owner)
    if "start_ticks" in owner:  # as after a cluster by hand
        folder.journal("client-1").unlink()
    for judge in (report_again, lambda path: check_history(path, (), as_json=False)):
        with pytest.raises(PlanError, match=words):
            judge(folder.path)


def test_a_report_that_cannot_be_written_is_no_bug_of_the_lab(tmp_path: Path) -> None:
    folder = run(tmp_path)
    folder.verdict.mkdir()
    with pytest.raises(WriteError, match=r"cannot write .*verdict\.json: Is a directory"):
        report_again(folder.path)


def test_a_run_of_another_version_is_judged_without_its_plan(tmp_path: Path) -> None:
    """Keys of its plan may mean nothing here; its history does."""
    folder = run(tmp_path)
    folder.write_plan("colour = 1")
    with pytest.raises(PlanError, match=r"unknown key 'colour'.*if another version wrote it: `lab check"):
        report_again(folder.path)
    assert check_history(folder.path, (), as_json=False)[0] is ExitCode.VALID


@pytest.mark.parametrize("flaws", [(), ("ack-before-quorum",)])
def test_planted_flaws_are_told_whoever_judges_the_run(tmp_path: Path, flaws: tuple[str, ...]) -> None:
    """Not only by the command that planted them: a valid run with a flaw says nothing of a cluster without it."""
    folder = run(tmp_path, flaws=list(flaws))
    for as_json in (False, True):
        code, text = check_history(folder.path, (), as_json=as_json)
        assert code is ExitCode.VALID
        assert ("Flaws are planted (ack-before-quorum)" in " ".join(text.split())) is bool(flaws)


def test_strict_logs_are_unknown_where_the_line_of_the_run_is(tmp_path: Path) -> None:
    folder = run(tmp_path)
    assert brokerlab.check(folder.path, "append-log")
    strict = CheckOptions(model="append-log")
    assert check_model(folder.history, strict, as_json=True)[0] is ExitCode.VALID
    write_lines(folder.history, Story().tell("0>s(a) 0<s(a)@0").events)  # no final read
    for as_json in (False, True):
        assert check_model(folder.history, strict, as_json=as_json)[0] is ExitCode.UNKNOWN
    for given in (folder.path, folder.history, brokerlab.History.read(folder.history, "append-log")):
        assert brokerlab.check(given, "append-log").verdict == "unknown"
        assert write_report(given, "append-log", tmp_path / "page.html").verdict == "unknown"


@pytest.mark.parametrize(("returned", "code"), [("", 0), ("[]", 0), ("['too few']", 1), ("False", 3)])
def test_what_a_check_with_yield_returns_counts(tmp_path: Path, returned: str, code: int) -> None:
    (check := tmp_path / "own.py").write_text(f"def check(rows, faults):\n    yield from ()\n    return {returned}\n")
    assert check_history(run(tmp_path).path, [str(check)], as_json=True)[0] == code
