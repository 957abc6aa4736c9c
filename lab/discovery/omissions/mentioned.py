"""Finds the commands, resources and variables that create topics or give deciding values, and that no reader took."""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from lab.discovery.found import Survey
from lab.discovery.helm import is_rendered, template_command
from lab.discovery.layout import is_document
from lab.discovery.listing import YAML, Listing
from lab.discovery.omissions.forms import dump_step, files_digest
from lab.discovery.omissions.inputs import ScriptInputs
from lab.discovery.omissions.passages import Passage, passages_in
from lab.discovery.unread import quoted
from lab.discovery.unread_forms import TERRAFORM
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats import spring
from lab.settings.formats.text_files import TextFile
from lab.systems.config_parsing.mentions import Extent
from lab.systems.config_parsing.unwrapping import Form
from lab.systems.registry import readers


def mentioned_omissions(system: str, listing: Listing, survey: Survey) -> Iterator[Omission]:
    """Yield an omission for each of a system's `Signs.mentions` that the source has."""
    signs, judged = readers()[system].signs, _judged_lines(system, listing, survey)
    skipped = _named_otherwise(system, listing, survey)
    native = set(survey.native.get(system, ()))
    unwrapped = {name for cluster in survey.clusters for name in cluster.unwrapped.sources}
    digests_of_values = _digests_of_values(listing, survey)
    inputs = ScriptInputs(listing.files, native | {name for cluster in survey.clusters for name in cluster.names})
    deployed = [cluster for cluster in survey.clusters if cluster.is_of(system) and not cluster.is_for_development]
    is_dumped = {cluster.unwrapped.form for cluster in deployed} == {Form.DUMP}
    for file in listing.files:
        is_application = spring.FILE_NAME.fullmatch(file.path.name) is not None
        if file.name in skipped or is_document(file.name) or (file.name in native and not is_application):
            continue
        text = file.text.lower()
        if not any(word in text for word in (*signs.words, *signs.hints)):
            continue
        is_workload = file.name in unwrapped or file.name.endswith(YAML)
        mentions = [mention for mention in signs.mentions if not (is_workload and mention.extent is Extent.START)]
        for passage in passages_in(file, mentions, sorted(judged.get(file.name, ()))):
            if is_application and passage.text.startswith("spring."):  # its reader names what it leaves out
                continue
            omission = _omission(system, file, passage, is_dumped=is_dumped)
            if file.name in digests_of_values:
                omission = replace(omission, digest=digest_of(omission.digest, digests_of_values[file.name]))
            elif not file.name.endswith(YAML) and passage.mention.extent in (Extent.COMMAND, Extent.START):
                omission = replace(omission, digest=digest_of(omission.digest, inputs.digest(file)))
            chart = survey.charts.get(file.name)
            yield _with_rendering(omission, listing.source, chart[0]) if chart else omission


def _judged_lines(system: str, listing: Listing, survey: Survey) -> dict[str, list[int]]:
    """Return by file the lines at which servers, topics and policies begin that a reader gets."""
    clusters = [cluster.unwrapped for cluster in survey.clusters if cluster.is_of(system)]
    made = [file for cluster in clusters for file in (*cluster.servers, *cluster.topics) if file.origin]
    made += [file for cluster in survey.clusters for file in cluster.scripted]
    made += readers()[system].signs.judged_commands(listing.files, [*_exports(system, listing, survey), *made])
    places = [file.place() for file in dict.fromkeys(made)]
    places += [nodes.count.place for cluster in clusters for nodes in cluster.deployment.nodes if nodes.count]
    lines: dict[str, list[int]] = {}
    for place in places:
        lines.setdefault(place.name, []).append(place.line)
    return lines


def _exports(system: str, listing: Listing, survey: Survey) -> list[TextFile]:
    names = set(survey.native.get(system, ()))
    return [file for file in listing.files if file.name in names]


def _named_otherwise(system: str, listing: Listing, survey: Survey) -> set[str]:
    """Return the files that are parts of an unread form or of a rendered chart, or for which a dump or a mistake
    stands."""
    forms = [form for form in (*survey.unread, *survey.superseded) if form.system == system and form.is_certain]
    names = {name for form in forms for name in (*form.names, *form.parts)}
    for cluster in survey.clusters:
        if cluster.is_of(system) and (cluster.unwrapped.form is Form.DUMP or cluster.unwrapped.mistakes):
            names.update(cluster.unwrapped.sources)
    outputs = (file.text for file in listing.files if is_rendered(file))
    rendered = {template for text in outputs for template in re.findall(r"# Source: [^/\s]+/(\S+)", text)}
    for name, chart in survey.charts.items():
        if posixpath.relpath(name, posixpath.dirname(chart[0]) or ".") in rendered:
            names.add(name)
    return names


def _omission(system: str, file: TextFile, passage: Passage, *, is_dumped: bool) -> Omission:
    """Return the omission of a passage. A dump shows what commands and resources have done, but no client."""
    weight = Weight.DECIDING if passage.is_deciding else Weight.MINOR
    if passage.mention.extent is Extent.VALUE:
        step, command = "put the clients' settings into a file of their own, such as application.yml", ""
    else:
        step, command = dump_step(system)
        weight = Weight.MINOR if is_dumped else weight
    if passage.mention.next_step:
        step, command = passage.mention.next_step, ""
    what = passage.mention.what
    return Omission(Omitted.FILE, file.place(passage.line), what, weight, step, command, passage.digest)


def _digests_of_values(listing: Listing, survey: Survey) -> dict[str, str]:
    """Return for each file of a chart or a module of Terraform a checksum of the files that may fill in its values."""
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


def _with_rendering(omission: Omission, source: Path, chart: str) -> Omission:
    """Return the omission of a template with the command that puts its chart's output among the files."""
    folder = source / posixpath.dirname(chart)
    output = quoted(source / f"{folder.resolve().name}-rendered.yaml")
    return replace(omission, next_step="render its chart", command=f"{template_command(folder)} > {output}")
