"""A key of a system with a system file is lost only if a read that is proven complete lacks it. The clock is
simulated."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from lab.apps.background import stored_topics
from lab.apps.background.cluster_arguments import tables_of_arguments
from lab.apps.background.known_topics import KnownTopics
from lab.apps.background.stored_topics import other_topics, read_topic, store_doubts
from lab.apps.control.cluster_requests import GetStatus
from lab.apps.control.request import decoded_answer
from lab.apps.programs import messages
from lab.apps.programs.messages import Lost, Messages
from lab.cli.background_cluster import status_text
from lab.errors import UnprovenError
from lab.systems.interface.contract import StoredMessage, TopicUnreadError, View
from lab.systems.interface.words import Words
from tests.control_stand_ins import typed_ask
from tests.unit.lab.file_clusters import with_cluster

BROKERS = ("a", "b", "c")
KEYS = ["order-1", "order-2", "order-3"]


class Cluster:
    """Three brokers led by a, and a controller. ``changes`` has what happens at which second."""

    routes = not_yet_visible = list_topics = describe_topics = None
    consuming_removes = has_topic_kinds = False

    def __init__(self, monkeypatch, visible=2, **changes):
        self.now = 0.0
        self.changes = changes
        self.running = {*BROKERS, "controller-1"}
        self.faults = []
        self.gone = []
        self.ends = dict.fromkeys(BROKERS, 3)
        self.leaders = dict.fromkeys(BROKERS, "a")
        self.voters = None
        self.lacks_topic = False
        self.failure = ""
        self.stored = [StoredMessage("p", at, key.encode()) for at, key in enumerate(KEYS[:visible])]
        declaration = SimpleNamespace(words=Words(), recover_s=60, stores_need_evidence=True)
        self.system = SimpleNamespace(declaration=declaration, abilities=self, observe=self.observe, has_leaders=True)
        self.supervisor = SimpleNamespace(running_pids=lambda: dict.fromkeys(sorted(self.running), 0))
        self.running_nodes = self.supervisor.running_pids
        self.supervisor.spec = lambda node: SimpleNamespace(container=None)
        self.supervisor.state = lambda node: None
        self.roles = SimpleNamespace(excluded=lambda: self.gone, left=[], topic="orders")
        self.known = KnownTopics(self)
        self.others = {}
        self.handled = set()
        self.habits = {}
        self.topology = SimpleNamespace(
            roles={"broker": BROKERS, "controller": ("controller-1",)},
            brokers=BROKERS,
            nodes=(*BROKERS, "controller-1"),
            spares=(),
            group_of=lambda node: "p" if node in BROKERS else None,
        )
        self.plan = SimpleNamespace(load=SimpleNamespace(topic="orders"))
        clock = SimpleNamespace(monotonic=lambda: self.now, monotonic_ns=lambda: 0, sleep=self.sleep)
        monkeypatch.setattr(messages, "time", clock)

    def sleep(self, seconds):
        self.now = round(self.now + seconds, 3)
        if change := self.changes.get(f"at_{self.now:g}"):
            change(self)

    async def observe(self, node, topic):
        leader = self.leaders[node]
        view = View(
            node, leader == node, True, leader, 1, end=self.ends[node], voters=self.voters, lacks_topic=self.lacks_topic
        )
        return {"p": view}

    async def read_topic(self, topic, known):
        if self.failure:
            raise TopicUnreadError(self.failure)
        return self.others.get(topic, self.stored)

    def has_queues(self, consumed=(), **others):
        """Make it a system of queues, with these keys in further ones."""

        async def describe_topics(node):
            return {name: "consumed" * (name in consumed and node == "b") for name in ("orders", *others)}

        self.others = {name: [StoredMessage("p", 0, key.encode()) for key in keys] for name, keys in others.items()}
        self.describe_topics = describe_topics
        self.consuming_removes = True

    def stop_supervising(self):
        pass

    def lost(self, keys=KEYS, topic="orders"):
        def ask(command):
            if command["do"] == "other-topics":
                return asyncio.run(other_topics(self, (), command["topic"]))
            return asyncio.run(self.known.read(command["topic"], self.faults, whole=command["whole"]))

        programs = {"handled": self.handled.copy, "behaviours": lambda topic: self.habits}
        return Messages(topic, None, None, typed_ask(ask), lambda topic, missing, _: Lost(missing), **programs).lost(
            keys
        )


def show_all(cluster):
    cluster.stored = [StoredMessage("p", at, key.encode()) for at, key in enumerate(KEYS)]


def test_a_key_that_a_healthy_cluster_keeps_lacking_is_lost(monkeypatch):
    cluster = Cluster(monkeypatch)
    assert (cluster.lost(), cluster.now) == (["order-3"], stored_topics.STANDSTILL_S)


def test_keys_that_are_there_need_no_healthy_cluster(monkeypatch):
    cluster = Cluster(monkeypatch, visible=3)
    cluster.running.remove("c")
    cluster.faults.append("kill:follower")
    assert (cluster.lost(), cluster.now) == ([], 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        (lambda cluster: cluster.running.remove("c"), "c does not run; 1 of 3 keys were not found so far"),
        (lambda cluster: cluster.running.remove("controller-1"), "controller-1 does not run"),
        (lambda cluster: cluster.faults.append("partition:halves"), "partition:halves is not healed"),
        (lambda cluster: cluster.ends.update(b=2), "b has p up to 2, and a up to 3"),
        (lambda cluster: cluster.leaders.update(c="c"), "do not agree on a running leader"),
        (lambda cluster: cluster.stored.clear(), "the client read nothing, although a reports data"),
        (lambda cluster: setattr(cluster, "failure", "7 were trimmed"), "7 were trimmed"),
    ],
)
def test_a_read_that_may_be_incomplete_proves_no_loss(monkeypatch, damage, reason):
    cluster = Cluster(monkeypatch)
    damage(cluster)
    with pytest.raises(UnprovenError, match=f"not proven complete: .*{reason}"):
        cluster.lost()


@pytest.mark.parametrize("second", [2, 20])
def test_a_key_that_becomes_visible_later_is_waited_for(monkeypatch, second):
    """After 2 s although all nodes agree, and after 20 s while a follower is down."""
    cluster = Cluster(monkeypatch, **{f"at_{second}": show_all})
    if second > stored_topics.STANDSTILL_S:
        cluster.running.remove("c")
    assert (cluster.lost(), cluster.now) == ([], second)


def test_the_wait_begins_again_when_the_missing_keys_change(monkeypatch):
    def show_second(cluster):
        cluster.stored.append(StoredMessage("p", 1, b"order-2"))

    assert Cluster(monkeypatch, visible=1, at_2=show_second, at_4=show_all).lost() == []


def test_neither_a_destroyed_broker_nor_one_without_a_replica_is_waited_for(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.running.remove("c")
    cluster.gone = ["c"]
    cluster.voters = ("a",)
    cluster.ends["b"] = 0
    cluster.leaders["b"] = ""
    assert cluster.lost() == ["order-3"]


@pytest.mark.slow
def test_a_topic_that_all_brokers_deny_is_lost_only_if_the_lab_created_it(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.lacks_topic = True
    with pytest.raises(UnprovenError, match="no node has a topic order; there are orders"):
        cluster.lost(topic="order")
    assert (cluster.now, cluster.lost()) == (0, KEYS)


def test_what_consumers_have_removed_is_not_lost_after_the_nodes_have_forgotten_it(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.has_queues(consumed=["orders"])
    asyncio.run(cluster.known.look())  # as before each fault
    cluster.has_queues()
    with pytest.raises(UnprovenError, match=r"1 of 3 keys .* need not be lost: consumed\. .* unhandled\(\)"):
        cluster.lost()
    cluster.handled.add("order-3")
    assert (cluster.lost(), cluster.now) == ([], 0)


def test_what_consumers_have_left_is_read_when_the_cluster_has_recovered(monkeypatch):
    cluster = Cluster(monkeypatch, at_2=lambda cluster: cluster.leaders.update(c="a"))
    cluster.has_queues(consumed=["orders"])
    cluster.leaders["c"] = ""
    cluster.handled.add("order-3")
    assert (cluster.lost(), cluster.now) == ([], 2)


def test_handled_keys_are_not_lost_on_a_system_that_cannot_tell_what_was_consumed(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.consuming_removes = True
    assert cluster.lost() == ["order-3"]
    cluster.handled.add("order-3")
    assert cluster.lost() == []


@pytest.mark.parametrize(
    ("kind", "visible", "queues", "words"),
    [
        ("bypasses", 0, {}, "need not be lost: as a connection shows"),
        ("bypasses", 0, {"billing": KEYS}, "3 are in billing"),
        ("bypasses", 2, {}, ""),  # so the messages do reach the topic
        ("removes", 2, {}, "need not be lost: as a connection shows"),
    ],
)
def test_keys_that_a_program_sent_past_the_topic_or_removed_are_not_lost(monkeypatch, kind, visible, queues, words):
    cluster = Cluster(monkeypatch, visible=visible)
    cluster.has_queues(**queues)
    cluster.habits[kind] = ["as a connection shows"]
    if words:
        with pytest.raises(UnprovenError, match=words):
            cluster.lost()
    cluster.handled.update(KEYS)
    assert cluster.lost() == ([] if words else ["order-3"])


@pytest.mark.slow
def test_faults_go_by_a_programs_topic_once_a_broker_has_it_and_its_end_is_a_loss(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.lacks_topic, cluster.topology.groups, cluster.roles.ask_all = True, (), mock.AsyncMock()
    assert (asyncio.run(cluster.known.follow("tasks")), cluster.roles.topic) == (False, "orders")
    cluster.lacks_topic = False
    asyncio.run(cluster.known.look())
    cluster.lacks_topic = True
    assert (cluster.roles.topic, cluster.lost(topic="tasks")) == ("tasks", KEYS)


def test_a_handled_message_is_lost_from_a_log_all_the_same(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.handled.add("order-3")
    assert cluster.lost() == ["order-3"]


@pytest.mark.parametrize(
    ("visible", "queues", "words"),
    [
        (0, {"billing": KEYS}, "none of the 3 keys is in orders, but 3 are in billing"),
        (0, {"billing": ['{"id": "order-1"}']}, "a message of billing contains order-1"),
        (0, {"billing": [], "consumed": ["billing"]}, "may have gone to billing"),
        (2, {"dead": KEYS[2:]}, "1 of 3 keys are not in orders, but 1 are in dead"),
        (2, {"audit": KEYS}, ""),  # it gets a copy of each message
        (0, {"billing": ["bill-1"]}, ""),
    ],
)
def test_keys_that_went_to_another_topic_are_not_lost(monkeypatch, visible, queues, words):
    cluster = Cluster(monkeypatch, visible=visible)
    cluster.has_queues(**queues)
    if words:
        with pytest.raises(UnprovenError, match=words):
            cluster.lost()
    else:
        assert cluster.lost() == KEYS[visible:]
    assert cluster.now == stored_topics.STANDSTILL_S


def test_the_keys_that_the_client_names_count_as_a_whole(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.stored = [StoredMessage("p", 0, b"x", ("17-0", "order 5")), StoredMessage("q", 0, b"y", ("18-0", "6"))]
    assert cluster.lost(["order 5", "6", "5"]) == ["5"]


def test_messages_that_share_a_key_are_counted(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.stored = [StoredMessage("p", 0, b"", (key,)) for key in ("ann", "ann", "bob")]
    assert cluster.lost(["ann", "ann", "bob"]) == []
    with pytest.raises(UnprovenError, match="acknowledged more often"):
        cluster.lost(["ann", "ann", "bob", "bob"])


@pytest.mark.parametrize(
    ("place", "targets", "is_doubted"),
    [("store", ["a"], False), (".", ["a"], True), ("store", ["b"], True), (".", ["controller-1"], False)],
)
def test_a_power_cut_counts_only_if_the_messages_lay_in_the_store(monkeypatch, tmp_path, place, targets, is_doubted):
    """Only the broker a writes the messages, and all have other data in their stores."""
    cluster = Cluster(monkeypatch)
    cluster.stored = [StoredMessage("p", 0, b"a book for Ann")]
    cluster.folder = SimpleNamespace(node=lambda node: tmp_path / node)
    cluster.system.store_of = lambda node: tmp_path / node / "store"
    for node in cluster.running:
        cluster.system.store_of(node).mkdir(parents=True)
        (cluster.system.store_of(node) / "pid").write_text("17")
    (tmp_path / "a" / place / "log").write_bytes(b"\0a book for Ann\0")
    doubts = asyncio.run(store_doubts(cluster, [("power:leader", targets)], [].append))
    assert [doubt.startswith("there is no evidence that power:leader") for doubt in doubts] == [True] * is_doubted


def test_roles_partitions_and_settings_are_arguments_of_a_cluster():
    """RocketMQ has brokerRole in another table."""
    options = {"system": "kafka", "roles": {"controller": 3}, "partitions": 6}
    tables, _ = tables_of_arguments(None, None, ["orders"], {"brokerRole": 1, "topic.retention.ms": -1}, options)
    assert tables["load"] == {"queues": 6, "topic": "orders"}
    assert (tables["cluster"]["roles"], "partitions" in tables["cluster"]) == ({"controller": 3}, False)
    assert tables["broker"] == {"brokerRole": 1, "topic.retention.ms": -1}


def test_the_status_has_partitions_and_roles_in_the_words_of_the_system():
    def node(name, kind, role, groups):
        return {"node": name, "kind": kind, "role": role, "groups": groups, "state": "running", "address": "x",
                "epoch": None}  # fmt: skip

    nodes = [
        node("a", "broker", "master", {"partition-0": "slave", "partition-1": "master", "partition-2": "slave"}),
        node("controller-1", "controller", "controller", {"controller": "master"}),
    ]
    status = {"nodes": nodes, "titles": {"master": "leader", "slave": "follower"}, "clients": [], "faults": []}
    lines = status_text(decoded_answer(GetStatus(), status | {"broken": [], "folder": ""})).splitlines()
    assert [" ".join(line.split()) for line in lines[:2]] == [
        "a running broker x leader of partition-1; follower of partition-0, partition-2",
        "controller-1 running controller x leads its role",
    ]


@pytest.mark.slow
def test_nobody_waits_for_the_recovery_of_a_topic_that_is_never_complete(tmp_path):
    async def story(cluster):
        return await read_topic(cluster, (), cluster.plan.load.topic)

    def answer_after(error):
        stored = f"    def stored(self, topic):\n        raise {error}('consumed')\n    def close(self):"
        (tmp_path / error).mkdir()
        return with_cluster(tmp_path / error, story, {"    def close(self):": stored})

    final = answer_after("NeverComplete")
    passing = answer_after("OSError")
    assert (final.final, bool(passing.final), passing.patience_s > 0) == ("consumed", False, True)


@pytest.mark.parametrize(
    "body", ["yield Stored(b'left'); raise NeverComplete('gap')", "raise NeverComplete('gap', found=[Stored(b'left')])"]
)
def test_a_topic_with_a_gap_still_shows_what_is_left(tmp_path, body):
    async def story(cluster):
        return await read_topic(cluster, (), cluster.plan.load.topic)

    stored = f"    def stored(self, topic):\n        {body}\n    def close(self):"
    answer = with_cluster(tmp_path, story, {"    def close(self):": stored})
    assert (answer.final, len(answer.messages)) == ("gap", 1)
