"""`FaultRow`: one fault in a verdict, with its times, its proof and what it cost, and its form in verdict.json."""

from collections.abc import Iterable, Mapping
from enum import Enum
from typing import Any, Final, NamedTuple

import msgspec

from checkers.results.fault_course import FaultCourse
from checkers.results.risk import RiskGap

UNKNOWN_OUTCOME: Final = "unknown"


class Proof(Enum):
    """Whether probes confirmed the state that an injection or a healing should have left behind."""

    TRUE = "true"
    FALSE = "false"
    UNSUPPORTED = "unsupported"
    MISSING = "missing"
    NOT_NEEDED = "not needed"

    @property
    def holds(self) -> bool:
        """Tell whether probes confirmed the injection or healing of a fault, or no confirmation was needed."""
        return self in {Proof.TRUE, Proof.NOT_NEEDED}


class Period(NamedTuple):
    """When an injection or a healing began and ended, in seconds of the run."""

    begin_s: float = 0.0
    end_s: float = 0.0


class FaultRow(msgspec.Struct, frozen=True, kw_only=True):
    """One fault of a run: what was done and when, whether it is proven, and what it cost.

    Every field has a default, since the verdicts of earlier releases lack some keys.
    """

    id: str = ""
    kind: str = ""
    title: str = ""
    asked: str = ""
    targets: tuple[str, ...] = ()
    done: str = ""
    injection: Period = msgspec.field(default=Period(), name="from")
    healing: Period = msgspec.field(default=Period(), name="to")
    is_healed: bool = msgspec.field(default=False, name="healed")
    is_permanent: bool = msgspec.field(default=False, name="permanent")
    injection_proof: Proof = msgspec.field(default=Proof.MISSING, name="injection proven")
    healing_proof: Proof = msgspec.field(default=Proof.MISSING, name="healing proven")
    rto: dict[str, Any] | None = None  # the producers' outage, from the details of the check recovery-time
    consumer_rto: dict[str, Any] | None = msgspec.field(default=None, name="consumer rto")
    rpo: dict[str, Any] | None = None  # the lost messages, from the details of the check loss-per-fault
    evidence: dict[str, Any] = {}  # its content depends on the kind of the fault
    sends: dict[str, Any] | None = None  # a `checkers.facts.fault_sends.FaultSends` as JSON
    noticed: dict[str, Any] | None = None  # from the details of the check monitoring-notices
    backlog: int | None = None  # the messages that waited when the fault began, if consuming removes them
    failover_s: float | None = None  # when another node was first seen to lead in place of a target
    hit_leader: bool = False  # a target was the last node seen to lead its group
    follower_reads: int | None = None  # the messages that consumers got from followers while their leader was dead
    no_risk: RiskGap | None = None  # why the fault put no message at risk
    outcome: str | None = None  # UNKNOWN_OUTCOME if the step may or may not have taken effect
    course: FaultCourse | None = None  # what happened to the sends

    @property
    def has_failed(self) -> bool:
        """Whether the injection is disproven or was not supported."""
        return self.injection_proof in (Proof.FALSE, Proof.UNSUPPORTED)

    @property
    def has_unknown_outcome(self) -> bool:
        """Whether the step may or may not have taken effect."""
        return self.outcome == UNKNOWN_OUTCOME

    @property
    def is_without_effect(self) -> bool:
        """Whether the step has tested nothing, like a transfer to the node that leads already."""
        return "leads_already" in self.injection_evidence or bool(self.healing_evidence.get("no_effect"))

    @property
    def injection_evidence(self) -> Mapping[str, Any]:
        """What the lab recorded with the injection."""
        return self.evidence.get("inject") or {}

    @property
    def healing_evidence(self) -> Mapping[str, Any]:
        """What the lab recorded with the healing."""
        return self.evidence.get("heal") or {}

    def to_json(self) -> dict[str, Any]:
        """Return the row as verdict.json and `Verdict.faults` have it."""
        always = {
            "id": self.id,
            "kind": self.kind,
            "title": self.title,
            "asked": self.asked,
            "targets": list(self.targets),
            "done": self.done,
            "from": list(self.injection),
            "to": list(self.healing),
            "healed": self.is_healed,
            "permanent": self.is_permanent,
            "injection proven": self.injection_proof.value,
            "healing proven": self.healing_proof.value,
            "rto": self.rto,
            "consumer rto": self.consumer_rto,
            "rpo": self.rpo,
            "evidence": self.evidence,
        }
        optional = {
            "sends": self.sends,
            "noticed": self.noticed,
            "backlog": self.backlog,
            "failover_s": self.failover_s,
            "hit_leader": self.hit_leader or None,
            "follower_reads": self.follower_reads,
            "no_risk": None if self.no_risk is None else self.no_risk.value,
            "outcome": self.outcome,
            "course": None if self.course is None else self.course.to_json(),
        }
        return always | {key: value for key, value in optional.items() if value is not None}


def parse_fault_rows(stored: Iterable[Mapping[str, Any]]) -> tuple[FaultRow, ...]:
    """Read the `faults` of a verdict of any release. Raises ValueError for a value of the wrong type."""
    return tuple(msgspec.convert(row, FaultRow) for row in stored)
