"""Faults that hit a user's program: it is killed, started again, paused and cut off."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import brokerlab
from tests.live.judged import ROOT
from tests.servers import server_or_skip

pytestmark = pytest.mark.live

COUNTER = """
trap 'exit 7' TERM
echo x >> starts
echo "handled start-$(wc -l < starts)"
while :; do echo tick; sleep 0.02; done
"""


def test_a_program_is_killed_started_again_paused_and_cut_off(tmp_path: Path) -> None:
    with brokerlab.cluster(replicas=1, proxies=0, out=tmp_path / "runs") as cluster:
        service = cluster.spawn("sh", "-c", COUNTER, acknowledged=r"handled (\S+)", cwd=tmp_path)
        service.wait_for("start-1")
        with cluster.fault("kill", service):
            assert not service.running
            with pytest.raises(brokerlab.UnprovenError, match="heal kill:sh-1 first"):
                cluster.unhandled(["start-2"], service)
            with pytest.raises(brokerlab.UnprovenError, match="sh-1 is not running"):
                cluster.fault("pause", service)
        assert cluster.unhandled(["start-1", "start-2"], service) == []
        with cluster.fault("pause:client-1"):
            assert service.running
        service.wait_for("tick", new=True)
        with cluster.fault("partition", service) as cut:
            assert cut.times.done.startswith("client-1 cut off from")
        cluster.fault("kill,signal=TERM", service)  # its exit code is no failure
        cluster.heal()
        service.wait_for("start-3")
        assert service.acknowledged.counts == {"start-1": 1, "start-2": 1, "start-3": 1}
        assert len(service.acknowledged_ns) == 3
        for arguments in ("kill:consumer",), ("kill:client-2",), ("destroy", service), ("kill", "sh-1"):
            with pytest.raises(brokerlab.PlanError, match="program"):
                cluster.fault(*arguments)
        records = [json.loads(line) for line in (cluster.folder / "faults.jsonl").read_text().splitlines()]
        assert [record["id"] for record in records if record["verified"] is not True] == ["f2"]
        with cluster.fault("kill", service):
            cluster.end_programs()
        assert not service.running, "the next test must not find it"


POOL = """
import signal, subprocess
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
unblock = lambda: signal.pthread_sigmask(signal.SIG_SETMASK, [])
worker = subprocess.Popen(["sh", "-c", "echo ready; read job; echo handled $job"], stdin=-1, preexec_fn=unblock)
signal.sigwait([signal.SIGTERM])
worker.communicate(b"last\\n")
"""


def test_a_program_behind_a_start_script_has_time_for_its_orderly_end(tmp_path: Path) -> None:
    """The script ends at once at SIGTERM, and the program works a little longer."""
    (tmp_path / "program").write_text("""
        trap 'trap "" TERM; sleep 0.3; echo handled last; exit' TERM
        echo ready
        while :; do sleep 0.02; done
    """)
    with brokerlab.cluster(replicas=1, proxies=0, out=tmp_path / "runs") as cluster:
        for script in (
            "sh program; true",
            "timeout 1h sh program; true",
            "setsid sh program; true",
            "sh program 2>&1 | tee log",
            'sh program | (read first; echo $first; rest=$(cat); sleep 0.3; echo "$rest")',  # it outlives the program
        ):
            service = cluster.spawn("sh", "-c", script, handled=r"handled (\S+)", cwd=tmp_path)
            service.wait_for("ready")
            with cluster.fault("kill,signal=TERM", service):
                assert service.handled.counts == {"last": 1}, script
            service.wait_for("ready")
            service.stop()
            assert service.handled.counts == {"last": 2}, script

        pool = cluster.spawn("sh", "-c", '"$0" -c "$1"; true', sys.executable, POOL, handled=r"handled (\S+)")
        pool.wait_for("ready")
        pool.stop()
        assert pool.handled == ["last"]  # the worker has outlived the signal

        sloppy = cluster.spawn("sh", "-c", "echo handled 1; echo not handled 2", handled=r"handled (\S+)")
        with pytest.raises(brokerlab.UnprovenError, match="also matches 'not handled 2'"):
            cluster.unhandled(["1", "2"], sloppy)

        deaf = cluster.spawn("sh", "-c", "(trap '' TERM; echo ready; sleep 600); true")
        deaf.wait_for("ready")
        deaf.stop(grace_s=0.2)
        assert not deaf.running


@pytest.mark.thorough
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("defaults", "code", "words"),
    [("0", 0, "1 passed"), ("1", 1, r"\d+ of 151 keys were not handled by (?s:.*)enable.auto.offset.store")],
)
def test_the_billing_service_is_red_with_librdkafkas_defaults(
    defaults: str, code: int, words: str, tmp_path: Path
) -> None:
    server_or_skip("kafka")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={tmp_path / 'left'}"],
        cwd=ROOT / "examples" / "billing-service",
        env={**os.environ, "LIBRDKAFKA_DEFAULTS": defaults},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == code, done.stdout + done.stderr
    assert re.search(words, done.stdout), done.stdout


@pytest.mark.thorough
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("keeps", "code"), [("0", 0), ("1", 1)])
def test_the_ledger_pipeline_is_red_if_it_keeps_its_producer(keeps: str, code: int, tmp_path: Path) -> None:
    """A late commit must arrive within a transaction, so the red variant has three attempts."""
    server_or_skip("kafka")
    for _ in range(3):
        done = subprocess.run(
            [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={tmp_path / 'left'}"],
            cwd=ROOT / "examples" / "ledger-pipeline",
            env={**os.environ, "KEEP_PRODUCER": keeps},
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode or not code:
            break
    assert (done.returncode, "Left contains" in done.stdout) == (code, bool(code)), done.stdout + done.stderr
