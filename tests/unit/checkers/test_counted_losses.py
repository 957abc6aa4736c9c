"""The result of a run names a loss that any check has counted, also if the final read proves nothing."""

import pytest

from checkers.check_catalogue import CHECKERS
from checkers.explanation.explain_verdict import explain
from checkers.explanation.losses.counted_losses import LOST_DATA, LOST_MESSAGES, counted_loss
from checkers.facts.facts import gather
from checkers.judging.judgement import judge
from checkers.results.verdict import Record, Validity
from tests.unit.checkers.partitioned import PartitionedStory, failover


def result_of(story):
    return judge(story.history()).sentences[0]


def never_ready(story):
    """A node is down in the end, so the final read proves no loss, not even that of an overwritten message."""
    for event in story.events:
        if event.f == "drain-step" and event.value["rule"] in ("D3", "D4"):
            event.value["ok"] = False
    return story


def test_lost_writes_are_the_result_unless_the_final_read_proves_as_many():
    assert result_of(failover(2).end()).finding == ""
    result = result_of(never_ready(failover(2).end()))
    assert (result.check, result.finding) == ("read-as-written", "lost-write")
    assert "2 of " in result.text


@pytest.mark.parametrize("table", [LOST_MESSAGES, LOST_DATA])
def test_each_finding_of_a_loss_is_the_result_only_as_a_violation(table):
    facts = gather(never_ready(failover().end()).history())
    for checker in CHECKERS:
        for finding in table.get(checker.name, ()):
            assert finding in checker.findings
            for name, expected in ((finding, finding), (f"{finding} (note)", "")):
                record = Record(checker.name, "", Validity.INVALID, counts={name: 1})
                assert explain(facts, [record], Validity.INVALID).sentences[0].finding == expected


def test_dropped_records_are_no_loss_if_every_message_was_read_back():
    facts = gather(never_ready(PartitionedStory().load(1, 2).end()).history())
    records = [Record(code, "", Validity.INVALID, counts=dict.fromkeys(names, 1)) for code, names in LOST_DATA.items()]
    assert explain(facts, records, Validity.INVALID).sentences[0].finding == ""


@pytest.mark.parametrize(("unhandled", "is_result"), [(2, True), (3, False)])
def test_lost_writes_are_the_result_if_they_are_all_that_consumers_missed(unhandled, is_result):
    history = never_ready(failover(2).end()).history()
    assert bool(counted_loss(gather(history), judge(history).records, unhandled)) == is_result
