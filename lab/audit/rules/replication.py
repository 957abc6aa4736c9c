"""Rules that name the causes of a forecast loss: too few copies, no fsync, and early acknowledgements. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from checkers.loss_bounds import Purpose
from checkers.remedy import REPLICAS, Remedy
from lab.audit.rule_input import Case, as_assumed, at_setting
from lab.errors import PlanError
from lab.events.user_topic import Subject
from lab.findings.finding import DEFAULT_FLUSH, Basis, Counted, Severity
from lab.findings.forecast import WITH_DISK, Failure, Forecast, Loss
from lab.findings.rule import Match, Rule
from lab.settings.declared import Scope
from lab.settings.deployment import BROKER
from lab.systems.config_parsing.inventory import Guess, TopicId

THREE_NODES: Final = "run at least three nodes, with a replica on each"
ONE_COPY: Final = "one copy"
"""The cause of `single_copy`, and of an `unsynced` that only one copy makes an error."""


@Rule[Case](
    id="single-copy",
    finds="one replica of the messages, or of the metadata",
    severity=Severity.LOSS,
    cost="if that node loses its disk, all messages are lost",
    change=THREE_NODES,
    about="replication",
    counted=Counted.BY_MEASURE,
)
def single_copy(case: Case) -> Iterator[Match]:
    subject, claims = case.subject, case.subject.claims
    if claims.replicas == 1 and (with_lost_disk := _losing(case, Failure.BROKER_DOWN, Failure.DISK_LOST)):
        remedy = _remedy_for_copies(case)
        change = Remedy.from_table(remedy)
        of_quorums = (quorum.setting for quorum in claims.outlook.quorums if quorum.purpose is Purpose.SENDS)
        setting = next(of_quorums, next(iter(change.settings), ""))
        setting = setting if remedy and REPLICAS not in change.topology else ""
        match = _at_cause(subject, "each message is on one node only", setting, remedy or _to_copy(subject))
        if setting and not match.condition and Guess.TOPIC in subject.configuration.inventory.guesses:
            match = replace(match, condition=f"unless a {subject.configuration.inventory.noun} asks for more replicas")
        if match.condition and subject.configuration.inventory.is_assumed(TopicId(subject.topic)):
            match = replace(match, basis=Basis.ASSUMED_TOPIC)
        yield replace(match, event=with_lost_disk[0].event, cause=ONE_COPY)
    for quorum in claims.quorums if claims.replicas > 1 and case.forecasts else ():
        if quorum.has_metadata and quorum.members == 1 and quorum.role == BROKER:
            problem = f"one broker is the only {quorum.noun}, and so has the only valid copy of the metadata"
            yield replace(at_setting(subject, problem), change=f"run three {quorum.noun}s", harmed_by=WITH_DISK)


@Rule[Case](
    id="failover-loses",
    finds="the next leader may lack messages: `acks=1`, unclean elections, asynchronous replication",
    severity=Severity.LOSS,
    cost="when the leader fails or is cut off, acknowledged messages may be lost",
    change="no setting rules this out; accept it if producers can send such messages again",
    about="replication",
    counted=Counted.BY_MEASURE,
)
def failover_loses(case: Case) -> Iterator[Match]:
    subject, claims = case.subject, case.subject.claims
    with_lost_disk = _losing(case, Failure.BROKER_DOWN, Failure.DISK_LOST)
    if claims.replicas > 1 and with_lost_disk and with_lost_disk[0].is_single_failure:
        problem, remedy = "the next leader may lack acknowledged messages", _remedy_for_copies(case)
        match = _at_first_setting(subject, problem, remedy) if remedy else _bounded_at_best(subject, problem)
        if match.condition and subject.configuration.inventory.is_assumed(TopicId(subject.topic)):
            match = _at_policy(subject, match)
        is_rare = claims.copies > 1 or claims.all_in_sync  # no event provokes that loss
        yield match if is_rare else replace(match, event=_telling_event(case))


@Rule[Case](
    id="lone-leader",
    finds="a leader without followers acknowledges: `min.insync.replicas=1`",
    severity=Severity.RISK,
    cost="if the followers fall behind and the leader is then lost, so are these messages",
    change="alert when a follower falls behind",
    about="replication",
    cause="lone leader",
    counted=Counted.BY_MEASURE,
)
def lone_leader(case: Case) -> Iterator[Match]:
    subject, claims = case.subject, case.subject.claims
    with_lost_disk = _losing(case, Failure.BROKER_DOWN, Failure.DISK_LOST)
    if claims.replicas > 1 and with_lost_disk and not with_lost_disk[0].is_single_failure:
        match = _at_first_setting(subject, "a leader without followers acknowledges alone", _remedy_for_copies(case))
        yield match if claims.copies > 1 else replace(match, event=_telling_event(case))


@Rule[Case](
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
def unsynced(case: Case) -> Iterator[Match]:
    subject, claims = case.subject, case.subject.claims
    bound = claims.outlook.unsynced
    if claims.synced or (bound is not None and not bound.seconds):
        return
    for forecast in _losing(case, Failure.ALL_DOWN)[:1]:
        remedy = subject.lacking(claims.to_sync.settings) if claims.to_sync else {}
        setting = next(iter(remedy), bound.setting if bound else "")
        match = at_setting(subject, "messages are acknowledged before their fsync", setting, remedy)
        if claims.replicas > 1:
            change = f"separate power supplies or zones; or {match.change}, which slows sends" if remedy else ""
            basis = Basis.VENDOR_DEFAULT if _syncs_no_later_than_default(subject, setting) else match.basis
            match = replace(match, severity=Severity.RISK, change=change, basis=basis)
        else:
            cost = f"a power cut of that one node may lose {forecast.extent}"
            change = match.change or "add replicas with separate power supplies"
            match = replace(match, cost=cost, change=change, cause="" if match.basis is Basis.STATED else ONE_COPY)
            match = replace(match, brief=DEFAULT_FLUSH)
        yield replace(as_assumed(match, subject, setting), amount=forecast.extent, event=forecast.event)


@Rule[Case](
    id="early-acknowledgement",
    finds="consumers that acknowledge before they handle",
    severity=Severity.LOSS,
    milder="a warning if only assumed",
    cost="a consumer that dies loses the messages that it holds",
    change="acknowledge after the handling",
    about="consumers",
    counted=Counted.BY_MEASURE,
)
def early_acknowledgement(case: Case) -> Iterator[Match]:
    subject = case.subject
    for forecast in _losing(case, Failure.CONSUMER_DOWN)[:1]:
        remedy = subject.claims.to_acknowledge_late.settings
        setting = next(iter(remedy), "")
        match = _at_cause(subject, "a message counts as consumed before it is handled", setting, remedy)
        yield replace(match, event=forecast.event, severity=Severity.RISK if subject.is_assumed(setting) else None)


def _syncs_no_later_than_default(subject: Subject, setting: str) -> bool:
    """Return whether the servers state a value for their fsync that is at least as safe as the vendor's default."""
    if not setting or subject.given_value(setting) is None:
        return False
    try:
        own, default = subject.claims.outlook.unsynced, subject.with_values([], [setting]).claims.outlook.unsynced
    except PlanError:
        return False
    is_of_servers = subject.values.declared.scope_of(setting) is Scope.SERVER
    return is_of_servers and own is not None and default is not None and own.seconds <= default.seconds


def _losing(case: Case, *failures: Failure) -> list[Forecast]:
    """Return the forecasts of the events with all these failures in which the cluster loses messages."""
    return [
        forecast
        for forecast in case.forecasts
        if forecast.loss is not Loss.NONE and not forecast.loses_only_deliveries and forecast.failures >= {*failures}
    ]


def _telling_event(case: Case) -> str:
    """Return the event that shows a lack of copies best: an isolated leader, or else a lost disk."""
    isolations = _losing(case, Failure.BROKER_DOWN, Failure.LEADER_ALONE)
    single = [forecast for forecast in isolations if forecast.is_single_failure]
    return (single or _losing(case, Failure.BROKER_DOWN, Failure.DISK_LOST))[0].event


def _remedy_for_copies(case: Case) -> Mapping[str, str]:
    """Return the changes against the worst event with a lost disk, or else those against the telling one."""
    worst = _losing(case, Failure.BROKER_DOWN, Failure.DISK_LOST)[-1]
    return case.advise(worst.event) or case.advise(_telling_event(case))


def _at_first_setting(subject: Subject, problem: str, remedy: Mapping[str, str]) -> Match:
    return _at_cause(subject, problem, next(iter(Remedy.from_table(remedy).settings), ""), remedy)


def _at_cause(subject: Subject, problem: str, setting: str, remedy: Mapping[str, str]) -> Match:
    problem += f" ({subject.shown(setting)})" if setting and not subject.is_assumed(setting) else ""
    return as_assumed(at_setting(subject, problem, setting, remedy), subject, setting)


def _at_policy(subject: Subject, match: Match) -> Match:
    """Return a match about a setting that a policy cannot give, for the topics that only this policy describes."""
    if subject.values.declared.scope_of(match.setting) is not Scope.TOPIC:
        return match
    noun, policy = subject.configuration.inventory.noun, subject.topic.strip("()")
    return replace(
        match,
        problem=f"the {policy} mirrors {noun}s, and a mirror that takes over may lack acknowledged messages",
        places=tuple(replace(place, key="") for place in match.places),
        change=f"the applications must declare each {noun} anew, with {match.change}; no policy can set that",
    )


def _bounded_at_best(subject: Subject, problem: str) -> Match:
    """Return the match for a system in which settings only reduce or bound the loss."""
    outlook = subject.claims.outlook
    remedy = outlook.to_bound.changes
    setting = outlook.alone.setting if outlook.alone else next(iter(outlook.to_bound.settings), "")
    match = at_setting(subject, problem, setting, remedy)
    to_copy = at_setting(subject, problem, remedy=_to_copy(subject)).change
    effects = [f"{to_copy} only reduces the risk"] if to_copy else []
    effects += [f"on the servers alone, {match.change} bounds the loss"] if remedy else []
    return replace(match, change="; ".join([*effects, "no setting rules it out"])) if effects else match


def _to_copy(subject: Subject) -> dict[str, str]:
    return subject.lacking((subject.claims.to_copy or Remedy()).changes)
