"""Generates the manual's tables of the rules of a run's verdict and of its JSON keys, from the checkers' docstrings."""

from collections.abc import Iterator

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import RULES
from checkers.results.exemptions import ExemptionKind
from checkers.results.fault_course import CourseKind, FaultCourse
from checkers.results.risk import RiskGap
from checkers.results.summary import Summary
from tools.reference.source_code import attribute_docstrings, value_meanings
from tools.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield the tables of the rules, and then those of the keys."""
    drain_rules = [
        (rule, meaning, "yes" if rule in RULES else "") for rule, meaning in value_meanings(DrainRule).items()
    ]
    yield Table("Rules of the drain", ("rule", "demands", "needed to prove a loss"), drain_rules)
    gaps = [(code(gap), meaning) for gap, meaning in value_meanings(RiskGap).items()]
    yield Table("Faults without a risk", ("`no_risk` of the fault in `verdict.json`", "why nothing was at risk"), gaps)
    kinds = [(code(kind), _first_sentence(meaning)) for kind, meaning in value_meanings(ExemptionKind).items()]
    allows = "what it may allow; [the code](../../checkers/results/exemptions.py) states the evidence that it needs"
    yield Table("Excuses", ("`kind` in `excuses` of `verdict.json`", allows), kinds)
    keys = [(code(key), meaning) for key, meaning in attribute_docstrings(Summary).items()]
    yield Table("Keys of the JSON", ("key; null or absent where it does not apply", "content"), keys)
    keys = [(code(key), meaning) for key, meaning in attribute_docstrings(FaultCourse).items()]
    yield Table(
        "The course of a fault", ("key in the `course` of each of the `faults` in `verdict.json`", "content"), keys
    )
    kinds = [(code(kind), meaning) for kind, meaning in value_meanings(CourseKind).items()]
    yield Table("Kinds of a course", ("`kind`", "meaning"), kinds)


def _first_sentence(text: str) -> str:
    return text.partition(". ")[0].removesuffix(".") + "."
