"""A summary of runs says each warning once, and why each run was not valid."""

from pathlib import Path
from xml.etree import ElementTree

import pytest

from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind, shared_warnings
from lab.batch import ci
from lab.batch.table.documents import render_markdown, render_page, render_screen
from lab.batch.table.junit import render_junit
from lab.plan.plan import Judge, Plan
from lab.stages.results.footnotes import footnotes_of
from lab.stages.results.outcome import Check, Outcome
from tests.batch_results import cell, comparison, page_text

SYSTEM = ResultWarning(WarningKind.SYSTEM, "Tested on toy 1")
IGNORED = ResultWarning(WarningKind.CAVEAT, "<b>x</b> was ignored")
SOUND = Outcome(verdict="valid", passed=True, remarks=(SYSTEM, IGNORED))
LOSING = Outcome(
    verdict="invalid",
    lost=5,
    why=("5 are lost.", "Something else.", "No slave had them."),
    sentences=(Sentence(SentenceKind.LOSS, "No slave had them."),),
    remarks=(SYSTEM,),
)
BY_CONFIGURATION = {"sync": SOUND, "async": LOSING}


def suite():
    cells = (cell(run, row=row, column=name) for row in ("kill", "cut") for name, run in BY_CONFIGURATION.items())
    return comparison(*cells, axis="scenario")


def pipeline():
    plans = ((Plan(name=name, judge=Judge(expect=run.verdict)), [run] * 2) for name, run in BY_CONFIGURATION.items())
    return ci.pipeline_result([ci.plan_result(*each) for each in plans])


@pytest.mark.parametrize(
    ("render", "is_markup"),
    [
        (lambda: render_screen(suite(), None), False),
        (lambda: render_markdown(suite(), Path()), True),
        (lambda: render_page(suite(), Path("p")).decode(), True),
        (lambda: render_markdown(pipeline(), Path()), True),
    ],
    ids=["screen-without-page", "markdown", "page", "ci"],
)
def test_a_summary_has_each_remark_once_and_the_causes(render, is_markup):
    text = render()
    assert (text.count(SYSTEM.text), text.count("was ignored")) == (1, 1)
    assert "No slave had them" in text
    assert ("<b>x" in text) is not is_markup


def test_a_passed_case_of_junit_has_its_own_remarks():
    outputs = [case.findtext("system-out") for case in ElementTree.fromstring(render_junit(pipeline(), ""))[0]]
    assert [(SYSTEM.text in text, IGNORED.text in text) for text in outputs] == [(True, True), (True, False)]


def test_a_remark_on_a_whole_column_names_the_column():
    assert "was ignored (sync)" in page_text(render_page(suite(), Path("p")).decode())


def test_remarks_that_differ_only_in_their_numbers_are_one():
    short, long = (
        ResultWarning(WarningKind.MACHINE, f"paused for {s} s", (Figure.DOWNTIME,), "paused") for s in (1, 9)
    )
    (shared,) = shared_warnings([("a", [short]), ("b", []), ("c", [long])])
    assert (shared.remark, shared.labels) == (
        ResultWarning(WarningKind.MACHINE, "paused", (Figure.DOWNTIME,)),
        ("a", "c"),
    )


def test_without_a_loss_the_cause_names_the_checks():
    failed = Outcome(verdict="invalid", why=("One check fails.",), records=(Check("C1", True), Check("own.py", False)))
    undecided = Outcome(verdict="unknown", why=("It proves nothing.",), undecided_checks=("faults-proven",))
    first, second = footnotes_of([("a", failed), ("b", SOUND), ("c", undecided), ("d", Outcome())]).causes
    assert ("own.py" in first, "acknowledged-survive" in first, "faults-proven" in second) == (True, False, True)


def test_the_screen_leaves_most_remarks_to_the_page():
    result = comparison(cell(Outcome("valid", remarks=tuple(ResultWarning(kind, f"<{kind}>") for kind in WarningKind))))
    screen, page = render_screen(result, Path("p")), page_text(render_page(result, Path("p")).decode())
    assert [kind for kind in WarningKind if f"<{kind}>" in screen] == [
        "system",
        "simulated",
        "planted-flaws",
        "machine",
    ]
    assert all(f"<{kind}>" in page for kind in WarningKind)


def test_no_line_of_a_summary_is_a_workflow_command():
    text = render_screen(comparison(cell(Outcome("invalid", why=("::error::x " * 30,)), value="::error::x")), None)
    assert not any(line.lstrip().startswith("::") for line in text.splitlines())
