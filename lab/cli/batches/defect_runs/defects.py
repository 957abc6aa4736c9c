"""Lists the known bugs of all supported brokers, and selects them by id or broker for `lab defects`."""

from collections.abc import Sequence
from fnmatch import fnmatchcase

from checkers.text.formatting import listed
from lab.errors import PlanError
from lab.plan.system_names import ENTRIES, system_named
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.registry import known_losses_of


def defects_by_system() -> dict[str, list[KnownLoss]]:
    """Return the defects of each system that has any. A loss that is by design is no defect."""
    by_system = {system: [loss for loss in known_losses_of(system) if loss.is_defect] for system in ENTRIES}
    return {system: defects for system, defects in by_system.items() if defects}


def systems_of(defects: Sequence[KnownLoss]) -> list[str]:
    """Return the names of the systems that have these defects."""
    return [system for system, known in defects_by_system().items() if any(defect in known for defect in defects)]


def selected_defects(patterns: Sequence[str], of_system: str | None = None, option: str = "--only") -> list[KnownLoss]:
    """Return the defects whose id or system matches one of these shell patterns, or all of them without a pattern.

    Raises PlanError if `of_system` has no defects, or if a pattern, which is a value of `option`, matches none.
    """
    by_system = defects_by_system()
    if of_system is not None:
        name = system_named(of_system)
        if name not in by_system:
            raise PlanError(f"--system {of_system}: the lab knows defects only of {listed([*by_system])}")
        by_system = {name: by_system[name]}
    named = [(system, defect) for system, defects in by_system.items() for defect in defects]

    def matching(pattern: str) -> list[KnownLoss]:
        return [defect for system, defect in named if fnmatchcase(defect.id, pattern) or fnmatchcase(system, pattern)]

    if unknown := [pattern for pattern in patterns if not matching(pattern)]:
        subject = f"no known defect of {of_system}" if of_system else "no known defect"
        raise PlanError(f"{option} {listed(unknown)}: {subject} has such an id or system; --list shows all")
    wanted = [defect for pattern in patterns or ("*",) for defect in matching(pattern)]
    return [defect for _, defect in named if defect in wanted]
