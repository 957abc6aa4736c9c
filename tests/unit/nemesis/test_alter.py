"""The step alter: when a change is proven, when it is not, and when its outcome is unknown."""

import asyncio
import dataclasses

import pytest

from nemesis.active_faults import ZONES
from nemesis.catalogue import CatalogueError, effects_of, parse
from nemesis.effects import Effect
from nemesis.fault import UNKNOWN_OUTCOME, FaultRun, Verified
from nemesis.injectors.topic_admin import TopicRequest
from nemesis.world import InjectorError, NodeState
from tests.unit.nemesis.fake_world import FakeWorld

LEADER, FOLLOWER = BROKERS = ("broker-a-0", "broker-a-1")


class FakeTopics:
    """Two brokers with a limit of 1. ``on_send`` runs within each request, before it is carried out."""

    def __init__(self):
        self.lock = asyncio.Lock()
        self.values = dict.fromkeys(BROKERS, 1)
        self.obeying = BROKERS
        self.known_brokers = BROKERS
        self.sent = 0
        self.on_send = None

    async def brokers(self):
        return self.known_brokers

    async def requests(self, change):
        return [TopicRequest(change, "orders", 7, "set it to 7")]

    async def send(self, request):
        self.sent += 1
        if self.on_send:
            await self.on_send()
        self.values |= dict.fromkeys(self.obeying, request.value)

    async def reported(self, request, node):
        if isinstance(value := self.values[node], Exception):
            raise value
        return value


@pytest.fixture
def fake():
    fake = FakeWorld()
    fake.topics = FakeTopics()
    fake.world = dataclasses.replace(fake.world, topics=fake.topics)
    fake.world.ledger.worsen(ZONES, {})
    return fake


def injected(fake):
    return asyncio.run(FaultRun("f1", parse("alter:limit").fault(), fake.world).inject())


def test_a_change_that_all_brokers_report_is_proven(fake):
    record = injected(fake)
    assert (record.verified, record.has_unknown_outcome) == (Verified.TRUE, False)
    assert record.evidence["reported"] == {LEADER: 7, FOLLOWER: 7}
    assert record.evidence["request"] == {"change": "limit", "topic": "orders", "value": 7}


@pytest.mark.parametrize("follower", [1, InjectorError("no answer")])
def test_one_broker_that_does_not_report_it_disproves_it(fake, follower):
    fake.topics.obeying = [LEADER]
    fake.topics.values[FOLLOWER] = follower
    assert injected(fake).verified is Verified.FALSE


@pytest.mark.parametrize(("obeying", "verified"), [([LEADER], Verified.TRUE), ([], Verified.FALSE)])
def test_brokers_that_need_not_know_it_neither_prove_nor_disprove_it(fake, obeying, verified):
    fake.topics.obeying, fake.topics.values = obeying, dict.fromkeys(BROKERS)
    assert injected(fake).verified is verified


def test_a_refused_request_is_sent_again(fake):
    async def refuse_once():
        if fake.topics.sent == 1:
            raise InjectorError("not the leader")

    fake.topics.on_send = refuse_once
    fake.world = dataclasses.replace(fake.world, patience=dataclasses.replace(fake.world.patience, member_s=60))
    assert (injected(fake).verified, fake.topics.sent) == (Verified.TRUE, 2)


def test_a_request_that_a_healthy_cluster_refuses_is_not_proven(fake):
    async def refuse():
        raise InjectorError("forbidden")

    fake.topics.on_send = refuse
    record = injected(fake)
    assert (record.verified, record.has_unknown_outcome) == (Verified.FALSE, False)


@pytest.mark.parametrize("is_back", [False, True])
def test_a_server_that_dies_during_the_call_leaves_the_outcome_unknown_and_is_not_asked_again(fake, is_back):
    async def die():
        await fake.processes.kill(LEADER, "f2")
        if is_back:
            await fake.processes.start(LEADER)
        raise InjectorError("connection reset")

    fake.topics.on_send = die
    record = injected(fake)
    assert (record.verified, record.has_unknown_outcome, fake.topics.sent) == (Verified.TRUE, True, 1)
    assert LEADER in record.evidence[UNKNOWN_OUTCOME]


def test_a_cut_that_begins_and_ends_during_the_call_leaves_the_outcome_unknown(fake, monkeypatch):
    ledger = fake.world.ledger
    has_looked = asyncio.Event()
    active = ledger.active
    monkeypatch.setattr(ledger, "active", lambda: has_looked.set() or active())

    async def cut():
        ledger.cut("f2", frozenset({BROKERS}))
        await has_looked.wait()
        ledger.restore("f2")
        raise InjectorError("timeout")

    fake.topics.on_send = cut
    assert injected(fake).has_unknown_outcome


def test_the_running_brokers_confirm_a_change_while_another_is_down(fake):
    fake.processes.states[FOLLOWER] = NodeState.DEAD
    fake.world.ledger.add_nodes("f2", [FOLLOWER])
    record = injected(fake)
    assert (record.verified, record.has_unknown_outcome) == (Verified.TRUE, False)
    assert record.evidence["reported"] == {LEADER: 7}


def test_without_a_leader_nothing_is_sent_and_the_step_may_be_skipped(fake):
    fake.topics.known_brokers = ()
    fake.world.ledger.skips_missed = True
    assert (injected(fake).skipped, fake.topics.sent) == (True, 0)


def test_the_effects_follow_from_the_word():
    assert effects_of("alter").does == effects_of("alter:delete-topic").does == {Effect.ALTERS_TOPIC}
    assert effects_of("alter:replicas,when=elected").has(Effect.ADDS_MEMBER)
    assert effects_of("alter:partitions").has(Effect.ADDS_PARTITIONS)


def test_a_misspelled_change_gets_the_right_word():
    with pytest.raises(CatalogueError) as caught:
        parse("alter:partitons")
    assert caught.value.meant == "alter:partitions"
