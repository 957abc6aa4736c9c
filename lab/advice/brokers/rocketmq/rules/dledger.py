"""Audit rules about RocketMQ's DLedger (Raft) groups: brokers that fail to form one, and members that disagree.

Pure.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import ELECTS, dledger_members
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster
from lab.advice.brokers.rocketmq.deployment.started_brokers import NO_DLEDGER_GROUP
from lab.advice.findings.finding import Severity, Where, joined_places
from lab.advice.findings.forecast import Failure, Service
from lab.advice.findings.rule import Match, Rule
from lab.plan.topology import majority
from nodes.config.rocketmq_keys import OTHER_SPELLINGS

_OWN_ID: Final = "dLegerSelfId"
_PEERS: Final = "dLegerPeers"


def reason_without_group(members: Sequence[Broker]) -> str:
    """Return why RocketMQ runs these brokers as lone masters though their files make them members of a DLedger group.
    Empty if they are what their files say."""
    for broker in members:
        ignored = next((key for key in broker.ignored if OTHER_SPELLINGS.get(key, key) == ELECTS), "")
        if ignored and not broker.members:
            return f"RocketMQ has no key {ignored}" if ignored != ELECTS else f"RocketMQ takes {ELECTS} for false"
    if len(members) > 1 and all(
        broker.master and dledger_members(broker.settings) and ELECTS not in broker.settings for broker in members
    ):
        return f"{ELECTS} is not set"
    return ""


@Rule[DeployedCluster](
    id=NO_DLEDGER_GROUP,
    finds="files of a DLedger group in which `enableDLegerCommitLog` is misspelt or missing",
    severity=Severity.LOSS,
    cost="no message is replicated, and nobody takes over{amount}",
    change=f"{ELECTS}=true, with nothing behind it",
    replaces="single-copy",
    comes_first=True,
)
def no_dledger_group(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in cluster.groups.items():
        if reason := reason_without_group(members):
            masters = f"{len(members)} masters of one name" if members[1:] else "a lone master"
            keys = [OTHER_SPELLINGS[key] for broker in members for key in broker.ignored if key in OTHER_SPELLINGS]
            yield Match(
                f"{name} is not a DLedger group, but {masters}: {reason}",
                _places(members, ELECTS),
                amount="; name servers know only the master that registered last" if members[1:] else "",
                change=f"RocketMQ spells it {', '.join(dict.fromkeys(keys))}, without a second d" if keys else "",
                subject=name,
            )


@Rule[DeployedCluster](
    id="broker-names-differ",
    finds="members of a DLedger group with different `brokerName`s",
    severity=Severity.LOSS,
    cost="followers copy topics and consumer progress from the master of their own name, and find none: after an "
    "election both are missing",
)
def broker_names_differ(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in _known_members(cluster):
        if len(names := _values(members, "brokerName")) > 1:
            problem = f"the members of the DLedger group {name} have {len(names)} names: {', '.join(names)}"
            yield Match(problem, _places(members, "brokerName"), change=f"brokerName={name} in every file")


@Rule[DeployedCluster](
    id="dledger-groups-differ",
    finds="members with different `dLegerGroup`s",
    severity=Severity.OUTAGE,
    cost="members refuse each other's requests, so they find no majority",
    change="write the same dLegerGroup into every file",
)
def dledger_groups_differ(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in _known_members(cluster):
        if len(names := _values(members, "dLegerGroup")) > 1:
            problem = f"the members of {name} name {len(names)} groups: {', '.join(names)}"
            yield _with_service(Match(problem, _places(members, "dLegerGroup")), cluster.groups[name])


@Rule[DeployedCluster](
    id="peers-differ",
    finds="members with different `dLegerPeers`",
    severity=Severity.OUTAGE,
    cost="they may not agree on a leader, or on two",
    change="write the same dLegerPeers into every file",
)
def peers_differ(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in _known_members(cluster):
        if len({frozenset(dledger_members(broker.settings).items()) for broker in members}) > 1:
            yield Match(f"members of {name} name different members", _places(members, _PEERS))


@Rule[DeployedCluster](
    id="no-member",
    finds="a `dLegerSelfId` that `dLegerPeers` lacks",
    severity=Severity.OUTAGE,
    cost="the group has one member less than it seems",
    change="dLegerPeers=n0-HOST:40911;n1-HOST:40911;n2-HOST:40911",
)
def no_member(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in _members_with_ids(cluster):
        for broker in members:
            own_id = broker.settings.get(_OWN_ID, "")
            peers = dledger_members(broker.settings)
            if not peers:
                problem = f"a member of {name} does not start: it has no dLegerPeers"
                yield _with_service(Match(problem, broker.place(_PEERS)), cluster.groups[name])
            elif own_id not in peers:
                problem = f"a member of {name} does not start: its dLegerSelfId {own_id!r} is none of dLegerPeers"
                match = Match(problem, broker.place(_OWN_ID), change=f"one of {', '.join(peers)}")
                yield _with_service(match, cluster.groups[name])


@Rule[DeployedCluster](
    id="same-member",
    finds="several brokers with one `dLegerSelfId`",
    severity=Severity.OUTAGE,
    cost="the others listen on a wrong port or host, or do not start: the group has fewer members than it seems",
    change="give each the id that dLegerPeers has for its host",
)
def same_member(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in _members_with_ids(cluster):
        for own_id in filter(None, _values(members, _OWN_ID)):
            if len(same := [broker for broker in members if broker.settings.get(_OWN_ID) == own_id]) > 1:
                match = Match(f"{len(same)} brokers of {name} are its member {own_id}", _places(same, _OWN_ID))
                yield _with_service(match, cluster.groups[name])


@Rule[DeployedCluster](
    id="even-members", finds="a DLedger group with an even number of members", severity=Severity.OUTAGE
)
def even_members(cluster: DeployedCluster) -> Iterator[Match]:
    for name, (first, *_) in cluster.groups.items():
        if (count := first.members) and count % 2 == 0:
            half = count // 2
            yield Match(
                f"the DLedger group {name} has {count} members",
                first.place(_PEERS),
                cost=f"it needs {half + 1} of them, so it survives the loss of {half - 1 or 'none'}: as many as "
                f"{count - 1} would",
                change=f"add one, on a third host or zone: {count + 1} survive the loss of {half}",
            )


@Rule[DeployedCluster](
    id="members-missing",
    finds="a DLedger group of which some members were not seen",
    severity=Severity.DOUBT,
    is_always_error=True,
    cost="the settings of the others are unknown",
    change="add their files",
)
def members_missing(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in cluster.groups.items():
        if (count := members[0].members) > 1 and len(members) != count:
            seen = f"{len(members)} {'was' if len(members) == 1 else 'were'} seen"
            yield Match(f"{name} has {count} members, and {seen}", members[0].place(_PEERS))


def _with_service(match: Match, members: Sequence[Broker]) -> Match:
    """Return a match with the service that the group keeps, with and without the failure of a working member."""
    size = max(broker.members for broker in members)
    spare = _working_members(members) + max(size - len(members), 0) - majority(size)
    return replace(
        match,
        harmed_by=(frozenset({Failure.BROKER_DOWN}),),
        service=Service.DEGRADED if spare > 0 else Service.STOPS,
        service_without_fault=Service.DEGRADED if spare >= 0 else Service.STOPS,
    )


def _working_members(members: Sequence[Broker]) -> int:
    """Return the most brokers that have one dLegerGroup and different ids of their dLegerPeers. One whose file does not
    state these counts as working."""
    ids_by_group: dict[str, set[str]] = {}
    unknown = 0
    for broker in members:
        if not broker.settings_known or {_OWN_ID, _PEERS} & {*broker.placeholders}:
            unknown += 1
        elif (own_id := broker.settings.get(_OWN_ID, "")) in dledger_members(broker.settings):
            ids_by_group.setdefault(broker.settings.get("dLegerGroup", ""), set()).add(own_id)
    return unknown + max(map(len, ids_by_group.values()), default=0)


def _known_members(cluster: DeployedCluster) -> Iterator[tuple[str, list[Broker]]]:
    for name, members in cluster.groups.items():
        yield name, [broker for broker in members if broker.members and broker.settings_known]


def _members_with_ids(cluster: DeployedCluster) -> Iterator[tuple[str, list[Broker]]]:
    """Yield the members of each group whose files state their ids. A running broker has started with its own."""
    for name, members in _known_members(cluster):
        yield name, [broker for broker in members if broker.file and not {_OWN_ID, _PEERS} & {*broker.placeholders}]


def _values(members: Sequence[Broker], key: str) -> list[str]:
    return sorted({broker.settings.get(key, "") for broker in members})


def _places(members: Sequence[Broker], key: str) -> Where:
    return joined_places(broker.place(key) for broker in members)
