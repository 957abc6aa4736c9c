"""Answers queries about the nodes and hosts of a running background cluster, as for `lab status` and `lab exec`."""

import os
import random
from typing import Final

from checkers.cluster_state.state import isolation_texts
from lab.apps.control.cluster_requests import ClusterStatus, HostLocation, NodeStatus
from lab.hosts.processes.machines import Machines
from lab.stages.faults.node_watch import USUAL_LOG_FILES
from lab.stages.loading.node_table import cuts_between_living, log_end
from lab.stages.observing.observers import name_server_addresses
from lab.stages.tested_cluster.local_infrastructure import LocalInfrastructure
from lab.stages.tested_cluster.program_variables import program_variables
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.fault import FaultError
from nemesis.targets import resolve
from nemesis.waiting import roles_for
from nemesis.world import Role, RoleReport

SHARED_HOSTS: Final = (
    "the hosts share their processes and folders with this machine: `mqshutdown` on one of them stops the brokers of "
    "all and your own, and programs of `lab exec` outlive `lab down` (`lab doctor` says why)"
)


def check_host(cluster: TestCluster, host: str) -> None:
    """Raise ValueError unless the cluster has a host of this name."""
    names = cluster.hosts.names()
    if host not in names:
        raise ValueError(f"no host is called {host}; known: {', '.join(names)}")


async def describe_host(cluster: TestCluster, host: str) -> HostLocation:
    """Return what is needed to enter a host, and what a program there needs to know of the cluster."""
    check_host(cluster, host)
    process_folder = f"/proc/{os.getpid()}"
    abilities = cluster.system.abilities
    brokers = [cluster.address_of(node) for node in cluster.topology.brokers]
    environment = program_variables(cluster)
    machines = _machines(cluster)
    return HostLocation(
        namespace=f"{process_folder}/fd/{cluster.hosts.fd(host)}",
        user=f"{process_folder}/ns/user",
        init=None if machines is None else await machines.init_pid(host),
        warnings=_sharing_warnings(machines),
        name_servers=list(name_server_addresses(cluster)),
        brokers=brokers,
        endpoints=environment.get("ROCKETMQ_ENDPOINTS", ""),
        environment=environment,
        has_routes=abilities.routes is not None,
        sends=abilities.sending is not None,
        empties=abilities.emptying is not None,
        clients=list(cluster.topology.clients),
        nodes=list(cluster.topology.nodes),
        log_files=list(cluster.system.declaration.log_files or USUAL_LOG_FILES),
        pid=os.getpid(),
    )


async def describe_nodes(cluster: TestCluster) -> ClusterStatus:
    """Return the state and the role of each node, how cuts isolate it, and the system's words for the roles."""
    reports = await cluster.roles.reports()
    words = cluster.system.declaration.words
    titles = {Role.MASTER.value: words.leader, Role.SLAVE.value: words.follower}
    if not cluster.system.has_leaders:
        titles = dict.fromkeys(titles, cluster.topology.broker_role)
    clients = cluster.topology.clients
    living = [name for name, report in reports.items() if name not in clients and report.running]
    status = ClusterStatus(
        folder=str(cluster.folder.path),
        nodes=[_node_status(cluster, name, report) for name, report in reports.items() if name not in clients],
        clients=list(clients),
        own_words=titles,
        isolated=isolation_texts(cuts_between_living(cluster), living, clients),
    )
    if cluster.system.abilities.routes is None:  # else the screen agrees with the name servers, which say master
        status.titles = titles
        status.term = words.term
    return status


async def find_node(cluster: TestCluster, word: str) -> NodeStatus:
    """Return the name, role, state and address of the one node that a word such as "leader" means now.

    It waits for an election as a fault does. Raises ValueError if the word means no node, or several.
    """
    try:
        reports = await roles_for(word, cluster.world(cluster.clock.monotonic_ns))
        names = resolve(word, reports, random.Random(0))  # not the faults' own stream, which a replay must repeat
    except FaultError as error:
        raise ValueError(f"{word}: {error}") from None
    nodes = [name for name in names if name in cluster.topology.nodes]
    if len(nodes) != 1:
        raise ValueError(f"{word} means {', '.join(nodes) or 'no node'}; name one node")
    return _node_status(cluster, nodes[0], reports[nodes[0]])


def _node_status(cluster: TestCluster, name: str, report: RoleReport) -> NodeStatus:
    """Return a node's role, state, address, epoch and log end."""
    return NodeStatus(
        node=name,
        role=report.kind if report.role is Role.OTHER else report.role.value,
        state=cluster.supervisor.state(name).value,
        address=cluster.address_of(name),
        epoch=report.epoch,
        kind=report.kind,
        groups={part.group: part.role.value for part in report.parts},
        end=log_end(cluster.roles.last.get(name, {})),
    )


def _machines(cluster: TestCluster) -> Machines | None:
    """Return the object that gives each host its own processes and folders; None if the hosts have none of their
    own."""
    infrastructure = cluster.infrastructure
    return infrastructure.machines if isinstance(infrastructure, LocalInfrastructure) else None


def _sharing_warnings(machines: Machines | None) -> list[str]:
    """Return a sentence for each thing that the hosts share with the user, although each should have its own."""
    if machines is None:
        return [SHARED_HOSTS]
    return [f"the hosts share {path} with you, since {reason}" for path, reason in machines.shared.items()]
