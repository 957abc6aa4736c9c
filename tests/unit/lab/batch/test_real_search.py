"""`lab search` on real servers, with runs whose result a rule decides, and with one simulated run."""

import contextlib
import dataclasses
import json
import signal
import tomllib
from concurrent.futures import Future
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from checkers.declarations.claims import Claims
from checkers.node_logs.kinds import kind_of_line
from checkers.results.call_results import CallResult, ExampleOperation
from lab.batch.process import outcome_of
from lab.batch.real_search import known_defects, search_runs
from lab.batch.real_search.examined_run import (
    Category,
    ExaminedRun,
    FaultEvent,
    Symptom,
    examine,
    log_kinds,
    not_run,
    suspected_faults,
)
from lab.batch.real_search.result_text import spared_by
from lab.cli.batches import real_search_run
from lab.errors import ExitCode, PlanError, SetupError
from lab.plan.planfile import build_plan
from lab.plan.schedules.tolerated_faults import envelope_for
from lab.stages.checking.checked_plan import with_needs
from lab.systems.system_files.templates import first_system_file
from tests.live.judged import ROOT
from tests.simulated import SMALL, simulate
from tests.transcripts import save_files
from tests.unit.lab.batch.played_search import HOSTILE
from tests.unit.lab.batch.played_search import played as played
from tests.unit.lab.batch.played_search import search as search

LOSS = Symptom(Category.LOSS, "acknowledged-survive")
STALL = Symptom(Category.STALL, "progress-with-quorum", "stall")


def has(plan, kind):
    return any(step.kind == kind for step in plan.fault)


def test_an_aging_that_no_run_could_see_is_refused(played, search):
    with pytest.raises(PlanError, match="cannot see a checkpoint in the stores of this cluster; try rolled-file"):
        search("--aging checkpoint")
    assert not played.seeds


@pytest.mark.slow
def test_a_loss_is_announced_repeated_shrunk_and_written_up(played, search):
    played.rule = lambda plan: LOSS if plan.seed == 3 and has(plan, "kill:all") else "valid"
    called = search("--json")
    result = json.loads(called.stdout)
    (finding,) = result["findings"]
    assert (called.exit_code, played.seeds) == (ExitCode.INVALID, [1, 2, 3])
    assert called.stderr.index("FOUND a loss after 3 min, with seed 3") < called.stderr.index("shrinking seed")
    assert [finding[key] for key in ("failed", "repeated", "faults", "faults_at_first")] == [4, 4, 1, 6]
    plan = build_plan(tomllib.loads(Path(finding["plan"]).read_text()), "")
    assert with_needs(plan) in played.repeated
    assert ([step.kind for step in plan.fault], plan.nemesis.first_leader) == (["kill:all"], "broker-a-1")
    assert (finding["unusual_log_lines"], finding["warnings"]) == ([HOSTILE], [])
    markdown = Path(finding["markdown"]).read_text()
    page = Path(result["page"]).read_text()
    for text in (markdown, page):
        assert "failed in 4 of 4 runs" in text
        assert all(sentence in text for sentence in finding["assumptions"])
    assert finding["assumptions"][-1].startswith("Kills may hit")
    assert "<script>alert" not in page
    assert markdown.count("<script>") == markdown.count(f"````text\n{HOSTILE}\n````") == 1
    assert result["tried"]["runs"] == 3


@pytest.mark.slow
def test_a_finding_that_only_posix_allows_comes_last_and_hides_no_other(played, search):
    played.rule = lambda plan: LOSS if has(plan, "kill:all") else "valid"
    played.has_posix_state = lambda plan: plan.seed == 1
    findings = json.loads(search("--json --keep-going --seeds 2").stdout)["findings"]
    assert [(finding["seeds"], finding["only_by_posix"]) for finding in findings] == [([2], False), ([1], True)]
    titles = [Path(finding["markdown"]).read_text().splitlines()[0] for finding in findings]
    assert ["only POSIX" in title for title in titles] == [False, True]


@pytest.mark.slow
def test_a_known_defect_is_a_finding_of_its_own_with_its_lines(played, search):
    symptoms = {1: LOSS, 2: replace(LOSS, known_loss="lost-tail")}
    played.rule = lambda plan: symptoms.get(plan.seed, "valid")
    result = json.loads(search("--json --keep-going --seeds 2").stdout)
    unnamed, named = result["findings"]
    assert (unnamed["known_losses"], named["known_losses"]) == ([], ["lost-tail"])
    for path in (named["markdown"], result["page"]):
        assert "known defect lost-tail" in Path(path).read_text()
        assert "a at 3 s, 7 × WARN queue cut" in Path(path).read_text()


@pytest.mark.slow
def test_a_bug_report_stands_alone_and_only_its_plan_has_the_password(played, search, tmp_path):
    source = f"{first_system_file(None)}\nSystem.other_settings = True\n"
    (system := tmp_path / "own.py").write_text(source)
    played.rule, played.drawn = lambda plan: LOSS, lambda seed: ("kill:all",)
    played.log_lines = {"refused": "a: WARN Tulip-4711 is refused by /srv/lab/bin/server"}
    called = search(f"--system {system} --set client.token=Tulip-4711 --no-shrink --repeats 0 --json")
    (finding,) = json.loads(called.stdout)["findings"]
    plan = Path(finding["plan"])
    markdown = Path(finding["markdown"]).read_text()
    assert [path for path in plan.parent.glob("*.*") if "Tulip-4711" in path.read_text()] == [plan]
    assert ("Tulip-4711" in called.output, str(tmp_path) in markdown) == (False, False)
    assert "a: WARN *** is refused by server" in markdown
    assert (plan.parent / tomllib.loads(plan.read_text())["cluster"]["system"]).read_text() == source


@pytest.mark.slow
def test_the_bug_report_of_a_users_build_asks_for_that_build(played, search, tmp_path):
    (server := tmp_path / "nats-server").write_text("#!/bin/sh\necho nats-server: v2.12.1\n")
    server.chmod(0o755)
    played.rule, played.drawn = lambda plan: LOSS, lambda seed: ("kill:all",)
    called = search(f"--system nats --version {server} --no-shrink --repeats 0 --json")
    markdown = Path(json.loads(called.stdout)["findings"][0]["markdown"]).read_text()
    assert "lab run seed-1.toml --version BUILD" in markdown
    assert "lab fetch" not in markdown


@pytest.mark.slow
def test_shrinking_begins_with_the_faults_beside_which_messages_were_lost(played, search):
    played.drawn = lambda seed: ("pause:broker-a-0",) * 25 + ("kill:all",) + ("pause:broker-a-0",) * 14
    played.rule = lambda plan: LOSS if has(plan, "kill:all") else "valid"
    assert "after 1 fault (kill)" in search("").stdout
    assert [step.id for step in played.repeated[0].fault] == ["f24", "f25", "f26", "f27", "f28"]


@pytest.mark.slow
def test_only_the_page_names_what_the_system_lacks(played, search, tmp_path):
    (system := tmp_path / "own.py").write_text(first_system_file(None))
    played.rule = lambda plan: "valid"
    screen = search(f"--system {system} --seeds 2").stdout
    page = Path(screen.split()[-1]).read_text()
    for lacking in ("retention", "Transfers of the leadership", "Consumers", "workload transactions"):
        assert (lacking in screen, lacking in page) == (False, True), lacking


@pytest.mark.slow
def test_without_a_finding_the_result_says_what_was_tried(played, search):
    played.rule = lambda plan: "unknown" if plan.seed == 2 else "valid"
    called = search("--within 5m")
    assert (called.exit_code, played.seeds) == (ExitCode.VALID, [1, 2, 3, 4, 5])
    for words in ("no finding in 5 runs", "4 valid, 1 unknown", "45 proven", "9.0 a minute", "10 faults that found no"):
        assert words in called.stdout
    assert "faults-proven: unhealed in 1 run (seed 2)" in called.stdout
    assert "safe" not in called.output


@pytest.mark.parametrize(("unknown", "code"), [(2, ExitCode.VALID), (3, ExitCode.UNKNOWN)])
def test_half_of_the_runs_must_reach_a_verdict(played, search, unknown, code):
    played.rule = lambda plan: "unknown" if plan.seed <= unknown else "valid"
    assert search("--seeds 4").exit_code == code


def test_valid_runs_do_not_outweigh_one_that_may_have_lost_messages(played, search):
    played.rule = lambda plan: "not read back" if plan.seed == 2 else "valid"
    called = search("--seeds 4")
    assert called.exit_code == ExitCode.UNKNOWN
    assert "does not pass: seed 2" in " ".join(called.stdout.split())


@pytest.mark.slow
def test_runs_of_one_defect_become_one_finding_and_few_folders(played, search, tmp_path):
    """The kinds of faults of odd and even seeds differ, until shrinking shows that kills are enough."""
    played.drawn = lambda seed: ("kill:all", "pause:broker-a-0" if seed % 2 else "partition:bridge")
    other = Symptom(Category.VIOLATION, "replicas-agree", "hole")
    played.rule = lambda plan: other if plan.seed == 5 else LOSS if has(plan, "kill:all") else "valid"
    result = json.loads(search("--seeds 20 --keep-going --json").stdout)
    assert played.seeds == list(range(1, 21))
    assert [(one["category"], len(one["seeds"])) for one in result["findings"]] == [("loss", 19), ("violation", 1)]
    assert len(list(Path(result["page"]).parent.glob("seed-*.md"))) == 2
    assert not list(tmp_path.glob("runs/seed-20-*"))


@pytest.mark.slow
@pytest.mark.parametrize(("comes_again", "code"), [(True, ExitCode.INVALID), (False, ExitCode.VALID)])
def test_a_stall_is_listed_apart_and_counts_if_it_comes_again(played, search, comes_again, code):
    played.rule = lambda plan: STALL if plan.seed == 1 and (comes_again or not played.seeds) else "valid"
    called = search("--seeds 3 --no-shrink --json")
    result = json.loads(called.stdout)
    assert (called.exit_code, played.seeds, result["findings"], len(result["stalls"])) == (code, [1, 2, 3], [], 1)


@pytest.mark.slow
def test_a_stall_that_never_ended_counts_although_it_does_not_come_again(played, search):
    played.rule = lambda plan: "valid" if played.seeds else STALL
    outcome = played.outcome
    played.outcome = lambda *arguments: dataclasses.replace(outcome(*arguments), has_endless_stall=True)
    assert search("--seeds 1 --no-shrink").exit_code == ExitCode.INVALID


@pytest.mark.parametrize(
    ("claims", "spared"),
    [
        ({"copies": 2, "synced": True, "leader_synced": True}, ""),
        ({"copies": 2}, "only one node loses power"),
        ({"copies": 1}, "no fault hits a leader, and only one follower loses power"),
        ({"replicas": 1}, "no power is cut"),
        ({"replicas": 1, "written": False}, "no leader is killed, and no power is cut"),
    ],
)
def test_what_the_assumptions_spare_is_named(claims, spared):
    usual = {"replicas": 3, "written": True, "successor": "majority"}
    assert spared_by(envelope_for(Claims(**usual | claims))) == spared


@pytest.mark.slow
def test_the_first_line_says_that_the_leader_is_spared(played, search, monkeypatch):
    envelope = envelope_for(Claims(replicas=3, written=True, successor="any"))
    monkeypatch.setattr(real_search_run, "envelope_of", lambda plan: envelope)
    called = search("--seeds 1")
    assert "no fault hits a leader" in called.stdout.splitlines()[0]
    no_failover, announcement = called.stderr.splitlines()[:2]
    assert "no failover" in no_failover
    assert "no fault hits a leader" in announcement


@pytest.mark.slow
def test_a_plan_is_not_called_shrunk_because_its_run_recorded_more_faults(played, search, monkeypatch):
    outcome_of_plan = played.outcome

    def with_further_fault(*arguments):
        outcome = outcome_of_plan(*arguments)
        return dataclasses.replace(outcome, timeline=(*outcome.timeline, FaultEvent("f7", "kill")))

    monkeypatch.setattr(played, "outcome", with_further_fault)
    played.rule = lambda plan: LOSS
    (finding,) = json.loads(search("--seeds 1 --no-shrink --json").stdout)["findings"]
    assert (finding["faults"], finding["faults_at_first"]) == (6, 6)


@pytest.mark.slow
def test_a_loss_while_a_stall_is_repeated_is_a_finding_of_its_own(played, search):
    played.rule = lambda plan: STALL if not played.seeds else LOSS if len(played.repeated) == 1 else "valid"
    called = search("--seeds 1 --no-shrink --json")
    result = json.loads(called.stdout)
    (loss,) = result["findings"]
    (stall,) = result["stalls"]
    assert (called.exit_code, loss["category"], loss["failed"], loss["repeated"]) == (ExitCode.INVALID, "loss", 0, 4)
    assert "acknowledged messages are lost" in Path(loss["markdown"]).read_text()
    assert "does not serve in time" in Path(stall["markdown"]).read_text()


@pytest.mark.slow
def test_a_continued_search_keeps_the_loss_of_a_repetition(played, search):
    def rule(plan):
        if played.repeated:
            raise KeyboardInterrupt
        return LOSS if played.seeds else STALL

    played.rule = rule
    search("--seeds 1 --no-shrink")
    played.rule = lambda plan: "valid"
    called = search("--seeds 1 --no-shrink --json")
    assert (called.exit_code, played.seeds, len(json.loads(called.stdout)["findings"])) == (ExitCode.INVALID, [1], 1)


@pytest.mark.slow
def test_a_stall_counts_if_its_plan_then_keeps_the_cluster_from_recovering(played, search):
    worse = replace(STALL, anomaly="never-recovered")
    played.rule = lambda plan: worse if played.seeds else STALL
    assert search("--seeds 1 --no-shrink").exit_code == ExitCode.INVALID


@pytest.mark.slow
def test_a_loss_that_does_not_come_again_stays_a_finding(played, search):
    played.rule = lambda plan: "valid" if played.seeds else LOSS
    called = search("--no-shrink")
    assert called.exit_code == ExitCode.INVALID
    assert "The plan (6 faults; fewer may be enough) failed in 0 of 4 runs" in called.stdout


@pytest.mark.slow
def test_an_interrupted_search_goes_on_with_the_time_that_is_left(played, search):
    def interrupted(plan):
        if plan.seed == 3:
            raise KeyboardInterrupt
        return "valid"

    played.rule = interrupted
    called = search("--within 4m")
    assert (called.exit_code, "the same command continues" in called.stdout) == (ExitCode.UNKNOWN, True)
    played.rule = lambda plan: "valid"
    played.now_s += 3600
    assert (search("--within 4m").exit_code, played.seeds) == (ExitCode.VALID, [1, 2, 3, 4])


@pytest.mark.slow
def test_clusters_that_do_not_start_end_the_search(played, search):
    played.rule = lambda plan: "refused"
    with pytest.raises(SetupError, match="no room"):
        search("")
    played.rule = lambda plan: "valid" if plan.seed < 9 else "refused"
    assert search("").exit_code == ExitCode.UNKNOWN


@pytest.mark.slow
def test_named_kinds_of_faults_narrow_the_search(played, search):
    drawn = set()
    submit = played.submit
    played.submit = lambda plan, name: drawn.update(plan.nemesis.faults) or submit(plan, name)
    assert search("--seeds 4 --nemesis partition --nemesis kill").exit_code == ExitCode.VALID
    assert drawn == {"partition", "kill"}


@pytest.mark.slow
def test_faults_that_the_machine_cannot_make_are_left_out_and_named(played, search, monkeypatch):
    def refuse_power(plan):
        if "power" in plan.nemesis.faults:
            raise SetupError("no root")

    monkeypatch.setattr(real_search_run, "refuse_lacking", refuse_power)
    drawn = set()
    submit = played.submit
    played.submit = lambda plan, name: drawn.update(plan.nemesis.faults) or submit(plan, name)
    assert "Power cuts are not tried: this machine" in search("--seeds 12").stdout
    assert ("kill" in drawn, "power" in drawn) == (True, False)


@pytest.mark.slow
@pytest.mark.parametrize("flush", ["ASYNC_FLUSH", "SYNC_FLUSH"])
def test_a_run_is_examined_and_only_a_failed_one_keeps_its_folder(tmp_path, flush):
    faults = [{"kind": "power:all", "at": "3s", "for": "1s"}]
    tables = {**SMALL, "cluster": {"replicas": 1}, "broker": {"flushDiskType": flush}, "fault": faults}
    folder = simulate(tables, tmp_path).folder
    run = examine(outcome_of(folder))
    assert (run.proven, folder.path.exists()) == ({"power": 1}, flush == "ASYNC_FLUSH")
    assert run.log_lines
    if flush == "ASYNC_FLUSH":
        assert run.symptom == LOSS
        assert run.evidence[0].startswith("acknowledged-survive: ")
        assert [fault.title for fault in run.timeline] == ["power all"]
        assert [step.kind for step in build_plan(tomllib.loads(run.schedule), "").fault] == ["power:all"]


@pytest.mark.slow
def test_a_cluster_that_does_not_recover_is_the_only_reason_of_an_unknown_run(tmp_path):
    faults = [{"kind": "destroy:master", "at": "3s"}]
    tables = {**SMALL, "cluster": {"replicas": 1}, "fault": faults}
    run = examine(outcome_of(simulate(tables, tmp_path).folder))
    assert run.verdict == "unknown"
    ((reason, example),) = run.doubts.items()
    assert "had not recovered" in reason
    assert "broker-a" in example


def test_only_the_folders_of_kept_runs_stay(tmp_path):
    for name in ("kept", "interrupted"):
        (tmp_path / "plan" / name).mkdir(parents=True)
    (tmp_path / "latest").symlink_to("plan/kept")
    (tmp_path / "plan" / "kept" / "nodes").mkdir()
    search_runs.remove_other_runs(tmp_path, [str(tmp_path / "plan" / "kept"), None])
    assert [str(path.relative_to(tmp_path)) for path in tmp_path.glob("plan/*/*")] == ["plan/kept/nodes"]
    assert not (tmp_path / "plan" / "interrupted").exists()


def test_lines_from_one_place_in_a_server_are_one_kind(tmp_path):
    first = "[67] 2026/12/26 12:16:39.01 [WRN] RAFT [yrzKKRBu - S-R3F-O2yiq5zQ] Catchup for stream '$G > a' took 5ms"
    second = "[9] 2027/01/02 01:00:00.5 [WRN] RAFT [SunAbcde - S-R3F-Abcdefgh] Catchup for stream '$G > b' took 1.2s"
    assert kind_of_line(first) == kind_of_line(second) != kind_of_line(first.replace("took", "failed after"))
    (tmp_path / "a" / "store").mkdir(parents=True)
    (tmp_path / "a" / "store" / "000.log").write_text("a message")
    (tmp_path / "a" / "stderr").write_text(f"{first}\n\tat a.frame\n{second}\n")
    assert list(log_kinds(tmp_path).values()) == [f"a: {first}"]


@pytest.mark.slow
def test_a_finding_of_a_workload_file_is_shrunk_and_gets_a_copy_of_the_file(played, search, tmp_path):
    save_files((ROOT / "docs/workloads.md").read_text(), tmp_path)
    (system := tmp_path / "own.py").write_text(first_system_file(None))
    violation = Symptom(Category.VIOLATION, "operations-linearizable", "not-linearizable")
    played.rule = lambda plan: violation if has(plan, "kill:all") else "valid"
    played.drawn = lambda seed: ("pause:broker-a-0", "kill:all")
    called = search(f"--system {system} --workload {tmp_path / 'values.py'} --json")
    (finding,) = json.loads(called.stdout)["findings"]
    plan = Path(finding["plan"])
    assert finding["fault_kinds"] == ["kill"]
    assert tomllib.loads(plan.read_text())["load"]["workload"] == "values.py"
    assert plan.with_name("values.py").read_text() == (tmp_path / "values.py").read_text()


@pytest.mark.parametrize(("read_s", "suspects"), [(1.0, ()), (6.0, ("f2",)), (20.0, ("f3",))])
def test_the_last_fault_before_a_stale_read_is_suspected(read_s, suspects):
    timeline = [FaultEvent("f1", begin=(2.0,)), FaultEvent("f2", begin=(5.0,)), FaultEvent("f3", begin=(9.0,))]
    read = ExampleOperation("read() → 1", 0, "broker-a-0", read_s, read_s + 0.1, line=1)
    outcome = ExaminedRun(operations=CallResult("register", 1, 0, 0, 0, 1, example=(read,)))
    assert suspected_faults(outcome, timeline) == suspects


@pytest.fixture
def defects(monkeypatch):
    known = [SimpleNamespace(id=name, evidence=print, avoided_by=None) for name in ("lost-tail", "lost-head")]
    monkeypatch.setattr(known_defects, "known_losses_of", lambda _: known)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("beside", "found"),
    [
        ({}, []),
        ({"other_symptom": LOSS}, [[]]),
        ({"known_losses": ("lost-tail", "lost-head")}, [["lost-tail", "lost-head"]]),
    ],
)
def test_an_accepted_defect_is_passed_over_and_hides_nothing(played, search, defects, beside, found):
    played.rule = lambda plan: replace(LOSS, known_loss="lost-tail")
    outcome = played.outcome
    played.outcome = lambda *arguments: dataclasses.replace(outcome(*arguments), **beside)
    called = search("--accept lost-tail --seeds 2 --no-shrink --repeats 1 --json")
    result = json.loads(called.stdout)
    assert [finding["known_losses"] for finding in result["findings"]] == found
    assert [accepted["seeds"] for accepted in result["accepted"]] == ([] if found else [[1, 2]])
    assert called.exit_code == len(played.repeated) == len(found)


@pytest.mark.slow
def test_only_a_known_defect_can_be_accepted(search, defects):
    with pytest.raises(PlanError, match="lost-tail"):
        search("--accept lost-tale")


@pytest.mark.slow
def test_a_seed_whose_messages_are_refused_runs_again_with_smaller_ones(played, search):
    outcome = played.outcome
    refused = dataclasses.replace(not_run("too large"), acknowledged=0)
    played.outcome = lambda plan, *rest: refused if plan.load.message_bytes > 1000 else outcome(plan, *rest)
    tried = json.loads(search("--nemesis kill --workload queue --seeds 6 --json").stdout)["tried"]
    assert tried["verdicts"] == {"valid": 6}
    assert tried["refused_message_bytes"] == 4000
    assert 6 < len(played.seeds) <= 9


@pytest.mark.slow
def test_the_first_finding_interrupts_the_other_runs(played, search):
    endless = Future()
    submit = played.submit
    played.slots = 2
    played.rule = lambda plan: LOSS
    played.submit = lambda plan, name: endless if plan.seed == 1 else submit(plan, name)
    played.end_running = lambda: endless.set_result(ExaminedRun(verdict="unknown", interrupted=True))
    result = json.loads(search("--no-shrink --repeats 0 --json").stdout)
    assert result["tried"]["verdicts"] == {"invalid": 1}


@pytest.mark.parametrize(
    ("ending", "options", "undecided", "runs"),
    [
        (LOSS, "", 100, 1),
        ("unknown", "", 0, 0),
        (LOSS, "--accept lost-tail", 0, 1),
        (LOSS, "--accept lost-tail", 100, 0),  # without the final read, the accepted defect could not be recognized
    ],
)
def test_an_interrupted_search_reports_the_loss_of_the_run_that_it_ends(
    played, search, defects, ending, options, undecided, runs
):
    going_on = Future()
    submit = played.submit
    played.slots = 2
    played.rule = lambda plan: ending

    def submit_until_interrupted(plan, name):
        if plan.seed == 2:
            raise KeyboardInterrupt
        outcome = dataclasses.replace(submit(plan, name).result(), interrupted=True, undecided=undecided)
        played.end_running = lambda: going_on.set_result(outcome)
        return going_on

    played.submit = submit_until_interrupted
    called = search(f"--json {options}")
    result = json.loads(called.stdout)
    code = ExitCode.INVALID if runs else ExitCode.UNKNOWN
    assert (called.exit_code, result["tried"]["runs"], len(result["findings"])) == (code, runs, runs)


def test_an_error_of_the_search_keeps_the_loss_of_the_run_that_it_ends(played, search):
    going_on = Future()
    submit = played.submit
    played.slots = 2
    played.rule = lambda plan: LOSS

    def submit_until_error(plan, name):
        if plan.seed == 2:
            raise OSError("no memory")
        outcome = submit(plan, name).result()
        played.end_running = lambda: going_on.set_result(outcome)
        return going_on

    played.submit = submit_until_error
    with contextlib.suppress(OSError):
        search("--no-shrink --repeats 0 --seeds 2")
    played.submit = submit
    played.rule = lambda plan: "valid"
    assert search("--no-shrink --repeats 0 --seeds 2").exit_code == ExitCode.INVALID


@pytest.mark.parametrize(
    ("owner", "step"), [(search_runs, "plan_digest"), (search_runs.ResultFile, "add"), (real_search_run, "write_index")]
)
def test_ctrl_c_while_a_finding_is_stored_does_not_drop_it(played, search, monkeypatch, request, owner, step):
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background job ignores it
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, handler))
    original = getattr(owner, step)

    def interrupted(*arguments):
        result = original(*arguments)
        signal.raise_signal(signal.SIGINT)
        return result

    monkeypatch.setattr(owner, step, interrupted)
    played.rule = lambda plan: LOSS
    called = search("--json --no-shrink --repeats 0")
    assert (called.exit_code, len(json.loads(called.stdout)["findings"])) == (ExitCode.INVALID, 1)


@pytest.mark.slow
def test_a_situation_counts_only_in_a_run_with_a_verdict(played, search):
    occurred = {1: ("all-killed",), 2: ("all-killed", "leader-cut-off")}
    outcome = played.outcome
    played.rule = lambda plan: "valid" if plan.seed == 1 else "unknown"
    played.outcome = lambda plan, *rest: dataclasses.replace(outcome(plan, *rest), situations=occurred[plan.seed])
    tried = json.loads(search("--seeds 2 --json").stdout)["tried"]
    assert {one["id"]: one["runs"] for one in tried["situations"] if one["runs"]} == {"all-killed": 1}
    assert {one["name"]: one["runs"] for one in tried["workloads"] if one["runs"]} == {"queue": 1}
