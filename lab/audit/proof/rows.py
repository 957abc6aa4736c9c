"""Turns the outcome of a run into a row of the proof's table: what the failure of one domain cost. Pure."""

from dataclasses import dataclass
from typing import Any, Final

from checkers.summary import RecoveryState
from lab.audit.proof.advice import remedy_for
from lab.audit.proof.failure_domains import FailureDomain
from lab.finished_runs.outcome import Outcome

FAULT: Final = "gone"
"""The id of the domain's failure in its plan."""
HEAD: Final = (
    "what fails",
    "lost",
    "downtime",
    "queues affected",
    "noticed after",
    "what would have helped",
    "command",
)
NOTHING_LOST: Final = {"unknown": "undecided", "invalid": "none, but invalid"}
"""What the table says if no message is proven lost although the run is not valid."""
MOMENT_S: Final = 0.5
"""In seconds: a shorter outage only delays a send a little."""


@dataclass(frozen=True, slots=True)
class Row:
    """What the failure of one domain cost. ``away_s`` is None if sends did not work again before the domain itself was
    back."""

    thing: str
    nodes: tuple[str, ...]
    verdict: str
    lost: int
    acknowledged: int
    outage_of: str
    away_s: float | None
    queues: int
    queues_all: int
    noticed: str
    helps: str
    command: str
    problem: str = ""
    report: str = ""

    @property
    def rank(self) -> tuple[float, ...]:
        """The sort key; the worst row has the smallest."""
        outage_of = float("inf") if self.away_s is None else self.away_s
        return (not self.problem, -self.lost, self.verdict == "valid", -outage_of, -self.queues)

    def cells(self) -> tuple[str, ...]:
        """Return the row's cells, in the order of `HEAD`."""
        if self.problem:
            return (self.thing, "?", "?", "?", "?", self.problem, self.command)
        lost = f"{self.lost:,} of {self.acknowledged:,}" if self.lost else NOTHING_LOST.get(self.verdict, "nothing")
        queues = f"{self.queues} of {self.queues_all}"
        return (self.thing, lost, self.outage_of, queues, self.noticed, self.helps or "–", self.command)

    def to_json(self) -> dict[str, Any]:
        """Return the row for programs."""
        return {name: getattr(self, name) for name in self.__slots__}


def row_of(domain: FailureDomain, outcome: Outcome, command: str, *, power: bool = True) -> Row:
    """Return the row for the outcome of a run: what the failure of this domain cost. `power` is False if hosts
    were killed instead of losing power."""
    if not outcome.ran:
        return Row(
            domain.title, domain.nodes, "", 0, 0, "", None, 0, 0, "", "", command, outcome.reason.splitlines()[0]
        )
    outage, outage_s = outage_of(next((fault.rto or {} for fault in outcome.faults if fault.id == FAULT), {}))
    lost = outcome.lost or 0
    return Row(
        domain.title,
        domain.nodes,
        outcome.verdict,
        lost,
        outcome.acknowledged or 0,
        outage,
        outage_s,
        outcome.examined.get("affected", 0),
        outcome.examined.get("queues", 0),
        _noticed_text(outcome.examined.get("noticed")),
        remedy_for(domain, lost=lost > 0, stays=outage_s is None, power=power),
        command,
        report=outcome.report or "",
    )


def _noticed_text(row: dict[str, Any] | None) -> str:
    """Return how soon the monitoring reported the fault."""
    if row is None or row["after"] is None:
        return "never"
    return f"{row['after'][1]:.1f} s"


def outage_of(recovery: dict[str, Any]) -> tuple[str, float | None]:
    """Return how long sends to the worst queue failed, as text and in seconds."""
    state = recovery.get("state", RecoveryState.NO_DATA)
    if state in (RecoveryState.NONE_VISIBLE, RecoveryState.NO_DATA):
        return "not at all", 0.0
    lower, upper = recovery["rto"]
    if state == RecoveryState.RECOVERED and upper is not None:
        return ("a moment" if upper < MOMENT_S else f"{lower:.1f}–{upper:.1f} s"), upper
    return "longer than it was gone" if state == RecoveryState.NEVER_BACK else "until it is back", None
