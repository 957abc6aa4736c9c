"""The known defects of all shipped systems."""

from collections.abc import Sequence
from fnmatch import fnmatchcase

from checkers.text.formatting import listed
from lab.errors import PlanError
from lab.plans.system_names import ENTRIES
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.registry import known_losses_of


def defects_by_system() -> dict[str, list[KnownLoss]]:
    """Return the defects of each system that has any. A loss that is by design is no defect."""
    by_system = {system: [loss for loss in known_losses_of(system) if loss.is_defect] for system in ENTRIES}
    return {system: defects for system, defects in by_system.items() if defects}


def selected_defects(patterns: Sequence[str]) -> list[KnownLoss]:
    """Return the defects whose id or system matches one of these shell patterns, or all of them without a pattern.

    Raises PlanError if a pattern matches none.
    """
    named = [(system, defect) for system, defects in defects_by_system().items() for defect in defects]

    def matching(pattern: str) -> list[KnownLoss]:
        return [defect for system, defect in named if fnmatchcase(defect.id, pattern) or fnmatchcase(system, pattern)]

    if unknown := [pattern for pattern in patterns if not matching(pattern)]:
        raise PlanError(f"--only {listed(unknown)}: no known defect has such an id or system; --list shows all")
    wanted = [defect for pattern in patterns or ("*",) for defect in matching(pattern)]
    return [defect for _, defect in named if defect in wanted]
