"""Merges the files that describe one cluster: its manifests with its admin commands' output, its servers with topics.

The topics may come from scripts.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.advice.advisors import readers
from lab.advice.config_parsing.unwrapping import Form, Unwrapped
from lab.advice.discovery.found import FoundCluster, clusters_concerned, is_development_file, nearest_clusters
from lab.advice.discovery.layout import is_document
from lab.advice.discovery.listing import is_compose, mounted_names
from lab.plan.settings.formats.text_files import TextFile


def join_dumps(clusters: Sequence[FoundCluster]) -> list[FoundCluster]:
    """Return the clusters, with each dump of a running cluster merged with the files that have deployed that cluster.

    They are merged only if the match is unambiguous: exactly one deployment is nearest to the dump, and no other dump
    has the same match.
    """
    dumps = [cluster for cluster in clusters if cluster.unwrapped.form is Form.DUMP]
    deployments = [cluster for cluster in clusters if cluster not in dumps]
    origins = {dump: _only_deployment_near(dump, deployments) for dump in dumps}
    dumps_per_origin = Counter(origins.values())
    pairs = {dump: origin for dump, origin in origins.items() if origin and dumps_per_origin[origin] == 1}
    return [
        *(_merge_dump_with_deployment(dump, pairs[dump]) if dump in pairs else dump for dump in dumps),
        *(deployment for deployment in deployments if deployment not in pairs.values()),
    ]


def _only_deployment_near(dump: FoundCluster, deployments: Sequence[FoundCluster]) -> FoundCluster | None:
    """Return the deployment whose files are nearest to a dump; None unless there is exactly one. A dump for development
    matches only deployments for development, and any other dump only the others."""
    same_purpose = [cluster for cluster in deployments if cluster.is_for_development == dump.is_for_development]
    candidates = nearest_clusters(dump, same_purpose)
    return candidates[0] if len(candidates) == 1 else None


def _merge_dump_with_deployment(dump: FoundCluster, deployment: FoundCluster) -> FoundCluster:
    """Return one cluster with the settings of a dump, and with what its deployment tells about nodes and storage."""
    deployed = deployment.unwrapped
    if dump.unwrapped.servers and not _servers_missing_from_dump(dump.unwrapped, deployed):
        sentence = f"The settings are those of the dump, and not those of {deployment.names[0]}."
        deployed = replace(deployed, mistakes=(), left_out=(), assumed=[sentence])
    return replace(
        deployment, unwrapped=merge_unwrapped(dump.unwrapped, deployed), names=[*dump.names, *deployment.names]
    )


def join_mounted_files(clusters: Sequence[FoundCluster], files: Sequence[TextFile]) -> list[FoundCluster]:
    """Return the clusters, with the configuration files that a faulty compose file mounts moved into that file's
    cluster.

    A compose file without mistakes takes in its mounted files by itself. Those of a faulty one would otherwise look
    like a second cluster.
    """
    completed: dict[FoundCluster, FoundCluster] = {}
    absorbed: set[FoundCluster] = set()
    for cluster in clusters:
        is_refused = cluster.unwrapped.form is Form.COMPOSE and cluster.unwrapped.mistakes
        if not is_refused or cluster.is_for_development:
            continue
        mounted = _mounted_clusters(cluster, clusters, files)
        absorbed.update(mounted)
        names = [*cluster.names, *(name for other in mounted for name in other.names)]
        beside = [*cluster.beside, *(file for other in mounted for file in other.beside)]
        completed[cluster] = replace(cluster, names=names, beside=beside)
    return [completed.get(cluster, cluster) for cluster in clusters if cluster not in absorbed]


def _mounted_clusters(
    composed: FoundCluster, clusters: Sequence[FoundCluster], files: Sequence[TextFile]
) -> list[FoundCluster]:
    """Return the clusters of native servers all of whose files the compose files of the cluster ``composed`` mount."""
    compose_files = (file for file in files if file.name in composed.names and is_compose(file))
    mounts = tuple(f"{name}/" for file in compose_files for name in mounted_names(file))
    native = [cluster for cluster in clusters if cluster.unwrapped.form is Form.NATIVE and cluster.unwrapped.servers]
    return [
        cluster
        for cluster in native
        if cluster.system == composed.system and all(f"{name}/".startswith(mounts) for name in cluster.names)
    ]


def add_scripted_topics(
    clusters: Sequence[FoundCluster], files: Sequence[TextFile], environments: Mapping[str, str]
) -> list[FoundCluster]:
    """Return the clusters, each with the topics that commands in the source's scripts create on it. A dump gets none,
    since it has them already."""
    scripted: dict[FoundCluster, list[TextFile]] = {cluster: [] for cluster in clusters}
    for system in dict.fromkeys(cluster.system for cluster in clusters):
        system_clusters = [cluster for cluster in clusters if cluster.system == system]
        for file in files:
            if not (topics := [*readers()[system].signs.scripted_topics(file)]) or is_document(file.name):
                continue
            environment = environments[file.name]
            for cluster in clusters_concerned(system, file.name, environment, system_clusters):
                is_meant = not is_development_file(system, file.name, environment, cluster)
                if is_meant and cluster.unwrapped.form is not Form.DUMP:
                    scripted[cluster] += topics
    return [replace(cluster, scripted=topics) for cluster, topics in scripted.items()]


def _servers_missing_from_dump(dump: Unwrapped, deployed: Unwrapped) -> list[TextFile]:
    """Return the deployment's files of those servers that a dump lacks, such as Sentinels or controllers."""
    return [file for file in deployed.servers if any(gap.is_filled_by(file) for gap in dump.gaps)]


def merge_unwrapped(first: Unwrapped, second: Unwrapped) -> Unwrapped:
    """Merge what two sets of files, such as a dump and a manifest, say about one cluster.

    The servers' settings come from ``first``; ``second`` adds only the servers that ``first`` lacks. Dumped topics
    replace declared ones.
    """
    dumped_topics = [file for part in (first, second) if part.form is Form.DUMP for file in part.topics]
    missing_servers = _servers_missing_from_dump(first, second)
    open_gaps = [
        gap
        for part, other in ((first, second), (second, first))
        for gap in part.gaps
        if not any(map(gap.is_filled_by, other.servers))
    ]
    return replace(
        first,
        sources=[*first.sources, *second.sources],
        servers=[*first.servers, *missing_servers] if first.servers else second.servers,
        gaps=open_gaps,
        topics=dumped_topics or [*first.topics, *second.topics],
        deployment=first.deployment.completed_by(second.deployment, has_settings=not missing_servers),
        assumed=[*first.assumed, *second.assumed],
        conditions=[*first.conditions, *second.conditions],
        left_out=[*first.left_out, *second.left_out],
        mistakes=[*first.mistakes, *second.mistakes],
        setup_mistakes=[*first.setup_mistakes, *second.setup_mistakes],
        unjudged_items=[*first.unjudged_items, *second.unjudged_items],
        containers={**second.containers, **first.containers},
    )
