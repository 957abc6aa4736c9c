"""Reads from plans/compared which combinations of server, mode, fault and client `make compared` runs.

It also renders the command that runs a single one.
"""

import shlex
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any, Final

from lab.errors import PlanError
from lab.plan.planfile import nearest
from lab.plan.shipped_plans import SHIPPED
from lab.stages.checking.options import RunOptions

ROOT: Final = Path(__file__).resolve().parents[3]
FOLDER: Final = Path("plans", "compared")
FILE: Final = "cells.toml"


@dataclass(frozen=True, slots=True)
class Cell:
    """A combination of system, mode, fault and client library, which is measured by runs of its own."""

    system: str
    mode: str
    fault: str
    client: str
    plan: Path  # relative to the checkout, as the command names it
    options: RunOptions  # all but the seed

    @property
    def name(self) -> str:
        """The name of the cell in the file of results and in ``--only``."""
        return f"{self.system}/{self.mode}/{self.fault}/{self.client}"

    def command(self) -> str:
        """Return the command that runs this cell alone, with the plan's seed."""
        return " ".join(part for part in self.parts() if part)

    def parts(self) -> tuple[str, str, str]:
        """Return the three parts of the command, which cells share: plan and system, fault, client."""
        options = self.options
        system = (("--system", options.system), ("--version", options.version))
        return (
            " ".join(
                [
                    "lab run",
                    shlex.quote(str(self.plan)),
                    *_option_words(*system, *_repeat_option("--set", options.settings)),
                ]
            ),
            " ".join(_option_words(*_repeat_option("--nemesis", options.nemesis))),
            " ".join(_option_words(("--client", options.client), ("--route-poll", options.route_poll))),
        )


@dataclass(frozen=True, slots=True)
class ComparisonTable:
    """All cells, and the titles of systems, modes, faults and clients on the page, in their order there."""

    cells: tuple[Cell, ...]
    systems: Mapping[str, str]
    modes: Mapping[str, str]
    faults: Mapping[str, str]
    clients: Mapping[str, str]

    def matching(self, patterns: tuple[str, ...]) -> tuple[Cell, ...]:
        """Return the cells whose names match a pattern (``ours/*``, ``*/kill/java-1s``); all cells without a pattern.

        Raises PlanError for a pattern that matches nothing.
        """
        names = [cell.name for cell in self.cells]
        for pattern in patterns:
            if not any(fnmatchcase(name, pattern) for name in names):
                parts = (self.systems, self.modes, self.faults, self.clients)
                choices = "/".join("{" + ",".join(part) + "}" for part in parts)
                raise PlanError(f"--only {pattern!r} matches no cell{nearest(pattern, names, choices)}")
        return tuple(
            cell for cell in self.cells if not patterns or any(fnmatchcase(cell.name, pattern) for pattern in patterns)
        )


def read_cells(path: Path = SHIPPED / FOLDER.name / FILE) -> ComparisonTable:
    """Read all cells. The systems of one fault follow each other, so that compared runs happen at nearly the same time.

    Raises PlanError for a file that cannot be read.
    """
    try:
        tables = tomllib.loads(path.read_text(encoding="utf-8"))
    except (OSError, tomllib.TOMLDecodeError) as error:
        raise PlanError(f"cannot read the cells of the comparison {path}: {error}") from None
    cells = tuple(
        _cell(mode["name"], fault, client, system)
        for mode in tables["mode"]
        for client in tables["client"]
        for fault in tables["fault"]
        for system in tables["system"]
    )
    titles = {
        kind: {entry["name"]: entry["title"] for entry in tables[kind]}
        for kind in ("system", "mode", "fault", "client")
    }
    return ComparisonTable(cells, titles["system"], titles["mode"], titles["fault"], titles["client"])


def _cell(mode: str, fault: Mapping[str, Any], client: Mapping[str, str], system: Mapping[str, Any]) -> Cell:
    release = system.get("system")
    options = RunOptions(
        system=release,
        version=None if release is None else system["name"],
        settings=tuple(system.get("set", {}).get(mode, ())),
        nemesis=(fault["spec"],),
        client=client.get("client"),
        route_poll=client["route_poll"],
    )
    return Cell(system["name"], mode, fault["name"], client["name"], FOLDER / f"{mode}.toml", options)


def _repeat_option(option: str, values: tuple[str, ...]) -> list[tuple[str, str]]:
    return [(option, value) for value in values]


def _option_words(*options: tuple[str, str | None]) -> list[str]:
    """Return options as words of a shell command, without those that have no value."""
    return [shlex.quote(word) for option, value in options if value is not None for word in (option, value)]
