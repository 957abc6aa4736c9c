"""Findings about DLedger groups: groups that are none to RocketMQ, and members that disagree. Pure."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from lab.findings.finding import Finding, Severity, joined_places
from lab.systems.rocketmq.deployment.brokers import ELECTS, dledger_members
from lab.systems.rocketmq.deployment.cluster import Broker, Cluster
from nodes.config.rocketmq_keys import OTHER_SPELLINGS

NAME: Final = "brokerName"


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


def groups_that_do_not_elect(cluster: Cluster) -> Iterator[Finding]:
    """Report masters that were meant to be the members of a DLedger group."""
    for name, members in cluster.groups.items():
        reason = reason_without_group(members)
        if reason:
            masters = f"{len(members)} masters of one name" if len(members) > 1 else "a lone master"
            keys = [OTHER_SPELLINGS[key] for broker in members for key in broker.ignored if key in OTHER_SPELLINGS]
            yield Finding(
                "no-dledger-group",
                Severity.LOSS,
                f"{name} is not a DLedger group, but {masters}: {reason}",
                joined_places(broker.place(ELECTS) for broker in members),
                "no message is replicated, and nobody takes over"
                + ("; name servers know only the master that registered last" if len(members) > 1 else ""),
                f"RocketMQ spells it {', '.join(dict.fromkeys(keys))}, without a second d"
                if keys
                else f"{ELECTS}=true, with nothing behind it",
                subject=name,
            )


def members_that_disagree(cluster: Cluster) -> Iterator[Finding]:
    """Report members of one DLedger group whose files contradict each other."""
    for name, members in cluster.groups.items():
        members = [broker for broker in members if broker.members and broker.settings_known]
        broker_names = {broker.settings.get(NAME, "") for broker in members}
        if len(broker_names) > 1:
            yield Finding(
                "broker-names-differ",
                Severity.LOSS,
                f"the members of the DLedger group {name} have {len(broker_names)} names: "
                f"{', '.join(sorted(broker_names))}",
                joined_places(broker.place(NAME) for broker in members),
                "followers copy topics and consumer progress from the master of their own name, and find none: after "
                "an election both are missing",
                f"brokerName={name} in every file",
            )
        group_names = {broker.settings.get("dLegerGroup", "") for broker in members}
        if len(group_names) > 1:
            yield Finding(
                "dledger-groups-differ",
                Severity.OUTAGE,
                f"the members of {name} name {len(group_names)} groups: {', '.join(sorted(group_names)) or 'none'}",
                joined_places(broker.place("dLegerGroup") for broker in members),
                "members refuse each other's requests, so they find no majority",
                "write the same dLegerGroup into every file",
            )
        if len({frozenset(dledger_members(broker.settings).items()) for broker in members}) > 1:
            yield Finding(
                "peers-differ",
                Severity.OUTAGE,
                f"members of {name} name different members",
                joined_places(broker.place("dLegerPeers") for broker in members),
                "they may not agree on a leader, or on two",
                "write the same dLegerPeers into every file",
            )


def members_that_do_not_start(cluster: Cluster) -> Iterator[Finding]:
    """Report files that make a broker no member of its own DLedger group, or two brokers the same member."""
    for name, members in cluster.groups.items():
        members = [
            broker
            for broker in members
            if broker.members and broker.file and not {"dLegerSelfId", "dLegerPeers"} & {*broker.placeholders}
        ]
        ids = Counter(broker.settings.get("dLegerSelfId", "") for broker in members)
        for broker in members:
            own_id, peers = broker.settings.get("dLegerSelfId", ""), dledger_members(broker.settings)
            if own_id not in peers:
                problem = f"its dLegerSelfId {own_id!r} is none of dLegerPeers" if peers else "it has no dLegerPeers"
                yield Finding(
                    "no-member",
                    Severity.OUTAGE,
                    f"a member of {name} does not start: {problem}",
                    broker.place("dLegerSelfId" if peers else "dLegerPeers"),
                    "the group has one member less than it seems",
                    f"one of {', '.join(peers)}" if peers else "dLegerPeers=n0-HOST:40911;n1-HOST:40911;n2-HOST:40911",
                )
        for own_id, count in ids.items():
            if count > 1 and own_id:
                yield Finding(
                    "same-member",
                    Severity.OUTAGE,
                    f"{count} brokers of {name} are its member {own_id}",
                    joined_places(
                        broker.place("dLegerSelfId")
                        for broker in members
                        if broker.settings.get("dLegerSelfId", "") == own_id
                    ),
                    "the others listen on a wrong port or host, or do not start: the group has fewer members than it "
                    "seems",
                    "give each the id that dLegerPeers has for its host",
                )


def group_sizes(cluster: Cluster) -> Iterator[Finding]:
    """Report DLedger groups with an even number of members, and groups of which some members were not seen."""
    for name, members in cluster.groups.items():
        count = members[0].members
        if count and count % 2 == 0:
            spare = count // 2 - 1
            yield Finding(
                "even-members",
                Severity.OUTAGE,
                f"the DLedger group {name} has {count} members",
                members[0].place("dLegerPeers"),
                f"it needs {count // 2 + 1} of them, so it survives the loss of {spare or 'none'}: as many as "
                f"{count - 1} would",
                f"add one, on a third host or zone: {count + 1} survive the loss of {count // 2}",
            )
        if count > 1 and len(members) != count:
            yield Finding(
                "members-missing",
                Severity.DOUBT,
                f"{name} has {count} members, and {len(members)} {'was' if len(members) == 1 else 'were'} seen",
                members[0].place("dLegerPeers"),
                "the settings of the others are unknown",
                "add their files",
            )
