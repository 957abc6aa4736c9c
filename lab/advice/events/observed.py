"""Extracts from a run of `lab assess` the cluster's state before, during and after each fault.

The run's outcome keeps this as JSON, since its folder may be elsewhere.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from checkers.checks.service.never_recovered import NEVER_RECOVERED
from checkers.checks.soundness.history_sound import NAME as HISTORY_SOUND
from checkers.declarations.check_names import CheckCode
from checkers.facts.fault_sends import FaultSends
from checkers.facts.service.group_outages import GroupOutage
from checkers.programs.result import parse_programs_result
from checkers.results.fault_row import FaultRow, parse_fault_rows
from checkers.results.older_verdicts import handover_in
from checkers.results.risk import RiskGap
from checkers.results.summary import Interval, RecoveryState
from lab.stages.results.outcome import Outcome
from nemesis.injectors.planned_restarts import Handover

NO_OUTAGE: Final = (None, RecoveryState.NONE_VISIBLE, RecoveryState.NO_DATA)
"""Values of a fault's ``rto.state`` in verdict.json."""


class Service(msgspec.Struct, frozen=True):
    """The state of the cluster just before a fault."""

    producers: bool | None = None  # sends were acknowledged steadily
    acknowledged: int = 0
    behind: tuple[str, ...] | None = None  # the followers that lagged


class DiskRequests(msgspec.Struct, frozen=True):
    """What the targets of a fault asked of their disks while it lasted."""

    writes: int = 0
    fsyncs: int = 0
    no_space: int = 0  # the requests that were refused for lack of room
    checkpoint: str = ""  # the periodic write that the lab began early, such as "a snapshot"
    served_without_room: bool = False  # for so long that each file that grows with the messages has needed some
    file_system: str = ""  # of a full disk without FUSE; its counts are those that the node's files and logs prove


class Reaction(msgspec.Struct, frozen=True):
    """What had happened when a fault was healed; None where the lab did not watch for it."""

    failover: bool | None = None
    producers: bool | None = None  # they were served again
    consumers: bool | None = None
    disk: DiskRequests = DiskRequests()


class ObservedFault(msgspec.Struct, frozen=True, kw_only=True):
    """One fault, or one step of a roll."""

    kind: str = ""
    targets: tuple[str, ...] = ()
    lasted_s: float = 0.0
    roll: str | None = None  # the id of the roll of which it is a step
    handover: Handover = Handover.NONE
    is_patient: bool = True  # its roll has waited for the replicas before it
    was_killed: bool = False  # the node of a step has not ended within its grace period
    no_risk: RiskGap | None = None  # why it could not have shown a loss
    sends: FaultSends | None = None  # None in the outcomes of earlier releases
    before: Service | None = None
    had_recovered: bool | None = None  # from earlier faults, with level replicas; None if it did not wait for that
    reaction: Reaction = Reaction()
    producers: str | None = None  # how their downtime ended
    consumers: str | None = None
    span: tuple[float, float] | None = None  # of the fault and of the certain downtimes, in seconds of the run
    producers_span: tuple[float, float] | None = None
    consumers_span: tuple[float, float] | None = None
    earlier_standstill_s: Interval | None = None  # the rest of one of the consumers that began before it
    failover_s: float | None = None  # when another node was first seen to lead in place of a target, even if healed
    coordinators: tuple[str, ...] = ()  # of the consumer group, if the lab has asked for them
    processor_wait: dict[str, Any] | None = None
    groups_down: tuple[GroupOutage, ...] = ()  # while other groups served

    @property
    def has_disturbed_sends(self) -> bool:
        """Whether sends failed, waited, or had to go to another group."""
        return self.producers not in NO_OUTAGE or bool(self.groups_down)

    @property
    def producers_waited(self) -> bool:
        """Whether no send was seen to succeed again before the healing."""
        return self.producers == RecoveryState.AFTER_HEAL and not self.reaction.producers

    @property
    def consumers_waited(self) -> bool:
        """The same for deliveries."""
        return self.consumers == RecoveryState.AFTER_HEAL and not self.reaction.consumers


class Observed(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What an assessment needs of a run beyond its summary."""

    faults: dict[str, ObservedFault] = {}  # by their ids, in the order of time
    unsupported: str = ""  # sentences, if the vendor does not support a change of the version
    never_recovered: bool = msgspec.field(default=False, name=NEVER_RECOVERED)
    failed_sends: int = msgspec.field(default=0, name="failed sends")
    kills_with_messages: int | None = None  # at which a user's consumer provably held one; None without programs


def observed_in(outcome: Outcome) -> Observed:
    """Return what an outcome has kept of `observed_from`, also if an earlier release stored it."""
    faults = {
        name: fault if "handover" in fault else {**fault, "handover": handover_in(fault.get("done", ""))}
        for name, fault in outcome.examined.get("faults", {}).items()
    }
    return msgspec.convert({**outcome.examined, "faults": faults}, Observed)


def observed_from(verdict: Mapping[str, Any]) -> Observed:
    """Read the content of verdict.json."""
    records = verdict["records"]
    anomalies = {(each["type"], each["severity"]) for record in records for each in record["anomalies"]}
    counts = {record["checker"]: record["counts"] for record in records}.get(HISTORY_SOUND, {})
    programs = (record["details"] for record in records if record["checker"] == CheckCode.PROGRAMS_GO_ON)
    flows = parse_programs_result(next(programs, {})).flows
    return Observed(
        faults={fault.id: _fault(fault) for fault in parse_fault_rows(verdict["faults"])},
        unsupported=" ".join(dict.fromkeys(filter(None, (way["unsupported"] for way in verdict.get("ways", ()))))),
        never_recovered=(NEVER_RECOVERED, "violation") in anomalies,
        failed_sends=counts.get("send fail", 0) + counts.get("send info", 0),
        kills_with_messages=sum(flow.kills_with_messages for flow in flows) if flows else None,
    )


def _fault(fault: FaultRow) -> ObservedFault:
    injection = fault.injection_evidence
    healing = fault.healing_evidence
    of_producers = fault.rto or {}
    of_consumers = fault.consumer_rto or {}
    return ObservedFault(
        kind=fault.kind,
        targets=fault.targets,
        lasted_s=fault.healing.begin_s - fault.injection.end_s,
        roll=injection.get("roll"),
        handover=Handover(injection.get("handover", Handover.NONE)),
        is_patient=injection.get("patient", True),
        was_killed=injection.get("overran", False),
        no_risk=fault.no_risk,
        sends=msgspec.convert(fault.sends, FaultSends | None),
        before=msgspec.convert(injection.get("service"), Service | None),
        had_recovered=injection.get("recovered"),
        reaction=msgspec.convert(healing.get("reaction") or {}, Reaction),
        producers=of_producers.get("state"),
        consumers=of_consumers.get("state"),
        span=(fault.injection.end_s, max(fault.injection.end_s, fault.healing.begin_s)),
        producers_span=of_producers.get("certain"),
        consumers_span=of_consumers.get("certain"),
        earlier_standstill_s=tuple(of_consumers["rto"]) if of_consumers.get("began_before") else None,
        groups_down=msgspec.convert(of_producers.get("groups_down", ()), tuple[GroupOutage, ...]),
        failover_s=fault.failover_s,
        coordinators=tuple(injection.get("coordinators", ())),
        processor_wait=of_producers.get("processor_wait"),
    )
