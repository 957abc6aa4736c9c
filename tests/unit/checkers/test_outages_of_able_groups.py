"""The whole judgement of an outage of a pair or of a group with controllers, which was able to serve or was not."""

from dataclasses import replace

import pytest

from checkers.judging.judgement import judge
from checkers.results.result_warnings import WarningKind
from checkers.results.verdict import Validity
from lab.cli.screens.result_screen import result_text
from tests.unit.checkers.check_scripts import Script
from tests.unit.checkers.cluster_story import ClusterStory

pytestmark = pytest.mark.slow

HOSTS = 'clients=["client-1"] name_servers=["namesrv-1"]'
SYNCHRONOUS = "groups.broker-a.copies=2 groups.broker-a.role=SYNC_MASTER"
OUTAGE = "load until 25 s: failed"
LONG_OUTAGE = "load until 70 s: failed"


def verdict_about(folder, cluster, steps):
    script = Script(folder, "progress-with-quorum")
    script.do(f"run {cluster} {HOSTS}; load until 6 s; {steps}; load until 80 s; drain")
    return judge(script.events(), folder)


@pytest.mark.parametrize(
    ("cluster", "steps", "result"),
    [
        ("", "load until 9 s: failed", "valid"),
        ("", OUTAGE, "unknown"),
        ("", f"inject kill broker-a-1; {OUTAGE}; heal kill", "unknown"),
        (SYNCHRONOUS, f"inject kill broker-a-1; {OUTAGE}; heal kill", "valid"),
        (SYNCHRONOUS, f"inject partition cut=broker-a-1>broker-a-0; {OUTAGE}; heal partition", "valid"),
        (SYNCHRONOUS, f"inject kill broker-a-1; heal kill; {OUTAGE}", "unknown"),
        ("", f"inject kill broker-a-0; {OUTAGE}; heal kill", "valid"),
        ("", f"inject kill broker-a-0; inject promote broker-a-1; {OUTAGE}; heal kill", "unknown"),
        ("", f"inject starve broker-a-0; {OUTAGE}; heal starve", "valid"),
        ("", f"inject starve broker-a-1; {OUTAGE}; heal starve", "unknown"),
        # A vendor's slave finds its master only with its next registration.
        ("system=rocketmq", f"inject kill broker-a-0; heal kill; {OUTAGE}", "valid"),
        ("system=rocketmq", f"inject kill broker-a-0; heal kill; {LONG_OUTAGE}", "unknown"),
        ("system=rocketmq", OUTAGE, "unknown"),
        ("controller", f"status all; inject kill broker-a-0; {LONG_OUTAGE}; heal kill", "unknown"),
        ("controller", f"status all; inject kill broker-a-0 namesrv-1; {LONG_OUTAGE}; heal kill", "valid"),
        ("controller", f"status all; inject kill broker-a-0 broker-a-1; {LONG_OUTAGE}; heal kill", "valid"),
    ],
)
def test_an_outage_is_undecided_if_the_group_was_able_to_serve(cluster, steps, result, tmp_path):
    assert verdict_about(tmp_path, cluster, steps).record("progress-with-quorum").valid.word == result


@pytest.mark.parametrize(("outage", "is_named"), [(OUTAGE, True), ("load until 25 s", False)])
def test_a_remark_names_the_outage_under_a_fault_of_unknown_strength(outage, is_named, tmp_path):
    verdict = verdict_about(tmp_path, "", f"inject starve broker-a-0; {outage}; heal starve")
    assert any(warning.kind is WarningKind.UNOWED_OUTAGE for warning in verdict.remarks) == is_named


def test_failed_sends_show_an_outage_even_if_they_name_no_queue(tmp_path):
    script = Script(tmp_path, "progress-with-quorum")
    script.do(f"run {HOSTS}; load until 6 s; {OUTAGE}; load until 30 s; drain")
    events = script.events()
    for event in events:
        if event.f == "send" and (event.type == "fail" or 6.3e9 < event.time < 25e9):
            event.queue = None
    assert judge(events, tmp_path).record("progress-with-quorum").counts == {"stall (undecided)": 1}


@pytest.mark.parametrize(
    ("steps", "is_judged"), [(OUTAGE, True), (f"inject kill broker-a-1; {OUTAGE}; heal kill", False)]
)
def test_a_run_that_waives_the_check_is_judged_until_its_first_fault(steps, is_judged, tmp_path):
    verdict = verdict_about(tmp_path, 'not_applicable={"C15":"proxies"}', steps)
    assert (verdict.record("progress-with-quorum") is not None) == is_judged


def test_the_line_below_a_valid_verdict_names_the_outage_that_was_not_judged(tmp_path):
    judged = verdict_about(tmp_path, "", f"inject starve broker-a-0; {OUTAGE}; heal starve")
    verdict = replace(judged, valid=Validity.VALID, why=("All messages are there.",), told=(), sentences=())
    (warning,) = (warning for warning in verdict.remarks if warning.kind is WarningKind.UNOWED_OUTAGE)
    below = result_text(verdict, None).partition("valid: ")[2].splitlines()[1:3]
    assert any(line and warning.text.startswith(line) for line in below)


@pytest.mark.parametrize(("are_repeated", "result"), [(True, "unknown"), (False, "valid")])
def test_retries_at_another_group_do_not_cover_for_one_that_refuses(are_repeated, result, tmp_path):
    story = ClusterStory(groups=2, name_servers=["namesrv-1"]).until(6)
    del story.serving["broker-b"]
    story.until(20).serving["broker-b"] = "broker-b-0"
    for event in story.until(25).events:
        if event.f == "send" and event.type == "invoke":
            event.queue = None
        elif event.f == "send" and are_repeated and 6e9 < event.time < 20e9:
            event.tries = [{"queue": "t/broker-b/0", "outcome": "fail"}, {"queue": event.queue, "outcome": "ok"}]
    assert judge(story.events, tmp_path).record("progress-with-quorum").valid.word == result


@pytest.mark.parametrize(
    ("killed", "queue_count", "batch_size", "result"),
    [
        (["broker-a-0"], 1, 1, "unknown"),
        (["broker-a-0"], 1, 10, "unknown"),
        (["broker-a-0", "broker-b-0"], 1, 1, "valid"),
        (["broker-a-0"], 200, 1, "valid"),  # the producer may have tried only the queues of the dead master
        (["broker-a-0"], 200, 10, "valid"),  # a batch goes to one queue
    ],
)
def test_a_group_that_is_down_does_not_cover_for_another_one(killed, queue_count, batch_size, result, tmp_path):
    story = ClusterStory(groups=2, name_servers=["namesrv-1"]).until(6)
    story.events[0].value["topics"]["t"]["broker-a"] = queue_count
    story.fault("kill", "kill", targets=killed, lasts=0.001)
    story.roles |= dict.fromkeys(killed)
    serving, story.serving = story.serving, dict.fromkeys(story.serving)
    story.until(30).heal("kill", "kill")
    story.roles |= dict.fromkeys(killed, "ASYNC_MASTER")
    story.serving = serving
    for event in story.until(35).events:
        if event.f == "send" and event.type != "ok":
            event.queue = None
        if event.f == "send" and batch_size > 1 and 7e9 < event.time < 29e9:
            event.value = [f"{event.value}-{number}" for number in range(batch_size)]
    assert judge(story.events, tmp_path).record("progress-with-quorum").valid.word == result


@pytest.mark.parametrize(("is_in_sync", "result"), [("true", "unknown"), ("false", "valid")])
def test_a_slave_that_was_away_may_be_elected_once_it_is_listed_as_in_sync(is_in_sync, result, tmp_path):
    away = "inject pause broker-a-1 broker-a-2; load until 8 s: failed; heal pause; load until 10 s"
    slaves = ",".join(f'{{"peer":"10.0.0.{number}","connected":{is_in_sync}}}' for number in (2, 3))
    listing = f"status broker-a-0: SYNC_MASTER epoch=1 slaves=[{slaves}]"
    steps = f"status all epoch=1; {away}; {listing}; inject kill broker-a-0; {LONG_OUTAGE}; heal kill"
    assert verdict_about(tmp_path, "controller", steps).record("progress-with-quorum").valid.word == result
