"""Reports as unchecked the commands, resources and variables in a user's files that create topics or change settings.

Only settings that may affect message loss count, and only if no broker's reader has taken them.
"""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

from lab.advice.advisors import readers
from lab.advice.config_parsing.mentions import Surroundings
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.discovery.found import Survey
from lab.advice.discovery.helm import is_rendered, template_command
from lab.advice.discovery.layout import is_document
from lab.advice.discovery.listing import YAML, Listing
from lab.advice.discovery.unjudged.forms import dump_step, files_digest
from lab.advice.discovery.unjudged.inputs import ScriptInputs
from lab.advice.discovery.unjudged.passages import Passage, find_passages
from lab.advice.discovery.unread import is_manifest, shell_argument
from lab.advice.discovery.unread_forms import TERRAFORM
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats import spring
from lab.plan.settings.formats.text_files import TextFile

_DATA: Final = (*YAML, ".json", ".toml", ".properties", ".ini", ".conf", ".cfg")


def unjudged_mentions(system: str, listing: Listing, survey: Survey) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each command, resource or variable in the user's files that concerns a broker
    ``system`` and that the audit has not read, such as a script that creates a topic."""
    digests_by_file = _value_source_digests(listing, survey)
    judged_files = {*survey.native.get(system, ()), *(name for cluster in survey.clusters for name in cluster.names)}
    inputs = ScriptInputs(listing.files, judged_files)
    deployed = [cluster for cluster in survey.clusters if cluster.system == system and not cluster.is_for_development]
    is_dumped = {cluster.unwrapped.form for cluster in deployed} == {Form.DUMP}
    for file, passage in _unjudged_passages(system, listing, survey):
        unjudged_item = _unjudged_passage(system, file, passage, is_dumped=is_dumped)
        # The checksum also covers the files from which the passage may take its values.
        if file.name in digests_by_file:
            unjudged_item = replace(unjudged_item, digest=digest_of(unjudged_item.digest, digests_by_file[file.name]))
        elif not file.name.endswith(YAML) and passage.mention.extent in (Surroundings.COMMAND, Surroundings.START):
            unjudged_item = replace(unjudged_item, digest=digest_of(unjudged_item.digest, inputs.digest(file)))
        chart = survey.charts.get(file.name)
        yield _advise_rendering(unjudged_item, listing.source, chart[0]) if chart else unjudged_item


def _unjudged_passages(system: str, listing: Listing, survey: Survey) -> Iterator[tuple[TextFile, Passage]]:
    """Yield each passage, with its file, that seems to create a topic or change a setting of a ``system`` and that the
    audit has not read. The system's `DetectionPatterns.mentions` find such passages.

    Documents, the broker's own configuration files, and files that are reported in another way are skipped.
    """
    signs = readers()[system].signs
    judged_lines = _judged_lines(system, listing, survey)
    covered_files = _files_covered_otherwise(system, listing, survey)
    native = set(survey.native.get(system, ()))
    unwrapped = {name for cluster in survey.clusters for name in cluster.unwrapped.sources}
    for file in listing.files:
        is_spring = spring.FILE_NAME.fullmatch(file.path.name) is not None
        if file.name in covered_files or is_document(file.name) or (file.name in native and not is_spring):
            continue
        text = file.text.lower()
        if not any(word in text for word in (*signs.words, *signs.hints)):
            continue
        is_workload = file.name in unwrapped or file.name.endswith(YAML)
        is_unread_data = file.name.endswith(_DATA) and not (is_spring or file.name in unwrapped or is_manifest(file))
        mentions = [
            mention
            for mention in signs.mentions
            if not (is_workload and mention.extent is Surroundings.START)
            and (is_unread_data or not mention.is_for_unread_data)
        ]
        for passage in find_passages(file, mentions, sorted(judged_lines.get(file.name, ()))):
            if not (is_spring and passage.text.startswith("spring.")):  # Spring's reader names what it leaves out
                yield file, passage


def _judged_lines(system: str, listing: Listing, survey: Survey) -> dict[str, list[int]]:
    """Return, by file name, the first line of each server, topic and policy that the audit does read. A command or a
    resource at such a line must not be reported as unjudged."""
    clusters = [cluster.unwrapped for cluster in survey.clusters if cluster.system == system]
    derived_files = [file for cluster in clusters for file in (*cluster.servers, *cluster.topics) if file.origin]
    derived_files += [file for cluster in survey.clusters for file in cluster.scripted]
    derived_files += readers()[system].signs.judged_commands(
        listing.files, [*_native_files(system, listing, survey), *derived_files]
    )
    places = [file.place() for file in dict.fromkeys(derived_files)]
    places += [nodes.count.place for cluster in clusters for nodes in cluster.deployment.nodes if nodes.count]
    lines: dict[str, list[int]] = {}
    for place in places:
        lines.setdefault(place.name, []).append(place.line)
    return lines


def _native_files(system: str, listing: Listing, survey: Survey) -> list[TextFile]:
    """Return the files of a source that the system's reader recognizes as its own."""
    names = set(survey.native.get(system, ()))
    return [file for file in listing.files if file.name in names]


def _files_covered_otherwise(system: str, listing: Listing, survey: Survey) -> set[str]:
    """Return the names of the files that need no search for unread commands. These are the parts of an unread chart or
    the like, which is reported as a whole; the files of a dump or of a rejected cluster; and Helm templates whose
    rendered output is present."""
    forms = [form for form in (*survey.unread, *survey.superseded) if form.system == system and form.is_certain]
    names = {name for form in forms for name in (*form.names, *form.parts)}
    for cluster in survey.clusters:
        if cluster.system == system and (cluster.unwrapped.form is Form.DUMP or cluster.unwrapped.mistakes):
            names.update(cluster.unwrapped.sources)
    outputs = (file.text for file in listing.files if is_rendered(file))
    rendered = {template for text in outputs for template in re.findall(r"# Source: [^/\s]+/(\S+)", text)}
    for name, chart in survey.charts.items():
        if posixpath.relpath(name, posixpath.dirname(chart[0]) or ".") in rendered:
            names.add(name)
    return names


def _unjudged_passage(system: str, file: TextFile, passage: Passage, *, is_dumped: bool) -> UnjudgedItem:
    """Return the "not judged" record for an unread passage of a file, with the step that gets it judged.

    If a dump of the cluster is audited (``is_dumped``), the record is only a note, since the dump shows what commands
    and resources have done. That does not hold for a client's value, which no dump shows.
    """
    relevance = Relevance.DECIDING if passage.is_deciding else Relevance.MINOR
    if passage.mention.extent is Surroundings.VALUE:
        step = "put the clients' settings into a file of their own, with Spring Boot's or the client's own keys"
        command = ""
    else:
        step, command = dump_step(system)
        relevance = Relevance.MINOR if is_dumped else relevance
    if passage.mention.next_step:
        step = passage.mention.next_step
        command = ""
    return UnjudgedItem(
        UnjudgedKind.FILE,
        file.place(passage.line),
        passage.mention.what,
        relevance,
        next_step=step,
        command=command,
        digest=passage.digest,
    )


def _value_source_digests(listing: Listing, survey: Survey) -> dict[str, str]:
    """Return, for each file of a Helm chart or a Terraform module, a checksum of the files that may fill in its values:
    the whole module, or the chart without its templates."""
    groups: dict[tuple[str, bool], list[TextFile]] = {}
    for file in listing.files:
        if file.name in survey.charts:
            groups.setdefault((survey.charts[file.name][0], True), []).append(file)
        elif file.name.endswith(TERRAFORM):
            groups.setdefault((posixpath.dirname(file.name), False), []).append(file)
    digests: dict[str, str] = {}
    for (_, is_chart), files in groups.items():
        sources = [
            file for file in files if not (is_chart and "/templates/" in f"/{file.name}" and file.name.endswith(YAML))
        ]
        digests |= dict.fromkeys((file.name for file in files), files_digest(sources))
    return digests


def _advise_rendering(unjudged_item: UnjudgedItem, source: Path, chart: str) -> UnjudgedItem:
    """Return the "not judged" record of a Helm template, with the advice to render its chart into the folder
    ``source``. ``chart`` is the name of that chart's Chart.yaml."""
    folder = source / posixpath.dirname(chart)
    output = shell_argument(source / f"{folder.resolve().name}-rendered.yaml")
    return replace(unjudged_item, next_step="render its chart", command=f"{template_command(folder)} > {output}")
