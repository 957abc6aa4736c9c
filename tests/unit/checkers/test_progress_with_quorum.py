"""progress-with-quorum with positions that change every second, and who may lead. Its other findings are in
tests/scripts/checks."""

from collections.abc import Iterable
from typing import Any

import pytest

from checkers.checks.service.progress_with_quorum import check_progress
from checkers.facts.facts import gather
from checkers.facts.serving.fault_states import FaultState, fault_states
from checkers.facts.serving.participants import Participants
from checkers.facts.serving.quorums import must_serve, possible_leaders
from checkers.results.verdict import Record, Severity
from tests.unit.checkers.limits.parts import facts_of, fault, ns
from tests.unit.checkers.raft import CLIENT, SERVERS, THREE, A, RaftStory, apart
from tests.unit.checkers.raft_load import Load, run
from tests.unit.checkers.story import QUEUE


def c15(story: RaftStory) -> Record:
    return check_progress(gather(story.history()))


def types(record: Record, severity: Severity = Severity.VIOLATION) -> set[str]:
    return {anomaly.type for anomaly in record.anomalies if anomaly.severity is severity}


@pytest.mark.parametrize(("commits", "severity"), [(0, Severity.VIOLATION), (9, Severity.UNDECIDED)])
@pytest.mark.parametrize("begins", [1.5, 5.0])
def test_too_much_load_makes_a_group_slow_and_excuses_none_that_hangs(
    begins: float, commits: int, severity: Severity
) -> None:
    """A hang that began within the grace period holds clients back as much as an overload does."""

    def play(story: RaftStory, load: Load) -> None:
        load.until(begins)
        for second in range(round(begins), 18):
            for node in THREE:
                positions: dict[str, Any] = {
                    "commit": 100 + commits * second,
                    "queues": {QUEUE: [0, 7 + commits * second]},
                }
                story.status(node, "leader" if node == A else "follower", **positions)
            load.until(second + 1, "fail")
        load.until(20)

    assert types(c15(run(play, rate=10.0)), severity) == {"stall"}


def test_too_much_load_excuses_no_group_that_commits_elections_alone() -> None:
    """Each leader begins its term with a record of its own; no message comes in."""

    def play(story: RaftStory, load: Load) -> None:
        load.until(1.5)
        for term in range(2, 18):
            story.asked(term, THREE[term % 3], commit=100 + 90 * term, queues={QUEUE: [0, 7]})
            load.until(term + 1, "fail")
        load.until(20)

    assert types(c15(run(play, rate=10.0))) == {"stall"}


def state(down: Iterable[str] = (), cut: Iterable[tuple[str, str]] = ()) -> FaultState:
    return FaultState(0, 1, frozenset(down), frozenset(cut), ())


def test_in_a_ring_of_five_nobody_is_pairwise_connected() -> None:
    facts = gather(RaftStory().history())
    five = tuple(f"n{n}" for n in range(5))
    ring = [(a, b) for i, a in enumerate(five) for j, b in enumerate(five) if min((i - j) % 5, (j - i) % 5) > 1]
    parts = Participants(five, 3, (CLIENT,), tuple(SERVERS))
    assert possible_leaders(facts, state(cut=ring), parts) == []
    assert not must_serve(facts, state(cut=ring), parts)
    bridge = apart(["n0", "n1"], ["n3", "n4"])
    assert possible_leaders(facts, state(cut=bridge), parts) == list(five)
    assert must_serve(facts, state(cut=bridge), parts)
    assert not must_serve(facts, state(cut=[*bridge, (CLIENT, "n4")]), parts)
    assert must_serve(facts, state(down=["n3", "n4"]), parts)
    assert not must_serve(facts, state(down=["n2", "n3", "n4"]), parts)


@pytest.mark.parametrize(
    ("kind", "target", "cut", "disturbs"),
    [
        pytest.param("partition", CLIENT, None, True, id="unknown links may be theirs"),
        pytest.param("custom", A, frozenset({(A, CLIENT)}), False, id="only a link to an outsider"),
        pytest.param("kill", A, frozenset({(A, CLIENT)}), True, id="also stops a member"),
    ],
)
def test_a_network_fault_disturbs_a_group_by_its_links_and_not_by_its_targets(kind, target, cut, disturbs) -> None:
    facts = facts_of(faults=[fault(kind, target, cut=cut)])
    states = fault_states(facts, THREE, 0, ns(30))
    assert any(state.down or state.cut or state.unclear for state in states) is disturbs
