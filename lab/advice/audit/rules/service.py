"""Audit rules about outages: quorums without a spare node, and failovers that need an operator. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from checkers.declarations.loss_bounds import Purpose, Quorum
from checkers.declarations.remedy import GROUPS
from checkers.text.formatting import many
from lab.advice.audit.rule_input import RuleInput, match_at_setting, with_sentence
from lab.advice.audit.rules.replication import THREE_NODES
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Basis, Counted, Severity
from lab.advice.findings.forecast import Failure, Forecast, Service
from lab.advice.findings.rule import Match, Rule


@Rule[RuleInput](
    id="fragile-quorum",
    finds="sends need every replica",
    severity=Severity.OUTAGE,
    cost="one failed node stops the service until it is back",
    change=THREE_NODES,
    about="quorum",
    counted=Counted.BY_MEASURE,
)
def fragile_quorum(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if one failed broker stops the sends to a replicated topic, since they need every replica."""
    forecast = _broker_failure_forecast(rule_input)
    if (
        forecast and forecast.service is Service.STOPS and rule_input.subject.claims.replicas > 1
    ):  # one copy has its own rule
        for match in _fragile_quorum_matches(rule_input, Purpose.SENDS, "sends need"):
            if not match.change and (trade_off := rule_input.subject.claims.outlook.trade_off):
                match = replace(match, change=with_sentence("accept it if producers can wait", trade_off))
            yield replace(match, event=forecast.event)


@Rule[RuleInput](
    id="fragile-failover",
    finds="elections need every voter",
    severity=Severity.OUTAGE,
    cost="while {amount} is away, a failed leader is not replaced",
    change="run three, on separate hosts",
    about="quorum",
    counted=Counted.BY_MEASURE,
)
def fragile_failover(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if electing a new leader needs every voter."""
    return _fragile_quorum_matches(rule_input, Purpose.FAILOVER, "a failover needs")


@Rule[RuleInput](
    id="fragile-offsets",
    finds="consumer offsets that have one replica, or need all replicas",
    severity=Severity.OUTAGE,
    cost="a consumer group cannot join or commit while its broker is away",
    change=THREE_NODES,
    about="consumers",
    counted=Counted.BY_MEASURE,
)
def fragile_offsets(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if storing consumer offsets needs every one of their replicas."""
    for match in _fragile_quorum_matches(rule_input, Purpose.PROGRESS, "the progress of consumer groups needs"):
        yield replace(match, harmed_by=(frozenset({Failure.BROKER_DOWN}),))


@Rule[RuleInput](
    id="fragile-transaction-state",
    finds="transaction state that has one replica, or needs all replicas",
    severity=Severity.OUTAGE,
    cost="a transactional producer cannot commit while its broker is away",
    change=THREE_NODES,
    about="producers",
    counted=Counted.BY_MEASURE,
)
def fragile_transaction_state(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if committing a transaction needs every replica of the transactions' state."""
    for match in _fragile_quorum_matches(rule_input, Purpose.TRANSACTIONS, "the state of transactions needs"):
        yield replace(match, condition="if producers use transactions")


@Rule[RuleInput](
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
def manual_failover(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if a replicated topic needs an operator to replace a failed leader. It is only a warning if another
    group of brokers still takes sends."""
    claims = rule_input.subject.claims
    forecast = _broker_failure_forecast(rule_input)
    if forecast is None or claims.replicas == 1 or claims.fails_over or claims.successor == "leaderless":
        return
    match = match_at_setting(rule_input.subject, "no follower takes over from a failed leader")
    outlook = claims.outlook
    change = "rehearse the failover by hand" if outlook.against_failover else manual_failover.change
    if forecast.service is Service.DEGRADED:
        cost = "its group takes no sends meanwhile, so producers must retry at another, and ordered sends stop"
        match = replace(match, severity=Severity.RISK, cost=cost, basis=Basis.VENDOR_DEFAULT)  # of the mode
    elif GROUPS in outlook.to_keep_serving.topology:
        change = f"add a second group of brokers, which takes the sends meanwhile, and {change}"
    elif needs := rule_input.subject.needs_of_clients(outlook.to_keep_serving):
        change += f", and {needs}"
    yield replace(match, change=with_sentence(change, outlook.against_failover))


QUORUM_RULES = {
    Purpose.SENDS: fragile_quorum,
    Purpose.FAILOVER: fragile_failover,
    Purpose.PROGRESS: fragile_offsets,
    Purpose.TRANSACTIONS: fragile_transaction_state,
}


def _broker_failure_forecast(rule_input: RuleInput) -> Forecast | None:
    """Return the forecast of the first event in which a broker goes down; None if there is none."""
    return next((forecast for forecast in rule_input.forecasts if Failure.BROKER_DOWN in forecast.failures), None)


def _fragile_quorum_matches(rule_input: RuleInput, purpose: Purpose, needs: str) -> Iterator[Match]:
    """Yield a match for each quorum with this purpose that needs all its members, unless there is only one broker.
    ``needs`` begins the problem's text, as in "sends need"."""
    subject = rule_input.subject
    if _broker_failure_forecast(rule_input) is None or max(subject.shape.cluster.nodes) == 1:
        return
    for quorum in subject.claims.quorums:
        if quorum.purpose is not purpose or quorum.spare > 0:
            continue
        if quorum.members == 1:
            members = "its one copy" if quorum.noun == "replica" else f"the only {quorum.noun}"
            absent = "it"
        else:
            members = f"{quorum.needed} of {many(quorum.members, quorum.noun)}"
            absent = "one of them"
        setting = _setting_to_blame(subject, quorum)
        problem = f"{needs} {members} ({subject.shown(setting)})" if setting else f"{needs} {members}"
        yield replace(
            match_at_setting(subject, problem, setting, quorum.remedy.changes), role=quorum.role, amount=absent
        )


def _setting_to_blame(subject: Subject, quorum: Quorum) -> str:
    """Return the setting that leaves a quorum without a spare member; empty if the number of nodes is the cause."""
    if subject.unbuilt.lacks_nodes:  # the lab has lowered the value, so it is not the user's
        return ""
    setting_suffices = quorum.remedy.settings and not quorum.remedy.topology
    return quorum.setting if setting_suffices or subject.given_value(quorum.setting) else ""
