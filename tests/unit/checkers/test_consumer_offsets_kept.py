"""consumer-offsets-kept with its golden vectors 32-34: rollbacks, offsets that vanish, offsets from nowhere."""

from dataclasses import replace

import pytest

from checkers.checks.consumers.consumer_offsets_kept import check_consumer_offsets
from checkers.facts.facts import gather
from checkers.judging.judgement import judge
from checkers.report.tables import tables
from checkers.report.terminal import render_text
from checkers.results.verdict import Record, Severity, Validity
from tests.unit.checkers.offset_stories import answered_by, told
from tests.unit.checkers.story import MS, NODES, Story


def c11(story: Story) -> Record:
    return check_consumer_offsets(gather(story.history()))


def types(record: Record, severity: Severity = Severity.VIOLATION) -> set[str]:
    return {anomaly.type for anomaly in record.anomalies if anomaly.severity is severity}


COMMITS = "0>commit(5) 0<commit(5) 0>commit(40) 0<commit(40)"


@pytest.mark.parametrize(("answer", "finding"), [("5", "rollback"), ("none", "vanished")])
def test_no_broker_forgets_a_commit_without_a_fault(answer: str, finding: str) -> None:
    """Neither a later fault explains it, nor one that was over when the master took the commit."""

    def fetched(story: Story) -> Story:
        return answered_by(NODES[0], f"1>fetch 1<fetch({answer})", story)

    def committed(story: Story) -> Story:
        story.now += MS
        return answered_by(NODES[0], COMMITS, story)

    assert types(c11(after(fetched(committed(Story())), "later"))) == {finding}
    assert types(c11(fetched(committed(after(Story(), "over").tell("7>s(a) 7<s(a)@0"))))) == {finding}
    assert types(c11(fetched(after(committed(Story()), "between")))) == set()
    assert types(c11(fetched(committed(after(Story(), "over"))))) == set(), "it may have come back as a slave"


def test_a_restart_or_the_role_of_a_slave_explains_a_forgotten_commit() -> None:
    def forgotten(story: Story, node: str = NODES[0]) -> set[str]:
        return types(c11(answered_by(node, "1>fetch 1<fetch(5)", story)))

    restarted = answered_by(NODES[0], COMMITS, Story())
    restarted.add("lab", "info", "node-exit", {"node": NODES[0], "expected": True, "fault": "D8"})
    assert forgotten(restarted) == set()
    without_route = answered_by(NODES[1], COMMITS, Story().fault("f1", "kill", targets=["namesrv-1"]))
    assert forgotten(without_route, NODES[1]) == set()
    beside_master = answered_by(NODES[1], COMMITS, Story().tell("7>s(a) 7<s(a)@0"))
    assert forgotten(beside_master, NODES[1]) == set()
    assert forgotten(answered_by(NODES[0], COMMITS, Story().tell("7>s(a) 7<s(a)@0"))) == {"rollback"}


def test_another_broker_may_lag_and_commits_may_cross() -> None:
    assert types(c11(answered_by(NODES[1], "1>fetch 1<fetch(5)", answered_by(NODES[0], COMMITS, Story())))) == set()
    for crossing in (
        f"{COMMITS} 1>fetch 0>commit(5) 0<commit(5) 1<fetch(5)",
        f"{COMMITS} 0>commit(5) 1>fetch 1<fetch(5) 0<commit(5)",
        "0>commit(5) 2>commit(40) 0<commit(5) 2<commit(40) 1>fetch 1<fetch(5)",
    ):
        assert types(c11(answered_by(NODES[0], crossing, Story()))) == set(), crossing


def test_it_runs_where_offsets_were_fetched_and_nowhere_else() -> None:
    assert judge(Story().tell("0>s(a) 0<s(a)@0").drain("[a]").events).record("C11") is None
    story = told("0>commit(1) 0<commit(1) 1>fetch 1<fetch(1)", Story().tell("5>s(a) 5<s(a)@0")).drain("[a]")
    record = judge(story.events).record("C11")
    assert record is not None
    assert record.valid is Validity.VALID


def after(story: Story, name: str) -> Story:
    """A fault on the group's brokers, 100 ms long, and a second of time around it."""
    story.now += 1000 * MS
    story.fault(name, "kill", targets=["broker-a-0"])
    story.now += 100 * MS
    story.fault(name, "kill", "heal", targets=["broker-a-0"])
    return story


def test_how_long_offsets_are_wrong_after_a_fault_is_measured() -> None:
    story = after(told("0>commit(100) 0<commit(100)"), "f1")
    story.now += 200 * MS
    told("1>fetch 1<fetch(40)", story)
    story.now += 500 * MS
    told("1>fetch 1?fetch", story)
    story.now += 500 * MS
    told("2>fetch 2<fetch(100)", story)
    record = c11(story)
    (row,) = record.details["after faults"]
    assert (row["fault"], row["asked"], row["not right"]) == ("f1", 3, 2)
    low, high = row["right after"]
    assert 0.8 < low < 1.0 < 1.3 < high < 1.7
    assert record.metrics["right after a fault s"] == (low, high)
    text = render_text(judge(story.drain("[]").history()))
    assert "Recovery of consumer offsets after faults" in text


def test_what_a_later_fault_ended_is_not_told_as_bad() -> None:
    """A dead master answers nobody; that its successor does shows only after the promotion, a fault of its own."""
    story = after(told("0>commit(100) 0<commit(100)"), "f1")
    told("1>fetch 1?fetch", story)
    after(story, "f2")
    told("1>fetch 1<fetch(100)", story)

    def shown() -> tuple[list[tuple[str, str]], frozenset[int]]:
        record = c11(story)
        (table,) = tables(replace(judge(story.events), records=(record,)))
        return [(row[0], row[-1]) for row in table.rows], table.bad

    rows, bad = shown()
    assert rows[0] == ("kill one at 1.0 s", "not before the next fault")
    assert bad == frozenset()
    after(story, "f3")
    told("1>fetch 1<fetch(40)", story)
    rows, bad = shown()
    assert (rows[2][1], bad) == ("never", {2})
