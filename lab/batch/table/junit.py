"""Writes a result of many runs as JUnit XML, which `lab ci` and `lab defects` give to a pipeline."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final
from xml.etree import ElementTree

from checkers.text.escaping import visible
from lab.batch.table.result import BatchResult, CellResult
from lab.plan.judge_table import expectation_text
from lab.stages.results.expectation import State, is_expected, unmet_text
from lab.stages.results.footnotes import Footnotes, footnotes_of

JUNIT: Final = "junit.xml"
_INVALID_XML_CHARACTERS: Final = re.compile("[\ufffe\uffff]")
_ELEMENT_OF_STATE: Final[Mapping[State | None, str]] = {
    State.OTHERWISE: "failure",
    State.OPEN: "error",
    State.REFUSED: "error",
    State.DECIDED: "skipped",
    State.NOT_TRIED: "skipped",
}


def render_junit(result: BatchResult, class_name: str, about: Mapping[str, Mapping[str, str]] | None = None) -> bytes:
    """Return one test suite with a case for each cell. A wrong verdict is a failure, and an unknown or missing one an
    error. `about` has further attributes of the cases, by the rows of their cells."""
    counts = Counter(_ELEMENT_OF_STATE.get(cell.state) for cell in result.cells)
    cases = [_testcase(cell, {"classname": class_name, **(about or {}).get(cell.row, {})}) for cell in result.cells]
    root = ElementTree.Element("testsuites")
    suite = ElementTree.SubElement(root, "testsuite", name="brokerlab")
    if times := [float(time) for case in cases if (time := case.get("time"))]:
        suite.set("time", f"{sum(times):.1f}")
    suite.set("tests", str(len(cases)))
    for attribute, element in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(attribute, str(counts[element]))
    suite.extend(cases)
    ElementTree.indent(root)
    text: bytes = ElementTree.tostring(root, encoding="utf-8", xml_declaration=True)
    return text + b"\n"


def failure_text(cell: CellResult) -> str:
    """Return a sentence on why a cell is not as expected."""
    if not cell.expected:
        return cell.finding
    outcome = cell.worst.outcome
    expected = expectation_text(cell.expected) + unmet_text(outcome, cell.expected)
    return visible(f"{cell.rate}, expected {expected}: {outcome.reason}")


def _testcase(cell: CellResult, attributes: Mapping[str, str]) -> ElementTree.Element:
    element = ElementTree.Element("testcase", {key: _xml_text(text) for key, text in attributes.items()})
    element.set("name", _xml_text(cell.label))
    footnotes = footnotes_of((cell.label, outcome) for outcome in cell.outcomes)
    if tag := _ELEMENT_OF_STATE.get(cell.state):
        problem = ElementTree.SubElement(element, tag, message=_xml_text(failure_text(cell)))
        problem.text = _xml_text("\n".join(filter(None, _details(cell))))
        footnotes = Footnotes(remarks=footnotes.remarks)
    # Jenkins and GitLab show a file that is named in this form, so users' text must not have it.
    lines = [line.replace("[[ATTACHMENT", "[[ ATTACHMENT") for line in footnotes.lines()]
    if output := [*[f"[[ATTACHMENT|{cell.report}]]"] * bool(cell.report), *lines]:
        ElementTree.SubElement(element, "system-out").text = _xml_text("\n".join(output))
    return element


def _details(cell: CellResult) -> Iterator[str]:
    """Yield the outcome of every run, with reasons and advice unless it is the expected one."""
    yield from (failure_text(cell), cell.text, cell.report and f"report: {cell.report}")
    for number, outcome in enumerate(cell.outcomes, 1):
        yield f"run {number}: {outcome.verdict} {outcome.folder or outcome.reason}"
        if outcome.ran and not is_expected(outcome, cell.expected or "valid"):
            yield from (f"  {sentence}" for sentence in (*outcome.why, *outcome.edits, *outcome.advice))


def _xml_text(text: str) -> str:
    """Return the text without characters that XML does not allow."""
    return _INVALID_XML_CHARACTERS.sub("", "\n".join(visible(line) for line in text.split("\n")))
