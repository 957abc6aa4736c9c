"""The results of a comparison as values: each run's figures, and their ranges in a cell."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from checkers.check_names import CheckCode
from checkers.fault_row import Proof
from checkers.linearizability_result import NO, READS, SENDS, UNKNOWN, YES
from checkers.summary import Interval
from lab.batch.suite_cells import INVALID, VALID
from lab.finished_runs.outcome import LATENCY, RECOVERY, Outcome


@dataclass(frozen=True, slots=True)
class Figure:
    """Something that each run measures. `key` is its name in JSON and CSV, and `label` that for readers."""

    key: str
    label: str
    is_count: bool = False
    fault: str = ""  # the fault whose lost messages it counts


LOST: Final = Figure("lost", "lost messages", is_count=True)
NEVER_HANDLED: Final = Figure("never_handled", "never handled", is_count=True)
DOWNTIME: Final = Figure("rto_s", "longest downtime, s")
_METRIC_OF_FIGURE: Final = {
    Figure("send_p50_ms", "median latency, ms"): (LATENCY, "send p50 ms"),
    Figure("send_p99_ms", "p99 latency, ms"): (LATENCY, "send p99 ms"),
    Figure("acknowledged_per_s", "acknowledged per s"): (RECOVERY, "acknowledged per s"),
}


@dataclass(frozen=True)
class Run:
    """One run of a cell."""

    seed: int
    outcome: Outcome

    @property
    def is_decided(self) -> bool:
        """Whether the run is valid or invalid. The figures of other runs prove nothing."""
        return self.outcome.verdict in (VALID, INVALID)

    @cached_property
    def figures(self) -> dict[Figure, Interval]:
        """The lower and the upper bound of each figure that the run has measured."""
        outcome = self.outcome
        figures: dict[Figure, Interval] = {}
        if outcome.lost is not None:
            figures[LOST] = (outcome.lost, outcome.lost + (outcome.undecided or 0))
            figures.update(_losses_of_faults(outcome))
        if outcome.never_handled is not None:
            figures[NEVER_HANDLED] = (outcome.never_handled, outcome.never_handled)
        if outcome.rto_s is not None:
            figures[DOWNTIME] = outcome.rto_s
        for figure, (check, metric) in _METRIC_OF_FIGURE.items():
            if isinstance(value := outcome.check(check).figure(metric), int | float):
                figures[figure] = (value, value)
        return figures

    @property
    def linearizable(self) -> dict[str, str]:
        """The answers for sends and reads, or for the operations of a workload without messages."""
        if (answers := self.outcome.linearizable) is not None:
            return {SENDS: answers.sends, READS: answers.reads}
        if self.outcome.operations is None:
            return {}
        verdict = self.outcome.check(CheckCode.OPERATIONS_LINEARIZABLE).word
        return {"operations": {VALID: YES, INVALID: NO}.get(verdict, UNKNOWN)}


def _losses_of_faults(outcome: Outcome) -> Iterator[tuple[Figure, Interval]]:
    """Yield the lost messages of each fault that has put some at risk.

    Faults are named by their titles, since the same id may stand for another drawn fault with each seed. A fault that
    is only the nearest in time to a loss has the lower bound 0.
    """
    occurrences: Counter[str] = Counter()
    for fault in outcome.faults:
        occurrences[fault.title] += 1
        name = fault.title if occurrences[fault.title] == 1 else f"{fault.title} #{occurrences[fault.title]}"
        if not fault.rpo:
            continue
        least, most = fault.rpo["rpo_count"]
        if most or (Proof(fault.injection_proof).holds and not fault.no_risk):
            figure = Figure(f"lost:{name}", f"lost by {name}", is_count=True, fault=name)
            yield figure, (least if fault.rpo.get("proven") else 0, most)


@dataclass(frozen=True, slots=True)
class CellResult:
    """The ended runs of one combination of `values`, in the order of their seeds. `system` names its servers."""

    values: dict[str, str]
    system: str
    runs: tuple[Run, ...]

    @property
    def label(self) -> str:
        """Its values without their keys."""
        return ", ".join(filter(None, self.values.values()))

    @property
    def decided_runs(self) -> list[Run]:
        """The runs that count for the figures."""
        return [run for run in self.runs if run.is_decided]

    @property
    def runs_with_loss(self) -> int | None:
        """How many of those have lost a message for certain; None if none of them has sent messages."""
        counts = [run.outcome.lost for run in self.decided_runs if run.outcome.lost is not None]
        return sum(map(bool, counts)) if counts else None

    def count(self, verdict: str) -> int:
        """Return the number of runs with this verdict."""
        return sum(run.outcome.verdict == verdict for run in self.runs)

    def range_of(self, figure: Figure) -> Interval | None:
        """Return the lowest and the highest bound of a figure; None if no decided run has measured it."""
        bounds = [run.figures[figure] for run in self.decided_runs if figure in run.figures]
        if not bounds:
            return None
        upper_bounds = [upper for _, upper in bounds if upper is not None]
        return min(lower for lower, _ in bounds), max(upper_bounds) if len(upper_bounds) == len(bounds) else None

    def linearizable(self, subject: str) -> Counter[str]:
        """Return how many decided runs have each answer for a key of `Run.linearizable`."""
        return Counter(run.linearizable[subject] for run in self.decided_runs if subject in run.linearizable)


@dataclass(frozen=True)
class Comparison:
    """The cells of a plan, each of which is to have a run for each of the `seeds`."""

    plan: str
    seeds: Sequence[int]
    cells: Sequence[CellResult]
    remarks: Sequence[str] = ()

    @property
    def runs(self) -> list[Run]:
        """The runs of all cells."""
        return [run for cell in self.cells for run in cell.runs]

    @property
    def missing_runs(self) -> int:
        """How many runs an interruption has left out."""
        return len(self.seeds) * len(self.cells) - len(self.runs)

    @cached_property
    def figures(self) -> list[Figure]:
        """All figures in the order of the table, with one for each fault of any decided run."""
        of_faults = (figure for run in self.runs if run.is_decided for figure in run.figures if figure.fault)
        return [LOST, *dict.fromkeys(of_faults), NEVER_HANDLED, DOWNTIME, *_METRIC_OF_FIGURE]

    @cached_property
    def linearizable_subjects(self) -> list[str]:
        """The keys of `Run.linearizable` that any run has."""
        return list(dict.fromkeys(subject for run in self.runs for subject in run.linearizable))
