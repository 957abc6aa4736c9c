"""Rules about where nodes keep their data. Pure."""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lab.audit.deployment_fixes import to_keep_host_name, to_persist
from lab.audit.rule_input import Case, at_fact, at_places
from lab.events.user_topic import Subject
from lab.findings.finding import Severity
from lab.findings.forecast import WITH_CONTAINER, WITH_DISK, Failure
from lab.findings.rule import Match, Rule
from lab.findings.setup_mistakes import MistakeKind
from lab.settings.deployment import BROKER, Claim, Fact, NodeSet, Storage
from lab.systems.config_parsing.unwrapping import Form

_TEMPORARY: Final = re.compile(r"(?:(?:/private)?(?:/var)?/tmp|/dev/shm|(?:/var)?/run(?!/media))(?:/.*)?")
_ROLES_WITH_DATA: Final = (BROKER, "controller", "zookeeper")
_TO_STAY: Final = "give each pod a claim of its own, for example of a local volume, or tie it to one host"
_STORAGE_TEXT: Final = {
    Storage.ANY_HOST: "in a folder of its host, and the next pod may get another host",
    Storage.POD: "in a volume that is deleted with its pod",
    Storage.MEMORY: "in memory",
    Storage.CONTAINER: "inside the container, without a volume",
}


@Rule[Case](
    id="temporary-store",
    finds="a store below `/tmp`, `/var/tmp`, `/run` or `/dev/shm`, also by default",
    severity=Severity.LOSS,
    cost="a reboot or a cleaner may empty it, on every node that has this setting",
    change="move the store to a durable folder, for example below /var/lib",
    about="store",
)
def temporary_store(case: Case) -> Iterator[Match]:
    subject = case.subject
    reboot = {Failure.REBOOT, Failure.ALL_DOWN} if subject.claims.successor_has_all else {Failure.REBOOT}
    for match in (*_temporary_paths(subject), *_temporary_host_folders(subject)):
        yield replace(match, harmed_by=(frozenset(reboot),))


@Rule[Case](
    id="ephemeral-store",
    finds="a pod or container without a persistent volume; a `hostPath` of pods that may move; `whenScaled: Delete`",
    severity=Severity.LOSS,
    milder="a warning if a selector may tie the pods to their hosts",
    cost="each replaced pod or container starts empty, so an update may lose every message",
    change="mount a persistent volume at the store",
    about="store",
)
def ephemeral_store(case: Case) -> Iterator[Match]:
    subject = case.subject
    for nodes in subject.configuration.deployment.nodes:
        role, storage = _role_with_data(nodes), nodes.storage
        if role is not None and storage is not None:
            yield from (replace(match, role=role) for match in _vanishing_stores(subject, nodes, storage))


@Rule[Case](
    id="shared-volume",
    finds="several pods with their stores in one claim",
    severity=Severity.LOSS,
    milder="a warning if the manifest gives each a folder of its own",
    cost="all their copies are lost with that volume",
    change="give each pod a claim of its own, as volumeClaimTemplates do",
    about="store",
    harmed_by=WITH_DISK,
)
def shared_volume(case: Case) -> Iterator[Match]:
    users: dict[tuple[str, str], dict[NodeSet, Fact[Claim]]] = {}
    for nodes in case.subject.configuration.deployment.nodes:
        if role := _role_with_data(nodes):
            for claim in nodes.claims or ():
                users.setdefault((role, claim.value.name), {})[nodes] = claim
    mistakes = (mistake for mistake in case.subject.unbuilt.mistakes if mistake.kind is MistakeKind.SHARED_STORE)
    of_one_folder = {place for mistake in mistakes for place in mistake.places}  # their rule says more
    for (role, _), claims in users.items():
        places = dict.fromkeys(claim.place for claim in claims.values())
        if sum(nodes.count.value if nodes.count else 2 for nodes in claims) > 1 and of_one_folder.isdisjoint(places):
            match = replace(at_places(f"several {role}s keep their stores in one volume", places), role=role)
            is_deliberate = all(claim.value.has_folder_per_pod for claim in claims.values())
            yield replace(match, severity=Severity.RISK) if is_deliberate else match


@Rule[Case](
    id="changing-node-name",
    finds="RabbitMQ in a container whose host name changes",
    severity=Severity.LOSS,
    cost="a replaced container starts empty beside its old data",
    change="give each container a fixed hostname, or use a StatefulSet",
    about="names",
    cause="changing name",
    harmed_by=WITH_CONTAINER,
)
def changing_node_name(case: Case) -> Iterator[Match]:
    subject = case.subject
    for nodes in subject.configuration.deployment.nodes if subject.claims.outlook.store_has_host_name else ():
        if (is_stable := nodes.has_stable_names) is not None and not is_stable.value:
            problem = f"the host name of {nodes.name} changes with its container, and the store is named after it"
            yield replace(at_places(problem, [is_stable.place]), change=to_keep_host_name(nodes))


def _vanishing_stores(subject: Subject, nodes: NodeSet, storage: Fact[Storage]) -> Iterator[Match]:
    """Yield a match if a pod or container that replaces one of these may start empty."""
    if not storage.value.outlives_pod:
        match = _at_lost_store(nodes, storage)
        harmed_by = (*WITH_CONTAINER, *_harmful_crashes(subject, nodes, storage.value))
        event = "restart" if subject.claims.replicas == 1 and nodes.is_pod else ""
        change = _TO_STAY if storage.value is Storage.ANY_HOST else to_persist(nodes, storage.value)
        cost = (
            f"each replaced {'pod' if nodes.is_pod else 'container'} starts empty, so an update may lose every message"
        )
        yield replace(match, harmed_by=harmed_by, event=event, change=change, cost=cost, cause=storage.value)
    elif storage.value is Storage.HOST and nodes.is_pod and not nodes.keeps_host:
        match = at_places(f"{nodes.name} keeps its store {_STORAGE_TEXT[Storage.ANY_HOST]}", [storage.place])
        cost, condition = "a pod on another host starts without its data", "if the selector matches several hosts"
        yield replace(match, severity=Severity.RISK, cost=cost, change=_TO_STAY, condition=condition)
    elif storage.value is Storage.PERSISTENT and nodes.scaling_deletes:
        yield replace(
            at_places(
                f"{nodes.name} deletes the claims of the pods that it scales away", [nodes.scaling_deletes.place]
            ),
            cost="a stop by scaling to zero loses every message",
            change="whenScaled: Retain",
            harmed_by=(frozenset({Failure.ALL_DOWN, Failure.REPLACEMENT}),),
        )


def _at_lost_store(nodes: NodeSet, storage: Fact[Storage]) -> Match:
    """Return the match for a store that goes with its pod or container. A misplaced volume is shown with both paths."""
    volumes = nodes.missed_volumes if storage.value is Storage.CONTAINER else None
    if volumes is None or not volumes.mounts:
        return at_fact(f"{nodes.name} keeps its store {_STORAGE_TEXT[storage.value]}", storage)
    match = at_places(f"{nodes.name} keeps its store outside of its volumes: {volumes.phrase}", [storage.place])
    return replace(match, places=(volumes.mounts[0].place,))


def _role_with_data(nodes: NodeSet) -> str | None:
    return next((role for role in _ROLES_WITH_DATA if role in nodes.roles), None)


def _is_temporary(folder: str) -> bool:
    return _TEMPORARY.fullmatch(posixpath.normpath(folder)) is not None


def _temporary_paths(subject: Subject) -> Iterator[Match]:
    """Yield the settings that name a temporary folder. In a container, the mounts decide and not the path."""
    configuration = subject.configuration
    brokers = configuration.deployment.with_role()
    if brokers and all(nodes.storage is not None for nodes in brokers):
        return
    for store in (store for store in configuration.inventory.stores if _is_temporary(store.value)):
        if store.place.line or store.place.key:
            problem, condition = f"{store.key}={store.value} puts the store into a temporary folder", ""
        elif configuration.form is Form.DUMP:  # a whole dump has the folder in use, even if that is the default
            continue
        else:
            problem = f"{store.key} is not set, so the store is in the temporary folder {store.value}"
            condition = "unless the command line or the environment sets it"
        yield replace(at_places(problem, [store.place], store.key), condition=condition)


def _temporary_host_folders(subject: Subject) -> Iterator[Match]:
    for nodes in subject.configuration.deployment.nodes:
        for folder in (folder for folder in nodes.host_folders or () if _is_temporary(folder.value)):
            problem = f"{nodes.name} keeps its store in the temporary folder {folder.value} of its host"
            yield at_places(problem, [folder.place])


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
