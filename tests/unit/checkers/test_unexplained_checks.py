"""A known defect explains a difference between replicas only if that is confined to its own messages."""

from dataclasses import replace
from types import SimpleNamespace

import msgspec
import numpy as np
import pytest

from checkers.checks.service.progress_with_quorum import PROVEN_OUTAGES
from checkers.declarations.bounds import Bounds
from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.explained_outages import ExplainedOutages
from checkers.explanation.defects.fork_traces import fork_traces
from checkers.explanation.defects.loss_traces import passed_times
from checkers.explanation.defects.named_harms import other_failures
from checkers.explanation.defects.offset_shifts import OffsetShifts
from checkers.explanation.defects.regression_traces import regression_traces
from checkers.explanation.defects.unexplained_checks import unexplained_checks
from checkers.facts.facts import gather
from checkers.facts.replica_dumps import Replicas
from checkers.judging.judgement import judge
from checkers.judging.server_evidence import with_server_evidence
from checkers.node_logs.traces import (
    AFTER_CRASH,
    LOST,
    NEVER_HANDLED,
    NOT_INDEXED,
    STALLED,
    UNREACHABLE,
    LossTrace,
    Recognized,
    TracedFault,
)
from checkers.results.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity, Validity
from tests.unit.checkers.partitioned import failover
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.story import QUEUE, Story


@pytest.mark.parametrize(("further_gaps", "unexplained"), [([], ()), ([0], ("replicas-agree",))])
def test_one_replica_that_lacks_a_further_message_is_another_failure(further_gaps, unexplained):
    facts = gather(failover().end().history())
    lost = facts.lost.lost.tolist()
    (group,) = facts.history.meta.groups
    gaps = ([], lost, lost + further_gaps)
    dumps = tuple(SimpleNamespace(value=np.delete(facts.history.sends.value, rows)) for rows in gaps)
    facts = replace(facts, replicas=Replicas(dumps, {group: dumps}, ()))
    difference = Anomaly("different-content", Severity.VIOLATION, "", scope=group)
    record = Record(CheckCode.REPLICAS_AGREE, "", Validity.INVALID, anomalies=(difference,))
    trace = LossTrace(outcome=LOST, cause="", first_sent=0, last_ack=0, messages=len(lost), rows=lost)
    verdict = SimpleNamespace(causes=(), records=(record,))
    assert unexplained_checks(facts, verdict, [(trace, [Recognized("gap", ())])]) == unexplained


@pytest.mark.parametrize(
    ("shifts", "changes", "is_explained"),
    [
        (True, {}, True),
        (False, {}, False),
        (True, {"ops": (0,)}, False),  # before the fault
        (True, {"scope": "lab/other-group/0"}, False),
        (True, {"type": "duplicate"}, False),
        (True, {"type": "nonmonotonic-send"}, True),
    ],
)
def test_a_defect_that_shifts_positions_explains_later_wrong_offsets_in_its_group(shifts, changes, is_explained):
    facts = gather(failover().end().history())
    lost = facts.lost.lost.tolist()
    times = facts.history.events.time
    queue = facts.queue_name(int(facts.send_queue[lost[0]]))
    backwards = Anomaly("nonmonotonic-poll", Severity.VIOLATION, "", scope=queue, ops=(len(times) - 1,))
    record = Record(CheckCode.READ_AS_WRITTEN, "", Validity.INVALID, anomalies=(replace(backwards, **changes),))
    cut = TracedFault(frozenset(), (), times[0] + 1, times[-1])
    trace = LossTrace(outcome=LOST, cause="", first_sent=0, last_ack=0, rows=lost, faults=(cut,))
    matches = [(trace, [Recognized("hole", (), shifts_positions=shifts)])]
    unexplained = unexplained_checks(facts, SimpleNamespace(causes=(), records=(record,)), matches)
    assert unexplained == (() if is_explained else ("read-as-written",))


@pytest.mark.parametrize(("matched", "is_explained"), [(0, False), (1, False), (2, True)])
def test_each_commit_position_that_goes_back_needs_a_defect_of_its_own(matched, is_explained):
    facts = gather(failover().end().history())
    (group,) = facts.history.meta.groups
    statuses = [SimpleNamespace(index=index, node="a", group=group) for index in (1, 2)]
    facts = replace(facts, observed=replace(facts.observed, statuses=statuses))
    decreases = tuple(Anomaly("commit-decrease", Severity.VIOLATION, "", group, ops=(0, index)) for index in (1, 2))
    record = Record(CheckCode.POSITIONS_GO_FORWARD, "", Validity.INVALID, anomalies=decreases)
    verdict = SimpleNamespace(causes=(), records=(record,))
    loss = LossTrace(outcome=LOST, cause="", first_sent=0, last_ack=0, rows=facts.lost.lost.tolist())
    regressions = list(regression_traces(facts, verdict, lambda _: ()))
    matches = [(trace, [Recognized("known", ())]) for trace in (loss, *regressions[:matched])]
    assert unexplained_checks(facts, verdict, matches) == (() if is_explained else ("positions-go-forward",))


@pytest.mark.parametrize(("end_s", "unexplained"), [(9.0, ("progress-with-quorum",)), (30.0, ())])
def test_a_defect_explains_no_stall_that_had_ended_before_it(end_s, unexplained):
    details = {PROVEN_OUTAGES: [["partition-0", (end_s - 7) * 1e9, end_s * 1e9]]}
    record = Record(CheckCode.PROGRESS_WITH_QUORUM, "", Validity.INVALID, details=details)
    trace = LossTrace(outcome=LOST, cause="", first_sent=20 * 10**9, last_ack=21 * 10**9, is_topic_gone=True)
    verdict = SimpleNamespace(causes=(), records=(record,))
    facts = gather(failover().end().history())
    assert unexplained_checks(facts, verdict, [(trace, [Recognized("gone", ())])]) == unexplained


@pytest.mark.parametrize(("is_last_lost", "can_repeat", "is_explained"), [(1, 1, True), (0, 1, False), (1, 0, False)])
def test_the_findings_that_a_record_only_counts_need_a_defect_too(is_last_lost, can_repeat, is_explained):
    history = failover(nodes=2).end().history()
    facts = gather(history)
    lost = history.values[history.sends.value[facts.lost.lost[0]]]

    def check():
        findings = Findings(CheckCode.READ_AS_WRITTEN, "")
        for value in [*[lost] * KEPT_PER_TYPE, lost if is_last_lost else "another"]:
            findings.found(Anomaly("inconsistent-offsets", Severity.VIOLATION, "", values=(value,)))
        return findings.record()

    verdict = replace(judge(history), records=(check(),), required=())
    checks = {CheckCode.READ_AS_WRITTEN: check} if can_repeat else {}
    verdict = with_server_evidence(verdict, facts, None, lambda _: [Recognized("known", ("It is known.",))], checks)
    assert verdict.known_losses == ("known",)
    assert verdict.unexplained_checks == (() if is_explained else ("read-as-written",))
    assert len(verdict.records[0].anomalies) == KEPT_PER_TYPE


@pytest.mark.parametrize(("skipped", "unexplained"), [(1, ()), (2, ("read-as-written",))])
def test_a_gap_in_an_index_explains_a_reader_that_skips_only_that_gap(skipped, unexplained):
    facts = gather(failover().end().history())
    offset = int(facts.history.sends.offset[0])
    queue = facts.queue_name(int(facts.send_queue[0]))
    around = (offset - 1, offset + skipped)
    skip = Anomaly("poll-skip", Severity.VIOLATION, "", scope=queue, values=("a",), offsets=around)
    record = Record(CheckCode.READ_AS_WRITTEN, "", Validity.INVALID, anomalies=(skip,))
    trace = LossTrace(outcome=NOT_INDEXED, cause="", first_sent=0, last_ack=0, rows=[0])
    verdict = SimpleNamespace(causes=(), records=(record,))
    assert unexplained_checks(facts, verdict, [(trace, [Recognized("gap", ())])]) == unexplained


@pytest.mark.parametrize(
    ("rows", "finding", "is_explained"),
    [
        ([0, 4, 2, 3], "matching-violation", True),
        ([0, 4, 2, 3], "hole", False),
        ([0], "unreconciled-tail", False),
        ([0, 4, 2, 5], "matching-violation", False),  # they differ again later
        ([0, 4, 2], "unreconciled-tail", False),
    ],
)
def test_a_defect_that_forks_two_logs_explains_only_their_difference(rows, finding, is_explained):
    facts = gather(failover().end().history())
    (group,) = facts.history.meta.groups
    logs = {"a": facts.history.sends.value[[0, 1, 2, 3]], "b": facts.history.sends.value[rows]}
    dumps = tuple(
        SimpleNamespace(node=node, value=values, digest=values, offset=np.arange(len(values)), indexed=[1] * 4)
        for node, values in logs.items()
    )
    facts = replace(facts, replicas=Replicas(dumps, {group: dumps}, ()))
    violation = Anomaly(finding, Severity.VIOLATION, "", scope=group)
    record = Record(CheckCode.REPLICAS_AGREE, "", Validity.INVALID, anomalies=(violation,))
    matches = [(trace, [Recognized("fork", ())]) for trace in fork_traces(facts, lambda _: ())][:1]
    unexplained = unexplained_checks(facts, SimpleNamespace(causes=(), records=(record,)), matches)
    assert unexplained == (() if is_explained else ("replicas-agree",))


@pytest.mark.parametrize(("offset", "is_explained"), [(0, True), (1, False), (2, False)])
def test_an_index_defect_explains_only_the_entries_of_its_own_messages(offset, is_explained):
    facts = gather(failover().end().history())
    (group,) = facts.history.meta.groups
    values = facts.history.sends.value[:3]
    dump = SimpleNamespace(value=values, queue=facts.send_queue[:3], offset=np.arange(3), indexed=np.array([0, 0, 1]))
    facts = replace(facts, replicas=Replicas((dump,), {group: (dump,)}, ()))
    mismatch = Anomaly("index-mismatch", Severity.VIOLATION, "", scope=f"{group}/a", offsets=(offset,))
    record = Record(CheckCode.REPLICAS_AGREE, "", Validity.INVALID, anomalies=(mismatch,))
    matches = [(LossTrace(outcome=NOT_INDEXED, cause="", first_sent=0, last_ack=0, rows=[0]), [Recognized("gap", ())])]
    assert (not unexplained_checks(facts, SimpleNamespace(causes=(), records=(record,)), matches)) is is_explained


@pytest.mark.parametrize(
    ("finding", "is_back", "unexplained"),
    [
        ("failed-start", False, ()),
        ("failed-start", True, ("processes-healthy", "progress-with-quorum")),
        ("vanished-topic", True, ("processes-healthy", "progress-with-quorum")),
    ],
)
def test_a_known_crash_explains_no_exit_or_stall_after_its_node_is_back(finding, is_back, unexplained):
    facts = gather(failover().end().history())
    ((group, members),) = facts.history.meta.groups.items()
    node = members.nodes[0]
    statuses = [SimpleNamespace(node=node, answered=True, asked_at=2)] * is_back
    facts = replace(facts, observed=replace(facts.observed, statuses=statuses, appointed=()))
    later_exit = Anomaly("unexpected-exit", Severity.VIOLATION, "", scope=node, ops=(len(facts.history) - 1,))
    later_stall = {PROVEN_OUTAGES: [[group, facts.span.end - 2, facts.span.end]]}
    records = (
        Record(CheckCode.PROCESSES_HEALTHY, "", Validity.INVALID, anomalies=(later_exit,)),
        Record(CheckCode.PROGRESS_WITH_QUORUM, "", Validity.INVALID, details=later_stall),
    )
    crash = LossTrace(outcome=AFTER_CRASH, cause=finding, first_sent=0, last_ack=1, nodes=(node,))
    verdict = SimpleNamespace(causes=(), records=records)
    assert unexplained_checks(facts, verdict, [(crash, [Recognized("known", ())])]) == unexplained


@pytest.mark.parametrize(("is_same_group", "left"), [(True, ()), (False, ("progress-with-quorum",))])
@pytest.mark.parametrize(
    ("check", "name"),
    [(CheckCode.PROCESSES_HEALTHY, "failed-start"), (CheckCode.ROUTES_LEAD_TO_LEADERS, "missing-topic")],
)
def test_a_named_harm_that_lasts_covers_that_its_own_group_never_recovers(check, name, is_same_group, left):
    history = failover().end().history()
    ((group, members),) = history.meta.groups.items()
    scope = members.nodes[0] if name == "failed-start" else group
    harm = Anomaly(name, Severity.VIOLATION, "", scope, ops=(len(history) - 1,))
    hang = Anomaly("never-recovered", Severity.VIOLATION, "", group if is_same_group else "another")
    records = (
        Record(check, "", Validity.INVALID, anomalies=(harm,)),
        Record(CheckCode.PROGRESS_WITH_QUORUM, "", Validity.INVALID, anomalies=(hang,)),
    )
    assert other_failures(gather(history), replace(judge(history), records=records, required=()), [])[name] == left


@pytest.mark.parametrize("name", ["rto-exceeded", "recovery-time"])
@pytest.mark.parametrize(
    ("check", "validity", "finding", "is_covered"),
    [
        (CheckCode.PROGRESS_WITH_QUORUM, Validity.INVALID, "stall", True),
        (CheckCode.PROGRESS_WITH_QUORUM, Validity.INVALID, "never-recovered", False),
        (CheckCode.ACKNOWLEDGED_SURVIVE, Validity.UNKNOWN, "", False),
    ],
)
def test_a_named_downtime_does_not_cover_a_cluster_that_never_serves_again(name, check, validity, finding, is_covered):
    history = failover().end().history()
    exceeded = Anomaly("rto-exceeded", Severity.VIOLATION, "", "send", fault="f1")
    endless = {"recoveries": [{"fault": "f1", "scope": "send", "possible": [1.0, None]}]}
    downtime = Record(CheckCode.RECOVERY_TIME, "", Validity.INVALID, anomalies=(exceeded,), details=endless)
    anomalies = (Anomaly(finding, Severity.VIOLATION, ""),) if finding else ()
    other = Record(check, "", validity, anomalies=anomalies, details={"proven stalls": [("", 2e9, 9e9)]})
    verdict = replace(judge(history), records=(downtime, other), required=())
    assert other_failures(gather(history), verdict, [])[name] == (() if is_covered else (other.name,))


def test_a_named_loss_covers_its_consequences_and_no_consequence_covers_the_loss():
    left = judge(failover().end().history()).other_failures
    assert left["lost"] == ()
    assert "acknowledged-survive" in left["inconsistent-offsets"]


@pytest.mark.parametrize(("skipped_row", "is_explained"), [(0, True), (1, False), (2, False)])
def test_a_defect_that_skips_a_message_explains_only_that_others_overtake_it(skipped_row, is_explained):
    facts = gather(Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2").drain("[a,b,c]").history())
    values = tuple(facts.history.values[value] for value in facts.history.sends.value[:2])
    overtaken = Anomaly("order", Severity.VIOLATION, "", scope=QUEUE, values=values)
    record = Record(CheckCode.FIRST_IN_FIRST_OUT, "", Validity.INVALID, anomalies=(overtaken,))
    trace = LossTrace(outcome=NEVER_HANDLED, cause="", first_sent=0, last_ack=0, rows=[skipped_row])
    matches = [(trace, [Recognized("known", ())])]
    assert (not unexplained_checks(facts, SimpleNamespace(causes=(), records=(record,)), matches)) == is_explained


@pytest.mark.parametrize(
    ("finding", "row", "is_explained"),
    [
        ("dirty-read", 0, False),
        ("dirty-read", 2, True),
        ("unacked-dirty-read", 1, True),
        ("unacked-dirty-read", 3, False),
    ],
)
def test_a_shift_explains_no_read_below_it_and_none_of_a_message_that_was_discarded_later(finding, row, is_explained):
    story = Story().tell("0>s(a) 0<s(a)@0 1>s(b)").at(6).tell("0>s(c) 0<s(c)@2 2>s(d)")
    facts = gather(story.drain("[a]").history())
    value = facts.history.values[facts.history.sends.value[row]]
    read = Anomaly(finding, Severity.VIOLATION, "", scope=QUEUE, values=(value,), offsets=(row,))
    crash = TracedFault(frozenset(), (), 3 * 10**9, 4 * 10**9)
    trace = LossTrace(outcome=NOT_INDEXED, cause="", first_sent=6 * 10**9, last_ack=0, rows=[2], faults=(crash,))
    shifts = OffsetShifts(facts, [(trace, [Recognized("stale", (), shifted_since=crash.begin)])])
    assert shifts.explain(CheckCode.NO_DIRTY_READS, read) is is_explained


def test_a_position_is_passed_when_a_consumer_reads_another_message_there():
    story = Story()
    story.reader = story.group
    story.tell("0>s(a)").at(3).tell("1>poll 1<poll=[0:a]").at(6).tell("2>s(b) 2<s(b)@0 2>s(c) 2<s(c)@1")
    of_reused, of_new = passed_times(gather(story.drain("[b,c]").history()), np.array([1, 2]))
    assert (of_reused // 10**9, of_new) == (3, None)


def left_beside_loss(facts, check, violation):
    trace = LossTrace(outcome=LOST, cause="", first_sent=0, last_ack=0, rows=facts.lost.lost.tolist())
    verdict = SimpleNamespace(causes=(), records=(Record(check, "", Validity.INVALID, anomalies=(violation,)),))
    return unexplained_checks(facts, verdict, [(trace, [Recognized("known", ())])])


def loss_of_second_message():
    return gather(Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@1").drain("[a,c]").history())


@pytest.mark.parametrize(("row", "is_explained"), [(0, False), (1, True)])
@pytest.mark.parametrize(
    ("column", "finding"),
    [
        ("digest", "matching-violation"),
        ("epoch", "prefix-violation"),
        ("size", "hole"),
        ("checksum", "bad-checksum"),
        ("indexed", "index-mismatch"),
    ],
)
def test_a_loss_explains_no_damage_to_the_record_of_an_earlier_message(column, finding, row, is_explained):
    facts = loss_of_second_message()
    (group,) = facts.history.meta.groups
    intact = dict.fromkeys(("digest", "epoch", "size", "checksum", "indexed"), np.ones(3))
    intact |= {"value": facts.history.sends.value[:3], "queue": facts.send_queue[:3], "offset": np.arange(3)}
    dumps = (SimpleNamespace(**intact), SimpleNamespace(**intact | {column: np.arange(3) != row}))
    facts = replace(facts, replicas=Replicas(dumps, {group: dumps}, ()))
    violation = Anomaly(finding, Severity.VIOLATION, "", group, offsets=(row,))
    assert (not left_beside_loss(facts, CheckCode.REPLICAS_AGREE, violation)) is is_explained


def loss_among_survivors():
    """Return the facts of a run that lost the third of seven messages, with a dump and its group."""
    offsets = zip("abcdefg", (0, 1, 2, 2, 3, 4, 5), strict=True)
    story = Story().tell(" ".join(f"0>s({name}) 0<s({name})@{offset}" for name, offset in offsets))
    facts = gather(story.drain("[a,b,d,e,f,g]").history())
    (group,) = facts.history.meta.groups
    dump = SimpleNamespace(group=group, index=len(facts.history) - 1, offset=np.arange(7), indexed=np.ones(7))
    dump.value, dump.queue = facts.history.sends.value[:7], facts.send_queue[:7]
    return replace(facts, replicas=Replicas((dump,), {group: (dump,)}, ())), dump, group


@pytest.mark.parametrize(
    ("finding", "end", "is_explained"),
    [
        ("queue-rollback", 2, True),
        ("queue-rollback", 0, False),
        ("queue-rollback", 4, False),
        ("queue-max-decrease", 2, True),
        ("queue-max-decrease", 4, False),
        ("queue-min-decrease", 2, False),
        ("durable-beyond-end", 2, False),
    ],
)
def test_a_loss_explains_only_a_status_whose_queue_went_back_over_it(finding, end, is_explained):
    facts, dump, group = loss_among_survivors()
    status = SimpleNamespace(index=dump.index, queues={QUEUE: (0, end)})
    facts = replace(facts, observed=replace(facts.observed, statuses=(status,)))
    violation = Anomaly(finding, Severity.VIOLATION, "", group, offsets=(end, end), ops=(status.index,))
    assert (not left_beside_loss(facts, CheckCode.POSITIONS_GO_FORWARD, violation)) is is_explained


@pytest.mark.parametrize("row", [0, 2, 5])
@pytest.mark.parametrize("finding", ["term-table-mismatch", "truncated-commit", "ack-before-record", "index-mismatch"])
def test_a_loss_explains_findings_about_a_log_only_at_its_own_place(finding, row):
    facts, dump, group = loss_among_survivors()
    of_send = facts.history.sends.events_of(row) if finding == "ack-before-record" else ()
    violation = Anomaly(finding, Severity.VIOLATION, "", group, offsets=(row,), ops=(*of_send, dump.index))
    assert (not left_beside_loss(facts, CheckCode.REPLICAS_AGREE, violation)) is (row == 2)


def test_a_loss_explains_no_commit_beyond_the_end_of_a_log():
    facts, _, group = loss_among_survivors()
    violation = Anomaly("commit-beyond-end", Severity.VIOLATION, "", group)
    assert left_beside_loss(facts, CheckCode.REPLICAS_AGREE, violation)


@pytest.mark.parametrize(("wrong_rows", "is_explained"), [([2, 3, 4, 5], True), ([2, 3, 5], False)])
def test_a_loss_explains_wrong_index_entries_up_to_the_next_right_one(wrong_rows, is_explained):
    facts, dump, group = loss_among_survivors()
    dump.indexed[wrong_rows] = 0
    violation = Anomaly("index-mismatch", Severity.VIOLATION, "", group, offsets=(5,))
    assert (not left_beside_loss(facts, CheckCode.REPLICAS_AGREE, violation)) is is_explained


@pytest.mark.parametrize(("offsets", "is_explained"), [((1, 1), True), ((1, 0), False), ((2, 1), False)])
def test_a_loss_explains_that_its_positions_were_read_before_their_reuse(offsets, is_explained):
    violation = Anomaly("order", Severity.VIOLATION, "", QUEUE, offsets=offsets, ops=(0,))
    assert (not left_beside_loss(loss_of_second_message(), CheckCode.LOG_FOLLOWS_TIME, violation)) is is_explained


@pytest.mark.parametrize(
    ("stalls", "is_explained"),
    [
        ([("b", 25, 40)], True),
        ([("b", 20, 27), ("b", 33, 40)], True),
        ([("b", 20, 27), ("b", 21, 28)], False),
        ([("a", 0, 60)], False),
    ],
)
@pytest.mark.parametrize("scope", ["send lab/b/0", "delivery"])
def test_a_downtime_must_keep_its_bound_without_the_known_stalls_of_its_own_group(scope, stalls, is_explained):
    history = failover().end().history()
    groups = {name: SimpleNamespace(nodes=(name,)) for name in "ab"}
    meta = msgspec.structs.replace(history.meta, groups=groups, bounds=Bounds(rto_s=8, consumer_rto_s=8))
    facts = SimpleNamespace(history=SimpleNamespace(meta=meta, events=history.events))
    down = {"fault": "f1", "scope": scope, "rto": [20, 20], "certain": [20, 40], "possible": [20, 40]}
    exceeded = Anomaly("rto-exceeded", Severity.VIOLATION, "", down["scope"], fault="f1")
    of_queues = [down | {"scope": "delivery lab/b/0"}] if scope == "delivery" else []
    details = {"recoveries": [down], "slow deliveries": of_queues}
    record = Record(CheckCode.RECOVERY_TIME, "", Validity.INVALID, anomalies=(exceeded,), details=details)
    traces = [
        LossTrace(outcome=STALLED, cause="", group=group, first_sent=begin * 10**9, last_ack=end * 10**9)
        for group, begin, end in stalls
    ]
    assert ExplainedOutages(facts, [(one, [Recognized("known", ())]) for one in traces]).explain(record) is is_explained


def test_named_redeliveries_do_not_excuse_an_incomplete_final_read():
    history = failover().end().history()
    exceeded = Anomaly("redelivered-exceeded", Severity.VIOLATION, "")
    unread = Record(CheckCode.ACKNOWLEDGED_SURVIVE, "", Validity.UNKNOWN)
    records = (Record(CheckCode.DELIVERY, "", Validity.INVALID, anomalies=(exceeded,)), unread)
    verdict = replace(judge(history), records=records, required=())
    assert other_failures(gather(history), verdict, [])["redelivered-exceeded"] == (unread.name,)


def test_a_known_stall_covers_no_bound_on_the_latency():
    slow = Record(CheckCode.LATENCY, "", Validity.INVALID, anomalies=(Anomaly("slow", Severity.VIOLATION, ""),))
    matches = [(LossTrace(outcome=STALLED, cause="", first_sent=0, last_ack=1), [Recognized("known", ())])]
    verdict = SimpleNamespace(causes=(), records=(slow,))
    assert unexplained_checks(loss_of_second_message(), verdict, matches) == (slow.name,)


@pytest.mark.parametrize(
    ("outcome", "finding", "is_same_group", "is_excused"),
    [
        (UNREACHABLE, "never-recovered", True, True),
        (UNREACHABLE, "never-recovered", False, False),
        (STALLED, "stall", True, False),
    ],
)
def test_only_a_harm_that_keeps_a_group_down_excuses_its_final_read(outcome, finding, is_same_group, is_excused):
    facts = gather(Story().tell("0>s(a) 0<s(a)@0").history())
    group = facts.group_of(0) if is_same_group else "other"
    harm = Anomaly(finding, Severity.VIOLATION, "", group)
    unread = Record(CheckCode.ACKNOWLEDGED_SURVIVE, "", Validity.UNKNOWN)
    records = (Record(CheckCode.PROGRESS_WITH_QUORUM, "", Validity.INVALID, anomalies=(harm,)), unread)
    verdict = replace(judge(facts.history), records=records, required=())
    trace = LossTrace(outcome=outcome, cause=finding, group=group, first_sent=0, last_ack=1)
    left = other_failures(facts, verdict, [(trace, [Recognized("known", ())])])
    assert left["known"] == left[finding] == (() if is_excused else (unread.name,))


def test_a_named_loss_does_not_excuse_messages_that_were_not_read_back():
    facts = gather(Story().tell("0>s(a) 0<s(a)@0").history())
    loss = Anomaly("lost", Severity.VIOLATION, "")
    records = (Record(CheckCode.ACKNOWLEDGED_SURVIVE, "", Validity.INVALID, anomalies=(loss,)),)
    verdict = replace(judge(facts.history), records=records, required=())
    assert other_failures(facts, verdict, [])["lost"] == ("final-read",)


@pytest.mark.parametrize(("rows", "is_excused"), [([0], True), ([], False)])
def test_a_gap_in_an_index_excuses_the_final_read_of_its_queue(rows, is_excused):
    facts = gather(Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1").history())
    gap = LossTrace(outcome=NOT_INDEXED, cause="", first_sent=0, last_ack=0, rows=rows)
    left = other_failures(facts, judge(facts.history), [(gap, [Recognized("gap", ())])])
    assert ("acknowledged-survive" not in left["gap"]) is is_excused


@pytest.mark.parametrize(("asked", "others"), [(2, ()), (1, ("read-as-written",))])
def test_a_loss_explains_a_read_that_begins_too_late_only_if_it_skips_nothing_else(asked, others):
    sends = " ".join(f"0>s({value}) 0<s({value})@{offset}" for offset, value in enumerate("abcd"))
    story = Story().tell(f"{sends} 1>read@{asked} 1<read=[3:d]")
    story.drain("[0:a,1:b,3:d]")
    assert judge(story.events).other_failures["lost"] == others


@pytest.mark.parametrize(
    ("bounds", "others"),
    [
        ({"rpo_count": 0}, ()),
        ({"rpo_count": 0, "rpo_s": 1000}, ()),
        ({"rpo_count": 1}, ("loss-per-fault",)),
        ({"rpo_count": 1, "rpo_s": 0}, ("loss-per-fault",)),
    ],
)
def test_a_loss_explains_a_limit_of_zero_and_no_higher_one(bounds, others):
    assert judge(failover(bounds=bounds).end().history()).other_failures["lost"] == others


@pytest.mark.parametrize(("outcome", "unexplained"), [(LOST, ()), (AFTER_CRASH, ("loss-per-fault",))])
def test_only_a_defect_that_loses_messages_explains_a_limit_of_zero(outcome, unexplained):
    history = failover(bounds={"rpo_count": 0}).end().history()
    facts = gather(history)
    verdict = SimpleNamespace(causes=(), records=(judge(history).record("loss-per-fault"),))
    trace = LossTrace(outcome=outcome, cause="", first_sent=0, last_ack=0, rows=facts.lost.lost.tolist())
    assert unexplained_checks(facts, verdict, [(trace, [Recognized("known", ())])]) == unexplained


@pytest.mark.parametrize(("answer", "is_explained"), [(2, True), (1, False), (3, False), (5, False)])
def test_a_loss_explains_only_an_offset_at_the_end_of_the_shortened_queue(answer, is_explained, tmp_path):
    teller = Teller(Story(offsets={"durable": False}), tmp_path)
    teller.tell("c0 sends a b c d: SEND_OK at 0 1 2 3; c1 polls: a@0 b@1 c@2 d@3; c1 commits 4: ok")
    teller.tell(f"inject power broker-a-0; heal power; c2 fetches the offset: {answer}")
    teller.tell("c0 sends e f: SEND_OK at 2 3; drain: a@0 b@1 e@2 f@3")
    verdict = judge(teller.story.history())
    assert verdict.record("consumer-offsets-kept").counts["from-nowhere"] == 1
    assert ("consumer-offsets-kept" not in verdict.other_failures["lost"]) is is_explained
