"""`lab run partitions`: its cuts follow from the cluster, and its result begins and ends with the answer."""

import json
import re
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from checkers.declarations.remedy import Remedy
from checkers.results.call_results import CallResult
from checkers.results.fault_course import AfterElection, CourseKind, Delay, DelayKind, FaultCourse
from checkers.results.fault_row import Period
from checkers.results.linearizability_result import Linearizability, LogAnomaly
from checkers.results.result_warnings import ResultWarning, WarningKind
from checkers.results.summary import Cause
from lab.batch.executors import LocalExecutor
from lab.batch.origin import Origin, OriginMeter
from lab.batch.partitions.cases import Case, Cluster
from lab.batch.partitions.matrix import remaining_s, run_matrix
from lab.batch.partitions.measured_cut import CUT
from lab.batch.suite import Execution, TableRuns
from lab.batch.table.answer import answer, conclusion
from lab.batch.table.data import publish
from lab.batch.table.documents import render_page, render_screen
from lab.batch.table.layout import main_table, what_happened
from lab.cli.batches import partitions_run
from lab.cli.main import main
from lab.errors import ExitCode
from lab.plan.plan import Plan
from lab.plan.schedules.cuts import NamedCut, three_broker_cuts
from lab.show import Silent
from lab.stages.results.outcome import SURVIVAL, Check, Fault, Outcome
from lab.stages.results.stored_comparisons import stored_comparisons
from lab.systems.driver import Driver
from tests.batch_results import flat, page_text, screen_table
from tests.unit.lab.advice.audit.clusters import consumer, edited

COMPLETE = ["isolate-leader", "split-clients", "isolate-follower"]
AMONG_BROKERS = ["leader-follower", "leader-followers", "replication"]
LAST = ["leader-clients", "one-way-in", "one-way-out"]


def lab_run(arguments):
    return CliRunner().invoke(main, ["run", *arguments.split()])


def planned(arguments):
    result = lab_run(f"{arguments} --dry-run --json")
    assert result.exit_code == 0, result.output
    return {cell["cut"]: cell for cell in json.loads(result.stdout)["cells"]}


@pytest.mark.parametrize(
    ("options", "cuts"),
    [
        ("--mode master-slave", [*COMPLETE, "leader-follower", "leader-namesrvs", *LAST]),
        pytest.param("--mode dledger", [*COMPLETE, *AMONG_BROKERS, "leader-namesrvs", *LAST], marks=pytest.mark.slow),
        pytest.param("--system nats --workload register", [*COMPLETE, *AMONG_BROKERS, *LAST], marks=pytest.mark.slow),
        pytest.param("--system nats", [*COMPLETE, *AMONG_BROKERS, *LAST], marks=pytest.mark.slow),
        pytest.param(
            "--system nats --replicas 1", ["isolate-leader", "split-clients", *LAST[1:]], marks=pytest.mark.slow
        ),
        pytest.param(
            "--system valkey --role sentinel=3",
            [*COMPLETE, *AMONG_BROKERS, "leader-sentinels", *LAST],
            marks=pytest.mark.slow,
        ),
    ],
)
def test_the_cuts_follow_from_the_roles_and_equal_ones_run_once(options, cuts):
    assert list(planned(f"partitions {options}")) == cuts


def test_a_cut_may_last_until_the_timers_that_it_meets_have_run_out():
    def longest_s(options):
        cells = planned(f"partitions --cuts replication,leader-namesrvs --mode dledger {options}")
        return [int(cell["longest"].removesuffix("s")) for cell in cells.values()]

    (usual_s, expiry_s), (sooner_s, _) = longest_s(""), longest_s("--route-poll 1s")
    assert (usual_s - sooner_s, expiry_s > 120 + 30) == (29, True)


def test_a_cut_of_three_brokers_and_the_equal_one_of_their_roles_run_once():
    assert list(planned("partitions --mode dledger --cuts leader-followers,L<>A+L<>B,A<>B")) == [
        "leader-followers",
        "A<>B",
    ]


def test_any_plan_takes_cuts_in_place_of_its_faults_and_a_file_may_list_them(tmp_path):
    (tmp_path / "mine.toml").write_text('based_on = "dledger"\ncuts = ["B<>A+A<L", "ring"]\n')
    faults = [cell["fault"] for cell in planned(f"{tmp_path}/mine.toml").values()]
    assert faults == ["partition:links:leader>follower-a+follower-a<>follower-b", "partition:ring"]
    assert list(planned("cut-destroy-promote --cuts one-way-in")) == ["one-way-in"]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--cuts all --mode master-slave", "three brokers"),
        ("--cuts leader-sentinels", "; it has roles"),
        ("--cuts L>A+A>L", "has no cut"),
        ("--cuts links:leader>nobody", "nobody"),
        ("--cuts isolate-leader,nothing", "has no cut 'nothing'"),
        ("--nemesis kill", "no other fault"),
    ],
)
def test_a_cut_that_cannot_be_made_is_refused_before_any_run(options, words, tmp_path):
    result = lab_run(f"partitions {options} --simulated --out {tmp_path}")
    assert (result.exit_code, words in result.output, list(tmp_path.iterdir())) == (ExitCode.USAGE, True, [])


@pytest.mark.parametrize("cut", ["[[leader],[broker-a-7]]", "isolate:broker-b/leader"])
def test_a_dry_run_refuses_a_cut_of_hosts_that_a_system_file_lacks(cut):
    result = lab_run(f"partitions --system nats --cuts {cut} --dry-run")
    assert (result.exit_code, f"--cuts {cut}: " in result.output) == (ExitCode.USAGE, True)


def test_a_list_of_cuts_may_have_names_and_shapes_with_commas():
    cuts = ["one-way-in", "links:leader>follower-a", "isolate-leader,clients=free", "[[leader],[follower,clients]]"]
    cuts += ["isolate:follower,clients=split", "ring"]
    assert list(planned(f"partitions --mode dledger --cuts {','.join(cuts)}")) == cuts


@pytest.fixture
def users_pair(tmp_path):
    for name, lines in {
        "master": "brokerId=0\nbrokerRole=SYNC_MASTER",
        "slave": "brokerId=1\nbrokerRole=SLAVE",
    }.items():
        (tmp_path / f"{name}.conf").write_text(f"brokerName=broker-a\n{lines}\nnamesrvAddr=a.invalid:9876\n")
    return tmp_path


@pytest.mark.slow
def test_the_cluster_may_come_from_a_users_files(users_pair):
    assert list(planned(f"partitions {users_pair} --version 5.5.1")) == [
        *COMPLETE, "leader-follower", "leader-namesrvs", *LAST
    ]  # fmt: skip
    (users_pair / "slave.conf").write_text(
        "brokerName=broker-a\nbrokerId=1\nbrokerRole=SLAVE\nflushDiskType=SYNC_FLUSH # x"
    )
    assert "slave.conf:4" in lab_run(f"partitions {users_pair} --version 5.5.1 --dry-run").output


@pytest.mark.parametrize(("option", "stream"), [("", "PAYMENTS"), ("--topic ORDERS", "ORDERS")])
def test_the_matrix_of_a_users_files_has_their_weakest_topic(tmp_path, option, stream):
    folder = edited(tmp_path / "files", "nats")
    weak = {"name": "PAYMENTS", "subjects": ["payments"], "storage": "memory", "num_replicas": 1}
    (folder / "payments.json").write_text(json.dumps(weak))
    (folder / "logs.json").write_text('{"name": "LOGS", "subjects": ["l"], "num_replicas": 3, "max_age": 60000000000}')
    assert f"The stream is {stream};" in lab_run(f"partitions {folder} --cuts one-way-in --dry-run {option}").output


@pytest.mark.parametrize(
    ("system", "edit", "file", "finding"),
    [
        ("nats", None, ("notes.md", ""), ""),
        ("nats", None, ("migrate.sh", "nats stream edit ORDERS --replicas 1 -f"), "not-read (migrate.sh"),
        ("nats", consumer('"num_replicas": 1'), ("notes.md", ""), "fragile-offsets (billing.json"),
        ("nats", None, ("shop.json", '{"name": "SHOP", "subjects": ["s"], "num_replicas": 5}'), "not-audited"),
        ("rocketmq", ("broker-a-1.conf", "brokerId=1", "brokerId=0"), ("notes.md", ""), "slave-without-id"),
    ],
)
def test_valid_runs_pass_only_files_whose_audit_passes(tmp_path, monkeypatch, system, edit, file, finding):
    folder = edited(tmp_path / "files", system, *filter(None, [edit]))
    (folder / file[0]).write_text(file[1])
    valid = Future()
    valid.set_result(Outcome(verdict="valid"))
    monkeypatch.setattr(LocalExecutor, "submit", lambda *_: valid)
    monkeypatch.setattr(partitions_run, "prepared_execution", lambda *_, **__: (Execution(jobs=1), False))
    claims = partitions_run._claims
    monkeypatch.setattr(partitions_run, "_claims", lambda plan, **_: claims(plan, needs_timers=False))
    result = lab_run(f"partitions {folder} --cuts one-way-in --offline --out {tmp_path}")
    assert (result.exit_code, finding in " ".join(result.stdout.split())) == (3 if finding else 0, True), result.output


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("compose.yaml {}", "is a compose file, and so the system"),
        ("partitions --topic orders", "choose among your files"),
    ],
)
def test_files_are_never_ignored(arguments, words, users_pair):
    result = lab_run(f"{arguments.format(users_pair)} --dry-run")
    assert (result.exit_code, words in result.output) == (ExitCode.USAGE, True)


@pytest.mark.slow
@pytest.mark.parametrize("table", ["partitions --cuts one-way-in", "demo --seeds 1"])
def test_runs_of_other_server_programs_are_not_continued(table, monkeypatch, tmp_path):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    def batch_with(programs):
        monkeypatch.setattr(Driver, "programs_digest", lambda *_: programs)
        lab_run(f"{table} --simulated --out {tmp_path / programs}")
        (file,) = (tmp_path / programs).glob("*.jsonl")
        return file.read_text()

    monkeypatch.setattr(TableRuns, "carry_out", interrupt)
    assert batch_with("built") == batch_with("built") != batch_with("rebuilt")


def recovery(begin_s, end_s, affected="topic"):
    """Return the record of an outage between two seconds of a cut, which begins at the second 10 of its run."""
    span = [10 + begin_s, 10 + end_s]
    down = {"affected": affected, "span": span, "silence": span}
    return {"state": "recovered", "rto": [end_s - begin_s, end_s - begin_s + 0.5], "certain": span, "down": down}


def outcome(kind, verdict="valid", lost=0, sends=(0, 0), deliveries=(0, 0), cut_s=30, **keys):
    """Return the outcome of a run with one cut."""
    fault = Fault(
        kind="partition",
        injection=Period(10, 10),
        healing=Period(10 + cut_s, 10 + cut_s),
        rto=recovery(*sends),
        consumer_rto=recovery(*deliveries),
        course=FaultCourse(kind=kind, **keys),
    )
    return Outcome(verdict, lost=lost, faults=(fault,), linearizable=Linearizability("yes", "yes"), why=("why",))


SERVING = outcome(CourseKind.KEPT_SERVING)
ALONE = outcome(CourseKind.KEPT_SERVING, single_copies={"broker-a": 900})
OUTCOMES = {
    "losing": outcome(CourseKind.FAILED_OVER, "invalid", 7, takeover_s=3.1),
    "stopping": outcome(CourseKind.DOWN_UNTIL_HEALING, sends=(18, 30), majority_could_serve=True),
    "<b>serving": SERVING,
    "undecided": outcome(CourseKind.NOT_MEASURED, "unknown"),
}
TO_COPY = Remedy({"copies": "2"})
FAILING_OVER = Cluster(to_copy=TO_COPY, with_failover=lambda cut, group: Plan(name=f"loss of {group}"))
LOSS = replace(OUTCOMES["losing"], causes=(Cause("taken-over", "lost", 7, settings={"copies": "3"}),))


@pytest.fixture
def matrix_of(tmp_path, monkeypatch):
    """Return a function that runs a matrix with given outcomes, of which an exception is raised instead. A list has
    one for each seed."""

    def matrix_of(outcomes, cuts=None, seed_count=1, keys=(), cluster=None):
        def submit(_, plan, name):
            future = Future()
            result = outcomes[plan.name]
            if not isinstance(result := result[plan.seed] if isinstance(result, list) else result, Outcome):
                raise result
            future.set_result(result)
            return future

        monkeypatch.setattr(LocalExecutor, "submit", submit)
        cases = [Case(cut, "", Plan(name=cut.name)) for cut in cuts or [NamedCut(name, "ring") for name in outcomes]]
        cases = [Case(NamedCut(name, "ring"), column, Plan(name=name)) for name, column in keys] or cases
        file = tmp_path / "runs.jsonl"
        clusters = {case.column: cluster for case in cases if cluster}
        return run_matrix(cases, file, Execution(), Silent(), title="toy", clusters=clusters, seed_count=seed_count)

    return matrix_of


def screen_of(matrix):
    return render_screen(matrix, Path("p"), 200)


def text_of(matrix):
    (cell,) = matrix.cells
    return what_happened(cell)


def test_screen_page_and_json_have_the_answer(matrix_of, tmp_path):
    matrix = matrix_of(OUTCOMES, cluster=Cluster(untried=["ring"]))
    assert answer(matrix) == [
        ("Messages", "losing lost 7 messages; undecided remained undecided; the others lost nothing."),
        ("Service", "stopping stopped the sends."),
        ("Reads", "linearizable in 3 of 4 cuts."),
        ("Change", "these runs name no setting that prevents the loss."),
    ]
    assert screen_table(screen_of(matrix)) == [
        ["cut", "verdict", "lost messages", "sends down", "deliveries down", "linearizable reads"],
        ["losing", "invalid", "7", "no", "no", "yes"],
        ["stopping", "valid", "0", "12 s, from 18 s into the cut", "not tested", "yes"],
        ["<b>serving", "valid", "0", "no", "no", "yes"],
        ["undecided", "unknown", "unknown", "not measured", "no", "–"],
    ]
    assert "These are 4 of 5 cuts; --cuts roles has the others." in screen_of(matrix)
    publish(matrix, page := tmp_path / "p-compared-1.html")
    assert "<b>serving" not in page.read_text()
    assert stored_comparisons(tmp_path)[0].conclusion == conclusion(matrix)


BROKEN = replace(outcome(CourseKind.KEPT_SERVING, "invalid"), records=(Check("C15", False),))


@pytest.mark.parametrize(
    ("run", "text"),
    [
        (SERVING, "kept serving"),
        (outcome(CourseKind.FAILED_OVER, sends=(34, 35.5), takeover_s=3.1), "down for 1.5 s once healed"),
        (outcome(CourseKind.PAUSED, sends=(0, 8)), "down for 8.0 s"),
        (outcome(CourseKind.PAUSED, sends=(0, 29, "groups")), "down during the cut (29 s), in part"),
        (outcome(CourseKind.KEPT_ELECTING, sends=(2, 23.4)), "down for 21 s, from 2 s into the cut"),
        (outcome(CourseKind.KEPT_SERVING, deliveries=(0, 29)), "deliveries down during the cut (29 s)"),
        (replace(SERVING, consumer_standstill_s=(28.0, 29.0)), "deliveries down during the cut (28 s)"),
        (replace(SERVING, outages_without_fault=(recovery(50, 54),)), "down for 4.0 s once healed"),
        (ALONE, "900 messages on one node only; kept serving"),
        (outcome(CourseKind.NOT_MEASURED), "sends not measured"),
    ],
)
def test_the_words_of_a_cell_follow_from_its_figures(run, text, matrix_of):
    matrix = matrix_of({"cut": run})
    assert text_of(matrix) == text
    assert ("the service went on" in conclusion(matrix)) == text.endswith("kept serving")


def test_an_outage_below_a_second_is_in_the_table_and_stops_nothing(matrix_of):
    matrix = matrix_of({"cut": outcome(CourseKind.KEPT_SERVING, sends=(0, 0.6))})
    assert (screen_table(screen_of(matrix))[1][3], text_of(matrix)) == ("0.6 s", "kept serving")


@pytest.mark.parametrize(
    ("reads", "is_allowed", "word", "tone", "sentence"),
    [
        ("yes", False, "yes", "valid", "linearizable in cut."),
        ("no", True, "no (allowed)", "unpromised", "not linearizable in cut, which breaks no guarantee."),
        ("no", False, "no", "invalid", "not linearizable in cut."),
        ("not tested", False, "not tested", "unknown", "it is unknown whether they were linearizable."),
    ],
)
def test_a_matrix_says_whether_reads_were_linearizable(reads, is_allowed, word, tone, sentence, matrix_of):
    anomalies = (LogAnomaly("reads", "stale", 3, is_allowed),) * (reads == "no")
    matrix = matrix_of({"cut": replace(SERVING, linearizable=Linearizability("yes", reads, anomalies))})
    assert (screen_table(screen_of(matrix))[1][-1], dict(answer(matrix))["Reads"]) == (word, sentence)
    assert f'"linearizable reads"><span class="toned tone-{tone}">{word}<' in render_page(matrix, Path("p")).decode()


def test_a_run_on_a_stalled_machine_is_not_called_quiet(matrix_of, monkeypatch):
    monkeypatch.setattr(OriginMeter, "origin", lambda _: Origin(is_quiet=True))
    stalled = replace(SERVING, remarks=(ResultWarning(WarningKind.MACHINE, "The machine stalled."),))
    assert [run.origin.is_quiet for run in matrix_of({"a": SERVING, "b": stalled}).runs] == [True, False]


def test_a_cell_shows_an_outage_after_the_healing(matrix_of):
    failover = outcome(CourseKind.FAILED_OVER, sends=(0, 8), takeover_s=7.0)
    healed_s = failover.faults[0].healing.begin_s
    later = {"state": "recovered", "rto": [5.1, 5.5], "certain": [healed_s + 1, healed_s + 6.1]}
    matrix = matrix_of({"cut": replace(failover, outages=(failover.faults[0].rto, later))})
    assert text_of(matrix) == "down for 8.0 s, and for 5.1 s once healed"
    assert "cut interrupted it for up to 5.1 s after the healing" in conclusion(matrix)


def test_a_cell_shows_an_outage_that_began_before_its_cut(matrix_of):
    run = outcome(CourseKind.NOT_MEASURED)
    hidden = {"state": "no data", "rto": [0.0, 31.0], "certain": None, "began_before": True}
    cut = msgspec.structs.replace(run.faults[0], rto=hidden)
    before = (recovery(-2, 31),)
    matrix = matrix_of({"cut": replace(run, faults=(cut,), outages=before, outages_without_fault=before)})
    assert (text_of(matrix), matrix.cells[0].cut.sends.stops) == ("down for 33 s, from 2 s before the cut", True)


def ended_steady(run):
    return replace(run, examined={CUT: {"labels": {}, "lost": [], "ended_steady": True}})


def stalled(begin_s, seconds):
    return replace(SERVING, consumer_standstill_s=(seconds, seconds + 1), consumer_standstill_from_s=10 + begin_s)


LATE_CONSUMERS = outcome(CourseKind.FAILED_OVER, sends=(0, 8), deliveries=(0, 29), takeover_s=7.0)


@pytest.mark.parametrize(
    ("run", "words"),
    [
        (
            outcome(CourseKind.FAILED_OVER, sends=(0, 45), cut_s=60, takeover_s=12.0),
            "paused the service for up to 45 s",
        ),
        (outcome(CourseKind.FAILED_OVER, sends=(0, 55), cut_s=60, takeover_s=12.0), "stopped the sends"),
        (ended_steady(LATE_CONSUMERS), "paused the service for up to 29 s"),
        (LATE_CONSUMERS, "stopped the deliveries"),
        (ended_steady(stalled(25, 6)), "stopped the deliveries"),
        (stalled(5, 6), "paused the service for up to 6.0 s"),
    ],
)
def test_an_outage_is_no_stop_if_the_service_came_back_and_stayed(run, words, matrix_of):
    assert dict(answer(matrix_of({"cut": run})))["Service"] == f"cut {words}."


def test_the_outage_of_the_labs_failover_is_neither_in_a_cell_nor_a_remark(matrix_of):
    failover = outcome(CourseKind.DOWN_UNTIL_HEALING, "invalid", 7, (27, 33), majority_could_serve=True)
    failover = replace(failover, remarks=(ResultWarning(WarningKind.AFTER_ELECTION, "b became master after 13 s."),))
    matrix = matrix_of({"cut": ALONE, "loss of broker-a": failover}, [NamedCut("cut", "ring")], cluster=FAILING_OVER)
    assert text_of(matrix) == "lost 7 messages when the leader then failed; kept serving"
    assert "became master after" not in render_page(matrix, Path("p")).decode()


AT_RISK = "left acknowledged messages on one node only"


@pytest.mark.parametrize(
    ("failover", "code", "happened", "copies"),
    [
        (LOSS, ExitCode.INVALID, "lost 7 messages when the leader then failed", 3),
        (SERVING, ExitCode.VALID, AT_RISK, 2),
        (OUTCOMES["undecided"], ExitCode.UNKNOWN, f"remained undecided and {AT_RISK}", 2),
        (KeyboardInterrupt(), ExitCode.UNKNOWN, f"remained undecided and {AT_RISK}", 2),
    ],
)
def test_a_cell_with_single_copies_goes_on_with_a_failover(failover, code, happened, copies, matrix_of):
    matrix = matrix_of({"cut": ALONE, "loss of broker-a": failover}, [NamedCut("cut", "ring")], cluster=FAILING_OVER)
    parts = dict(answer(matrix))
    assert (matrix.exit_code, parts["Messages"]) == (code, f"cut {happened}.")
    assert parts["Change"] == f"use copies={copies}. These runs did not test that."


def test_a_workload_without_messages_leaves_writes_on_one_node(matrix_of):
    matrix = matrix_of({"cut": replace(ALONE, lost=None, operations=CallResult("mutex", 900, 0, 0, 0, 1))})
    assert text_of(matrix) == "900 writes on one node only; kept serving"
    assert AT_RISK.replace("messages", "writes") in conclusion(matrix)


def test_a_cell_without_single_copies_or_with_a_loss_needs_no_failover(matrix_of):
    matrix = matrix_of({"sound": SERVING, "losing": replace(ALONE, verdict="invalid", lost=3)}, cluster=FAILING_OVER)
    assert [run.outcome.verdict for run in matrix.runs] == ["valid", "invalid"]


def test_the_lab_names_its_own_timers_beside_the_times_that_depend_on_them(matrix_of):
    cluster = Cluster(shortened_timers=["down-after=2 (default 30)"])
    note = "The times are those of the lab's shorter timers: down-after=2 (default 30)."
    assert note in screen_of(matrix_of({"cut": OUTCOMES["losing"]}, cluster=cluster))
    assert note not in screen_of(matrix_of({"cut": SERVING}, cluster=cluster))


def test_the_names_of_cuts_between_three_brokers_are_explained(matrix_of):
    cuts = three_broker_cuts()[:2]
    assert "L leads" in screen_of(matrix_of({cut.name: SERVING for cut in cuts}, cuts))


def test_each_cluster_has_its_own_figures_and_answer(matrix_of):
    outcomes = {"both": SERVING, "only-b": OUTCOMES["losing"]}
    matrix = matrix_of(outcomes, keys=[("both", "wait=0"), ("both", "wait=1"), ("only-b", "wait=1")])
    assert dict(answer(matrix))["Messages"] == (
        "with wait=0, both lost nothing. With wait=1, only-b lost 7 messages; both lost nothing."
    )
    assert screen_table(screen_of(matrix)) == [
        ["cut", "wait=0", "wait=1"],
        ["both", "kept serving", "kept serving"],
        ["only-b", "–", "invalid: lost 7 messages; kept serving"],
    ]


@pytest.mark.parametrize(
    ("run", "tone"),
    [
        (SERVING, "valid"),
        (ALONE, "unpromised"),
        (OUTCOMES["stopping"], "stopped"),
        (outcome(CourseKind.NOT_MEASURED), "unknown"),
        (BROKEN, "invalid"),
    ],
)
def test_a_cell_among_several_clusters_is_green_only_if_its_cut_was_harmless(run, tone, matrix_of):
    matrix = matrix_of({"cut": run}, keys=[("cut", "a"), ("cut", "b")])
    assert main_table(matrix).rows[0].cells[1].tone == tone


def test_an_interrupted_matrix_claims_nothing_about_its_other_cuts_and_goes_on_with_them(matrix_of):
    interrupted = matrix_of({"first": SERVING, "second": KeyboardInterrupt()})
    assert (interrupted.exit_code, "Interrupted with 1 run to go" in screen_of(interrupted)) == (ExitCode.UNKNOWN, True)
    assert conclusion(interrupted) == (
        "Messages: second remained undecided; first lost nothing. Service: the service went on during first. "
        "Reads: linearizable in first."
    )
    continued = matrix_of({"first": AssertionError("ran again"), "second": SERVING})
    assert dict(answer(continued))["Messages"] == "none of the 2 cuts lost messages."


def test_a_matrix_that_is_interrupted_between_the_seeds_of_its_last_cut_has_not_passed(matrix_of):
    interrupted = matrix_of({"only": [SERVING, KeyboardInterrupt()]}, seed_count=2)
    assert (interrupted.exit_code, interrupted.cells[0].rate) == (ExitCode.UNKNOWN, "valid 1 of 2")
    assert matrix_of({"only": [AssertionError("ran again"), SERVING]}, seed_count=2).exit_code == ExitCode.VALID


NO_LOSS, NO_STOP, FAILED = "cut lost nothing.", "the service went on during cut.", "cut failed a check."
UNMEASURED, PERHAPS = "cut left the service unmeasured.", "cut failed a check and may have lost messages."


@pytest.mark.parametrize(
    ("runs", "messages", "service"),
    [
        ([SERVING, SERVING], NO_LOSS, NO_STOP),
        ([SERVING, OUTCOMES["undecided"]], "cut remained undecided.", None),
        ([BROKEN, OUTCOMES["stopping"]], FAILED, "cut stopped the sends."),
        ([SERVING, outcome(CourseKind.PAUSED, sends=(0, 8))], NO_LOSS, "cut paused the service for up to 8.0 s."),
        ([outcome(CourseKind.PAUSED, sends=(0, 29, "groups"))], NO_LOSS, "cut stopped some sends."),
        ([SERVING, outcome(CourseKind.KEPT_SERVING, deliveries=(1, 29))], NO_LOSS, "cut stopped the deliveries."),
        ([replace(BROKEN, undecided=3)], PERHAPS, NO_STOP),
        ([replace(BROKEN, records=(*BROKEN.records, Check(SURVIVAL, "unknown")))], PERHAPS, NO_STOP),
        ([replace(BROKEN, faults=())], FAILED, UNMEASURED),
        ([outcome(CourseKind.NOT_MEASURED)], NO_LOSS, UNMEASURED),
        ([replace(BROKEN, lost=None)], FAILED, NO_STOP),
    ],
)
def test_the_answer_claims_only_what_all_runs_of_a_cut_have_shown(runs, messages, service, matrix_of):
    parts = dict(answer(matrix_of({"cut": runs}, seed_count=len(runs))))
    assert (parts["Messages"], parts.get("Service")) == (messages, service)


def test_the_page_has_both_parts_of_an_outage_with_or_without_a_known_cause(matrix_of):
    def delayed(until_s, after_s, *names):
        delays = tuple(Delay(DelayKind.TIMER, name, "") for name in names)
        after = AfterElection(leader="b", until_election_s=until_s, after_election_s=after_s, delays=delays)
        return outcome(CourseKind.FAILED_OVER, after_election=after)

    text = page_text(render_page(matrix_of({"a": delayed(12, 33, "tick"), "c": delayed(5, 7)}), Path("p")).decode())
    assert "down for 12 s until the election, and for 33 s after it (tick)" in text
    assert "down for 5.0 s until the election, and for 7.0 s after it (no known cause)" in text


def test_the_remaining_time_follows_the_pace_of_the_ended_runs():
    plan = Plan()
    assert remaining_s([plan] * 6, [plan] * 3, 100, 2) == pytest.approx(100 * 5 / 4)
    assert remaining_s([plan] * 4, [], 10, 2) == 50


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "code", "kind", "loses"),
    [
        ("--cuts isolate-leader", ExitCode.VALID, CourseKind.FAILED_OVER, False),
        (
            "--cuts isolate-leader --flaw election-needs-one-more",
            ExitCode.INVALID,
            CourseKind.DOWN_UNTIL_HEALING,
            False,
        ),
        ("--cuts split-clients --flaw ack-before-quorum", ExitCode.INVALID, None, True),
    ],
)
def test_a_cell_shows_a_planted_flaw(options, code, kind, loses, tmp_path):
    light = "--route-poll 1s --set load.poll_pause=100ms --simulated"
    result = lab_run(f"partitions --mode dledger {light} --json --out {tmp_path} {options}")
    (cell,) = json.loads(result.stdout)["cells"]
    assert (result.exit_code, bool(cell["lost"])) == (code, loses)
    assert cell["what_happened"].startswith("lost") if loses else cell["course"]["kind"] == kind
    assert cell["majority_unused"] == (kind is CourseKind.DOWN_UNTIL_HEALING) or loses


@pytest.mark.slow
def test_only_the_asynchronous_pair_loses_by_cut_and_failover(tmp_path):
    light = "--route-poll 1s --set load.poll_pause=200ms --simulated --cuts leader-follower"
    result = lab_run(
        f"partitions --mode master-slave {light} --vary brokerRole=ASYNC_MASTER,SYNC_MASTER --out {tmp_path}"
    )
    screen = flat(result.stdout)
    assert result.exit_code == ExitCode.INVALID
    assert re.search(r"with ASYNC_MASTER, leader-follower lost \d+ messages when the leader then failed", screen)
    assert "use brokerRole=SYNC_MASTER and inSyncReplicas=2." in screen
    assert "With SYNC_MASTER, leader-follower lost nothing." in screen
