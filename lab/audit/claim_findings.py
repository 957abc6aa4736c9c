"""Findings that name the causes of bad forecasts: too few copies, no sync, and quorums without a spare node. Pure."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.explanation.formatting import listed, many
from checkers.outlook import Purpose, Quorum
from checkers.remedy import REPLICAS, Remedy
from lab.audit.rules import as_assumed, finding
from lab.events.subject import Subject
from lab.findings.finding import Finding, Severity
from lab.findings.forecast import Failure, Forecast, Loss, Service

Advise = Callable[[str], Mapping[str, str]]
"""Returns the fewest changes with which the claims promise the event with this name; none if none do."""

_ELECT: Final = "move to a mode in which a follower takes over by itself"
QUORUM_RULES: Final = {
    Purpose.SENDS: ("fragile-quorum", "sends need"),
    Purpose.FAILOVER: ("fragile-failover", "a failover needs"),
    Purpose.PROGRESS: ("fragile-offsets", "the progress of consumer groups needs"),
    Purpose.TRANSACTIONS: ("fragile-transaction-state", "the state of transactions needs"),
}


def claim_findings(subject: Subject, forecasts: Sequence[Forecast], advise: Advise) -> Iterator[Finding]:
    """Yield a finding for each cause of a possible loss or of an outage in these forecasts."""
    forecasts = [forecast for forecast in forecasts if not forecast.gates_only_loss]
    losing = [one for one in forecasts if one.loss is not Loss.NONE and not one.loses_only_deliveries]

    def having(failure: Failure) -> list[Forecast]:
        return [forecast for forecast in losing if failure in forecast.failures]

    if of_broker := having(Failure.BROKER_DOWN):
        yield from _too_few_copies(subject, of_broker, advise)
    for forecast in having(Failure.ALL_DOWN)[:1]:
        yield from _unsynced(subject, forecast)
    for forecast in having(Failure.CONSUMER_DOWN)[:1]:
        yield _early_acknowledgement(subject, forecast)
    yield from _single_copy_of_metadata(subject)
    yield from _outages(subject, forecasts)


def _too_few_copies(subject: Subject, losing: Sequence[Forecast], advise: Advise) -> Iterator[Finding]:
    claims = subject.claims
    of_disk = [forecast for forecast in losing if Failure.DISK_LOST in forecast.failures]
    if not of_disk:  # the copies are enough, and only held in memory
        return
    single = [forecast for forecast in losing if forecast.is_single_failure]
    shown = next((forecast for forecast in single if Failure.LEADER_ALONE in forecast.failures), of_disk[0])
    remedy = advise(of_disk[-1].event) or advise(shown.event)
    change = Remedy.from_table(remedy)
    setting = next(iter(change.settings), "")
    if claims.replicas == 1:
        setting = next((one.setting for one in claims.outlook.quorums if one.purpose is Purpose.SENDS), setting)
        setting, shown = setting if remedy and REPLICAS not in change.topology else "", of_disk[0]
        remedy = remedy or _to_copy(subject)
        kind, severity, problem = "single-copy", Severity.LOSS, "each message is on one node only"
    elif of_disk[0].is_single_failure:
        kind, severity, problem = "failover-loses", Severity.LOSS, "the next leader may lack acknowledged messages"
    else:
        kind, severity, problem = "lone-leader", Severity.RISK, "a leader without followers acknowledges alone"
    if kind == "failover-loses" and not remedy:
        found = _bounded_at_best(subject, problem)
    else:
        problem += f" ({subject.shown(setting)})" if setting else ""
        found = as_assumed(finding(subject, kind, severity, problem, setting, remedy=remedy), subject, setting)
    is_rare = claims.copies > 1 or (claims.all_in_sync and kind == "failover-loses")  # no event provokes that loss
    yield found if is_rare else replace(found, event=shown.event)


def _single_copy_of_metadata(subject: Subject) -> Iterator[Finding]:
    for quorum in subject.claims.quorums:
        if quorum.has_metadata and quorum.members == 1 and quorum.role == "broker" and subject.claims.replicas > 1:
            problem = f"one broker is the only {quorum.noun}, and so has the only valid copy of the metadata"
            found = finding(subject, "single-copy", Severity.LOSS, problem)
            yield replace(found, change=f"run three {quorum.noun}s", harmed_by=(frozenset({Failure.DISK_LOST}),))


def _bounded_at_best(subject: Subject, problem: str) -> Finding:
    outlook = subject.claims.outlook
    remedy = outlook.to_bound.changes
    setting = outlook.alone.setting if outlook.alone else next(iter(outlook.to_bound.settings), "")
    found = finding(subject, "failover-loses", Severity.LOSS, problem, setting, remedy=remedy)
    to_copy = listed(Remedy.from_table(_to_copy(subject)).phrases()).replace("`", "")
    effects = [f"{to_copy} only reduces the risk"] if to_copy else []
    effects += [f"on the servers alone, {found.change} bounds the loss"] if remedy else []
    return replace(found, change="; ".join([*effects, "no setting rules it out"])) if effects else found


def _to_copy(subject: Subject) -> dict[str, str]:
    return subject.lacking((subject.claims.to_copy or Remedy()).changes)


def _unsynced(subject: Subject, forecast: Forecast) -> Iterator[Finding]:
    claims = subject.claims
    bound = claims.outlook.unsynced
    if claims.synced or (bound is not None and not bound.seconds):
        return
    remedy = subject.lacking(claims.to_sync.settings) if claims.to_sync else {}
    setting = next(iter(remedy), bound.setting if bound else "")
    severity = Severity.LOSS if claims.replicas == 1 else Severity.RISK
    problem = "messages are acknowledged before their fsync"
    found = finding(subject, "unsynced", severity, problem, setting, remedy=remedy, amount=forecast.extent)
    if remedy and claims.replicas > 1:
        found = replace(found, change=f"separate power supplies or zones; or {found.change}, which slows sends")
    yield replace(as_assumed(found, subject, setting), event=forecast.event)


def _early_acknowledgement(subject: Subject, forecast: Forecast) -> Finding:
    """Without a file of the consumers, this is only what their library does by default."""
    remedy = subject.claims.to_acknowledge_late.settings
    setting = next(iter(remedy), "")
    severity = Severity.RISK if subject.is_assumed(setting) else Severity.LOSS
    problem = f"a message counts as consumed before it is handled ({subject.shown(setting)})"
    found = finding(subject, "early-acknowledgement", severity, problem, setting, remedy=remedy)
    return replace(as_assumed(found, subject, setting), event=forecast.event)


def _outages(subject: Subject, forecasts: Sequence[Forecast]) -> Iterator[Finding]:
    claims = subject.claims
    of_broker = next((forecast for forecast in forecasts if Failure.BROKER_DOWN in forecast.failures), None)
    if of_broker is None:
        return
    for quorum in claims.quorums:
        if quorum.spare > 0:
            continue
        if quorum.purpose is not Purpose.SENDS:
            if max(subject.shape.cluster.nodes) > 1:
                yield _fragile(subject, quorum)
        elif claims.replicas > 1 and of_broker.service is Service.STOPS:  # a single copy has its own finding
            yield replace(_fragile(subject, quorum), event=of_broker.event)
    if claims.replicas > 1 and not claims.fails_over and claims.successor != "leaderless":
        found = finding(subject, "manual-failover", Severity.OUTAGE, "no follower takes over from a failed leader")
        if of_broker.service is Service.DEGRADED:
            cost = "its group takes no sends meanwhile, so producers must retry at another, and ordered sends stop"
            found = replace(found, severity=Severity.RISK, is_error=False, cost=cost, change=_ELECT)
        yield found


def _fragile(subject: Subject, quorum: Quorum) -> Finding:
    kind, needs = QUORUM_RULES[quorum.purpose]
    only = "its one copy" if quorum.noun == "replica" else f"the only {quorum.noun}"
    members = only if quorum.members == 1 else f"{quorum.needed} of {many(quorum.members, quorum.noun)}"
    is_enough = quorum.remedy.settings and not quorum.remedy.topology
    setting = quorum.setting if is_enough or subject.given_value(quorum.setting) else ""
    problem = f"{needs} {members}" + (f" ({subject.shown(setting)})" if setting else "")
    found = finding(subject, kind, Severity.OUTAGE, problem, setting, remedy=quorum.remedy.changes)
    if quorum.purpose is Purpose.TRANSACTIONS:
        return replace(found, condition="if producers use transactions")
    if quorum.purpose is Purpose.PROGRESS:
        return replace(found, harmed_by=(frozenset({Failure.BROKER_DOWN}),))
    return found
