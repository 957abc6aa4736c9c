"""Picks the broker release to advise, and warns of the known bugs that a change of version or topology would add.

Pure.
"""

from collections.abc import Sequence

from checkers.declarations.remedy import MODE, Remedy
from checkers.text.formatting import listed
from lab.plan.plan import Plan
from lab.systems.interface.defect_sentences import category_noun
from lab.systems.interface.known_losses import KnownLoss, Promise
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_named, driver_of


def added_defects(plan: Plan, move: Remedy) -> tuple[KnownLoss, ...]:
    """Return the defects that the cluster of a plan lacks, and that it may have in the version and mode of `move`."""
    if not move.version and MODE not in move.topology:
        return ()
    driver = driver_of(plan)
    version = driver.version(plan)
    present_mode = driver.mode(plan)
    mode = present_mode.name if present_mode else ""
    next_version = move.version or version
    next_mode = move.topology.get(MODE, mode)
    losses = driver_named(driver.server_system(plan)).known_losses()
    absent = (loss for loss in losses if not loss.affects.is_by_design and not _affects(loss, version, mode))
    return tuple(loss for loss in absent if _affects(loss, next_version, next_mode))


def advised_release(plan: Plan) -> str:
    """Return the one release to advise against the defects of a plan's cluster. Empty if no remedy is a release,
    or if the best one only trades these defects for as many others.

    It has the fewest defects, of which those that only concern fsync count last. Among equals it adds the fewest, and
    is the nearest upgrade or else downgrade.
    """
    driver = driver_of(plan)
    version = driver.version(plan)
    mode = driver.mode(plan)
    losses = driver_named(driver.server_system(plan)).known_losses()
    present = [one for one in losses if one.is_defect and _affects(one, version, mode.name if mode else "")]
    named = sorted({remedy.version for loss in present for remedy in loss.remedies} - {""}, key=version_numbers)
    older = [release for release in named if version_numbers(release) < version_numbers(version)]

    def defect_counts(release: str) -> tuple[int, int, int]:
        added = added_defects(plan, Remedy(version=release))
        defects = [*(loss for loss in present if release in loss.affects), *added]
        return sum(loss.breaks is not Promise.SYNCED for loss in defects), len(defects), len(added)

    best = min([*named[len(older) :], *reversed(older)], key=defect_counts, default=version)
    serious, _, added_count = defect_counts(best)
    return "" if best == version or (added_count and serious >= defect_counts(version)[0]) else best


def defects_phrase(defects: Sequence[KnownLoss]) -> str:
    """Return "the known defects `a` and `b`"."""
    return f"the known {category_noun(defects)} {listed([f'`{loss.id}`' for loss in defects])}"


def with_caveat(advice: str, plan: Plan, move: Remedy) -> str:
    """Return a clause of advice, and after it the defects that its move adds to the cluster of a plan, if any."""
    if not (defects := added_defects(plan, move)):
        return advice
    target = listed(Remedy(version=move.version, topology=_only_mode(move)).phrases())
    harms = sorted({"stop serving" if loss.ends_service else "lose messages" for loss in defects})
    return f"{advice} (but {target} may {' or '.join(harms)} by {defects_phrase(defects)})"


def _only_mode(move: Remedy) -> dict[str, str]:
    return {MODE: move.topology[MODE]} if MODE in move.topology else {}


def _affects(loss: KnownLoss, version: str, mode: str) -> bool:
    return (loss.threatens_topics_in_use or loss.ends_service) and version in loss.affects and loss.fits_mode(mode)
