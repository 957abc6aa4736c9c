"""The times of nodes' log lines are converted to those of the history, by its clock or by the time of day."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from checkers.facts.run_start import start_of
from checkers.node_logs.kinds import LINE_CHARS
from checkers.report.log_lines import SAME_MAX, log_lines
from checkers.report.run_description import describe_run
from tests.unit.checkers.story import Story

BEGAN = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
BEGAN_MS = int(BEGAN.timestamp() * 1000)
CLOCK_NS = 7_000_000_000
STARTED = {"clock_ns": CLOCK_NS, "utc": BEGAN.isoformat(), "command": "lab run demo"}


def logged(folder: Path, **meta: Any) -> dict[str, Any]:
    history = Story(**meta).tell("0>s(a) 0<s(a)@0").drain("[a]").history()
    return log_lines(folder, start_of(history, folder))


def write(folder: Path, name: str, text: str) -> None:
    path = folder / "nodes" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def ours(after_ms: int, **fields: object) -> str:
    line = {"t_ns": CLOCK_NS + after_ms * 1_000_000, "wall_ms": BEGAN_MS + after_ms, "node": "n", **fields}
    return json.dumps(line) + "\n"


def test_lines_of_our_nodes_are_on_the_clock_of_the_history(tmp_path: Path) -> None:
    write(tmp_path, "b/log.jsonl", ours(20, event="role", text="serves") + 'no line\n{"t_ns":1}\n{"t_ns":')
    write(tmp_path, "a/log.jsonl", ours(30, event="joined", peer="x", end=4) + ours(10, event="boot"))
    lines = logged(tmp_path, started=STARTED)
    assert lines["exact"]
    assert [lines["nodes"][node] for node in lines["node"]] == ["a", "b", "a"]
    assert list(zip(lines["time"], lines["text"], strict=True)) == [
        (10_000, "boot"),
        (20_000, "role serves"),
        (30_000, "joined peer=x end=4"),
    ]


def test_a_recording_without_its_clock_takes_that_of_its_folder(tmp_path: Path) -> None:
    folder = tmp_path / "20260102T030405Z-1"
    write(folder, "a/log.jsonl", ours(2000, event="boot"))
    lines = logged(folder)
    assert not lines["exact"]
    assert lines["time"] == [1_500_000]
    assert describe_run(Story().history(), folder).date == "2026-01-02 03:04:05 UTC"


@pytest.mark.parametrize("name", ["run", "99999999T999999Z", "2026"])
def test_without_any_clock_there_are_no_lines(name: str, tmp_path: Path) -> None:
    write(tmp_path / name, "a/log.jsonl", ours(2000, event="boot"))
    assert logged(tmp_path / name)["time"] == []
    assert describe_run(Story().history(), tmp_path / name).date == ""


@pytest.mark.parametrize("hours", [-5, 0, 5.5, 8])
def test_releases_log_in_a_time_zone_of_their_own(hours: float, tmp_path: Path) -> None:
    times = [f"{BEGAN + timedelta(hours=hours, seconds=after):%Y-%m-%d %H:%M:%S}" for after in (4, 9)]
    write(
        tmp_path, "a/home/logs/rocketmqlogs/broker.log",
        f"{times[0]} INFO main - listenPort=10911\n{times[0]} INFO main - boot success\n"
        f"\tat java.lang\n{times[1]} WARN T_1 - gone\n",
    )  # fmt: skip
    lines = logged(tmp_path, started=STARTED)
    assert not lines["exact"]
    assert list(zip(lines["time"], lines["text"], strict=True)) == [
        (4_000_000, "INFO boot success"),
        (9_000_000, "WARN gone"),
    ]


def test_what_a_release_prints_each_second_is_no_news(tmp_path: Path) -> None:
    each = [
        f"{BEGAN + timedelta(seconds=second):%Y-%m-%d %H:%M:%S} INFO T_1 - queue {second} ms" for second in range(60)
    ]
    each[30:30] = [f"{BEGAN + timedelta(seconds=30):%Y-%m-%d %H:%M:%S} INFO T_1 - changes to slave"]
    write(tmp_path, "a/home/logs/rocketmqlogs/broker.log", "\n".join(each))
    assert logged(tmp_path, started=STARTED)["text"] == ["INFO changes to slave"]


def test_what_is_said_over_and_over_is_counted(tmp_path: Path) -> None:
    lines = [ours(number, event="registered", text="x" * 5000) for number in range(SAME_MAX + 7)]
    write(tmp_path, "a/log.jsonl", "".join(lines) + ours(9999, event="stopped"))
    found = logged(tmp_path, started=STARTED)
    assert found["left_out"] == 7
    assert found["text"][-1] == "stopped"
    assert max(map(len, found["text"])) < LINE_CHARS + 40


def test_a_verbose_node_leaves_room_for_the_others_and_for_its_rare_lines(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("checkers.report.log_lines.LINES_MAX", 6)
    write(tmp_path, "a/log.jsonl", ours(1, event="tick") * 20 + ours(2, event="elected"))
    write(tmp_path, "b/stderr", f"[7] {BEGAN + timedelta(seconds=4):%Y/%m/%d %H:%M:%S.%f} [WRN] lost quorum\n")
    lines = logged(tmp_path, started=STARTED)
    assert lines["text"][:3] == ["tick", "tick", "elected"]
    assert "lost quorum" in lines["text"][3]
    assert lines["left_out"] == 18
