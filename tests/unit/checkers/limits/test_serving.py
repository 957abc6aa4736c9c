"""When nodes were down, which answers a fault rules out, and when a group had to serve."""

from dataclasses import replace

import pytest

from checkers.checks.service.follower_catch_up import catch_up_text
from checkers.checks.soundness.unanswered_operations import registered_at
from checkers.facts.causes.weaker_promises import weaker_promises
from checkers.facts.faults.fault_groups import groups_hit
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.leaders.splits import possible_splits
from checkers.facts.observations import Listing, Route
from checkers.facts.service import serving_conditions as serving
from checkers.facts.serving.fault_states import FaultState
from checkers.facts.serving.participants import Participants
from checkers.facts.serving.quorums import after_restarts, must_serve, stuck_voters
from tests.unit.checkers.limits.parts import facts_of, fault, ns, span, status
from tests.unit.checkers.raft import SERVERS, THREE, A, B, C
from tests.unit.checkers.story import GROUP

EARLY = (1, 2, 3, 4)
LEADS = {"role": "leader", "serving": True}


def route(asked, took=0, leader=A, server=SERVERS[1], **fields):
    groups = {"other": Listing({}, 1, 1), GROUP: Listing({"0": leader}, 1, 1)}
    return replace(Route(0, server, "1", "lab", ns(asked), ns(asked + took), True, "t", groups), **fields)


@pytest.mark.parametrize(
    ("other", "statuses", "spans"),
    [
        (fault("kill", B), [], [(11, 20)]),
        (fault("pause", A, at=EARLY), [], [(2, 3), (11, 20)]),
        (fault("restart", A, at=EARLY), [], [(11, 20)]),
        (fault("kill", A, at=(1, 2, 15, 16), injected=Proof.FALSE), [], [(11, 15)]),
        (fault("kill", A, at=(1, 2, 11, 16)), [], [(2, 11)]),
        (fault("kill", A, at=(1, 2, 10.5, 16)), [], [(2, 10.5), (11, 20)]),
        (fault("kill", A, at=(1, 2, 15, 15), heal_seen=False), [], [(2, 20)]),
        (fault("kill", B), [status(A, 11), status(A, 14, 1), status(A, 16)], [(11, 14)]),
    ],
)
def test_a_node_is_surely_down_until_any_healing_or_its_own_answer(other, statuses, spans):
    facts = facts_of(faults=[other, fault("kill", A)], statuses=statuses)
    assert serving.surely_down(facts, A) == [span(*times) for times in spans]


@pytest.mark.parametrize(
    ("before", "answer", "is_impossible"),
    [
        (status(A, 10), status(A, 12), True),
        (status(A, 10, 0.5), status(A, 12), False),
        (status(A, 10), status(A, 11), False),
        (status(A, 10), status(A, 19, 1), False),
        (status(A, 10), status(A, 12, incarnation="2"), False),
        (status(A, 10, incarnation=None), status(A, 12, incarnation=None), False),
    ],
)
def test_only_the_killed_incarnation_cannot_answer(before, answer, is_impossible):
    kill = fault("kill", B, A)
    facts = facts_of(
        faults=[kill], statuses=[status(A, 1, incarnation="0"), before, status(A, 11.5, incarnation="7"), answer]
    )
    assert serving.answers_while_down(facts, kill) == [answer] * is_impossible


@pytest.mark.parametrize(
    ("kind", "incarnations", "is_impossible"),
    [
        ("kill", {10: "1"}, True),
        ("kill", {10.5: "1"}, False),
        ("kill", {10: None}, False),
        ("kill", {1: "0", 10: "1", 11: "9", 15: "1", 20: "2", 30: "3"}, True),
        ("kill", {10: "1", 15: "2"}, False),
        ("kill", {10: "1", 20: "3"}, False),
        ("kill", {10: "1", 20: None}, False),
        ("pause", {10: "1", 20: "2"}, False),
        ("clock", {10: "1"}, False),
    ],
)
def test_an_answer_to_a_client_is_impossible_only_without_a_start_in_between(kind, incarnations, is_impossible):
    window = fault(kind, B, A)
    statuses = [status(A, second, incarnation=number) for second, number in incarnations.items()]
    sends = "at 10.999 s; c0 sends a b c: SEND_OK at 0 1 2; at 19.998 s; c0 sends d: SEND_OK at 3"
    facts = facts_of(
        sends, [window], [*statuses, status(C, 15, incarnation="9"), status(A, 16, answered=False, incarnation="9")]
    )
    assert serving.answers_to_clients(facts, window) == [(4, 5, A), (6, 7, A)] * is_impossible


def test_no_answer_passes_a_cut_in_either_direction():
    cut = fault("partition", cut=frozenset({(SERVERS[1], "client-1"), ("lab", SERVERS[1])}))
    possible = [route(11), route(19, 1), route(12, answered=False), route(12, server=SERVERS[0])]
    routes = [replace(answer, source="client-1") for answer in (*possible, route(12))]
    assert serving.answers_across_cut(facts_of(routes=[route(12), *routes]), cut) == routes[-1:]


@pytest.mark.parametrize(
    ("down", "cuts", "to_one", "to_all"),
    [
        ("", "", True, True),
        ("amp", "", True, True),
        ("ab", "", False, False),
        ("mn", "", False, False),
        ("pq", "", False, False),
        ("x", "", True, False),
        ("", "yc", True, False),
        ("", "cx yb", False, False),
        ("", "ca cb cx cy", True, True),
        ("", "ca cx cy", False, False),
        ("", "mc nb", False, False),
        ("", "mc yn", True, False),
        ("", "yp yq", True, True),  # clients ask only the name servers
        ("a", "cp cq", False, False),
        ("p", "qr", False, False),
    ],
)
def test_a_group_must_serve_the_clients_that_reach_every_possible_leader(down, cuts, to_one, to_all):
    """a, b and c vote, x and y are clients, m and n name servers, and two of p, q and r are needed."""
    roles = Participants(tuple("abc"), 2, tuple("xy"), tuple("mn"), ((("z",), 1), (tuple("pqr"), 2)))
    facts = facts_of()
    state = FaultState(0, 1, frozenset(down), frozenset(map(tuple, cuts.split())), ())
    for broken in (state, replace(state, down=frozenset(), degraded=state.down)):
        assert must_serve(facts, broken, roles) is to_one
        assert must_serve(facts, broken, roles, every_client=True) is to_all
    assert set(roles.names) == set("abcxymnzpqr")


@pytest.mark.parametrize(
    ("down", "cuts", "elects", "stuck"),
    [
        ("", "ca cb cp", "in-sync", "c"),
        ("q", "ca cb cp", "in-sync", ""),
        ("c", "", "in-sync", ""),
        ("c", "", "by-hand", "c"),
        ("", "ca cb ab", "in-sync", "abc"),
    ],
)
def test_a_leader_without_followers_stays_while_a_controller_hears_it(down, cuts, elects, stuck):
    roles = Participants(tuple("abc"), 2, (), (), ((tuple("pq"), 1),))
    state = FaultState(0, 1, frozenset(down), frozenset(map(tuple, cuts.split())), ())
    assert stuck_voters(facts_of(), state, roles, elects) == set(stuck)


@pytest.mark.parametrize(
    ("starting", "begin"),
    [
        ([("a", 10, 15)], 10),
        ([("a", 10, 15), ("b", 9, 13), ("c", 9, 12)], 13),
        ([("a", 9, 30), ("b", 9, 30)], 20),
        ([("a", 11, 15), ("b", 9, 13)], 10),
    ],
)
def test_starting_nodes_excuse_only_until_a_quorum_is_ready(starting, begin):
    roles = Participants(tuple("abc"), 2, ("x",), ("m",))
    state = FaultState(10, 20, frozenset(), frozenset(), ())
    assert after_restarts(facts_of(), state, roles, starting).begin == begin


def catching_up(first, last, leader=(), named=A):
    """Return the text for a group in which C has reported `first` and `last`, and the others are at 9."""
    level = {"end": 9, "commit": 9, "leader": A}
    statuses = [
        status(A, 10, **level | LEADS | {"end": 8}),
        status(A, 30, **level | LEADS | dict(leader)),
        status(B, 20, **level),
    ]
    statuses += [
        status(C, 9, term=0),
        status(C, 10, **level | first),
        status(C, 30, **level | last),
        status(C, 31, term=2),
    ]
    ignored = [route(30, leader=B, source="client-1"), route(30, leader=B, answered=False), route(30, 1, B)]
    routes = [route(10, server=SERVERS[0]), route(30 if named else 9, leader=named or A), *ignored]
    return catch_up_text(facts_of(statuses=statuses, routes=routes), GROUP, ns(30))


def at(end, commit, **fields):
    return {"end": end, "commit": commit, **fields}


@pytest.mark.parametrize(
    ("first", "last", "text"),
    [
        (at(3, 2), at(5, 2), f"{C} lacked 4 bytes and had got 2 of them"),
        (at(9, 2), at(9, 3), f"{C} had committed 3 of 9 bytes and went on"),
        (
            {"answered": False},
            {},
            "all replicas were equal in their last answers, but some came too late to see it hold",
        ),
        ({}, {}, ""),
        (at(5, 2), at(5, 3), ""),
        (at(8, 3), at(9, 3), ""),
        (at(3, 3), at(5, 2), ""),
        (at(10, 2), at(9, 3), ""),
        (at(3, 2), at(10, 3), ""),
        (at(3, 2), at(5, 6), ""),
        (at(None, 2), at(9, 9), ""),
        (at(3, None), at(5, 3), ""),
        (at(3, 2), at(5, 3, role="candidate"), ""),
        (at(3, 2), at(5, 3, leader=B), ""),
        (at(3, 2), at(5, 3, term=2), ""),
        ({"answered": False}, {"answered": False}, ""),
    ],
)
def test_a_group_is_only_late_if_each_follower_moves_towards_the_leader(first, last, text):
    assert catching_up(first, last) == text


@pytest.mark.parametrize(
    ("leader", "named"), [({"commit": 8}, A), ({"serving": False}, A), ({"role": "follower"}, A), ({}, B), ({}, None)]
)
def test_that_needs_a_serving_leader_which_every_name_server_names(leader, named):
    assert catching_up(at(3, 2), at(5, 2), leader, named) == ""


@pytest.mark.parametrize(
    ("answered", "listed", "registered"), [(12, 13, 13), (12, 11, 12), (12, 20, 14), (12, 10, 14), (12.1, 13, 12)]
)
def test_a_restarted_broker_gets_its_timer_to_register(answered, listed, registered):
    facts = facts_of(statuses=[status(A, answered)], routes=[route(10.5, leader=B), route(listed)])
    assert registered_at(facts, A, *span(10, 12)) == ns(registered)


@pytest.mark.parametrize(
    ("targets", "cut", "hit"),
    [("a", "", "A"), ("ab", "", "AB"), ("a", "ab", "A"), ("a", "ab xc", "AC"), ("ax", "", "ABC"), ("", "", "ABC")],
)
def test_a_fault_hits_the_groups_of_its_targets_and_those_that_it_cuts_off(targets, cut, hit):
    meta = facts_of(groups={name: {"nodes": [name.lower()]} for name in "ABC"}).history.meta
    window = fault("partition", *targets, cut=frozenset(map(tuple, cut.split())))
    assert groups_hit(meta, window) == set(hit)
    assert groups_hit(meta, replace(window, cut=None)) == set("ABC")


@pytest.mark.parametrize(
    ("window", "second_leader", "until"),
    [
        (fault("pause", A), None, 23),
        (fault("pause", "stranger"), None, None),
        (fault("pause", A, injected=Proof.FALSE), None, None),
        (fault("kill", A), 10, None),
        (fault("partition", A, cut=frozenset({(A, "client-1"), (A, B)})), None, 23),
        (fault("partition", A, cut=frozenset({(A, "client-1")})), None, None),
        (fault("line", A), 10, 42),
        (fault("line", A), 31, 42),
        (fault("line", A), 9, None),
    ],
)
def test_a_split_lasts_from_the_fault_until_one_leader_is_left(window, second_leader, until):
    statuses = [status(A, 1, **LEADS), status(A, 31, **LEADS), status(A, 40)]
    if second_leader:
        statuses.insert(1, status(B, second_leader, **LEADS))
    facts = facts_of(faults=[fault("clock", A, at=EARLY), window], statuses=statuses, claims={"may_split": True})
    assert possible_splits(facts, GROUP) == ([span(10, until)] if until else [])


@pytest.mark.parametrize(
    ("steps", "weakest"), [("-d", []), ("-d -e +e -e", [(2, 1)]), ("-d +d -e", []), ("-x -d -e", [(2, 2)])]
)
def test_removed_members_weaken_the_promise_once_the_majority_shrinks(steps, weakest):
    kinds = {"-": "remove", "+": "add"}
    faults = [fault(kinds[sign], node, at=(second, 9, 9, 9)) for second, (sign, node) in enumerate(steps.split())]
    groups = {"other": {"nodes": ["x"]}, GROUP: {"nodes": [*THREE, "d", "e"], "copies": 3}}
    assert [(one.copies, one.since_s) for one in weaker_promises(facts_of(faults=faults, groups=groups))] == weakest
