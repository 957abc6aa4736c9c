"""The results of a comparison as values: each run's figures, and their ranges in a cell."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.facts.causes.loss_causes import UNATTRIBUTED
from checkers.results.fault_row import Proof
from checkers.results.figure_names import LAB_WAIT, SEND, SKIPPED, UNDISTURBED_SEND, quantile_ms
from checkers.results.linearizability_result import NO, READS, SENDS, UNKNOWN, YES
from checkers.results.result_warnings import Figure as Subject
from checkers.results.result_warnings import ResultWarning
from checkers.results.summary import Interval
from lab.batch.comparison.guarantee import Guarantee
from lab.batch.comparison.stored_results import Recommendation, StoredCell
from lab.batch.origin import Origin
from lab.batch.suite_cells import INVALID, VALID
from lab.stages.results.formatting import NOTHING
from lab.stages.results.outcome import LATENCY, RECOVERY, SURVIVAL, Outcome, down_part
from nemesis.phrases import phrase_of


@dataclass(frozen=True, slots=True)
class Figure:
    """Something that each run measures. `key` is its name in JSON and CSV, and `label` that in the table, if any."""

    key: str
    label: str
    is_count: bool = False
    fault: str = ""  # the fault whose lost messages it counts
    subject: Subject | None = None  # warnings name it so
    shown_from: float = 0  # the table has its row only if some cell reaches this value
    fault_phrase: str = ""  # that fault in a reader's words

    @property
    def is_part_of_loss(self) -> bool:
        """Whether it counts some of the lost messages."""
        return bool(self.fault) or self is _LOST_WITHOUT_FAULT


LOST: Final = Figure("lost", "lost messages", is_count=True)
_LOST_WITHOUT_FAULT: Final = Figure("lost_unattributed", "  by no known fault", is_count=True, shown_from=1)
NEVER_HANDLED: Final = Figure("never_handled", "never handled", is_count=True, shown_from=1)
DOWNTIME: Final = Figure("rto_s", "longest downtime, s", subject=Subject.DOWNTIME)
MEDIAN: Final = Figure("undisturbed_p50_ms", "median latency, ms", subject=Subject.LATENCY)
P99: Final = Figure("undisturbed_p99_ms", "p99 latency, ms", subject=Subject.LATENCY)
RATE: Final = Figure("acknowledged_per_s", "acknowledged per s", subject=Subject.RATE)
_FAILOVER: Final = Figure("failover_s", "slowest failover, s")
_FAILED_SENDS: Final = Figure("failed_sends", "failed sends", is_count=True)
_LOST_WEAK: Final = Figure("lost_weak", "  stored, gone later (allowed)", is_count=True, shown_from=1)
_SKIPPED_SENDS: Final = Figure("skipped_sends", SKIPPED, is_count=True, shown_from=1)
_REDELIVERED: Final = Figure("redelivered", "redeliveries", is_count=True)
_QUANTILE_OF_FIGURE: Final = {
    MEDIAN: (UNDISTURBED_SEND, "p50"),
    P99: (UNDISTURBED_SEND, "p99"),
    Figure("lab_wait_p99_ms", f"p99 {LAB_WAIT}, ms", shown_from=100): (LAB_WAIT, "p99"),
    Figure("send_p50_ms", ""): (SEND, "p50"),
    Figure("send_p99_ms", ""): (SEND, "p99"),
}
_FAILED_ANSWERS: Final = ("weaker status", "failed", "unknown outcome")


def range_text(figure: Figure, bounds: Interval | None) -> str:
    """Return a text such as ``0–13``. A figure without an upper bound reads ``> 13``."""
    if bounds is None:
        return NOTHING
    lower, upper = bounds
    if upper is None:
        return f"> {_number_text(figure, lower)}"
    return "–".join(dict.fromkeys(_number_text(figure, value) for value in (lower, upper)))


def _number_text(figure: Figure, value: float) -> str:
    if figure.is_count or value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 0.995 else f"{value:.2g}"


@dataclass(frozen=True)
class Run:
    """One run of a cell."""

    seed: int
    outcome: Outcome
    is_earlier: bool = False  # an interrupted call has made it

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
            least, most = outcome.check(CheckCode.LOSS_PER_FAULT).figure(f"RPO {UNATTRIBUTED} messages") or (0, 0)
            figures[_LOST_WITHOUT_FAULT] = (least, most)
        if outcome.rto_s is not None:
            figures[DOWNTIME] = outcome.rto_s
        for figure, (quantity, quantile) in _QUANTILE_OF_FIGURE.items():
            if bounds := quantile_ms(outcome.check(LATENCY).metrics, quantity, quantile):
                figures[figure] = bounds
        answers = outcome.check(SURVIVAL).counts
        failovers_s = [fault.failover_s for fault in outcome.faults if fault.failover_s is not None]
        exact = {
            NEVER_HANDLED: outcome.never_handled,
            _FAILOVER: max(failovers_s, default=None),
            _FAILED_SENDS: sum(answers.get(name, 0) for name in _FAILED_ANSWERS) if answers.get("attempted") else None,
            _LOST_WEAK: outcome.check(CheckCode.LOSS_PER_FAULT).counts.get("lost weaker"),
            _SKIPPED_SENDS: outcome.check(RECOVERY).counts.get(SKIPPED, 0) if outcome.check(RECOVERY).checker else None,
            _REDELIVERED: outcome.redelivered,
            RATE: outcome.check(RECOVERY).figure("acknowledged per s"),
        }
        return figures | {figure: (value, value) for figure, value in exact.items() if value is not None}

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
            phrase = phrase_of(fault.spec) or fault.title
            figure = Figure(f"lost:{name}", f"lost by {phrase}", is_count=True, fault=name, fault_phrase=phrase)
            yield figure, (least if fault.rpo.get("proven") else 0, most)


@dataclass(frozen=True)
class CellResult:
    """The ended runs of one combination of `values`, in the order of their seeds. `system` names its servers."""

    values: dict[str, str]
    system: str
    runs: tuple[Run, ...]
    notes: Sequence[str] = ()  # what is known before its runs, such as a setting that it leaves out
    replicas: int | None = None
    guarantee: Guarantee | None = None
    stored: StoredCell | None = None  # what the same plan once gave on the vendor's servers
    name: str = ""  # of a further cell
    own_keys: Collection[str] = ()  # the varied keys that a further cell sets itself
    ignored_keys: Sequence[str] = ()  # the varied settings that its servers ignore
    number: int = 0  # if set, sentences call it by this number, since its values are too long for a screen

    @property
    def label(self) -> str:
        """Its values, with their keys where they say nothing alone: ``dledger rate=50``."""
        if self.number:
            return f"cell {self.number}"
        words = [
            value if value[0].isalpha() and len(value) > len("false") else f"{key}={value}"
            for key, value in self.values.items()
            if value and key not in self.own_keys
        ]
        return " ".join(filter(None, [self.name, *words])) or "the cluster"

    @property
    def headings(self) -> list[str]:
        """Its values. Its name replaces the first that it sets itself, or else follows them."""
        named_key = next((key for key in self.values if key in self.own_keys), None)
        texts = [self.name if key == named_key else value for key, value in self.values.items()]
        return [*texts, self.name] if self.name and named_key is None else texts

    @cached_property
    def allows_loss(self) -> bool | None:
        """Whether its settings allow a loss by the faults of some run; None if that is not known."""
        runs = [run for run in self.runs if run.outcome.ran]
        if self.guarantee is None or not runs:
            return None
        return any(self.guarantee.allows_loss(run.outcome.faults) for run in runs)

    @property
    def remarks(self) -> list[ResultWarning]:
        """Those of all its runs."""
        return [warning for run in self.runs for warning in run.outcome.remarks]

    @property
    def decided_runs(self) -> list[Run]:
        """The runs that count for the figures."""
        return [run for run in self.runs if run.is_decided]

    @property
    def runs_with_loss(self) -> int | None:
        """How many of those have lost a message for certain; None if none of them has sent messages."""
        counts = [run.outcome.lost for run in self.decided_runs if run.outcome.lost is not None]
        return sum(map(bool, counts)) if counts else None

    @property
    def down_part(self) -> str:
        """What the longest outage has hit, such as "only broker-a"; empty if that was the whole cluster."""
        return down_part(downtime for run in self.decided_runs for downtime in run.outcome.downtimes)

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
    command: str = ""
    fixed_settings: Sequence[str] = ()  # each is KEY=VALUE
    has_equal_faults: bool = True  # apart from those that a varied key chooses
    stored_servers: str = ""  # those of the cells' stored results, with their release
    recommendation: Recommendation | None = None  # the manual's, whatever these runs show
    origins: Sequence[Origin] = ()  # of its runs

    @property
    def announced(self) -> set[str]:
        """The warnings that were shown before the first run."""
        return {*self.remarks, *(note for cell in self.cells for note in cell.notes)}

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
        of_service = (DOWNTIME, _FAILOVER, _FAILED_SENDS, _LOST_WEAK, _SKIPPED_SENDS, _REDELIVERED)
        losses = (LOST, *dict.fromkeys(of_faults), _LOST_WITHOUT_FAULT)
        return [*losses, NEVER_HANDLED, *of_service, *_QUANTILE_OF_FIGURE, RATE]

    @cached_property
    def linearizable_subjects(self) -> list[str]:
        """The keys of `Run.linearizable` that any run has."""
        return list(dict.fromkeys(subject for run in self.runs for subject in run.linearizable))
