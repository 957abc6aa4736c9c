"""The conclusion of a comparison: which cells kept all messages, which only by luck, and what they paid."""

from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import permutations
from typing import Final

from checkers.declarations.vendor_differences import VendorDifferences
from checkers.results.result_warnings import WarningKind
from checkers.results.summary import Interval
from checkers.text.formatting import joined
from lab.batch.comparison.figures import DOWNTIME, LOST, MEDIAN, P99, CellResult, Comparison, Figure
from lab.batch.suite_cells import INVALID, VALID

CELLS_NAMED: Final = 4
LEAST_RATIO: Final = 1.1
"""A time counts as longer only from this multiple of the other on."""
WITHOUT_FAILOVER: Final = (WarningKind.NO_FAILOVER, WarningKind.NO_FAILOVER_NEEDED)
_BY_CHANCE: Final = (WarningKind.MACHINE, WarningKind.ROUTE_POLL)
"""With these warnings, a time may differ for a reason that is not the cell's."""
_WORDS_OF_HIGHER: Final = {MEDIAN: "answered more slowly", P99: "had a higher p99", DOWNTIME: "stayed down for longer"}


class Standing(StrEnum):
    """What all runs of a cell show together."""

    KEPT = "kept"
    ALLOWS_LOSS = "allows-loss"  # nothing was lost, but the settings allow a loss by these faults
    NO_FAILOVER = "no-failover"
    NO_FAULT = "no-fault"
    LOST = "lost"
    UNHANDLED = "unhandled"  # the cluster has all messages, but consumers never got some
    BROKEN = "broken"  # invalid for another reason than a loss
    UNDECIDED = "undecided"


_SURVIVORS: Final = (Standing.KEPT, Standing.NO_FAILOVER)
_CANDIDATES: Final = (*_SURVIVORS, Standing.NO_FAULT)
"""A reader might choose these cells."""


def standing_of(comparison: Comparison, cell: CellResult) -> Standing:
    """Return KEPT only if each seed has a valid run that lost nothing, also where a bound of the plan allows that."""
    if any(run.outcome.lost for run in cell.runs):
        return Standing.LOST
    if any(run.outcome.never_handled for run in cell.runs):
        return Standing.UNHANDLED
    if cell.count(INVALID):
        return Standing.BROKEN
    if cell.count(VALID) < len(comparison.seeds) or any(run.outcome.undecided for run in cell.runs):
        return Standing.UNDECIDED
    if not all(run.outcome.faults for run in cell.runs):
        return Standing.NO_FAULT
    if cell.allows_loss:
        return Standing.ALLOWS_LOSS
    lacks_failover = cell.replicas == 1 or any(_has_warning(cell, kind) for kind in WITHOUT_FAILOVER)
    return Standing.NO_FAILOVER if lacks_failover else Standing.KEPT


def is_clearly_higher(figure: Figure, cell: CellResult, other: CellResult) -> bool:
    """Return whether both cells have a time from several seeds, and the first lies well above the other."""
    for each in (cell, other):
        if sum(figure in run.figures for run in each.decided_runs) < 2:
            return False
        if any(warning.kind in _BY_CHANCE and figure.subject in warning.figures for warning in each.remarks):
            return False
    return _lies_above(figure, cell, other)


def _lies_above(figure: Figure, cell: CellResult, other: CellResult) -> bool:
    higher, lower = cell.range_of(figure), other.range_of(figure)
    if not higher or not lower or lower[1] is None:
        return False
    return higher[0] > max(LEAST_RATIO * lower[1], 2 * lower[1] - lower[0])  # further off than the other's runs vary


def conclusion(comparison: Comparison) -> str:
    """Return a few sentences; nothing before the first run."""
    if not comparison.runs:
        return ""
    cells_of: dict[Standing, list[CellResult]] = {standing: [] for standing in Standing}
    for cell in comparison.cells:
        cells_of[standing_of(comparison, cell)].append(cell)
    has_messages = any(cell.range_of(LOST) for cell in comparison.cells)
    unharmed = "lost nothing" if has_messages else "passed"
    whose = "its" if len(cells_of[Standing.ALLOWS_LOSS]) == 1 else "their"
    predicates = {
        Standing.KEPT: "kept all acknowledged messages" if has_messages else "passed",
        Standing.ALLOWS_LOSS: f"{unharmed} this time, but {whose} settings allow a loss by these faults",
        Standing.NO_FAILOVER: f"{unharmed}, but showed no failover",
        Standing.NO_FAULT: f"{unharmed}, but met no fault",
        Standing.LOST: "lost messages",
        Standing.UNHANDLED: "had messages that no consumer handled",
        Standing.BROKEN: "failed a check",
        Standing.UNDECIDED: "remained undecided",
    }
    clauses = [f"{_names(cells)} {predicates[standing]}" for standing, cells in cells_of.items() if cells]
    sentences = [f"In these runs, {'; '.join(clauses)}."]
    candidates = [cell for standing in _CANDIDATES for cell in cells_of[standing]]
    if not comparison.has_equal_faults:
        sentences.append("The cells met different faults, so this does not show which is safer or faster.")
    elif candidates and len(comparison.cells) > 1:
        sentences += _about_times(comparison, candidates)
    survivors = [cell for standing in _SURVIVORS for cell in cells_of[standing]]
    if warned := [cell for cell in survivors if has_vendor_warning(cell)]:
        sentences += _about_vendor(warned, [*candidates, *cells_of[Standing.UNDECIDED]])
    return " ".join(sentences)


def supported_recommendation(comparison: Comparison) -> str:
    """Return what the manual recommends for the plan's question, if each run of that cell met faults, was valid and
    lost nothing, and not by luck; else nothing."""
    advised = comparison.recommendation
    if advised is None:
        return ""
    standings = {standing_of(comparison, cell) for cell in comparison.cells if cell.name == advised.cell}
    return advised.text if standings and standings.issubset(_SURVIVORS) else ""


def recommendation(comparison: Comparison) -> str:
    """Return the `supported_recommendation` as the last sentences of the conclusion."""
    text = supported_recommendation(comparison)
    return f"Recommended: {text}" if text else ""


def has_vendor_warning(cell: CellResult) -> bool:
    """Return whether the vendor's servers are weaker than the nodes that have run the cell."""
    return _vendor_warning(cell) is not None


def _differences(cell: CellResult) -> list[VendorDifferences]:
    return [run.outcome.vendor_differences for run in cell.runs if run.outcome.vendor_differences]


def _vendor_warning(cell: CellResult) -> tuple[str, str] | None:
    """Return the name of the vendor's release, and a predicate that says where it is weaker in this cell."""
    differences = _differences(cell)
    if not differences:
        return None
    clauses = list(differences[0].weaker_promises)
    if any(each.defects for each in differences):
        clauses.append("has known defects that can lose messages, which the built-in broker lacks")
    return differences[0].release, ", and ".join(clauses)


def _about_vendor(warned: Sequence[CellResult], without_loss: Sequence[CellResult]) -> Iterator[str]:
    """Yield the warnings of the vendor's servers. They would commend a weaker cell, so that is named, too."""
    cells_of: dict[tuple[str, str], list[CellResult]] = {}
    for cell in warned:
        if warning := _vendor_warning(cell):
            cells_of.setdefault(warning, []).append(cell)
    for (release, predicate), cells in cells_of.items():
        yield f"With {_names(cells)}, {release} {predicate}."
    unwarned = (cell for cell in without_loss if not has_vendor_warning(cell))
    if weaker := [cell for cell in unwarned if any(_is_weaker(cell, other) for other in warned)]:
        yield f"The settings of {_names(weaker)} guarantee less in the first place."


def _is_weaker(cell: CellResult, warned: CellResult) -> bool:
    """Return whether a cell guarantees less than one with a warning. An fsync does not outweigh a known defect."""
    if cell.guarantee is None or warned.guarantee is None:
        return False
    return cell.guarantee.is_below(warned.guarantee, only_by_copies=any(each.defects for each in _differences(warned)))


def _about_times(comparison: Comparison, candidates: Sequence[CellResult]) -> Iterator[str]:
    """Yield a sentence with the times in which some candidates are clearly behind, or one that says that none is."""
    differences = list(_time_differences(comparison, candidates))
    if differences:
        yield f"As for time, {'; '.join(differences)}."
    if spared := cells_with_shorter_faults(comparison):
        yield (
            f"The downtime of {_names(spared)} ended with the faults, which lasted longer in other cells; "
            "to compare it, set nemesis.lasting."
        )
    if differences or spared:
        return
    if len(comparison.seeds) == 1:
        yield "One seed cannot show a difference in time."
    elif all(_is_bounded(cell.range_of(DOWNTIME)) for cell in comparison.cells) and not any(
        _lies_above(DOWNTIME, *pair) for pair in permutations(comparison.cells, 2)
    ):
        yield "The downtimes do not differ measurably."


def cells_with_shorter_faults(comparison: Comparison) -> list[CellResult]:
    """Return the cells that were down until the end of a fault which the lab has lengthened in another cell, to wait
    for a failover or for sends. Their downtime would have been longer with that cell's faults."""
    prolonged = [cell for cell in comparison.cells if _has_warning(cell, WarningKind.PROLONGED)]
    longest_s = max(map(_longest_fault_s, prolonged), default=0)
    return [
        cell
        for cell in comparison.cells
        if _has_warning(cell, WarningKind.FAULT_LENGTH) and LEAST_RATIO * _longest_fault_s(cell) < longest_s
    ]


def _has_warning(cell: CellResult, kind: WarningKind) -> bool:
    return any(warning.kind is kind for warning in cell.remarks)


def _longest_fault_s(cell: CellResult) -> float:
    faults = (fault for run in cell.decided_runs for fault in run.outcome.faults)
    return max((fault.healing.begin_s - fault.injection.end_s for fault in faults), default=0)


def _is_bounded(bounds: Interval | None) -> bool:
    return bounds is not None and bounds[1] is not None


def _time_differences(comparison: Comparison, candidates: Sequence[CellResult]) -> Iterator[str]:
    """Yield a clause for each time in which some candidates are clearly behind the best cell."""
    spared = cells_with_shorter_faults(comparison)
    for figure, words in _WORDS_OF_HIGHER.items():
        cells = [cell for cell in comparison.cells if figure is not DOWNTIME or cell not in spared]
        highest = [(bounds[1], cell) for cell in cells if (bounds := cell.range_of(figure)) and bounds[1] is not None]
        if highest:
            _, best = min(highest, key=lambda pair: pair[0])
            if behind := [cell for cell in candidates if is_clearly_higher(figure, cell, best)]:
                yield f"{_names(behind)} {words} than {best.label}"


def _names(cells: Sequence[CellResult]) -> str:
    return joined([cell.label for cell in cells], CELLS_NAMED)
