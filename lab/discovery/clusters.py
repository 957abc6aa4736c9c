"""Finds the clusters among a user's files, each with the native files that its reader gets. None is merged with
another, apart from a dump with the one deployment beside it."""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import replace

from lab.discovery.found import Found, Survey
from lab.discovery.helm import is_rendered
from lab.discovery.joining import with_mounted_files_joined, with_scripted_topics
from lab.discovery.layout import environments_of, is_development, is_named_for_deployment
from lab.discovery.listing import Listing
from lab.discovery.native_files import SystemFiles
from lab.discovery.pieces import separate_dumps, unwrapped_pieces
from lab.discovery.unread import Unread, UnreadForm
from lab.discovery.unread_forms import TEMPLATE_ENDING, unknown_deployments, unread_files
from lab.systems.config_parsing.file_reading import may_be_configuration
from lab.systems.config_parsing.unwrapping import Form
from lab.systems.registry import readers, recognized_systems


def survey_of(listing: Listing, *, as_one: bool = False) -> Survey:
    """Return the clusters of a source. With ``as_one``, its folders are taken for parts of one cluster whatever they
    are called. Raises FormatError."""
    names = [*(file.name for file in listing.files), *listing.unloaded]
    environments = dict.fromkeys(names, "") if as_one or not listing.source.is_dir() else environments_of(names)
    unread = unread_files(listing.files)
    files = [file for file in listing.files if file.name not in unread.withheld]
    pieces = [*unwrapped_pieces(files, environments)]
    if not as_one:
        pieces = [part for piece in pieces for part in separate_dumps(piece, files)]
    taken = {name for piece in pieces for name in piece.names}
    free = [file for file in files if file.name not in taken]
    native = recognized_systems([file for file in free if listing.is_single or may_be_configuration(file)])
    recognized = {file.name for own in native.values() for file in own}
    forms = [one for one in unread.found if one.form is not UnreadForm.VARIABLES or one.names[0] not in taken]
    servers = {name: [file.name for file in own if readers()[name].is_server(file)] for name, own in native.items()}
    forms += [one for file in free if file.name not in recognized for one in unknown_deployments(file, servers)]
    clusters: list[Found] = []
    for system in readers():
        own_pieces = [piece for piece in pieces if piece.system == system]
        if own_pieces or system in native:
            clusters += SystemFiles(system, native.get(system, []), free, environments).clusters(own_pieces, as_one)
    rendered = {file.name for file in files if file.name in taken and is_rendered(file)}
    superseded = [
        form
        for form in forms
        if any(_stands_for(cluster, form, environments[form.names[0]], rendered) for cluster in clusters)
    ]
    forms = [form for form in forms if form not in superseded]
    whole = [one for one in clusters if not any(_is_part_of(one, form, environments[form.names[0]]) for form in forms)]
    native_names = {system: [file.name for file in its_files] for system, its_files in native.items()}
    whole = with_scripted_topics(with_mounted_files_joined(whole, files), files, environments)
    renderable = [form for form in forms if form.commands and not is_development(environments[form.names[0]])]
    whole = _with_single_nodes_marked(whole, renderable)
    return Survey(whole, forms, environments, unread.withheld, superseded, native_names, unread.charts, unread.unlisted)


def _with_single_nodes_marked(clusters: Sequence[Found], renderable: Sequence[Unread]) -> list[Found]:
    """Return the clusters. A single node in a compose file is for development if a replicated cluster, a chart or a
    kustomization deploys the same broker, unless its name says otherwise."""
    deployed = {one.system for one in clusters if not one.is_for_development and _node_count(one) > 1}
    deployed |= {form.system for form in renderable if form.is_certain}

    def is_beside_deployment(one: Found) -> bool:
        is_single = one.unwrapped.form is Form.COMPOSE and _node_count(one) == 1
        return is_single and one.system in deployed and not any(map(is_named_for_deployment, one.names))

    return [replace(one, is_beside_deployment=True) if is_beside_deployment(one) else one for one in clusters]


def _node_count(cluster: Found) -> int:
    """Return how many brokers a cluster deploys, or else how many native files of servers it has; 0 if unknown."""
    if cluster.unwrapped.form is Form.NATIVE:
        return sum(map(readers()[cluster.system].is_server, {*cluster.unwrapped.servers, *cluster.beside}))
    count = cluster.unwrapped.deployment.count()
    return count.value if count else 0


def _stands_for(cluster: Found, form: Unread, environment: str, rendered: set[str]) -> bool:
    """Return whether a cluster is what a form yields: its dump, or its output in the same folder or at the top."""
    if not cluster.is_of(form.system) or not cluster.unwrapped.has_servers:
        return False
    if cluster.environment not in ("", environment) and (environment or cluster.is_for_development):
        return False
    if cluster.unwrapped.form is Form.DUMP:
        return True
    if not form.is_certain:
        return cluster.unwrapped.form is not Form.COMPOSE or form.form is UnreadForm.VARIABLES
    near = [name for name in cluster.names if posixpath.dirname(name) in ("", posixpath.dirname(form.names[0]))]
    if form.form is UnreadForm.TEMPLATE:
        return TEMPLATE_ENDING.sub("", posixpath.basename(form.names[0])) in map(posixpath.basename, near)
    return bool(form.commands) and not rendered.isdisjoint(near)


def _is_part_of(cluster: Found, form: Unread, environment: str) -> bool:
    """Return whether native files are only a part of what a form deploys, so that alone they give another cluster."""
    if not cluster.is_of(form.system) or cluster.unwrapped.form is not Form.NATIVE:
        return False
    if not cluster.unwrapped.has_servers:
        is_shared = not cluster.environment and not is_development(environment)
        return is_shared or environment in ("", cluster.environment)
    if readers()[cluster.system].signs.decides_alone:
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
    """Return the folder of a file; Ansible and Puppet keep those of one server in files/ and templates/."""
    return re.sub(r"(?:^|/)(?:files|templates)$", "", posixpath.dirname(name))
