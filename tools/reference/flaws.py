"""Generates the manual's tables of the deliberate bugs, each with the findings by which `make flaws` must detect it."""

from collections.abc import Iterator, Mapping
from enum import StrEnum

from checkers.declarations.check_names import name_of
from lab.load.workloads.flaws import ClientFlaw
from nemesis.flaws import InjectorFlaw
from nodes.flaws import Flaw
from tools.campaigns.flawtable import Row, read_flaws
from tools.reference.source_code import attribute_docstrings
from tools.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield a table for the flaws of the nodes, of the clients and of the nemesis."""
    rows = {row.name: row for row in read_flaws()}
    head = ("flaw", "defect", "detected by")
    yield Table("Nodes: `--flaw`", head, _described(Flaw, rows))
    yield Table("Clients: `--client-flaw`", head, _described(ClientFlaw, rows))
    yield Table(
        "Nemesis: `--lever-flaw`", ("flaw", "detected by"), [(code(flaw), "faults-proven") for flaw in InjectorFlaw]
    )


def _described(flaws: type[StrEnum], rows: Mapping[str, Row]) -> list[tuple[str, str, str]]:
    docstrings = attribute_docstrings(flaws)
    return [
        (code(flaw), docstrings[flaw.name], _detection(rows[flaw]) if flaw in rows else "a test of its own")
        for flaw in flaws
    ]


def _detection(row: Row) -> str:
    alternatives = [(entry,) if isinstance(entry, str) else entry for entry in row.caught_by]
    return "; or ".join(" and ".join(map(_finding_text, findings)) for findings in alternatives)


def _finding_text(finding: str) -> str:
    check, _, name = finding.partition(" ")
    return f"{name_of(check)} {code(name)}".strip()
