"""A shrunk plan has only what its failure needs, and runs in any folder."""

import shutil
import time
import tomllib
from pathlib import Path

import pytest

from lab.batch.drawn_settings import key_sets, with_values_of
from lab.batch.portable_plans import portable_text, store_portable
from lab.batch.rounded_times import rounder
from lab.batch.same_failure import Ending
from lab.batch.shrinking import Shrinking
from lab.cli.options.plan_with_options import plan_of, tables_to_replay, tables_to_run
from lab.plan.planfile import build_plan, write_plan
from lab.stages.checking.checked_plan import check_plan
from lab.stages.checking.options import RunOptions

KILL = {"id": "f7", "kind": "kill:leader", "at": "6170078835ns", "for": "2340000001ns"}
PAUSE = {"id": "f9", "kind": "pause:one", "at": "8820000001ns", "for": "310ms"}
CHECK = "def check(rows, faults): return []\n"


def times(plan):
    return [(str(step.at), str(step.lasting)) for step in plan.fault]


def as_stored(tables):
    """Return the plan as a run stores it, with all keys."""
    stored = tomllib.loads(write_plan(check_plan(build_plan(tables, "test")).plan))
    return build_plan(stored | {"versions": {}}, "stored")


def test_only_the_keys_that_differ_are_written():
    plan = as_stored({"seed": 3, "cluster": {"mode": "dledger"}, "load": {"rate": 30}, "fault": [KILL]})
    assert tomllib.loads(portable_text(plan, Path(), ())) == {
        "seed": 3,
        "cluster": {"mode": "dledger"},
        "load": {"rate": 30},
        "fault": [KILL],
    }


def test_a_default_stays_if_a_run_would_choose_another_value():
    chained = {"kind": "pause:one", "after": "f7", "for": "1s"}
    plan = as_stored(
        {
            "cluster": {"mode": "dledger", "spares": 0},
            "load": {"queues": 64, "poll_pause": "100ms"},
            "fault": [KILL, chained],
        }
    )
    tables = tomllib.loads(portable_text(plan, Path(), ()))
    assert (tables["load"]["poll_pause"], tables["fault"]) == ("100ms", [KILL, chained])


@pytest.fixture
def plan_with_check(tmp_path):
    (tmp_path / "mine.py").write_text(CHECK)
    (tmp_path / "plan.toml").write_text('judge.add = ["mine.py"]')
    return plan_of(tmp_path / "plan.toml", RunOptions())


def test_the_plan_and_the_copies_of_its_files_work_in_another_folder(tmp_path, plan_with_check):
    store_portable(tmp_path / "out/small.toml", plan_with_check)
    moved = shutil.move(tmp_path / "out", tmp_path / "elsewhere")
    assert "/" not in (moved / "small.toml").read_text()
    assert check_plan(plan_of(moved / "small.toml", RunOptions())).plan.files == (str(moved / "mine.py"),)


def test_another_file_of_the_same_name_is_neither_replaced_nor_used(tmp_path, plan_with_check):
    (tmp_path / "out").mkdir()
    (other := tmp_path / "out/mine.py").write_text("other")
    store_portable(tmp_path / "out/small.toml", plan_with_check)
    (used,) = plan_of(tmp_path / "out/small.toml", RunOptions()).files
    assert (other.read_text(), Path(used).read_text()) == ("other", CHECK)


@pytest.mark.parametrize("is_absolute", [True, False])
def test_a_build_is_named_relative_to_the_plan_and_found_from_any_folder(tmp_path, monkeypatch, is_absolute):
    (build := tmp_path / "builds/mine").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    path = str(build) if is_absolute else "builds/mine"
    tables = {
        "cluster": {"system": "rocketmq", "version": path},
        "load": {"client": "java", "client_version": path},
        "fault": [
            {"kind": f"roll,version={path}", "at": "1s"},
            {"kind": "roll", "at": "9s", "options": {"version": path}},
        ],
    }
    store_portable(file := tmp_path / "runs/one/small.toml", build_plan(tables, "test"))
    assert file.read_text().count("../../builds/mine") == 4
    monkeypatch.chdir(build.parent)
    for read, _ in (tables_to_run(file, RunOptions()), tables_to_replay(file)):
        assert str(read).count("./mine") == 4
        assert ".." not in str(read)


class NeedsShortPause:
    """Runs that fail if the last fault lasts for less than half a second."""

    def endings(self, plan):
        return [Ending.FAILS if plan.fault[-1].lasting.s < 0.5 else Ending.PASSES] * 4

    def make(self, plans):
        raise AssertionError("all endings are known")


def test_times_are_rounded_as_far_as_the_plan_still_fails():
    search = Shrinking(NeedsShortPause(), tries=3, deadline=time.monotonic() + 600, smaller_plans=lambda _: ())
    assert times(search.smallest(build_plan({"fault": [KILL, PAUSE]}, "test"))) == [("6s", "3s"), ("8800ms", "300ms")]


def test_a_fault_that_another_waits_for_is_never_shortened():
    plan = build_plan({"fault": [KILL, PAUSE | {"after": "f7", "at": "20ms"}]}, "test")
    assert times(next(rounder(plan))) == [("7s", "3s"), ("1s", "1s")]


def test_only_drawn_settings_are_taken_back():
    own = {"broker": {"flushDiskType": "SYNC_FLUSH"}, "load": {"rate": 30}}
    drawn = {
        "broker": own["broker"] | {"flushIntervalCommitLog": 50},
        "load": own["load"] | {"queues": 2, "clients": 4},
        "cluster": {"promote_by": "switch"},
        "drain": {"consume_within": "60s"},
    }
    base, plan = build_plan(own, "base"), build_plan(drawn, "variant")
    plainest = with_values_of(base, next(key_sets(plan, base)), plan)
    assert plainest == build_plan(own | {"load": {"rate": 30, "clients": 4}, "cluster": drawn["cluster"]}, "expected")
