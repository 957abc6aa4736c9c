"""The checks judge a run by the claims in its history, whichever system wrote them."""

import pytest

from checkers.declarations.claims import Abilities, Claims, Remedy
from checkers.facts.facts import gather
from checkers.history.meta import parse_meta
from checkers.judging.judgement import judge
from checkers.judging.run_verdict import verdict_of
from checkers.results.verdict import Validity
from tests.unit.checkers.partitioned import BROKERS, PartitionedStory, failover
from tests.unit.checkers.story import value

ABILITIES = Abilities(reports_terms=True, one_leader_per_term=True, owes_progress=True)
FIRST, SECOND, THIRD = BROKERS[:3]


def claims(**fields):
    usual = {"by": "mine.py", "abilities": ABILITIES, "replicas": 3, "written": True, "successor": "in-sync"}
    return Claims(**usual | fields).to_json()


def findings(story, check):
    return [anomaly.type for anomaly in judge(story.history(), only=[check]).record(check).anomalies]


@pytest.mark.parametrize(("written", "finding"), [(True, "lost-promised"), (False, "lost-weak")])
def test_a_kill_excuses_a_loss_only_if_copies_may_be_unwritten(written, finding):
    said = claims(replicas=1, written=written, to_write=Remedy({"sync": "true"}))
    story = PartitionedStory(nodes=1, group={"flush": "ASYNC_FLUSH"}, claims=said, settings={"sync": "false"})
    story.load(1, 2).add(7, "invoke", "read", {"t/partition-0/0": 1})
    story.add(7, "ok", "read", {"t/partition-0/0": [[1, value("m2")]]})  # so it was stored before the kill
    story.strike("kill", [FIRST], 3).forget(0, range(1, 2)).heal("kill", 4).load(5).end()
    assert findings(story, "C10") == [finding]
    verdict = judge(story.history())
    assert ("a kill may lose it" in verdict.record("C10").details["durability"][0]["promise"]) != written
    assert any("mine.py claims that they were written" in sentence for sentence in verdict.told) == written


@pytest.mark.parametrize(("all_in_sync", "finding"), [(True, "lost-promised"), (False, "lost-weak")])
def test_a_failover_excuses_no_loss_if_every_replica_in_sync_had_the_message(all_in_sync, finding):
    story = failover(group={"elects": "in-sync"}, claims=claims(all_in_sync=all_in_sync)).end()
    assert set(findings(story, "C10")) == {finding}


@pytest.mark.parametrize("when", ["never", "start", "later"])
def test_no_run_is_valid_on_another_cluster_than_the_users(when):
    sentences = ["configure ended with exit code 1."]
    story = PartitionedStory(claims=claims(abilities=Abilities(), differences=sentences if when == "start" else []))
    story.load(1, 2)
    if when == "later":
        story.add("lab", "info", "differences", sentences)
    history = story.end().history()
    verdict = verdict_of(gather(history), judge(history, only=["C1"]).records[-1:], (), None)
    assert verdict.valid is (Validity.VALID if when == "never" else Validity.UNKNOWN)
    assert (sentences[0] in verdict.told[:2]) is (when != "never")


def led(story, node, term, ends):
    for end in ends:
        story.now += 200_000_000
        status = {"node": node, "group": "partition-0", "t_asked": story.now, "role": "leader", "serving": True}
        story.add("lab", "info", "status", status | {"term": term, "leader": node, "end": end})
    return story


@pytest.mark.parametrize(
    ("second_term", "second_ends", "fault", "expected"),
    [
        (1, (3, 4), "", ["two-leaders-one-term"]),
        (1, (3, 4), "kill", ["two-leaders-one-term"]),
        (2, (3, 4), "", []),
        (1, (3,), "", []),  # role and term may be of different moments
        (1, (3, 3, 3), "", []),  # it may report the term of the last committed message
        (1, (3, 4), "power", []),  # nothing was synced
    ],
)
def test_a_system_that_reports_terms_has_one_leader_in_each(second_term, second_ends, fault, expected):
    story = led(PartitionedStory(claims=claims()), FIRST, 1, (1, 2))
    if fault:
        story.strike(fault, BROKERS[:3], 2).heal(fault, 3)
    assert findings(led(story, SECOND, second_term, second_ends).end(), "C8") == expected


@pytest.mark.parametrize(("disputed_term", "validity"), [(2, Validity.VALID), (3, Validity.UNKNOWN)])
def test_a_power_cut_excuses_no_term_that_began_well_after_it(disputed_term, validity):
    story = led(PartitionedStory(claims=claims()), FIRST, 1, (1, 2))
    story.strike("power", BROKERS[:3], 2).heal("power", 3)
    led(story, FIRST, 2, (3, 4))
    led(story, FIRST, disputed_term, (5, 6))
    record = judge(led(story, SECOND, disputed_term, (7, 8)).end().history()).record("C8")
    assert (record.valid, [exemption.kind for exemption in record.excuses]) == (validity, ["forgotten-term"])


def test_a_system_without_terms_is_not_asked_for_them():
    assert judge(failover(claims=claims()).history()).record("C8") is None
    with_terms = led(PartitionedStory(claims=claims()), FIRST, 1, (1, 2)).end()
    assert judge(with_terms.history()).record("C8").valid is Validity.VALID


def test_remedies_have_their_flat_form_in_a_history():
    late = Remedy({"version": "2"})
    atomic = Remedy({"fencing": "on"}, version="4.1.0", client="java")
    stored = claims(to_acknowledge_late=late, to_be_atomic=atomic, to_sync=Remedy({"sync": "true"}))
    assert stored["to_be_atomic"] == {"fencing": "on", "--version": "4.1.0", "--client": "java"}
    assert (stored["to_keep_progress"], stored["to_sync"]) == ({}, {"settings": {"sync": "true"}})
    meta = parse_meta({"claims": stored})
    assert (meta.claims.to_acknowledge_late, meta.claims.to_be_atomic) == (late, atomic)
    assert stored["to_acknowledge_late"] == {"version": "2"}
