"""The tables of the rules by which a run is judged and of the keys of its JSON, from the docstrings of the checkers."""

from collections.abc import Iterator
from types import ModuleType

from checkers.drain_rules import DrainRule
from checkers.excuses import ExcuseKind
from checkers.facts import idle_time, outages
from checkers.facts.crash_outcomes import Excuse
from checkers.facts.drain import RULES
from checkers.risk import RiskGap
from checkers.summary import Summary
from lab.reference.source_code import attribute_docstrings, docstring_items, value_meanings
from lab.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield the tables in the order in which the chapter on results refers to them."""
    drain_rules = [
        (rule, meaning, "yes" if rule in RULES else "") for rule, meaning in value_meanings(DrainRule).items()
    ]
    yield Table("Rules of the drain", ("rule", "demands", "needed to prove a loss"), drain_rules)
    gaps = [(code(gap), meaning) for gap, meaning in value_meanings(RiskGap).items()]
    yield Table("Faults without a risk", ("`no_risk` of the fault in `verdict.json`", "why nothing was at risk"), gaps)
    yield _numbered_rules("Downtime", outages)
    yield _numbered_rules("Idle time", idle_time)
    kinds = [(code(kind), meaning) for kind, meaning in value_meanings(ExcuseKind).items()]
    yield Table("Excuses", ("`kind` in `excuses` of `verdict.json`", "what it allows, and on which evidence"), kinds)
    excuses = [(meaning,) for meaning in value_meanings(Excuse).values()]
    yield Table("Excused damage after a crash", ("it is no finding in these cases",), excuses)
    keys = [(code(key), meaning) for key, meaning in attribute_docstrings(Summary).items()]
    yield Table("Keys of the JSON", ("key; null or absent where it does not apply", "content"), keys)


def _numbered_rules(title: str, module: ModuleType) -> Table:
    """Return a table of the rules that the docstring of a module lists."""
    rules = [(str(number), rule) for number, rule in enumerate(docstring_items(module), 1)]
    return Table(title, ("number", "rule"), rules)
