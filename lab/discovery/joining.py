"""Joins the parts of one cluster: a dump with its deployment, and servers with their topics."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.discovery.found import Found, clusters_concerned, is_for_development, nearest_clusters
from lab.discovery.layout import is_document
from lab.discovery.listing import is_compose, mounted_names
from lab.settings.formats.text_files import TextFile
from lab.systems.config_parsing.unwrapping import Form, Unwrapped
from lab.systems.registry import readers


def with_dumps_joined(clusters: Sequence[Found]) -> list[Found]:
    """Return the clusters with each dump joined to the deployment that it must have come from.

    That is the only deployment near the dump, provided that no other dump has it as its only one, too.
    """
    dumps = [cluster for cluster in clusters if cluster.unwrapped.form is Form.DUMP]
    deployments = [cluster for cluster in clusters if cluster not in dumps]
    origins = {dump: _only_deployment_near(dump, deployments) for dump in dumps}
    dumps_per_origin = Counter(origins.values())
    pairs = {dump: origin for dump, origin in origins.items() if origin and dumps_per_origin[origin] == 1}
    return [
        *(_dump_of_deployment(dump, pairs[dump]) if dump in pairs else dump for dump in dumps),
        *(deployment for deployment in deployments if deployment not in pairs.values()),
    ]


def _only_deployment_near(dump: Found, deployments: Sequence[Found]) -> Found | None:
    same_purpose = [cluster for cluster in deployments if cluster.is_for_development == dump.is_for_development]
    candidates = nearest_clusters(dump, same_purpose)
    return candidates[0] if len(candidates) == 1 else None


def _dump_of_deployment(dump: Found, deployment: Found) -> Found:
    """Return one cluster with the settings of the dump and the facts of the deployment."""
    deployed = deployment.unwrapped
    if dump.unwrapped.servers and not _filling(dump.unwrapped, deployed):
        sentence = f"The settings are those of the dump, and not those of {deployment.names[0]}."
        deployed = replace(deployed, mistakes=(), left_out=(), assumed=[sentence])
    return replace(deployment, unwrapped=joined(dump.unwrapped, deployed), names=[*dump.names, *deployment.names])


def with_mounted_files_joined(clusters: Sequence[Found], files: Sequence[TextFile]) -> list[Found]:
    """Return the clusters without the native files that a compose file with mistakes mounts. These are a part of its
    cluster, as they would be without the mistakes."""
    completed: dict[Found, Found] = {}
    parts: set[Found] = set()
    native = [cluster for cluster in clusters if cluster.unwrapped.form is Form.NATIVE and cluster.unwrapped.servers]
    for cluster in clusters:
        is_refused = cluster.unwrapped.form is Form.COMPOSE and cluster.unwrapped.mistakes
        if not is_refused or cluster.is_for_development or readers()[cluster.system].signs.decides_alone:
            continue
        composed = (file for file in files if file.name in cluster.names and is_compose(file))
        mounts = tuple(f"{name}/" for file in composed for name in mounted_names(file))
        mounted = [
            other
            for other in native
            if other.is_of(cluster.system) and all(f"{name}/".startswith(mounts) for name in other.names)
        ]
        parts.update(mounted)
        names = [*cluster.names, *(name for other in mounted for name in other.names)]
        completed[cluster] = replace(
            cluster, names=names, beside=[*cluster.beside, *(file for other in mounted for file in other.beside)]
        )
    return [completed.get(cluster, cluster) for cluster in clusters if cluster not in parts]


def with_scripted_topics(
    clusters: Sequence[Found], files: Sequence[TextFile], environments: Mapping[str, str]
) -> list[Found]:
    """Return the clusters with the topics that plain commands create on them. A dump has those already."""
    scripted: dict[Found, list[TextFile]] = {cluster: [] for cluster in clusters}
    for system in dict.fromkeys(cluster.system for cluster in clusters):
        of_system = [cluster for cluster in clusters if cluster.is_of(system)]
        for file in files:
            if not (topics := [*readers()[system].signs.scripted_topics(file)]) or is_document(file.name):
                continue
            environment = environments[file.name]
            for cluster in clusters_concerned(system, file.name, environment, of_system):
                is_meant = not is_for_development(system, file.name, environment, cluster)
                if is_meant and cluster.unwrapped.form is not Form.DUMP:
                    scripted[cluster] += topics
    return [replace(cluster, scripted=topics) for cluster, topics in scripted.items()]


def _filling(dump: Unwrapped, deployed: Unwrapped) -> list[TextFile]:
    """Return the files of the servers that a dump lacks, such as those of Sentinels or controllers."""
    return [file for file in deployed.servers if any(gap.is_filled_by(file) for gap in dump.gaps)]


def joined(first: Unwrapped, second: Unwrapped) -> Unwrapped:
    """Return the first with what the second adds. Dumped topics take the place of declared ones."""
    dumped = [file for one in (first, second) if one.form is Form.DUMP for file in one.topics]
    filling = _filling(first, second)
    pairs = ((first, second), (second, first))
    return replace(
        first,
        sources=[*first.sources, *second.sources],
        servers=[*first.servers, *filling] if first.servers else second.servers,
        gaps=[gap for one, other in pairs for gap in one.gaps if not any(map(gap.is_filled_by, other.servers))],
        topics=dumped or [*first.topics, *second.topics],
        deployment=first.deployment.completed_by(second.deployment, has_settings=not filling),
        assumed=[*first.assumed, *second.assumed],
        conditions=[*first.conditions, *second.conditions],
        left_out=[*first.left_out, *second.left_out],
        mistakes=[*first.mistakes, *second.mistakes],
        setup_mistakes=[*first.setup_mistakes, *second.setup_mistakes],
        omissions=[*first.omissions, *second.omissions],
        containers={**second.containers, **first.containers},
    )
