"""Plans in a pipeline: what is green, and that users' text stays text in every format that takes it."""

import io
import json
from pathlib import Path
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

from checkers.results.result_warnings import ResultWarning, WarningKind
from checkers.results.summary import Cause
from lab.batch import repeated_runs
from lab.batch.ci import annotation, pipeline_result, plan_result, run_ci
from lab.batch.executors import LocalExecutor
from lab.batch.repeated_runs import replay
from lab.batch.table.documents import render_markdown, render_screen
from lab.batch.table.junit import failure_text, render_junit
from lab.cli import suite_commands
from lab.errors import ExitCode, PlanError
from lab.plan.plan import Judge, Plan
from lab.show import Plain, Silent
from lab.stages.results.expectation import worst_verdict_code
from lab.stages.results.outcome import Outcome
from tests.batch_results import flat, markdown_table


def ended(word):
    if word not in ("valid", "invalid", "unknown"):
        return Outcome(why=(word,))
    return Outcome(verdict=word, why=(f"{word} <b>|\x07",), folder="run")


def result(*words, expect="", name="kill"):
    plan = Plan(name=name, judge=Judge(expect=expect))
    return plan_result(plan, [ended(word) for word in words])


def junit(cells):
    return render_junit(pipeline_result(cells), "brokerlab")


@pytest.mark.parametrize(
    ("words", "expect", "passed", "tag"),
    [
        (["valid", "valid"], "", True, None),
        (["invalid"], "invalid", True, None),
        (["valid", "invalid", "valid"], "", False, "failure"),
        (["valid"], "invalid", False, "failure"),
        (["unknown"], "", False, "error"),
        (["unknown"], "unknown", False, "error"),
        (["no namespaces"], "", False, "error"),
    ],
)
def test_only_what_is_expected_and_known_is_green(words, expect, passed, tag):
    one = result(*words, expect=expect)
    suite = ElementTree.fromstring(junit([one]))[0]
    assert one.is_settled is passed
    assert [child.tag for child in suite[0] if child.tag != "system-out"] == ([] if passed else [tag])
    assert (suite.get("failures"), suite.get("errors")) == (str(int(tag == "failure")), str(int(tag == "error")))


def test_a_plan_that_fails_sometimes_is_told_as_a_rate():
    assert result(*["valid"] * 17, *["invalid"] * 3).rate == "invalid 3 of 20, valid 17 of 20"
    assert failure_text(result("valid", "invalid")).startswith("invalid 1 of 2, valid 1 of 2, expected valid: ")


def test_summary_and_junit_have_figures_cause_advice_and_report_of_a_failed_plan(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    Path("run").mkdir()
    Path("run/report.html").write_text("the report")
    lost = Outcome("invalid", acknowledged=1200, lost=5, rto_s=(3.2, 3.2), why=("5 are lost.", "No slave had them."),
                   advice=("lab run x",), folder="run", report="run/report.html")  # fmt: skip
    outcomes = iter([ended("valid"), lost, ended("valid")])
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: next(outcomes))
    plans = [(Path("kill.toml"), Plan(name="kill"))]
    assert "reports/" not in run_ci(plans, 3, tmp_path, Path("lab-ci"), Silent(), io.StringIO(), {})[1]
    summary = Path("lab-ci/summary.md").read_text()
    assert dict(zip(*markdown_table(summary), strict=True)) == {
        "plan": "kill",
        "verdict": "invalid 1 of 3, valid 2 of 3",
        "result": "failed: expected valid",
        "messages": "1,200",
        "lost messages": "5",
        "longest downtime, s": "3.2",
        "report": "reports/kill.html",
    }
    assert "[kill](./reports/kill.html): 5 are lost. No slave had them.\n\n* Try `lab run x`" in summary
    case = ElementTree.parse("lab-ci/junit.xml").getroot()[0][0]
    assert "report: lab-ci/reports/kill.html" in case.find("failure").text
    assert case.find("system-out").text == "[[ATTACHMENT|lab-ci/reports/kill.html]]"


def test_the_summary_has_the_own_cause_and_remark_of_plans_that_failed_alike():
    def too_slow(name):
        remarks = (ResultWarning(WarningKind.CAVEAT, f"Of {name}."),)
        outcome = Outcome("invalid", why=(f"{name} was slow.",), other_failures={"lost": ("rto",)}, remarks=remarks)
        return plan_result(Plan(name=name), [outcome])

    summary = render_markdown(pipeline_result([too_slow("a"), too_slow("b")]), Path())
    assert [text for text in ("a was slow.", "b was slow.", "Of b. (b)") if text not in summary] == []


def test_the_json_of_a_replay_names_the_run_that_a_remark_concerns(monkeypatch, tmp_path):
    outcomes = iter([Outcome("valid"), Outcome("valid", remarks=(ResultWarning(WarningKind.MACHINE, "Stalled."),))])
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: next(outcomes))
    (remark,) = json.loads(replay(Plan(), 2, tmp_path, Silent(), as_json=True)[1])["typed_remarks"]
    assert (remark["labels"], remark["concerns_all"]) == (["run 2"], False)


def test_the_screen_says_why_a_plan_with_its_expected_loss_has_failed():
    lost = Outcome("invalid", lost=5, causes=(Cause("unknown", "lost", 5),), other_failures={"lost": ()})
    screen = render_screen(pipeline_result([plan_result(Plan(name="kill", judge=Judge(expect="lost")), [lost])]), None)
    assert "kill has the expected harm, but no fault explains 5 of the lost messages." in flat(screen)


def test_text_of_users_stays_text():
    """In a table of Markdown, in a workflow command, in XML."""
    one = result("invalid", name="a|b")
    row = render_markdown(pipeline_result([one]), Path())
    assert "a\\|b" in row
    assert "&lt;b>\\|\\\\u0007" in row
    assert annotation(one, "plans/kill,1.toml").startswith(
        "::error file=plans/kill%2C1.toml,title=brokerlab%3A a|b::invalid, expected valid"
    )
    assert "\\u0007" in ElementTree.fromstring(junit([one])).find(".//failure").text


def test_no_text_of_users_becomes_a_command_of_the_pipeline_or_breaks_its_files(monkeypatch, tmp_path):
    """GitHub takes every line that begins with two colons for a command, whoever printed it."""
    read = (Path("one\x07.toml"), Plan(name="one"))
    forged = "no room\r\n::add-mask::x\n##[error]y"
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: ended(forged))
    out = io.StringIO()
    err = io.StringIO()
    code, text = run_ci([read], 2, tmp_path, tmp_path, Plain(err), out, {"GITHUB_ACTIONS": "true"})
    assert code is ExitCode.SETUP_FAILED
    assert out.getvalue().count("\n") == 1
    assert "%0A::add-mask::x%0A" in out.getvalue()
    lines = [*text.splitlines(), *err.getvalue().splitlines()]
    assert not any(line.strip().startswith("::") for line in lines)
    suite = ElementTree.parse(tmp_path / "junit.xml").getroot()[0]
    assert suite[0].get("file").endswith("one\\u0007.toml")
    assert not any(line.startswith(("::", "##[")) for line in (tmp_path / "summary.md").read_text().splitlines())


def test_a_pipeline_gets_its_files_and_its_code(monkeypatch, tmp_path):
    read = (Path("one.toml"), Plan(name="one"))
    page = tmp_path / "page.md"
    words = iter(["valid", "invalid", "valid", "valid"])
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: ended(next(words)))
    to = tmp_path / "to"
    env = {"GITHUB_ACTIONS": "true", "GITHUB_STEP_SUMMARY": str(page)}
    out = io.StringIO()
    code, text = run_ci([read], 2, tmp_path, to, Silent(), out, env)
    assert (code, "failed: expected" in flat(text)) == (ExitCode.INVALID, True)
    assert out.getvalue().startswith("::error file=")
    assert page.read_text() == (to / "summary.md").read_text()
    assert ElementTree.parse(to / "junit.xml").getroot()[0].get("failures") == "1"
    assert run_ci([read], 2, tmp_path, to, Silent(), out, {})[0] is ExitCode.VALID
    with pytest.raises(PlanError, match="two plans are called one"):
        run_ci([read, read], 1, tmp_path, to, Silent(), out, {})


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (["valid", "no room"], ExitCode.SETUP_FAILED),
        (["no room", "unknown"], ExitCode.SETUP_FAILED),
        (["no room", "invalid"], ExitCode.INVALID),
        (["valid", "unknown"], ExitCode.UNKNOWN),
    ],
)
@pytest.mark.parametrize("times", [1, 2])
def test_a_pipeline_can_tell_a_failed_start_from_an_undecided_run(monkeypatch, tmp_path, words, code, times):
    outcomes = map(ended, words)
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: next(outcomes))
    plans = [(Path(f"{name}.toml"), Plan(name=name)) for name in ("one", "two")][: 2 // times]
    assert run_ci(plans, times, tmp_path, tmp_path, Silent(), io.StringIO(), {})[0] is code


def test_a_pipeline_that_is_stopped_shows_what_did_not_run(monkeypatch, tmp_path):
    """The files are published all the same: with the first plan alone they would be green."""
    plans = [(Path(f"{name}.toml"), Plan(name=name)) for name in ("one", "two", "three")]

    def carry_out(_executor, plan, _name):
        if plan.name == "two":
            raise KeyboardInterrupt
        return ended("valid")

    monkeypatch.setattr(LocalExecutor, "_carry_out", carry_out)
    page = tmp_path / "page.md"
    with pytest.raises(KeyboardInterrupt):
        run_ci(plans, 1, tmp_path, tmp_path, Silent(), io.StringIO(), {"GITHUB_STEP_SUMMARY": str(page)})
    suite = ElementTree.parse(tmp_path / "junit.xml").getroot()[0]
    assert [(case.get("name"), len(case)) for case in suite] == [("one", 0), ("two", 1), ("three", 1)]
    assert (suite.get("errors"), "1 of 3 plans are as expected" in page.read_text()) == ("2", True)


def test_a_replay_goes_on_after_a_run_that_the_machine_refused(monkeypatch, tmp_path):
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: Outcome(why=("no room",)))
    code, text = replay(Plan(), 2, tmp_path, Silent(), as_json=False)
    assert (code, "verdict not run" in flat(text), text.count("no room")) == (ExitCode.SETUP_FAILED, True, 1)
    value = json.loads(replay(Plan(), 1, tmp_path, Silent(), as_json=True)[1])
    assert {key: value[key] for key in ("not_valid", "typed_remarks", "times", "rate", "runs")} == {
        "not_valid": [],
        "typed_remarks": [],
        "times": 1,
        "rate": {"not run": 1},
        "runs": [{"verdict": "not run", "seed": None, "folder": None, "refusal": "no room", "other_faults": None}],
    }


@pytest.mark.parametrize(
    ("verdicts", "code"),
    [
        (["valid", "valid"], ExitCode.VALID),
        (["valid", "unknown"], ExitCode.UNKNOWN),
        (["unknown", "invalid", "not run"], ExitCode.INVALID),
        (["valid", "not run"], ExitCode.SETUP_FAILED),
        ([], ExitCode.UNKNOWN),
    ],
)
def test_in_a_batch_invalid_dominates(verdicts, code):
    """A run that the machine refused shows if nothing worse does; of no run nothing is known."""
    assert worst_verdict_code(verdicts) == code


def test_version_and_settings_reach_every_plan_and_an_empty_version_is_refused(tmp_path, monkeypatch):
    started = []

    def run_once(_executor, plan, _name):
        started.append((plan.cluster.version, plan.broker["sync_interval"]))
        return Outcome(verdict="invalid", known_losses=("nats-hidden-stream",))

    monkeypatch.setattr(LocalExecutor, "_carry_out", run_once)
    monkeypatch.setattr(repeated_runs, "render_before_batch", lambda plan: ())
    monkeypatch.setattr(suite_commands, "enter_namespace", lambda: None)
    arguments = ["nats-hidden-stream", "nats-kills", "--offline", "--to", str(tmp_path), "--set", "sync_interval=7s"]
    assert CliRunner().invoke(suite_commands.ci, [*arguments, "--version", ""]).exit_code == 2
    called = CliRunner().invoke(suite_commands.ci, [*arguments, "--version", "2.14.0"], catch_exceptions=False)
    assert started == [("2.14.0", "7s")] * 2
    assert "the server has nats-hidden-stream" in flat(called.output)


@pytest.mark.parametrize(("simulated", "seeds"), [(True, [7, 8, 9]), (False, [7, 7, 7])])
def test_only_simulated_repetitions_get_other_seeds(monkeypatch, tmp_path, simulated, seeds):
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda _, plan, name: Outcome(verdict="valid", seed=plan.seed))
    outcomes = repeated_runs.run_series(Plan(seed=7, simulated=simulated), 3, tmp_path, Silent())
    assert [outcome.seed for outcome in outcomes] == seeds
