"""A partition that lists links cuts those and no others, and the matrix has each cut of three brokers once."""

import itertools
import random

import pytest

from lab.plan.schedules.cuts import three_broker_cuts
from nemesis.catalogue import CatalogueError, parse
from nemesis.fault import FaultError
from nemesis.recorded_choices import RecordedChoices, ReplayRandom
from nemesis.world import Role, RoleReport

ROLES = {
    "l": RoleReport("l", "l", "g", Role.MASTER),
    "a": RoleReport("a", "a", "g", Role.SLAVE),
    "b": RoleReport("b", "b", "g", Role.SLAVE),
    "c": RoleReport("c", "c", "", Role.CLIENT),
}


def cut(shape, rng=None, roles=ROLES):
    return parse(f"partition:{shape}").fault().cut_among(list(roles), roles, rng or random.Random(0))


def lost(shape, rng=None):
    return {"".join(pair) for pair in cut(shape, rng).pairs}


@pytest.mark.parametrize(
    ("links", "pairs"),
    [
        ("leader>followers", {"la", "lb"}),
        ("leader<clients", {"cl"}),
        ("g/leader<>a+b>a", {"la", "al", "ba"}),
        ("follower-a<>follower-b", {"ab", "ba"}),
    ],
)
def test_packets_are_lost_in_the_direction_of_the_sign(links, pairs):
    assert lost(f"links:{links}") == pairs


def test_a_word_means_one_node_in_all_links_and_a_replay_keeps_it():
    shape = "links:leader>follower-a+follower-a>follower-b"
    assert {frozenset(lost(shape, random.Random(seed))) for seed in range(9)} == {
        frozenset({"la", "ab"}),
        frozenset({"lb", "ba"}),
    }
    recorded = RecordedChoices(sides=(("l",), ("b",), ("a",)))
    assert all(lost(shape, ReplayRandom(random.Random(seed), recorded)) == {"lb", "ba"} for seed in range(9))


def test_a_written_out_cut_has_lettered_followers_too():
    parse("partition:[[leader,follower-a],[follower-b]]").check_names(ROLES, ["g"])
    cuts = {frozenset(lost("[[leader,follower-a],[follower-b]]", random.Random(seed))) for seed in range(9)}
    assert cuts == {frozenset({"lb", "bl", "ab", "ba"}), frozenset({"la", "al", "ab", "ba"})}


def test_a_pair_has_no_second_follower():
    with pytest.raises(FaultError, match="no further follower for follower-b"):
        cut("links:follower-a>follower-b", roles={node: ROLES[node] for node in "la"})


@pytest.mark.parametrize("links", ["", "leader", "leader>", "leader>>a", "a>b>c", "a<>a", "a>b+", "a>b,clients=free"])
def test_malformed_links_are_refused(links):
    with pytest.raises(CatalogueError):
        parse(f"partition:links:{links}")


def test_the_35_cuts_are_all_states_of_three_links_if_the_followers_may_change_places():
    def with_mirror(pairs):
        return frozenset([frozenset(pairs), frozenset(pair.translate(str.maketrans("ab", "ba")) for pair in pairs)])

    directions = ["".join(pair) for pair in itertools.permutations("lab", 2)]
    states = {with_mirror(pairs) for count in range(1, 7) for pairs in itertools.combinations(directions, count)}
    cuts = [with_mirror(lost(each.shape)) for each in three_broker_cuts()]
    assert (len(cuts), set(cuts)) == (35, states)
