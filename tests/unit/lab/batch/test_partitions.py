"""`lab run partitions`: its cuts follow from the cluster, and its result begins and ends with the answer."""

import json
import re
from concurrent.futures import Future
from dataclasses import replace
from itertools import pairwise

import msgspec
import pytest
from click.testing import CliRunner

from checkers.declarations.remedy import Remedy
from checkers.results.call_results import CallResult
from checkers.results.fault_course import AfterElection, CourseKind, Delay, DelayKind, FaultCourse
from checkers.results.fault_row import Period
from checkers.results.linearizability_result import Linearizability
from checkers.results.result_warnings import ResultWarning, WarningKind
from checkers.results.summary import Cause
from lab.batch.executors import LocalExecutor
from lab.batch.partitions.answer import answer
from lab.batch.partitions.cases import Case, Cluster
from lab.batch.partitions.matrix import remaining_s, run_matrix
from lab.batch.partitions.measured_cut import CUT
from lab.batch.partitions.page import write_files
from lab.batch.partitions.screen import render_matrix
from lab.batch.suite import Execution, TableRuns
from lab.cli.batches import partitions_run
from lab.cli.main import main
from lab.errors import ExitCode
from lab.plan.plan import Plan
from lab.plan.schedules.cuts import NamedCut, three_broker_cuts
from lab.show import Silent
from lab.stages.results.last_screen import COLUMNS, ROWS
from lab.stages.results.outcome import SURVIVAL, Check, Fault, Outcome
from lab.stages.results.stored_comparisons import stored_comparisons
from lab.systems.driver import Driver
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
        ("demo {}", "only a partition matrix takes files"),
        ("nats-kill {} --cuts roles", "has a cluster of its own"),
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
        return run_matrix(
            cases, file, Execution(), Silent(), command=lambda _: ["lab"], clusters=clusters, seed_count=seed_count
        )

    return matrix_of


def test_screen_page_and_json_have_the_answer(matrix_of, tmp_path):
    matrix = matrix_of(OUTCOMES, cluster=Cluster(untried=["ring"], settings=["copies=1 (default)"]))
    sentences = [
        "Tried 4 of 5 cuts; --cuts roles has the others.",
        "Cuts that lose messages: losing.",
        "Cuts that stop the service: stopping.",
        "Cuts that have no verdict: undecided (why).",
    ]
    page = tmp_path / "p-compared-1.html"
    lines = render_matrix(matrix, page).splitlines()
    assert lines[-4:] == sentences
    assert any(re.fullmatch(r"stopping +valid +0 +12 s \[1] +untested +sends stopped !", line) for line in lines)
    assert {"untested: no message waited for a consumer", "[1] began 18 s into the cut"} <= {
        entry for line in lines for entry in line.split("; ")
    }
    write_files(matrix, page, "title", "lab run")
    html = page.read_text()
    assert html.index(sentences[1]) < html.index("<table") < html.index("copies=1 (default)")
    assert "<b>serving" not in html
    assert stored_comparisons(tmp_path)[0].conclusion == " ".join(sentences)


def test_the_markdown_has_the_title_the_answer_and_the_figures(matrix_of, tmp_path):
    write_files(matrix_of(OUTCOMES), tmp_path / "p.html", "Partitions of toy", "lab run")
    lines = (tmp_path / "p.md").read_text().splitlines()
    assert lines[:5] == [
        "# Partitions of toy",
        "",
        "**Tried 4 of 4 cuts.**",
        "",
        "**Cuts that lose messages: losing.**",
    ]
    assert [above for above, line in pairwise(lines) if line.startswith("|---")] == [
        "| cut | verdict | lost | sends down | deliveries down | what happened |",
        "| cut | what is separated | result |",
    ]
    assert "| stopping | valid | 0 | 12 s, began 18 s into the cut | untested | sends stopped |" in lines


BROKEN = replace(outcome(CourseKind.KEPT_SERVING, "invalid"), records=(Check("C15", False),))


@pytest.mark.parametrize(
    ("run", "text", "tone"),
    [
        (SERVING, "kept serving", "valid"),
        (
            outcome(CourseKind.FAILED_OVER, sends=(34, 35.5), takeover_s=3.1),
            "failed over after 3.1 s; down after the healing",
            "valid",
        ),
        (outcome(CourseKind.PAUSED, sends=(0, 8)), "paused", "valid"),
        (outcome(CourseKind.PAUSED, sends=(0, 29, "groups")), "some sends stopped", "stopped"),
        (outcome(CourseKind.KEPT_ELECTING, sends=(2, 23.4)), "kept holding elections; sends stopped", "stopped"),
        (outcome(CourseKind.KEPT_SERVING, deliveries=(1, 29)), "deliveries stopped", "stopped"),
        (replace(SERVING, consumer_standstill_s=(28.0, 29.0)), "deliveries stopped", "stopped"),
        (replace(SERVING, outages_without_fault=(recovery(50, 54),)), "paused; down after the healing", "valid"),
        (ALONE, "900 messages on one node only; kept serving", "unpromised"),
        (BROKEN, "fails progress-with-quorum; kept serving", "invalid"),
        (replace(SERVING, verdict="unknown", undecided_checks=("x",)), "could not decide x; kept serving", "unknown"),
        (outcome(CourseKind.NOT_MEASURED), "not measured", "unknown"),
    ],
)
def test_words_and_colour_follow_from_the_verdict_and_the_figures(run, text, tone, matrix_of):
    matrix = matrix_of({"cut": run})
    (cell,) = matrix.figures.values()
    assert (cell.text, cell.tone) == (text, tone)
    assert ("No cut stops the service." in answer(matrix)) == (
        cell.verdict != "unknown" and bool(cell.sends) and not cell.outages
    )


def test_a_cell_shows_an_outage_after_the_healing(matrix_of):
    failover = outcome(CourseKind.FAILED_OVER, sends=(0, 8), takeover_s=7.0)
    healed_s = failover.faults[0].healing.begin_s
    later = {"state": "recovered", "rto": [5.1, 5.5], "certain": [healed_s + 1, healed_s + 6.1]}
    matrix = matrix_of({"cut": replace(failover, outages=(failover.faults[0].rto, later))})
    (cell,) = matrix.figures.values()
    assert [(one.seconds, one.beginning) for one in cell.further] == [(5.1, "began after the healing")]
    assert (cell.text, cell.brief) == ("failed over after 7.0 s; down after the healing", "failover 8 s +")
    assert "Cuts that interrupt the service after the healing: cut." in answer(matrix)


def test_a_cell_shows_an_outage_that_began_before_its_cut(matrix_of):
    run = outcome(CourseKind.NOT_MEASURED)
    hidden = {"state": "no data", "rto": [0.0, 31.0], "certain": None, "began_before": True}
    cut = msgspec.structs.replace(run.faults[0], rto=hidden)
    before = (recovery(-2, 31),)
    (cell,) = matrix_of(
        {"cut": replace(run, faults=(cut,), outages=before, outages_without_fault=before)}
    ).figures.values()
    assert cell.sends is not None
    assert (cell.sends.seconds, cell.sends.beginning, cell.text) == (33, "began 2 s before the cut", "sends stopped")


def ended_steady(run):
    return replace(run, examined={CUT: {"labels": {}, "lost": [], "ended_steady": True}})


def stalled(begin_s, seconds):
    return replace(SERVING, consumer_standstill_s=(seconds, seconds + 1), consumer_standstill_from_s=10 + begin_s)


LATE_CONSUMERS = outcome(CourseKind.FAILED_OVER, sends=(0, 8), deliveries=(0, 29), takeover_s=7.0)


@pytest.mark.parametrize(
    ("run", "brief"),
    [
        (outcome(CourseKind.FAILED_OVER, sends=(0, 45), cut_s=60, takeover_s=12.0), "failover 45 s"),
        (outcome(CourseKind.FAILED_OVER, sends=(0, 55), cut_s=60, takeover_s=12.0), "down"),
        (ended_steady(LATE_CONSUMERS), "failover 29 s"),
        (LATE_CONSUMERS, "no delivery"),
        (ended_steady(stalled(25, 6)), "no delivery"),
        (stalled(5, 6), "pause 6 s"),
    ],
)
def test_an_outage_is_no_stop_if_the_service_came_back_and_stayed(run, brief, matrix_of):
    matrix = matrix_of({"cut": run})
    assert matrix.figures["cut", ""].brief == brief
    assert any(text.startswith("Cuts that stop") for text in answer(matrix)) == (brief in ("down", "no delivery"))


def test_each_beginning_of_an_outage_has_its_footnote(matrix_of):
    runs = {"a": stalled(5, 6), "b": stalled(-2, 6), "c": stalled(5.2, 7), "d": stalled(0.4, 8)}
    text = render_matrix(matrix_of(runs), "p")
    assert re.findall(r"\d\.0 s( \[\d])?  ", text) == [" [1]", " [2]", " [1]", ""]
    assert "[1] began 5 s into the cut; [2] began 2 s before the cut" in text.splitlines()


def test_a_long_name_of_a_cut_leaves_its_words_in_one_line(matrix_of):
    name = "[[leader,sentinel-1],[followers,sentinel-2]]"
    lines = render_matrix(matrix_of({name: OUTCOMES["losing"]}), "p").splitlines()
    assert "    lost 7 messages; failed over after 3.1 s" in lines


def test_the_outage_of_the_labs_failover_gives_a_cell_no_mark_and_no_remark(matrix_of):
    failover = outcome(CourseKind.DOWN_UNTIL_HEALING, "invalid", 7, (27, 33), majority_could_serve=True)
    failover = replace(failover, remarks=(ResultWarning(WarningKind.AFTER_ELECTION, "b became master after 13 s."),))
    matrix = matrix_of({"cut": ALONE, "loss of broker-a": failover}, [NamedCut("cut", "ring")], cluster=FAILING_OVER)
    assert (matrix.figures["cut", ""].brief, "became master" in render_matrix(matrix, "p")) == ("lost 7†", False)


LOSES = "Cuts that lose messages if the leader then fails: cut. The leader had acknowledged them with one copy."
AT_RISK = "Cuts that leave acknowledged messages on one node only: cut."


@pytest.mark.parametrize(
    ("failover", "verdict", "sentences"),
    [
        (LOSS, "invalid", [LOSES, "No cut stops the service.", "Against a loss, use copies=3."]),
        (SERVING, "valid", [AT_RISK, "No cut stops the service.", "Against a loss, use copies=2."]),
        (OUTCOMES["undecided"], "unknown", [AT_RISK, "Cuts that have no verdict: cut (with a failover: why)."]),
        (KeyboardInterrupt(), "unknown", [AT_RISK, "Cuts that have no verdict: cut (a run is missing)."]),
    ],
)
def test_a_cell_with_single_copies_goes_on_with_a_failover(failover, verdict, sentences, matrix_of):
    matrix = matrix_of({"cut": ALONE, "loss of broker-a": failover}, [NamedCut("cut", "ring")], cluster=FAILING_OVER)
    assert (matrix.figures["cut", ""].verdict, verdict in matrix.verdicts) == (verdict, True)
    assert answer(matrix)[1 : 1 + len(sentences)] == sentences


def test_a_workload_without_messages_leaves_writes_on_one_node(matrix_of):
    matrix = matrix_of({"cut": replace(ALONE, lost=None, operations=CallResult("mutex", 900, 0, 0, 0, 1))})
    assert matrix.figures["cut", ""].text == "900 writes on one node only; kept serving"
    assert AT_RISK.replace("messages", "writes") in answer(matrix)


def test_a_cell_without_single_copies_or_with_a_loss_needs_no_failover(matrix_of):
    matrix = matrix_of({"sound": SERVING, "losing": replace(ALONE, verdict="invalid", lost=3)}, cluster=FAILING_OVER)
    assert matrix.verdicts == ["valid", "invalid"]


def test_the_lab_names_its_own_timers_beside_the_times_that_depend_on_them(matrix_of):
    cluster = Cluster(shortened_timers=["down-after=2 (default 30)"])
    lines = render_matrix(matrix_of({"cut": OUTCOMES["losing"]}, cluster=cluster), "p").splitlines()[-ROWS:]
    assert "Note: The times are those of the lab's shorter timers: down-after=2 (default" in lines


@pytest.mark.slow
def test_all_35_cuts_and_their_answer_fit_one_screen(matrix_of, tmp_path):
    cuts = three_broker_cuts()
    results = [*OUTCOMES.values()] * 9
    text = render_matrix(matrix_of({cut.name: result for cut, result in zip(cuts, results, strict=False)}, cuts), "p")
    last_screen = text.splitlines()[-ROWS:]
    assert max(map(len, last_screen)) <= COLUMNS
    assert any(line.startswith("cut ") for line in last_screen)
    assert len(re.findall(r"lost 7|down !|serves|not measured", "\n".join(last_screen))) == 35


def test_ten_cuts_with_long_courses_fit_one_screen(matrix_of):
    long = outcome(CourseKind.DOWN_UNTIL_HEALING, "invalid", 7, (0, 35), takeover_s=4.0, majority_could_serve=True)
    last_screen = render_matrix(matrix_of({f"leader-role-{n}": long for n in range(10)}), "p").splitlines()[-ROWS:]
    assert sum(bool(re.fullmatch(r"leader-role-\d +✗ 7 +35 s +untested", line)) for line in last_screen) == 10


def test_each_cluster_has_its_own_figures_and_answer(matrix_of):
    outcomes = {"both": SERVING, "only-b": OUTCOMES["losing"]}
    matrix = matrix_of(outcomes, keys=[("both", "system=a"), ("both", "system=b"), ("only-b", "system=b")])
    assert answer(matrix)[1:] == [
        "a: No cut loses messages. No cut stops the service.",
        "b: Cuts that lose messages: only-b. No cut stops the service.",
    ]
    assert render_matrix(matrix, "p").splitlines()[2:6] == [
        "        a                      b",
        "cut     lost  sends  delivery  lost  sends  delivery",
        "both    0     0 s    0 s       0     0 s    0 s",
        "only-b  –                      ✗ 7   0 s    0 s",
    ]


def test_a_column_keeps_its_key_if_its_value_is_no_name(matrix_of):
    matrix = matrix_of({"cut": SERVING}, keys=[("cut", "wait=0"), ("cut", "wait=1")])
    assert [text.partition(":")[0] for text in answer(matrix)[1:]] == ["wait=0", "wait=1"]


def test_an_interrupted_matrix_claims_nothing_about_its_other_cuts_and_goes_on_with_them(matrix_of):
    interrupted = matrix_of({"first": SERVING, "second": KeyboardInterrupt()})
    assert (interrupted.is_interrupted, interrupted.verdicts) == (True, ["valid", "unknown"])
    assert answer(interrupted) == [
        "Tried 1 of 2 cuts.",
        "No cut with a verdict loses messages.",
        "No cut with a verdict stops the service.",
        "Cuts that have no verdict: second (not run yet).",
    ]
    continued = matrix_of({"first": AssertionError("ran again"), "second": SERVING})
    assert answer(continued) == ["Tried 2 of 2 cuts.", "No cut loses messages.", "No cut stops the service."]


def test_a_matrix_that_is_interrupted_between_the_seeds_of_its_last_cut_has_not_passed(matrix_of):
    interrupted = matrix_of({"only": [SERVING, KeyboardInterrupt()]}, seed_count=2)
    assert interrupted.verdicts == ["valid", "unknown"]
    assert answer(interrupted)[1:] == ["Cuts that have no verdict: only (a run is missing)."]
    assert matrix_of({"only": [AssertionError("ran again"), SERVING]}, seed_count=2).verdicts == ["valid", "valid"]


NO_LOSS, NO_STOP = "No cut loses messages.", "No cut stops the service."
IS_INVALID = "Cuts that are invalid: cut (fails progress-with-quorum)."
UNMEASURED = "Cuts that leave the service unmeasured: cut."


@pytest.mark.parametrize(
    ("runs", "sentences"),
    [
        ([SERVING, SERVING], [NO_LOSS, NO_STOP]),
        ([SERVING, OUTCOMES["undecided"]], ["Cuts that have no verdict: cut (why)."]),
        ([BROKEN, OUTCOMES["stopping"]], [NO_LOSS, "Cuts that stop the service: cut.", IS_INVALID]),
        (
            [SERVING, outcome(CourseKind.PAUSED, sends=(0, 8))],
            [NO_LOSS, "Cuts that pause the service for up to 8.0 s: cut."],
        ),
        (
            [outcome(CourseKind.PAUSED, sends=(0, 29, "groups"))],
            [NO_LOSS, "Cuts that stop a part of the service: cut."],
        ),
        ([outcome(CourseKind.KEPT_SERVING, deliveries=(1, 29))], [NO_LOSS, "Cuts that stop the deliveries: cut."]),
        (
            [outcome(CourseKind.KEPT_ELECTING, sends=(8, 26)), outcome(CourseKind.KEPT_SERVING, deliveries=(1, 29))],
            [NO_LOSS, "Cuts that stop the deliveries: cut.", "Cuts that pause the service for up to 18 s: cut."],
        ),
        ([replace(BROKEN, undecided=3)], ["Cuts that may lose messages: cut.", NO_STOP, IS_INVALID]),
        (
            [replace(BROKEN, records=(*BROKEN.records, Check(SURVIVAL, "unknown")))],
            ["Cuts that may lose messages: cut.", NO_STOP, IS_INVALID],
        ),
        ([replace(BROKEN, faults=())], [NO_LOSS, UNMEASURED, IS_INVALID]),
        ([outcome(CourseKind.NOT_MEASURED)], [NO_LOSS, UNMEASURED]),
        ([replace(BROKEN, lost=None)], [NO_STOP, IS_INVALID]),
    ],
)
def test_the_answer_claims_only_what_all_runs_of_a_cut_have_shown(runs, sentences, matrix_of):
    assert answer(matrix_of({"cut": runs}, seed_count=len(runs)))[1:] == sentences


def test_the_screen_has_both_parts_of_an_outage_with_or_without_a_known_cause(matrix_of):
    def delayed(until_s, after_s, *names):
        delays = tuple(Delay(DelayKind.TIMER, name, "") for name in names)
        after = AfterElection(leader="b", until_election_s=until_s, after_election_s=after_s, delays=delays)
        return outcome(CourseKind.FAILED_OVER, after_election=after)

    matrix = matrix_of({"a": delayed(12, 33, "tick"), "b": delayed(15, 33, "tick"), "c": delayed(5, 7)})
    text = " ".join(render_matrix(matrix, "p").split())
    assert "a and b: Down for 12–15 s until the election, and for 33 s after it (tick)." in text
    assert "c: Down for 5 s until the election, and for 7 s after it (no known cause)." in text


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
    last_screen = " ".join(" ".join(result.stdout.splitlines()[-ROWS:]).split())
    assert result.exit_code == ExitCode.INVALID
    assert re.search(r"leader-follower ✗ \d+† 0 s 0 s 0 \d+ s untested", last_screen)
    assert "Against a loss, use brokerRole=SYNC_MASTER and inSyncReplicas=2." in last_screen
    assert "SYNC_MASTER: No tried cut loses messages. 1 cut stops the service." in last_screen
