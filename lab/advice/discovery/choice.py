"""Picks one of the clusters in a user's files by --system and --cluster, or fails with a command to select each."""

import posixpath
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from lab.advice.advisors import advisor_named, readers
from lab.advice.config_parsing.dump_commands import command_lines
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.discovery.found import FoundCluster, Survey
from lab.advice.discovery.layout import is_development
from lab.advice.discovery.unread import Unread, UnreadForm, shell_argument
from lab.errors import PlanError
from lab.plan.settings.formats.text_files import places_text
from lab.plan.system_names import system_named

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
        """Return the command line that reads this cluster of a source. ``program`` is its beginning, such as "lab
        audit"."""
        options = {"--system": self.system, "--cluster": self.cluster}
        words = [f"{option} {shlex.quote(value)}" for option, value in options.items() if value]
        return " ".join([program, shell_argument(source), *words])


class NoSingleCluster(PlanError):
    """A source has several clusters, or one in a form that must be rendered or dumped."""

    def __init__(
        self,
        text: str,
        choices: Sequence[Choice] = (),
        unread: Sequence[Unread] = (),
        clusters: Sequence[FoundCluster] = (),
    ) -> None:
        """Keep what the message lists, for programs: the options that pick each cluster, and the unread forms."""
        super().__init__(text)
        self.choices = choices
        self.unread = unread
        self.clusters = clusters


def choose_cluster(survey: Survey, source: Path, wanted: Choice, program: str) -> FoundCluster | None:
    """Return the one cluster of a source that the user means; None if the source says nothing about brokers.

    Clusters for development count only if there is no other. Raises NoSingleCluster if there are several, or if the
    servers must be rendered or dumped first. ``program`` begins the commands in its message.
    """
    if not survey.clusters and not survey.unread:
        return None
    menu = ClusterMenu(survey, source, program)
    clusters, unread = menu.matching(wanted)
    deployed = [cluster for cluster in clusters if not cluster.is_for_development]
    rival_forms = _rival_forms(survey, deployed, unread)
    if wanted.cluster not in (None, ALL):
        return clusters[0]
    if len(deployed) == 1 and not rival_forms:
        return menu.note_skipped(deployed[0], [cluster for cluster in clusters if cluster not in deployed])
    if len(clusters) == 1 and not unread:
        return _note_development_purpose(clusters[0])
    if not clusters:
        raise menu.refusal("describes its servers in a form that the lab does not read", (), rival_forms or unread)
    systems = {cluster.system for cluster in clusters} | {form.system for form in unread}
    several = "systems" if len(systems) > 1 else "clusters"
    raise menu.refusal(f"has files of several {several}; choose one", clusters, rival_forms or unread)


def audited_clusters(survey: Survey, source: Path, wanted: Choice) -> dict[FoundCluster, Choice]:
    """Return each cluster to audit, with the fewest options (--system, --cluster) that select it. Clusters for
    development count only if no other is deployed. Raises NoSingleCluster if there is none."""
    program = "lab audit"
    try:
        single = choose_cluster(survey, source, wanted, program)
    except NoSingleCluster:
        menu = ClusterMenu(survey, source, program)
        clusters, unread = menu.matching(wanted)
        deployed = [cluster for cluster in clusters if not cluster.is_for_development]
        if not deployed and (not clusters or any(form.is_certain for form in _rival_forms(survey, (), unread))):
            raise
        if wanted.cluster != ALL:
            return {cluster: menu.choice(cluster) for cluster in deployed or clusters}
        # --cluster all must leave one cluster for each system.
        if len({cluster.system for cluster in clusters}) < len(clusters):
            raise
        return {cluster: Choice(cluster.system, ALL) for cluster in clusters}
    return {} if single is None else {single: wanted}


def _rival_forms(survey: Survey, deployed: Sequence[FoundCluster], unread: Sequence[Unread]) -> list[Unread]:
    """Return those ``unread`` descriptions of servers, such as Helm charts, that may deploy a further cluster besides
    the ``deployed`` ones. If there are any, the lab cannot tell which cluster the user means."""
    forms = [form for form in unread if not is_development(survey.environments[form.names[0]])]
    if not any(cluster.unwrapped.has_servers for cluster in deployed):
        return forms
    systems = {cluster.system for cluster in deployed}
    return [form for form in forms if form.is_certain or form.system in systems]


def _note_development_purpose(cluster: FoundCluster) -> FoundCluster:
    """Return the only cluster in the user's files, with a sentence for its result which says that it seems to be for
    tests or development."""
    sentence = f"The only cluster in these files seems to be for tests or development: {cluster.names[0]}."
    return prepend_conditions(cluster, [sentence])


def dump_lines(system: str, program: str) -> list[str]:
    """Return the commands that dump a running cluster into the current folder, and read it."""
    return [*command_lines(advisor_named(system).dump_commands), f"{program} ."]


class ClusterMenu:
    """The clusters of a source as the user can choose among them: their labels, their commands, and the refusal that
    lists them."""

    def __init__(self, survey: Survey, source: Path, program: str) -> None:
        """Give each cluster the labels that --cluster takes for it. ``program`` begins the commands that are
        offered."""
        self._survey = survey
        self.source = source
        self._program = program
        self.labels = {
            cluster: [*_cluster_labels(cluster), str(number)] for number, cluster in enumerate(survey.clusters, 1)
        }

    def matching(self, wanted: Choice) -> tuple[list[FoundCluster], list[Unread]]:
        """Return the clusters that --system and --cluster select, and the selected descriptions that must be rendered
        or dumped first, such as Helm charts. Raises NoSingleCluster if nothing is selected, or if several clusters have
        the name."""
        system = wanted.system and system_named(wanted.system)
        clusters = [cluster for cluster in self._survey.clusters if system in (None, cluster.system)]
        unread = [form for form in self._survey.unread if system in (None, form.system)]
        if not clusters and not unread:
            problem = f"has no files of {wanted.system}, but these"
            raise self.refusal(problem, self._survey.clusters, self._survey.unread)
        if wanted.cluster in (None, ALL):
            return clusters, unread
        label = posixpath.normpath(str(wanted.cluster))
        named = [cluster for cluster in clusters if label in self.labels[cluster]]
        if len(named) == 1:
            return named, []
        problem = f"has {'several clusters' if named else 'no cluster'} called {wanted.cluster}; choose one of these"
        raise self.refusal(problem, named or clusters, () if named else unread)

    def choice(self, cluster: FoundCluster) -> Choice:
        """Return the fewest options that select a cluster. --system is needed if the files have several broker
        products. --cluster, with an unambiguous label, is needed if the cluster's product has another cluster or an
        unread file such as a chart."""
        rivals = [other for other in self._survey.clusters if other is not cluster and other.system == cluster.system]
        unread_systems = {form.system for form in self._survey.unread}
        systems = unread_systems | {other.system for other in self._survey.clusters}
        ambiguous = {ALL, *(label for rival in rivals for label in self.labels[rival])}
        label = next((label for label in self.labels[cluster] if label not in ambiguous), None)
        needs_label = rivals or cluster.system in unread_systems
        return Choice(cluster.system if len(systems) > 1 else None, label if needs_label else None)

    def note_skipped(self, cluster: FoundCluster, skipped: Sequence[FoundCluster]) -> FoundCluster:
        """Return a cluster with sentences that name the ``skipped`` clusters for development beside it, and their
        commands."""
        sentences = [
            f"{other.names[0]} is skipped as a cluster for tests or development; `{self.command(other)}` reads it."
            for other in skipped[:SKIPPED_MAX]
        ]
        return replace(cluster, unwrapped=replace(cluster.unwrapped, assumed=[*sentences, *cluster.unwrapped.assumed]))

    def refusal(self, problem: str, clusters: Sequence[FoundCluster], unread: Sequence[Unread]) -> NoSingleCluster:
        """Return the error "SOURCE ``problem``", which lists these clusters and the ``unread`` descriptions of servers,
        such as Helm charts, each with the command to run next."""
        forms = _merge_forms(unread)
        lines = [f"{'standard input' if str(self.source) == '-' else self.source} {problem}"]
        lines += self._cluster_lines(clusters)
        sections = dict.fromkeys(tuple(self._form_lines(form, forms)) for form in forms[:LISTED_MAX])
        lines += [line for section in sections for line in section]
        if more := len(clusters[LISTED_MAX:]) + len(forms[LISTED_MAX:]):
            lines.append(f"There are {more} more; name a folder further down, or add --system.")
        for system in dict.fromkeys(form.system for form in forms if not form.commands):
            lines.append(f"To dump {system_title(system)}, run these in an empty folder:")
            lines += [f"  {line}" for line in dump_lines(system, self._program)]
        return NoSingleCluster("\n  ".join(map(printable, lines)), [*map(self.choice, clusters)], forms, clusters)

    def command(self, cluster: FoundCluster) -> str:
        """Return the command that reads a cluster."""
        return self.choice(cluster).command(self._program, self.source)

    def _cluster_lines(self, clusters: Sequence[FoundCluster]) -> Iterator[str]:
        """Yield the title and the command of each cluster, the deployed ones first, and a hint if several may be the
        nodes of one cluster."""
        for cluster in sorted(clusters, key=lambda cluster: cluster.is_for_development)[:LISTED_MAX]:
            yield f"{cluster_title(cluster)}:"
            yield f"  {self.command(cluster)}"
        possible_nodes = [
            (cluster.system, cluster.environment)
            for cluster in clusters
            if cluster.unwrapped.form in (Form.NATIVE, Form.DUMP)
        ]
        if len(set(possible_nodes)) < len(possible_nodes):
            yield f"If the folders are the nodes of one cluster, --cluster {ALL} reads them together."

    def _form_lines(self, form: Unread, listed: Sequence[Unread]) -> Iterator[str]:
        """Yield the lines of an error message that say what an unread file is, such as a Helm chart, and how to get
        files from it that the lab reads.

        ``listed`` has all unread files in the message, and a chart with several systems once for each system. These all
        get the same lines, which the caller prints once. The user picks the system when the lab reads the rendered
        output.
        """
        same_files = [
            other for other in listed if other.commands and (other.names, other.commands) == (form.names, form.commands)
        ]
        titles = " and for ".join(sorted(system_title(other.system) for other in same_files or [form]))
        subject = f"{form.names[0]} is {form.form} for {titles}"
        if others := places_text(form.names[1:], 2):
            subject += f", with the Helm values {others}" if form.form is UnreadForm.CHART else f" (also {others})"
        if form.commands:
            yield f"{subject}. Render it{' with one of these' if len(form.commands) > 1 else ''}:"
            systems = {other.system for other in self._survey.unread if other.commands == form.commands}
            reader = Choice(form.system if len(systems) > len(same_files) else None).command(self._program, Path("-"))
            if form.preparation:
                yield f"  {form.preparation}  # first"
            yield from (f"  {command} | {reader}" for command in form.commands[:LISTED_MAX])
        else:
            yield from self._unrenderable_form_lines(form, subject)
        yield from (f"It has settings of {name}, which the lab cannot build." for name in form.unbuilt)

    def _unrenderable_form_lines(self, form: Unread, subject: str) -> Iterator[str]:
        """Yield the advice for a file that no known command renders, such as the definition of a managed service. It is
        mostly to dump the running cluster. ``subject`` is the clause that says what the file is."""
        if form.form is UnreadForm.OPERATOR:
            yield f"{form.names[0]} is for {form.service}, which the lab does not read. Dump the running cluster."
        elif form.service:
            tool = " in Terraform" if ".tf" in form.names[0] else ""
            yield f"{form.names[0]} defines {form.service}{tool}, a managed service."
            yield "The settings in that file are not judged. Dump the running cluster."
            yield "The lab then runs its settings; the provider's storage and failover are not reproduced."
            if note := readers()[form.system].signs.managed_note:
                yield note
        elif form.form is UnreadForm.COMPOSE:
            yield f"{subject}. Dump the running cluster, or let the lab run its containers:"
            yield f"  lab assess {shell_argument(self.source / form.names[0] if self.source.is_dir() else self.source)}"
        elif form.form is UnreadForm.TEMPLATE:
            yield f"{subject}. Render it, copy the finished file from a server, or dump the running cluster."
        else:
            yield f"{subject}. Copy the finished files from a server, or dump the running cluster."


def _merge_forms(unread: Sequence[Unread]) -> list[Unread]:
    """Return the unread descriptions of servers (charts, templates and the like) for an error message, with those
    merged that need the same command. One that only may describe servers is dropped if another certainly describes the
    same system."""
    certain_systems = {form.system for form in unread if form.is_certain}
    merged: dict[object, Unread] = {}
    for form in sorted(unread, key=lambda form: [*UnreadForm].index(form.form)):
        if form.is_certain or form.system not in certain_systems:
            key = (form.system, form.service, *form.commands, form.form is UnreadForm.RESOURCE)
            first = merged.setdefault(key, form)
            names = dict.fromkeys([*first.names, *form.names])
            unbuilt = dict.fromkeys([*first.unbuilt, *form.unbuilt])
            merged[key] = replace(first, names=[*names], unbuilt=[*unbuilt])
    return [*merged.values()]


def _cluster_labels(cluster: FoundCluster) -> list[str]:
    """Return the values of --cluster that name a cluster, the most telling first: its environment, its name, its
    folder, its main file, and combinations of these."""
    name = cluster.unwrapped.name
    file = next(iter(cluster.names), "")
    folder = posixpath.commonpath([*map(posixpath.dirname, cluster.names)] or [""])
    plain = [file, name] if cluster.unwrapped.form in (Form.COMPOSE, Form.SCRIPT) else [name, folder, file]
    qualified = [f"{prefix}:{name or folder}" for prefix in (cluster.environment, file) if prefix]
    return [*filter(None, [cluster.environment, *plain, *qualified])]


def cluster_title(cluster: FoundCluster) -> str:
    """Return the system, the form and the files of a cluster in one line."""
    form = cluster.unwrapped.form if cluster.unwrapped.has_servers else "only topics or clients"
    purpose = ", for tests or development" if cluster.is_for_development else ""
    return f"{system_title(cluster.system)}, {form} ({places_text(cluster.names, 3)}){purpose}"


def system_title(system: str) -> str:
    """Return the name of a system in sentences."""
    return readers()[system].signs.title or system


def prepend_conditions(cluster: FoundCluster, sentences: Sequence[str]) -> FoundCluster:
    """Return a cluster with these sentences before its other conditions, which are printed at the top of its result."""
    unwrapped = replace(cluster.unwrapped, conditions=[*sentences, *cluster.unwrapped.conditions])
    return replace(cluster, unwrapped=unwrapped)
