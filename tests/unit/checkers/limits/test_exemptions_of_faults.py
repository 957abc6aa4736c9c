"""Findings that a fault at the right node and time excuses, and that any other fault does not."""

import pytest

from checkers.checks.consumers.unhandled_messages import unknown_outcomes, with_causes
from checkers.checks.replication.one_leader_per_term import check_leaders
from checkers.checks.service.deregistration import deregistrations
from checkers.checks.service.progress_with_quorum import check_progress
from checkers.checks.service.routes_lead_to_leaders import check_routes
from checkers.checks.soundness.faults_proven import check_fault_proof
from checkers.history.columns import HANDLE
from tests.unit.checkers.limits.parts import facts_of, fault, status
from tests.unit.checkers.raft import CLIENT, SERVERS, THREE, A, B, C
from tests.unit.checkers.story import GROUP

EARLY = (1, 1, 1, 1)


@pytest.mark.parametrize(("second_vote", "finding"), [(B, "double-vote"), ("", "forgotten-vote")])
@pytest.mark.parametrize(
    ("kind", "node", "done", "is_excused"),
    [
        ("destroy", C, 9.9, False),
        ("destroy", C, 10, True),
        ("destroy", C, 20, True),
        ("destroy", C, 20.1, False),
        ("destroy", B, 15, False),
        ("kill", C, 15, False),
    ],
)
def test_a_node_forgets_its_vote_only_with_its_store(second_vote, finding, kind, node, done, is_excused):
    faults = [fault("destroy", C, at=EARLY), fault(kind, node, at=(2, done, 30, 31))]
    votes = [
        status(C, 10, vote=A),
        status(C, 20, vote=second_vote),
        status(A, 21, vote=A),
        status(A, 22, vote=second_vote),
    ]
    record = check_leaders(facts_of(faults=faults, statuses=votes))
    assert record.counts[finding] == 2 - is_excused
    assert [exemption.kind for exemption in record.excuses] == (["lost-store"] if is_excused else [])


@pytest.mark.parametrize(
    ("group", "window", "excluded", "is_proven"),
    [
        ({}, fault("destroy", C), C, True),
        ({}, fault("destroy", B, C), f"{B},{C}", False),
        ({}, fault("destroy", B, C), C, True),
        ({}, fault("remove", B, C), f"{B},{C}", True),
        ({"needed_roles": {"keeper": 2}}, fault("destroy", "y"), "y", False),
        ({"needed_roles": {"keeper": 1}}, fault("destroy", "y"), "y", True),
        ({"elects": "by-hand"}, fault("destroy", C), C, False),
        ({"elects": "by-hand"}, fault("destroy", "y"), "y", True),
        ({"elects": "by-hand"}, fault("promote", C), "y", False),
    ],
)
def test_a_group_that_has_lost_needed_nodes_for_good_need_not_recover(group, window, excluded, is_proven):
    meta = {"groups": {GROUP: {"nodes": THREE, **group}}, "roles": {"keeper": ["x", "y"]}}
    facts = facts_of(f"at 30 s; drain D4=false excluded={excluded}", [fault("kill", A, at=EARLY), window], **meta)
    assert [anomaly.severity.value for anomaly in check_progress(facts).anomalies] == [
        "violation" if is_proven else "undecided"
    ]


@pytest.mark.parametrize(
    ("restarted", "ready", "silent_s"), [(10, 20, 10), (12, 25, 8), (9, 25, None), (12, 19, None), (19.5, 25, None)]
)
def test_a_restarted_node_may_wait_for_the_leader_that_is_away(restarted, ready, silent_s):
    faults = [fault("kill", "stranger", B, at=(1, 2, 3, restarted)), fault("pause", "stranger", B, A)]
    facts = facts_of(
        "at 30 s; c0 sends a: SEND_OK at 0", faults, [status(B, ready)], claims={"restarted_need_leader": True}
    )
    text = f"For {silent_s} s {GROUP} owed no progress: {B} had restarted, and needed {A} to catch up."
    assert check_progress(facts).details.get("not owed") == (silent_s and [text])


@pytest.mark.parametrize(
    ("ended", "is_cut_off", "cause"),
    [(9.9, False, "kill@10"), (10, True, "kill@10"), (21, True, "kill@10"), (21.1, False, None)],
)
def test_a_kill_of_the_consumer_cuts_off_a_handling(ended, is_cut_off, cause):
    phrases = f"c0 sends a: SEND_OK at 0; at 5 s; c1 handles a@0; at {ended - 0.001} s; c1: unknown"
    facts = facts_of(phrases, [fault("kill", CLIENT, at=EARLY), fault("kill", CLIENT)])
    assert unknown_outcomes(facts, "g", HANDLE).tolist() == [not is_cut_off]
    (message,) = with_causes(facts, "g", facts.promised.nonzero()[0])
    assert (message.kill and message.kill.id) == cause


@pytest.mark.parametrize(
    ("times", "servers"), [((1, 2, 3, 9.9), 2), ((1, 2, 3, 10), 1), ((21, 22, 23, 24), 1), ((21.1, 22, 23, 24), 2)]
)
def test_a_name_server_that_was_down_meanwhile_is_not_measured(times, servers):
    facts = facts_of(
        f"route all: {A}; at 15 s; route all: {B}", [fault("kill", A), fault("kill", SERVERS[1], at=times)]
    )
    assert [row.ns for row in deregistrations(facts)] == SERVERS[:servers]


@pytest.mark.parametrize(
    ("window", "is_exempt"),
    [
        (fault("partition", A, cut=frozenset({(A, SERVERS[0])})), True),
        (fault("partition", A, cut=frozenset({(SERVERS[0], A)})), True),
        (fault("partition", A, cut=frozenset({(A, B)})), False),
        (fault("partition", C, cut=None), True),
        (fault("promote", A), False),
        (fault("starve", C), False),
        (fault("clock", A), False),
        (fault("clock", SERVERS[0]), True),
        (fault("starve", A, at=(1, 2, 3, 13.001)), True),
        (fault("starve", A, at=(1, 2, 3, 13)), False),
        (fault("starve", SERVERS[0], at=(15.002, 16, 17, 18)), True),
        (fault("starve", SERVERS[0], at=(15.002000001, 16, 17, 18)), False),
    ],
)
def test_a_route_may_be_stale_only_around_a_fault_between_its_server_and_the_leader(window, is_exempt):
    phrases = f"c0 sends a: SEND_OK at 0; at 15 s; route {SERVERS[0]}: {B}; at 30 s; c0 sends b: SEND_OK at 1"
    record = check_routes(facts_of(phrases, [fault("starve", A, at=EARLY), window]))
    assert [exemption.steps for exemption in record.excuses] == ([(window.id,)] if is_exempt else [])
    counts = record.counts
    assert (counts["exempt"], "stale-route" in counts, "unregistered-leader" in counts) == (
        is_exempt,
        not is_exempt,
        not is_exempt,
    )


@pytest.mark.parametrize(
    ("targets", "asked", "with_messages", "with_data", "has_reached_data"),
    [
        ("ab", "abc", "b", "", True),
        ("ab", "abc", "c", "ab", False),
        ("a", "bc", "c", "", True),
        ("xc", "abcx", "a", "cx", False),
        ("py", "xy", "", "y", True),
        ("y", "xy", "a", "x", False),
        ("y", "ax", "", "ax", True),
        ("y", "ax", "", "a", False),
        ("p", "ap", "", "", True),
    ],
)
def test_a_power_cut_must_have_hit_a_node_whose_store_has_data(
    targets, asked, with_messages, with_data, has_reached_data
):
    """a and b are replicas, c is another broker, x and y keep other data, and p keeps none."""
    roles = {"broker": [*"abc"], "keeper": [*"xy"], "proxy": ["p"]}
    claims = {"abilities": {"stores_need_evidence": True}, "storing_roles": ["broker", "keeper"]}
    stores = f"lab stores; lab stores asked={[*asked]} with_messages={[*with_messages]} with_data={[*with_data]}"
    facts = facts_of(
        stores.replace("'", '"'),
        [fault("power", *targets)],
        claims=claims,
        roles=roles,
        groups={GROUP: {"nodes": [*"ab"]}},
    )
    assert ("no-effect (undecided)" not in check_fault_proof(facts).counts) is has_reached_data
