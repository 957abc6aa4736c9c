"""The exemptions for times without service and for notes, and how a verdict lists its exemptions."""

import json

import pytest

from checkers.report.terminal import render_text
from checkers.results.exemptions import ExemptionKind
from checkers.results.verdict import Validity, keeping
from tests.unit.checkers.command_phrases import command, extent, judged, kill

OUTAGE = "run Raft; status all; load until 15 s; load until 17.5 s: failed; load until 30 s; drain"
COMMAND = f"at 15 s; {command()}"
SHELL = f"at 1 s; {command()} lasts=28"


def new_leader(at_s):
    return f"at {at_s} s; status broker-a-1: leader term=2"


def of_kind(verdict, kind):
    return [exemption for exemption in verdict.excuses if exemption.kind is kind]


STALLS = {
    "no effect": ([COMMAND], False, ()),
    "the same leader": ([COMMAND, "at 17 s; status all"], False, ()),
    "a new leader": ([COMMAND, new_leader(17)], True, ()),
    "a new term": ([COMMAND, "at 17 s; status broker-a-0: leader term=2"], True, ()),
    "a new leader before it": ([COMMAND, new_leader(14)], False, ()),
    "a new leader long after it": ([COMMAND, new_leader(26)], False, ()),
    "a new leader during a kill": ([kill(5, 25, "broker-a-2"), COMMAND, new_leader(17)], False, ("kill",)),
    "a new leader soon after a kill": ([kill(7, 8, "broker-a-2"), COMMAND, new_leader(17)], False, ("kill",)),
    "a new leader long after a kill": ([kill(1, 2, "broker-a-2"), COMMAND, new_leader(17)], True, ()),
    "a new leader beside a wrong clock": (["at 9 s; inject clock broker-a-2", COMMAND, new_leader(17)], True, ()),
    "a deleted topic": ([extent(14, 0, 9), COMMAND, extent(16, 0, 0)], True, ()),
    "a trimmed topic": ([extent(14, 0, 9), COMMAND, extent(16, 9, 9)], False, ()),
    "a topic that was always empty": ([extent(14, 0, 0), COMMAND, extent(16, 0, 0)], False, ()),
    "a shell beside a kill": ([SHELL, kill(5, 25, "broker-a-2")], False, ("kill",)),
    "a shell with an effect then": ([SHELL, new_leader(17)], True, ()),
    "a shell with an earlier effect": ([SHELL, new_leader(3)], False, ()),
    "a shell with a later effect": ([SHELL, new_leader(28)], False, ()),
}


@pytest.mark.parametrize(("steps", "holds", "confounders"), STALLS.values(), ids=STALLS)
def test_a_command_excuses_a_stall_only_around_its_own_effect(steps, holds, confounders):
    verdict = judged(OUTAGE, *steps, only=["progress-with-quorum"])
    (exemption,) = of_kind(verdict, ExemptionKind.COMMAND)
    assert (exemption.steps, exemption.holds, exemption.confounders) == (("op",), holds, confounders)
    assert verdict.records[0].valid is (Validity.VALID if holds else Validity.UNKNOWN)


def test_a_command_that_hides_nothing_is_no_excuse():
    verdict = judged("run Raft; load until 30 s; drain", SHELL, only=["progress-with-quorum"])
    assert verdict.records[0].valid is Validity.VALID
    assert not verdict.excuses


@pytest.mark.parametrize(("node", "valid"), [("broker-a-1", Validity.VALID), ("broker-a-0", Validity.UNKNOWN)])
def test_a_command_excuses_an_exit_unless_a_fault_has_hit_that_node(node, valid):
    ending = "at 16 s; lab node-exit node=broker-a-0 pid=5 code=0 expected=false"
    assert judged(kill(10, 12, node), COMMAND, ending, only=["processes-healthy"]).records[0].valid is valid


@pytest.mark.parametrize(("until_s", "spans"), [(15.5, []), (17.5, [(15, 17.5)]), (25, [])])
def test_a_grace_period_is_listed_if_it_has_prevented_a_stall(until_s, spans):
    load = f"run Raft; load until 15 s; inject kill broker-a-2; load until {until_s} s: failed; load until 30 s"
    verdict = judged(load, "heal kill; drain", only=["progress-with-quorum"])
    exemptions = of_kind(verdict, ExemptionKind.GRACE_PERIOD)
    assert [exemption.span_s for exemption in exemptions] == [pytest.approx(span, abs=0.5) for span in spans]
    assert all(len(exemption.evidence) == 4 for exemption in exemptions)


@pytest.mark.parametrize(("verified", "steps"), [("true", [("idle",)]), ("false", [])])
def test_only_a_proven_idle_step_is_an_excuse(verified, steps):
    idle = f"inject idle client-1 verified={verified}; at 15 s; heal idle"
    verdict = judged("run Raft; load until 5 s", idle, "load until 20 s; drain", only=["progress-with-quorum"])
    assert [exemption.steps for exemption in of_kind(verdict, ExemptionKind.IDLE_TIME)] == steps


def received(messages):
    return f"at 1.1 s; c5 polls mode=subscribe group=g: {messages}"


LAST_WAITS = {
    "both were delivered": ([received("a@0 b@1")], True),
    "one was delivered": ([received("a@0")], False),
    "none was delivered": ([], False),
    "on their way to a killed consumer": ([kill(1.1, 2, "client-1")], True),
    "sent after the kill": ([kill(0.1, 0.5, "client-1")], False),
    "beside a command": ([f"at 1.1 s; {command()}"], False),
    "one of two faults is not over": (
        [received("a@0 b@1"), kill(1.2, 2, "client-1"), "at 2.5 s; inject pause broker-a-1; at 3.4 s; heal pause"],
        False,
    ),
}


@pytest.mark.parametrize(("steps", "is_excused"), LAST_WAITS.values(), ids=LAST_WAITS)
def test_the_last_second_excuses_only_a_wait_for_a_redelivery_after_all_faults(steps, is_excused):
    verdict = judged(
        'run declared consumer_groups=["g"] clients=["client-1"] handling_ns=5000000 claims.redelivery_s=30',
        "at 1 s; c0 sends a b: SEND_OK at 0 1",
        *steps,
        "at 3 s; c0 sends c: SEND_OK at 2; c6 handles c@2: ok; at 3.7 s; drain begins",
        "at 30 s; c6 handles a@0 b@1: ok; drain: a@0 b@1 c@2",
        only=["recovery-time"],
    )
    assert [exemption.holds for exemption in of_kind(verdict, ExemptionKind.LAST_SECOND)] == [True] * is_excused


@pytest.mark.parametrize(
    ("story", "kinds"),
    [
        ("c0 sends a: SEND_OK at 1 attempts=2; drain: a@0 a@1", {ExemptionKind.RETRY}),
        ("c0 sends a: SEND_OK at 1; drain: a@0 a@1", set()),
        ("c0 sends a: FLUSH_SLAVE_TIMEOUT at 0; drain top=1", {ExemptionKind.NO_PROMISE}),
        ("c0 sends a: SEND_OK at 0; c1 polls: a@0; drain top=1", set()),
        ("inject destroy broker-a-1; drain excluded=broker-a-1", {ExemptionKind.EMPTIED_NODE}),
        ("inject destroy broker-a-1 verified=false; drain excluded=broker-a-1", set()),
        ("inject kill broker-a-1; drain excluded=broker-a-1", set()),
        ("inject destroy broker-a-1; drain", set()),
    ],
)
def test_a_verdict_lists_what_it_has_let_pass(story, kinds):
    assert {exemption.kind for exemption in judged(story, only=["acknowledged-survive"]).excuses} == kinds


@pytest.mark.parametrize(("kept", "has_span"), [(1, False), (2, True)])
def test_an_excuse_has_no_span_of_time_from_only_some_of_its_findings(kept, has_span):
    story = "c0 sends a: FLUSH_SLAVE_TIMEOUT at 0; c0 sends b: FLUSH_SLAVE_TIMEOUT at 1; drain top=2"
    with keeping(kept):
        (exemption,) = judged(story, only=["acknowledged-survive"]).excuses
    assert (exemption.span_s is not None) == has_span


@pytest.mark.parametrize("holds", [True, False])
def test_the_json_and_the_text_report_list_the_excuses(holds):
    verdict = judged(OUTAGE, COMMAND, new_leader(17 if holds else 3), only=["progress-with-quorum"])
    (listed,) = (exemption for exemption in json.loads(verdict.encode())["excuses"] if exemption["kind"] == "command")
    assert (listed["steps"], listed["holds"], bool(listed["evidence"])) == (["op"], holds, holds)
    shown = render_text(verdict, width=500).partition("\nExcuses\n")[2]
    assert listed["text"] in shown
    assert ("does not hold" in shown) is not holds


@pytest.mark.parametrize(("leader_s", "valid"), [(17, Validity.VALID), (3, Validity.UNKNOWN)])
def test_a_shell_does_not_hide_unanswered_sends(leader_s, valid):
    load = "status all; load until 15 s; load until 17 s: unknown; load until 40 s; drain"
    verdict = judged("run Raft gates.info_ratio=0.01", load, SHELL, new_leader(leader_s), only=["history-sound"])
    assert verdict.records[0].valid is valid


def test_a_shell_does_not_hide_a_doubt():
    story = "run Raft; load until 10 s; at 20 s; load until 30 s; drain"
    assert judged(story, only=["progress-with-quorum"]).records[0].valid is Validity.UNKNOWN
    assert [exemption.holds for exemption in judged(story, SHELL, only=["progress-with-quorum"]).excuses] == [False]
