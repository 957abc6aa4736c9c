"""What scripts cannot tell about runs of system files: abilities, damaged bodies, and checks that judged nothing."""

import json

import numpy as np
import pytest

from checkers.checks.performance.response_times import STATE, response_times
from checkers.checks.soundness.unanswered_operations import unanswered_outside_faults
from checkers.facts.facts import gather
from checkers.history.meta import parse_meta
from checkers.judging.judgement import judge
from tests.unit.checkers.raft import A, declared_story
from tests.unit.checkers.story import GROUP, QUEUE, value

SENDS = "0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1"


def test_an_older_recording_has_the_abilities_of_its_file_and_not_of_the_mode_that_it_names():
    older = parse_meta({"mode": "dledger", "described": {"resends": True}})
    newer = parse_meta({"declared": {}})
    assert older.abilities == newer.abilities != parse_meta({"mode": "dledger"}).abilities
    assert older.claims.resends
    assert older.words.acknowledged == "acknowledged"


def test_a_message_with_a_cut_body_is_called_damaged():
    verdict = judge(declared_story().tell(SENDS).drain("[0:a,1:b damaged]").history())
    assert verdict.told[1].endswith("can be read, but its body is damaged.")
    record = verdict.record("C1")
    texts = {anomaly.type: anomaly.text for anomaly in record.anomalies}
    assert texts["damaged"] == f"{QUEUE} delivered r/0/b at position 1 with another body than was sent"
    assert texts["lost"].endswith("the queue has it only with a damaged body")
    assert len(texts) == 2


@pytest.mark.parametrize(
    ("reads", "idle"), [("", {"C12"}), ("1>read@0 1<read=[]", {"C12"}), ("1>read@0 1<read=[a]", set())]
)
def test_checks_say_that_they_judged_nothing_and_the_run_stays_valid(reads, idle):
    verdict = judge(declared_story().tell(f"{SENDS} {reads}").drain("[a,b]").history())
    assert verdict
    without_work = {record.checker for record in verdict.records if "judged_nothing" in record.to_json()}
    assert without_work == {"C14", "C15", "C19", "delivery", *idle}


def test_no_finding_has_a_word_of_rocketmq():
    story = declared_story().tell(f"{SENDS} 1>read@0 1<read=[a,b]")
    story.events[0].value["gates"]["send_ok"] = 100
    story.events[0].value["groups"][GROUP]["flush"] = "ASYNC_FLUSH"
    story.events[0].value["bounds"] = {"rpo_count": 0}
    story.fault("f1", "power", targets=[A]).fault("f1", "power", "heal", targets=[A])
    records = judge(story.tell("0>s(c) 0<s(c)@1").drain("[a,c]").history()).records
    texts = [text for one in records for text in (*one.reasons, *(anomaly.text for anomaly in one.anomalies))]
    texts += [row["promise"] for one in records for row in one.details.get("durability", ())]
    assert len(texts) > 10
    assert [text for text in texts if any(word in text for word in ("SEND_OK", "FLUSH", "master", "offset "))] == []


def test_a_final_read_that_ends_too_early_was_answered():
    story = declared_story().tell(SENDS).drain("[a]", kind="info")
    assert not len(unanswered_outside_faults(gather(story.history()))[0])
    story = declared_story().tell(SENDS).drain("[]", kind="info")
    assert len(unanswered_outside_faults(gather(story.history()))[0]) == 2


@pytest.mark.parametrize(("has_positions", "unanswered"), [(False, 0), (True, 1)])
def test_a_queue_without_positions_may_refuse_a_final_read_until_it_has_its_messages_back(has_positions, unanswered):
    story = declared_story().tell(SENDS)
    story.begin_drain()
    story.events[0].value["declared"]["has_positions"] = has_positions
    story.add(90, "invoke", "drain", None, queue=QUEUE, round=1)
    story.add(90, "info", "drain", {QUEUE: []}, queue=QUEUE, round=1, complete=False)
    assert len(unanswered_outside_faults(gather(story.drain("[a,b]").history()))[0]) == unanswered


@pytest.mark.parametrize(("held", "word"), [("ba", "valid"), ("bxa", "valid"), ("b", "invalid")])
def test_replicas_without_positions_must_hold_the_same_acknowledged_messages_in_any_order(held, word, tmp_path):
    story = declared_story().tell(f"{SENDS} 1>s(x) 1?s(x)")
    meta = story.events[0].value
    meta["declared"]["has_positions"] = False
    meta["not_applicable"] = {}
    story.drain("[a,b]", finish=False)
    for node in meta["groups"][GROUP]["nodes"]:
        names = [*(held if node == A else "ab"), "r/9/1"]
        records = [
            {"o": at, "s": 1, "d": f"{ord(name[0]):016x}", "t": 0, "q": QUEUE, "k": at, "v": value(name), "x": True}
            for at, name in enumerate(names)
        ]
        (tmp_path / f"{node}.jsonl").write_text("".join(f"{json.dumps(record)}\n" for record in records))
        dump = {"group": GROUP, "node": node, "file": f"{node}.jsonl", "begin": 0, "end": len(names)}
        story.add("lab", "info", "dump", {**dump, "epochs": [[0, "", 0]], "complete": True})
    assert judge(story.finish().history(), tmp_path).record("replicas-agree").valid.word == word


def test_a_node_of_another_role_is_not_asked_as_a_leader():
    story = declared_story().tell(SENDS)
    story.add("lab", "info", "status", {"node": "controller-1", "role": "controller", "t_asked": story.now - 1})
    facts = gather(story.tell("0>s(c) 0<s(c)@2").drain("[a,b,c]").history())
    calm = np.ones(len(facts.history), dtype=bool)
    assert [times.kind for times in response_times(facts, calm) if times.node == "controller-1"] == [STATE]


@pytest.mark.parametrize(("supervised", "unanswered"), [([A], 1), ([], 2)])
def test_a_restart_by_a_supervisor_excuses_sends_until_the_node_is_ready(supervised, unanswered):
    story = declared_story()
    story.events[0].value["supervised"] = supervised
    story.add("lab", "info", "node-exit", {"node": A, "expected": False})
    story.at(1).status(A, ready=False).at(5).tell("0>s(a) 0?s(a)").at(6).status(A, ready=True)
    story.at(10).tell("1>s(b) 1?s(b)").drain("[]")
    assert len(unanswered_outside_faults(gather(story.history()))[0]) == unanswered


@pytest.mark.parametrize(("usual_s", "stalls"), [(5, 0), (0.1, 1)])
def test_a_read_that_takes_as_long_as_the_files_reads_usually_do_is_no_stall(usual_s, stalls):
    """A file's read() may wait for a full batch. Here the last read takes 5 s, while sends succeed."""
    story = declared_story()
    asked = [0, 6, 12, 18]
    steps = [(number / 2, f"0>s(m{number}) 0<s(m{number})@{number}") for number in range(50)]
    for second in asked:
        steps += [(second + 0.1, f"1>read@{2 * second}")]
        steps += [(second + 0.1 + (5 if second == asked[-1] else usual_s), f"1<read=[m{2 * second}]")]
    for second, text in sorted(steps):
        story.at(second + 1).tell(text)
    record = judge(story.drain(f"[{','.join(f'm{number}' for number in range(50))}]").history()).record("C15")
    assert sum("nothing was delivered" in anomaly.text for anomaly in record.anomalies) == stalls
