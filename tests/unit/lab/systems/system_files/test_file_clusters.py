"""Running clusters of a system file: roles, partitions, leaders, restarts, settings, and the outcomes of clients."""

import asyncio
import dataclasses
import logging
import random
from types import SimpleNamespace

import pytest

from lab.cli.system_trial import WrongMethodError, try_contract
from lab.errors import SetupError
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import Guarantee
from lab.load.workloads.reading import read_loop
from lab.load.workloads.sending import send_one
from lab.stages.draining.drain_target import DrainTarget
from lab.systems.interface.contract import TopicUnreadError
from lab.systems.system_files.load_clients.clients import FileProcess
from nemesis.targets import resolve
from nemesis.world import NodeState
from tests.unit.lab.file_clusters import LEADERS, checked, cluster_of, with_cluster
from tests.unit.lab.worker_contexts import worker_context

FOUR_PARTITIONS = "[load]\nqueues = 4"
SERVERS = ("server-1", "server-2", "server-3")


def targets(*words):
    async def story(cluster):
        roles = await cluster.roles.reports()
        return [resolve(word, roles, random.Random(0)) for word in words]

    return story


async def members(cluster):
    return [cluster.members(group) for group in cluster.topology.groups]


def test_each_partition_and_each_other_role_has_its_own_leader(tmp_path):
    words = ("partition-0/leaders", "partition-1/leaders", "partition-3/followers", "keeper/leaders", "keepers")
    assert with_cluster(tmp_path, targets(*words), plan=FOUR_PARTITIONS) == [
        *(("server-1",), ("server-2",), ("server-2", "server-3")),
        *(("keeper-2",), ("keeper-1", "keeper-2")),
    ]


def test_only_the_node_that_names_itself_leads(tmp_path):
    async def story(cluster):
        return {node: (await cluster.system.observe(node, "lab"))["partition-0"].leads for node in SERVERS}

    assert with_cluster(tmp_path, story) == {"server-1": True, "server-2": False, "server-3": False}


def test_the_roles_start_in_the_order_of_the_file(tmp_path):
    async def story(cluster):
        return cluster.supervisor.started

    assert with_cluster(tmp_path, story) == ["keeper-1", "keeper-2", *SERVERS]


def test_a_partition_may_lie_on_some_brokers_only(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.stages.starting.startup.JOINING_S", 0)
    changes = {LEADERS: 'Status("server-2", members=["server-2", f"server-{1 + 2 * number}"])'}

    async def story(cluster):
        return await members(cluster), await targets("partition-1/followers")(cluster)

    assert with_cluster(tmp_path, story, changes, "[load]\nqueues = 2") == (
        [("server-1", "server-2"), ("server-2", "server-3")],
        [("server-3",)],
    )


def test_replicas_that_join_during_the_start_are_members(tmp_path, monkeypatch):
    """All nodes agree on the first replica alone, during three rounds of questions."""
    monkeypatch.setattr("lab.stages.starting.startup.JOINING_S", 600)
    changes = {
        "partitioned": "calls = []; partitioned",
        "return [Status": "self.calls.append(1); return [Status",
        LEADERS: 'Status("server-1", members=list(node.peers)[: 1 if len(self.calls) < 10 else 3])',
    }
    assert with_cluster(tmp_path, members, changes) == [SERVERS]


@pytest.mark.parametrize("declared", ["election_s = None", "election_s = 5; leaders = False"])
def test_a_system_may_have_no_leader(declared, tmp_path, monkeypatch):
    monkeypatch.setattr("lab.systems.system_files.adapter.NO_LEADER_S", 0)

    async def story(cluster):
        return cluster.system.has_leaders, await targets("leaders", "keeper/leaders")(cluster)

    changes = {LEADERS: "Status(None)", "election_s = 5": declared}
    assert with_cluster(tmp_path, story, changes) == (False, [SERVERS, ("keeper-2",)])


@pytest.mark.parametrize(
    ("new", "words"),
    [
        ("Status(None)", "0 leaders"),
        ("Status(node.name)", "3 leaders"),
        ('Status("server-1", position=int(node.name[-1]))', "server-2 ends at 2, the leader at 1"),
    ],
)
def test_a_cluster_whose_nodes_disagree_does_not_start(new, words, tmp_path):
    changes = {LEADERS: new, "election_s = 5": "election_s = start_s = 0.01"}
    with pytest.raises(SetupError, match=words):
        with_cluster(tmp_path, members, changes, 'ready_within = "10ms"')


def test_a_status_that_lacks_a_partition_is_no_answer(tmp_path):
    changes = {"range(node.partitions)": "range(3)", "election_s = 5": "election_s = start_s = 0.01"}
    with pytest.raises(SetupError, match=r"mine.py:16: status\(\) returned 3 of the 4 partitions"):
        with_cluster(tmp_path, members, changes, f'ready_within = "10ms"\n{FOUR_PARTITIONS}')


def test_a_topic_is_read_from_all_of_its_partitions_or_not_at_all(tmp_path):
    changes = {"range(node.partitions)": 'range({"lab": 1, "orders": 2}[topic])'}

    async def story(cluster):
        connection = cluster.system.connection()
        await connection.send("orders", b"order", 20, partition=1)
        await connection.close()
        with pytest.raises(TopicUnreadError, match="how many partitions"):
            await cluster.system.abilities.read_topic("unknown", ())
        return [(message.group, message.body) for message in await cluster.system.abilities.read_topic("orders", ())]

    assert with_cluster(tmp_path, story, changes) == [("partition-1", b"order")]


def test_only_a_supervised_node_that_exits_by_itself_is_started_again(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.stages.tested_cluster.testcluster.RESTART_S", 0)

    async def story(cluster):
        processes = cluster.supervisor
        processes.exit("server-1")
        await processes.kill("keeper-1", "f1")
        processes.exit("keeper-2")
        await processes.on_start.wait()
        return processes.started[5:]

    assert with_cluster(tmp_path, story) == ["keeper-2"]


def test_a_supervised_node_is_started_after_the_fault_that_acts_on_it(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.stages.tested_cluster.testcluster.RESTART_S", 0)

    async def story(cluster):
        processes = cluster.supervisor
        ledger = cluster.world(int).ledger
        ledger.add_nodes("f1", ["keeper-1"])
        processes.exit("keeper-1")
        processes.exit("keeper-2")
        await processes.on_start.wait()
        assert processes.state("keeper-1") is NodeState.DEAD
        processes.on_start.clear()
        ledger.remove_nodes("f1")
        await asyncio.wait_for(processes.on_start.wait(), 60)
        return processes.started[5:]

    assert with_cluster(tmp_path, story) == ["keeper-2", "keeper-1"]


@pytest.mark.parametrize(("node", "is_kept"), [("keeper-1", True), ("server-1", False)])
def test_the_drain_waits_for_a_supervised_node_that_exits_after_the_healing(node, is_kept, tmp_path, monkeypatch):
    monkeypatch.setattr("lab.stages.tested_cluster.testcluster.RESTART_S", 0.3)

    async def story(cluster):
        processes = cluster.supervisor
        port = cluster.supervisor.port

        async def exiting_once(asked, timeout_s):
            if asked == node:
                processes.port = port
                processes.exit(node)
            return await port(asked, timeout_s)

        processes.port = exiting_once
        return (await DrainTarget(cluster, None, None).revive())[0]

    assert with_cluster(tmp_path, story) is is_kept


def odd_settings(folder, reported):
    async def story(cluster):
        return await cluster.system.abilities.odd_settings("server-1")

    method = f"def read_settings(self, node, topic): return {reported}\n    def leads"
    return with_cluster(folder, story, {"def leads": method}, "[topic]\nttl = 7")


@pytest.mark.slow
def test_the_settings_of_the_plan_are_read_back(tmp_path):
    assert odd_settings(tmp_path, {"topic.ttl": 7, "coding": "not given by the plan"}) == []
    assert odd_settings(tmp_path, {"topic.ttl": 1}) == ["server-1 runs with topic.ttl=1, not 7"]
    assert "did not report its settings: mine.py:18" in odd_settings(tmp_path, [])[0]
    with pytest.raises(SetupError, match=r"server-1 has no setting 'topic\.ttl'"):
        odd_settings(tmp_path, {"topic.ttl": None})


def test_what_a_library_logs_goes_into_the_folder_of_the_run(tmp_path):
    async def story(cluster):
        return cluster.folder.path / "library.log"

    log = with_cluster(tmp_path, story, {"        pass": '        logging.getLogger("pika").error("stream lost")'})
    logging.getLogger("pika").error("after the run")
    assert [line.split(maxsplit=3)[3] for line in log.read_text().splitlines()] == ["pika ERROR stream lost"]


def test_a_library_can_log_while_the_folder_of_the_run_is_gone(tmp_path):
    async def story(cluster):
        moved = cluster.folder.path.rename(tmp_path / "moved")
        logging.getLogger("pika").error("dropped")
        moved.rename(cluster.folder.path)
        logging.getLogger("pika").error("kept")
        return (cluster.folder.path / "library.log").read_text()

    assert [line.split()[-1] for line in with_cluster(tmp_path, story).splitlines()] == ["kept"]


def test_the_trial_shows_the_first_exception_while_it_waits(tmp_path, monkeypatch):
    def line(text):
        if text.startswith("waiting"):
            raise SetupError(f"shown: {text}")

    monkeypatch.setattr("lab.cli.system_trial.clean", lambda: None)
    monkeypatch.setattr("lab.cli.system_trial.TestCluster", lambda plan, folder: cluster_of(plan, tmp_path))
    plan = checked(tmp_path, {"return [Status": "raise OSError('no login'); [Status"})
    with pytest.raises(WrongMethodError, match=r"shown: waiting: mine.py:17: status\(\): OSError: no login"):
        try_contract(plan, tmp_path, SimpleNamespace(line=line))


def tried(folder, monkeypatch, changes, tables=""):
    """Return the lines of a trial of a queue without positions. Nothing checks that the killed node is silent."""
    lines = []

    async def kill(trial, node):
        await trial._cluster.supervisor.kill(node, "test")

    monkeypatch.setattr("lab.cli.system_trial.clean", lambda: None)
    monkeypatch.setattr("lab.cli.system_trial.MESSAGES", 3)
    monkeypatch.setattr("lab.cli.system_trial._Trial._kill", kill)
    monkeypatch.setattr("lab.cli.system_trial.TestCluster", lambda plan, _: cluster_of(plan, folder))
    plan = checked(
        folder,
        {"election_s = 5": "election_s = None; positions = False", **changes},
        f"roles = {{keeper = 0}}\n{tables}",
    )
    try_contract(plan, folder, SimpleNamespace(line=lines.append))
    return lines


def in_ends(statement):
    return {
        "return len(messages[partition]) - 1": "return None",
        "class Client:": "calls = []\nclass Client:",
        "        return 0, len": f"        calls.append(1)\n        {statement}\n        return 0, len",
    }


def test_the_trial_waits_until_a_queue_has_taken_its_messages_back(tmp_path, monkeypatch):
    lines = tried(tmp_path, monkeypatch, in_ends("if len(calls) == 2: raise OSError('still out')"))
    assert [line for line in lines if "still out" in line and line.startswith("waiting")]


@pytest.mark.parametrize("is_synced", [False, True])
def test_the_trial_says_that_the_system_may_have_lost_messages_in_the_kill(is_synced, tmp_path, monkeypatch):
    changes = in_ends("if len(calls) > 2: return 0, 0")
    changes["Promise(1, True"] = f"Promise(1, {is_synced}, to_sync={{'coding': 'hex'}}"
    with pytest.raises(WrongMethodError, match="are still there") as caught:
        tried(tmp_path, monkeypatch, changes)
    assert ("try again with --set coding=hex" in str(caught.value)) is not is_synced


SLOW_MEMBER = """\
class Member(Client):
    calls = 0
    def receive(self, timeout_s):
        self.calls += 1
        if self.calls == 1:
            raise TimeoutError("no partitions yet")
        return [Delivery(body, partition) for partition, bodies in self.all().items() for body in bodies]
    def acknowledge(self, delivery):
        pass
"""


def test_the_trial_keeps_a_member_that_reconnects_by_itself(tmp_path, monkeypatch):
    """Kafka's consumer raises until its group has rebalanced, and each new member starts another rebalance."""
    joining = "    def consumer(self, nodes, topic, group, name):\n        return Member(self.client(nodes).node)\n"
    changes = {
        "Promise(1, True)": "Promise(1, True, redelivery_s=1)",
        "    def client(": f"    consumer_reconnects = True\n{joining}    def client(",
        "        self.path =": "        self.node = node\n        self.path =",
        "    def close(self):\n        pass\n": f"    def close(self):\n        pass\n{SLOW_MEMBER}",
    }
    lines = tried(tmp_path, monkeypatch, changes, '[load]\nhandling = "1ms"')
    assert [line for line in lines if line.startswith("ok  consumer()")]


def process_of(cluster, folder):
    context = dataclasses.replace(worker_context(folder, {}), plan=cluster.plan, guarantees={"": Guarantee()})
    partitions = {group.name: number for number, group in enumerate(cluster.topology.groups)}
    return FileProcess(context, 0, cluster.system.file, cluster.system.brokers(), partitions)


async def close(process):
    process.drop_client()
    await asyncio.gather(*process.context.closing)
    process.context.journal.close()


@pytest.mark.parametrize(
    ("old", "new", "kind"),
    [
        ("", "", "ok"),
        ("return len(messages[partition]) - 1", "raise TimeoutError", "info"),
        ("return len(messages[partition]) - 1", "raise ConnectionResetError", "info"),
        ("messages = self.all()", "raise NotStored", "fail"),
        ("return Client(", "raise ConnectionRefusedError; (", "fail"),
    ],
)
def test_a_send_has_certainly_failed_only_if_it_was_refused_or_never_began(old, new, kind, tmp_path):
    async def story(cluster):
        process = process_of(cluster, tmp_path)
        completion = await send_one(process, "send", cluster.topology.queues[0], "0123abcd/0/0")
        await close(process)
        return completion.kind, process.retired

    assert with_cluster(tmp_path, story, {old: new}) == (kind, kind == "info")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("error", "code", "is_refusal"),
    [
        ("RuntimeError('ERR no')", "RuntimeError", True),
        ("NotStored('ERR no')", "NOT_SENT", True),
        ("NotStored('not written') from BrokenPipeError()", "NOT_SENT", False),
        ("TimeoutError", "TIMEOUT", False),
        ("type('ReadTimeout', (Exception,), {})", "TIMEOUT", False),
        ("ConnectionResetError", "ConnectionResetError", False),
        ("type('ConnectionClosed', (Exception,), {})", "ConnectionClosed", False),
    ],
)
def test_the_error_of_a_send_is_recorded_as_what_it_is(error, code, is_refusal, tmp_path):
    async def story(cluster):
        process = process_of(cluster, tmp_path)
        completion = await send_one(process, "send", cluster.topology.queues[0], "0123abcd/0/0")
        await close(process)
        return completion.extras["error"]["code"], process.context.tally.refusals.count

    assert with_cluster(tmp_path, story, {"messages = self.all()": f"raise {error}"}) == (code, is_refusal)


def test_a_reader_follows_its_partition_to_the_last_message_also_after_a_failed_read(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.load.workloads.reading.READ_PAUSE_S", 0.001)
    monkeypatch.setattr("lab.load.workloads.reading.LAST_SENDS_S", 0)
    monkeypatch.setattr("lab.load.workloads.reading.REREAD_SHARE", 0)
    changes = {
        "CODINGS = {": "FAILURES = [0]\nCODINGS = {",
        "return 0, len": "FAILURES and 1 / FAILURES.pop(); return 0, len",
    }

    async def story(cluster):
        process = process_of(cluster, tmp_path)
        other, queue = cluster.topology.queues
        reads = []
        for counter, target in enumerate((other, queue, queue)):
            await send_one(process, "send", target, f"0123abcd/0/{counter}")
        load_clock = LoadClock(process.context.journal.monotonic())

        def complete(f, value, completion, **extras):
            reads.append((completion.kind, value))
            load_clock.stopped.set()

        process.complete = complete
        await read_loop(process, load_clock, queue)
        await close(process)
        return reads

    assert with_cluster(tmp_path, story, changes, '[load]\nqueues = 2\noperation_timeout = "30s"') == [
        ("fail", None),
        ("ok", {"lab/partition-1/0": [[0, "0123abcd/0/1"], [1, "0123abcd/0/2"]]}),
        ("ok", {}),
    ]
