"""Rules about outages: quorums without a spare node, and failovers that need an operator. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from checkers.loss_bounds import Purpose
from checkers.text.formatting import many
from lab.audit.rule_input import Case, at_setting
from lab.audit.rules.replication import THREE_NODES
from lab.events.added_defects import with_caveat
from lab.findings.finding import Basis, Counted, Severity
from lab.findings.forecast import Failure, Forecast, Service
from lab.findings.rule import Match, Rule


@Rule[Case](
    id="fragile-quorum",
    finds="sends need every replica",
    severity=Severity.OUTAGE,
    cost="one failed node stops the service until it is back",
    change=THREE_NODES,
    about="quorum",
    counted=Counted.BY_MEASURE,
)
def fragile_quorum(case: Case) -> Iterator[Match]:
    forecast = _broker_failure(case)
    if forecast and forecast.service is Service.STOPS and case.subject.claims.replicas > 1:  # one copy has its own rule
        for match in _without_spare(case, Purpose.SENDS, "sends need"):
            yield replace(match, event=forecast.event)


@Rule[Case](
    id="fragile-failover",
    finds="elections need every voter",
    severity=Severity.OUTAGE,
    cost="while {amount} is away, a failed leader is not replaced",
    change="run three, on separate hosts",
    about="quorum",
    counted=Counted.BY_MEASURE,
)
def fragile_failover(case: Case) -> Iterator[Match]:
    return _without_spare(case, Purpose.FAILOVER, "a failover needs")


@Rule[Case](
    id="fragile-offsets",
    finds="consumer offsets that have one replica, or need all replicas",
    severity=Severity.OUTAGE,
    cost="a consumer group cannot join or commit while its broker is away",
    change=THREE_NODES,
    about="consumers",
    counted=Counted.BY_MEASURE,
)
def fragile_offsets(case: Case) -> Iterator[Match]:
    for match in _without_spare(case, Purpose.PROGRESS, "the progress of consumer groups needs"):
        yield replace(match, harmed_by=(frozenset({Failure.BROKER_DOWN}),))


@Rule[Case](
    id="fragile-transaction-state",
    finds="transaction state that has one replica, or needs all replicas",
    severity=Severity.OUTAGE,
    cost="a transactional producer cannot commit while its broker is away",
    change=THREE_NODES,
    about="producers",
    counted=Counted.BY_MEASURE,
)
def fragile_transaction_state(case: Case) -> Iterator[Match]:
    for match in _without_spare(case, Purpose.TRANSACTIONS, "the state of transactions needs"):
        yield replace(match, condition="if producers use transactions")


@Rule[Case](
    id="manual-failover",
    finds="nobody takes over from a leader",
    severity=Severity.OUTAGE,
    milder="a warning with a second group",
    cost="sends stop until an operator promotes a follower",
    change="set up an automatic failover",
    about="quorum",
    is_general=True,
    counted=Counted.BY_MEASURE,
)
def manual_failover(case: Case) -> Iterator[Match]:
    claims, forecast = case.subject.claims, _broker_failure(case)
    if forecast is None or claims.replicas == 1 or claims.fails_over or claims.successor == "leaderless":
        return
    match = at_setting(case.subject, "no follower takes over from a failed leader")
    change = manual_failover.change
    if forecast.service is Service.DEGRADED:
        cost = "its group takes no sends meanwhile, so producers must retry at another, and ordered sends stop"
        change = "move to a mode in which a follower takes over by itself"
        match = replace(match, severity=Severity.RISK, cost=cost, basis=Basis.VENDOR_DEFAULT)  # of the mode
    elif needs := case.subject.needs_of_clients(claims.outlook.to_keep_serving):
        change += f", and {needs}"
    for alternative in claims.outlook.alternatives:
        change = with_caveat(change, case.subject.plan, alternative)
    yield replace(match, change=change)


QUORUM_RULES = {
    Purpose.SENDS: fragile_quorum,
    Purpose.FAILOVER: fragile_failover,
    Purpose.PROGRESS: fragile_offsets,
    Purpose.TRANSACTIONS: fragile_transaction_state,
}


def _broker_failure(case: Case) -> Forecast | None:
    return next((forecast for forecast in case.forecasts if Failure.BROKER_DOWN in forecast.failures), None)


def _without_spare(case: Case, purpose: Purpose, needs: str) -> Iterator[Match]:
    """Yield a match for each quorum with this purpose that needs all its members, unless there is only one broker."""
    subject = case.subject
    if _broker_failure(case) is None or max(subject.shape.cluster.nodes) == 1:
        return
    for quorum in subject.claims.quorums:
        if quorum.purpose is not purpose or quorum.spare > 0:
            continue
        only = "its one copy" if quorum.noun == "replica" else f"the only {quorum.noun}"
        members = only if quorum.members == 1 else f"{quorum.needed} of {many(quorum.members, quorum.noun)}"
        away = "it" if quorum.members == 1 else "one of them"
        setting_suffices = quorum.remedy.settings and not quorum.remedy.topology
        setting = quorum.setting if setting_suffices or subject.given_value(quorum.setting) else ""
        setting = "" if subject.unbuilt.lacks_nodes else setting  # its value is not the user's then
        problem = f"{needs} {members}" + (f" ({subject.shown(setting)})" if setting else "")
        yield replace(at_setting(subject, problem, setting, quorum.remedy.changes), role=quorum.role, amount=away)
