"""Findings about where a cluster runs: its stores, hosts, zones and node names. Pure."""

import posixpath
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from checkers.outlook import Purpose, Quorum
from lab.audit.rules import finding
from lab.events.placement import (
    addresses_by_host,
    known_zones,
    most_together,
    placement_by_option,
    placement_by_settings,
)
from lab.events.subject import Subject
from lab.findings.finding import Finding, Severity
from lab.findings.forecast import Failure
from lab.settings.deployment import BROKER, NodeSet, Ready, Spread, Storage
from lab.settings.formats.text_files import Place, places_text
from lab.systems.inventory import Location
from lab.systems.unwrapping import Form

TEMPORARY: Final = re.compile(r"(?:(?:/private)?(?:/var)?/tmp|/dev/shm|(?:/var)?/run(?!/media))(?:/.*)?")
WITH_CONTAINER: Final = (frozenset({Failure.REPLACEMENT}), frozenset({Failure.ALL_DOWN, Failure.REBOOT}))
"""The events in which every node may get a new container."""
_STORAGE_TEXT: Final = {
    Storage.POD: "in a volume that is deleted with its pod",
    Storage.MEMORY: "in memory",
    Storage.CONTAINER: "inside the container, without a volume",
}


def deployment_findings(subject: Subject) -> Iterator[Finding]:
    """Yield the findings that follow from paths, addresses and manifests."""
    yield from _temporary_stores(subject)
    for nodes in subject.configuration.deployment.nodes:
        yield from _of_containers(subject, nodes)
        yield from _ordered_start(subject, nodes)
    quorums = [one for one in subject.claims.quorums if one.purpose is Purpose.SENDS or one.role != BROKER]
    for quorum in (one for one in quorums if one.members > 1 and not subject.is_spread):
        yield from _scheduled_together(subject, quorum)
        yield from _shared_addresses(subject, quorum)
        yield from _shared_zones(subject, quorum)


def at_places(found: Finding, places: Iterable[Place], key: str = "") -> Finding:
    """Return a finding at these lines of the user's files."""
    first, *others = places
    location = Location(first.path, first.line or None, first.key or key)
    return replace(found, place=places_text(map(str, (first, *others))), location=location)


def _temporary_stores(subject: Subject) -> Iterator[Finding]:
    """In a container, the mounts decide and not the path."""
    configuration = subject.configuration
    if any(nodes.storage is not None for nodes in configuration.deployment.with_role()):
        return
    stores = [one for one in configuration.inventory.stores if TEMPORARY.fullmatch(posixpath.normpath(one.value))]
    for store in stores:
        if store.place.line:
            problem, condition = f"{store.key}={store.value} puts the store into a temporary folder", ""
        elif configuration.form is Form.DUMP:  # a whole dump has the folder in use, even if that is the default
            continue
        else:
            problem = f"{store.key} is not set, so the store is in the temporary folder {store.value}"
            condition = "unless the command line or the environment sets it"
        found = at_places(finding(subject, "temporary-store", Severity.LOSS, problem), [store.place], store.key)
        yield replace(found, condition=condition, harmed_by=(_harmful_reboot(subject),))


def _harmful_reboot(subject: Subject) -> frozenset[Failure]:
    return frozenset({Failure.REBOOT, Failure.ALL_DOWN} if subject.claims.successor_has_all else {Failure.REBOOT})


def _harmful_crashes(subject: Subject, nodes: NodeSet, storage: Storage) -> Iterator[frozenset[Failure]]:
    """Yield the failures after which one broker leads again with an empty store.

    After a crash, Kubernetes starts a new container with the old volumes, and Docker the old one with an empty tmpfs.
    """
    claims = subject.claims
    is_emptied_by_crash = storage is (Storage.CONTAINER if nodes.is_pod else Storage.MEMORY)
    if BROKER not in nodes.roles:
        return
    if claims.replicas == 1 and (is_emptied_by_crash or storage is Storage.MEMORY):
        yield frozenset({Failure.PROCESS_ENDS if is_emptied_by_crash else Failure.REBOOT})
    elif is_emptied_by_crash and not claims.restart_forces_election:
        yield frozenset({Failure.QUICK_RESTART})


def _of_containers(subject: Subject, nodes: NodeSet) -> Iterator[Finding]:
    storage, names = nodes.storage, nodes.has_stable_names
    if storage is not None and not storage.value.outlives_pod and {BROKER, "controller", "zookeeper"} & {*nodes.roles}:
        problem = f"{nodes.name} keeps its store {_STORAGE_TEXT[storage.value]}"
        found = at_places(finding(subject, "ephemeral-store", Severity.LOSS, problem), [storage.place])
        event = "restart" if subject.claims.replicas == 1 and nodes.is_pod else ""
        yield replace(found, harmed_by=(*WITH_CONTAINER, *_harmful_crashes(subject, nodes, storage.value)), event=event)
    for folder in nodes.host_folders or ():
        if TEMPORARY.fullmatch(posixpath.normpath(folder.value)):
            problem = f"{nodes.name} keeps its store in the temporary folder {folder.value} of its host"
            found = at_places(finding(subject, "temporary-store", Severity.LOSS, problem), [folder.place])
            yield replace(found, harmed_by=(_harmful_reboot(subject),))
    if names is not None and not names.value and subject.claims.outlook.store_has_host_name:
        problem = f"the host name of {nodes.name} changes with its container, and the store is named after it"
        found = at_places(finding(subject, "changing-node-name", Severity.LOSS, problem), [names.place])
        yield replace(found, harmed_by=WITH_CONTAINER)


def _scheduled_together(subject: Subject, quorum: Quorum) -> Iterator[Finding]:
    for nodes in subject.configuration.deployment.with_role(quorum.role):
        for domain, spread in (("host", nodes.hosts), ("zone", nodes.zones)):
            if spread is None or spread.value is Spread.REQUIRED or (domain == "zone" and subject.configuration.zones):
                continue
            if spread.value is Spread.TOGETHER:
                yield at_places(
                    _shared(subject, quorum, domain, f"all {quorum.noun}s share one {domain}"), [spread.place]
                )
                break
            problem = f"the scheduler may put several {quorum.noun}s of {nodes.name} into one {domain}"
            yield at_places(finding(subject, f"shared-{domain}", Severity.RISK, problem), [spread.place])


def _shared(subject: Subject, quorum: Quorum, domain: str, problem: str) -> Finding:
    """A host may be lost with its disks. A zone is only away."""
    if quorum.role != BROKER or domain == "zone":
        return finding(subject, f"shared-{domain}", Severity.OUTAGE, problem)
    found = finding(subject, "shared-host", Severity.LOSS, problem)
    return replace(found, harmed_by=(frozenset({Failure.DISK_LOST}),))


def _shared_addresses(subject: Subject, quorum: Quorum) -> Iterator[Finding]:
    copies = subject.claims.copies if quorum.role == BROKER else quorum.members
    for host, nodes in addresses_by_host(subject, quorum.role).items():
        if len(nodes) > max(1, min(quorum.spare, copies - 1)):
            found = _shared(subject, quorum, "host", f"{len(nodes)} {quorum.role}s run on the host {host}")
            yield at_places(found, [one.place for one in nodes])


def _shared_zones(subject: Subject, quorum: Quorum) -> Iterator[Finding]:
    """Yield a finding if one zone has more members of a quorum than it can spare.

    That a system may choose several brokers of one zone, although it need not, is no error.
    """
    chosen = placement_by_option(subject)
    if (placement := chosen or placement_by_settings(subject)) is None:
        return
    if quorum.role == BROKER:
        zones = max(placement.groups, key=most_together)
        together = replace(placement, spreads_replicas=True).most_replicas(quorum.members)
    elif chosen:
        together = most_together(zones := placement.of_role(quorum.role, quorum.members))
    else:
        return
    ((name, size),) = Counter(zones).most_common(1)
    has_votes = any(one.purpose is Purpose.FAILOVER and one.role == BROKER for one in subject.claims.quorums)
    if together <= max(1, quorum.spare) and not (has_votes and size > max(1, (len(zones) - 1) // 2)):
        return
    problem = f"{size} of {len(zones)} {quorum.role}s are in one zone"
    if chosen:
        yield replace(_shared(subject, quorum, "zone", f"{problem} ({name})"), place=chosen.source)
    else:
        values = [one for one in known_zones(subject) if one.value == name]
        found = _shared(subject, quorum, "zone", f"{problem} ({values[0].key}={name})")
        yield at_places(found, [one.place for one in values], values[0].key)


def _ordered_start(subject: Subject, nodes: NodeSet) -> Iterator[Finding]:
    if BROKER not in nodes.roles or not nodes.waits_for_each_pod or nodes.ready is None:
        return
    if nodes.ready.value is Ready.CAUGHT_UP or subject.claims.outlook.port_needs_peers:
        problem = f"{nodes.name} starts its pods in order, and its readiness probe needs other nodes"
        found = at_places(finding(subject, "ordered-start", Severity.RISK, problem), [nodes.ready.place])
        event = "restart-all" if nodes.ready.value is Ready.PORT else ""
        yield replace(found, event=event, harmed_by=(frozenset({Failure.ALL_DOWN, Failure.REPLACEMENT}),))
