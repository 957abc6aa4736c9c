"""Audit rules about the members of a RocketMQ broker group, such as two masters, no slave or a repeated id. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from lab.advice.brokers.rocketmq.deployment.cluster import SLAVE, Broker, DeployedCluster, stored_place
from lab.advice.brokers.rocketmq.rules.dledger import reason_without_group
from lab.advice.brokers.rocketmq.rules.promises import copies_before_send_ok, on_5
from lab.advice.findings.finding import Counted, Fix, Severity, Where, joined_places
from lab.advice.findings.forecast import WITH_DISK
from lab.advice.findings.rule import Match, Rule


@Rule[DeployedCluster](
    id="two-masters",
    finds="several masters with one `brokerName`",
    severity=Severity.LOSS,
    cost="name servers know only the one that registered last: messages on the other are not found, or lost",
    change="give one another brokerName; or, as its slave, brokerRole=SLAVE and a brokerId of its own",
)
def two_masters(cluster: DeployedCluster) -> Iterator[Match]:
    return _repeated_ids(cluster, of_masters=True)


@Rule[DeployedCluster](
    id="same-id",
    finds="slaves of one group with the same `brokerId`",
    severity=Severity.OUTAGE,
    cost="name servers know one of them at a time",
    change="give each a brokerId of its own",
)
def same_id(cluster: DeployedCluster) -> Iterator[Match]:
    return _repeated_ids(cluster, of_masters=False)


@Rule[DeployedCluster](
    id="slave-without-id",
    finds="a slave with `brokerId=0`, which does not start",
    severity=Severity.LOSS,
    cost="the master has one copy less than it seems, or is alone",
    change="brokerId=1, or another number that no other slave of the group has",
    harmed_by=WITH_DISK,
)
def slave_without_id(cluster: DeployedCluster) -> Iterator[Match]:
    for broker in cluster.broker:
        if broker.role == SLAVE and broker.id == 0 and "brokerId" not in broker.placeholders:
            reason = "RocketMQ cannot read its brokerId" if "brokerId" in broker.ignored else "its brokerId is 0"
            problem = f"a slave of {broker.shown_group} does not start: {reason}"
            yield Match(problem, broker.place("brokerId"), subject=broker.group)


@Rule[DeployedCluster](
    id="no-master",
    finds="a group that has only slaves",
    severity=Severity.OUTAGE,
    cost="it takes no messages; or the files of its master are missing in this audit",
    change="start the master, or add its file",
)
def no_master(cluster: DeployedCluster) -> Iterator[Match]:
    cause = _cause_of_lone_brokers(cluster)
    for name, members in cluster.groups.items():
        if all(broker.role == SLAVE for broker in members):
            problem = f"{members[0].shown_group} has no master, only {'a slave' if len(members) == 1 else 'slaves'}"
            yield Match(problem, _of_missing_broker(members[0], "brokerRole"), subject=name, cause=cause)


@Rule[DeployedCluster](
    id="master-alone",
    finds="a group of one broker",
    severity=Severity.LOSS,
    cost="if its disk is lost, so are its messages; until it is back its queues stall",
    change="add a slave on another host: the same brokerName, brokerRole=SLAVE, brokerId=1",
    replaces="single-copy",
    counted=Counted.BY_MEASURE,
)
def master_alone(cluster: DeployedCluster) -> Iterator[Match]:
    slave = _misnamed_slave(cluster)
    for broker in _lone_masters(cluster):
        match = Match(
            f"{broker.shown_group} has no slave", _of_missing_broker(broker, "brokerName"), subject=broker.group
        )
        if slave is not None:
            match = replace(
                match,
                problem=f"{match.problem}; the slave has another brokerName, {slave.shown_group}",
                place=joined_places([slave.place("brokerName"), _of_missing_broker(broker, "brokerName")]),
                change=_change_to_one_name(broker, slave),
                subject="",
                cause=_cause_of_lone_brokers(cluster),
            )
        elif broker.appointed:
            match = replace(match, change="add a broker on another host: the same brokerName and controllerAddr")
        elif broker.members:
            match = replace(match, change="add two members on other hosts, and name all three in dLegerPeers")
        yield match


@Rule[DeployedCluster](
    id="sync-without-slave",
    finds="a `SYNC_MASTER` that waits for a slave and has none",
    severity=Severity.OUTAGE,
    cost="it answers every send with {amount}, never with SEND_OK",
    change="add a slave, or say brokerRole=ASYNC_MASTER",
)
def sync_without_slave(cluster: DeployedCluster) -> Iterator[Match]:
    cause = _cause_of_lone_brokers(cluster)
    for broker in _lone_masters(cluster):
        if broker.role == "SYNC_MASTER" and copies_before_send_ok(broker) > 1:
            answer = "SLAVE_NOT_AVAILABLE" if broker.is_4 else "FLUSH_SLAVE_TIMEOUT"
            place = _of_missing_broker(broker, "brokerRole")
            problem = f"{broker.shown_group} is SYNC_MASTER without a slave"
            yield Match(problem, place, amount=answer, subject=broker.group, cause=cause)


@Rule[DeployedCluster](
    id="slave-refuses-reads",
    finds="no slave has `slaveReadEnable=true`, from 5.0 on",
    severity=Severity.OUTAGE,
    cost="while the master is away consumers get nothing, though the slave has the messages",
    change="slaveReadEnable=true on slaves",
    counted=Counted.IF_NEW_WITH_REPLICAS,
)
def slave_refuses_reads(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in cluster.groups.items():
        slaves = [broker for broker in members if broker.role == SLAVE and broker.settings_known]
        is_served = any(slave.values["slaveReadEnable"] == "true" for slave in slaves)
        if members[0].master and slaves and not is_served and not slaves[0].is_4:
            problem = f"{members[0].shown_group} has no slave that serves consumers{on_5(slaves[0])}"
            yield Match(
                problem, slaves[0].place("slaveReadEnable"), fixes=(Fix("slaveReadEnable", "true"),), subject=name
            )


def _of_missing_broker(broker: Broker, key: str) -> Where:
    """Return the place of a setting for a problem that a broker whose file was not read would disprove."""
    return replace(broker.place(key), is_unset=True)


def _lone_masters(cluster: DeployedCluster) -> Iterator[Broker]:
    for first, *others in cluster.groups.values():
        if not others and first.members in (0, 1) and first.role != SLAVE and not reason_without_group([first]):
            yield first


def _misnamed_slave(cluster: DeployedCluster) -> Broker | None:
    """Return the only slave without a master, if there is also exactly one master without a slave."""
    slaves = [members[0] for members in cluster.groups.values() if all(broker.role == SLAVE for broker in members)]
    masters = [*_lone_masters(cluster)] if len(slaves) == 1 else []
    return slaves[0] if len(masters) == 1 and masters[0].master else None


def _change_to_one_name(master: Broker, slave: Broker) -> str:
    """Return how a master and a slave get the same brokerName. A misread name is corrected, never copied."""
    if master.has_misread_name:
        return "leave only the name on the master's brokerName line, and give the slave the same name"
    if slave.has_misread_name:
        return f"leave only brokerName={master.group} on the slave's line"
    return f"give the slave brokerName={master.group}; if it has another master, add the missing files"


def _cause_of_lone_brokers(cluster: DeployedCluster) -> str:
    return "misnamed slave" if _misnamed_slave(cluster) else ""


def _repeated_ids(cluster: DeployedCluster, *, of_masters: bool) -> Iterator[Match]:
    for members in cluster.groups.values():
        by_id: dict[int, list[Broker]] = {}
        for broker in () if reason_without_group(members) else members:
            is_known = not {"brokerId", "brokerName", "brokerRole"} & {*broker.placeholders}
            if is_known and (broker.master if of_masters else broker.role == SLAVE and broker.id):
                by_id.setdefault(0 if of_masters else broker.id, []).append(broker)
        for broker_id, brokers in by_id.items():
            if len(brokers) < 2:
                continue
            counted = f"{len(brokers)} {'masters' if of_masters else 'slaves'} of {members[0].shown_group}"
            places = [broker.place("brokerId" if "brokerId" in broker.lines else "brokerName") for broker in brokers]
            if len({*places}) == len(places):
                yield Match(f"{counted} have brokerId {broker_id}", joined_places(places))
            else:
                yield Match(
                    f"{len(brokers)} processes start with one file, and are {counted}",
                    joined_places(
                        [*places, *(stored_place(broker.container) for broker in brokers if broker.container)]
                    ),
                    change="a file for each process, in which its brokerId or brokerName differs",
                )
