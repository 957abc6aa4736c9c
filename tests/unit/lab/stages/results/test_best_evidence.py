"""Without a known cause, a result says when the harm began, and offers the defects that fit."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest

from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.loss_traces import refusal_traces
from checkers.explanation.harm_onsets import onsets_of
from checkers.facts.facts import gather
from checkers.facts.replica_dumps import Replicas
from checkers.judging.judgement import judge
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.verdict import Anomaly, Interruption, Record, Severity, Validity
from lab.plan.fault_tables import spec_of
from lab.plan.planfile import build_plan, read_plan
from lab.plan.shipped_plans import find_plan
from lab.plan.system_names import ENTRIES
from lab.stages.results.judged_run import judge_run
from lab.stages.results.known_defects import candidates, has_harm_of
from lab.stages.results.preconditions import precondition_holds
from lab.stages.results.trusted_code import NO_CODE
from lab.systems.interface.reproductions import Harm
from lab.systems.registry import known_losses_of
from nemesis.catalogue import effects_of
from tests.unit.checkers.story import GROUP, NODES, QUEUE, Story


def after_fault(kind, effects=None, targets=NODES[:1], **meta):
    story = Story(**meta).at(30).tell("0>s(a) 0<s(a)@0")
    fields = {"targets": targets, "effects": effects}
    return story.at(31).fault("f1", kind, **fields).at(33).fault("f1", kind, "heal", **fields)


def test_a_reordering_has_its_time_and_the_last_fault_before_it():
    story = after_fault("pause").at(40).tell("0>s(b) 0<s(b)@2 0>s(c) 0<s(c)@1")
    story.at(50).fault("f2", "pause", targets=NODES[:1]).at(51).fault("f2", "pause", "heal", targets=NODES[:1])
    history = story.at(70).drain("[a,c,b]").history()
    verdict = judge(history)
    onset = onsets_of(gather(history), verdict, [])[0]
    assert (onset.time // 10**9, onset.fault.id) == (40, "f1")
    assert verdict.summary.sentences_of(SentenceKind.ONSET)[0].text == onset.render()


@pytest.mark.parametrize(
    ("answer", "seconds", "lacked_time"), [("fail", 9, False), ("fail", 2, True), ("info", 9, True)]
)
def test_a_higher_budget_is_advised_only_if_time_was_lacking(answer, seconds, lacked_time):
    story = after_fault("pause").at(70)
    story.begin_drain(dict.fromkeys(("D1", "D2", "D3"), True), ())
    story.step("D4", True, excluded=[])
    for number in range(seconds):
        for kind in ("invoke", answer):
            story.at(71 + number).add(9000 + number, kind, "send", f"r/9/{number}", queue=QUEUE, sentinel=True)
    story.step("D5", False)
    story.phase("drain-end")
    assert ("higher budget" in " ".join(judge(story.history()).told)) == lacked_time
    assert bool(refusal_traces(gather(story.history()), lambda node: ())) != lacked_time


@pytest.mark.parametrize(
    ("system", "kind", "effects", "offered"),
    [
        ("NATS 2.9.17", "kill", None, ["nats-kills-2.9"]),
        ("NATS 2.9.17", "pause", None, []),
        ("NATS 2.12.1", "kill", None, []),
        ("NATS 2.9.17", "mine.py", ["ends-process"], ["nats-kills-2.9"]),
        ("NATS 2.9.17", "mine.py", ["freezes-process"], []),
    ],
)
def test_a_candidate_fits_the_release_and_the_faults_and_is_no_known_loss(system, kind, effects, offered, tmp_path):
    story = after_fault(kind, effects, system=system).at(70).drain("[]")
    for node in NODES:
        story.add("lab", "info", "dump", {"node": node, "group": "broker-a", "complete": True, "topic_missing": True})
    history = story.history()
    verdict = judge_run(tmp_path, NO_CODE, history=history)
    assert [loss.id for loss in candidates(verdict, history, tmp_path)] == offered
    assert len(verdict.summary.sentences_of(SentenceKind.CANDIDATES)) == len(offered)
    assert verdict.known_losses == ()


def test_a_defect_that_loses_the_whole_topic_is_not_offered_if_the_topic_has_survived(tmp_path):
    story = after_fault("kill", system="NATS 2.9.17").at(40).tell("0>s(b) 0<s(b)@1")
    history = story.at(70).drain("[a]").history()
    verdict = judge_run(tmp_path, NO_CODE, history=history)
    assert (verdict.summary.lost, candidates(verdict, history, tmp_path)) == (1, [])


@pytest.mark.parametrize(
    ("kept", "interruption", "is_offered"),
    [
        ("[a]", Interruption(0, is_of_consumers=True), True),
        ("[a]", Interruption(0), False),
        ("[a]", None, False),
        ("[]", Interruption(0, is_of_consumers=True), False),
    ],
)
def test_a_defect_that_stalls_consumers_needs_such_a_stall_and_no_loss(kept, interruption, is_offered):
    (defect,) = (one for one in known_losses_of("rocketmq") if one.id == "topics-deleted-on-slave")
    verdict = judge(after_fault("pause").at(70).drain(kept).history())
    stall = Anomaly("stall", Severity.VIOLATION, "", interruption=interruption)
    progress = replace(verdict.records[0], checker=CheckCode.PROGRESS_WITH_QUORUM, anomalies=(stall,))
    assert has_harm_of(replace(verdict, records=(*verdict.records, progress)), defect, ()) == is_offered


def test_each_defect_that_may_be_offered_declares_its_harm_and_its_precondition():
    entries = [one for system in ENTRIES for one in known_losses_of(system) if one.symptom and not one.evidence]
    assert [one.id for one in entries if one.harm is None or one.needs is None] == []
    assert [one.id for one in entries if one.harm in (Harm.LOSS, Harm.LOSS_OF_ALL) and not one.loses_messages] == []


@pytest.mark.parametrize(
    ("client", "target", "down_s", "is_offered"),
    [
        ("Java client 4.9.0", "namesrv-1", 60, True),
        ("Java client 4.9.0", NODES[0], 60, False),
        ("Java client 4.9.0", "namesrv-1", 9, False),
        ("Java client 4.9.7", "namesrv-1", 60, False),
        ("", "namesrv-1", 60, False),
    ],
)
def test_a_defect_of_a_library_fits_the_release_of_the_client(client, target, down_s, is_offered, tmp_path):
    meta = {"system": "rocketmq 5.5.1", "client": client, "name_servers": ["namesrv-1"]}
    history = after_fault("blackhole", targets=[target], **meta).at(70).drain("[a]").history()
    verdict = judge(history)
    downtime = replace(verdict.record("recovery-time"), metrics={"RTO f1 s": (down_s, down_s)})
    offered = candidates(replace(verdict, records=(downtime,)), history, tmp_path)
    assert [loss.id for loss in offered] == ["silent-namesrv-kept"] * is_offered


@pytest.mark.parametrize(("value", "is_offered"), [("false", True), ("true", False)])
def test_a_defect_is_not_offered_if_its_remedy_was_in_force(value, is_offered, tmp_path):
    started = {"settings": [{"name": "slaveReadEnable", "value": value, "source": "--set", "role": "slave"}]}
    story = after_fault("blackhole", system="rocketmq 5.5.1", started=started, mode="master-slave")
    history = story.at(70).drain("[a]").history()
    verdict = judge(history)
    downtime = replace(verdict.record("recovery-time"), metrics={"consumer RTO f1 s": (60, 60)})
    offered = candidates(replace(verdict, records=(downtime,)), history, tmp_path)
    assert ("slave-refuses-reads" in [loss.id for loss in offered]) == is_offered


@pytest.mark.parametrize(
    ("asked", "at_start", "is_offered"),
    [
        ("roll:brokers,set=enableLmq=true", "false", True),
        ("roll:brokers,set=enableLmq=true", "true", False),
        ("roll:brokers,set=enableLmq=false", "false", False),
        ("roll:brokers", "false", False),
        ("kill:master,signal=TERM", "false", False),
    ],
)
def test_the_defect_of_a_setting_needs_a_restart_that_turns_it_on(asked, at_start, is_offered, tmp_path):
    (defect,) = (one for one in known_losses_of("rocketmq") if one.id == "enable-lmq")
    started = {"settings": [{"name": "enableLmq", "value": at_start, "source": "--set"}]}
    history = after_fault(asked.partition(":")[0], system="rocketmq 4.9.7", started=started).history()
    faults = [
        replace(fault, asked=asked.partition(":")[2], effects=effects_of(asked).does)
        for fault in gather(history).faults
    ]
    assert precondition_holds(defect.needs, faults, history.meta, tmp_path) == is_offered


@pytest.mark.parametrize("consume", ["push", "pull"])
def test_the_defect_of_push_consumers_needs_them(consume, tmp_path):
    (defect,) = (one for one in known_losses_of("rocketmq") if one.id == "commits-delay-routes")
    (tmp_path / "plan.toml").write_text(f'load.consume = "{consume}"\n')
    history = after_fault("blackhole").history()
    assert precondition_holds(defect.needs, gather(history).faults, history.meta, tmp_path) == (consume == "push")


def test_the_plan_of_each_defect_has_a_fault_with_an_effect_that_it_needs():
    for defect in (one for system in ENTRIES for one in known_losses_of(system) if one.needs):
        plan = build_plan(read_plan(find_plan(Path(defect.run.split()[0]))), defect.id)
        faults = [*map(spec_of, plan.fault), *plan.nemesis.faults]
        assert any(effects_of(fault).has(*defect.needs.effects) for fault in faults), defect.id


def test_a_forgotten_acknowledgement_is_dated_by_its_redelivery_also_in_the_drain():
    story = after_fault("pause")
    story.at(50).fault("f2", "pause", targets=NODES[:1]).at(51).fault("f2", "pause", "heal", targets=NODES[:1])
    history = story.at(70).drain("[a]").history()
    last_event = len(history.events.time) - 1
    again = Anomaly("forgotten-acknowledgement", Severity.VIOLATION, "", values=(history.values[0],), ops=(last_event,))
    record = Record(CheckCode.CONSUMER_OFFSETS_KEPT, "", Validity.INVALID, anomalies=(again,))
    sentence = Sentence(SentenceKind.CHECK, "", check=record.name, finding=again.type)
    (onset,) = onsets_of(gather(history), replace(judge(history), records=(record,), sentences=(sentence,)), [])
    assert onset.fault.id == "f2"


@pytest.mark.parametrize(("finding", "is_offered"), [("committed-divergence", True), ("stranded", False)])
def test_what_a_loss_leaves_on_the_replicas_is_no_divergence(finding, is_offered):
    (defect,) = (one for one in known_losses_of("nats") if one.id == "nats-power-one")
    verdict = judge(after_fault("power").at(70).drain("[]").history())
    record = Record(
        CheckCode.REPLICAS_AGREE, "", Validity.INVALID, anomalies=(Anomaly(finding, Severity.VIOLATION, ""),)
    )
    assert has_harm_of(replace(verdict, records=(record,)), defect, ()) == is_offered


def onset_of(facts, check, *violations):
    record = Record(check, "", Validity.INVALID, anomalies=violations)
    sentences = tuple(Sentence(SentenceKind.CHECK, "", check=record.name, finding=one.type) for one in violations)
    (onset,) = onsets_of(facts, replace(judge(facts.history), records=(record,), sentences=sentences), [])
    return onset


def answer(story, second, incarnation=1, **status):
    value = {"node": NODES[0], "incarnation": incarnation, "t_asked": story.at(second).now, **status}
    story.add("lab", "info", "status", value)


def test_all_was_well_until_the_last_answer_before_a_forgotten_term():
    story = Story(declared={"by": "system.py"})
    for second, incarnation, term in [(5, 1, 3), (20, 1, 3), (40, 2, 0)]:
        answer(story, second, incarnation, role="follower", term=term)
    facts = gather(story.at(70).drain("[]").history())
    first, last_good, forgotten = facts.observed.all_statuses[:3]
    violation = Anomaly("term-regression", Severity.VIOLATION, "", NODES[0], ops=(first.index, forgotten.index))
    assert onset_of(facts, CheckCode.ONE_LEADER_PER_TERM, violation).well_until == last_good.time


def test_an_outage_names_the_sends_and_the_killed_leader_even_if_the_consumers_noticed_first():
    story = Story(declared={"by": "system.py"}, threads=2)
    answer(story, 30, role="leader", term=1)
    story.at(31.2).tell("0>s(a) 0?s(a)")
    answer(story, 32, answered=False)
    answer(story, 50, 2, role="leader", term=2)
    facts = gather(story.at(70).drain("[]").history())
    stops = [Interruption(31 * 10**9, 50 * 10**9, is_of_consumers=True), Interruption(31_100_000_000, 50 * 10**9)]
    stalls = [Anomaly("stall", Severity.VIOLATION, "", interruption=stop) for stop in stops]
    onset = onset_of(facts, CheckCode.PROGRESS_WITH_QUORUM, *stalls)
    assert (onset.reach.producers, onset.leader.term) == (1, 1)


def test_replicas_that_differ_in_the_final_read_are_dated_by_the_first_differing_message():
    story = Story().at(10).tell("0>s(a) 0<s(a)@0").at(20).tell("0>s(b) 0<s(b)@1").at(30).tell("0>s(c) 0<s(c)@1")
    facts = gather(story.at(70).drain("[a,c]").history())
    dumps = tuple(SimpleNamespace(value=facts.history.sends.value[[0, row]], offset=np.arange(2)) for row in (1, 2))
    facts = replace(facts, replicas=Replicas(dumps, {GROUP: dumps}, ()))
    fork = Anomaly("prefix-violation", Severity.VIOLATION, "", GROUP, offsets=(1,), ops=(len(facts.history) - 1,))
    assert onset_of(facts, CheckCode.REPLICAS_AGREE, fork).time // 10**9 == 20
