"""routes-lead-to-leaders with masters that only their statuses show. Its other findings are in tests/scripts/checks."""

from typing import Any

import pytest

from checkers.checks.service.routes_lead_to_leaders import check_routes
from checkers.facts.facts import gather
from checkers.results.verdict import Record, Severity, Validity
from tests.unit.checkers.raft import A, B, RaftStory
from tests.unit.checkers.story import GROUP

N1 = "namesrv-1"
N2 = "namesrv-2"


def c18(story: RaftStory) -> Record:
    return check_routes(gather(story.history()))


def types(record: Record, severity: Severity = Severity.VIOLATION) -> set[str]:
    return {anomaly.type for anomaly in record.anomalies if anomaly.severity is severity}


def asked(story: RaftStory, *questions: tuple[float, str, str | None, int | None], **more: Any) -> RaftStory:
    """Add questions to name servers at their times, and put everything in order."""
    for when, ns, leader, term in questions:
        story.at(when).route(ns, leader, term, **more)
    story.events.sort(key=lambda event: event.time)
    for index, event in enumerate(story.events):
        event.index = index
    return story


def appointed(until: float, *, change: float = 10.0) -> RaftStory:
    """Masters whose answers name no epoch: A is one until B is promoted, and goes on calling itself master of its own,
    older term; only the status tells."""
    story = RaftStory()
    story.events[0].value["mode"] = "master-slave"
    for half in range(int(2 * until)):
        now = 0.1 + half / 2
        story.at(now)
        for node, role, term in ((A, "SYNC_MASTER", 0), (B, "SYNC_MASTER" if now >= change else "SLAVE", 1)):
            value = {"node": node, "group": GROUP, "incarnation": 1, "t_asked": story.now, "answered": True}
            story.add("lab", "info", "status", {**value, "role": role, "epoch": {"number": term}, "state": "serving"})
        story.lead(B if now >= change else A, 1).epoch = None
        story.tell(f"{half}>s({half}) {half}<s({half})@{half}")
    return story


def test_masters_that_a_release_appoints_are_known_by_their_status() -> None:
    """Two name servers follow within the bound; one that goes on naming the master that was replaced is found."""
    answers = ((5.0, N1, A, None), (5.0, N2, A, None), (13.0, N1, B, None), (13.0, N2, B, None))
    record = c18(asked(appointed(20), *answers))
    assert record.valid is Validity.VALID, record.reasons
    stale = c18(asked(appointed(20), *answers, (16.0, N1, A, None)))
    assert "stale-route" in types(stale)


@pytest.mark.parametrize(
    ("kind", "listed_at", "is_excused"), [("pause", 14.5, True), ("pause", 19.5, False), ("kill", 14.5, False)]
)
def test_a_replaced_master_that_wakes_up_may_be_listed_for_a_while(kind, listed_at, is_excused) -> None:
    story = appointed(20)
    story.at(8).fault("away", kind, targets=[A]).at(9.8).fault("operator", "promote", targets=[B])
    story.at(14).fault("away", kind, "heal", targets=[A])
    record = c18(asked(story, (13.0, N1, B, None), (listed_at, N1, A, None)))
    assert ("route-regression" not in types(record)) is is_excused


@pytest.mark.parametrize(
    ("kind", "begin_s", "end_s", "valid"),
    [
        ("pause", 13.0, 15.0, Validity.VALID),
        ("pause", 14.4, 15.0, Validity.UNKNOWN),  # no registration times out in it
        ("disk", 11.0, 19.0, Validity.UNKNOWN),  # the load went on
        ("disk", 1.0, 4.0, Validity.INVALID),
    ],
)
def test_only_a_long_stall_that_held_up_the_load_excuses_a_stale_route(kind, begin_s, end_s, valid) -> None:
    story = appointed(20)
    story.add("lab", "info", "machine-stall", {"kind": kind, "begin": round(begin_s * 1e9), "end": round(end_s * 1e9)})
    answers = ((5.0, N1, A, None), (5.0, N2, A, None), (13.0, N2, B, None), (16.0, N1, A, None))
    assert c18(asked(story, *answers)).valid is valid
