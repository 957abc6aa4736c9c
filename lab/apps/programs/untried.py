"""Lists what a run of `lab try` has not covered: client mistakes that its faults could not expose, and allowed losses.

The latter are the losses that the broker's settings permit. Pure.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum, auto
from typing import Any

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import Remedy
from checkers.programs.handling import was_killed
from checkers.programs.observations import ConsumerStop, Flow, Moment, Untried, UntriedKind
from checkers.programs.recording import Recording
from checkers.results.risk import Hit
from checkers.text.formatting import listed
from lab.apps.program_faults.fault_names import LAST_PROMOTION, ONLY, PRODUCER_CUT
from lab.plan.mistakes import ParsedToml
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.checking.remedied import lacking_changes
from lab.systems.interface.programs import ProgramGuide


class Obstruction(StrEnum):
    """Why a trial does not have all default faults."""

    OTHER_FAULTS = auto()
    BOUNDS = auto()  # of the plan
    OPTIONS = auto()  # --once or --max-failed
    PROMOTION = auto()
    CONSUMERS = auto()


@dataclass(frozen=True, slots=True)
class StatusPlan:
    """The plan of a second trial, in which the producer alone meets weak answers."""

    tables: Mapping[str, Any]
    source: ParsedToml


@dataclass(frozen=True, slots=True)
class TrialScope:
    """What decides which mistakes a trial can expose, apart from its recording."""

    checked: CheckedPlan
    claims: Claims
    obstruction: Obstruction | None = None
    provokes_lag: bool = False  # its faults lose a leader whose followers have fallen behind
    status_plan: StatusPlan | None = None  # it follows a pass


_OBSTRUCTIONS = {
    Obstruction.OPTIONS: "a further failover might break --once or --max-failed",
    Obstruction.PROMOTION: "a second failover could lose acknowledged messages on this cluster",
    Obstruction.CONSUMERS: "a further failover could make correct consumers skip messages; test the producer alone",
}


def omissions(
    scope: TrialScope, recording: Recording, flow: Flow, guide: ProgramGuide
) -> Iterator[tuple[UntriedKind, str]]:
    """Yield what the user has not supplied for a finished trial, each with a clause that says what that leaves out."""
    claims = scope.claims
    ids = {fault.id.removeprefix(ONLY) for fault in recording.faults}
    if all(fault.hit is not Hit.BROKERS for fault in recording.faults):
        yield UntriedKind.FAULTS_OF_BROKERS, "the mistakes of producers, since no broker failed"
    elif scope.obstruction is Obstruction.OTHER_FAULTS:
        yield UntriedKind.FAULTS_OF_BROKERS, "the usual mistakes of producers, since the default faults were replaced"
    elif scope.obstruction is Obstruction.BOUNDS:
        yield UntriedKind.SETTING, "crashes of the programs and long outages, since they might break the plan's bounds"
    elif PRODUCER_CUT not in ids:
        yield UntriedKind.SHORT_LIFE, f"a long outage and a crash of {flow.producers[0]}, since it ended before them"
    elif scope.status_plan is None and LAST_PROMOTION not in ids:
        yield from _status_omission(scope)
    question = "whether a consumer that is stopped loses messages that it has not finished"
    consumers = recording.programs(flow.consumers)
    spared = [one.name for one in consumers if not was_killed([one], recording.faults)]
    if not consumers:
        yield UntriedKind.KILL_OF_CONSUMER, f"{question}, since no consumer was given"
    elif spared and scope.obstruction is Obstruction.OTHER_FAULTS:
        yield UntriedKind.KILL_OF_OTHER_CONSUMERS, f"{question}, since no fault has stopped {listed(spared)}"
    if any(stop.moment is Moment.IDLE or stop.uncommitted_s for stop in recording.all(ConsumerStop)):
        yield UntriedKind.WORKING_CONSUMER, "a stop of each consumer at work"
    to_copy = claims.to_copy_after_promotion if claims.to_copy is None else claims.to_copy
    if (cause := _cause_text(to_copy, scope.checked, guide)) and not scope.provokes_lag:
        omission = (
            UntriedKind.LAGGING_FOLLOWERS
            if claims.replicas > 1 and claims.to_copy is not None
            else UntriedKind.UNSAFE_CLUSTER
        )
        yield omission, f"a leader that loses its disk can lose its newest messages{cause}"
    for remedy, event in ((claims.to_write, "a kill of all brokers"), (claims.to_sync, "a power cut")):
        if (
            guide.waits_for and not claims.synced and (cause := _cause_text(remedy, scope.checked, guide))
        ):  # else the promise says it
            yield UntriedKind.UNSAFE_CLUSTER, f"{event} can lose messages{cause}"


def _status_omission(scope: TrialScope) -> Iterator[tuple[UntriedKind, str]]:
    """Yield why the default faults have put no weak answer at risk; nothing for a system that gives none."""
    claims = scope.claims
    mistake = "ignoring the send status"
    if scope.obstruction is not None:
        omission = UntriedKind.SETTING if scope.obstruction is Obstruction.PROMOTION else UntriedKind.WEAK_ANSWERS
        yield omission, f"{mistake}, since {_OBSTRUCTIONS[scope.obstruction]}"
    elif claims.to_answer_weakly:
        yield UntriedKind.OTHER_CLUSTER, f"{mistake} does harm only where a master waits for its slave"
    elif claims.weak_answer_s and claims.successor != "by-hand":
        yield UntriedKind.SETTING, f"{mistake}, since its fault needs a master and a slave without automatic failover"


def untried_event(t_ns: int, omission: UntriedKind, clause: str, command: str = "") -> Untried:
    """Return the event for one result of `omissions`. Those about the cluster say nothing against the programs."""
    is_about_cluster = omission in (
        UntriedKind.OTHER_CLUSTER,
        UntriedKind.LAGGING_FOLLOWERS,
        UntriedKind.UNSAFE_CLUSTER,
    )
    text = f"{'About this cluster' if is_about_cluster else 'Not tried'}: {clause}."
    return Untried(t_ns=t_ns, omission=omission, text=text, command=command)


def _cause_text(remedy: Remedy | None, checked: CheckedPlan, guide: ProgramGuide) -> str:
    """Return the end of a sentence that names the servers' settings behind a remedy; empty if there are none."""
    if remedy is None:
        return ""
    of_servers = {
        key: value
        for key, value in remedy.settings.items()
        if not key.startswith("client.") and key not in guide.client_settings
    }
    if remedy.because and len(of_servers) == len(remedy.settings):
        return remedy.because
    if lacking := lacking_changes(checked.plan, checked.settings, of_servers):
        return " without " + " and ".join(f"{key}={value}" for key, value in lacking.items())
    return " because no other broker has a copy" if remedy.counts else ""
