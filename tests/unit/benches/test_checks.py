"""The synthetic runs whose judging is measured are legal, and every check has something to judge in them."""

import json
from pathlib import Path

import pytest

from benches import long_recording
from benches.checks import MESSAGES, judge_run, write_run
from checkers.judgement import REQUIRED
from lab.recording.rundir import RunDir


def test_the_run_of_a_master_is_valid(tmp_path: Path) -> None:
    write_run(tmp_path, 5000, is_dledger=False)
    judged = judge_run(tmp_path, 5000, everything=False)
    assert judged.verdicts == dict.fromkeys(MESSAGES, "valid")
    assert judged.events > 10_000


@pytest.mark.slow
def test_the_run_of_a_group_that_elects_is_valid(tmp_path: Path) -> None:
    write_run(tmp_path, 5000, is_dledger=True)
    judged = judge_run(tmp_path, 5000, everything=True)
    assert judged.verdict == "valid", judged.verdicts
    assert {*REQUIRED, "C8", "C9", "C10", "C12", "C15", "C17", "C18"} <= set(judged.verdicts)
    assert judged.records > 3 * 3900


def test_the_lost_message_of_a_recording_in_parts_is_found(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.workloads.draining.PART_MESSAGES", 300)
    folder = RunDir.create(tmp_path, "run")
    lost = long_recording.write_journals(folder, 1000)
    long_recording.judging_cost(folder, lost)
    verdict = json.loads(folder.verdict.read_bytes())
    assert (verdict["verdict"], verdict["lost"]) == ("invalid", 1)
