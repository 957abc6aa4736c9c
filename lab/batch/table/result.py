"""The data types of a table of test runs: the runs of each plan and configuration, their result, and the exit code."""

import shlex
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from typing import Final

from checkers.declarations.remedy import Remedy, combined
from checkers.document.blocks import Block, Text
from checkers.results.reasons import SentenceKind
from checkers.results.result_warnings import ResultWarning, WarningKind, shared_warnings
from checkers.results.summary import Interval
from lab.batch.comparison.guarantee import Guarantee
from lab.batch.comparison.stored_results import Recommendation, StoredCell
from lab.batch.partitions.outages import CutEffects
from lab.batch.suite_cells import INVALID, VALID
from lab.batch.table.figures import ACKNOWLEDGED, LOST, LOST_WITHOUT_FAULT, OF_SERVICE, Figure, Run
from lab.errors import ExitCode
from lab.stages.results.expectation import State, exit_code_of, is_expected, is_undecided, worst_verdict_code
from lab.stages.results.footnotes import Footnotes, footnotes_of
from lab.stages.results.outcome import NOT_RUN, SURVIVAL, Outcome, down_part

UNKNOWN: Final = "unknown"
WITHOUT_FAILOVER: Final = (WarningKind.NO_FAILOVER, WarningKind.NO_FAILOVER_NEEDED)
_WORST_FIRST: Final = (INVALID, UNKNOWN, NOT_RUN, VALID)


class Standing(StrEnum):
    """What all runs of a cell show together."""

    LOST = "lost"
    UNHANDLED = "unhandled"  # the cluster has all messages, but consumers never got some
    BROKEN = "broken"  # invalid for another reason than a loss
    UNDECIDED = "undecided"
    NO_FAULT = "no-fault"
    ALLOWS_LOSS = "allows-loss"  # nothing was lost, but the settings allow a loss by these faults
    NO_FAILOVER = "no-failover"
    KEPT = "kept"


@dataclass(frozen=True, kw_only=True, eq=False)
class CellResult:
    """The ended `runs` of one plan. `row` names its plan or fault, and `column` its configuration."""

    row: str = ""
    column: str = ""
    heading: str = ""
    """Its column with the keys of its values, if `column` has only the values."""
    text: str = ""
    """What its plan tests."""
    runs: Sequence[Run] = ()
    missing_runs: int = 0
    expected: str = ""
    """A value of judge.expect."""
    state: State | None = None
    """None if the runs are there to find the verdict out."""
    finding: str = ""
    """The command's own words for the state."""
    command: str = ""
    """Runs it again, if `lab replay` of its worst run does not."""
    report: str = ""
    """The path of a copy of its worst run's report."""
    cluster: str = ""
    """Its system and mode. Cells with the same cluster share their advice."""
    values: Mapping[str, str] = field(default_factory=dict)
    """Those of the varied keys."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """The values in force of all settings that some cell lists, without those that its cluster lacks."""
    name: str = ""
    """That of a plan's further cell."""
    notes: Sequence[ResultWarning] = ()
    """What limits it, besides the remarks of its runs."""
    facts: Mapping[str, Text] = field(default_factory=dict)
    """What only its command can tell, by the heading in the table. It replaces a figure with that heading."""
    remedy: Remedy | None = None
    """Replaces what its runs advise."""
    guarantee: Guarantee | None = None
    replicas: int | None = None
    stored: StoredCell | None = None
    """What the same plan once gave on the vendor's servers."""
    cut: CutEffects | None = None
    """Only in a partition matrix."""
    failover: Run | None = None
    """The one of its `runs` that lost the leader during the cut. Its times depend on the lab's operator."""

    @property
    def label(self) -> str:
        """Its name in sentences."""
        return " ".join(filter(None, (self.row, self.column))) or "the cluster"

    @property
    def outcomes(self) -> list[Outcome]:
        """Those of its runs."""
        return [run.outcome for run in self.runs]

    @property
    def run_count(self) -> int:
        """How many runs it has, with the missing ones."""
        return len(self.runs) + self.missing_runs

    @property
    def verdict(self) -> str:
        """The worst verdict of its runs. A missing run is unknown."""
        verdicts = {outcome.verdict for outcome in self.outcomes}
        if self.missing_runs or not verdicts:
            verdicts.add(UNKNOWN)
        return min(verdicts, key=_WORST_FIRST.index)

    @property
    def rate(self) -> str:
        """Its verdict, or how often each occurred if they differ: ``invalid 3 of 20, valid 17 of 20``."""
        counts, total = Counter(outcome.verdict for outcome in self.outcomes), self.run_count
        if self.failover is not None or total in counts.values():
            return self.verdict
        return ", ".join(f"{one} {counts[one]} of {total}" for one in _WORST_FIRST if counts[one]) or "not run yet"

    @property
    def is_settled(self) -> bool:
        """Whether it has ended as its command expects, so that a reader need not act on its losses."""
        return self.state in (State.EXPECTED, State.DECIDED)

    @cached_property
    def worst(self) -> Run:
        """The run that shows best why the cell has its state or its verdict; one that has not run if it has none."""

        def weight(run: Run) -> tuple[float, ...]:
            outcome, expected = run.outcome, self.expected
            fits = bool(expected) and outcome.verdict != UNKNOWN and is_expected(outcome, expected)
            decides = bool(expected) and not is_undecided(outcome, expected)
            missing = (outcome.lost or 0) + (outcome.never_handled or 0) + (outcome.undecided or 0)
            is_invalid, down_s = outcome.verdict == INVALID, (outcome.rto_s or (0.0,))[0]
            return fits == self.is_settled, is_invalid, decides, missing, outcome.verdict != VALID, outcome.ran, down_s

        return max(self.runs, key=weight, default=Run(None, Outcome(why=("it has not run yet",))))

    @property
    def again(self) -> str:
        """The command that repeats it; empty if there is none."""
        folder = self.worst.outcome.folder
        return self.command or (shlex.join(("lab", "replay", folder)) if folder else "")

    @property
    def lost(self) -> int | None:
        """The most acknowledged messages that a run has lost; None if no run has counted them."""
        return max((outcome.lost for outcome in self.outcomes if outcome.lost is not None), default=None)

    @property
    def is_lost_by_failover(self) -> bool:
        """Whether the cut alone lost nothing, and the failover during it did."""
        return self.failover is not None and bool(self.failover.outcome.lost)

    @property
    def may_have_lost(self) -> bool:
        """Whether no loss is proven, but a run lacks messages, or has a verdict and could not look for them."""
        is_unread = any(run.is_decided and run.outcome.check(SURVIVAL).valid == UNKNOWN for run in self.runs)
        return not self.lost and (is_unread or any(outcome.undecided for outcome in self.outcomes))

    @property
    def single_copies(self) -> int:
        """The acknowledged messages that a cut has left on one node, unless a run has lost some."""
        return self.cut.single_copies if self.cut and not self.lost else 0

    @cached_property
    def allows_loss(self) -> bool | None:
        """Whether its settings allow a loss by the faults of some run; None if that is not known."""
        faults = [outcome.faults for outcome in self.outcomes if outcome.ran]
        return any(map(self.guarantee.allows_loss, faults)) if self.guarantee and faults else None

    @cached_property
    def standing(self) -> Standing:
        """KEPT only if each seed has a valid run that lost nothing, also where a bound of the plan allows that."""
        applies = {
            Standing.LOST: self.lost,
            Standing.UNHANDLED: any(outcome.never_handled for outcome in self.outcomes),
            Standing.BROKEN: self.verdict == INVALID,
            Standing.UNDECIDED: self.verdict != VALID or self.may_have_lost,
            Standing.NO_FAULT: not all(outcome.faults for outcome in self.outcomes),
            Standing.ALLOWS_LOSS: self.allows_loss,
            Standing.NO_FAILOVER: self.replicas == 1 or self.has_remark(*WITHOUT_FAILOVER),
        }
        return next((standing for standing, does in applies.items() if does), Standing.KEPT)

    @property
    def has_survived(self) -> bool:
        """Whether each run met faults, was valid and lost nothing, and not by luck."""
        return self.standing in (Standing.KEPT, Standing.NO_FAILOVER) and not self.single_copies

    @property
    def advice(self) -> Remedy:
        """What to change against its losses."""
        causes = (cause for outcome in self.outcomes if outcome.lost for cause in outcome.causes)
        return combined(cause.remedy for cause in causes) if self.remedy is None else self.remedy

    @property
    def drawbacks(self) -> list[str]:
        """What its advice costs, or needs besides."""
        losing = (outcome for outcome in self.outcomes if outcome.lost)
        of_runs = (one.text for outcome in losing for one in outcome.sentences_of(SentenceKind.DRAWBACK))
        return [*filter(None, (self.advice.drawback, *of_runs))]

    @property
    def remarks(self) -> list[ResultWarning]:
        """What limits it and its runs."""
        return [*(warning for outcome in self.outcomes for warning in outcome.remarks), *self.notes]

    def has_remark(self, *kinds: WarningKind) -> bool:
        """Return whether one of its remarks has one of these kinds."""
        return any(warning.kind in kinds for warning in self.remarks)

    @property
    def measured_runs(self) -> list[Run]:
        """The runs that count for the figures."""
        return [run for run in self.runs if run.is_decided and run is not self.failover]

    @property
    def down_part(self) -> str:
        """What the longest outage has hit, such as "only broker-a"; empty if that was the whole cluster."""
        return down_part(downtime for run in self.measured_runs for downtime in run.outcome.downtimes)

    def range_of(self, figure: Figure) -> Interval | None:
        """Return the lowest and the highest bound of a figure; None if no run has measured it."""
        runs = [self.failover] if self.failover and self.is_lost_by_failover and figure.is_loss else self.measured_runs
        return whole_range(run.figures.get(figure) for run in runs)

    def linearizable(self, subject: str) -> Counter[str]:
        """Return how many decided runs have each answer for a key of `Run.linearizable`."""
        return Counter(run.linearizable[subject] for run in self.runs if run.is_decided and subject in run.linearizable)


def whole_range(ranges: Iterable[Interval | None]) -> Interval | None:
    """Return the range that covers all these; None without any."""
    if not (bounds := [each for each in ranges if each]):
        return None
    upper_bounds = [upper for _, upper in bounds if upper is not None]
    return min(lower for lower, _ in bounds), max(upper_bounds) if len(upper_bounds) == len(bounds) else None


@dataclass(frozen=True)
class BatchResult:
    """All cells of a command. `axis` says what their rows are, such as "cut". Without it, they differ by settings."""

    title: str
    cells: Sequence[CellResult]
    axis: str = ""
    command: str = ""
    title_names_system: bool = False
    change: str = ""
    """Replaces the advice that follows from the runs."""
    summary: str = ""
    """Replaces the number of cells that are as expected."""
    doubts: Sequence[str] = ()
    """Why valid runs do not make the result valid."""
    limits: Sequence[str] = ()
    """What could change a reader's conclusion. A terminal shows these, too."""
    notes: Sequence[str] = ()
    """Only for the page."""
    appendix: Sequence[Block] = ()
    has_equal_faults: bool = True
    stored_servers: str = ""
    """Those of the cells' stored results, with their release."""
    recommendation: Recommendation | None = None
    """The manual's, whatever these runs show."""
    is_plan_changed: bool = False
    """Whether options have changed the cell that tries the `recommendation`."""

    @property
    def runs(self) -> list[Run]:
        """Those of all cells."""
        return [run for cell in self.cells for run in cell.runs]

    @property
    def missing_runs(self) -> int:
        """How many runs an interruption has left out."""
        return sum(cell.missing_runs for cell in self.cells)

    @property
    def has_expectations(self) -> bool:
        """Whether its command expects a result of each cell."""
        return any(cell.state for cell in self.cells)

    @property
    def exit_code(self) -> ExitCode:
        """0 if all cells are as expected, or else if all runs are valid."""
        if self.has_expectations:
            return exit_code_of(cell.state for cell in self.cells if cell.state)
        lacking = [UNKNOWN] * bool(self.missing_runs or self.doubts)
        return worst_verdict_code([*(run.outcome.verdict for run in self.runs), *lacking])

    @cached_property
    def columns(self) -> dict[str, list[CellResult]]:
        """The cells by their columns."""
        return {
            name: [cell for cell in self.cells if cell.column == name]
            for name in dict.fromkeys(cell.column for cell in self.cells)
        }

    @cached_property
    def recommended(self) -> list[CellResult]:
        """The cells that try the manual's recommendation, if all of them have survived."""
        cells = [cell for cell in self.cells if self.recommendation and cell.name == self.recommendation.cell]
        return cells if all(cell.has_survived for cell in cells) else []

    @cached_property
    def figures(self) -> list[Figure]:
        """All figures in the order of the table, with one for each fault of any decided run."""
        of_faults = (figure for run in self.runs if run.is_decided for figure in run.figures if figure.fault)
        return [ACKNOWLEDGED, LOST, *dict.fromkeys(of_faults), LOST_WITHOUT_FAULT, *OF_SERVICE]

    @cached_property
    def linearizable_subjects(self) -> list[str]:
        """The keys of `Run.linearizable` that any run has."""
        return list(dict.fromkeys(subject for run in self.runs for subject in run.linearizable))

    @cached_property
    def footnotes(self) -> Footnotes:
        """The cause of each run that is not valid, and each remark once."""
        causes = footnotes_of((cell.label, outcome) for cell in self.cells for outcome in cell.outcomes).causes
        cells = (cell for cell in self.cells if cell.runs or cell.notes)
        return Footnotes(causes, shared_warnings((cell.label, cell.remarks) for cell in cells))
