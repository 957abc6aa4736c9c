"""Reads a cluster from a folder with its configuration files.

No node is contacted, and no name is looked up.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

import msgspec

from lab.errors import PlanError
from lab.settings.formats.compose_files import composed_containers, run_containers
from lab.settings.formats.embedded_files import CONFIG_MAP, embedded_files
from lab.settings.formats.kubernetes_files import is_manifest, pod_containers, resources_of
from lab.settings.formats.text_files import TextFile, paths_below, places_text, text_files
from lab.settings.formats.yaml_documents import documents_of
from lab.systems.rocketmq.deployment.application_files import clients_of
from lab.systems.rocketmq.deployment.brokers import with_dledger_groups, with_ids
from lab.systems.rocketmq.deployment.cluster import Cluster, Remark, Unread, name_servers
from lab.systems.rocketmq.deployment.containers import Container
from lab.systems.rocketmq.deployment.operator_resources import operator_containers
from lab.systems.rocketmq.deployment.source_files import SOURCES, clients_in, source_of
from lab.systems.rocketmq.deployment.started_brokers import BrokerText, started_brokers
from lab.systems.rocketmq.deployment.unread_files import CONTAINERS, is_document, unread_file
from nodes.config.properties import parse_properties

BROKER_KEYS: Final = frozenset(
    {"brokerName", "brokerId", "brokerRole", "brokerClusterName", "brokerIP1", "dLegerSelfId", "flushDiskType",
     "storePathRootDir", "storePathCommitLog"}
)  # fmt: skip
"""Keys that only the files of brokers have."""
EXAMPLES: Final = frozenset({"2m-2s-async", "2m-2s-sync", "2m-noslave", "container", "controller", "dledger"})
"""The folders of examples in the conf/ folder of a RocketMQ release."""


def read_configurations(folder: Path, release: tuple[int, ...] = ()) -> Cluster:
    """Read a configuration file, or all files of a folder, as this release of RocketMQ does. Raises PlanError if none
    of them starts a broker."""
    paths = paths_below(folder)
    refuse_examples(paths)
    return cluster_of_files(folder, [*text_files(folder, paths)], release)


def cluster_of_files(folder: Path, all_files: Sequence[TextFile], release: tuple[int, ...]) -> Cluster:
    """Return the cluster that the text files of a folder describe. Raises PlanError if none of them starts a broker."""
    names = {file.name for file in all_files}
    unread = {
        file.name: remark
        for file in all_files
        if (remark := unread_file(file.name, file.text, names, has_broker_keys=bool(_keys(file.text) & BROKER_KEYS)))
    }
    files = [file for file in all_files if file.name not in unread]
    texts = {file.name: [*broker_texts(file)] for file in files}
    containers = [
        container
        for file in all_files
        if file.name not in unread or _is_shell_script(file)
        for container in _containers(file)
    ]
    started = started_brokers([text for file_texts in texts.values() for text in file_texts], containers, release)
    remarks = tuple(dict.fromkeys((*unread.values(), *started.unread)))
    if not started.brokers:
        raise PlanError(_no_broker_text(folder, remarks, started.silent))
    brokers = [*with_ids(with_dledger_groups(started.brokers))]
    broker_lines = {broker.where("namesrvAddr") for broker in brokers}
    clients = [
        (client, is_program)
        for file in files
        if (_may_contain_others(file) or not texts[file.name])
        and not (file.name.lower().endswith(SOURCES) or is_document(file.name))
        for client, is_program in clients_of(file.text, file.name)
        if client.where not in broker_lines
    ]
    sources = (source for file in all_files if (source := source_of(file.text, file.name)) is not None)
    clients += [(client, False) for client in clients_in(sources)]
    server_lists = [(broker.name_servers, broker.where("namesrvAddr")) for broker in brokers if broker.name_servers]
    server_lists = server_lists or [(client.name_servers, client.where) for client, is_program in clients if is_program]
    server_lists = server_lists or [(client.name_servers, client.where) for client, _ in clients]
    machines = {name: container.machine for container in containers for name in container.names}
    servers = name_servers((address, where) for addresses, where in server_lists for address in addresses)
    return Cluster(
        name_server=tuple(
            msgspec.structs.replace(server, host=machines.get(server.host) or server.host) for server in servers
        ),
        broker=tuple(brokers),
        client=tuple(client for client, _ in clients),
        doubts=tuple(started.doubts),
        silent=tuple(started.silent),
        unread=remarks,
    )


def _no_broker_text(folder: Path, unread: Iterable[Unread], silent: Iterable[Remark]) -> str:
    """Return the error text for a folder in which no broker was read, with what was not read and how to audit it."""
    places: dict[str, list[str]] = {}
    for remark in unread:
        places.setdefault("; ".join(filter(None, (remark.what, remark.advice))), []).append(remark.where)
    lines = [*(f"{places_text(wheres)}: {reason}" for reason, wheres in places.items()), *map(str, silent)]
    if not lines:
        return f"{folder} has no file of a broker: none sets brokerName, brokerId or brokerRole"
    return "\n".join([f"{folder} has no file of a broker that the audit can read", *lines])


def broker_texts(file: TextFile) -> Iterator[BrokerText]:
    """Yield the text of a broker's configuration file, or all such texts inside of a YAML file."""
    if not any(key in file.text for key in BROKER_KEYS):
        return
    if not _may_contain_others(file):
        if _keys(file.text) & BROKER_KEYS:
            yield BrokerText(file.name, file.text, file.name, file.name, file.encoding)
        return
    for inner in embedded_files(file.text):
        if _keys(inner.text) & BROKER_KEYS:
            default_name = f"{file.name}/{inner.name}"
            path = f"{CONFIG_MAP}/{inner.config_map}/{inner.name}" if inner.config_map else default_name
            yield BrokerText(file.name, inner.text, path, default_name, line=inner.line, in_one_line=inner.in_one_line)


def _containers(file: TextFile) -> Iterator[Container]:
    """Yield the containers that a file describes."""
    if _is_shell_script(file):
        yield from run_containers(file.text, file.name, Container)
    if not _may_contain_others(file) or not re.search("mq|namesrv|broker_?role", file.text, re.IGNORECASE):
        return
    for document in documents_of(file.text):
        if is_manifest(document):
            for resource in resources_of(document):
                yield from pod_containers(resource, file.name, Container)
                yield from operator_containers(resource, file.name)
        else:
            yield from composed_containers(document, file.name, Container)


def refuse_examples(paths: Iterable[Path]) -> None:
    """Raise PlanError for the examples of a RocketMQ release. They look like the files of one cluster and are not."""
    examples: dict[Path, set[str]] = {}
    for path in paths:
        if path.parent.name in EXAMPLES:
            examples.setdefault(path.parent.parent, set()).add(path.parent.name)
    for conf, names in examples.items():
        if len(names) > 2:
            raise PlanError(
                f"{conf} holds RocketMQ's own examples ({', '.join(sorted(names))}), which are not a cluster of yours: "
                "name the folder or file that your brokers start with, or copy their files into one folder"
            )


def _may_contain_others(file: TextFile) -> bool:
    """Return whether a file is YAML or JSON, which may contain other files, as a ConfigMap does."""
    return file.name.lower().endswith(CONTAINERS)


def _is_shell_script(file: TextFile) -> bool:
    return file.name.lower().endswith((".sh", ".bash"))


def _keys(text: str) -> set[str]:
    try:
        return {property_.key for property_ in parse_properties(text)}
    except ValueError:
        return set()
