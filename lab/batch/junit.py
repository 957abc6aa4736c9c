"""JUnit XML, in which `lab ci` and `lab defects` give their results to a pipeline."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from checkers.text.escaping import visible

JUNIT: Final = "junit.xml"
_INVALID_XML_CHARACTERS: Final = re.compile("[\ufffe\uffff]")


class Problem(StrEnum):
    """Why a test case has not passed. The value is the name of its XML element."""

    FAILURE = "failure"
    ERROR = "error"
    SKIPPED = "skipped"


@dataclass(frozen=True, slots=True)
class Case:
    """One test case. Its message and details are written only if it has a problem, its output always."""

    class_name: str
    name: str
    problem: Problem | None
    message: str
    details: str = ""
    file: str = ""
    seconds: float | None = None
    attachment: Path | None = None
    output: str = ""


def render_junit(cases: Sequence[Case]) -> bytes:
    """Return a document with one test suite of these cases."""
    counts = Counter(case.problem for case in cases)
    root = ElementTree.Element("testsuites")
    suite = ElementTree.SubElement(root, "testsuite", name="brokerlab")
    if times := [case.seconds for case in cases if case.seconds is not None]:
        suite.set("time", f"{sum(times):.1f}")
    suite.set("tests", str(len(cases)))
    suite.set("failures", str(counts[Problem.FAILURE]))
    suite.set("errors", str(counts[Problem.ERROR]))
    suite.set("skipped", str(counts[Problem.SKIPPED]))
    suite.extend([_testcase_element(case) for case in cases])
    ElementTree.indent(root)
    text: bytes = ElementTree.tostring(root, encoding="utf-8", xml_declaration=True)
    return text + b"\n"


def _testcase_element(case: Case) -> ElementTree.Element:
    """Return the JUnit <testcase> element for a case, with its problem and its attachment if it has them."""
    element = ElementTree.Element("testcase", classname=case.class_name, name=_xml_text(case.name))
    if case.file:
        element.set("file", _xml_text(case.file))
    if case.seconds is not None:
        element.set("time", f"{case.seconds:.1f}")
    if case.problem is not None:
        problem = ElementTree.SubElement(element, case.problem.value, message=_xml_text(case.message))
        problem.text = _xml_text(case.details)
    # Jenkins and GitLab show a file that is named in this form, so users' text must not have it.
    attachment = "" if case.attachment is None else f"[[ATTACHMENT|{case.attachment}]]"
    if output := "\n".join(filter(None, (attachment, case.output.replace("[[ATTACHMENT", "[[ ATTACHMENT")))):
        ElementTree.SubElement(element, "system-out").text = _xml_text(output)
    return element


def _xml_text(text: str) -> str:
    """Return the text without characters that XML does not allow."""
    return _INVALID_XML_CHARACTERS.sub("", "\n".join(visible(line) for line in text.split("\n")))
