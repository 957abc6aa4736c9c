"""`make track-record` and `lab defects` with played outcomes: what counts as a shown defect and a passing control."""

from dataclasses import replace
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

from checkers.declarations.check_names import CheckCode
from checkers.results.summary import Cause, CrashReport
from lab.batch import result_file
from lab.batch.admission import Demand
from lab.batch.executors import LocalExecutor
from lab.batch.same_failure import Ending
from lab.cli.batches.defect_runs import defects
from lab.cli.batches.defect_runs.build_check import selection_of
from lab.cli.batches.defect_runs.builds import Build
from lab.cli.batches.defect_runs.endings import ending_of_control, ending_of_try
from lab.cli.batches.defect_runs.prepared_runs import PreparedRun, _tables_of, prepared_run, run_on_build
from lab.cli.main import main as lab
from lab.errors import PlanError
from lab.stages.results.outcome import RECOVERY, SURVIVAL, Check, Outcome
from lab.systems.interface.known_losses import UNBOUNDED, KnownLoss
from lab.systems.interface.reproductions import Control, ControlKind, Symptom
from tools.campaigns.track_record import __main__ as command

FAILS = Ending.FAILS
PASSES = Ending.PASSES
NEITHER = Ending.OTHERWISE
PLAN = "rocketmq/dledger-kill"
ON_FIXED = Control(ControlKind.RELEASE, "--version 5.5.1")
DEFECT = KnownLoss("It loses.", PLAN, ("5.3.3",), UNBOUNDED, id="mine", symptom=Symptom(SURVIVAL), control=ON_FIXED)
BY_CAUSE = replace(DEFECT, symptom=Symptom(SURVIVAL, cause="taken-over"))
NAMED = replace(DEFECT, symptom=None, evidence=lambda trace: None)


def outcome(verdict, *checks, **more):
    """Return an outcome in which the other checks that matter here are valid."""
    usual = (CheckCode.HISTORY_SOUND, CheckCode.FAULTS_PROVEN, SURVIVAL, RECOVERY, "delivery")
    return Outcome(verdict=verdict, records=(*checks, *(Check(code, True) for code in usual)), **more)


def losing(*causes, **more):
    found = tuple(Cause(name, "lost", 5) for name in causes)
    return outcome("invalid", Check(SURVIVAL, False), lost=5, causes=found, **more)


def stalling(bounds):
    return outcome("valid", Check(RECOVERY, True, metrics={"RTO f1 s": bounds} if bounds else {}))


VALID = outcome("valid")
LOST = losing("unknown")
UNKNOWN = outcome("unknown")
NOT_RUN = Outcome(why=("no root",))
REPEATING = Check("delivery", False, counts={"redelivered-exceeded": 1})
STALL = Symptom(RECOVERY, figure="RTO f1 s", above=10, fails_check=False)
ABOVE_BOUND = Check(RECOVERY, False, metrics={"RTO f1 s": (50, 51)})
CRASHED = Check(CheckCode.PROCESSES_HEALTHY, False)
NO_START = Symptom(CRASHED.checker, after_crash="failed-start")


@pytest.mark.parametrize(
    ("symptom", "played", "ending"),
    [
        (Symptom(SURVIVAL), LOST, FAILS),
        (Symptom(SURVIVAL), VALID, PASSES),
        (Symptom(SURVIVAL), outcome("invalid", REPEATING), PASSES),
        (Symptom(SURVIVAL), UNKNOWN, NEITHER),
        (Symptom(SURVIVAL), NOT_RUN, NEITHER),
        (Symptom(SURVIVAL), replace(LOST, verdict="unknown"), NEITHER),
        (Symptom(SURVIVAL), replace(VALID, interrupted=True), NEITHER),
        (Symptom(SURVIVAL), replace(VALID, lost=5), NEITHER),
        (Symptom(SURVIVAL), outcome("invalid", REPEATING, Check(SURVIVAL, "unknown")), NEITHER),
        (Symptom(SURVIVAL), outcome("invalid", REPEATING, Check(CheckCode.FAULTS_PROVEN, "unknown")), NEITHER),
        (Symptom(SURVIVAL), outcome("valid", Check("C19", True, counts={"skipped-fault (note)": 1})), NEITHER),
        (Symptom(SURVIVAL, cause="taken-over"), losing("taken-over"), FAILS),
        (Symptom(SURVIVAL, cause="taken-over"), losing("power-lost"), NEITHER),
        (Symptom("delivery", figure="redelivered-exceeded"), outcome("invalid", REPEATING), FAILS),
        (Symptom("delivery", figure="skipped"), outcome("invalid", REPEATING), NEITHER),
        (Symptom("delivery"), outcome("valid", Check("delivery", True, judged_nothing="no group")), NEITHER),
        (NO_START, outcome("invalid", CRASHED, crashes=(CrashReport("failed-start", "n1", "f1"),)), FAILS),
        (NO_START, outcome("invalid", CRASHED, crashes=(CrashReport("vanished-topic", "n1", "f1"),)), NEITHER),
        (STALL, stalling([15.0, None]), FAILS),
        (STALL, stalling([0.0, 2.0]), PASSES),
        (STALL, stalling([8.0, 12.0]), NEITHER),
        (STALL, stalling(None), NEITHER),
        (STALL, replace(stalling([15.0, 16.0]), verdict="unknown"), NEITHER),
    ],
)
def test_a_symptom_decides_a_try_and_a_control_alike(symptom, played, ending):
    defect = replace(DEFECT, symptom=symptom)
    assert (ending_of_try(defect, played), ending_of_control(defect, played)) == (ending, ending)


@pytest.mark.parametrize(("log", "ending"), [("WARN topic gone", FAILS), ("INFO all is well", PASSES), (None, NEITHER)])
def test_a_line_must_be_in_the_logs_or_be_missing_from_logs_that_exist(log, ending, tmp_path):
    (tmp_path / "nodes/n1").mkdir(parents=True)
    if log is not None:
        (tmp_path / "nodes/n1/broker.log").write_text(log)
    defect = replace(DEFECT, symptom=Symptom(RECOVERY, logged="topic g.ne", fails_check=False))
    assert ending_of_control(defect, replace(VALID, folder=str(tmp_path))) is ending


@pytest.mark.parametrize(
    ("played", "ending"),
    [
        (losing("known-defect", known_losses=("mine",)), FAILS),
        (losing("known-defect", known_losses=("another",)), NEITHER),
        (LOST, NEITHER),
        (outcome("invalid", REPEATING), NEITHER),
        (VALID, PASSES),
    ],
)
def test_a_defect_with_evidence_must_be_named_and_a_missing_name_clears_no_control(played, ending):
    assert (ending_of_try(NAMED, played), ending_of_control(NAMED, played)) == (ending, ending)


def test_on_another_release_the_symptom_shows_a_defect_that_no_verdict_can_name_there():
    both = replace(NAMED, symptom=DEFECT.symptom)
    assert (ending_of_try(both, LOST), ending_of_control(both, LOST)) == (NEITHER, FAILS)


@pytest.mark.parametrize(
    ("symptom", "played", "ending"),
    [
        (Symptom(SURVIVAL), losing("taken-over"), PASSES),
        (Symptom(SURVIVAL), losing("taken-over", "unknown"), FAILS),
        (Symptom(SURVIVAL), losing("known-defect", known_losses=("another",)), PASSES),
        (Symptom(SURVIVAL), losing("taken-over", undecided=3), FAILS),
        (Symptom(SURVIVAL, cause="power-lost"), losing("taken-over"), PASSES),
        (Symptom("delivery"), replace(losing("taken-over"), records=(REPEATING, *LOST.records)), FAILS),
    ],
)
def test_a_control_may_lose_only_what_it_tolerates(symptom, played, ending):
    defect = replace(DEFECT, symptom=symptom, control=replace(ON_FIXED, tolerates=("taken-over", "another")))
    assert ending_of_control(defect, played) is ending


class Campaign:
    """Calls the command for a table of defects. Runs end as `outcomes` says for their version."""

    def __init__(self, monkeypatch, out):
        self.table = [DEFECT]
        self.outcomes = {}
        self.started = []
        self._out = out
        monkeypatch.setattr(defects, "defects_by_system", lambda: {"rocketmq": self.table})
        monkeypatch.setattr(PreparedRun, "fetch", lambda _: None)
        monkeypatch.setattr(PreparedRun, "demand", Demand())
        monkeypatch.setattr(PreparedRun, "plan", property(self._plan))
        monkeypatch.setattr(LocalExecutor, "_carry_out", lambda _, played, *__: played)

    def _plan(self, prepared):
        kind = "controls" if "--version" in prepared.arguments else "tries"
        self.started.append((kind, prepared.has_timer_slack))
        played = self.outcomes[kind].pop(0)
        if isinstance(played, BaseException):
            raise played
        return played

    def call(self, *options, tries=(), controls=(), main=command.main):
        """Return the exit code, after exactly these runs."""
        self.outcomes = {"tries": [*tries], "controls": [*controls]}
        arguments = ["--jobs", "2", "--out", str(self._out), *options]
        self.result = CliRunner().invoke(main, arguments, catch_exceptions=False)
        assert self.outcomes == {"tries": [], "controls": []}, self.result.output
        return self.result.exit_code


@pytest.fixture
def campaign(monkeypatch, tmp_path):
    return Campaign(monkeypatch, tmp_path)


@pytest.mark.parametrize(
    ("tries", "controls", "code"),
    [
        ([LOST], [VALID], 0),
        ([VALID, VALID, LOST], [VALID, VALID, VALID], 0),
        ([UNKNOWN, LOST], [UNKNOWN, VALID], 0),
        ([VALID, VALID, VALID], [], 1),
        ([LOST], [LOST], 1),
        ([VALID, LOST], [VALID, LOST], 1),
        ([VALID, UNKNOWN, VALID, UNKNOWN], [], 3),
        ([NOT_RUN, PlanError("no such release")], [], 3),
        ([LOST], [UNKNOWN, UNKNOWN], 3),
        ([LOST], [NOT_RUN, NOT_RUN], 3),
        ([LOST], [KeyboardInterrupt()], 3),
    ],
)
def test_the_exit_code_follows_from_the_runs_and_no_run_is_needless(campaign, tries, controls, code):
    assert campaign.call(tries=tries, controls=controls) == code


def test_a_defect_without_a_control_holds_once_it_has_shown(campaign):
    campaign.table = [replace(DEFECT, control=None)]
    assert campaign.call(tries=[LOST]) == 0
    assert "mine: holds (shown in 1 of 1 run; no control)" in campaign.result.output


def test_only_the_first_try_has_timer_slack_and_a_control_has_the_timers_of_the_run_that_showed(campaign):
    campaign.call(tries=[LOST], controls=[VALID])
    campaign.call(tries=[VALID, LOST], controls=[VALID, VALID])
    assert [has_slack for _, has_slack in campaign.started] == [True, True, True, False, False, False]


def test_defects_share_the_runs_of_an_equal_control(campaign):
    control = Control(ControlKind.PROCEDURE, run=f"{PLAN} --version 5.5.1")
    campaign.table = [DEFECT, replace(DEFECT, id="other", run=f"{PLAN} --rate 77", control=control)]
    assert campaign.call(tries=[LOST, LOST], controls=[VALID]) == 0


def test_a_later_call_runs_only_what_is_undecided_or_has_changed(campaign):
    assert campaign.call(tries=[NOT_RUN, LOST], controls=[UNKNOWN, UNKNOWN]) == 3
    assert campaign.call(controls=[LOST]) == 1
    assert campaign.call() == 1
    campaign.table = [replace(DEFECT, control=replace(ON_FIXED, options="--version 5.5.0"))]
    assert campaign.call("--only", "mine", controls=[VALID]) == 0
    assert campaign.call() == 0
    assert campaign.call(tries=[VALID] * 3) == 1  # the whole table had held, so this call has started over


def test_runs_of_other_code_are_neither_used_nor_dropped_unasked(campaign, monkeypatch):
    assert campaign.call(tries=[LOST], controls=[UNKNOWN, UNKNOWN]) == 3
    monkeypatch.setattr(result_file, "code_digest", lambda: "changed")
    assert campaign.call() == 2
    assert campaign.call("--keep", controls=[UNKNOWN, UNKNOWN]) == 3
    assert campaign.call("--keep", controls=[LOST]) == 1
    assert campaign.call("--fresh", tries=[LOST], controls=[VALID]) == 0


def test_only_selects_by_id_pattern_or_system_and_list_runs_nothing(campaign):
    campaign.table = [DEFECT, replace(DEFECT, id="other", control=None)]
    for pattern, ids in (("mine", ["mine"]), ("oth*", ["other"]), ("rocketmq", ["mine", "other"])):
        assert [defect.id for defect in defects.selected_defects([pattern])] == ids
    assert campaign.call("--only", "mien") == 2
    assert campaign.call("--list") == 0
    assert f"control (release): lab run {PLAN} --version 5.5.1" in campaign.result.output


def test_a_fingerprint_is_that_of_the_plan_and_its_release():
    same, seeded, other = (f"{PLAN} {options}" for options in ("--version 5.3.3", "--seed 8", "--version 5.5.1"))
    first, *others = (prepared_run(arguments, saves_cpu=False).fingerprint for arguments in (PLAN, same, seeded, other))
    assert [fingerprint == first for fingerprint in others] == [True, False, False]


@pytest.mark.slow
def test_a_plan_that_is_refused_is_a_run_that_cannot_start():
    with pytest.raises(PlanError, match="no-such-plan"):
        _ = prepared_run("no-such-plan", saves_cpu=True).plan


UNPROVEN_LOSS = replace(LOST, records=(Check(CheckCode.FAULTS_PROVEN, "unknown"), *LOST.records))


@pytest.fixture
def check_build(campaign, tmp_path):
    """Calls `lab defects`, and returns its exit code and the problems in its JUnit XML."""

    def call(*options, tries):
        code = campaign.call("--to", str(tmp_path), *options, tries=tries, main=lab.commands["defects"])
        parts = ElementTree.parse(tmp_path / "junit.xml").findall(".//testcase/*")
        return code, [part.tag for part in parts if part.tag != "system-out"]

    return call


@pytest.mark.parametrize(
    ("options", "tries", "code", "problems"),
    [
        ([], [VALID, VALID, LOST], 1, ["failure"]),
        ([], [VALID, UNKNOWN, VALID, VALID], 0, []),
        ([], [VALID, VALID, UNKNOWN, NOT_RUN], 3, ["error"]),
        ([], [UNPROVEN_LOSS, UNPROVEN_LOSS], 3, ["error"]),
        ([], [VALID, KeyboardInterrupt()], 3, ["error"]),
        (["--accept", "mine"], [LOST], 3, ["error"]),  # any bug has that symptom
        ([], [VALID, outcome("invalid", REPEATING), VALID], 3, ["error"]),
        (["--accept", "mine"], [UNKNOWN, UNKNOWN], 3, ["error"]),
    ],
)
def test_a_build_passes_only_after_all_tries_or_with_an_accepted_defect(check_build, options, tries, code, problems):
    assert check_build("--version", "5.5.1", *options, tries=tries) == (code, problems)


def test_accepting_a_defect_covers_its_other_plans_and_no_other_defect(campaign, check_build):
    campaign.table = [BY_CAUSE, replace(BY_CAUSE, id="same", same_as="mine"), replace(BY_CAUSE, id="other")]
    assert check_build("--accept", "mine", tries=[losing("taken-over")]) == (1, ["skipped", "skipped", "failure"])


@pytest.mark.parametrize(
    ("defect", "played", "code"),
    [
        (NAMED, losing("known-defect", known_losses=("mine",)), 0),
        (NAMED, losing("unknown", known_losses=("mine",), unexplained_checks=("acknowledged-survive",)), 1),
        (NAMED, losing("known-defect", known_losses=("mine", "another")), 1),
        (BY_CAUSE, losing("taken-over", "unknown"), 3),
        (replace(DEFECT, symptom=Symptom("delivery")), outcome("invalid", REPEATING), 0),
        (replace(DEFECT, symptom=Symptom("delivery")), outcome("invalid", REPEATING, CRASHED), 3),
        (replace(DEFECT, symptom=STALL), outcome("invalid", ABOVE_BOUND, other_failures={"rto-exceeded": ()}), 0),
        (replace(DEFECT, symptom=STALL), outcome("invalid", ABOVE_BOUND, other_failures={"never-recovered": ()}), 3),
    ],
)
def test_an_accepted_defect_hides_no_other_violation(campaign, check_build, defect, played, code):
    campaign.table = [defect]
    assert check_build("--accept", "mine", tries=[played])[0] == code


def test_a_build_is_never_judged_by_the_runs_of_an_earlier_call(check_build):
    assert check_build(tries=[VALID] * 3) == (0, [])
    assert check_build(tries=[LOST]) == (1, ["failure"])


def test_the_number_of_a_release_rules_out_defects_and_that_of_a_path_does_not(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    server = tmp_path / "nats-server"
    server.write_text("#!/bin/sh\necho nats-server: v2.15.4-dev\n")
    server.chmod(0o755)
    (fixed,) = defects.selected_defects(["nats-hidden-stream"])
    assert fixed in selection_of("nats", "2.15.4", (), ()).ruled_out
    assert fixed in selection_of(None, "2.15.4", [fixed.id], ()).defects
    assert fixed in selection_of("nats", str(server), (), ()).defects


@pytest.mark.parametrize(
    ("system", "version", "only", "accept", "message"),
    [
        (None, "2.12.1", [], [], "add --system"),
        ("nats", "", [], [], "write a release"),
        ("nats", "./missing", [], [], "no file or folder"),
        ("nats", "2.15.4", ["nats-kills*"], [], "outside the ranges"),
        ("nats", None, ["full-disk"], [], "--only full-disk"),
        ("nats", None, [], ["typo"], "--accept typo"),
        ("python", None, [], [], "knows defects only of"),
    ],
)
def test_options_that_would_not_test_the_build_are_refused(system, version, only, accept, message):
    with pytest.raises(PlanError, match=message):
        selection_of(system, version, only, accept)


@pytest.mark.slow
def test_the_build_takes_the_place_of_the_defective_release_in_every_plan():
    for defect in defects.selected_defects(()):
        prepared = run_on_build(defect, Build("9.9.9"))
        tables, _ = _tables_of(prepared.arguments, prepared.replacement)
        upgrades = [fault["kind"] for fault in tables.get("fault", ()) if "version=" in fault["kind"]]
        expected = ["9.0.3", "roll,version=9.9.9", "roll,version=9.0.3"] if upgrades else ["9.9.9"]
        assert [tables["cluster"]["version"], *upgrades] == expected, defect.id
