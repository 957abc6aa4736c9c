"""Picks the cluster of a folder that has the native files of one system, whatever lies beside them."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.discovery.choice import ALL, Choice, Offer, cluster_title, with_conditions
from lab.discovery.clusters import survey_of
from lab.discovery.found import Found, Survey
from lab.discovery.layout import is_development
from lab.discovery.listing import Listing, is_compose
from lab.discovery.omissions.forms import form_clause, next_step_for
from lab.discovery.unread import UnreadForm, is_manifest
from lab.settings.formats import spring
from lab.settings.formats.text_files import TextFile, places_text
from lab.systems.config_parsing.file_reading import may_be_configuration
from lab.systems.config_parsing.unwrapping import Form
from lab.systems.registry import readers, recognized_systems

NAMED_MAX: Final = 5


def cluster_of_native_files(listing: Listing, survey: Survey, wanted: Choice, program: str) -> Found | None:
    """Return the cluster of the native files, with conditions that name what is left out. None if the files are those
    of several systems or clusters."""
    if wanted.cluster not in (None, ALL) or not listing.source.is_dir():
        return None
    files = [file for file in listing.files if file.name not in survey.withheld]
    native = _native_files(files, wanted.system)
    if len(native) != 1:
        return None
    ((system, names),) = native.items()
    candidates = _deployed_with(survey, system, names)
    is_plain = all(cluster.unwrapped.form is not Form.DUMP for cluster in candidates)
    if len(candidates) != 1 and is_plain and not readers()[system].signs.decides_alone:
        plain = [file for file in files if not is_compose(file) and not is_manifest(file)]
        plain = [file for file in plain if may_be_configuration(file)]
        candidates = _deployed_with(survey_of(replace(listing, files=plain)), system, names)
    if len(candidates) != 1:
        return None
    sentences = [*dict.fromkeys(_left_out(candidates[0], survey, Offer(survey, listing.source, program), program))]
    if more := len(sentences[NAMED_MAX:]):
        sentences[NAMED_MAX:] = [f"{more} more are left out; `lab audit` lists them all."]
    return with_conditions(candidates[0], sentences)


def _native_files(files: Sequence[TextFile], wanted: str | None) -> dict[str, set[str]]:
    """Return the names of the native files of each system that may be meant."""
    recognized = recognized_systems([file for file in files if may_be_configuration(file)])
    return {
        system: {file.name for file in its_files}
        for system, its_files in recognized.items()
        if wanted in (None, system)
        if readers()[system].signs.clients_are_rivals
        or not all(spring.FILE_NAME.fullmatch(file.path.name) for file in its_files)
    }


def _deployed_with(survey: Survey, system: str, names: set[str]) -> list[Found]:
    return [
        cluster
        for cluster in survey.clusters
        if cluster.is_of(system) and not cluster.is_for_development and not names.isdisjoint(cluster.names)
    ]


def _left_out(chosen: Found, survey: Survey, offer: Offer, program: str) -> Iterator[str]:
    """Yield a sentence for each other cluster and each unread form, with its command."""
    for cluster in survey.clusters:
        if cluster is not chosen and not cluster.is_for_development:
            yield f"Left out: {cluster_title(cluster)}; `{offer.command(cluster)}` reads it."
    for form in survey.unread:
        if not is_development(survey.environments[form.names[0]]):
            step, command = next_step_for(form, offer.source, program)
            names = places_text(form.names[:1] if form.form is UnreadForm.COMPOSE else form.names, 2)
            yield f"Left out: {names}, {form_clause(form)}; {step}{f': `{command}`' if command else ''}."
