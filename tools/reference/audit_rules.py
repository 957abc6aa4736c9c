"""Generates the manual's tables of the rules of `lab audit`."""

from collections.abc import Iterator
from typing import Any, Final

from lab.advice.audit.catalogue import catalogue
from lab.advice.findings.rule import Rule
from tools.reference import client_libraries
from tools.reference.table import Table, code

_HEAD: Final = ("id", "finds", "severity", "in place of")


def tables() -> Iterator[Table]:
    """Yield one table for each part of the catalogue. Only one whose rules replace others has the last column.
    Those of the client libraries follow."""
    for title, rules in catalogue().items():
        head = _HEAD if any(rule.replaces for rule in rules) else _HEAD[:-1]
        rows = [(code(rule.id), rule.finds, _severity(rule), code(rule.replaces)) for rule in rules]
        yield Table(title, head, [row[: len(head)] for row in rows])
    yield from client_libraries.tables()


def _severity(rule: Rule[Any]) -> str:
    return "; ".join(filter(None, (rule.level, rule.milder)))
