"""The recorded trouble of the machine excuses what lies in it, and nothing else."""

import pytest

from checkers.checks.counted_bounds import judged_excess
from checkers.checks.performance.latency import check_latency
from checkers.checks.service.monitoring_notices import check_monitoring
from checkers.checks.service.progress_with_quorum import check_progress
from checkers.checks.soundness.disturbed_runs import disturbed_faults, lack_of_load_text
from checkers.checks.soundness.history_sound import check_history_sound
from checkers.checks.soundness.processes_healthy import check_process_health
from checkers.explanation.unmet_gates import unmet_gate_reasons
from checkers.explanation.warnings.machine_warning import machine_warning
from checkers.facts.facts import gather
from checkers.facts.machine.overload import Bottleneck, BoundDoubts, shortfall_of
from checkers.facts.observations import sampling_gaps
from checkers.judging.judgement import judge
from checkers.judging.run_exemptions import judge_with_stalls
from checkers.results.exemptions import ExemptionKind
from checkers.results.result_warnings import Figure, WarningKind
from checkers.results.verdict import Severity, Validity
from tests.unit.checkers.raft import A, B, RaftStory

SECOND = 10**9


class Run(RaftStory):
    """Five sends a second."""

    def __init__(self, **meta):
        super().__init__(progress={"grace_s": 3, "window_s": 2}, **meta)
        self.sent = 0

    def until(self, seconds, answer="ok", *, is_slow=False):
        while self.now < seconds * SECOND:
            number = self.sent
            self.sent += 1
            self.now += 0 if is_slow else SECOND // 5
            self.tell(f"0>s({number})")
            self.now += SECOND // 5 if is_slow else 0
            self.tell(f"0<s({number})@{number}" if answer == "ok" else f"0xs({number})")
        return self

    def noted(self, name, /, **value):
        self.add("lab", "info", name, value)
        return self

    def stalled(self, until, kind="pause", answer="fail"):
        begin = self.now
        if kind == "disk":
            self.until(until, answer)
        else:
            self.at(until)
        return self.noted("machine-stall", kind=kind, begin=begin, end=self.now)

    def facts(self):
        self.drain("[]")
        return gather(self.history())


@pytest.mark.parametrize("kind", ["pause", "disk"])
def test_a_silence_in_a_stall_is_excused_with_its_evidence(kind):
    facts = Run().until(6).stalled(14, kind).until(20).facts()
    record = judge_with_stalls(check_progress, facts)
    (exemption,) = record.excuses
    assert (record.valid, exemption.kind) == (Validity.VALID, ExemptionKind.MACHINE_STALL)
    assert exemption.evidence == (facts.history.lab("machine-stall")[0].index,)
    assert machine_warning(facts).figures == (Figure.LATENCY, Figure.RATE)


@pytest.mark.parametrize(
    ("silent_from", "silent_until", "valid"),
    [(8, 13, Validity.VALID), (6.5, 13.5, Validity.UNKNOWN), (8, 18, Validity.INVALID), (5, 12, Validity.INVALID)],
)
def test_the_rest_of_a_silence_is_judged(silent_from, silent_until, valid):
    run = Run().until(silent_from).until(8, "fail").stalled(12, "disk").until(silent_until, "fail").until(25)
    assert check_progress(run.facts()).valid is valid


@pytest.mark.parametrize(("role", "valid"), [("candidate", Validity.VALID), ("follower", Validity.UNKNOWN)])
def test_a_stall_includes_only_an_election_that_began_with_it(role, valid):
    run = Run().until(6).status(B).stalled(9, "disk").status(B, role).until(11.5, "fail").status(B, "leader", 2)
    assert check_progress(run.until(12, "fail").until(20).facts()).valid is valid


def test_slow_syncs_do_not_add_up_to_an_excuse_for_a_long_silence():
    run = Run().until(12)
    for second in range(12, 18):
        run.stalled(second + 0.8, "disk").until(second + 1, "fail")
    assert check_progress(run.until(30).facts()).valid is Validity.UNKNOWN


@pytest.mark.parametrize(("others", "valid"), [("fail", Validity.VALID), ("ok", Validity.UNKNOWN)])
def test_a_stalled_disk_excuses_no_timeouts_between_acknowledgements(others, valid):
    run = Run(gates={"info_ratio": 0.05}).until(10)
    for process in range(1, 40):
        run.until(10 + process / 2, others).tell(f"{process}>s(x{process}) {process}?s(x{process})")
    run.noted("machine-stall", kind="disk", begin=10 * SECOND, end=run.now)
    assert check_history_sound(run.until(50).facts()).valid is valid


def test_a_pause_hides_no_shorter_gap_between_polls():
    statuses = Run().at(20).status(A).facts().observed.statuses
    gaps = sampling_gaps(statuses, [A], 0, 27 * SECOND, lambda begin, _end: 0 if begin else 19 * SECOND)
    assert gaps == [(A, statuses[0].time, 27 * SECOND)]


@pytest.mark.parametrize(
    ("stall", "fault_at", "count"), [((), 9.4, 1), ((), 11, 0), (("disk",), 9.4, 1), (("disk", "ok"), 9.4, 0)]
)
def test_a_fault_right_after_the_load_stood_still_is_undecided(stall, fault_at, count):
    run = Run().until(6).stalled(9, *stall).until(fault_at)
    run.fault("k", "kill", targets=[A])
    assert len(list(disturbed_faults(run.until(20).facts()))) == count


@pytest.mark.parametrize(
    ("healed_at", "stall", "fault_at", "count"),
    [
        (9.2, (9,), 11.1, 1),
        (9.4, (9, "disk", "ok"), 11.4, 1),
        (5.6, (6.8,), 8.9, 1),
        (3, (9,), 11.1, 0),
        (9.2, (9,), 13, 0),
    ],
)
def test_a_fault_that_a_stall_has_parted_from_a_healing_is_undecided(healed_at, stall, fault_at, count):
    run = Run().until(1).fault("first", "kill", targets=[B])
    if healed_at < 6:
        run.until(healed_at).fault("first", "kill", "heal", targets=[B]).until(6).stalled(*stall)
    else:
        run.until(6).stalled(*stall).until(healed_at).fault("first", "kill", "heal", targets=[B])
    run.until(fault_at).fault("second", "kill", targets=[A])
    assert [finding.fault for finding in disturbed_faults(run.until(20).facts())] == ["second"] * count


@pytest.mark.parametrize(("is_first_before", "count"), [(True, 1), (False, 0)])
def test_faults_that_wait_together_keep_their_distance(is_first_before, count):
    run = Run().until(5.6)
    if is_first_before:
        run.fault("first", "kill", targets=[B])
    run.until(6).stalled(6.8).until(8.9)
    if not is_first_before:
        run.fault("first", "kill", targets=[B])
    run.fault("second", "kill", targets=[A])
    assert len(list(disturbed_faults(run.until(20).facts()))) == count


@pytest.mark.parametrize(("end", "is_lacking"), [(32, True), (36, False)])
def test_half_of_the_planned_load_must_be_undisturbed(end, is_lacking):
    facts = Run(time_limit_ns=12 * SECOND).until(2).stalled(30).until(end).facts()
    assert bool(lack_of_load_text(facts)) is is_lacking


@pytest.mark.parametrize(
    ("killed_pid", "last_mb", "valid"),
    [(7, 35, Validity.UNKNOWN), (8, 35, Validity.INVALID), (7, 300, Validity.INVALID)],
)
def test_a_kill_for_lack_of_memory_is_undecided_unless_the_node_has_grown(killed_pid, last_mb, valid):
    run = Run().until(5).noted("memory-kill", node=A, pid=killed_pid, limit_mb=400, is_cgroup_limit=True)
    run.noted("node-exit", node=A, pid=7, signal="SIGKILL", expected=False)
    run.noted("node-samples", node=A, incarnation=1, t=[0, 4 * SECOND], private=[30 << 20, last_mb << 20])
    facts = run.until(20).facts()
    assert check_process_health(facts).valid is valid
    assert bool(machine_warning(facts).text) is (last_mb == 35)


@pytest.mark.parametrize(("until", "severity"), [(6.8, Severity.VIOLATION), (9, Severity.UNDECIDED)])
def test_a_long_stall_may_explain_too_many_failures(until, severity):
    assert judged_excess(Run().until(6).stalled(until).until(12).facts(), "")[0] is severity


@pytest.mark.parametrize(("last_mb", "is_machines"), [(35, True), (300, False)])
def test_a_kill_for_lack_of_memory_may_explain_counts_alerts_and_too_few_sends(last_mb, is_machines):
    run = Run(bounds={"detect_s": 5}, gates={"send_ok": 100}).noted("monitor", command="check").until(5)
    run.noted("memory-kill", node=A, pid=7, limit_mb=400, is_cgroup_limit=True)
    run.noted("node-samples", node=A, incarnation=1, t=[0, 4 * SECOND], private=[30 << 20, last_mb << 20])
    facts = run.until(6).noted("alert", name="check", state="firing", text="down").until(8).facts()
    severity = Severity.UNDECIDED if is_machines else Severity.VIOLATION
    assert judged_excess(facts, "")[0] is severity
    assert [finding.severity for finding in check_monitoring(facts).anomalies] == [severity]
    reasons = " ".join(reason.text for reason in unmet_gate_reasons(facts, judge(facts.history).records))
    assert ("more memory" in reasons, "--rate" in reasons) == (is_machines, not is_machines)


@pytest.mark.parametrize(("slow_until", "valid"), [(10, Validity.UNKNOWN), (30, Validity.INVALID)])
def test_a_pause_does_not_explain_the_latency_of_later_sends(slow_until, valid):
    run = Run(bounds={"send_ms": {"p99": 100}}).until(6).stalled(8).until(slow_until, is_slow=True).until(30)
    assert check_latency(run.facts()).valid is valid


def test_one_remark_has_the_pause_and_the_overload():
    verdict = judge(Run(rate=50.0).until(6).stalled(9).until(20).facts().history)
    (warning,) = (warning for warning in verdict.remarks if warning.kind is WarningKind.MACHINE)
    assert warning.figures == tuple(Figure)
    assert [str(verdict).count(words) for words in ("was paused", "Overloaded")] == [1, 1]


def test_a_pause_is_no_overload():
    assert shortfall_of(Run(rate=5.0).until(6).stalled(14).until(20).facts()) is None


@pytest.mark.parametrize(
    ("reading", "bottleneck"),
    [
        ({}, Bottleneck.SERVER_LATENCY),
        ({"throttled_ns": 8 * SECOND}, Bottleneck.QUOTA),
        ({"pressure_ns": 9 * SECOND}, None),
    ],
)
def test_only_a_measured_bottleneck_is_named(reading, bottleneck):
    run = Run(rate=50.0, clients=["x"]).noted("machine-cpu", quota=0.5).until(10, is_slow=True)
    run.noted("machine-cpu", quota=0.5, **reading).noted("node-samples", node="x", t=[0, 10 * SECOND], cpu_s=[0, 1])
    facts = run.facts()
    assert shortfall_of(facts).bottleneck is bottleneck
    assert (Figure.LATENCY in machine_warning(facts).figures) is bool(reading)
    assert bool(BoundDoubts(facts).text(0, 5 * SECOND, excess_s=1)) is (bottleneck is Bottleneck.QUOTA)


@pytest.mark.parametrize(("excess_s", "is_doubted"), [(0.8, True), (1.0, False)])
def test_throttling_excuses_only_the_time_that_it_took(excess_s, is_doubted):
    run = Run().noted("machine-cpu", quota=0.4).until(10).noted("machine-cpu", quota=0.5, throttled_ns=900_000_000)
    text = BoundDoubts(run.facts()).text(0, 10 * SECOND, excess_s)
    assert ("quota of 0.5 CPUs for 0.9 s" in text, bool(text)) == (is_doubted, is_doubted)
