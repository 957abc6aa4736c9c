"""The moments that faults wait for, as the lab finds them in the nodes' answers and logs."""

import json
import os

import pytest

from lab.hosts.processes.log_tails import LINE_MOST, LOOK_EVERY, LogTails
from lab.stages.tested_cluster.replica_progress import ReplicaProgress
from lab.systems.interface.contract import View
from lab.systems.rocketmq.cluster import RocketMQ
from nemesis.world import Lag
from tests.simulated import SMALL, simulate


def lags(follower_ends, *, incarnations=(1, 1, 1, 1)):
    """Return in which ways a follower lags after its answers at 1, 2, 3 … s, while its leader gains 100 a second."""
    progress = ReplicaProgress()
    for second, (end, incarnation) in enumerate(zip(follower_ends, incarnations, strict=False), 1):
        progress.note("leader", 1, {"g": View("leader", True, True, term=2, end=100 * second)}, second)
        progress.note("deposed", 1, {"g": View("deposed", True, True, term=1, end=9999)}, second)
        if end is not None:
            progress.note("follower", incarnation, {"g": View("follower", False, True, end=end)}, second)
    return [lag.value for lag in Lag if progress.lag_of("follower", lag, len(follower_ends), 0)]


@pytest.mark.parametrize(
    ("ends", "expected"),
    [
        ([90, 190, 290, 390], []),
        ([90, 90, 90, 90], ["behind"]),
        ([90, None, None, None], ["behind"]),
        ([90, None, 90, 150], ["behind", "catching-up"]),
        ([90, None, 90, 350], ["catching-up"]),
        ([90, None, 90, 400], []),
        ([90, None, 0, 90], ["behind"]),
    ],
)
def test_a_follower_is_behind_or_catching_up(ends, expected):
    assert lags(ends) == expected


def test_a_follower_that_tells_nothing_during_an_election_is_not_behind():
    progress = ReplicaProgress()
    progress.note("leader", 1, {"g": View("leader", True, True, end=100)}, 1)
    progress.note("follower", 1, {"g": View("follower", False, True, "leader", end=100)}, 1)
    progress.note("follower", 1, {"g": View("follower", False, True, "", amount=0)}, 3)
    assert not progress.lag_of("follower", Lag.BEHIND, 3, 0)


def test_what_a_restart_finds_on_the_disk_is_no_catch_up():
    assert lags([90, None, 90, 150], incarnations=(1, 1, 1, 2)) == ["behind"]


def test_logs_are_followed_through_rotation_and_truncation(tmp_path):
    log = tmp_path / "a.log"
    log.write_bytes(b"old\n")
    tails = LogTails(tmp_path, ["*.log"])

    def lines():
        return [line for _ in range(2 * LOOK_EVERY) for line in tails.fresh()]

    with log.open("ab", buffering=0) as file:
        file.write(b"one\ntw")
        assert lines() == [b"one"]
        file.write(b"o\n")
    log.rename(tmp_path / "a.1.log")
    log.write_bytes(b"three\n")
    assert lines() == [b"two", b"three"]
    log.write_bytes(b"4\n")
    assert lines() == [b"4"]
    (tmp_path / "link.log").symlink_to(__file__)
    os.mkfifo(tmp_path / "pipe.log")
    (tmp_path / "long.log").write_bytes(b"x" * 3_000_000 + b"\n")
    assert [len(line) < LINE_MOST + (1 << 20) for line in lines()] == [True]
    tails.close()


@pytest.mark.slow
def test_faults_wait_for_the_states_of_a_running_cluster(tmp_path, monkeypatch):
    """Without the election logs, as on every other system."""
    monkeypatch.setattr(RocketMQ, "feed", lambda self: None)
    faults = [
        {"id": "down", "kind": "kill:leader", "at": "1s", "for": "5s"},
        {"id": "elected", "kind": "clock:that-node,step=1s,when=elected", "at": "500ms", "for": "1s"},
        {"id": "log", "kind": "clock:that-node,step=1s,when=log:raft-elected*term", "at": "500ms", "for": "1s"},
        {"id": "behind", "kind": "line:that-node,way=in,rate=0.5mbit,when=behind", "at": "500ms", "for": "6s"},
        {"id": "catching-up", "kind": "kill:that-node,when=catching-up", "at": "500ms", "for": "1s"},
    ]
    load = {**SMALL.get("load", {}), "message_bytes": 4000}
    result = simulate({**SMALL, "load": load, "time_limit": "14s", "fault": faults}, tmp_path)
    records = map(json.loads, (result.folder.path / "faults.jsonl").read_text().splitlines())
    injected = {record["id"]: record for record in records if record["action"] == "inject"}
    assert [record["evidence"] for record in injected.values() if record["verified"] is not True] == []
    assert injected["behind"]["targets"] == injected["catching-up"]["targets"] == injected["down"]["targets"]
    assert injected["elected"]["targets"] == injected["log"]["targets"] != injected["down"]["targets"]
    begun_s = {name: (record["t_begun"] - injected["down"]["t_begun"]) / 1e9 for name, record in injected.items()}
    assert 0 < begun_s["log"] <= begun_s["elected"] < begun_s["behind"] < 5 < begun_s["catching-up"]
