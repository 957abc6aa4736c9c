"""Says what a trial of programs has not tried: the usual mistakes that its faults could not expose, and the losses
that the settings allow. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum, auto
from itertools import pairwise
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import Remedy
from checkers.programs.failed_sends import failure_counts
from checkers.programs.faults import fault_end_ns
from checkers.programs.handling import was_killed
from checkers.programs.observations import FailedSends, Flow, Omission, Untried
from checkers.programs.output import RecordedProgram
from checkers.programs.recording import Recording
from checkers.results.risk import Hit
from checkers.text.formatting import listed
from lab.plan_checks.checked_plan import CheckedPlan
from lab.plan_checks.remedied import lacking_changes
from lab.programs.fault_names import FOLLOWERS_AWAY, LAST_PROMOTION, LONE_LEADER, ONLY
from lab.systems.interface.programs import ProgramGuide

RETRIES_S: Final = 5.0
"""Clients usually retry a send for about so long."""
WEAK_ANSWERS_S: Final = 2.0
"""A leader without followers answers weakly for so long before it is killed."""


class Obstruction(StrEnum):
    """Why a trial does not have the faults that put weak answers at risk, or that make sends fail."""

    OTHER_FAULTS = auto()
    BOUNDS = auto()
    TIME_LIMIT = auto()
    PROMOTION = auto()
    CONSUMERS = auto()


@dataclass(frozen=True, slots=True)
class TrialScope:
    """What decides which mistakes a trial can expose, apart from its recording."""

    checked: CheckedPlan
    claims: Claims
    obstruction: Obstruction | None = None
    provokes_lag: bool = False  # its faults lose a leader whose followers have fallen behind


_OBSTRUCTIONS = {
    Obstruction.BOUNDS: "a further failover might break --once, --max-failed or the plan's bounds",
    Obstruction.TIME_LIMIT: "the time limit has no room for a further failover",
    Obstruction.PROMOTION: "a second failover could lose acknowledged messages on this cluster",
    Obstruction.CONSUMERS: "a further failover could make correct consumers skip messages; test the producer alone",
}


def may_hide_failover(claims: Claims) -> bool:
    """Return whether the cluster elects a leader so quickly that no send may fail, and can lose all followers for a
    while without a loss of messages."""
    return claims.successor == "majority" and claims.replicas > 2 and claims.synced and claims.election_s < RETRIES_S


def omissions(
    scope: TrialScope, recording: Recording, flow: Flow, guide: ProgramGuide
) -> Iterator[tuple[Omission, str]]:
    """Yield each thing that a finished trial has not tried, with a clause that says so."""
    claims = scope.claims
    if all(fault.hit is not Hit.BROKERS for fault in recording.faults):
        yield Omission.FAULTS_OF_BROKERS, "the mistakes of producers, since no broker failed"
    elif scope.obstruction is Obstruction.OTHER_FAULTS:
        yield Omission.FAULTS_OF_BROKERS, "the usual mistakes of producers, since the default faults were replaced"
    else:
        yield from _of_failed_sends(scope, recording, flow)
        yield from _of_weak_answers(scope, recording, flow)
    for consumer in recording.programs(name for name in flow.consumers if name not in flow.producers):
        if crash := _crash_text(consumer, recording):
            yield Omission.SHORT_LIFE, f"whether the consumers go on after a further failover, since {crash}"
    question = "whether a consumer that crashes loses messages that it has not finished"
    spared = [one.name for one in recording.programs(flow.consumers) if not was_killed([one], recording.faults)]
    if len(spared) == len(flow.consumers):
        yield Omission.KILL_OF_CONSUMER, f"{question}, since none was killed"
    elif spared:
        yield Omission.KILL_OF_OTHER_CONSUMERS, f"{question}, for {listed(spared)}, which no fault has killed"
    to_copy = claims.to_copy_after_promotion if claims.to_copy is None else claims.to_copy
    if (cause := _cause_text(to_copy, scope.checked, guide)) and not scope.provokes_lag:
        omission = (
            Omission.LAGGING_FOLLOWERS if claims.replicas > 1 and claims.to_copy is not None else Omission.SETTING
        )
        yield omission, f"the loss of a leader's newest messages with its disk, which is possible{cause}"
    for remedy, event in ((claims.to_write, "a kill of all brokers"), (claims.to_sync, "a power cut")):
        if (
            guide.waits_for and not claims.synced and (cause := _cause_text(remedy, scope.checked, guide))
        ):  # else the promise says it
            yield Omission.SETTING, f"{event}, in which a loss is possible{cause}"


def untried_event(t_ns: int, omission: Omission, clause: str, command: str = "") -> Untried:
    """Return the event for one result of `omissions`."""
    return Untried(t_ns=t_ns, omission=omission, text=f"Not tried: {clause}.", command=command)


def _of_failed_sends(scope: TrialScope, recording: Recording, flow: Flow) -> Iterator[tuple[Omission, str]]:
    """Yield why the default faults may not have shown what the producer does after a failed send."""
    producer = recording.program(*flow.producers)
    away = next((fault for fault in recording.faults if fault.id == FOLLOWERS_AWAY), None)
    is_quick = may_hide_failover(scope.claims)
    if is_quick and away is None:
        text = "swallowing the error of a send, or reporting success before the answer, since retries may have hidden"
        yield Omission.FAILED_SENDS if scope.obstruction else Omission.SHORT_LIFE, f"{text} each fault"
    elif is_quick and away and max(producer.acknowledged.lines_ns, default=0) <= fault_end_ns(away):
        silence = f"{producer.name} acknowledged nothing after {away.name}: it is done, or hangs"
        reason = _crash_text(producer, recording) or silence
        yield Omission.SHORT_LIFE, f"whether the producer goes on after sends have failed, since {reason}"
    elif not any(sum(failure_counts(recording, one).by_fault.values()) for one in recording.all(FailedSends)):
        text = "swallowing the error of a send, if its retries have outlasted each outage"
        yield Omission.LONG_OUTAGE, f"{text}; --failed has counted no failed send"


def _of_weak_answers(scope: TrialScope, recording: Recording, flow: Flow) -> Iterator[tuple[Omission, str]]:
    """Yield why the default faults may not have shown whether the producer ignores the send status."""
    claims = scope.claims
    if claims.to_answer_weakly:
        text = "ignoring the send status, which does harm only where a master waits for its slave"
        yield Omission.OTHER_CLUSTER, text
    elif (
        claims.weak_answer_s and claims.successor == "by-hand" and (why := _why_no_weak_answer(scope, recording, flow))
    ):
        yield why[0], f"ignoring the send status, since {why[1]}"


def _crash_text(program: RecordedProgram, recording: Recording) -> str:
    """Return a clause if a program has ended with an error during the faults that it need not outlast."""
    for end in program.exits[-1:]:
        if end.is_own and end.code and recording.is_further(end.t_ns):
            return f"{program.name} ended with {end.code}"
    return ""


def _why_no_weak_answer(scope: TrialScope, recording: Recording, flow: Flow) -> tuple[Omission, str] | None:
    """Return why the producer has not gone through the loss of a leader that has answered weakly; None if it has."""
    if scope.obstruction is Obstruction.PROMOTION:
        return Omission.SETTING, _OBSTRUCTIONS[scope.obstruction]
    if scope.obstruction is not None:
        return Omission.WEAK_ANSWERS, _OBSTRUCTIONS[scope.obstruction]
    producer = recording.program(*flow.producers)
    by_id = {fault.id.removeprefix(ONLY): fault for fault in recording.faults}
    last_ns = max(producer.acknowledged.lines_ns, default=0)
    if LONE_LEADER in by_id and LAST_PROMOTION not in by_id and producer.was_stopped:
        return Omission.SHORT_LIFE, "no follower returned in time for a further promotion"
    if LONE_LEADER in by_id and last_ns > fault_end_ns(by_id[LONE_LEADER]):
        calm_ns = [t_ns for t_ns in producer.acknowledged.lines_ns if t_ns < recording.faults[0].at_ns]
        pause_s = max((later - earlier for earlier, later in pairwise(calm_ns)), default=0) / 1e9
        if pause_s > WEAK_ANSWERS_S:
            return Omission.SHORT_LIFE, f"{producer.name} pauses for {pause_s:.0f} s, and may have got no weak answer"
        return None
    if code := next((end.code for end in producer.exits[-1:] if end.is_own), None):
        return Omission.SHORT_LIFE, f"{producer.name} ended with {code} before the last failover was over"
    if FOLLOWERS_AWAY in by_id or not producer.was_stopped:
        return Omission.SHORT_LIFE, f"{producer.name} did not go on until after the last failover: it is done, or hangs"
    return Omission.SHORT_LIFE, "the former leader did not catch up in time for a further failover"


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
