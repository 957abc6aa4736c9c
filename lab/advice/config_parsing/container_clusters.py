"""Finds the clusters of one system among the workloads of Kubernetes and the services of compose files."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.config_parsing.container_mistakes import compare_replicas, container_mistakes
from lab.advice.config_parsing.container_servers import Images, Server
from lab.advice.config_parsing.unknown_programs import (
    foreign_container,
    has_data_volume,
    is_equipped_as_server,
    may_start_server,
    unjudged_container,
    unknown_call,
    unread_container,
)
from lab.advice.config_parsing.unwrapping import BeyondLab, Form, SourceFiles, Unwrapped
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.advice.formats.container_start import Start
from lab.advice.formats.docker_run import SCRIPTS, runs_in
from lab.advice.formats.kubernetes_files import workloads_in
from lab.advice.grouping import grouped
from lab.plan.settings.deployment import BROKER, Deployment, Fact, NodeSet, Spread
from lab.plan.settings.formats.compose_files import services_in
from lab.plan.settings.formats.compose_projects import MAIN_NAMES, Projects
from lab.plan.settings.formats.containers import Container, Workload
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.kubernetes_resources import CONFIG_MAP, Resource, Resources
from lab.plan.settings.formats.placed_texts import common_length
from lab.plan.settings.formats.text_files import Place, TextFile, places_text
from lab.plan.settings.formats.yaml_tables import LimitError

WORKLOADS_MAX: Final = 500
"""Of one system in one environment."""


def container_clusters(files: SourceFiles, images: Images) -> Iterator[Unwrapped]:
    """Yield the clusters whose containers the files describe. Raises FormatError."""
    projects = files.parsed(Projects)
    for name, error in projects.mistakes.items():
        if re.search(images.mark, projects.files[name].text):
            yield Unwrapped(Form.COMPOSE, name, [name], mistakes=[f"{error.where}: {error}"])
    resources = files.parsed(Resources)
    services = sorted(services_in(projects), key=lambda one: one.scope.rpartition("/")[2] not in MAIN_NAMES)
    workloads = [*workloads_in(resources, _mark_with_config_maps(resources, images)), *services]
    workloads += files.parsed(runs_in) if images.runs_in_scripts else []
    images = _with_unset_variables(images, workloads)
    workloads = [one for one in workloads if _candidates(one, images)]
    if len(workloads) > WORKLOADS_MAX:
        words = f"{len(workloads):,} workloads run one kind of broker, and the lab reads {WORKLOADS_MAX} at most"
        raise FormatError(workloads[0].place.name, f"{words}; give it those of one namespace")
    seen = set()
    for neighbours in _neighbours(workloads):
        for cluster in _clusters(neighbours, files.files, images):
            content = (tuple(cluster.servers), cluster.deployment, tuple(cluster.mistakes))
            if content not in seen:  # a compose file that is laid over another may leave the brokers as they are
                seen.add(content)
                yield cluster


def operator_clusters(resources: Iterable[Resource], read: Callable[[Resource], Unwrapped]) -> Iterator[Unwrapped]:
    """Yield the cluster of each resource of an operator. A FormatError of ``read`` stops only its own cluster."""
    for resource in resources:
        try:
            yield with_sources(read(resource))
        except FormatError as error:
            yield Unwrapped(
                Form.MANIFEST, resource.name, [resource.body.file.name], mistakes=[BeyondLab(f"{error.where}: {error}")]
            )


def topics_alone(first: Resource, files: Sequence[TextFile], kind: str, owner: str) -> Unwrapped:
    """Return the topics of an operator whose cluster, a resource of this kind and name, is not among the files."""
    sentence = (
        f"{first.body.place} belongs to a {kind} that is not among the files. Unless other files describe the servers, "
        f"they are assumed; `kubectl get {kind.lower()} -o yaml` prints it."
    )
    return with_sources(Unwrapped(Form.MANIFEST, first.name, (), topics=files, conditions=[sentence], owner=owner))


def with_strays(cluster: Unwrapped, strays: Sequence[Resource]) -> Unwrapped:
    """Return a cluster with a sentence about the resources that name no cluster of the files."""
    if not strays:
        return cluster
    places = places_text(str(one.body.place) for one in strays)
    sentence = f"Resources that name a cluster which is not among the files are left out: {places}."
    return replace(cluster, conditions=[*cluster.conditions, sentence])


def with_sources(cluster: Unwrapped) -> Unwrapped:
    """Return a cluster whose sources include each file that has given it a line, a number of nodes or a budget."""
    places = [place for file in (*cluster.servers, *cluster.topics) for place in (file.place(), *file.places)]
    places += [nodes.count.place for nodes in cluster.deployment.nodes if nodes.count]
    places += [fact.place for nodes in cluster.deployment.nodes if (fact := nodes.budget or nodes.idle_budget)]
    return replace(cluster, sources=[*dict.fromkeys([*cluster.sources, *(place.name for place in places)])])


def _with_unset_variables(images: Images, workloads: Sequence[Workload]) -> Images:
    """Return images that include each variable without a value from which a server is known to start, such as
    ${BROKER_IMAGE}. All containers with that expression have the same program."""
    expressions = {
        container.image: container.image_name
        for workload in workloads
        for container in workload.containers
        if "${" in container.image_name and _may_run(container, images) and images.runs_in(Start(workload, container))
    }
    marks = [f"image: {re.escape(image)}\n" for image in expressions]
    names = map(re.escape, expressions.values())
    return replace(images, mark="|".join([images.mark, *marks]), names="|".join([images.names, *names]))


def _mark_with_config_maps(resources: Resources, images: Images) -> str:
    """Return a pattern for the workloads that mention the server, or a ConfigMap with its settings."""
    holders = resources.find(CONFIG_MAP, images.settings_mark) if images.settings_mark else []
    names = "|".join(sorted({re.escape(holder.name) for holder in holders if holder.name}))
    return rf"{images.mark}|name\W{{1,9}}(?:{names})(?![\w.-])" if names else images.mark


def _candidates(workload: Workload, images: Images) -> list[Container]:
    """Return the containers that mention the server, or have its settings and a volume for data."""
    return [one for one in workload.containers if _may_run(one, images) or _is_set_up(workload, one, images)]


def _is_set_up(workload: Workload, container: Container, images: Images) -> bool:
    """Outside Kubernetes, a mount must name the file: an application may mount the whole project."""
    if not images.settings_mark or not has_data_volume(container):
        return False
    if workload.resource is None and not any(re.search(images.mark, mount.target) for mount in container.mounts):
        return False
    try:
        return images.has_settings(Start(workload, container))
    except FormatError:  # `_clusters` reports it
        return True


def _may_run(container: Container, images: Images) -> bool:
    text = "\n".join([f"image: {container.image}", container.command, *container.variables])
    return re.search(images.mark, text) is not None


def _neighbours(workloads: Sequence[Workload]) -> Iterator[list[Workload]]:
    """Yield the workloads that may be one cluster. Where names repeat, each folder or file is an alternative."""
    for same in grouped(workloads, lambda one: (one.scope, one.release)).values():
        for folder in grouped(same, lambda one: one.place.path.parent).values() if _repeats(same) else [same]:
            for file in grouped(folder, lambda one: one.place.path).values() if _repeats(folder) else [folder]:
                yield [*{one.name: one for one in file}.values()]


def _repeats(workloads: Sequence[Workload]) -> bool:
    return len({one.name for one in workloads}) < len(workloads)


def _clusters(workloads: Sequence[Workload], files: Sequence[TextFile], images: Images) -> Iterator[Unwrapped]:
    """A server that cannot be read may belong to any of these clusters, so it stops them all. A container that is only
    guessed to be one stops no readable broker, and becomes an unjudged item that keeps their audit from passing."""
    servers: list[Server] = []
    unjudged: list[UnjudgedItem] = []
    places_by_mistake: dict[str, list[str]] = {}
    unread_guesses: list[tuple[Start, FormatError]] = []
    for workload in workloads:
        starts: list[Start] = []
        try:
            starts = [Start(workload, one) for one in _candidates(workload, images)]
            of_pod = [*_servers(starts, files, images)]
            servers += of_pod
            unjudged += _unjudged(starts, of_pod, images)
        except FormatError as error:
            if not isinstance(error, LimitError) and (guessed := images.guessed_server(starts)):
                unread_guesses.append((guessed, error))
            else:
                places_by_mistake.setdefault(str(error), []).append(error.where)
    if not any(BROKER in server.roles for server in servers):
        for _, reason in unread_guesses:
            places_by_mistake.setdefault(str(reason), []).append(reason.where)
    unread = [unread_container(start, str(reason)) for start, reason in unread_guesses]
    strangers = [server for server in servers if _only_shares_files(server, servers, images)]
    servers = [server for server in servers if not any(server is stranger for stranger in strangers)]
    unjudged += (foreign_container(stranger.start) for stranger in strangers)
    mistakes = [BeyondLab(f"{places_text(places)}: {mistake}") for mistake, places in places_by_mistake.items()]
    form = _form_of(workloads[0])
    clusters = grouped(servers, lambda server: images.cluster_of(server, servers)).values()
    if mistakes:
        name = workloads[0].scope if form is not Form.MANIFEST else _name(workloads)
        yield Unwrapped(form, name, [*dict.fromkeys(one.place.name for one in workloads)], mistakes=mistakes)
        return
    for members in clusters:
        if brokers := [server.start.workload for server in members if BROKER in server.roles]:
            images.complete(members)
            name = workloads[0].scope if form is not Form.MANIFEST and len(clusters) == 1 else _name(brokers)
            cluster = _cluster(form, name, sorted(members, key=lambda server: server.is_follower), images)
            conditions = [
                f"The lab leaves out {unjudged_item.place}, since {unjudged_item.what}." for unjudged_item in unread
            ]
            unjudged_items = [*cluster.unjudged_items, *unjudged, *unread]
            yield replace(cluster, unjudged_items=unjudged_items, conditions=[*cluster.conditions, *conditions])


def _only_shares_files(server: Server, servers: Sequence[Server], images: Images) -> bool:
    """Return whether a container, such as one for backups, was taken for a server only because it mounts the settings
    of a known one: it has another image, and no command that may start a server."""
    start = server.start
    known = [other for other in servers if images.runs_in(other.start)]
    has_their_image = any(other.start.container.image_name == start.container.image_name for other in known)
    if has_their_image or images.has_image(start) or any(map(may_start_server, start.commands)):
        return False
    return any(not _lines_of_user(server).isdisjoint(_lines_of_user(other)) for other in known)


def _lines_of_user(server: Server) -> set[Place]:
    return {place for file in server.files for place in file.places if not place.default_of}


def _form_of(workload: Workload) -> Form:
    if workload.resource is not None:
        return Form.MANIFEST
    return Form.SCRIPT if workload.scope.lower().endswith(SCRIPTS) else Form.COMPOSE


def _name(workloads: Sequence[Workload]) -> str:
    names = [workload.name for workload in workloads]
    common = names[0][: common_length(*names)].rstrip("-_.")
    return common if len(common) > 2 else names[0]


def _servers(starts: Sequence[Start], files: Sequence[TextFile], images: Images) -> Iterator[Server]:
    """Yield the servers among the containers of a pod. Beside a known one, an unknown program is a sidecar."""
    for start in [*filter(images.runs_in, starts)] or [*filter(images.may_hide_in, starts)][:1]:
        server = Server(start, files, start.workload.count())
        if server.count is None or server.count.value:
            server.require_scripts(images.program)
            images.read(server)
            if server.roles:
                compare_replicas(server, images)
                yield server


def _unjudged(starts: Sequence[Start], servers: Sequence[Server], images: Images) -> Iterator[UnjudgedItem]:
    """Yield an unjudged item for each container of a pod that has the server's image and is neither a server nor a
    tool."""
    for start in starts:
        if all(start is not server.start for server in servers) and images.has_image(start) and unknown_call(start):
            count = start.workload.count()
            if not start.calls(images.program) and (count is None or count.value):
                is_sidecar = any(BROKER in server.roles for server in servers)
                yield unjudged_container(start, may_be_server=is_equipped_as_server(start) and not is_sidecar)


def _cluster(form: Form, name: str, servers: Sequence[Server], images: Images) -> Unwrapped:
    brokers = [server for server in servers if BROKER in server.roles]
    pods = grouped(servers, lambda server: server.start.workload)
    nodes = [_nodes(of_pod, servers, images) for of_pod in pods.values()]
    if form is Form.COMPOSE and brokers[0].peers > sum(server.count.value for server in servers if server.count):
        # Each host has a compose file of its own, so only the settings tell the size.
        nodes = [replace(one, count=None, hosts=None, zones=None) for one in nodes]
    sources = [
        name
        for one in servers
        for name in (one.place.name, one.start.container.image_place.name, *sorted(one.start.workload.sources))
    ]
    sources += [word.place.name for server in servers for word in server.start.script_words]
    sources += [name for server in servers for name in server.ignored_files]
    conditions = [text for server in servers for text in server.conditions]
    cluster = Unwrapped(
        form,
        name,
        sources,
        servers=[file for server in servers for file in server.files],
        topics=[*{file.text: file for server in servers for file in server.topics}.values()],
        deployment=Deployment(brokers[0].version, brokers[0].product, tuple(nodes)),
        assumed=[text for server in servers for text in server.assumed],
        conditions=[*dict.fromkeys([*conditions, *_doubts(brokers)])],
        left_out=[text for server in servers for text in server.left_out],
        unjudged_items=[unjudged_item for server in servers for unjudged_item in server.unjudged_items],
        containers={name: one for server in servers for name, one in server.started_by.items()},
        setup_mistakes=[*container_mistakes(servers)],
    )
    return with_sources(cluster)


def _nodes(servers: Sequence[Server], cluster: Sequence[Server], images: Images) -> NodeSet:
    """Return the facts of the servers in one pod. ``cluster`` has all servers."""
    servers = sorted(servers, key=lambda server: BROKER not in server.roles)
    main = servers[0]
    alike = sum(server.roles == servers[0].roles for server in servers)
    workload = main.start.workload
    peers = [server for server in cluster if main.roles[0] in server.roles]
    others = (server.start.workload for server in peers if server.start.workload is not workload)
    labels = [other.labels for other in others if other.labels is not None]
    nodes = workload.nodes_among(labels) if workload.nodes_among and labels else workload.nodes
    if workload.pins and peers[1:]:
        nodes = replace(nodes, hosts=_among(nodes.hosts, "hosts", peers), zones=_among(nodes.zones, "zones", peers))
    return replace(
        nodes,
        roles=tuple(dict.fromkeys(role for server in servers for role in server.roles)),
        count=replace(main.count, value=main.count.value * alike) if main.count else None,
        storage=main.storage,
        pinned_host=workload.pins.get("hosts"),
        profiles=tuple(workload.profiles) or None,
        missed_volumes=main.missed_volumes,
        host_folders=main.host_folders,
        volume_size=main.volume_size,
        claims=main.claims,
        has_stable_names=main.has_stable_name or nodes.has_stable_names,
        readiness=main.start.container.readiness,
        ready=images.ready(main.start),
        start_scripts=tuple(dict.fromkeys(place for one in servers for place in images.doubts(one.start))),
    )


def _among(own: Fact[Spread] | None, domain: str, peers: Sequence[Server]) -> Fact[Spread] | None:
    """A workload that is tied to a host or a zone shares it with the others only if they are tied to the same."""
    if own is None or own.value is not Spread.TOGETHER:
        return own
    pins = [server.start.workload.pins for server in peers]
    names = {one.get(domain) for one in pins}
    if any(len(same) == 1 and None not in same for same in (names, {one.get("hosts") for one in pins})):
        return own
    is_apart = None not in names and len(names) == sum(server.count.value for server in peers if server.count)
    return replace(own, value=Spread.REQUIRED) if is_apart else None


def _doubts(brokers: Sequence[Server]) -> Iterator[str]:
    """Yield a sentence for each source of settings that the lab has not seen."""
    if own := next((server for server in brokers if not server.has_vendors_image), None):
        yield f"The image in {own.start.container.image_place} is assumed to change no setting of the vendor's image."
    if len(versions := [*dict.fromkeys(server.version.value for server in brokers if server.version)]) > 1:
        yield f"The nodes run different versions ({', '.join(versions)}), and all get the same in the lab."
    if len(profiles := {server.start.workload.profiles for server in brokers}) > 1:
        yield f"These profiles of Compose are assumed to be active: {', '.join(sorted(set().union(*profiles)))}."
    for server in brokers:
        for missing in server.start.container.missing_variables:
            yield f"The variables of {missing.text} are not among the files, and are assumed to change no setting."
        if (resource := server.start.workload.resource) and resource.has_parameters:
            yield "The parameters of the Template are assumed to have their defaults; `oc process` fills in yours."
