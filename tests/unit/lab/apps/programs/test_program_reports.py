"""The page about users' programs has what `lab try` has found, and quotes no promise of the lab's own client."""

from types import SimpleNamespace

import msgspec
import pytest

from checkers.history.builder import build_history
from checkers.history.event import Event
from checkers.judging import judgement
from checkers.programs.observations import MissingKeys
from checkers.results.reasons import SentenceKind
from checkers.results.verdict import Severity
from lab.apps.control.program_requests import BeginRecording
from lab.apps.control.request import decoded_answer
from lab.apps.programs.application_history import (
    Acknowledgement,
    Reading,
    application_events,
    application_meta,
    with_other_client,
    with_proven_losses,
)
from lab.apps.programs.application_report import ApplicationRecording
from lab.recording.event import NEMESIS
from lab.systems.interface.programs import ProgramGuide
from lab.systems.system_files.application_topics import FilePrograms

S = 1_000_000_000
CLUSTER = {
    "format": 1,
    "groups": {"p": {"nodes": ["a", "b", "c"], "copies": 1, "elects": "in-sync"}},
    "not_applicable": {},
    "promise": "the file claims 2 copies",
    "settings": {"acks": "1", "min.insync.replicas": "1"},
    "claims": {"by": "system.py", "to_copy": {"settings": {"acks": "all", "min.insync.replicas": "2"}}},
}
GUIDE = ProgramGuide(waits_for="acks=all", client_settings=["acks"])
WEAK = "A program sent with acks=1."


def judged(*, is_lost=False, kind="kill", behaviours=(), more=(), doubt=""):
    reading = Reading("orders", 9 * S, 10 * S, {"1": {"1": [] if is_lost else [("orders/p/0", 0)]}}, doubt)
    events = list(application_events([Acknowledgement("1", "a", S)], [reading], ["a"], "orders", 0, 11 * S))
    events += [{"time": 11 * S, "process": "lab", "type": "info", "f": f, "value": value} for f, value in more]
    value = {"id": "f1", "action": "inject", "kind": kind, "asked": "leader"}
    for step, one in enumerate((value, {**value, "targets": ["a"], "t_done": 3 * S, "done": "", "verified": True})):
        events += [
            {"time": 2 * S + step, "process": f"{NEMESIS}/f1", "type": "info", "f": kind, "value": one}
        ] * is_lost
    meta = application_meta(with_other_client(CLUSTER, GUIDE, behaviours), "t", {"command": "pytest"}, ["a"])
    numbered = [{**one, "index": at} for at, one in enumerate([meta, *sorted(events, key=lambda one: one["time"])])]
    return judgement.judge(build_history(msgspec.convert(numbered, list[Event])))


@pytest.mark.parametrize(("severity", "word"), list(zip(Severity, ("invalid", "unknown", "valid"), strict=True)))
def test_the_stored_findings_of_an_earlier_release_give_their_verdict(severity, word):
    verdict = judged(more=[("program-finding", {"kind": "stored-twice", "severity": severity.value, "text": "twice"})])
    assert verdict.valid.word == word
    assert "the cluster broke" not in " ".join(verdict.summary.why)


def test_the_figures_that_an_earlier_release_has_stored_reach_the_summary():
    assert judged(more=[("program-handling", {"never_handled": 0, "redelivered": 7})]).summary.redelivered == 7


@pytest.mark.parametrize("kind", ["kill", "destroy"])
def test_a_loss_is_explained_by_what_the_program_did(kind):
    verdict = judged(is_lost=True, kind=kind, behaviours=[WEAK])
    text = " ".join([*verdict.summary.why, verdict.promise, *verdict.summary.advice])
    assert WEAK in text
    assert not any(words in text for words in ("copies", "no known cause", "--brokerlab-set"))


def test_a_loss_without_a_known_cause_leaves_room_for_a_mistake_of_the_program():
    assert "no known cause in the cluster" in " ".join(judged(is_lost=True, kind="kill").summary.why)


def test_only_settings_of_the_servers_are_advised_for_a_program():
    summary = judged(is_lost=True, kind="destroy").summary
    assert list(summary.advice) == ["pytest --brokerlab-set min.insync.replicas=2"]
    assert "only for a program that waits for acks=all" in " ".join(summary.why)


def test_the_promise_of_a_system_file_without_a_guide_is_not_quoted_for_a_program():
    guide = FilePrograms(
        SimpleNamespace(name="nsq.py", system=None, has=lambda method: False), None, None, list
    ).guide()
    assert with_other_client(CLUSTER, guide, [])["promise"].endswith("as the client of nsq.py does")


def test_every_result_names_the_settings_that_the_lab_has_changed():
    answer = {"start_ns": 0, "meta": CLUSTER, "guide": {"changed_settings": {"appendonly": "yes", "save": ""}}}
    answer["guide"]["changed_settings"]["topic.num_replicas"] = "3"
    start = decoded_answer(BeginRecording(), answer)
    assert "topic.num_replicas=3" in ApplicationRecording(start, None).caveats[0]
    assert ApplicationRecording(start, None, has_topics=False).caveats == [
        "The servers differ from their vendor's defaults: appendonly=yes, save=''."
    ]


def test_a_key_that_a_topic_with_gaps_lacks_is_undecided_and_hides_no_proven_loss():
    summary = judged(is_lost=True, doubt="it has gaps").summary
    assert (summary.verdict, summary.lost, summary.undecided) == ("unknown", 0, 1)
    doubtful = Reading("orders", S, S, {"1": {"1": []}, "2": {"2": []}}, "it has gaps")
    (reading,) = with_proven_losses([doubtful], [MissingKeys(t_ns=0, topic="orders", keys=("1",), checked=1)])
    assert (reading.doubt, list(reading.found)) == ("", ["1"])


def test_a_run_without_a_fault_says_so():
    assert judged().summary.sentences_of(SentenceKind.NO_FAULT)
    assert not judged(is_lost=True).summary.sentences_of(SentenceKind.NO_FAULT)
