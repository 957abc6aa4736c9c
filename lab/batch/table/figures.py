"""The figures that a table of runs reads from each run, such as its lost messages, downtime and latency."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.facts.causes.loss_causes import UNATTRIBUTED
from checkers.results.fault_row import Proof
from checkers.results.figure_names import LAB_WAIT, SEND, SKIPPED, UNDISTURBED_SEND, quantile_ms
from checkers.results.linearizability_result import NO, READS, SENDS, UNKNOWN, YES
from checkers.results.result_warnings import Figure as Subject
from checkers.results.summary import Interval
from lab.batch.origin import Origin
from lab.batch.suite_cells import INVALID, VALID
from lab.stages.results.formatting import NOTHING
from lab.stages.results.outcome import LATENCY, RECOVERY, SURVIVAL, Outcome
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

    @property
    def is_loss(self) -> bool:
        """Whether it counts all or some of the lost messages."""
        return bool(self.fault) or self in (LOST, LOST_WITHOUT_FAULT)


LOST: Final = Figure("lost", "lost messages", is_count=True)
ACKNOWLEDGED: Final = Figure("acknowledged", "messages", is_count=True)
LOST_WITHOUT_FAULT: Final = Figure("lost_unattributed", "lost by no known fault", is_count=True, shown_from=1)
NEVER_HANDLED: Final = Figure("never_handled", "never handled", is_count=True, shown_from=1)
DOWNTIME: Final = Figure("rto_s", "longest downtime, s", subject=Subject.DOWNTIME)
MEDIAN: Final = Figure("undisturbed_p50_ms", "median latency, ms", subject=Subject.LATENCY)
P99: Final = Figure("undisturbed_p99_ms", "p99 latency, ms", subject=Subject.LATENCY)
RATE: Final = Figure("acknowledged_per_s", "acknowledged per s", subject=Subject.RATE)
_FAILOVER: Final = Figure("failover_s", "slowest failover, s")
_FAILED_SENDS: Final = Figure("failed_sends", "failed sends", is_count=True)
_LOST_WEAK: Final = Figure("lost_weak", "stored without a guarantee, and gone later", is_count=True, shown_from=1)
_SKIPPED_SENDS: Final = Figure("skipped_sends", SKIPPED, is_count=True, shown_from=1)
_REDELIVERED: Final = Figure("redelivered", "redeliveries", is_count=True)
_QUANTILE_OF_FIGURE: Final = {
    MEDIAN: (UNDISTURBED_SEND, "p50"),
    P99: (UNDISTURBED_SEND, "p99"),
    Figure("lab_wait_p99_ms", f"p99 {LAB_WAIT}, ms", shown_from=100): (LAB_WAIT, "p99"),
    Figure("send_p50_ms", ""): (SEND, "p50"),
    Figure("send_p99_ms", ""): (SEND, "p99"),
}
OF_SERVICE: Final = (
    *(NEVER_HANDLED, DOWNTIME, _FAILOVER, _FAILED_SENDS, _LOST_WEAK, _SKIPPED_SENDS, _REDELIVERED),
    *(*_QUANTILE_OF_FIGURE, RATE),
)
"""The figures that follow the losses, in the order of a table."""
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

    seed: int | None
    outcome: Outcome
    is_earlier: bool = False  # an interrupted call has made it
    origin: Origin | None = None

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
            figures[LOST_WITHOUT_FAULT] = (least, most)
        if outcome.rto_s is not None:
            figures[DOWNTIME] = outcome.rto_s
        for figure, (quantity, quantile) in _QUANTILE_OF_FIGURE.items():
            if bounds := quantile_ms(outcome.check(LATENCY).metrics, quantity, quantile):
                figures[figure] = bounds
        answers = outcome.check(SURVIVAL).counts
        failovers_s = [fault.failover_s for fault in outcome.faults if fault.failover_s is not None]
        exact = {
            ACKNOWLEDGED: outcome.acknowledged,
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
        number = f" #{occurrences[fault.title]}" * (occurrences[fault.title] > 1)
        if not fault.rpo:
            continue
        least, most = fault.rpo["rpo_count"]
        if most or (Proof(fault.injection_proof).holds and not fault.no_risk):
            name, phrase = fault.title + number, (phrase_of(fault.spec) or fault.title) + number
            figure = Figure(f"lost:{name}", f"lost by {phrase}", is_count=True, fault=name)
            yield figure, (least if fault.rpo.get("proven") else 0, most)
