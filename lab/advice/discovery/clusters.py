"""Sorts a user's files into clusters, each with the broker configuration files that describe it.

No two clusters are merged, except the saved output of a running cluster with the one deployment beside it.
"""

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.advice.advisors import readers, recognized_systems
from lab.advice.config_parsing.candidate_files import may_be_configuration
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.helm import is_rendered
from lab.advice.discovery.joining import add_scripted_topics, join_mounted_files
from lab.advice.discovery.layout import file_environments, is_development, is_named_for_deployment
from lab.advice.discovery.listing import Listing
from lab.advice.discovery.native_files import NativeFileSorter
from lab.advice.discovery.pieces import separate_dumps, unwrap_environments
from lab.advice.discovery.unread import Unread, UnreadForm
from lab.advice.discovery.unread_forms import TEMPLATE_ENDING, find_unread_files, unknown_deployments
from lab.plan.settings.formats.text_files import TextFile


def survey_source(listing: Listing, *, as_one: bool = False) -> Survey:
    """Return the clusters in the user's files, and the descriptions of servers that must be rendered or dumped first,
    such as Helm charts. With ``as_one``, all folders are taken for parts of one cluster, whatever they are called.
    Raises FormatError."""
    names = [*(file.name for file in listing.files), *listing.unloaded]
    environments = dict.fromkeys(names, "") if as_one or not listing.source.is_dir() else file_environments(names)
    unread = find_unread_files(listing.files)
    files = [file for file in listing.files if file.name not in unread.withheld]

    pieces = [*unwrap_environments(files, environments)]
    if not as_one:
        pieces = [part for piece in pieces for part in separate_dumps(piece, files)]
    unwrapped_names = {name for piece in pieces for name in piece.names}
    remaining = [file for file in files if file.name not in unwrapped_names]
    native = recognized_systems([file for file in remaining if listing.is_single or may_be_configuration(file)])
    forms = [
        form for form in unread.found if form.form is not UnreadForm.VARIABLES or form.names[0] not in unwrapped_names
    ]
    forms += _unrecognized_deployments(remaining, native)
    clusters = _build_clusters(pieces, native, remaining, environments, as_one=as_one)

    rendered = {file.name for file in files if file.name in unwrapped_names and is_rendered(file)}
    superseded = [
        form
        for form in forms
        if any(_supersedes(cluster, form, environments[form.names[0]], rendered) for cluster in clusters)
    ]
    forms = [form for form in forms if form not in superseded]
    return Survey(
        clusters=_finish_clusters(clusters, forms, files, environments),
        unread=forms,
        environments=environments,
        withheld=unread.withheld,
        superseded=superseded,
        native={system: [file.name for file in system_files] for system, system_files in native.items()},
        charts=unread.charts,
        unlisted=unread.unlisted,
    )


def _unrecognized_deployments(files: Sequence[TextFile], native: Mapping[str, Sequence[TextFile]]) -> list[Unread]:
    """Return an `Unread` record for each manifest or compose file that seems to run servers, although no settings could
    be extracted from it. ``native`` has each system's own configuration files, which are skipped."""
    native_names = {file.name for system_files in native.values() for file in system_files}
    server_names = {
        system: [file.name for file in system_files if readers()[system].is_server(file)]
        for system, system_files in native.items()
    }
    return [form for file in files if file.name not in native_names for form in unknown_deployments(file, server_names)]


def _build_clusters(
    pieces: Sequence[FoundCluster],
    native: Mapping[str, Sequence[TextFile]],
    remaining: Sequence[TextFile],
    environments: Mapping[str, str],
    *,
    as_one: bool,
) -> list[FoundCluster]:
    """Return the clusters of all systems. They are put together from the ``pieces`` that were extracted from manifests,
    compose files and dumps, and from each system's own configuration files (``native``).

    ``remaining`` are all files from which no piece was extracted.
    """
    clusters: list[FoundCluster] = []
    for system in readers():
        system_pieces = [piece for piece in pieces if piece.system == system]
        if system_pieces or system in native:
            sorter = NativeFileSorter(system, native.get(system, []), remaining, environments)
            clusters += sorter.clusters(system_pieces, as_one)
    return clusters


def _finish_clusters(
    clusters: Sequence[FoundCluster],
    forms: Sequence[Unread],
    files: Sequence[TextFile],
    environments: Mapping[str, str],
) -> list[FoundCluster]:
    """Return the final list of clusters.

    A cluster is dropped if its files are only a part of what an unread chart or template (``forms``) deploys. The
    others get their mounted files and the topics that scripts create, and single nodes for development are marked.
    """
    whole = [
        cluster
        for cluster in clusters
        if not any(_is_part_of_form(cluster, form, environments[form.names[0]]) for form in forms)
    ]
    whole = add_scripted_topics(join_mounted_files(whole, files), files, environments)
    renderable = [form for form in forms if form.commands and not is_development(environments[form.names[0]])]
    return _mark_development_nodes(whole, renderable)


def _mark_development_nodes(clusters: Sequence[FoundCluster], renderable: Sequence[Unread]) -> list[FoundCluster]:
    """Return the clusters, with a single node of a compose file marked as one for development if a replicated cluster
    or a ``renderable`` form, such as a chart, deploys the same system. A name such as "prod" prevents that."""
    deployed_systems = {
        cluster.system for cluster in clusters if not cluster.is_for_development and _node_count(cluster) > 1
    }
    deployed_systems |= {form.system for form in renderable if form.is_certain}
    marked = []
    for cluster in clusters:
        is_single = cluster.unwrapped.form is Form.COMPOSE and _node_count(cluster) == 1
        if is_single and cluster.system in deployed_systems and not any(map(is_named_for_deployment, cluster.names)):
            cluster = replace(cluster, is_beside_deployment=True)
        marked.append(cluster)
    return marked


def _node_count(cluster: FoundCluster) -> int:
    """Return how many brokers a cluster deploys, or else how many native files of servers it has; 0 if unknown."""
    if cluster.unwrapped.form is Form.NATIVE:
        return sum(map(readers()[cluster.system].is_server, {*cluster.unwrapped.servers, *cluster.beside}))
    count = cluster.unwrapped.deployment.count()
    return count.value if count else 0


def _supersedes(cluster: FoundCluster, form: Unread, environment: str, rendered: set[str]) -> bool:
    """Return whether a cluster already shows what an unread chart or template (``form``) deploys, so that the user need
    not render it. That is so if the cluster is a dump, or the rendered output in the same folder or in the top folder.

    ``environment`` is that of the form, such as "prod", and ``rendered`` has the names of the files that Helm has
    written.
    """
    if cluster.system != form.system or not cluster.unwrapped.has_servers:
        return False
    if cluster.environment not in ("", environment) and (environment or cluster.is_for_development):
        return False
    if cluster.unwrapped.form is Form.DUMP:
        return True
    if not form.is_certain:
        return cluster.unwrapped.form is not Form.COMPOSE or form.form is UnreadForm.VARIABLES
    nearby_names = [name for name in cluster.names if posixpath.dirname(name) in ("", posixpath.dirname(form.names[0]))]
    if form.form is UnreadForm.TEMPLATE:
        return TEMPLATE_ENDING.sub("", posixpath.basename(form.names[0])) in map(posixpath.basename, nearby_names)
    return bool(form.commands) and not rendered.isdisjoint(nearby_names)


def _is_part_of_form(cluster: FoundCluster, form: Unread, environment: str) -> bool:
    """Return whether a cluster's configuration files are only a part of what an unread chart, template or compose file
    (``form``) deploys. Judging them alone would then describe a cluster that does not exist. ``environment`` is that of
    the form, such as "prod"."""
    if cluster.system != form.system or cluster.unwrapped.form is not Form.NATIVE:
        return False
    if not cluster.unwrapped.has_servers:
        is_shared = not cluster.environment and not is_development(environment)
        return is_shared or environment in ("", cluster.environment)
    if readers()[cluster.system].signs.follows_containers:
        return False
    if form.form is UnreadForm.COMPOSE:
        return not set(form.names).isdisjoint(cluster.names)
    folders = {_role_folder(name) for name in cluster.names}
    return (
        environment == cluster.environment
        and form.form is UnreadForm.TEMPLATE
        and _role_folder(form.names[0]) in folders
    )


def _role_folder(name: str) -> str:
    """Return the folder of a file without a final files/ or templates/: roles/kafka/templates/a.j2 gives roles/kafka.
    Ansible and Puppet spread the files of one server over these two subfolders."""
    return re.sub(r"(?:^|/)(?:files|templates)$", "", posixpath.dirname(name))
