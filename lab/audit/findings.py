"""Findings that follow from the settings alone, each with its line, its cost and the change that helps. Pure."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.audit.address_findings import (
    misread_name_servers,
    one_name_server,
    own_name_servers,
    unknown_name_servers,
    useless_addresses,
)
from lab.audit.container_findings import folders_lost_with_containers
from lab.audit.controller_findings import appointed
from lab.audit.dledger_findings import (
    group_sizes,
    groups_that_do_not_elect,
    members_that_disagree,
    members_that_do_not_start,
    reason_without_group,
)
from lab.audit.host_findings import shared_folders, shared_ports
from lab.audit.promise_findings import copies_before_send_ok, on_5, weak_promises
from lab.audit.replication_findings import replicas_that_copy_nothing
from lab.findings.finding import Finding, Fix, Severity, is_unset, joined_places
from lab.plans.topology import majority
from lab.settings.formats.text_files import places_text
from lab.systems.rocketmq.deployment.cluster import SHARED, SLAVE, Broker, Cluster, NameServer, SettingPlace, by_domain

WHERE: Final = {"host": "on one host,", "disk": "on one disk,", "line": "behind one link,", "room": "in one room,"}
GROUP: Final = "\0"
ABOUT_ABSENCE: Final = ("master-alone", "no-master", "sync-without-slave", "no-name-server")
"""Findings that a broker which was not read may disprove, as a fragment may disprove that a key is not set."""


def findings(cluster: Cluster) -> tuple[Finding, ...]:
    """Return all findings, the most severe first. Equal findings about several groups or lines are merged."""
    all_findings = [finding for rule in RULES for finding in rule(cluster)]
    from_files = any(broker.file for broker in cluster.broker)
    if from_files and (cluster.silent or any(remark.advice for remark in cluster.unread)):
        all_findings = [
            replace(finding, problem=f"{finding.problem}, as far as the files were read")
            if finding.kind in ABOUT_ABSENCE or is_unset(finding.place)
            else finding
            for finding in all_findings
        ]
    alike: dict[Finding, list[Finding]] = {}
    for finding in all_findings:
        alike.setdefault(_with_subject(finding, GROUP, ""), []).append(finding)
    return tuple(
        sorted((_merge_equal(key, equal) for key, equal in alike.items()), key=lambda finding: finding.severity)
    )


def _with_subject(finding: Finding, subject: str, where: str) -> Finding:
    """Return the same finding for another subject, in another place."""
    if not finding.subject:
        return replace(finding, place=where)
    texts = {name: getattr(finding, name).replace(finding.subject, subject) for name in ("problem", "cost", "change")}
    return replace(finding, **texts, place=where, subject=subject)


def _merge_equal(key: Finding, equal: Sequence[Finding]) -> Finding:
    """Merge equal findings about several groups, or in several lines."""
    if len(equal) == 1:
        return replace(equal[0], place=places_text([equal[0].where], limit=None))
    subjects = [*dict.fromkeys(finding.subject for finding in equal)]
    subject = f"each of {', '.join(subjects)}" if len(subjects) > 1 else subjects[0]
    return _with_subject(key, subject, places_text(finding.where for finding in equal))


def _repeated_broker_ids(cluster: Cluster) -> Iterator[Finding]:
    for name, members in cluster.groups.items():
        by_id: dict[int, list[Broker]] = {}
        if reason_without_group(members):
            continue
        for broker in members:
            if {"brokerId", "brokerName", "brokerRole"} & {*broker.placeholders}:
                continue
            if broker.master or (broker.role == SLAVE and broker.id):
                by_id.setdefault(0 if broker.master else broker.id, []).append(broker)
        for broker_id, brokers in by_id.items():
            if len(brokers) < 2:
                continue
            master = broker_id == 0
            kind = "masters" if master else "slaves"
            places: list[SettingPlace | str] = [
                broker.place("brokerId" if "brokerId" in broker.lines else "brokerName") for broker in brokers
            ]
            one_file = len({*places}) < len(places)
            if one_file:
                places += [broker.container for broker in brokers]
            yield Finding(
                "two-masters" if master else "same-id",
                Severity.LOSS if master else Severity.OUTAGE,
                f"{len(brokers)} processes start with one file, and are {len(brokers)} {kind} of {name}"
                if one_file
                else f"{len(brokers)} {kind} of {name} have brokerId {broker_id}",
                joined_places(places),
                "name servers know only the one that registered last: messages on the other are not found, or lost"
                if master
                else "name servers know one of them at a time",
                "a file for each process, in which its brokerId or brokerName differs"
                if one_file
                else "give one another brokerName; or, as its slave, brokerRole=SLAVE and a brokerId of its own"
                if master
                else "give each a brokerId of its own",
            )


def _slaves_without_id(cluster: Cluster) -> Iterator[Finding]:
    for name, members in cluster.groups.items():
        for broker in members:
            if broker.role == SLAVE and broker.id == 0 and "brokerId" not in broker.placeholders:
                problem = "RocketMQ cannot read its brokerId" if "brokerId" in broker.ignored else "its brokerId is 0"
                yield Finding(
                    "slave-without-id",
                    Severity.LOSS,
                    f"a slave of {name} does not start: {problem}",
                    broker.place("brokerId"),
                    "the master has one copy less than it seems, or is alone",
                    "brokerId=1, or another number that no other slave of the group has",
                    subject=name,
                )


def _groups_without_master(cluster: Cluster) -> Iterator[Finding]:
    for name, members in cluster.groups.items():
        if all(broker.role == SLAVE for broker in members):
            yield Finding(
                "no-master",
                Severity.OUTAGE,
                f"{name} has no master, only {'a slave' if len(members) == 1 else 'slaves'}",
                members[0].place("brokerRole"),
                "it takes no messages; or the files of its master are missing in this audit",
                "start the master, or add its file",
                subject=name,
            )


def _masters_without_slave(cluster: Cluster) -> Iterator[Finding]:
    for name, members in cluster.groups.items():
        if len(members) == 1 and members[0].members in (0, 1) and members[0].role != SLAVE:
            broker = members[0]
            if reason_without_group(members):
                continue
            yield Finding(
                "master-alone",
                Severity.LOSS,
                f"{name} has no slave",
                broker.place("brokerName"),
                "if its disk is lost, so are its messages; until it is back its queues stall",
                "add a broker on another host: the same brokerName and controllerAddr"
                if broker.appointed
                else "add two members on other hosts, and name all three in dLegerPeers"
                if broker.members
                else "add a slave on another host: the same brokerName, brokerRole=SLAVE, brokerId=1",
                subject=name,
            )
            if broker.role == "SYNC_MASTER" and copies_before_send_ok(broker) > 1:
                yield Finding(
                    "sync-without-slave",
                    Severity.OUTAGE,
                    f"{name} is SYNC_MASTER without a slave",
                    broker.place("brokerRole"),
                    f"it answers every send with {'SLAVE_NOT_AVAILABLE' if broker.is_4 else 'FLUSH_SLAVE_TIMEOUT'}, "
                    "never with SEND_OK",
                    "add a slave, or say brokerRole=ASYNC_MASTER",
                    subject=name,
                )


def _shared_failure_domains(cluster: Cluster) -> Iterator[Finding]:
    """Report failure domains that several replicas, or all name servers, share."""
    for domain in SHARED:
        for name, members in cluster.groups.items():
            count = members[0].members
            needed = (
                max(2, count - majority(count) + 1) if count else len(members)
            )  # the group fails when it loses so many members
            for place, replicas in by_domain(members, domain).items():
                if len(members) > 1 and len(replicas) >= needed:
                    yield _shared_replicas(domain, place, name, replicas, elects=bool(members[0].members))
        if domain != "disk" and len(cluster.name_server) > 1:
            for place, servers in by_domain(cluster.name_server, domain).items():
                if len(servers) == len(cluster.name_server):
                    yield _shared_name_servers(domain, place, servers)


def _shared_replicas(domain: str, place: str, name: str, replicas: Sequence[Broker], *, elects: bool) -> Finding:
    lost = "its majority" if elects else "all of its copies"
    cost = {
        "host": f"when this machine is lost {name} loses {lost}",
        "disk": f"when this storage fails {name} loses {lost}",
        "line": f"when this link fails, {name} cannot be reached",
        "room": f"if this room loses power, {name} is unavailable and loses what was not yet on disk",
    }[domain]
    return Finding(
        f"one-{domain}",
        Severity.OUTAGE if domain == "line" else Severity.LOSS,
        f"{name} has {len(replicas)} of its replicas {WHERE[domain]} {place}",
        ", ".join(dict.fromkeys(broker.file or broker.address for broker in replicas)),
        cost,
        f"move {'members' if elects else 'a slave'} to another {domain}"
        + (": a majority must be left whichever fails, so three of them" if elects else ""),
        subject=name,
    )


def _shared_name_servers(domain: str, place: str, servers: Sequence[NameServer]) -> Finding:
    return Finding(
        f"name-servers-one-{domain}",
        Severity.OUTAGE,
        f"all name servers share the {domain} {place}",
        ", ".join(dict.fromkeys(server.where for server in servers)),
        "when it fails no new client finds a broker, and no running one learns of another master",
        f"move one to another {domain}",
    )


def _slaves_that_refuse_reads(cluster: Cluster) -> Iterator[Finding]:
    for name, members in cluster.groups.items():
        slaves = [broker for broker in members if broker.role == SLAVE and broker.settings_known]
        silent = [broker for broker in slaves if broker.values["slaveReadEnable"] != "true"]
        if members[0].master and slaves and len(silent) == len(slaves) and not slaves[0].is_4:
            yield Finding(
                "slave-refuses-reads",
                Severity.OUTAGE,
                f"{name} has no slave that serves consumers{on_5(slaves[0])}",
                slaves[0].place("slaveReadEnable"),
                "while the master is away consumers get nothing, though the slave has the messages",
                "slaveReadEnable=true on slaves",
                fixes=(Fix("slaveReadEnable", "true"),),
                subject=name,
            )


def _doubts(cluster: Cluster) -> Iterator[Finding]:
    for where, problem in cluster.silent:
        yield Finding(
            "not-told",
            Severity.DOUBT,
            problem,
            where,
            "the audit is incomplete: it is based on the other nodes",
            "ask again when it answers, or audit the files of the brokers",
        )
    for remark in cluster.unread:
        if remark.advice:
            cost = "the audit is incomplete: brokers and settings may be missing in it"
            yield Finding("not-read", Severity.DOUBT, remark.what, remark.where, cost, remark.advice)
    for where, problem in cluster.doubts:
        yield Finding(
            "doubtful-line",
            Severity.DOUBT,
            problem,
            where,
            "the cluster runs with another setting than was meant",
            "correct it",
        )


RULES: Final[tuple[Callable[[Cluster], Iterator[Finding]], ...]] = (
    groups_that_do_not_elect, _repeated_broker_ids, _slaves_without_id, _groups_without_master, _masters_without_slave,
    replicas_that_copy_nothing, members_that_disagree, members_that_do_not_start, shared_ports,
    folders_lost_with_containers,
    _shared_failure_domains, appointed, weak_promises, group_sizes, own_name_servers, one_name_server,
    unknown_name_servers, misread_name_servers, useless_addresses, _slaves_that_refuse_reads, shared_folders, _doubts,
)  # fmt: skip
