"""Builds the audit's model of a RocketMQ cluster from its brokers' configuration files.

`lab.advice.discovery` has extracted these from manifests and from the output of admin commands.

No node is contacted, and no name is looked up.

Hosts may share one compose file, with `network_mode: host` and a profile for each; Swarm's `node.hostname` constraint
names a broker's host. A script that mounts `$NAME.conf` starts one broker for each file that fits. Equal copies of a
file that several containers mount, and with which none starts, count as RocketMQ's samples.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

from lab.advice.brokers.rocketmq.deployment.application_files import clients_around
from lab.advice.brokers.rocketmq.deployment.broker_file import PLACEHOLDER
from lab.advice.brokers.rocketmq.deployment.brokers import BROKER_KEYS, keys_in, with_dledger_groups, with_ids
from lab.advice.brokers.rocketmq.deployment.cluster import (
    Client,
    DeployedCluster,
    Remark,
    Unread,
    loopback,
    name_servers,
    release_numbers,
)
from lab.advice.brokers.rocketmq.deployment.containers import Container
from lab.advice.brokers.rocketmq.deployment.started_brokers import settings_in, started_broker
from lab.advice.brokers.rocketmq.deployment.unread_files import MAY_CONTAIN_FILES, is_document, unread_file
from lab.advice.config_parsing.candidate_files import candidates
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.misread_lines import MisreadLine
from lab.advice.formats.embedded_files import embedded_files
from lab.plan.plan import CONTROLLER
from lab.plan.settings.formats.text_files import TextFile, unwrapped_file
from lab.plan.topology import NAMESRV


class Nodes(NamedTuple):
    """A cluster, and the file of each of its brokers in their order."""

    cluster: DeployedCluster
    files: Sequence[TextFile]
    final_files: Collection[TextFile] = ()  # nothing replaces their placeholders
    misread_lines: Sequence[MisreadLine] = ()


def broker_files(file: TextFile) -> Iterator[TextFile]:
    """Yield a file that has a broker's settings, or else all such files inside of it, as a ConfigMap has them."""
    if not any(key in file.text for key in BROKER_KEYS):
        return
    if not file.name.lower().endswith(MAY_CONTAIN_FILES):
        if keys_in(file.text) & BROKER_KEYS:
            yield file
        return
    for inner in (inner for inner in embedded_files(file.text) if keys_in(inner.text) & BROKER_KEYS):
        lines = enumerate(inner.text.split("\n"))
        placed = ((text, file.place(inner.line + (0 if inner.in_one_line else offset))) for offset, text in lines)
        yield unwrapped_file(f"{file.name}/{inner.line}/{inner.name}", file.place(inner.line), placed)


def nodes_of(reading: Reading) -> Nodes:
    """Return the cluster that the files of a reading describe, without the options. Raises PlanError."""
    if isinstance(reading.inventory.nodes, DeployedCluster):
        return Nodes(reading.inventory.nodes, reading.files)
    containers = {name: one for name, one in reading.containers.items() if isinstance(one, Container)}
    holders = {file: inner for file in candidates(reading.files) if (inner := [*broker_files(file)])}
    is_made = bool(holders) and all(file.origin and file.name not in containers for file in holders)  # or dumped
    containers = {} if is_made else containers
    files = [file for inner in holders.values() for file in inner if not is_document(file)]
    final = {file for file in files if file.name in containers and containers[file.name].is_file_final}
    unread = _unread(files, containers, final)
    if len(unread) == len(files) and not containers and not reading.builds and _nothing_fills_in(files, reading):
        final = set(files)  # or else the audit would have nothing to say
        unread = _unread(files, containers, final)
    unknown = _with_unknown_identity([file for file in files if file not in unread], containers)
    files = [file for file in files if file not in unread and file not in unknown]
    started = []
    for file in files:
        container = containers.get(file.name)
        started.append(started_broker(file, container, _release(reading, container), is_final=file in final))
    silent = [Remark(str(container.place), container.unknown) for container in containers.values() if container.unknown]
    name_server_pods, controllers = (reading.deployment.count(role) for role in (NAMESRV, CONTROLLER))
    cluster = DeployedCluster(
        broker=tuple(with_ids(with_dledger_groups([each.broker for each in started]))),
        doubts=() if is_made else tuple(dict.fromkeys(doubt for each in started for doubt in each.doubts)),
        silent=tuple(dict.fromkeys((*silent, *unknown.values()))),
        unread=tuple(dict.fromkeys(unread.values())),
        name_server_pods=name_server_pods.value if name_server_pods else 0,
        controllers=controllers.value if controllers else 0,
        tells_addresses=not is_made,
    )
    misread = [] if is_made else [*dict.fromkeys(line for each in started for line in each.misread_lines)]
    return Nodes(_with_name_servers(cluster, reading, [*containers.values()]), files, final, misread)


def _unread(
    files: Sequence[TextFile], containers: Mapping[str, Container], final: Collection[TextFile]
) -> dict[TextFile, Unread]:
    """Return the files that make no broker, each with the reason."""
    is_alone = len(files) == 1
    return {
        file: reason
        for file in files
        if (reason := unread_file(file, is_started=file.name in containers, is_alone=is_alone, is_final=file in final))
    }


def _nothing_fills_in(files: Sequence[TextFile], reading: Reading) -> bool:
    """Return whether each of these files has a broker's name, and no other file mentions their placeholders or a
    program that replaces any."""
    if any(file.origin or "brokerName" in settings_in(file, ()).placeholders for file in files):
        return False
    names = {name for file in files for text in PLACEHOLDER.findall(file.text) for name in re.findall(r"\w+", text)}
    mention = re.compile(rf"\b(?:{'|'.join(['envsubst', *names])})\b")
    others = (file for file in (*reading.files, *reading.surroundings().files) if file not in files)
    return not any(mention.search(file.text) for file in others)


def _with_unknown_identity(files: Sequence[TextFile], containers: Mapping[str, Container]) -> dict[TextFile, Remark]:
    """Return the files with which several containers start, after a script has perhaps given each its name or id."""
    edited = [file for file in files if file.name in containers and containers[file.name].may_edit_file]
    sharers = Counter(file.text for file in edited)
    problem = (
        "several processes start with one file, and a script may change it before: their names and ids are unknown"
    )
    return {file: Remark(str(containers[file.name].place), problem) for file in edited if sharers[file.text] > 1}


def _release(reading: Reading, container: Container | None) -> tuple[int, ...]:
    """Return the release of a broker: that of --version, or else of its image, or else of its cluster."""
    deployed = reading.deployment.version
    is_chosen = reading.has_version and not (deployed and reading.version.startswith(deployed.value))
    if container is not None and container.release and not is_chosen:
        return release_numbers(container.release)
    return release_numbers(reading.version) if reading.has_version else ()


def _with_name_servers(cluster: DeployedCluster, reading: Reading, containers: Sequence[Container]) -> DeployedCluster:
    """Return the cluster with its clients, and with the name servers that its brokers name. If they name none, those
    count with which programs are started, and else those of the clients."""
    of_brokers = [
        Client(name_servers=broker.name_servers, where=broker.where("namesrvAddr"))
        for broker in cluster.broker
        if broker.name_servers
    ]
    clients = clients_around(reading.surroundings(), of_brokers) if cluster.tells_addresses else []
    aliases = _published_addresses(of_brokers, containers)
    clients = [(client if is_program else _resolved(client, aliases), is_program) for client, is_program in clients]
    of_programs = [client for client, is_program in clients if is_program]
    naming = of_brokers or of_programs or [client for client, _ in clients]
    of_nodes = {f"{value.place.name}:{value.place.line}" for one in containers for value in one.variables.values()}
    clients = [(client, is_program) for client, is_program in clients if client.where not in of_nodes]
    machines = {name: container.machine for container in containers for name in container.names}
    servers = name_servers((address, client.where) for client in naming for address in client.name_servers)
    placed = tuple(msgspec.structs.replace(server, host=machines.get(server.host) or server.host) for server in servers)
    return msgspec.structs.replace(
        cluster,
        name_server=placed,
        client=tuple(client for client, _ in clients),
        unlisted_name_servers=max(0, cluster.name_server_pods - len(placed)) if of_brokers else 0,
        has_cluster_ip=any(container.names_cluster_ip for container in containers),
    )


def _published_addresses(of_brokers: Sequence[Client], containers: Sequence[Container]) -> dict[str, str]:
    """Return the addresses that the brokers name, by the port of the host at which a container publishes each."""
    named = {address for broker in of_brokers for address in broker.name_servers}
    return {
        host_port: f"{name}:{port}"
        for container in containers
        for host_port, port in container.published
        for name in container.names
        if f"{name}:{port}" in named
    }


def _resolved(application: Client, published: Mapping[str, str]) -> Client:
    """Return an application with the brokers' address of each name server that it reaches through localhost."""
    addresses = []
    for address in application.name_servers:
        host, _, port = address.rpartition(":")
        addresses.append(published.get(port, address) if loopback(host) else address)
    return msgspec.structs.replace(application, name_servers=tuple(addresses))
