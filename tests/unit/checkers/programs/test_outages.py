"""What an outage of the database convicts, and what a dead-letter queue excuses."""

from dataclasses import replace

import pytest

from checkers.programs.judge import judge_programs
from checkers.programs.observations import DeadLetters, Flow, Groups, Keys, LastKey, Membership, Pending, Start, Stop
from checkers.programs.outages import OUTAGE_ADVICE
from checkers.programs.recording import fault_observation
from checkers.programs.result import ProgramFinding, ProgramsResult
from checkers.report.first_screen import UNTESTED, first_screen
from checkers.results.risk import Hit
from checkers.results.summary import Summary
from checkers.results.verdict import Severity
from tests.unit.checkers.programs.recordings import fault, group, ns, produced, reading, recording

KEYS = "abcdefgh"  # a is acknowledged at second 1
DEAD = DeadLetters(t_ns=ns(20), topic="t", queue="t.DLT", keys=("c", "d"))


def judged(handled, *further, pending=None, outage=(2.8, 5.5), consumers=("bill",)):
    """Return the findings by kind and severity, and the figures. ``handled`` has the second of each key."""
    seen = [
        Flow(t_ns=0, topic="t", producers=("producer",), consumers=consumers, handle_s=90),
        *produced(KEYS),
        fault_observation(fault(*outage, spec="disconnect:database", hit=Hit.REST_OF_CLUSTER)),
        LastKey(t_ns=ns(30), topic="t", lines=len(KEYS)),
        reading(KEYS),
        Pending(t_ns=ns(99), topic="t", groups=(pending or group(0),)),
    ]
    for name in consumers:
        seen += [Start(t_ns=0, program=name, handles=True), Stop(t_ns=ns(40), program=name)]
        seen += [Keys(t_ns=ns(at), program=name, handled=(key,)) for key, at in handled.items()]
    result = judge_programs(recording(*seen, *further))
    return {(one.kind, one.severity.name): one.text for one in result.findings}, result.flows[0]


BEFORE = {"a": 1.1, "b": 2.1}
AFTER = {"e": 6, "f": 6.1, "g": 7.1, "h": 8.1}


def test_a_consumer_that_retries_passes():
    assert judged(BEFORE | {"c": 5.8, "d": 5.9} | AFTER)[0] == {}


@pytest.mark.parametrize(("later", "missing", "met"), [(AFTER, "cd", "c, d"), ({}, "cdefgh", "c, d, e")])
def test_a_consumer_that_commits_in_the_outage_fails_even_if_it_never_connects_again(later, missing, met):
    findings, figures = judged(BEFORE | later)
    assert figures.never_handled == tuple(missing)
    assert list(figures.dropped.values()) == [len(met.split())]
    assert f"gave up {met} during the outage of the database" in findings["never-handled", "VIOLATION"]


def test_the_page_has_the_cause_and_then_the_untested_change():
    findings, _ = judged(BEFORE | AFTER)
    finding = ProgramFinding("never-handled", Severity.VIOLATION, findings["never-handled", "VIOLATION"])
    programs = ProgramsResult(findings=(replace(finding, advice=(OUTAGE_ADVICE,)),))
    top = first_screen(Summary("invalid", passed=False, never_handled=2), programs=programs)
    assert "during the outage of the database" in " ".join(top.next)
    assert (top.edits, top.untested, top.more) == (((OUTAGE_ADVICE,),), UNTESTED, ())


def test_a_consumer_that_hangs_without_a_commit_is_not_convicted():
    assert list(judged(BEFORE, pending=group(6, (2, None)))[0]) == [("standstill", "UNDECIDED")]


def test_dead_letters_are_named_and_excuse_no_other_key():
    findings, figures = judged(BEFORE | AFTER, DEAD)
    assert list(findings) == [("dead-letters", "NOTE")]
    assert figures.valid_text == "all 8 acknowledged keys were handled, apart from 2 in a dead-letter queue"
    assert judged(BEFORE | {"f": 6.1, "g": 7.1, "h": 8.1}, DEAD)[1].never_handled == ("e",)


def test_the_dead_letters_of_one_group_excuse_no_other_group():
    groups = Groups(t_ns=ns(31), topic="t", memberships=(Membership("bill", "g"), Membership("ship", "h")))
    assert ("unproven", "UNDECIDED") in judged(BEFORE | AFTER, DEAD, groups, consumers=("bill", "ship"))[0]


@pytest.mark.parametrize(
    ("outage", "finding", "reason"),
    [((2.8, 5.5), ("not-tried", "NOTE"), "they went on"), ((2.2, 2.8), ("unproven", "UNDECIDED"), "no message waited")],
)
def test_an_outage_that_has_disturbed_no_work_is_named_and_without_a_message_is_no_pass(outage, finding, reason):
    findings, _ = judged({key: 1.1 + number for number, key in enumerate(KEYS)}, outage=outage)
    assert reason in findings[finding]
