"""Picks the cluster that a broker's own configuration files in a folder describe, whatever other files lie beside them.

Such a file, like server.properties, is called *native*.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.advisors import readers, recognized_systems
from lab.advice.config_parsing.candidate_files import may_be_configuration
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.discovery.choice import ALL, Choice, ClusterMenu, cluster_title, prepend_conditions
from lab.advice.discovery.clusters import survey_source
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.layout import is_development
from lab.advice.discovery.listing import Listing, is_compose
from lab.advice.discovery.unjudged.forms import form_clause, form_next_step
from lab.advice.discovery.unread import UnreadForm, is_manifest
from lab.advice.formats import spring
from lab.plan.settings.formats.text_files import TextFile, places_text

NAMED_MAX: Final = 5


def choose_native_cluster(listing: Listing, survey: Survey, wanted: Choice, program: str) -> FoundCluster | None:
    """Return the one cluster that the broker's own configuration files in a folder describe, such as server.properties,
    even if charts or other clusters lie beside them. Its conditions tell the user what is left out.

    Return None if these files belong to several systems or clusters.
    """
    if wanted.cluster not in (None, ALL) or not listing.source.is_dir():
        return None
    files = [file for file in listing.files if file.name not in survey.withheld]
    native = _native_names_by_system(files, wanted.system)
    if len(native) != 1:
        return None
    ((system, names),) = native.items()
    candidates = _deployed_clusters_using(survey, system, names)
    is_plain = all(cluster.unwrapped.form is not Form.DUMP for cluster in candidates)
    # Search again without the compose files and manifests, which may have taken or split up the native files.
    if len(candidates) != 1 and is_plain and not readers()[system].signs.follows_containers:
        plain = [file for file in files if not is_compose(file) and not is_manifest(file)]
        plain = [file for file in plain if may_be_configuration(file)]
        candidates = _deployed_clusters_using(survey_source(replace(listing, files=plain)), system, names)
    if len(candidates) != 1:
        return None
    menu = ClusterMenu(survey, listing.source, program)
    sentences = [*dict.fromkeys(_left_out_sentences(candidates[0], survey, menu, program))]
    if more := len(sentences[NAMED_MAX:]):
        sentences[NAMED_MAX:] = [f"{more} more are left out; `lab audit` lists them all."]
    return prepend_conditions(candidates[0], sentences)


def _native_names_by_system(files: Sequence[TextFile], wanted_system: str | None) -> dict[str, set[str]]:
    """Return the names of each broker product's own configuration files, or only those of ``wanted_system``.

    A product that has only Spring files is left out, unless its `DetectionPatterns.clients_are_rivals` is set.
    """
    recognized = recognized_systems([file for file in files if may_be_configuration(file)])
    return {
        system: {file.name for file in system_files}
        for system, system_files in recognized.items()
        if wanted_system in (None, system)
        if readers()[system].signs.clients_are_rivals
        or not all(spring.FILE_NAME.fullmatch(file.path.name) for file in system_files)
    }


def _deployed_clusters_using(survey: Survey, system: str, names: set[str]) -> list[FoundCluster]:
    """Return the clusters of a system, apart from those for development, that one of the files ``names`` defines."""
    return [
        cluster
        for cluster in survey.clusters
        if cluster.system == system and not cluster.is_for_development and not names.isdisjoint(cluster.names)
    ]


def _left_out_sentences(chosen: FoundCluster, survey: Survey, menu: ClusterMenu, program: str) -> Iterator[str]:
    """Yield a sentence for each deployed cluster other than the ``chosen`` one, and for each unread form, with the
    command that reads it."""
    for cluster in survey.clusters:
        if cluster is not chosen and not cluster.is_for_development:
            yield f"Left out: {cluster_title(cluster)}; `{menu.command(cluster)}` reads it."
    for form in survey.unread:
        if not is_development(survey.environments[form.names[0]]):
            step, command = form_next_step(form, menu.source, program)
            names = places_text(form.names[:1] if form.form is UnreadForm.COMPOSE else form.names, 2)
            yield f"Left out: {names}, {form_clause(form)}; {step}{f': `{command}`' if command else ''}."
