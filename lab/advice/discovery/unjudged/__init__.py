"""Finds what may affect a cluster but `lab audit` cannot check, such as scripts and Helm charts ("unjudged items").

* `forms`: charts, templates, Terraform and the other unread forms
* `mentioned`, with `passages`: commands, resources and variables that create topics or give deciding values
* `inputs`: the files that such commands take their values from
* `spring_variables`: variables that fill in placeholders or choose profiles
* `scripted`: the topics of scripts that cannot work on the cluster
* `unknown_brokers`: products that the lab does not know

An unjudged item keeps the audit from passing if it may deploy servers, create a topic or give a deciding value, unless
a dump covers it. A reassignment of Kafka's replicas does so if a partition gets fewer than three, and a client's file
that cannot be judged always does. A command that deletes data, and a manifest that its kustomization does not list,
count only when a baseline shows that they have changed.
"""

import posixpath
import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import cached_property
from typing import Final

from lab.advice.advisors import readers
from lab.advice.discovery.choice import ClusterMenu, system_title
from lab.advice.discovery.found import FoundCluster, Survey, clusters_concerned, is_development_file
from lab.advice.discovery.listing import WRITTEN, YAML, Listing
from lab.advice.discovery.unjudged.forms import files_digest, unjudged_form
from lab.advice.discovery.unjudged.mentioned import unjudged_mentions
from lab.advice.discovery.unjudged.spring_variables import unjudged_variables
from lab.advice.discovery.unjudged.unknown_brokers import UnknownBroker, find_unknown_brokers
from lab.advice.discovery.unread import Unread
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.formats.text_files import TextFile

_SETTINGS_ENDINGS: Final = (*WRITTEN, *YAML, ".json", ".txt")


class UnjudgedFiles:
    """Finds what is not judged in the clusters of one source. That does not depend on which of them is chosen."""

    def __init__(self, listing: Listing, survey: Survey, system: str | None) -> None:
        """Prepare to search a source. ``system`` is the value of --system, which excludes the files of other
        systems."""
        self.survey = survey
        self._listing = listing
        self._system = system
        self._files = {file.name: file for file in listing.files}
        self._by_system: dict[str, dict[FoundCluster, list[UnjudgedItem]]] = {}

    @cached_property
    def unknown_brokers(self) -> list[UnknownBroker]:
        """The brokers of the source that the lab does not know."""
        return [*find_unknown_brokers(self._listing.files)]

    def unjudged_of_cluster(self, cluster: FoundCluster, read: Collection[str]) -> list[UnjudgedItem]:
        """Return a record for each file, command or other broker that may concern a cluster and that the audit does not
        judge. ``read`` has the names of the files that were read for the cluster."""
        if cluster.system not in self._by_system:
            self._by_system[cluster.system] = self._assign_to_clusters(cluster.system)
        by_cluster = self._by_system[cluster.system]
        # An assessment may take native files that the survey has found only as a part of something else.
        surveyed = next((other for other in by_cluster if other.is_same(cluster)), None)
        unjudged_items = [
            *(by_cluster[surveyed] if surveyed else ()),
            *self._unknown_broker_items(cluster),
            *self._unjudged_other_systems(cluster),
            *self._unjudged_empty_files(read),
            *self._unjudged_unlisted_manifests(read),
        ]
        weighted = [self._downgrade_if_development(unjudged_item, cluster) for unjudged_item in unjudged_items]
        return [*weighted, *self._unjudged_development_clusters(cluster)]

    def _assign_to_clusters(self, system: str) -> dict[FoundCluster, list[UnjudgedItem]]:
        """Return, for each cluster of a system, the unjudged charts, commands, variables and files that may concern it.
        One that matches no particular cluster goes to all deployed clusters."""
        clusters = [cluster for cluster in self.survey.clusters if cluster.system == system]
        by_cluster: dict[FoundCluster, list[UnjudgedItem]] = {cluster: [] for cluster in clusters}
        mentioned = [*unjudged_mentions(system, self._listing, self.survey)]
        mentioning_files = {unjudged_item.place.name for unjudged_item in mentioned}
        forms = [form for form in self._unread_form_items(system) if form.place.name not in mentioning_files]
        variables = dict.fromkeys(unjudged_variables(self._deployed_files(), readers()[system].signs))
        for unjudged_item in (*forms, *mentioned, *variables, *self._unjudged_stray_files(system)):
            name = unjudged_item.place.name
            concerned = clusters_concerned(system, name, self.survey.environments[name], clusters)
            deployed = [cluster for cluster in clusters if not cluster.is_for_development]
            for cluster in concerned or deployed or clusters:
                by_cluster[cluster].append(unjudged_item)
        return by_cluster

    def _deployed_files(self) -> list[TextFile]:
        """Return the files without the settings of tests, which no variable of a deployment reaches."""
        return [file for file in self._listing.files if "src/test/" not in file.name]

    def _unjudged_unlisted_manifests(self, read: Collection[str]) -> Iterator[UnjudgedItem]:
        """Yield an unjudged item for each manifest that was ``read`` although its kustomization does not deploy it."""
        for name in sorted(self.survey.unlisted.keys() & set(read)):
            file = self._files[name]
            what = f"{self.survey.unlisted[name]} does not list this file"
            resources = re.findall(r"\b(?:kind|name): *[\w.\"'-]+", file.text)
            yield UnjudgedItem(
                UnjudgedKind.FILE,
                file.place(),
                what,
                Relevance.MINOR,
                next_step="list or delete it",
                digest=digest_of(what.rpartition("/")[2], *resources),
                cost="it is judged, but may not be deployed",
            )

    def _unread_form_items(self, system: str) -> Iterator[UnjudgedItem]:
        """Yield a "not judged" record for each chart, template or similar file that describes a system's servers and is
        not read.

        The record keeps the audit from passing, unless the file only may describe servers, or its rendered output or a
        dump is present.
        """
        signs = readers()[system].signs
        for form in (*self.survey.unread, *self.survey.superseded):
            if form.system == system and (form.is_certain or signs.is_named_in(self._files[form.names[0]].text)):
                is_deciding = form.is_certain and form not in self.survey.superseded
                yield self._unjudged_form(form, Relevance.DECIDING if is_deciding else Relevance.MINOR)

    def _unjudged_form(self, form: Unread, relevance: Relevance) -> UnjudgedItem:
        """Return the "not judged" record for one unread chart, template or the like, with a checksum of all its
        files."""
        files = [self._files[name] for name in dict.fromkeys((*form.names, *form.parts))]
        return unjudged_form(form, files, self._listing.source, relevance)

    def _unknown_broker_items(self, cluster: FoundCluster) -> Iterator[UnjudgedItem]:
        """Yield a "not judged" record for each broker that the lab does not know, such as Redpanda.

        The record keeps the audit from passing only if that broker may be the cluster itself: it serves the same
        clients, and no file describes other servers.
        """
        for broker in self.unknown_brokers:
            may_be_cluster = not cluster.unwrapped.has_servers and broker.serves_clients_of(cluster.system)
            yield broker.unjudged_item(Relevance.DECIDING if may_be_cluster else Relevance.MINOR)

    def _unjudged_other_systems(self, cluster: FoundCluster) -> Iterator[UnjudgedItem]:
        """Yield a "not judged" record for each unread chart or template that deploys another broker product than that
        of ``cluster``, if no cluster of that product is audited. Otherwise no audit would mention the file."""
        for form in self.survey.unread:
            if form.is_certain and form.system != cluster.system and self._is_unaudited(form.system):
                yield self._unjudged_form(form, Relevance.DECIDING)

    def _is_unaudited(self, system: str) -> bool:
        """Return whether a system has no deployed cluster to audit, although --system does not exclude it."""
        clusters = [cluster for cluster in self.survey.clusters if cluster.system == system]
        return not self._system and all(cluster.is_for_development for cluster in clusters)

    def _unjudged_stray_files(self, system: str) -> Iterator[UnjudgedItem]:
        """Yield a "not judged" record for each configuration file of a system that belongs to no cluster, such as a
        topic in a folder of examples."""
        taken = {name for cluster in self.survey.clusters for name in cluster.all_names}
        what = f"a file of {system_title(system)} belongs to no cluster that is judged"
        for name in self.survey.native.get(system, ()):
            if name not in taken:
                file = self._files[name]
                step = "if it is deployed, move it beside the files of its servers"
                yield UnjudgedItem(
                    UnjudgedKind.FILE, file.place(), what, Relevance.DECIDING, step, digest=digest_of(file.text)
                )

    def _unjudged_empty_files(self, read: Collection[str]) -> Iterator[UnjudgedItem]:
        """Yield an unjudged item for each empty file beside the files that were ``read``. A command that failed may
        have left it."""
        folders = {posixpath.dirname(name) for name in read}
        for name, file in self._files.items():
            is_empty = not file.text and name.endswith(_SETTINGS_ENDINGS)
            if is_empty and name not in read and posixpath.dirname(name) in folders:
                step = "fill or delete it"
                yield UnjudgedItem(
                    UnjudgedKind.FILE, file.place(), "the file is empty", Relevance.MINOR, step, digest=digest_of()
                )

    def _downgrade_if_development(self, unjudged_item: UnjudgedItem, cluster: FoundCluster) -> UnjudgedItem:
        """Return an unjudged item, with the relevance `DEVELOPMENT` if its file is for tests or development and the
        cluster is not."""
        name = unjudged_item.place.name
        is_skipped = is_development_file(cluster.system, name, self.survey.environments[name], cluster)
        return replace(unjudged_item, relevance=Relevance.DEVELOPMENT) if is_skipped else unjudged_item

    def _unjudged_development_clusters(self, cluster: FoundCluster) -> Iterator[UnjudgedItem]:
        """Yield a note for each cluster for development that is skipped beside a deployed ``cluster``, with the command
        that audits it. Skipped clusters of another system are named only if that system has no audit of its own."""
        if cluster.is_for_development:
            return
        for other in self.survey.clusters:
            if not (other.is_for_development and (other.system == cluster.system or self._is_unaudited(other.system))):
                continue
            if files := [self._files[name] for name in other.names if name in self._files]:
                yield UnjudgedItem(
                    UnjudgedKind.TOPIC_OR_CLUSTER,
                    files[0].place(),
                    f"a cluster of {system_title(other.system)} for tests or development is skipped",
                    Relevance.DEVELOPMENT,
                    next_step="audit it by itself",
                    command=self._menu.command(other),
                    digest=files_digest(files),
                )

    @cached_property
    def _menu(self) -> ClusterMenu:
        """The source's clusters with the commands that audit each of them."""
        return ClusterMenu(self.survey, self._listing.source, "lab audit")
