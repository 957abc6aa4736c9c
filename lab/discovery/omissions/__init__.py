"""Finds what concerns a cluster in its source, and no reader has judged.

* `forms`: charts, templates, Terraform and the other unread forms
* `mentioned`, with `passages`: commands, resources and variables that create topics or give deciding values
* `inputs`: the files that such commands take their values from
* `spring_variables`: variables that fill in placeholders or choose profiles
* `scripted`: the topics of scripts that cannot work on the cluster
* `unknown_brokers`: products that the lab does not know

An omission keeps the audit from passing if it may deploy servers, create a topic or give a deciding value, unless a
dump covers it. A reassignment of Kafka's replicas does so if a partition gets fewer than three, and a client's file
that cannot be judged always does. A command that deletes data, and a manifest that its kustomization does not list,
count only when a baseline shows that they have changed.
"""

import posixpath
import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import cached_property
from typing import Final

from lab.discovery.choice import Offer, system_title
from lab.discovery.found import Found, Survey, clusters_concerned, is_for_development
from lab.discovery.listing import WRITTEN, YAML, Listing
from lab.discovery.omissions.forms import files_digest, form_omission
from lab.discovery.omissions.mentioned import mentioned_omissions
from lab.discovery.omissions.spring_variables import variable_omissions
from lab.discovery.omissions.unknown_brokers import UnknownBroker, unknown_brokers
from lab.discovery.unread import Unread
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats.text_files import TextFile
from lab.systems.registry import readers

_OF_SETTINGS: Final = (*WRITTEN, *YAML, ".json", ".txt")


class SourceOmissions:
    """The omissions of the clusters of one source. They do not depend on which of these is chosen, but ``system``, the
    value of --system, excludes the forms of other systems."""

    def __init__(self, listing: Listing, survey: Survey, system: str | None) -> None:
        self.survey, self._listing, self._system = survey, listing, system
        self._files = {file.name: file for file in listing.files}
        self._of_system: dict[str, dict[Found, list[Omission]]] = {}

    @cached_property
    def unknown_brokers(self) -> list[UnknownBroker]:
        """The brokers of the source that the lab does not know."""
        return [*unknown_brokers(self._listing.files)]

    def of_cluster(self, found: Found, read: Collection[str]) -> list[Omission]:
        """Return the omissions of a cluster whose reader has read these files."""
        if found.system not in self._of_system:
            self._of_system[found.system] = self._by_cluster(found.system)
        by_cluster = self._of_system[found.system]
        # An assessment may take native files that the survey has found only as a part of something else.
        same = next((cluster for cluster in by_cluster if cluster.is_same(found)), None)
        omissions = [*(by_cluster[same] if same else ()), *self._of_unknown_brokers(found), *self._foreign(found)]
        omissions += [*self._empty_files(read), *self._unlisted_manifests(read)]
        weighted = [self._weighted(omission, found) for omission in omissions]
        return [*weighted, *self._development_clusters(found)]

    def _by_cluster(self, system: str) -> dict[Found, list[Omission]]:
        """Return the omissions about one system, each with the clusters that it may concern."""
        clusters = [cluster for cluster in self.survey.clusters if cluster.is_of(system)]
        by_cluster: dict[Found, list[Omission]] = {cluster: [] for cluster in clusters}
        mentioned = [*mentioned_omissions(system, self._listing, self.survey)]
        named = {omission.place.name for omission in mentioned}
        forms = [form for form in self._forms(system) if form.place.name not in named]
        variables = dict.fromkeys(variable_omissions(self._deployed_files(), readers()[system].signs))
        for omission in (*forms, *mentioned, *variables, *self._skipped_files(system)):
            name = omission.place.name
            concerned = clusters_concerned(system, name, self.survey.environments[name], clusters)
            deployed = [cluster for cluster in clusters if not cluster.is_for_development]
            for cluster in concerned or deployed or clusters:
                by_cluster[cluster].append(omission)
        return by_cluster

    def _deployed_files(self) -> list[TextFile]:
        """Return the files without the settings of tests, which no variable of a deployment reaches."""
        return [file for file in self._listing.files if "src/test/" not in file.name]

    def _unlisted_manifests(self, read: Collection[str]) -> Iterator[Omission]:
        """Yield the manifests that are judged although their kustomization does not deploy them."""
        for name in sorted(self.survey.unlisted.keys() & set(read)):
            file, what = self._files[name], f"{self.survey.unlisted[name]} does not list this file"
            digest = digest_of(what.rpartition("/")[2], *re.findall(r"\b(?:kind|name): *[\w.\"'-]+", file.text))
            cost = "it is judged, but may not be deployed"
            yield Omission(Omitted.FILE, file.place(), what, Weight.MINOR, "list or delete it", "", digest, cost)

    def _forms(self, system: str) -> Iterator[Omission]:
        signs = readers()[system].signs
        for form in (*self.survey.unread, *self.survey.superseded):
            if form.system == system and (form.is_certain or signs.is_named_in(self._files[form.names[0]].text)):
                is_deciding = form.is_certain and form not in self.survey.superseded
                yield self._form(form, Weight.DECIDING if is_deciding else Weight.MINOR)

    def _form(self, form: Unread, weight: Weight) -> Omission:
        files = [self._files[name] for name in dict.fromkeys((*form.names, *form.parts))]
        return form_omission(form, files, self._listing.source, weight)

    def _of_unknown_brokers(self, found: Found) -> Iterator[Omission]:
        """Yield the brokers that the lab does not know. One decides only if it may be the cluster itself: no file
        describes other servers for the topics and clients."""
        for broker in self.unknown_brokers:
            may_be_cluster = not found.unwrapped.has_servers and broker.serves_clients_of(found.system)
            yield broker.omission(Weight.DECIDING if may_be_cluster else Weight.MINOR)

    def _foreign(self, found: Found) -> Iterator[Omission]:
        """Yield the servers of the source that have no cluster of their system, whose audit would name them."""
        decider = self.survey.sole_decider
        weight = Weight.MINOR if decider and decider.is_same(found) else Weight.DECIDING
        for form in self.survey.unread:
            if form.is_certain and form.system != found.system and self._is_only_named(form.system):
                yield self._form(form, weight)

    def _is_only_named(self, system: str) -> bool:
        """Return whether a system is neither excluded by --system nor audited."""
        clusters = self.survey.clusters
        return not self._system and all(cluster.is_for_development for cluster in clusters if cluster.is_of(system))

    def _skipped_files(self, system: str) -> Iterator[Omission]:
        """Yield the native files that belong to no cluster, such as a topic in a folder of examples."""
        taken = {name for cluster in self.survey.clusters for name in cluster.all_names}
        what = f"a file of {system_title(system)} belongs to no cluster that is judged"
        for name in self.survey.native.get(system, ()):
            if name not in taken:
                file, step = self._files[name], "if it is deployed, move it beside the files of its servers"
                yield Omission(Omitted.FILE, file.place(), what, Weight.DECIDING, step, digest=digest_of(file.text))

    def _empty_files(self, read: Collection[str]) -> Iterator[Omission]:
        """Yield the empty files beside those of a cluster, as a command that failed leaves them."""
        folders = {posixpath.dirname(name) for name in read}
        for name, file in self._files.items():
            is_empty = not file.text and name.endswith(_OF_SETTINGS)
            if is_empty and name not in read and posixpath.dirname(name) in folders:
                what, step = "the file is empty", "fill or delete it"
                yield Omission(Omitted.FILE, file.place(), what, Weight.MINOR, step, digest=digest_of())

    def _weighted(self, omission: Omission, found: Found) -> Omission:
        """Return an omission that counts as one of development if its file does, and the cluster does not."""
        name = omission.place.name
        is_skipped = is_for_development(found.system, name, self.survey.environments[name], found)
        return replace(omission, weight=Weight.DEVELOPMENT) if is_skipped else omission

    def _development_clusters(self, found: Found) -> Iterator[Omission]:
        if found.is_for_development:
            return
        skipped = [
            cluster
            for cluster in self.survey.clusters
            if cluster.is_for_development and (cluster.is_of(found.system) or self._is_only_named(cluster.system))
        ]
        for cluster in skipped:
            files = [self._files[name] for name in cluster.names if name in self._files]
            what = f"a cluster of {system_title(cluster.system)} for tests or development is skipped"
            step, command = "audit it by itself", self._offer.command(cluster)
            kind, weight = Omitted.TOPIC_OR_CLUSTER, Weight.DEVELOPMENT
            if files:
                yield Omission(kind, files[0].place(), what, weight, step, command, files_digest(files))

    @cached_property
    def _offer(self) -> Offer:
        return Offer(self.survey, self._listing.source, "lab audit")
