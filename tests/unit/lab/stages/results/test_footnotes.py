"""A summary of runs says each warning once, and why each run was not valid."""

from xml.etree import ElementTree

import pytest

from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind, shared_warnings
from lab.batch import ci
from lab.batch.partitions.figures import figures_of
from lab.batch.partitions.matrix import Matrix
from lab.batch.partitions.page import write_files
from lab.batch.partitions.screen import render_matrix
from lab.batch.suite_cells import Cell, CellRun
from lab.batch.suite_table import build_table
from lab.cli.batches.suite_run import render_result
from lab.plan.plan import Judge, Plan
from lab.stages.results.footnotes import Footnotes, footnotes_of
from lab.stages.results.last_screen import ROWS, render_summary
from lab.stages.results.outcome import Check, Outcome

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
    cells = [Cell(row, "", column, None, 1, 10) for row in ("kill", "cut") for column in BY_CONFIGURATION]

    def runs_of(cell):
        outcome = BY_CONFIGURATION[cell.configuration]
        return [CellRun(scenario=cell.scenario, configuration=cell.configuration, seed=1, rate=10, outcome=outcome)]

    return build_table(cells, runs_of, lambda cell, run: ["lab"])


def matrix():
    table = suite()
    return Matrix(table, {cell.cell.key: figures_of([cell.outcome]) for cell in table.cells})


def matrix_file(path):
    write_files(matrix(), path.with_suffix(".html"), "title", "lab")
    return path.read_text()


def pipeline():
    return [
        ci.Result(Plan(name=name, judge=Judge(expect=outcome.verdict)), "plan.toml", [outcome] * 2, 1.0)
        for name, outcome in BY_CONFIGURATION.items()
    ]


@pytest.mark.parametrize(
    ("render", "is_markup"),
    [
        (lambda folder: render_result(suite(), folder), False),
        (lambda folder: render_matrix(matrix(), folder), False),
        (lambda folder: matrix_file(folder / "matrix.md"), True),
        (lambda folder: matrix_file(folder / "matrix.html"), True),
        (lambda folder: ci.summary(pipeline()), True),
    ],
    ids=["suite", "matrix", "matrix-markdown", "matrix-page", "ci-markdown"],
)
def test_a_summary_has_each_remark_once_and_the_causes(tmp_path, render, is_markup):
    text = render(tmp_path)
    assert (text.count(SYSTEM.text), text.count("was ignored")) == (1, 1)
    assert "No slave had them" in text
    assert ("<b>x" in text) is not is_markup


def test_a_passed_case_of_junit_has_its_own_remarks():
    outputs = [case.findtext("system-out") for case in ElementTree.fromstring(ci.junit(pipeline()))[0]]
    assert [(SYSTEM.text in text, IGNORED.text in text) for text in outputs] == [(True, True), (True, False)]


def test_a_remark_on_a_whole_column_names_the_column():
    everywhere, of_column = suite().footnotes.remarks
    assert (everywhere.concerns_all, of_column.concerns_all, of_column.labels) == (True, False, ("sync",))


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


def test_remarks_never_push_the_table_off_the_last_screen():
    warnings = [ResultWarning(kind, f"{kind}-{number}") for kind in WarningKind for number in range(3)]
    table = [f"row {number}" for number in range(15)]
    text = render_summary(table, Footnotes(("cause",), shared_warnings([("a", warnings)])), ["conclusion"])
    last_screen = text.splitlines()[-ROWS:]
    assert (last_screen[:15], last_screen[-1]) == (table, "conclusion")
    assert all(warning.text in text for warning in warnings)
    assert [f"{kind}-0" in str(last_screen) for kind in (WarningKind.SYSTEM, WarningKind.PLANTED_FLAWS)] == [
        False,
        True,
    ]


def test_no_line_of_a_summary_is_a_workflow_command():
    text = render_summary(["row"], Footnotes(("::error::x " * 30,)), [])
    assert not any(line.lstrip().startswith("::") for line in text.splitlines())
