"""Real processes behind the filter for file operations, and runs whose faults wait for one."""

import asyncio
import dataclasses
import json
import os
import shutil
import sys
from pathlib import Path

import psutil
import pytest

import brokerlab
from lab.hosts.file_calls.gate import FileGate
from lab.hosts.file_calls.system_calls import SYSTEM_CALLS, WITHOUT_WRITES
from lab.hosts.kernel.netns import is_machine_root
from lab.infrastructure import NodeSpec
from nemesis.timing.file_moments import FileCall, FileMoment
from nemesis.world import InjectorError
from tests.live import file_changer
from tests.live.judged import FEW_POLLS, lab

pytestmark = pytest.mark.live("file-filter")

NODE = "node-1"
PATIENCE_S = 60
KINDS = {
    "broker create:/log": 1,
    "broker create:/log/#.tmp": 1,
    "broker allocate:/log/#.tmp": 1,
    "broker sync:/log/#.tmp": 2,
    "broker write:/log/#.tmp": 1,
    "broker rename:/log/#": 1,
    "broker create:/newest": 1,
    "broker create:/oldest": 1,
    "broker write:/log/#": 1,
    "broker sync:/.": 1,
    "broker sync:/log": 1,
    "broker truncate:/log/#": 1,
    "broker first-write:/log/#": 1,
    "broker delete:/log/#": 1,
}


def behind_gate(with_cluster, story, *, with_writes=True, crashed_at=()):
    """Call ``story`` with a supervisor that knows the node, with its gate, and with its store."""

    async def whole(cluster):
        store = cluster.folder / NODE / "store"
        store.mkdir(parents=True)
        argv = (sys.executable, "-I", "-S", file_changer.__file__, str(store))
        cluster.supervisor.declare(NodeSpec(NODE, NODE, argv, 0, store.parent, store=store))
        calls = SYSTEM_CALLS if with_writes else WITHOUT_WRITES
        gate = cluster.supervisor.file_gate = FileGate({NODE: "broker"}, calls, crashed_at=crashed_at)
        await gate.open(cluster.parent_thread)
        try:
            async with asyncio.timeout(PATIENCE_S):
                await story(cluster.supervisor, gate, store)
        finally:
            await gate.close()

    with_cluster(whole)


@pytest.mark.parametrize("with_writes", [True, False])
def test_every_change_of_the_store_is_seen_and_carried_out(with_cluster, with_writes):
    async def story(supervisor, gate, store):
        await supervisor.start(NODE)
        assert (await supervisor.wait_exit(NODE, PATIENCE_S)).code == 0
        assert await gate.take_counts() == {kind: n for kind, n in KINDS.items() if with_writes or "write" not in kind}
        assert os.listdir(store / "log") == []

    behind_gate(with_cluster, story, with_writes=with_writes)


def test_a_node_is_held_before_its_call_and_can_be_frozen_and_killed_there(with_cluster):
    async def story(supervisor, gate, store):
        trap = await gate.arm(FileMoment.parse("sync:*", "2"), (NODE,))
        await supervisor.start(NODE)
        operation = await trap.operation()
        assert (operation.call, operation.path, operation.incarnation) == (FileCall.SYNC, "log/7.tmp", 1)
        await supervisor.pause(NODE)
        assert await supervisor.stopped(NODE)
        await supervisor.kill(NODE, "f1")
        trap.release()
        assert (store / "log/7.tmp").read_bytes().startswith(b"data")

    behind_gate(with_cluster, story)


def test_a_node_goes_on_when_it_is_released_and_known_kinds_are_not_new(with_cluster):
    async def story(supervisor, gate, store):
        trap = await gate.arm(FileMoment.parse("create|rename:*", "new"), ())
        await supervisor.start(NODE)
        operation = await trap.operation()
        assert (operation.old_path, operation.path, os.listdir(store / "log")) == ("log/7.tmp", "log/7", ["7.tmp"])
        trap.release()
        assert (await supervisor.wait_exit(NODE, PATIENCE_S)).code == 0

    behind_gate(with_cluster, story, crashed_at=[kind for kind in KINDS if "create" in kind])


@pytest.mark.skipif(not is_machine_root(), reason="only root can run a node as another user")
def test_a_node_of_another_user_is_held(with_cluster):
    async def story(supervisor, gate, store):
        argv = (shutil.which("mkdir"), "store/made")
        supervisor.declare(dataclasses.replace(supervisor.spec(NODE), argv=argv, uid=65534))
        trap = await gate.arm(FileMoment.parse("create:*"), ())
        await supervisor.start(NODE)
        assert ((await trap.operation()).path, os.listdir(store)) == ("made", [])
        trap.release()
        await supervisor.wait_exit(NODE, PATIENCE_S)
        assert (store / "made").stat().st_uid == 65534

    behind_gate(with_cluster, story)


def test_the_end_of_the_gate_is_noticed_and_leaves_no_node_hanging(with_cluster):
    async def story(supervisor, gate, store):
        held, waiting = [await gate.arm(FileMoment.parse(text), ()) for text in ("rename:*", "delete:never")]
        await supervisor.start(NODE)
        await held.operation()
        (process,) = (child for child in psutil.Process().children() if "gate_process" in " ".join(child.cmdline()))
        process.kill()
        with pytest.raises(InjectorError):
            await waiting.operation()
        assert gate.has_failed
        assert (await supervisor.wait_exit(NODE, PATIENCE_S)).code > 0

    behind_gate(with_cluster, story)


SECOND_CRASH = f"""
time_limit = "10s"
cluster = {{ mode = "dledger", namesrvs = 1 }}
fault = [
  {{ id = "first", kind = "KIND,when=file:sync:commitlog/#,nth=5,of=broker-a-1", at = "3s", for = "1s" }},
  {{ kind = "KIND,when=file:create|rename|sync:*,of=broker-a-1", during = "first", for = "1s" }},
]
[load]
rate = 60
{FEW_POLLS}"""


@pytest.mark.parametrize(
    "kind",
    ["kill", pytest.param("power,state=any", marks=[pytest.mark.thorough, pytest.mark.live("fuse", "loop-ext4")])],
)
def test_our_nodes_survive_a_crash_at_a_sync_and_another_during_the_recovery(tmp_path: Path, kind):
    plan = tmp_path / "plan.toml"
    plan.write_text(SECOND_CRASH.replace("KIND", kind))
    judged = lab(tmp_path, "run", str(plan))
    assert judged.code == 0, str(judged)
    records = [json.loads(line) for line in (judged.run / "faults.jsonl").read_text().splitlines()]
    first, second = (record["evidence"]["moment"] for record in records if record["action"] == "inject")
    assert (first["kind"], second["node"]) == ("broker sync:/commitlog/#", "broker-a-1")
    (first_healing,) = (record for record in records if (record["id"], record["action"]) == ("first", "heal"))
    assert "ended_again" in first_healing["evidence"]["broker-a-1"]
    assert json.loads((judged.run / "file-operations.json").read_text())[first["kind"]]["crashes"] >= 1


def test_a_program_arms_a_kill_at_a_file_operation(tmp_path: Path):
    with brokerlab.cluster(proxies=0, file_moments=True, out=tmp_path / "runs") as cluster:
        follower = cluster.node("follower")
        with cluster.load(rate=100) as load:
            with cluster.arm(f"kill,when=file:write:commitlog/#,of={follower},within=120s") as armed:
                assert armed.node == follower.name
            load.wait(acknowledged=20, timeout=120)
            verdict = cluster.judge()
        operations = json.loads((cluster.folder / "file-operations.json").read_text())
    assert verdict, verdict.why
    assert [kind for kind, counts in operations.items() if counts["crashes"]] == ["broker write:/commitlog/#"]
