"""Runs that lack disk space or memory, or that die, are never valid, and invalid only for what the broker did."""

import shutil
from dataclasses import replace
from types import SimpleNamespace

import msgspec
import pytest

from checkers.checks.soundness.history_sound import is_broken
from checkers.history.builder import build_history, load_history
from checkers.history.files import read_events
from checkers.history.lab_events import SHORTAGE
from checkers.judging.judgement import judge
from checkers.results.verdict import Validity
from lab.errors import SetupError
from lab.show import Collected
from lab.stages.loading import size_watch
from tests.model.answer import answer_about
from tests.model.power_cut import POWER_CUT
from tests.model.virtual_run import recorded_run

LOSSY = replace(POWER_CUT, time_limit_s=40, sends=400)
SOUND = LOSSY.with_settings({"sync": "true"})
PLENTY = 10**12


@pytest.fixture
def shown(monkeypatch):
    show = Collected()
    monkeypatch.setattr("tests.model.virtual_run.Silent", lambda: show)
    return show


def limit_machine(monkeypatch, folder, *, disk=PLENTY, memory=PLENTY):
    """Give the run so many bytes. Its journals use up the disk."""

    def disk_usage(_):
        used = sum(path.stat().st_size for path in folder.glob("latest/*/*.jsonl"))
        return SimpleNamespace(total=disk, used=used, free=disk - used)

    monkeypatch.setattr(size_watch, "MEASURE_EVERY_S", 0)
    monkeypatch.setattr(size_watch, "free_memory_bytes", lambda: memory)
    monkeypatch.setattr(shutil, "disk_usage", disk_usage)


def history_of(scenario, folder):
    run, _ = recorded_run(scenario, folder)
    answer_about(run)
    return run.folder.history


@pytest.mark.parametrize(("resource", "size"), [("disk", 600_000), ("memory", 1_000_000)])
@pytest.mark.parametrize(("scenario", "valid"), [(SOUND, Validity.UNKNOWN), (LOSSY, Validity.INVALID)])
def test_a_shortage_is_announced_and_ends_the_load(tmp_path, monkeypatch, shown, resource, size, scenario, valid):
    limit_machine(monkeypatch, tmp_path, **{resource: size})
    path = history_of(scenario, tmp_path)
    history = load_history(path)
    verdict = judge(path)
    assert [event.value["resource"] for event in history.lab(SHORTAGE)] == [resource]
    assert len(history.sends) < 350
    assert verdict.valid is valid
    assert verdict.record("acknowledged-survive").valid is (Validity.VALID if scenario is SOUND else valid)
    (warning,) = [line for line in shown.take_lines() if line.startswith("warning")]
    assert resource in warning


def test_a_disk_that_is_full_already_fails_the_run(tmp_path, monkeypatch):
    limit_machine(monkeypatch, tmp_path, disk=50_000)
    with pytest.raises(SetupError, match="No space left"):
        recorded_run(SOUND, tmp_path)


@pytest.mark.parametrize(("scenario", "violations"), [(SOUND, 0), (LOSSY, 1)])
def test_a_reused_position_shows_during_the_load_which_goes_on(tmp_path, monkeypatch, shown, scenario, violations):
    limit_machine(monkeypatch, tmp_path)
    path = history_of(scenario, tmp_path)
    beginnings = [line[:9] for line in shown.take_lines() if line.startswith(("violation", "load ends", "warning"))]
    assert beginnings == ["violation"] * violations + ["load ends"]
    assert shown.state.count("VIOLATION") == violations
    assert len(load_history(path).sends) > 350
    assert bool(judge(path)) == (not violations)


def killed_at(events, seconds):
    """Return what a kill of the lab leaves: the clients outlive the nodes, and their last sends fail."""
    kept = [event for event in events if event.time <= seconds * 1e9]
    late_senders = set()
    for event in events[len(kept) :]:
        if event.f == "send" and event.time <= (seconds + 0.5) * 1e9:
            if event.type == "invoke":
                late_senders.add(event.process)
            kind = "fail" if event.type == "ok" and event.process in late_senders else event.type
            kept.append(msgspec.structs.replace(event, index=len(kept), type=kind))
    assert not is_broken(build_history(kept))
    return kept


def test_a_kill_of_the_lab_is_blamed_on_no_fault(tmp_path):
    path = history_of(SOUND, tmp_path)
    events = list(read_events(path))
    *_, power_cut = judge(path).fault_rows
    for seconds in (0.8, 1.5, power_cut.injection[0], 5, power_cut.healing[0], 8, 12, 30):
        verdict = judge(killed_at(events, seconds))
        assert verdict.valid is Validity.UNKNOWN, seconds
        assert "crashed" not in verdict.encode().decode(), seconds
        if seconds >= 8:
            assert verdict.fault_rows[-1].rto | {"cut_short": False} == power_cut.rto, seconds


def test_a_killed_run_counts_reused_offsets_and_not_unread_messages(tmp_path):
    path = history_of(LOSSY, tmp_path)
    verdict = judge(killed_at(list(read_events(path)), 30))
    assert verdict.valid is Validity.INVALID
    assert f"{judge(path).summary.lost} of " in verdict.summary.why[0]


@pytest.mark.parametrize(("before_end_s", "valid"), [(0.5, Validity.UNKNOWN), (5, Validity.INVALID)])
def test_only_an_exit_at_the_end_of_a_broken_off_recording_is_undecided(tmp_path, before_end_s, valid):
    events = killed_at(list(read_events(history_of(SOUND, tmp_path))), 30)
    status = next(event for event in reversed(events) if event.f == "status" and event.time < (30 - before_end_s) * 1e9)
    value = {"node": status.value["node"], "pid": 1, "code": 1, "expected": False}
    events[status.index] = msgspec.structs.replace(status, f="node-exit", value=value)
    assert judge(events).record("processes-healthy").valid is valid
