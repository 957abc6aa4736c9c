"""Whole runs, from plan to verdict: what must be valid is, what must be invalid is, and the unproven is unknown."""

import shlex
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.examples import thorough
from tests.live.judged import LIGHT, ROOT, SIMULATED, Judged, lab, lab_in_this_process, simulated_and_real

pytestmark = pytest.mark.live

THREE_FAULTS = """
name = "three-faults"
time_limit = "12s"
seed = 3
[cluster]
groups = 3
replicas = 1
namesrvs = 1
[[fault]]
id = "cut"
kind = "partition:isolate:broker-a-0"
at = "2s"
for = "2s"
[[fault]]
id = "paused"
kind = "pause:broker-c-0"
at = "5s"
for = "2s"
[[fault]]
id = "killed"  # the last one, since later faults would wait for its restart
kind = "kill:broker-b-0"
at = "8s"
for = "1s"
"""
IMPATIENT = """
[drain]
ready_for = "1s"
recover_within = "5s"
consume_within = "5s"
budget = "20s"
"""
"""For clusters that do not recover: they are waited for in vain to the end."""


@simulated_and_real
@pytest.mark.parametrize("weak", ["brokerRole=ASYNC_MASTER", thorough("inSyncReplicas=1")])
def test_a_lost_promise_is_explained_and_the_advice_avoids_it(
    lab_options: tuple[str, ...], weak: str, tmp_path: Path
) -> None:
    """SEND_OK of one copy does not survive the loss of the master. The same plan and seed with the setting that the run
    names loses nothing: what the slave did not confirm got a weaker answer, and is counted."""
    options = ("--time-limit", "20s", *LIGHT, "--set", weak, *lab_options)
    judged = lab(tmp_path, "run", "plans/cut-destroy-promote.toml", *options)
    assert judged.code == 1, str(judged)
    result = judged.verdict
    why = " ".join(judged.verdict["why"])
    assert (result["passed"], result["lost"] > 0) == (False, True)
    assert "broker-a-0 held the only copies when its disk was destroyed" in why
    assert f"with one copy because {weak}." in why
    (command,) = result["advice"]
    program, *arguments = shlex.split(command)
    assert program == "lab"
    advised = lab(tmp_path, *arguments)
    assert advised.code == 0, f"{command}\n{advised}"
    assert (advised.verdict["passed"], advised.verdict["lost"]) == (True, 0)
    assert any("lost-weak" in name and count > 0 for name, count in advised.record("C1")["counts"].items())


@simulated_and_real
@pytest.mark.thorough
def test_kill_is_not_power_loss(lab_options: tuple[str, ...], tmp_path: Path) -> None:
    """kill -9 and restart in place of an ASYNC_MASTER with ASYNC_FLUSH loses nothing."""
    judged = lab(tmp_path, "run", "plans/kill-restart.toml", "--set", "brokerRole=ASYNC_MASTER", *lab_options)
    assert judged.code == 0, str(judged)


def test_clients_with_a_route_go_on_without_name_servers(tmp_path: Path) -> None:
    judged = lab(tmp_path, "run", "plans/namesrvs-down.toml", *SIMULATED)
    assert judged.code == 0, str(judged)


@pytest.mark.thorough
def test_running_clients_do_not_notice_that_all_name_servers_are_down(tmp_path: Path) -> None:
    """A client with a cached route goes on; a new one fails with a clear error. The monitoring does notice."""
    judged = lab(tmp_path, "run", "plans/namesrvs-down.toml", *LIGHT, "--monitor", "lab")
    assert judged.code == 0, str(judged)
    assert judged.record("C21")["counts"]["noticed"] == 1, str(judged)
    assert judged.record("C21")["details"]["without cause"] == []


@pytest.mark.thorough
def test_nobody_notices_that_one_name_server_is_down(tmp_path: Path) -> None:
    """The others answer. An operator's script that only asks whether anybody does stays silent, and is told so."""
    judged = lab(tmp_path, "run", "plans/namesrv-down.toml", "--monitor", "mqadmin clusterList")
    assert judged.code == 0, str(judged)
    assert judged.record("C21")["details"]["notices"][0]["after"] is None
    assert "0 of 1 faults noticed" in judged.out


def test_a_killed_run_leaves_its_recording_and_nothing_else(tmp_path: Path) -> None:
    """SIGKILL of the lab ends its nodes and workers by itself; their stores go with `lab clean`, the recording can be
    judged."""
    argv = [sys.executable, "-m", "lab", "run", "plans/baseline.toml", "--out", str(tmp_path)]
    with subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as running:
        assert running.stderr is not None
        assert any("load begins" in line for line in running.stderr)
        children = psutil.Process(running.pid).children(recursive=True)
        running.kill()
    assert len(children) >= 6
    assert psutil.wait_procs(children, timeout=60)[1] == []
    assert (tmp_path / "latest").is_symlink()
    run = (tmp_path / "latest").resolve()
    subprocess.run([sys.executable, "-m", "lab", "clean"], cwd=ROOT, check=True, capture_output=True, timeout=60)
    assert not (run / "nodes").exists()  # the next lab that starts, beside this test too, may have cleaned as well
    argv = [sys.executable, "-m", "lab", "check", str(run)]
    judged = subprocess.run(argv, cwd=ROOT, check=False, capture_output=True, text=True, timeout=600)
    assert judged.returncode == 3, judged.stdout + judged.stderr
    assert "The recording ends before the cluster was read back." in " ".join(judged.stdout.split())


@pytest.mark.flaws
@simulated_and_real
@pytest.mark.thorough
def test_a_master_that_answers_before_its_replica_is_found_out(lab_options: tuple[str, ...], tmp_path: Path) -> None:
    """Planted: SEND_OK under SYNC_MASTER without waiting for the slave."""
    options = ("--time-limit", "20s", "--flaw", "reply-before-replica")
    judged = lab(tmp_path, "run", "plans/cut-destroy-promote.toml", *options, *lab_options)
    assert judged.code == 1, str(judged)


@pytest.mark.flaws
@pytest.mark.thorough
def test_nodes_that_nobody_hurts_are_found_slow_and_forgetful(tmp_path: Path) -> None:
    """Planted: one of two brokers takes 50 ms for a send, and both lose some answers to messages that they stored."""
    flaws = ("--flaw", "slow-group", "--flaw", "forget-answer")
    judged = lab(tmp_path, "run", "steady", "--time-limit", "30s", "--rate", "100", *flaws)
    assert judged.code == 1, str(judged)
    violations = {
        (anomaly["type"], anomaly["scope"])
        for anomaly in judged.record("C22")["anomalies"]
        if anomaly["severity"] == "violation"
    }
    assert violations == {("slower", "broker-b-0"), ("unanswered", "broker-a-0"), ("unanswered", "broker-b-0")}, str(
        judged
    )


@pytest.mark.flaws
@simulated_and_real
@pytest.mark.parametrize(
    ("half", "flaws"),
    [("injection", ("no-cut", "no-kill", "no-pause")), thorough("heal", ("no-restore", "no-start", "no-resume"))],
)
def test_a_fault_that_does_nothing_is_not_survived(
    lab_options: tuple[str, ...], half: str, flaws: tuple[str, ...], tmp_path: Path
) -> None:
    """Planted: each injection, or each healing, is replaced by nothing, and the verdict is unknown for that."""
    plan = tmp_path / "plan.toml"
    plan.write_text(THREE_FAULTS + IMPATIENT)
    judged = lab(
        tmp_path / "runs", "run", str(plan), *lab_options, *(word for flaw in flaws for word in ("--lever-flaw", flaw))
    )
    assert judged.code == 3, str(judged)
    assert unproven(judged, half) == {"cut", "killed", "paused"}, str(judged)


@pytest.mark.flaws
@simulated_and_real
@pytest.mark.thorough
def test_an_operator_who_does_nothing_is_noticed(lab_options: tuple[str, ...], tmp_path: Path) -> None:
    """Planted: the destruction and the promotion are reported and did not happen."""
    plan = tmp_path / "plan.toml"
    plan.write_text((ROOT / "plans/cut-destroy-promote.toml").read_text() + IMPATIENT)
    judged = lab(
        tmp_path / "runs", "run", str(plan), "--lever-flaw", "no-destroy", "--lever-flaw", "no-promote", *lab_options
    )
    assert judged.code == 3, str(judged)
    assert unproven(judged, "injection") == {"lost", "promoted"}, str(judged)


def unproven(judged: Judged, half: str) -> set[str]:
    """The faults whose injection or healing was not proven."""
    return {anomaly["fault"] for anomaly in judged.record("C19")["anomalies"] if anomaly["type"] == f"unproven-{half}"}


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (("run", "--set", "brokerRole=SYNK_MASTER"), "SYNC_MASTER"),
        thorough(("run", "--nemesis", "partition:halfs"), "halves"),
        (("run", "--nemesis", "kill:nobody"), "nobody"),
        thorough(("run", "--replicas", "1", "--nemesis", "promote:slave"), "slave"),
        thorough(("run", "--replicas", "1", "--set", "brokerRole=SYNC_MASTER"), "copies"),
        thorough(("run", "--set", "flushDiskTipe=SYNC_FLUSH"), "flushDiskType"),
        (("run", "--set", "transientStorePoolEnable=true"), "transientStorePoolEnable"),
    ],
)
def test_bad_input_gets_one_clear_message(arguments: tuple[str, ...], says: str, tmp_path: Path) -> None:
    """Refused before anything starts, with what to do and exit code 2."""
    judged = lab_in_this_process(tmp_path, *arguments)
    assert judged.code == 2, str(judged)
    assert says in judged.err
    assert "Traceback" not in judged.err
