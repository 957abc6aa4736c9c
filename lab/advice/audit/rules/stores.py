"""Audit rules about where nodes keep their data, such as in /tmp or in a pod without a persistent volume. Pure."""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lab.advice.audit.deployment_fixes import host_name_fix, persistence_fix
from lab.advice.audit.rule_input import RuleInput, match_at_fact, match_at_places
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import WITH_CONTAINER, WITH_DISK, Failure
from lab.advice.findings.rule import Match, Rule
from lab.advice.findings.setup_mistakes import MistakeKind
from lab.plan.settings.deployment import BROKER, Claim, Fact, NodeSet, Storage

_TEMPORARY: Final = re.compile(r"(?:(?:/private)?(?:/var)?/tmp|/dev/shm|(?:/var)?/run(?!/media))(?:/.*)?")
_ROLES_WITH_DATA: Final = (BROKER, "controller", "zookeeper")
_TO_STAY: Final = "give each pod a claim of its own, for example of a local volume, or tie it to one host"
_STORAGE_TEXT: Final = {
    Storage.ANY_HOST: "in a folder of its host, and the next pod may get another host",
    Storage.POD: "in a volume that is deleted with its pod",
    Storage.MEMORY: "in memory",
    Storage.CONTAINER: "inside the container, without a volume",
}


@Rule[RuleInput](
    id="temporary-store",
    finds="a store below `/tmp`, `/var/tmp`, `/run` or `/dev/shm`, also by default",
    severity=Severity.LOSS,
    cost="a reboot or a cleaner may empty it, on every node that has this setting",
    change="move the store to a durable folder, for example below /var/lib",
    about="store",
)
def temporary_store(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each store in a folder such as /tmp, which a reboot may empty."""
    subject = rule_input.subject
    reboot = {Failure.REBOOT, Failure.ALL_DOWN} if subject.claims.successor_has_all else {Failure.REBOOT}
    for match in (*_temporary_path_matches(subject), *_temporary_host_folder_matches(subject)):
        yield replace(match, harmed_by=(frozenset(reboot),))


@Rule[RuleInput](
    id="ephemeral-store",
    finds="a pod or container without a persistent volume; a `hostPath` of pods that may move; `whenScaled: Delete`",
    severity=Severity.LOSS,
    milder="a warning if a selector may tie the pods to their hosts",
    cost="each replaced pod or container starts empty, so an update may lose every message",
    change="mount a persistent volume at the store",
    about="store",
)
def ephemeral_store(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each set of nodes with data whose pods or containers may be replaced by empty ones."""
    subject = rule_input.subject
    for nodes in subject.configuration.deployment.nodes:
        role = _role_with_data(nodes)
        storage = nodes.storage
        if role is not None and storage is not None:
            yield from (replace(match, role=role) for match in _vanishing_store_matches(subject, nodes, storage))


@Rule[RuleInput](
    id="shared-volume",
    finds="several pods with their stores in one claim",
    severity=Severity.LOSS,
    milder="a warning if the manifest gives each a folder of its own",
    cost="all their copies are lost with that volume",
    change="give each pod a claim of its own, as volumeClaimTemplates do",
    about="store",
    harmed_by=WITH_DISK,
)
def shared_volume(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each volume claim that holds the stores of several pods with one role."""
    subject = rule_input.subject
    mistakes = (mistake for mistake in subject.unbuilt.mistakes if mistake.kind is MistakeKind.SHARED_STORE)
    shared_folder_places = {place for mistake in mistakes for place in mistake.places}  # their rule says more
    for (role, _), claims in _claim_users(subject).items():
        places = dict.fromkeys(claim.place for claim in claims.values())
        pods = sum(nodes.count.value if nodes.count else 2 for nodes in claims)  # an unknown number may be several
        if pods > 1 and shared_folder_places.isdisjoint(places):
            match = replace(match_at_places(f"several {role}s keep their stores in one volume", places), role=role)
            is_deliberate = all(claim.value.has_folder_per_pod for claim in claims.values())
            yield replace(match, severity=Severity.RISK) if is_deliberate else match


@Rule[RuleInput](
    id="changing-node-name",
    finds="RabbitMQ in a container whose host name changes",
    severity=Severity.LOSS,
    cost="a replaced container starts empty beside its old data",
    change="give each container a fixed hostname, or use a StatefulSet",
    about="names",
    cause="changing name",
    harmed_by=WITH_CONTAINER,
)
def changing_node_name(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each set of nodes whose host names change, in a system that names its store after the host."""
    subject = rule_input.subject
    if not subject.claims.outlook.store_has_host_name:
        return
    for nodes in subject.configuration.deployment.nodes:
        if (is_stable := nodes.has_stable_names) is not None and not is_stable.value:
            problem = f"the host name of {nodes.name} changes with its container, and the store is named after it"
            yield replace(match_at_places(problem, [is_stable.place]), change=host_name_fix(nodes))


def _claim_users(subject: Subject) -> dict[tuple[str, str], dict[NodeSet, Fact[Claim]]]:
    """Return the sets of nodes that keep data in each volume claim, by their role and the name of the claim."""
    users: dict[tuple[str, str], dict[NodeSet, Fact[Claim]]] = {}
    for nodes in subject.configuration.deployment.nodes:
        if role := _role_with_data(nodes):
            for claim in nodes.claims or ():
                users.setdefault((role, claim.value.name), {})[nodes] = claim
    return users


def _vanishing_store_matches(subject: Subject, nodes: NodeSet, storage: Fact[Storage]) -> Iterator[Match]:
    """Yield a match if the replacement for one of these pods or containers may start empty: its store is deleted with
    it, lies on a host that it may leave, or is deleted when it is scaled down."""
    if not storage.value.outlives_pod:
        unit = "pod" if nodes.is_pod else "container"
        yield replace(
            _lost_store_match(nodes, storage),
            harmed_by=(*WITH_CONTAINER, *_harmful_crashes(subject, nodes, storage.value)),
            event="restart" if subject.claims.replicas == 1 and nodes.is_pod else "",
            change=_TO_STAY if storage.value is Storage.ANY_HOST else persistence_fix(nodes, storage.value),
            cost=f"each replaced {unit} starts empty, so an update may lose every message",
            cause=storage.value,
        )
    elif storage.value is Storage.HOST and nodes.is_pod and not nodes.keeps_host:
        yield replace(
            match_at_places(f"{nodes.name} keeps its store {_STORAGE_TEXT[Storage.ANY_HOST]}", [storage.place]),
            severity=Severity.RISK,
            cost="a pod on another host starts without its data",
            change=_TO_STAY,
            condition="if the selector matches several hosts",
        )
    elif storage.value is Storage.PERSISTENT and nodes.scaling_deletes:
        problem = f"{nodes.name} deletes the claims of the pods that it scales away"
        yield replace(
            match_at_places(problem, [nodes.scaling_deletes.place]),
            cost="a stop by scaling to zero loses every message",
            change="whenScaled: Retain",
            harmed_by=(frozenset({Failure.ALL_DOWN, Failure.REPLACEMENT}),),
        )


def _lost_store_match(nodes: NodeSet, storage: Fact[Storage]) -> Match:
    """Return the match for a store that is deleted with its pod or container. If a volume is mounted at the wrong path,
    the match names both paths."""
    volumes = nodes.missed_volumes if storage.value is Storage.CONTAINER else None
    if volumes is None or not volumes.mounts:
        return match_at_fact(f"{nodes.name} keeps its store {_STORAGE_TEXT[storage.value]}", storage)
    match = match_at_places(f"{nodes.name} keeps its store outside of its volumes: {volumes.phrase}", [storage.place])
    return replace(match, places=(volumes.mounts[0].place,))


def _role_with_data(nodes: NodeSet) -> str | None:
    """Return the role in which these nodes store messages or metadata; None if they store neither."""
    return next((role for role in _ROLES_WITH_DATA if role in nodes.roles), None)


def _is_temporary(folder: str) -> bool:
    """Return whether a folder is /tmp, /run or the like, or lies below one of these."""
    return _TEMPORARY.fullmatch(posixpath.normpath(folder)) is not None


def _temporary_path_matches(subject: Subject) -> Iterator[Match]:
    """Yield a match for each setting that puts a store into a temporary folder, also by default. Containers are
    skipped, since there the mounts decide and not the path."""
    configuration = subject.configuration
    brokers = configuration.deployment.with_role()
    if brokers and all(nodes.storage is not None for nodes in brokers):
        return
    for store in configuration.inventory.stores:
        if not _is_temporary(store.value):
            continue
        if store.place.line or store.place.key:
            problem = f"{store.key}={store.value} puts the store into a temporary folder"
            condition = ""
        elif configuration.form is Form.DUMP:  # a whole dump has the folder in use, even if that is the default
            continue
        else:
            problem = f"{store.key} is not set, so the store is in the temporary folder {store.value}"
            condition = "unless the command line or the environment sets it"
        yield replace(match_at_places(problem, [store.place], store.key), condition=condition)


def _temporary_host_folder_matches(subject: Subject) -> Iterator[Match]:
    """Yield a match for each container that mounts a temporary folder of its host as its store."""
    for nodes in subject.configuration.deployment.nodes:
        for folder in nodes.host_folders or ():
            if _is_temporary(folder.value):
                problem = f"{nodes.name} keeps its store in the temporary folder {folder.value} of its host"
                yield match_at_places(problem, [folder.place])


def _harmful_crashes(subject: Subject, nodes: NodeSet, storage: Storage) -> Iterator[frozenset[Failure]]:
    """Yield the sets of failures after which a broker with this ``storage`` comes back empty and is leader again, so
    that messages are lost.

    After a crash, Kubernetes starts a new container with the old volumes, and Docker restarts the old container with an
    empty tmpfs.
    """
    claims = subject.claims
    is_emptied_by_crash = storage is (Storage.CONTAINER if nodes.is_pod else Storage.MEMORY)
    if BROKER not in nodes.roles:
        return
    if claims.replicas == 1 and (is_emptied_by_crash or storage is Storage.MEMORY):
        yield frozenset({Failure.PROCESS_ENDS if is_emptied_by_crash else Failure.REBOOT})
    elif is_emptied_by_crash and not claims.restart_forces_election:
        yield frozenset({Failure.QUICK_RESTART})
