"""A name server tells a superseded master which master supersedes it, also soon after the name server's own start."""

from dataclasses import replace
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nodes.namesrv.registration import DataVersion, RegistrationBody, TopicConfig
from nodes.namesrv.routes import Registration, RegistrationResult, Routes
from nodes.replication.master_slave.master_epochs import MasterEpoch, epoch_number_of
from tests.examples import examples

A = "10.0.0.1:10911"
B = "10.0.0.2:10911"
C = "10.0.0.3:10911"


def register(
    table: Routes, address: str, promotions: int, start: int, id_: str = "", broker_id: int = 0
) -> RegistrationResult:
    topics = {name: TopicConfig(name, 4, 4) for name in ("TBW102", "T")}
    body = RegistrationBody(topics, DataVersion(1, epoch_number_of(promotions, start), 1))
    registration = Registration("C", "broker-a", broker_id, address, address + "1", body, epoch_id=id_)
    return table.register(registration, 0, address)


def master(table: Routes) -> str | None:
    group = table.group("broker-a")
    return None if group is None else group.addresses.get(0)


def test_a_master_that_returns_is_told_whom_to_follow_and_as_which_one() -> None:
    table = Routes()
    register(table, A, 0, 1, "a")
    register(table, B, 0, 0, broker_id=1)
    register(table, C, 0, 0, broker_id=2)
    table.connection_closed(A, 0)
    assert register(table, B, 1, 1, "b").deposed is None, "the old one is gone already"
    result = register(table, A, 0, 9, "a9")
    assert result.dropped
    assert result.superseded_by == MasterEpoch(epoch_number_of(1, 1), "b")
    assert (result.free_id, result.master_address, result.master_ha_address) == (1, B, B + "1")
    assert master(table) == B


def test_a_promotion_stays_in_force_while_the_promoted_master_is_away() -> None:
    table = Routes()
    register(table, B, 2, 1, "b")
    table.unregister("C", "broker-a", B, 0)
    result = register(table, A, 1, 5, "a")
    assert (result.superseded_by, result.master_address, result.free_id) == (
        MasterEpoch(epoch_number_of(2, 1), "b"),
        None,
        1,
    )
    assert master(table) is None
    assert not register(table, B, 2, 2, "b2").dropped, "it comes back"
    assert not register(table, A, 3, 1, "a2").dropped, "an operator wants the other one"


def test_without_promotions_a_group_may_be_made_anew_with_empty_disks() -> None:
    table = Routes()
    register(table, A, 0, 7, "a")
    table.unregister("C", "broker-a", A, 0)
    assert not register(table, B, 0, 1, "b").dropped


def test_a_name_server_that_starts_empty_names_the_first_and_then_the_right_one() -> None:
    table = Routes()
    register(table, A, 0, 2, "a")
    assert master(table) == A
    result = register(table, B, 1, 1, "b")
    assert result.deposed is not None
    assert result.deposed.connection == A, "its connection is closed, so that it asks again at once"
    assert master(table) == B
    assert register(table, A, 0, 2, "a").superseded_by == MasterEpoch(epoch_number_of(1, 1), "b")


def test_a_sign_of_life_changes_nothing_but_the_time() -> None:
    table = Routes()
    register(table, A, 1, 1, "a")
    [before] = table.brokers()
    table.touch("C", A, 5)
    assert table.brokers() == [replace(before, seen_ms=5)]


def test_brokers_of_release_0_1_0_are_dropped_without_a_word() -> None:
    table = Routes()
    register(table, B, 1, 1, "b")
    assert register(table, A, 0, 2) == RegistrationResult(dropped=True)
    assert register(table, A, 1, 1).dropped, "a promotion by that release counts as a start: whoever is there stays"


@pytest.mark.parametrize("broker_id", [0, 1])
def test_two_brokers_with_one_id_are_told(broker_id: int) -> None:
    """Masters that send no id of their epoch, and slaves: neither supersedes the other, and the last registration
    counts."""
    table = Routes()
    assert register(table, A, 0, 0, broker_id=broker_id).conflicting_address is None
    assert register(table, B, 0, 0, broker_id=broker_id).conflicting_address == A
    assert register(table, B, 0, 0, broker_id=broker_id).conflicting_address is None
    assert register(table, A, 0, 0, broker_id=broker_id).conflicting_address == B


RANKS = st.tuples(st.integers(0, 2), st.integers(1, 3))


@pytest.mark.slow
@settings(max_examples=examples(60, 300), deadline=None, derandomize=True)
@given(st.lists(RANKS, min_size=2, max_size=4), st.integers(0, 2**32), st.lists(st.booleans(), max_size=8))
def test_whatever_the_order_all_name_servers_end_with_the_same_master(
    ranks: list[tuple[int, int]], seed: int, restarts: list[bool]
) -> None:
    """Masters register repeatedly and in any order, and name servers restart in between."""
    rng = Random(seed)
    brokers = [(f"10.0.0.{n}:1", promotions, start, f"{n:x}") for n, (promotions, start) in enumerate(ranks)]
    best = max(brokers, key=lambda one: (one[1], one[2], one[3]))
    tables = [Routes(), Routes()]
    for restarted in [*restarts, False]:
        for at, table in enumerate(tables):
            tables[at] = Routes() if restarted else table
            for broker in rng.sample(brokers, len(brokers)):
                register(tables[at], *broker)
    assert {master(table) for table in tables} == {best[0]}
