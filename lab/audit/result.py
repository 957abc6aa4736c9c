"""The result of an audit: groups of topics with their forecasts, and the findings."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from lab.audit.measures import Measures
from lab.errors import ExitCode
from lab.events.exposures import Exposure
from lab.events.known_defects import defects_json
from lab.events.user_topic import Subject
from lab.findings.finding import Extent, Finding, Severity, topics_json
from lab.findings.forecast import Forecast
from lab.findings.omission import Omission
from lab.settings.declared import Scope
from lab.settings.formats.text_files import places_text
from lab.settings.grouping import grouped
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.config_parsing.inventory import Client, Guess, TopicId


@dataclass(frozen=True, eq=False)
class Judged:
    """What the audit says about one subject."""

    subject: Subject
    forecasts: tuple[Forecast, ...]
    findings: tuple[Finding, ...]
    measures: Measures
    omissions: tuple[Omission, ...] = ()  # the settings of this topic that were not judged
    is_declared_in_code: bool = False  # it has a setting with which an application declares a topic

    @property
    def rank(self) -> tuple[int, ...]:
        """The sort key; the worst has the smallest."""
        single = [forecast for forecast in self.forecasts if forecast.is_single_failure]
        return (
            -max((forecast.loss for forecast in single), default=0),
            -sum(forecast.loss + forecast.service for forecast in single),
            -sum(forecast.loss for forecast in self.forecasts),
            *(
                -sum(one.severity is severity for one in self.findings)
                for severity in Severity
                if severity < Severity.FACT
            ),
        )


@dataclass(frozen=True, slots=True)
class Group:
    """Topics for which the same is promised. Without a topic, it stands for one with the defaults."""

    topics: tuple[TopicId, ...]
    judged: Judged  # the first of them

    @property
    def names(self) -> str:
        """Its first topics, and how many more there are."""
        return places_text(map(str, self.topics), 3)

    @property
    def settings(self) -> list[str]:
        """The values that decide, each as KEY=VALUE."""
        subject = self.judged.subject
        outlook = subject.claims.outlook
        further = (*outlook.consumers_rest_on, *(one.setting for one in outlook.hazards))
        given = [key for key in further if subject.given_value(key) is not None]
        keys = [key for key in (*outlook.rests_on, *given) if subject.values.get(key)]
        if subject.configuration.inventory.has_only_clients:  # the values of its servers are made up
            keys = [key for key in keys if subject.values.declared.scope_of(key) is Scope.CLIENT]
        return [*dict.fromkeys(map(subject.shown, keys))]

    def to_json(self) -> dict[str, Any]:
        """Return the group as plain JSON values."""
        return {
            "topics": topics_json(map(str, self.topics)),
            "settings": self.settings,
            "forecast": [forecast.to_json() for forecast in self.judged.forecasts],
            "findings": [*dict.fromkeys(finding.kind for finding in self.judged.findings)],
        }


@dataclass(frozen=True, slots=True)
class Audit:
    """All that is said about one cluster. Groups and findings begin with the worst."""

    findings: tuple[Finding, ...]
    groups: tuple[Group, ...] = ()
    overview: tuple[str, ...] = ()  # lines that say which cluster was understood
    system: str = ""
    version: str = ""
    noun: str = "topic"
    files: Sequence[str] = ()
    conditions: Sequence[str] = ()  # sentences about what was assumed
    notes: tuple[str, ...] = ()
    omissions: tuple[Omission, ...] = ()  # what was not judged; each is also among the findings
    cluster_omissions: tuple[Omission, ...] = ()  # those that no single topic has
    nodes: object = None  # as in `Inventory`
    title: str = ""  # among the clusters of its source
    command: str = ""  # audits this cluster alone
    decides: bool = True  # its exit code counts for its source
    judge: Callable[[Subject], Judged] | None = None  # another subject of this cluster; it raises PlanError
    judge_topic: Callable[[TopicId | None], Judged] | None = None  # with the lines of that very topic
    judge_with: Callable[[TopicId | None, Sequence[Client]], Judged] | None = None  # likewise, with only these clients
    configuration: Configuration | None = None  # None if its settings were refused
    paths: Sequence[Path] = ()  # of its files
    known_defects: tuple[Exposure, ...] = ()  # of its release and topology, also those that lose nothing

    def group_of(self, topic: TopicId | None) -> Group | None:
        """Return the group of a topic, or without one that of the defaults; None if it was not judged."""
        return next((group for group in self.groups if topic in group.topics or not (topic or group.topics)), None)

    def is_assumed(self, topic: TopicId) -> bool:
        """Return whether a topic only stands for those that a policy matches."""
        return self.configuration is not None and self.configuration.inventory.is_assumed(topic)

    @property
    def exit_code(self) -> ExitCode:
        """1 with an error that is not accepted; else 3 if something that may decide was not judged."""
        counting = [finding for finding in self.findings if not finding.is_accepted]
        if any(finding.is_error for finding in counting):
            return ExitCode.INVALID
        return ExitCode.UNKNOWN if any(finding.is_undecided for finding in counting) else ExitCode.VALID

    @property
    def assumed_values(self) -> list[str]:
        """The settings that no file gives and on which a forecast rests, each as KEY=VALUE."""
        forecasts = (forecast for group in self.groups for forecast in group.judged.forecasts)
        return [*dict.fromkeys(value for forecast in forecasts for value in forecast.conditions)]

    @property
    def has_only_clients(self) -> bool:
        """Whether no file describes the cluster itself."""
        return self.configuration is not None and self.configuration.inventory.has_only_clients

    @property
    def guesses(self) -> Mapping[Guess, str]:
        """What the lab has chosen where neither a file nor an option states it."""
        return self.configuration.inventory.guesses if self.configuration else {}

    def to_json(self) -> dict[str, Any]:
        """Return the audit as plain JSON values."""
        guesses = {what.name.lower(): value for what, value in self.guesses.items()}
        topics = topics_json(str(topic) for group in self.groups for topic in group.topics)
        return {
            "findings": [finding.to_json() for finding in self.findings],
            "system": self.system or None,
            "version": self.version or None,
            "files": list(self.files),
            "conditions": list(self.conditions),
            "groups": [group.to_json() for group in self.groups],
            "judged": {"cluster": list(self.overview), "files": list(self.files), "topics": topics},
            "assumed": {"conditions": list(self.conditions), "values": self.assumed_values, "guesses": guesses},
            "not_judged": [omission.to_json() for omission in self.omissions],
            "known_defects": defects_json(self.known_defects),
        }


@dataclass(frozen=True, slots=True)
class Audits:
    """The audits of all clusters of one source. There is at least one that `decides`."""

    clusters: tuple[Audit, ...]

    @property
    def worst(self) -> Audit:
        """The cluster that gives the exit code: the first with an error, or else the first that was not all judged."""
        order = (ExitCode.INVALID, ExitCode.UNKNOWN, ExitCode.VALID)
        return min((audit for audit in self.clusters if audit.decides), key=lambda audit: order.index(audit.exit_code))

    def with_notes(self, notes: Iterable[str]) -> "Audits":
        """Return the audits with further notes in the `worst`, which is the one that is shown."""
        worst = self.worst
        noted = replace(worst, notes=(*worst.notes, *notes))
        return Audits(tuple(noted if audit is worst else audit for audit in self.clusters))

    @property
    def findings(self) -> list[Finding]:
        """The findings of all clusters. One that several share, such as a file that was not read, comes once."""
        return [*dict.fromkeys(finding for audit in self.clusters for finding in audit.findings)]

    def to_json(self) -> dict[str, Any]:
        """Return the `worst` audit as plain JSON values, with all of them under "clusters"."""
        clusters = []
        for audit in self.clusters:
            identity = {"title": audit.title, "command": audit.command or None, "decides": audit.decides}
            findings = [finding.to_json() for finding in audit.findings]
            cluster = {"system": audit.system, "version": audit.version or None, "files": list(audit.files)}
            clusters.append({**identity, **cluster, "exit_code": int(audit.exit_code), "findings": findings})
        return {**self.worst.to_json(), "clusters": clusters}


def merged(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the findings, the worst first, with one for those that differ only in their topics and places."""
    alike = grouped(findings, lambda one: (one.kind, one.severity, one.is_error, one.sentence, one.change))
    return tuple(sorted(map(_merged, alike.values()), key=lambda one: (one.severity, not one.is_error)))


def _merged(equal: Sequence[Finding]) -> Finding:
    if len(equal) == 1:
        return equal[0]
    fixes = [
        replace(same[0], places=tuple(dict.fromkeys(place for fix in same for place in fix.places)))
        for same in zip(*(one.fixes for one in equal), strict=False)
    ]
    topics = tuple(dict.fromkeys(topic for one in equal for topic in one.topics))
    affected = frozenset(name for one in equal for name in one.extent.affected)
    extent = Extent(affected, equal[0].extent.spared - affected)
    place = places_text(one.where for one in equal)
    places = tuple(dict.fromkeys(place for one in equal for place in one.places))
    return replace(equal[0], place=place, places=places, topics=topics, fixes=tuple(fixes), extent=extent)
