"""What the monitoring cannot find out is an alert of its own, large tables are asked for in parts, and replicas are
compared with their masters."""

import asyncio
from dataclasses import replace

import pytest

from benches.simulated_cluster import SimulatedCluster, consumption, runtime
from lab.monitor import master_details, replica_comparison
from lab.monitor.cluster_history import ClusterHistory
from lab.monitor.cluster_monitor import ClusterMonitor
from lab.monitor.metrics import families
from lab.monitor.polling import BrokerIdentity, Details, Gap, poll_brokers
from lab.monitor.read_only_client import ReadOnlyClient
from lab.monitor.rendering import name_servers_line
from lab.monitor.rules import conditions
from lab.monitor.settings import Limits, Settings
from lab.plan.duration import Duration
from nodes.broker.admin import group_progress
from nodes.remoting.codes import RequestCode, ResponseCode
from tests.unit.lab.monitor.snapshots import A, B, broker, left, rules_of, server, snapshot
from tests.unit.lab.monitor.watched_cluster import watched
from tests.unit.nodes.broker_support import pair, running, settings

AT_ONCE = Settings(every=Duration.seconds(0.1), limits=Limits(unanswered=Duration(0)))
UNKNOWN = Details(gaps=(Gap(A, "backlogs", "no answer"),), without_progress=frozenset({"broker-a"}))


async def polled(client, *nodes):
    identities = [BrokerIdentity("C", "broker-a", node.address, number) for number, node in enumerate(nodes)]
    return await poll_brokers(client, identities)


@pytest.mark.parametrize("obstacle", ["none", "many offsets", "a small frame"])
def test_every_backlog_of_a_real_broker_is_seen(tmp_path, monkeypatch, obstacle):
    if obstacle == "many offsets":
        monkeypatch.setattr(master_details, "OFFSETS_IN_ONE_ANSWER", 5)
    if obstacle == "a small frame":
        monkeypatch.setattr(group_progress, "FRAME_MAX", 100)

    async def story():
        client = ReadOnlyClient(60)
        async with running(settings(tmp_path)) as node:
            for topic in ("T", "U"):
                for _ in range(9):
                    await node.send(b"m", topic)
                for number in range(9):
                    node.broker.core.tables.offsets.commit(f"g{number}", topic, 0, number)
            answer = await master_details.poll_details(client, (), await polled(client, node))
        await client.close()
        return answer, client.asked

    answer, requests = asyncio.run(story())
    expected = {(f"g{number}", topic): 9 - number for number in range(9) for topic in "TU"}
    assert {(row.group, row.topic): row.left for row in answer.progress} == expected
    assert answer.gaps == ()
    assert requests == {"none": 4, "many offsets": 3 + 9, "a small frame": 4 + 9}[obstacle]


def test_a_master_that_refuses_its_backlogs_is_an_alert(monkeypatch):
    def refuse(self, connection, command):
        return command.reply(ResponseCode.SYSTEM_ERROR.value, "too large")

    monkeypatch.setattr(SimulatedCluster, "_consumption", refuse)

    async def story(cluster, monitor):
        cluster.consumers = [consumption("billing", "orders", 7)]
        return await monitor.poll_until_certain(), cluster.names["broker-0"][0]

    (alert,), master = watched(story, brokers=2, settings=AT_ONCE)
    assert (alert.rule, alert.subject) == ("unanswered", master)
    assert "backlogs of consumer groups are unknown" in alert.cause


def test_a_request_that_fails_once_is_repeated_at_once_and_is_no_alert(monkeypatch):
    answers = [ResponseCode.SYSTEM_BUSY.value]
    usual = SimulatedCluster._committed_offsets

    def busy_once(self, connection, command):
        return command.reply(answers.pop()) if answers else usual(self, connection, command)

    monkeypatch.setattr(SimulatedCluster, "_committed_offsets", busy_once)

    async def story(cluster, monitor):
        return await monitor.poll_until_certain(), cluster.asked.count(RequestCode.GET_ALL_CONSUMER_OFFSET)

    patient = Settings(every=Duration.seconds(0.1), details_every=Duration.seconds(3600))
    assert watched(story, brokers=2, settings=patient) == ([], 2)


def test_the_gap_of_a_broker_that_was_gone_does_not_outlast_its_return():
    gone = snapshot(1, brokers=(broker(A, 0, failure="refused"), broker(B, 1)))
    assert rules_of(snapshot(details=UNKNOWN), snapshot(1)) == {"unanswered"}
    assert rules_of(snapshot(details=UNKNOWN), gone, snapshot(2)) == set()


def test_a_missing_answer_neither_ends_nor_begins_an_alert_about_a_backlog():
    growing = [snapshot(30.0 * n, details=left(2000 + n)) for n in range(11)]
    unknown = [snapshot(30.0 * n, details=UNKNOWN) for n in range(11, 30)]
    assert rules_of(*growing, *unknown) == {"backlog_growing", "unanswered"}
    assert rules_of(*growing[-3:], *unknown) == {"unanswered"}


def test_the_first_dead_letter_of_a_group_is_an_alert():
    """Its topic is made with it, so no earlier poll has a count for it."""
    assert rules_of(snapshot(details=Details()), snapshot(30, details=left(0, dead=1))) == {"dead_letters"}
    assert rules_of(snapshot(details=UNKNOWN), snapshot(30, details=left(0, dead=1))) == set()


def test_answer_times_of_name_servers_are_told_and_a_slow_one_is_an_alert():
    async def story(cluster, monitor: ClusterMonitor):
        await monitor.poll()
        (family,) = (family for family in families(monitor) if family.name == "brokerlab_name_server_answer_seconds")
        return family.samples[0].value, name_servers_line(monitor), cluster.address

    answer_s, line, address = watched(story)
    assert answer_s > 0
    assert line == f"name servers: {address} {answer_s * 1000:,.1f} ms"
    slow = snapshot(name_servers=(server("n1:1", A, B), replace(server("n2:1", A, B), answer_s=1.5)))
    history = ClusterHistory()
    history.update(slow)
    assert [(found.rule, found.subject) for found in conditions(slow, history, Settings())] == [
        ("name_server_slow", "n2:1")
    ]


@pytest.mark.parametrize(
    ("at_replica", "log_end", "expected"),
    [
        ((10, 500), 1_000_000, ""),
        ((10, 0), 1_000_000, ""),  # its last message is deleted
        ((7, 400), 999_000, ""),  # it is only behind
        ((7, 400), 1_000_000, "ends at offset 7 there and at 10 on the master"),
        ((12, 600), 1_000_000, "ends at offset 12 there and at 10 on the master"),
        ((10, 501), 1_000_000, "has another message at offset 9"),
    ],
)
def test_a_replica_is_compared_with_its_master(monkeypatch, at_replica, log_end, expected):
    monkeypatch.setattr(replica_comparison, "SETTLE_S", 0.0)

    async def story(cluster, monitor):
        cluster.queue_ends = {0: (10, 500), 1: at_replica}
        cluster.figures[1] = runtime(master=False, end=log_end)
        return await monitor.poll_until_certain()

    alerts = watched(story, brokers=2)
    assert [alert.rule for alert in alerts] == ["replica_differs"] * bool(expected)
    assert all(expected in alert.cause for alert in alerts)


@pytest.mark.slow
def test_a_real_slave_does_not_differ_while_messages_arrive(tmp_path, monkeypatch):
    monkeypatch.setattr(replica_comparison, "SETTLE_S", 0.2)

    async def story():
        client = ReadOnlyClient(60)
        async with pair(tmp_path) as (master, slave):
            await master.send(b"m")
            comparing = asyncio.create_task(
                replica_comparison.compare_replicas(client, await polled(client, master, slave))
            )
            while not comparing.done():
                await master.send(b"m")
        await client.close()
        return comparing.result()

    comparison = asyncio.run(story())
    assert (comparison.differences, comparison.gaps) == ((), ())
