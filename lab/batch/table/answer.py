"""Summarizes a table of test runs in sentences: what was lost, what stopped, what to change, and the causes."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from checkers.declarations.remedy import Remedy, combined
from checkers.results.linearizability_result import NO, READS, YES
from checkers.results.reasons import SentenceKind
from checkers.results.result_warnings import WarningKind
from checkers.text.formatting import joined, listed, many, plural
from lab.batch.partitions.outages import Outage, seconds_text
from lab.batch.suite_cells import INVALID, VALID
from lab.batch.table.figures import DOWNTIME, MEDIAN, P99, Figure, range_text
from lab.batch.table.layout import is_same_key
from lab.batch.table.result import BatchResult, CellResult, Standing, whole_range
from lab.plan.judge_table import LOST
from lab.stages.results.expectation import unmet_text
from lab.stages.results.outcome import Outcome, down_part

CELLS_NAMED: Final = 4
LEAST_RATIO: Final = 1.1
"""A time counts as longer only from this multiple of the other on."""
_BY_CHANCE: Final = (WarningKind.MACHINE, WarningKind.ROUTE_POLL)
"""With these warnings, a time may differ for a reason that is not the cell's."""
_CHANGES_NAMED: Final = 2
_TESTED: Final = "That lost nothing in these runs."

Cells = Sequence[CellResult]


def answer(result: BatchResult) -> list[tuple[str, str]]:
    """Return the parts of the answer, each after its label; none before the first run."""
    if not result.runs:
        return []
    has_two_clusters = bool(result.axis) and len(result.columns) == 2 and not result.has_expectations
    groups = result.columns if has_two_clusters else {"": result.cells}

    def about(clauses_of: Callable[[Scope], Iterable[str]]) -> str:
        texts = {name: "; ".join(clauses_of(Scope(result, cells))) for name, cells in groups.items()}
        if len(set(texts.values())) == 1:
            texts = {"both" * has_two_clusters: next(iter(texts.values()))}
        text = ". With ".join(f"{name}, {text}".removeprefix(", ") for name, text in texts.items() if text)
        return text and f"{'with ' * has_two_clusters}{text}."

    whole = Scope(result, result.cells)
    parts = {
        "Result": " ".join([*_expectations(whole), *result.doubts]),
        "Messages": " ".join([about(_losses), *_vendor_sentences(whole)]),
        "Service": about(_outages if any(cell.cut for cell in result.cells) else _times),
        "Reads": about(_reads),
        "Change": result.change or " ".join(_changes(result)),
    }
    return [(label, text) for label, text in parts.items() if text]


def conclusion(result: BatchResult) -> str:
    """Return the answer as one text."""
    return " ".join(f"{label}: {text}" for label, text in answer(result))


@dataclass(frozen=True, slots=True)
class Scope:
    """The cells of a result about which a sentence speaks."""

    result: BatchResult
    cells: Cells

    def where(self, applies: Callable[[CellResult], object]) -> list[CellResult]:
        """Return some of the cells."""
        return [cell for cell in self.cells if applies(cell)]

    @property
    def noun(self) -> str:
        """What the cells are called."""
        return plural(self.result.axis if len({cell.column for cell in self.cells}) == 1 else "cell")

    def named(self, some: Cells) -> str:
        """Return some of the cells for a sentence: settings by their names, and many plans or cuts by their number."""
        if len(some) == len(self.cells) > 2:
            return f"all {len(some)} {self.noun}"
        if not self.result.axis:
            return joined([cell.label for cell in some], CELLS_NAMED)
        if len(some) == 1:
            return some[0].label if len(self.cells) == len(self.result.cells) else some[0].row
        columns = (name for name, cells in self.result.columns.items() if name and list(some) == cells)
        return next(columns, f"{len(some)} of {len(self.cells)} {self.noun}")


def _expectations(scope: Scope) -> Iterator[str]:
    if scope.result.summary:
        yield scope.result.summary
    elif scope.result.has_expectations:
        yield f"{len(scope.where(lambda cell: cell.is_settled))} of {len(scope.cells)} {scope.noun} are as expected."
    for cell in scope.where(lambda cell: cell.expected and not cell.is_settled)[:CELLS_NAMED]:
        if unmet := unmet_text(cell.worst.outcome, cell.expected):
            yield f"{cell.label} has the expected harm{unmet}."


def _losses(scope: Scope) -> Iterator[str]:
    """Yield a clause for each thing that became of the messages. It claims nothing about a cell without a verdict."""
    has_messages = any(cell.lost is not None for cell in scope.cells)
    unharmed = "lost nothing" if has_messages else "passed"
    predicates = {
        Standing.UNHANDLED: "had messages that no consumer handled",
        Standing.BROKEN: "failed a check",
        Standing.UNDECIDED: "remained undecided",
        Standing.NO_FAULT: f"{unharmed}, but met no fault",
        Standing.ALLOWS_LOSS: f"{unharmed} this time, but the settings allow a loss by these faults",
        Standing.NO_FAILOVER: f"{unharmed}, but showed no failover",
    }

    def predicate_of(cell: CellResult) -> str:
        if cell.lost:
            return "lost {}" + " when the leader then failed" * cell.is_lost_by_failover
        words = [predicates.get(cell.standing, ""), "may have lost messages" * cell.may_have_lost]
        words.append(
            f"left acknowledged {'messages' if has_messages else 'writes'} on one node only" * bool(cell.single_copies)
        )
        return " and ".join(filter(None, words))

    by_harm = sorted(scope.cells, key=lambda cell: list(Standing).index(cell.standing))
    for predicate, cells in _grouped(by_harm, predicate_of).items():
        if predicate:
            counts = {outcome.lost for cell in cells for outcome in cell.outcomes if outcome.lost}
            lost = "up to " * (len(counts) > 1 or len(cells) > 1) + many(max(counts, default=0), "message")
            yield f"{scope.named(cells)} {predicate.format(lost)}"
    kept = scope.where(lambda cell: not predicate_of(cell))
    if scope.result.axis and len(kept) > 1:
        is_all = len(kept) == len(scope.cells)
        none = f"none of the {len(kept)} {scope.noun} {'lost messages' if has_messages else 'failed'}"
        yield none if is_all else f"the others {unharmed}"
    elif kept:
        yield f"{scope.named(kept)} {unharmed}"


def _grouped[Key: Hashable](cells: Cells, key_of: Callable[[CellResult], Key]) -> dict[Key, list[CellResult]]:
    groups: dict[Key, list[CellResult]] = {}
    for cell in cells:
        groups.setdefault(key_of(cell), []).append(cell)
    return groups


def _vendor_sentences(scope: Scope) -> Iterator[str]:
    """Yield where the vendor's servers are weaker than the built-in broker in a cell that a reader might choose. That
    would commend a weaker cell without such a warning, so this is named, too."""
    survivors = scope.where(lambda cell: cell.has_survived)
    if lost_there := [cell for cell in survivors if cell.stored and cell.stored.lost[0]]:
        yield f"On {scope.result.stored_servers}, {scope.named(lost_there)} lost messages, too."
    warned = [cell for cell in survivors if _vendor_warning(cell) and cell not in lost_there]
    for warning, cells in _grouped(warned, _vendor_warning).items():
        yield f"For {scope.named(cells)}, {warning}."
    others = scope.where(lambda cell: cell.standing not in (Standing.LOST, Standing.BROKEN, Standing.UNHANDLED))
    if weaker := [
        cell for cell in others if not _vendor_warning(cell) and any(_is_weaker(cell, one) for one in warned)
    ]:
        yield f"The settings of {scope.named(weaker)} guarantee less in the first place."


def _vendor_warning(cell: CellResult) -> str:
    if not (differences := [one.vendor_differences for one in cell.outcomes if one.vendor_differences]):
        return ""
    defects = ["has known defects that can lose messages"] * any(each.defects for each in differences)
    return f"{differences[0].release} {', and '.join([*differences[0].weaker_promises, *defects])}"


def _is_weaker(cell: CellResult, warned: CellResult) -> bool:
    """Return whether a cell guarantees less than one with a warning. An fsync does not outweigh a known defect."""
    has_defects = any(one.vendor_differences and one.vendor_differences.defects for one in warned.outcomes)
    own, other = cell.guarantee, warned.guarantee
    return own is not None and other is not None and own.is_below(other, only_by_copies=has_defects)


def _outages(scope: Scope) -> Iterator[str]:
    """Yield what the cuts of a matrix did to the service."""

    def predicate_of(cell: CellResult) -> str:
        if not (cell.cut and cell.cut.sends):
            return "left the service unmeasured" if cell.measured_runs else ""
        if cell.cut.sends.stops:
            return f"stopped {'some' if cell.cut.sends.is_partial else 'the'} sends"
        return (
            "stopped the deliveries"
            if cell.cut.stops_service
            else "paused the service for up to {}" * bool(cell.cut.outages)
        )

    def longest(cells: Cells, counts: Callable[[Outage], bool]) -> str:
        outages = (outage for cell in cells if cell.cut for outage in cell.cut.outages if counts(outage))
        return seconds_text(max((outage.seconds for outage in outages), default=0.0))

    stops_first = sorted(scope.cells, key=lambda cell: not (cell.cut and cell.cut.stops_service))
    groups = {words: cells for words, cells in _grouped(stops_first, predicate_of).items() if words}
    for predicate, cells in groups.items():
        yield f"{scope.named(cells)} {predicate.format(longest(cells, lambda _: True))}"
    if late := scope.where(lambda cell: cell.cut and any(outage.follows_healing for outage in cell.cut.outages)):
        length = longest(late, lambda outage: outage.follows_healing)
        yield f"{scope.named(late)} interrupted it for up to {length} after the healing"
    if not groups and (decided := scope.where(lambda cell: cell.verdict in (VALID, INVALID))):
        yield f"the service went on during {scope.named(decided)}"


def _reads(scope: Scope) -> Iterator[str]:
    """Yield whether the reads of a matrix were linearizable."""
    cells = scope.where(lambda cell: cell.cut and cell.linearizable(READS))
    if failed := [cell for cell in cells if cell.linearizable(READS)[NO]]:
        results = [one.linearizable for cell in failed for one in cell.outcomes if one.linearizable]
        allowed = ", which breaks no guarantee" * all(one.is_allowed for one in results if one.anomalies)
        yield f"not linearizable in {scope.named(failed)}{allowed}"
    elif passed := [cell for cell in cells if cell.linearizable(READS)[YES] == cell.run_count]:
        yield f"linearizable in {scope.named(passed)}"
    elif cells:
        yield "it is unknown whether they were linearizable"


def _times(scope: Scope) -> Iterator[str]:
    """Yield the longest downtime, and the times in which some settings are behind others."""
    cells = scope.cells
    is_ranked = not scope.result.axis and len(cells) > 1 and scope.result.has_equal_faults
    spared = cells_with_shorter_faults(cells) if is_ranked else []
    best, slower = _behind(DOWNTIME, [cell for cell in cells if is_ranked and cell not in spared])
    if best and slower:
        names = "the others" if len(slower) == len(cells) - 1 > 1 else scope.named(slower)
        text = f"sends were down {_longest_text([best])} with {best.label}, and {_longest_text(slower)} with {names}"
        if any(cell.has_remark(WarningKind.ROUTE_POLL) for cell in slower):
            yield f"{text}, including the producers' wait for new routes"
        else:
            yield text + ", which may be chance" * (not all(is_clearly_higher(DOWNTIME, one, best) for one in slower))
    elif longest := _longest_text(cells):
        has_waited = any(cell.has_remark(WarningKind.FAULT_LENGTH) for cell in cells)
        is_partial = down_part(one for cell in cells for run in cell.measured_runs for one in run.outcome.downtimes)
        text = f"sends were down {longest}" + " in part of the cluster" * bool(is_partial)
        yield text + ", in some runs until the lab ended the fault" * has_waited
    for figure, words in ((MEDIAN, "answered more slowly"), (P99, "had a higher p99")) if is_ranked else ():
        best, slower = _behind(figure, cells)
        if best and (slower := [cell for cell in slower if is_clearly_higher(figure, cell, best)]):
            yield f"{scope.named(slower)} {words} than {best.label}"
    if spared:
        yield f"the faults of {scope.named(spared)} were shorter, so set nemesis.lasting to compare the downtimes"


def _behind(figure: Figure, cells: Cells) -> tuple[CellResult | None, list[CellResult]]:
    """Return the cell with the shortest time, and those whose times lie well above it."""
    highest = {cell: bounds[1] for cell in cells if (bounds := cell.range_of(figure)) and bounds[1] is not None}
    best = min(highest, key=highest.__getitem__, default=None)
    return best, [cell for cell in cells if best and _lies_above(figure, cell, best)]


def _longest_text(cells: Cells) -> str:
    ranges = [bounds for cell in cells if (bounds := cell.range_of(DOWNTIME))]
    if (whole := whole_range(ranges)) is None:
        return ""
    return "until the end of a run" if whole[1] is None else f"for up to {range_text(DOWNTIME, (whole[1], whole[1]))} s"


def is_clearly_higher(figure: Figure, cell: CellResult, other: CellResult) -> bool:
    """Return whether both cells have a time from several seeds, and the first lies well above the other."""
    for each in (cell, other):
        if sum(figure in run.figures for run in each.measured_runs) < 2:
            return False
        if any(warning.kind in _BY_CHANCE and figure.subject in warning.figures for warning in each.remarks):
            return False
    return _lies_above(figure, cell, other)


def _lies_above(figure: Figure, cell: CellResult, other: CellResult) -> bool:
    higher, lower = cell.range_of(figure), other.range_of(figure)
    if not higher or not lower or lower[1] is None:
        return False
    return higher[0] > max(LEAST_RATIO * lower[1], 2 * lower[1] - lower[0])  # further off than the other's runs vary


def cells_with_shorter_faults(cells: Cells) -> list[CellResult]:
    """Return the cells that were down until the end of a fault which the lab has lengthened in another cell, to wait
    for a failover or for sends. Their downtime would have been longer with that cell's faults."""

    def longest_s(cell: CellResult) -> float:
        faults = (fault for run in cell.measured_runs for fault in run.outcome.faults)
        return max((fault.healing.begin_s - fault.injection.end_s for fault in faults), default=0)

    most_s = max((longest_s(cell) for cell in cells if cell.has_remark(WarningKind.PROLONGED)), default=0)
    return [one for one in cells if one.has_remark(WarningKind.FAULT_LENGTH) and LEAST_RATIO * longest_s(one) < most_s]


def _changes(result: BatchResult) -> Iterator[str]:
    """Yield what to change against the losses, whether these runs have tested that, and what it costs."""
    if result.recommendation and result.recommended:
        tested = "These runs tested that only with your changes to the plan." if result.is_plan_changed else _TESTED
        yield f"{result.recommendation.text} {tested}"
        return
    advised = [cell for cell in result.cells if cell.advice and not cell.is_settled]
    clusters = _grouped(advised, lambda cell: cell.cluster or cell.label)
    has_several = len({cell.cluster or cell.label for cell in result.cells}) > 1
    for number, (name, cells) in enumerate([*clusters.items()][:_CHANGES_NAMED]):
        remedy = combined(cell.advice for cell in cells)
        use = f"{'For' if number else 'for'} {name}, use" if has_several else "use"
        yield f"{use} {listed(remedy.phrases()).replace('`', '')}."
        yield _trial_text(remedy, cells, [own for own in result.columns.values() if own[0].cluster == name])
        yield from dict.fromkeys(text for cell in cells for text in cell.drawbacks)
    if advised:
        return
    if any(cell.lost and not cell.is_settled for cell in result.cells):
        yield "these runs name no setting that prevents the loss."
    elif not result.has_expectations and all(map(_is_safe, result.cells)):
        yield from ["none is needed against a loss, as far as these runs show."] * (not result.doubts)


def _is_safe(cell: CellResult) -> bool:
    return cell.has_survived and not _vendor_warning(cell) and not (cell.stored and cell.stored.lost[0])


def _trial_text(remedy: Remedy, losing: Cells, columns: Sequence[Cells]) -> str:
    """Return whether a column has survived the faults of the losing cells with the remedy, or with a part of it that
    one of them lacks."""

    def lacking(cell: CellResult) -> set[str]:
        settings = [*cell.settings.items(), *cell.values.items()]
        return {
            f"{key}={value}".removeprefix("--")
            for key, value in remedy.items()
            if not any(is_same_key(key.removeprefix("--"), own) and value == text for own, text in settings)
        }

    def faults(cells: Cells) -> set[str]:
        return {fault.spec for cell in cells for run in cell.measured_runs for fault in run.outcome.faults}

    if failed := [cells[0].column for cells in columns if not lacking(cells[0]) and any(one.lost for one in cells)]:
        return f"With that, {joined(failed, CELLS_NAMED)} still lost messages."
    safe = (own[0] for own in columns if all(cell.has_survived for cell in own) and faults(losing) <= faults(own))
    best = min(safe, key=lambda cell: len(lacking(cell)), default=None)
    if best is None or not any(lacking(best) < lacking(cell) for cell in losing):
        return "These runs did not test that."
    if untested := listed(sorted(lacking(best))):
        return f"{best.column} lost nothing in these runs, which did not test {untested}."
    return _TESTED


@dataclass(frozen=True, slots=True)
class Cause:
    """Why the runs of some `cells` were not valid, told by the `outcome` of the worst, which belongs to the first."""

    cells: Cells
    outcome: Outcome

    @property
    def brief(self) -> str:
        """Its sentences; of losses that share a cause, neither their number nor their course."""
        outcome = self.outcome
        if not outcome.sentences_of(SentenceKind.SHARED_CAUSE):
            return outcome.cause
        why = tuple(one.text for one in outcome.sentences if one.kind is not SentenceKind.LOSS)
        return replace(outcome, why=why).cause.removeprefix(outcome.reason).strip()


def causes(cells: Cells) -> list[Cause]:
    """Return each reason once for which runs of these cells were not valid, the greatest loss first."""
    runs = [(cell, outcome) for cell in cells for outcome in cell.outcomes if outcome.cause]
    by_kind: dict[Hashable, list[tuple[CellResult, Outcome]]] = {}
    for cell, outcome in sorted(runs, key=lambda run: -(run[1].lost or 0)):
        by_kind.setdefault((cell.cluster, *_kind_of_failure(outcome)), []).append((cell, outcome))
    return [Cause([*dict.fromkeys(cell for cell, _ in alike)], alike[0][1]) for alike in by_kind.values()]


def _kind_of_failure(outcome: Outcome) -> tuple[Hashable, ...]:
    """Return what runs have in common if one of them can tell why all have failed."""
    losses = frozenset((cause.name, cause.outcome, *sorted(cause.settings.items())) for cause in outcome.causes)
    failed = tuple(record.checker for record in outcome.records if record.valid is False)
    checks = outcome.other_failures.get(LOST, failed) or outcome.undecided_checks
    return outcome.verdict, outcome.known_losses, losses, checks, "" if losses or checks else outcome.cause
