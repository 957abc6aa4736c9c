"""A pause of the whole machine is no stall of the cluster. A cluster that hangs as a whole is one."""

import pytest

from checkers.checks.performance.latency import check_latency
from checkers.checks.service.progress_with_quorum import check_progress
from checkers.checks.service.recovery_time import check_recovery_time
from checkers.explanation.explain_verdict import explain
from checkers.facts.facts import gather
from checkers.facts.spans import subtract_spans, total_seconds
from checkers.results.verdict import Validity
from tests.unit.checkers.raft import SERVERS, A, RaftStory

SECOND = 1_000_000_000


class Watched:
    """Sends a message every fifth of a second, and the lab asks a name server at every other one."""

    def __init__(self, *, lab=True, **meta):
        self.story = RaftStory(**meta)
        self.count = 0
        self.lab = lab

    def until(self, seconds, answer="ok"):
        while self.story.now < seconds * SECOND:
            self.story.now += SECOND // 5
            if self.lab and self.count % 2:
                self.story.route(SERVERS[0], A)
            self.send(0, answer)
        return self

    def send(self, took_s, answer="ok"):
        name = str(self.count)
        self.story.tell(f"{name}>s({name})")
        self.story.now += round(took_s * SECOND)
        self.story.tell(f"{name}<s({name})@{name}" if answer == "ok" else f"{name}xs({name})")
        self.count += 1
        return self

    def facts(self):
        self.story.drain("[]")
        return gather(self.story.history())


def stopped(**more):
    """Stands still from 6 s to 9 s, with a send under way."""
    return Watched(**more).until(6).send(3)


def test_a_stall_of_a_machine_that_stood_still_is_undecided():
    """And so is what its group needs to elect anew."""
    facts = stopped().until(11, "fail").until(16).facts()
    (span,) = facts.suspected_pauses
    assert round((span[1] - span[0]) / SECOND, 1) == 3.0
    record = check_progress(facts)
    assert record.valid is Validity.UNKNOWN, record.reasons
    assert any("was paused for 3.0 s" in sentence for sentence in explain(facts, [record], Validity.UNKNOWN).why)


def test_a_group_that_stays_away_afterwards_stalls():
    assert check_progress(stopped().until(15, "fail").until(20).facts()).valid is Validity.INVALID


def test_a_cluster_that_hangs_as_a_whole_stalls():
    """The lab, too, waits for an answer then: it was not late."""
    watched = Watched().until(6)
    watched.story.route(SERVERS[0], A)
    asked = watched.story.now
    watched.send(3)
    watched.story.route(SERVERS[0], A, t_asked=asked)
    facts = watched.until(16).facts()
    assert facts.suspected_pauses == ()
    assert check_progress(facts).valid is Validity.INVALID


def test_a_slow_status_of_several_partitions_is_one_poll():
    """Taken as several polls, they would seem to be due at once, and every wait for an answer would be a pause."""
    story = RaftStory()
    for _ in range(9):
        story.now += SECOND // 4
        asked = story.now
        story.status(A, took=SECOND, t_asked=asked)
        for partition in ("second", "third"):
            story.status(A, group=partition, t_asked=asked)
        story.now += SECOND // 2
    assert gather(story.history()).suspected_pauses == ()


def test_silence_where_no_lab_asks_proves_nothing():
    facts = stopped(lab=False).until(16).facts()
    assert facts.suspected_pauses == ()
    assert check_progress(facts).valid is Validity.INVALID


@pytest.mark.parametrize(("allowed_ms", "valid"), [(500, Validity.UNKNOWN), (3500, Validity.VALID)])
def test_what_a_standstill_may_explain_breaks_no_bound(allowed_ms, valid):
    record = check_latency(stopped(bounds={"send_ms": {"max": allowed_ms}}).until(16).facts())
    assert record.valid is valid, record.reasons


def test_what_it_cannot_explain_does():
    """Three seconds are the machine's, and another send takes five while the lab goes on."""
    watched = stopped(bounds={"send_ms": {"max": 500}}).until(10)
    begin = watched.story.now
    watched.story.tell("9999>s(9999)")
    while watched.story.now < begin + 5 * SECOND:
        watched.story.now += SECOND // 5
        watched.story.route(SERVERS[0], A)
    watched.story.tell(f"9999<s(9999)@{watched.count}")
    record = check_latency(watched.facts())
    assert record.valid is Validity.INVALID, record.reasons


@pytest.mark.parametrize(("stops_at", "valid"), [(2, Validity.INVALID), (10, Validity.UNKNOWN)])
def test_only_a_standstill_within_the_outage_explains_it(stops_at, valid):
    """The service is away for eight seconds after 8 s; three are allowed, and the machine stalls for six."""
    watched = Watched(bounds={"rto_s": 3})
    for until, answer in ((2, "ok"), (8, "ok"), (10, "fail"), (16, "fail"), (30, "ok")):
        if watched.story.now >= stops_at * SECOND and until == stops_at + 6:
            watched.send(6, answer)
        watched.until(until, answer)
        if until == 8:
            watched.story.fault("k", "kill", targets=[A])
    watched.story.fault("k", "kill", "heal", targets=[A])
    facts = watched.until(32).facts()
    assert round(total_seconds(facts.suspected_pauses)) == 6
    record = check_recovery_time(facts)
    assert record.valid is valid, record.reasons


@pytest.mark.parametrize(
    ("spans", "left"),
    [
        ([], [(0, 9)]),
        ([(2, 4)], [(0, 2), (4, 9)]),
        ([(-3, 1), (8, 12)], [(1, 8)]),
        ([(-1, 10)], []),
        ([(9, 12)], [(0, 9)]),
    ],
)
def test_what_is_left_of_a_span(spans, left):
    assert subtract_spans(spans, 0, 9) == left
