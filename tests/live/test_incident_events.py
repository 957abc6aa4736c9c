"""A quick restart, a frozen follower, and a slow or full disk each harm one real configuration and not another."""

import pytest

from tests.live.assessments import assessed
from tests.live.judged import lab
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live("private-mounts", "loop-ext4", "fuse"), pytest.mark.thorough]

VERSIONS = {"valkey": "9.1.0", "nats": "2.12.1"}


def row_with(folder, system, event, *settings):
    server_or_skip(system, VERSIONS[system])
    options = ["--system", system, "--version", VERSIONS[system], *(f"--set={setting}" for setting in settings)]
    (row,) = assessed(folder, *options, "--only", event, "--no-advice")[1]["rows"]
    assert not row["against_forecast"]
    return row


@pytest.mark.parametrize(("setting", "result"), [("appendonly=no", "loss"), ("appendfsync=always", "promised")])
def test_a_master_that_is_restarted_at_once_needs_its_append_only_file(tmp_path, setting, result):
    row = row_with(tmp_path, "valkey", "bounce-leader", setting, "wait=2")
    assert row["result"] == result, row


@pytest.mark.parametrize(("replicas", "stalls"), [(2, True), (1, False)])
def test_a_frozen_replica_stops_a_master_that_needs_both_when_its_lag_is_noticed(tmp_path, replicas, stalls):
    row = row_with(tmp_path, "valkey", "pause-follower", f"min-replicas-to-write={replicas}")
    assert (row["verdict"], "producers" in row["waited_for_healing"]) == ("valid", stalls), row


@pytest.mark.parametrize(("interval", "stalls"), [("always", True), ("2m", False)])
def test_a_slow_disk_stops_a_stream_that_syncs_each_message(tmp_path, interval, stalls):
    row = row_with(tmp_path, "nats", "slow-disk", f"sync_interval={interval}")
    assert (row["verdict"], row["producers_down_s"][0] > 5) == ("valid", stalls), row


@pytest.mark.parametrize(("stops", "stalls"), [("yes", True), ("no", False)])
def test_a_full_disk_meets_the_next_snapshot(tmp_path, stops, stalls):
    settings = ("appendonly=no", "save=900 1", f"stop-writes-on-bgsave-error={stops}")
    row = row_with(tmp_path, "valkey", "disk-full", *settings)
    assert (row["verdict"], row["producers_down_s"][0] > 1) == ("valid", stalls), row


def test_a_server_that_refuses_a_zeroed_tail_is_reported_with_its_fatal_line(tmp_path):
    server_or_skip("valkey", VERSIONS["valkey"])
    judged = lab(tmp_path, "run", "valkey-damaged-tail")
    assert judged.code == 1
    assert "Bad file format reading the append only file" in " ".join(judged.out.split())
