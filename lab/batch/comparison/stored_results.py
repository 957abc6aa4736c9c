"""Reads the reference results and the recommendation that ship beside a test plan for `lab run --vary`.

The results were measured on the vendor's servers.
"""

from pathlib import Path
from typing import Final

import msgspec

from checkers.results.summary import Interval
from lab.plan.shipped_plans import SHIPPED

FOLDER: Final = SHIPPED / "stored"


class StoredCell(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The verdict of all runs of a cell, and the range of their lost messages."""

    verdict: str
    lost: Interval


class Recommendation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What the manual recommends, and the name of the further cell that tries it."""

    cell: str
    text: str


class StoredResults(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The results of the `cells`, by their labels, on the `servers`. That is a name with a release."""

    servers: str
    recommendation: Recommendation
    cells: dict[str, StoredCell]


def stored_results(plan: Path) -> StoredResults | None:
    """Return those of a plan's file. A user's copy has none, since it may have been changed."""
    file = FOLDER / plan.name
    if plan.resolve().parent != SHIPPED.resolve() or not file.is_file():
        return None
    return msgspec.toml.decode(file.read_bytes(), type=StoredResults)
