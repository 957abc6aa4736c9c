"""Each demand of a plan means the same to every command and function that judges as it does to `lab run`."""

import functools
import inspect
import json
import shlex

import pytest

import brokerlab
from checkers.facts.older_programs import PROGRAM_HANDLING
from checkers.judging.judgement import judge
from lab.apps.programs.plan_demands import unjudged_demand_lines
from lab.cli.main import main
from lab.plan.judge_table import Judge
from lab.stages.checking.options import RunOptions, apply_options
from tests.batch_results import markdown_text
from tests.model.judging_commands import ROWS, Case, recorded_case
from tests.unit.checkers.story import Story

OWN_CHECK = {"add": ["never.py"]}
BOUND = {"bounds": {"rto_s": 0.05}}
COLUMNS = {  # the table [judge], and the verdict of `lab run`
    "own check": (OWN_CHECK, "invalid"),
    "removed check": ({"remove": ["loss-per-fault"]}, "unknown"),
    "bound": (BOUND, "invalid"),
    "expectation": ({**OWN_CHECK, **BOUND, "expect": "rto-exceeded"}, "invalid"),  # the user's check fails, too
    "remark": ({}, "valid"),
}
DOCUMENTED = {
    ("check", "own check"): "unknown",  # the files of a stored run are not executed
    ("checkers.judging.judgement.judge", "own check"): "unknown",
    ("try", "bound"): "unknown",  # a program's output gives only an upper bound of the downtime
    ("brokerlab.cluster", "bound"): "unknown",
    ("shrink", "removed check"): "refused",  # it needs an invalid run
    ("shrink", "remark"): "refused",
    **{("bisect", column): "refused" for column in COLUMNS},  # a simulation has no releases
    **{("defects", column): "refused" for column in COLUMNS},  # it runs only shipped plans
}
WITH_MANY_RUNS = ("shrink",)
JUDGE_NO_PLAN = {
    *("admin", "audit", "audit-log", "clean", "docs", "doctor", "drills", "exec", "export", "faults", "fetch", "heal"),
    *("inject", "logs", "monitor", "new", "open", "promote", "runs", "serve", "status", "try-system", "up"),
    "brokerlab.check",
}

WITH_SCREEN_OF_RUN = ("replay", "check", "check --checker", "report", "report --checker", "scenario", "down")


@pytest.fixture(scope="module")
def case_of(tmp_path_factory):
    @functools.cache
    def recorded(column):
        demands, verdict = COLUMNS[column]
        folder = tmp_path_factory.mktemp("case")
        (check := folder / "never.py").write_text("def check(rows, faults):\n    yield 'this rejects every run'\n")
        case, answer = recorded_case(demands | ({"add": [str(check)]} if "add" in demands else {}), folder)
        assert answer.word == verdict, answer.text
        return case

    return recorded


@pytest.mark.slow
@pytest.mark.parametrize("column", COLUMNS)
@pytest.mark.parametrize(
    "row", [pytest.param(row, marks=[pytest.mark.thorough] * (row in WITH_MANY_RUNS)) for row in ROWS]
)
def test_a_cell_agrees_with_lab_run(row, column, case_of, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    case = case_of(column)
    answer = ROWS[row](case)
    assert answer.word == DOCUMENTED.get((row, column), case.stored["verdict"]), answer.text
    if column == "remark" and answer.word != "refused":
        own_verdict = next(tmp_path.rglob("verdict.json"), None)  # some rows test the model broker
        remarks = (json.loads(own_verdict.read_text()) if own_verdict else case.stored)["remarks"]
        assert remarks
        if row in WITH_SCREEN_OF_RUN:  # its page and `lab show` have the others
            remarks = [one for one in remarks if not one["figures"] and one["kind"] not in ("system", "prolonged")]
        files = (*tmp_path.glob("runs/*-compared-*.html"), *tmp_path.glob("runs/suite.html"), *tmp_path.glob("*/*.md"))
        pages = [markdown_text(page.read_text()) for page in files]
        printed = " ".join(" ".join([answer.text, *pages]).split())  # a table leaves most remarks to its page
        for remark in remarks:
            assert remark["text"] in printed or (remark["general_text"] or remark["text"]) in printed, answer.text


@pytest.mark.slow
@pytest.mark.parametrize("row", ["ci", "scenario"])
@pytest.mark.parametrize(("removed", "word"), [([], "valid"), (["loss-per-fault"], "unknown")])
def test_the_expected_harm_alone_passes_if_all_demands_are_decided(row, removed, word, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    case, of_run = recorded_case({**BOUND, "expect": "rto-exceeded", "remove": removed}, tmp_path)
    assert (of_run.word, ROWS[row](case).word) == ("invalid", word)


@pytest.mark.parametrize(
    "demands",
    [
        {"add": ["replicas-agree"]},
        {"bounds": {"repairs": 0}},
        {"bounds": {"redelivered": 0}},  # no program consumes
        {"gates": {"send_ok": 10_000}},
        {"gates": {"warm_send_ok": 10_000}},
    ],
)
def test_a_demand_that_programs_do_not_show_leaves_their_trial_unknown(demands, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert ROWS["try"](Case(demands, tmp_path, tmp_path)).word == "unknown"


def test_a_gate_on_attempts_is_left_out_for_programs_with_a_remark(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    answer = ROWS["try"](Case({"gates": {"attempts_per_fault": 50}}, tmp_path, tmp_path))
    assert answer.word == "valid"
    assert "The gate attempts_per_fault was left out" in answer.text


@pytest.mark.parametrize(("has_consumers", "kept"), [(True, {"redelivered": 3}), (False, {})])
def test_the_refusal_of_a_trial_has_the_options_that_keep_the_other_demands(has_consumers, kept):
    bounds = {"repairs": 0, "rto_s": 2.5, "redelivered": 3}
    tables = {"judge": {"add": ["no-dirty-reads", "my check.py"], "bounds": bounds}}
    *demands, advice = unjudged_demand_lines(Judge(**tables["judge"]), has_consumers=has_consumers)
    assert len(demands) == 3 - len(kept)
    settings = tuple(word for word in shlex.split(advice) if word.startswith("judge."))
    left = apply_options(tables, RunOptions(settings=settings))["judge"]
    assert left == {"add": ["my check.py"], "bounds": {"rto_s": 2.5, **kept}}
    assert not list(unjudged_demand_lines(Judge(**left | {"add": ()}), has_consumers=has_consumers))


@pytest.mark.parametrize(("bound", "verdict"), [(2, "invalid"), (3, "valid")])
def test_the_bound_on_redeliveries_holds_for_programs(bound, verdict):
    story = Story(bounds={"redelivered": bound}, traits={"from_programs": True})
    story.add("lab", "info", PROGRAM_HANDLING, {"never_handled": 0, "redelivered": 3})
    assert judge(story.events).record("programs-go-on").valid.word == verdict


def test_every_command_and_function_has_a_row_or_judges_no_plan():
    functions = {f"brokerlab.{name}" for name in brokerlab.__all__ if inspect.isfunction(getattr(brokerlab, name))}
    with_row = {row.split()[0] for row in ROWS} | {"brokerlab.assess"}  # which the row of that command calls
    assert {*main.commands, *functions} - with_row == JUDGE_NO_PLAN
