"""Picks the one cluster that the user means, or refuses with the next command for each."""

import posixpath
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from lab.discovery.found import Found, Survey
from lab.discovery.layout import is_development
from lab.discovery.unread import Unread, UnreadForm, quoted
from lab.errors import PlanError
from lab.settings.formats.text_files import places_text
from lab.systems.config_parsing.dump_commands import command_lines
from lab.systems.config_parsing.unwrapping import Form
from lab.systems.registry import product_named, readers

ALL: Final = "all"
"""What --cluster takes for folders that are the nodes of one cluster."""
LISTED_MAX: Final = 40
SKIPPED_MAX: Final = 3


@dataclass(frozen=True, slots=True)
class Choice:
    """The values of --system and --cluster that pick one cluster of a source; None where none is needed."""

    system: str | None = None
    cluster: str | None = None

    def command(self, program: str, source: Path) -> str:
        """Return the command that reads this cluster."""
        options = {"--system": self.system, "--cluster": self.cluster}
        words = [f"{option} {shlex.quote(value)}" for option, value in options.items() if value]
        return " ".join([program, quoted(source), *words])


class NoSingleCluster(PlanError):
    """A source has several clusters, or one in a form that must be rendered or dumped."""

    def __init__(
        self, text: str, choices: Sequence[Choice] = (), unread: Sequence[Unread] = (), clusters: Sequence[Found] = ()
    ) -> None:
        super().__init__(text)
        self.choices, self.unread, self.clusters = choices, unread, clusters


def chosen_cluster(survey: Survey, source: Path, wanted: Choice, program: str) -> Found | None:
    """Return the cluster to read; None if the source says nothing about brokers. Those for development count only if
    there is no other. ``program`` begins the commands in messages. Raises NoSingleCluster."""
    if not survey.clusters and not survey.unread:
        return None
    offer = Offer(survey, source, program)
    clusters, unread = offer.matching(wanted)
    deployed = [cluster for cluster in clusters if not cluster.is_for_development]
    deployed_forms = _rival_forms(survey, deployed, unread)
    if wanted.cluster not in (None, ALL):
        return clusters[0]
    if len(deployed) == 1 and not deployed_forms:
        return offer.with_skipped(deployed[0], [cluster for cluster in clusters if cluster not in deployed])
    if len(clusters) == 1 and not unread:
        return _with_doubt_about_purpose(clusters[0])
    if not clusters:
        raise offer.refusal("describes its servers in a form that the lab does not read", (), deployed_forms or unread)
    several = "systems" if len({*(one.system for one in clusters), *(one.system for one in unread)}) > 1 else "clusters"
    raise offer.refusal(f"has files of several {several}; choose one", clusters, deployed_forms or unread)


def audited_clusters(survey: Survey, source: Path, wanted: Choice) -> dict[Found, Choice]:
    """Return each cluster that an audit reads, with the shortest choice that picks it. Those for development count
    only if nothing else is deployed. Raises NoSingleCluster if there is none."""
    program = "lab audit"
    try:
        only = chosen_cluster(survey, source, wanted, program)
    except NoSingleCluster:
        clusters, unread = (offer := Offer(survey, source, program)).matching(wanted)
        deployed = [cluster for cluster in clusters if not cluster.is_for_development]
        if not deployed and (not clusters or any(form.is_certain for form in _rival_forms(survey, (), unread))):
            raise
        if wanted.cluster != ALL:
            return {cluster: offer.choice(cluster) for cluster in deployed or clusters}
        if len({cluster.system for cluster in clusters}) < len(clusters):
            raise
        return {cluster: Choice(cluster.system, ALL) for cluster in clusters}
    return {} if only is None else {only: wanted}


def _rival_forms(survey: Survey, deployed: Sequence[Found], unread: Sequence[Unread]) -> list[Unread]:
    """Return the unread forms that may describe another deployed cluster than these."""
    forms = [form for form in unread if not is_development(survey.environments[form.names[0]])]
    if not any(cluster.unwrapped.has_servers for cluster in deployed):
        return forms
    systems = {cluster.system for cluster in deployed}
    return [form for form in forms if form.is_certain or form.system in systems]


def _with_doubt_about_purpose(found: Found) -> Found:
    sentence = f"The only cluster in these files seems to be for tests or development: {found.names[0]}."
    return with_conditions(found, [sentence])


def dump_lines(system: str, program: str) -> list[str]:
    """Return the commands that dump a running cluster into the current folder, and read it."""
    return [*command_lines(product_named(system).dump_commands()), f"{program} ."]


class Offer:
    """The clusters of a source as a user is offered them."""

    def __init__(self, survey: Survey, source: Path, program: str) -> None:
        self._survey, self.source, self._program = survey, source, program
        self.labels = {one: [*_labels(one), str(number)] for number, one in enumerate(survey.clusters, 1)}

    def matching(self, wanted: Choice) -> tuple[list[Found], list[Unread]]:
        """Return the clusters and unread forms that the options leave. Raises NoSingleCluster if they match nothing,
        or a name is that of several clusters."""
        clusters = [cluster for cluster in self._survey.clusters if wanted.system in (None, cluster.system)]
        unread = [form for form in self._survey.unread if wanted.system in (None, form.system)]
        if not clusters and not unread:
            words = f"has no files of {wanted.system}, but these"
            raise self.refusal(words, self._survey.clusters, self._survey.unread)
        if wanted.cluster in (None, ALL):
            return clusters, unread
        label = posixpath.normpath(str(wanted.cluster))
        named = [cluster for cluster in clusters if label in self.labels[cluster]]
        if len(named) == 1:
            return named, []
        words = f"has {'several clusters' if named else 'no cluster'} called {wanted.cluster}; choose one of these"
        raise self.refusal(words, named or clusters, () if named else unread)

    def choice(self, found: Found) -> Choice:
        """Return the shortest options that pick a cluster."""
        rivals = [one for one in self._survey.clusters if one is not found and one.system == found.system]
        unread = {one.system for one in self._survey.unread}
        systems = unread | {one.system for one in self._survey.clusters}
        ambiguous = {ALL, *(label for rival in rivals for label in self.labels[rival])}
        label = next((label for label in self.labels[found] if label not in ambiguous), None)
        return Choice(found.system if len(systems) > 1 else None, label if rivals or found.system in unread else None)

    def with_skipped(self, found: Found, skipped: Sequence[Found]) -> Found:
        """Return a cluster with sentences about those for development beside it."""
        sentences = [
            f"{one.names[0]} is skipped as a cluster for tests or development; `{self.command(one)}` reads it."
            for one in skipped[:SKIPPED_MAX]
        ]
        return replace(found, unwrapped=replace(found.unwrapped, assumed=[*sentences, *found.unwrapped.assumed]))

    def refusal(self, words: str, clusters: Sequence[Found], unread: Sequence[Unread]) -> NoSingleCluster:
        """Return the error that lists clusters and unread forms, each with its next command."""
        forms = _merged(unread)
        lines = [f"{'standard input' if str(self.source) == '-' else self.source} {words}"]
        for found in sorted(clusters, key=lambda one: one.is_for_development)[:LISTED_MAX]:
            lines += [f"{cluster_title(found)}:", f"  {self.command(found)}"]
        alike = [(one.system, one.environment) for one in clusters if one.unwrapped.form in (Form.NATIVE, Form.DUMP)]
        if len(set(alike)) < len(alike):
            lines.append(f"If the folders are the nodes of one cluster, --cluster {ALL} reads them together.")
        sections = dict.fromkeys(tuple(self._form_lines(form, forms)) for form in forms[:LISTED_MAX])
        lines += [line for section in sections for line in section]
        if more := len(clusters[LISTED_MAX:]) + len(forms[LISTED_MAX:]):
            lines.append(f"There are {more} more; name a folder further down, or add --system.")
        for system in dict.fromkeys(form.system for form in forms if not form.commands):
            lines.append(f"To dump {system_title(system)}, run these in an empty folder:")
            lines += [f"  {line}" for line in dump_lines(system, self._program)]
        return NoSingleCluster("\n  ".join(map(printable, lines)), [*map(self.choice, clusters)], forms, clusters)

    def command(self, found: Found) -> str:
        """Return the command that reads a cluster."""
        return self.choice(found).command(self._program, self.source)

    def _form_lines(self, form: Unread, listed: Sequence[Unread]) -> Iterator[str]:
        """A chart with several systems has the same lines for each, and its output is offered as a choice again."""
        alike = [one for one in listed if one.commands and (one.names, one.commands) == (form.names, form.commands)]
        titles = " and for ".join(sorted(system_title(one.system) for one in alike or [form]))
        subject = f"{form.names[0]} is {form.form} for {titles}"
        if others := places_text(form.names[1:], 2):
            subject += f", with the Helm values {others}" if form.form is UnreadForm.CHART else f" (also {others})"
        if form.commands:
            yield f"{subject}. Render it{' with one of these' if len(form.commands) > 1 else ''}:"
            systems = {one.system for one in self._survey.unread if one.commands == form.commands}
            reader = Choice(form.system if len(systems) > len(alike) else None).command(self._program, Path("-"))
            yield from [f"  {form.preparation}  # first"] if form.preparation else []
            yield from (f"  {command} | {reader}" for command in form.commands[:LISTED_MAX])
        elif form.form is UnreadForm.OPERATOR:
            yield f"{form.names[0]} is for {form.service}, which the lab does not read. Dump the running cluster."
        elif form.service:
            tool = " in Terraform" if ".tf" in form.names[0] else ""
            yield f"{form.names[0]} defines {form.service}{tool}, a managed service."
            yield "The settings in that file are not judged. Dump the running cluster."
            yield "The lab then runs its settings; the provider's storage and failover are not reproduced."
            yield from filter(None, [readers()[form.system].signs.managed_note])
        elif form.form is UnreadForm.COMPOSE:
            yield f"{subject}. Dump the running cluster, or let the lab run its containers:"
            yield f"  lab assess {quoted(self.source / form.names[0] if self.source.is_dir() else self.source)}"
        elif form.form is UnreadForm.TEMPLATE:
            yield f"{subject}. Render it, copy the finished file from a server, or dump the running cluster."
        else:
            yield f"{subject}. Copy the finished files from a server, or dump the running cluster."
        yield from (f"It has settings of {name}, which the lab cannot build." for name in form.unbuilt)


def _merged(unread: Sequence[Unread]) -> list[Unread]:
    """Return one entry for the files that need the same command. Doubtful ones count only without certain ones."""
    certain = {one.system for one in unread if one.is_certain}
    merged: dict[object, Unread] = {}
    for one in sorted(unread, key=lambda one: [*UnreadForm].index(one.form)):
        if one.is_certain or one.system not in certain:
            key = (one.system, one.service, *one.commands, one.form is UnreadForm.RESOURCE)
            first = merged.setdefault(key, one)
            names, unbuilt = dict.fromkeys([*first.names, *one.names]), dict.fromkeys([*first.unbuilt, *one.unbuilt])
            merged[key] = replace(first, names=[*names], unbuilt=[*unbuilt])
    return [*merged.values()]


def _labels(found: Found) -> list[str]:
    """Return what --cluster takes for a cluster, the most telling first."""
    name, environment, file = found.unwrapped.name, found.environment, next(iter(found.names), "")
    folder = posixpath.commonpath([*map(posixpath.dirname, found.names)] or [""])
    own = [file, name] if found.unwrapped.form in (Form.COMPOSE, Form.SCRIPT) else [name, folder, file]
    qualified = [f"{place}:{name or folder}" for place in (environment, file) if place]
    return [*filter(None, [environment, *own, *qualified])]


def cluster_title(found: Found) -> str:
    """Return the system, the form and the files of a cluster in one line."""
    form = found.unwrapped.form if found.unwrapped.has_servers else "only topics or clients"
    purpose = ", for tests or development" if found.is_for_development else ""
    return f"{system_title(found.system)}, {form} ({places_text(found.names, 3)}){purpose}"


def system_title(system: str) -> str:
    """Return the name of a system in sentences."""
    return readers()[system].signs.title or system


def with_conditions(found: Found, sentences: Sequence[str]) -> Found:
    """Return a cluster whose result begins with these sentences."""
    return replace(found, unwrapped=replace(found.unwrapped, conditions=[*sentences, *found.unwrapped.conditions]))
