"""The result of reading a user's files: the cluster to audit or test, with what the lab had to assume or change."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from lab.advice.config_parsing.inventory import Guess, Inventory
from lab.advice.config_parsing.inventory import Location as Location
from lab.advice.config_parsing.unwrapping import Form
from lab.plan.settings.assignments import Layer, Origins
from lab.plan.settings.declared import Scope, TopicKind
from lab.plan.settings.deployment import Deployment
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import ShownSetting, shadowed_sentences, shown_settings


@dataclass(frozen=True, slots=True)
class Named:
    """The source and the options with which a user has named a cluster."""

    source: Path | None = None
    system: str | None = None
    version: str | None = None
    settings: Sequence[str] = ()
    topic: str | None = None
    cluster: str | None = None
    replicas: int | None = None
    mode: str | None = None
    guesses: Mapping[Guess, str] = field(default_factory=dict)  # they replace those of the reader
    program: str = ""  # begins the commands that refusals suggest, if not `lab assess` or `lab audit`


@dataclass(frozen=True, slots=True)
class Configuration:
    """One cluster to assess. The texts are sentences for its owner, and contain no password."""

    name: str  # of the folder or file, or of the system
    tables: Mapping[str, Any]
    """The tables of a plan without faults: cluster, load, and the settings of servers, topic and clients."""
    assumed: Sequence[str] = ()
    """What the files do not say: the version, the number of nodes, the topic, how clients confirm and commit."""
    replaced: Sequence[str] = ()
    """The keys whose values give way to the lab's, such as addresses, paths and passwords."""
    left_out: Sequence[str] = ()
    """The keys that are not applied, each with the reason."""
    origins: Mapping[str, Sequence[Location]] = field(default_factory=dict)
    """By the name under which --set takes a setting, and under which advice names it: its places in the files."""
    missing: str = ""
    """What this machine lacks to run the cluster of a user's files, such as its server."""
    conditions: Sequence[str] = ()
    """What decides whether the verdict holds for the user, such as a doubtful assumption. It is in the first lines."""
    value_origins: Origins = field(default_factory=dict)
    """Where each value in the tables of settings comes from."""
    settings: Sequence[ShownSetting] = ()
    """The values in force with their origins. Those of a compose file are known only after its first start."""
    without_effect: Sequence[str] = ()
    """The user's values that others override, each with the reason."""
    files: Sequence[str] = ()
    """The files that were read, by their paths below the source."""
    form: Form | None = None  # None for a plan, options, and a compose file whose containers run
    scaled_from: int | None = None  # how many nodes hold the user's messages, if the lab builds fewer
    deployment: Deployment = field(default_factory=Deployment)
    """What manifests, compose files and dumps tell beside the settings, at the size that the owner runs."""
    zones: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """By role: the zones of --zones, which its nodes take in turn."""
    inventory: Inventory = field(default_factory=Inventory, compare=False, repr=False)
    """What the audit needs beyond the cluster that the lab builds."""
    named: Named = field(default=Named(), compare=False, repr=False)
    """How to read it again, as a patch does to verify itself."""
    topic_kind: TopicKind | None = None  # if the system has several

    @property
    def deciding_settings(self) -> list[ShownSetting]:
        """The settings on which durability, failover or consumption depends."""
        return [setting for setting in self.settings if setting.is_deciding]

    @property
    def topic_lines(self) -> list[str]:
        """The sentence about the kind of topic with which each result begins, if the system has several."""
        return [self.topic_kind.summary] if self.topic_kind else []

    def with_settings(self, settings: Resolved) -> Configuration:
        """Return the configuration with what results say about these values."""
        shown = tuple(replace(one, is_assumed=self._is_assumed(one, settings)) for one in shown_settings(settings))
        kind = settings.declared.topic_kind(settings) if settings.declared.topic_kind else None
        return replace(self, settings=shown, without_effect=shadowed_sentences(settings), topic_kind=kind)

    def _is_assumed(self, setting: ShownSetting, settings: Resolved) -> bool:
        if self.form is None or setting.origin.layer > Layer.FILE:
            return False
        if setting.origin.layer < Layer.FILE or not setting.origin.line:
            return True
        has_scripts = any(nodes.start_scripts for nodes in self.deployment.nodes)
        return has_scripts and settings.declared.scope_of(setting.name) is Scope.SERVER

    def to_json(self) -> dict[str, Any]:
        """Return what a result and a dry run both say about the user's files, as plain JSON values."""
        return {
            "files": list(self.files),
            "form": None if self.form is None else self.form.name.lower(),
            "deployment": self.deployment.to_json(),
            "topic_kind": self.topic_kind.noun if self.topic_kind else None,
            "scaled_from": self.scaled_from,
            "conditions": list(self.conditions),
            "settings": [setting.to_json() for setting in self.settings],
            "without_effect": list(self.without_effect),
            "assumed": list(self.assumed),
            "replaced": list(self.replaced),
            "left_out": list(self.left_out),
        }
