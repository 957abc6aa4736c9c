"""Hands the nodes of a user's RocketMQ cluster to `lab audit`, and notes the brokers and groups that it cannot check.

The rules about single nodes read this list.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path

from lab.advice.brokers.rocketmq.deployment.brokers import STORE_KEYS
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, stored_place
from lab.advice.brokers.rocketmq.deployment.lab_clusters import LabCluster
from lab.advice.brokers.rocketmq.deployment.options import with_settings, with_shape
from lab.advice.brokers.rocketmq.deployment.overview import overview, unjudged_items_of
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.inventory import node_values
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.entries import Entry, Part
from lab.plan.settings.formats.text_files import Place
from lab.plan.topology import NAMESRV


def note_nodes(reading: Reading, cluster: DeployedCluster, outside_containers: Sequence[Part]) -> None:
    """Give the audit the single nodes, with the options applied, and their stores."""
    inventory = reading.inventory
    inventory.nodes = judged = with_settings(
        with_shape(cluster, reading.wanted_mode, reading.replicas), reading.overruled
    )
    inventory.unwrapped = {file.name: file for file in reading.files if file.origin is not None}
    inventory.overview = [*overview(judged)]
    groups = judged.groups.values()
    inventory.hosts[BROKER] = [tuple(broker.host or f"of {broker.name}" for broker in members) for members in groups]
    inventory.hosts[NAMESRV] = [tuple(server.host or f"of {server.address}" for server in judged.name_server)]
    around = reading.surroundings()
    known = {file.name: file.path for file in around.files} | {**around.unloaded}
    places = [client.where for client in cluster.client] + [server.where for server in cluster.name_server]
    naming = {stored_place(place).file for place in (*places, *(broker.container for broker in cluster.broker))}
    inventory.paths |= {name: known[name] for name in naming if name in known}
    reading.used |= {stored_place(client.where).file for client in cluster.client} & known.keys()
    for key in STORE_KEYS:
        inventory.stores += () if reading.is_overruled(key) else node_values(outside_containers, key)


def note_unread(reading: Reading, cluster: DeployedCluster) -> None:
    """Note the brokers whose settings are unknown. They may differ from the others, so only an audit goes on."""
    files = {file.name: file for file in (*reading.surroundings().files, *reading.files)}
    for unjudged_item in unjudged_items_of(cluster, files):
        if cluster.broker:
            reading.cannot_judge(unjudged_item)
        else:
            reading.cannot_interpret(
                str(unjudged_item.place), "; ".join(filter(None, (unjudged_item.what, unjudged_item.next_step)))
            )
    if not cluster.broker and not reading.mistakes:
        reading.refuse(str(reading.source), "it has no file of a broker: none sets brokerName, brokerId or brokerRole")
    containers = {broker.container for broker in cluster.broker}
    reading.conditions += [f"{doubt}." for doubt in cluster.doubts if doubt.where in containers and reading.builds]


def note_other_groups(reading: Reading, cluster: DeployedCluster, built: LabCluster, parts: Mapping[int, Part]) -> None:
    """Note the groups that the forecast leaves out. The rules about nodes cover them, apart from their retention."""
    retention = "fileReservedTime"
    judged = {parts[id(broker)].value(retention) for broker in cluster.broker if broker.group in built.groups}
    for name, members in cluster.groups.items():
        if name not in built.groups:
            is_covered = all(parts[id(broker)].value(retention) in ("", *judged) for broker in members)
            what = f"{name} replicates otherwise than {built.groups[0]}, for which the forecast is"
            note_no_forecast(reading, members[0], what, Relevance.MINOR if is_covered else Relevance.DECIDING)


def note_no_forecast(reading: Reading, broker: Broker, what: str, relevance: Relevance) -> None:
    """Note that the group of a broker has no forecast."""
    place = Place(broker.file or broker.address, reading.inventory.paths.get(broker.file, Path()))
    next_step = "--topic GROUP forecasts one group"
    cost = "its nodes are judged, and it has no forecast"
    unjudged_item = UnjudgedItem(
        UnjudgedKind.TOPIC_OR_CLUSTER, place, what, relevance, next_step, digest=digest_of(what), cost=cost
    )
    reading.inventory.unjudged_items.append(unjudged_item)


def cannot_judge(reading: Reading, entry: Entry, what: str, relevance: Relevance = Relevance.DECIDING) -> None:
    """Note a setting that stops an assessment, and that an audit names."""
    place = entry.file.place(entry.line)
    next_step = "correct it, or overrule it with --set" if relevance is Relevance.DECIDING else ""
    reading.cannot_judge(
        UnjudgedItem(UnjudgedKind.SETTING, place, what, relevance, next_step, digest=digest_of(what, entry.value))
    )
