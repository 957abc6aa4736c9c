"""Audit rules that name why a failure would lose messages: too few copies, no fsync, or early acknowledgements.

Pure.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from checkers.declarations.loss_bounds import Purpose
from checkers.declarations.remedy import REPLICAS, Remedy
from lab.advice.audit.rule_input import RuleInput, add_assumption, match_at_setting, with_sentence
from lab.advice.config_parsing.inventory import Guess, TopicId
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import DEFAULT_FLUSH, Basis, Counted, Severity
from lab.advice.findings.forecast import WITH_DISK, Failure, Forecast, Loss
from lab.advice.findings.rule import Match, Rule
from lab.errors import PlanError
from lab.plan.settings.declared import Scope
from lab.plan.settings.deployment import BROKER

THREE_NODES: Final = "run at least three nodes, with a replica on each"
ONE_COPY: Final = "one copy"
"""The cause of `single_copy`, and of an `unsynced` that only one copy makes an error."""


@Rule[RuleInput](
    id="single-copy",
    finds="one replica of the messages, or of the metadata",
    severity=Severity.LOSS,
    cost="if that node loses its disk, all messages are lost",
    change=THREE_NODES,
    about="replication",
    counted=Counted.BY_MEASURE,
)
def single_copy(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if one lost disk destroys the only copy of the messages, or else that of the metadata."""
    subject = rule_input.subject
    claims = subject.claims
    if claims.replicas == 1 and (disk_losses := _lost_disk_forecasts(rule_input)):
        match = _single_message_copy_match(subject, _remedy_for_copies(rule_input))
        yield replace(match, event=disk_losses[0].event, cause=ONE_COPY)
    if claims.replicas > 1 and rule_input.forecasts:
        for quorum in claims.quorums:
            if quorum.has_metadata and quorum.members == 1 and quorum.role == BROKER:
                problem = f"one broker is the only {quorum.noun}, and so has the only valid copy of the metadata"
                match = match_at_setting(subject, problem)
                yield replace(match, change=f"run three {quorum.noun}s", harmed_by=WITH_DISK)


@Rule[RuleInput](
    id="failover-loses",
    finds="the next leader may lack messages: `acks=1`, unclean elections, asynchronous replication",
    severity=Severity.LOSS,
    cost="when the leader fails or is cut off, acknowledged messages may be lost",
    change="no setting rules this out; accept it if producers can send such messages again",
    about="replication",
    counted=Counted.BY_MEASURE,
)
def failover_loses(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if a replicated topic can lose acknowledged messages when only its leader fails."""
    subject = rule_input.subject
    claims = subject.claims
    disk_losses = _lost_disk_forecasts(rule_input)
    if not (claims.replicas > 1 and disk_losses and disk_losses[0].is_single_failure):
        return
    problem = "the next leader may lack acknowledged messages"
    remedy = _remedy_for_copies(rule_input)
    match = _match_at_remedy(subject, problem, remedy) if remedy else _incurable_loss_match(subject, problem)
    if match.condition and subject.configuration.inventory.is_assumed(TopicId(subject.topic)):
        match = _reword_for_policy(subject, match)
    is_rare = claims.copies > 1 or claims.all_in_sync  # no event provokes that loss
    yield match if is_rare else replace(match, event=_event_showing_missing_copies(rule_input))


@Rule[RuleInput](
    id="lone-leader",
    finds="a leader without followers acknowledges (`min.insync.replicas=1`), or leads again with an empty disk",
    severity=Severity.RISK,
    cost="if the followers fall behind and the leader is then lost, so are these messages",
    change="alert when a follower falls behind",
    about="replication",
    cause="lone leader",
    counted=Counted.BY_MEASURE,
)
def lone_leader(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if a replicated topic loses messages only when its followers fall behind and its leader is then
    lost."""
    subject = rule_input.subject
    disk_losses = _lost_disk_forecasts(rule_input)
    claims = subject.claims
    if not (claims.replicas > 1 and disk_losses and not disk_losses[0].is_single_failure):
        return
    if claims.copies > 1 and (advice := claims.outlook.against_empty_leader):
        problem = "the last replica in sync leads again, even with an empty disk"
        cost = "if the followers fall behind and the leader then loses its disk, all messages are lost"
        yield Match(problem, "the server's version and features", cost=cost, change=advice, event=disk_losses[0].event)
        return
    match = _match_at_remedy(subject, "a leader without followers acknowledges alone", _remedy_for_copies(rule_input))
    yield match if claims.copies > 1 else replace(match, event=_event_showing_missing_copies(rule_input))


@Rule[RuleInput](
    id="unsynced",
    finds="acknowledgements before the fsync",
    severity=Severity.LOSS,
    milder="a warning with several replicas",
    cost="a power cut of all replicas may lose {amount}",
    change="give the replicas separate power supplies or zones",
    about="sync",
    is_general=True,
    counted=Counted.BY_MEASURE,
)
def unsynced(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if messages are acknowledged before their fsync, so that a power cut of all replicas loses them. It
    is an error with one replica, and a warning with several."""
    subject = rule_input.subject
    claims = subject.claims
    bound = claims.outlook.unsynced
    if claims.synced or (bound is not None and not bound.seconds):
        return
    for forecast in _forecasts_with_loss(rule_input, Failure.ALL_DOWN)[:1]:
        remedy = subject.lacking(claims.to_sync.settings) if claims.to_sync else {}
        setting = next(iter(remedy), bound.setting if bound else "")
        match = match_at_setting(subject, "messages are acknowledged before their fsync", setting, remedy)
        if claims.replicas > 1:
            change = f"separate power supplies or zones; or {match.change}, which slows sends" if remedy else ""
            basis = Basis.VENDOR_DEFAULT if _syncs_no_later_than_default(subject, setting) else match.basis
            match = replace(match, severity=Severity.RISK, change=change, basis=basis)
        else:
            cost = f"a power cut of that one node may lose {forecast.extent}"
            change = match.change or "add replicas with separate power supplies"
            cause = "" if match.basis is Basis.STATED else ONE_COPY
            match = replace(match, cost=cost, change=change, cause=cause, brief=DEFAULT_FLUSH)
        yield replace(add_assumption(match, subject, setting), amount=forecast.extent, event=forecast.event)


@Rule[RuleInput](
    id="early-acknowledgement",
    finds="consumers that acknowledge before they handle",
    severity=Severity.LOSS,
    milder="a warning if only assumed",
    cost="a consumer that dies loses the messages that it holds",
    change="acknowledge after the handling",
    about="consumers",
    counted=Counted.BY_MEASURE,
)
def early_acknowledgement(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if a consumer's crash loses messages. It is only a warning if that consumer is assumed."""
    subject = rule_input.subject
    for forecast in _forecasts_with_loss(rule_input, Failure.CONSUMER_DOWN)[:1]:
        remedy = subject.claims.to_acknowledge_late.settings
        setting = next(iter(remedy), "")
        match = _match_naming_setting(subject, "a message counts as consumed before it is handled", setting, remedy)
        yield replace(match, event=forecast.event, severity=Severity.RISK if subject.is_assumed(setting) else None)


def _single_message_copy_match(subject: Subject, remedy: Mapping[str, str]) -> Match:
    """Return the match for a topic with one replica. It points at the setting that would add replicas, or at the number
    of nodes if the ``remedy`` needs more of them."""
    inventory = subject.configuration.inventory
    change = Remedy.from_table(remedy)
    setting = ""
    if remedy and REPLICAS not in change.topology:
        quorum_settings = (
            quorum.setting for quorum in subject.claims.outlook.quorums if quorum.purpose is Purpose.SENDS
        )
        setting = next(quorum_settings, next(iter(change.settings), ""))
    match = _match_naming_setting(
        subject, "each message is on one node only", setting, remedy or _changes_to_add_copies(subject)
    )
    if setting and not match.condition and Guess.TOPIC in inventory.guesses:
        match = replace(match, condition=f"unless a {inventory.noun} asks for more replicas")
    if match.condition and inventory.is_assumed(TopicId(subject.topic)):
        match = replace(match, basis=Basis.ASSUMED_TOPIC)
    return match


def _syncs_no_later_than_default(subject: Subject, setting: str) -> bool:
    """Return whether the user has given the servers' fsync ``setting`` a value that syncs at least as soon as the
    vendor's default. The finding then blames that default, and not the user."""
    if not setting or subject.given_value(setting) is None:
        return False
    try:
        stated_delay = subject.claims.outlook.unsynced
        default_delay = subject.with_values([], without=[setting]).claims.outlook.unsynced
    except PlanError:
        return False
    if stated_delay is None or default_delay is None:
        return False
    return subject.values.declared.scope_of(setting) is Scope.SERVER and stated_delay.seconds <= default_delay.seconds


def _forecasts_with_loss(rule_input: RuleInput, *failures: Failure) -> list[Forecast]:
    """Return the predicted outcomes in which the cluster loses messages, for the events that include all these
    ``failures``."""
    return [
        forecast
        for forecast in rule_input.forecasts
        if forecast.loss is not Loss.NONE and not forecast.loses_only_deliveries and forecast.failures >= {*failures}
    ]


def _lost_disk_forecasts(rule_input: RuleInput) -> list[Forecast]:
    """Return the forecasts of the events in which a broker loses its disk, and the cluster loses messages."""
    return _forecasts_with_loss(rule_input, Failure.BROKER_DOWN, Failure.DISK_LOST)


def _event_showing_missing_copies(rule_input: RuleInput) -> str:
    """Return the name of the failure event that best demonstrates a loss from too few copies: one that isolates the
    leader, or else one in which a broker loses its disk."""
    isolations = _forecasts_with_loss(rule_input, Failure.BROKER_DOWN, Failure.LEADER_ALONE)
    single_failures = [forecast for forecast in isolations if forecast.is_single_failure]
    return (single_failures or _lost_disk_forecasts(rule_input))[0].event


def _remedy_for_copies(rule_input: RuleInput) -> Mapping[str, str]:
    """Return the changes of settings or topology that prevent the loss in the worst event with a lost disk. If no
    change does, return those that prevent it when the leader is isolated, or else in the mildest event with a lost
    disk."""
    worst = _lost_disk_forecasts(rule_input)[-1]
    return rule_input.advise(worst.event) or rule_input.advise(_event_showing_missing_copies(rule_input))


def _match_at_remedy(subject: Subject, problem: str, remedy: Mapping[str, str]) -> Match:
    """Return a match that points at the first setting which the ``remedy`` changes."""
    return _match_naming_setting(subject, problem, next(iter(Remedy.from_table(remedy).settings), ""), remedy)


def _match_naming_setting(subject: Subject, problem: str, setting: str, remedy: Mapping[str, str]) -> Match:
    """Return a match at the ``setting`` that causes a problem. A stated value is appended to the problem's text, as in
    "... (acks=1)". A value that is only assumed becomes the match's condition instead."""
    problem += f" ({subject.shown(setting)})" if setting and not subject.is_assumed(setting) else ""
    return add_assumption(match_at_setting(subject, problem, setting, remedy), subject, setting)


def _reword_for_policy(subject: Subject, match: Match) -> Match:
    """Return a match reworded for queues of which only a RabbitMQ policy is known. If the fix is a setting of the queue
    itself, which no policy can set, the advice is to declare the queues anew. Otherwise the match is unchanged."""
    if subject.values.declared.scope_of(match.setting) is not Scope.TOPIC:
        return match
    noun = subject.configuration.inventory.noun
    policy = subject.topic.strip("()")
    return replace(
        match,
        problem=f"the {policy} mirrors {noun}s, and a mirror that takes over may lack acknowledged messages",
        places=tuple(replace(place, key="") for place in match.places),
        change=f"the applications must declare each {noun} anew, with {match.change}; no policy can set that",
    )


def _incurable_loss_match(subject: Subject, problem: str) -> Match:
    """Return the match for a loss that no setting rules out. Its advice names the settings that reduce or bound it."""
    outlook = subject.claims.outlook
    remedy = outlook.to_bound.changes
    setting = outlook.alone.setting if outlook.alone else next(iter(outlook.to_bound.settings), "")
    match = match_at_setting(subject, problem, setting, remedy)
    copy_advice = match_at_setting(subject, problem, remedy=_changes_to_add_copies(subject)).change
    effects = [f"{copy_advice} only reduces the risk"] if copy_advice else []
    effects += [f"on the servers alone, {match.change} bounds the loss"] if remedy else []
    if outlook.trade_off:
        advice = "; ".join(effects) or "accept it if producers can send such messages again"
        return replace(match, change=with_sentence(advice, outlook.trade_off))
    return replace(match, change="; ".join([*effects, "no setting rules it out"])) if effects else match


def _changes_to_add_copies(subject: Subject) -> dict[str, str]:
    """Return the changes, not yet in force, with which messages are copied before they are acknowledged."""
    return subject.lacking((subject.claims.to_copy or Remedy()).changes)
