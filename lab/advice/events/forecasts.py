"""Predicts from a topic's settings how many messages a failure may lose and whether service goes on, for `lab audit`.

Whether it may lose any is decided in `promises`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Bound, Purpose
from lab.advice.events.event import Event, Operator
from lab.advice.findings.finding import Finding, Severity
from lab.advice.findings.forecast import Failure, Forecast, Loss, Service, duration_text
from lab.systems.interface.known_losses import KnownLoss

EMPTY_LEADER: Final = "all messages, if the leader returns empty"
FREQUENT_FSYNC_S: Final = 2.0
"""With such an interval a slow fsync is nearly always under way, and writes to its file wait for it."""
_RESTARTS: Final = frozenset({Failure.ALL_DOWN, Failure.REPLACEMENT, Failure.QUICK_RESTART})
"""After these, a node may lead that has lost some of what it had confirmed."""


def forecast_of(event: Event, claims: Claims) -> Forecast:
    """Return the worst that the claims allow."""
    if event.forecast is not None:
        return event.forecast(event, claims)
    promised = event.promised(claims)
    failures = frozenset(event.failures)
    loss, extent, bound_s = (Loss.NONE, "", None) if promised.holds else _possible_loss(event, claims)
    service = _service(event, claims)
    if Failure.FROZEN in failures and claims.may_split:  # two leaders may remain if only one node notices the split
        service = max(service, Service.NEEDS_OPERATOR)
    forecast = Forecast(event.name, loss, service, extent, bound_s, promised.why)
    if empty_leader_advice(event, claims):
        why = "The leader can become the only replica in sync. No other may then lead, even if it has every message."
        forecast = replace(forecast, loss=Loss.UNBOUNDED, service=Service.STOPS, extent=EMPTY_LEADER, why=why)
    forecast = replace(forecast, loses_only_deliveries=event.loses_only_deliveries(claims))
    return replace(forecast, failures=failures, fails_audit=event.fails_audit, gates_only_loss=event.gates_only_loss)


def empty_leader_advice(event: Event, claims: Claims) -> str:
    """Return what keeps a leader from leading again with an empty disk after an event; empty if it cannot do so, or if
    the claims allow a loss anyway."""
    is_exposed = {Failure.LEADER_ALONE, Failure.DISK_LOST}.issubset(event.failures)
    return claims.outlook.against_empty_leader if is_exposed and event.promised(claims).holds else ""


def with_findings(forecast: Forecast, findings: Sequence[Finding]) -> Forecast:
    """Return the forecast for a cluster that also has these findings."""
    for finding in findings:
        service = _service_despite(finding, forecast.failures)
        is_harmed = finding.harms(forecast.failures)
        if not is_harmed and service is Service.CONTINUES:
            continue
        forecast = replace(forecast, service=max(forecast.service, service))
        if is_harmed and finding.severity is Severity.LOSS and forecast.loss is not Loss.UNBOUNDED:
            extent = f"by {finding.kind}"
            forecast = replace(forecast, loss=Loss.UNBOUNDED, extent=extent, bound_s=None, why=finding.sentence)
        elif finding.severity is Severity.OUTAGE:
            forecast = replace(forecast, service=max(forecast.service, Service.DEGRADED))
        forecast = replace(forecast, findings=tuple(dict.fromkeys((*forecast.findings, finding.kind))))
    return forecast


def _service_despite(finding: Finding, failures: frozenset[Failure]) -> Service:
    """Return the best service that a finding leaves in an event. A failed follower needs no failover."""
    if Failure.BROKER_DOWN not in failures:
        return finding.service_without_fault
    if Failure.FOLLOWER_DOWN in failures and finding.service is Service.NEEDS_OPERATOR:
        return Service.DEGRADED
    return finding.service


def with_defects(forecast: Forecast, defects: Mapping[str, KnownLoss]) -> Forecast:
    """Return the forecast for servers with these defects, by the ids of their findings. A defect loses messages in its
    events although the settings promise otherwise."""
    kinds = [kind for kind, defect in defects.items() if forecast.event in defect.events]
    if forecast.loss or not kinds:
        return forecast
    why = " ".join(defects[kind].what for kind in kinds)
    findings = (*forecast.findings, *kinds)
    return replace(
        forecast, loss=Loss.BOUNDED, extent="by a known defect", why=why, findings=findings, defects=tuple(kinds)
    )


def _possible_loss(event: Event, claims: Claims) -> tuple[Loss, str, float | None]:
    outlook = claims.outlook
    failures = event.failures
    if event.loses_only_deliveries(claims):
        extent = "one message for each consumer" if claims.pops_singly else "what is on its way to consumers"
        return Loss.BOUNDED, extent, None
    if Failure.CONSUMER_DOWN in failures:
        return Loss.BOUNDED, "what the consumer holds", None
    stays = claims.successor == "never" or (claims.successor == "by-hand" and event.operator is Operator.WAITS)
    stays |= Failure.QUICK_RESTART in failures and not claims.restart_forces_election and not claims.written
    is_replaced = claims.replicas > 1 and not stays
    is_emptied_in_turn = Failure.REPLACEMENT in failures and claims.ephemeral
    if is_emptied_in_turn or (Failure.DISK_LOST in failures and not is_replaced):
        return Loss.UNBOUNDED, "all messages", None
    if Failure.FROZEN in failures and claims.may_split:
        return Loss.UNBOUNDED, "two nodes may lead at once, and the sends to one of them are dropped", None
    if Failure.LEADER_ALONE in failures and claims.copies == 1:
        if claims.min_in_sync > 1:
            return Loss.BOUNDED, "the sends that wait", None
        if Failure.DISK_LOST in failures and claims.successor == "in-sync" and not outlook.alone:
            return Loss.UNBOUNDED, EMPTY_LEADER, None
        return _within(outlook.alone) if outlook.alone else (Loss.UNBOUNDED, "all that the leader takes alone", None)
    if (Failure.ALL_DOWN in failures or not is_replaced) and not claims.synced:
        if outlook.unsynced is None:
            return Loss.UNBOUNDED, "all that is not synced", None
        if outlook.unsynced.seconds:
            return _within(outlook.unsynced)
    if is_replaced and claims.copies >= claims.replicas and _RESTARTS.isdisjoint(failures):
        return Loss.NONE, "", None  # no follower lags behind an acknowledgement
    if Failure.SECOND_FAILURE in failures and not outlook.alone:
        return Loss.UNBOUNDED, "all that the next leader lacks", None
    return Loss.BOUNDED, "the replication lag", None


def _within(bound: Bound) -> tuple[Loss, str, float]:
    return Loss.BOUNDED, f"about {duration_text(bound.seconds)} of sends", bound.seconds


def _service(event: Event, claims: Claims) -> Service:
    fragile = [quorum for quorum in claims.quorums if quorum.spare <= 0]
    if Failure.ALL_DOWN in event.failures:
        return Service.STOPS
    if event.role:
        return Service.DEGRADED if any(quorum.role == event.role for quorum in fragile) else Service.CONTINUES
    if Failure.DISK_SLOW in event.failures:
        return Service.DEGRADED if _waits_for_disk(claims) else Service.CONTINUES
    if Failure.BROKER_DOWN not in event.failures:
        return Service.CONTINUES
    if Failure.FOLLOWER_DOWN in event.failures and not claims.spreads_leaders:
        if claims.replicas == 1 or not any(quorum.purpose is Purpose.SENDS for quorum in fragile):
            return Service.CONTINUES
        of_group = Service.STOPS
    elif any(one.role == "broker" and one.purpose in (Purpose.SENDS, Purpose.FAILOVER) for one in fragile):
        of_group = Service.STOPS
    elif Failure.DISK_FULL in event.failures and claims.outlook.leads_with_full_disk:
        of_group = Service.STOPS  # no other replica takes over
    elif Failure.SECOND_FAILURE in event.failures and claims.successor == "in-sync" and claims.copies == 1:
        of_group = Service.STOPS  # the lost leader was the only replica that may lead
    elif claims.fails_over or claims.successor == "leaderless":
        keeps_consumers = Failure.LEADER_ALONE in event.failures and claims.outlook.isolated_leader_keeps_consumers
        return Service.DEGRADED if keeps_consumers else Service.CONTINUES
    else:
        is_promoted = claims.successor == "by-hand" and Failure.REPLACEMENT not in event.failures
        of_group = Service.NEEDS_OPERATOR if is_promoted else Service.STOPS
    return Service.DEGRADED if claims.outlook.independent_groups > 1 else of_group


def _waits_for_disk(claims: Claims) -> bool:
    unsynced = claims.outlook.unsynced
    return claims.synced or claims.leader_synced or (unsynced is not None and unsynced.seconds <= FREQUENT_FSYNC_S)
