"""The result of `lab audit`: the predicted losses and outages per group of topics, the warnings, exit code and JSON."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path
from typing import Any

from checkers.text.escaping import printable
from lab.advice.audit.measures import Measures
from lab.advice.config_parsing.configuration import Configuration, Named
from lab.advice.config_parsing.inventory import Client, Guess, TopicId
from lab.advice.config_parsing.misread_lines import MisreadLine
from lab.advice.events.exposures import Exposure
from lab.advice.events.known_defects import defects_json
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import AffectedParts, Finding, Severity, topics_json
from lab.advice.findings.forecast import Forecast
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.advice.grouping import grouped
from lab.errors import ExitCode
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.text_files import places_text


@dataclass(frozen=True, eq=False, kw_only=True)
class JudgedTopic:
    """The forecasts, findings and guarantees of one topic with one set of clients."""

    subject: Subject
    forecasts: tuple[Forecast, ...]
    findings: tuple[Finding, ...]
    measures: Measures
    unjudged_items: tuple[UnjudgedItem, ...] = ()  # the settings of this topic that were not judged
    is_declared_in_code: bool = False  # it has a setting with which an application declares a topic

    @property
    def rank(self) -> tuple[int, ...]:
        """The sort key that puts the worst topic first: by the predicted loss that fails the audit, by the predicted
        harm of single failures, by the predicted loss in all events, and by the number of findings of each severity."""
        failing_loss = max((forecast.loss for forecast in self.forecasts if forecast.is_error), default=0)
        single = [forecast for forecast in self.forecasts if forecast.is_single_failure]
        worst_single_loss = max((forecast.loss for forecast in single), default=0)
        single_harm = sum(forecast.loss + forecast.service for forecast in single)
        total_loss = sum(forecast.loss for forecast in self.forecasts)
        severities = [finding.severity for finding in self.findings]
        counts = [severities.count(severity) for severity in Severity if severity < Severity.FACT]
        return tuple(-amount for amount in (failing_loss, worst_single_loss, single_harm, total_loss, *counts))


@dataclass(frozen=True, slots=True)
class Group:
    """Topics for which the same is promised. Without a topic, it stands for one with the defaults."""

    topics: tuple[TopicId, ...]
    judged: JudgedTopic  # the first of them

    @property
    def names(self) -> str:
        """The names of its first three topics, and how many more there are."""
        return places_text(map(str, self.topics), 3)

    @property
    def settings(self) -> list[str]:
        """The settings on which the group's predicted losses depend, each as KEY=VALUE. Settings of consumers, and
        limits such as retention, are listed only if the user has given them."""
        subject = self.judged.subject
        outlook = subject.claims.outlook
        further = (*outlook.consumers_rest_on, *(hazard.setting for hazard in outlook.hazards))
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
    _: KW_ONLY
    groups: tuple[Group, ...] = ()
    overview: tuple[str, ...] = ()  # lines that say which cluster was understood
    system: str = ""
    version: str = ""
    noun: str = "topic"
    files: Sequence[str] = ()
    conditions: Sequence[str] = ()  # sentences about what was assumed
    notes: tuple[str, ...] = ()
    unjudged_items: tuple[UnjudgedItem, ...] = ()  # what was not judged; each is also among the findings
    unjudged_of_cluster: tuple[UnjudgedItem, ...] = ()  # those that no single topic has
    nodes: object = None  # as in `Inventory`
    title: str = ""  # among the clusters of its source
    command: str = ""  # audits this cluster alone
    # These three are the methods of the cluster's `Judge`. They judge further topics or settings, and raise PlanError.
    judge: Callable[[Subject], JudgedTopic] | None = None
    judge_topic: Callable[[TopicId | None], JudgedTopic] | None = None
    judge_with_clients: Callable[[TopicId | None, Sequence[Client]], JudgedTopic] | None = None
    configuration: Configuration | None = None  # None if its settings were refused
    paths: Sequence[Path] = ()  # of its files
    named: Named = field(default_factory=Named)  # how to read its files again, if it has any
    misread_lines: Sequence[MisreadLine] = ()
    known_defects: tuple[Exposure, ...] = ()  # of its release and topology, also those that lose nothing

    def find_group(self, topic: TopicId | None) -> Group | None:
        """Return the group that has a topic, or for None the group of a topic with the defaults. None if that topic was
        not judged."""
        return next((group for group in self.groups if topic in group.topics or not (topic or group.topics)), None)

    def is_assumed(self, topic: TopicId) -> bool:
        """Return whether no file describes a topic, so that it only stands for the topics that a policy matches."""
        return self.configuration is not None and self.configuration.inventory.is_assumed(topic)

    @property
    def exit_code(self) -> ExitCode:
        """The exit code for this cluster: 1 with an error, else 3 if something that may decide a loss was not judged,
        else 0. Accepted findings do not count."""
        unaccepted = [finding for finding in self.findings if not finding.is_accepted]
        if any(finding.is_error for finding in unaccepted):
            return ExitCode.INVALID
        return ExitCode.UNKNOWN if any(finding.is_undecided for finding in unaccepted) else ExitCode.VALID

    @property
    def assumed_values(self) -> list[str]:
        """The settings that no file gives and on which a predicted loss depends, each as KEY=VALUE."""
        forecasts = (forecast for group in self.groups for forecast in group.judged.forecasts)
        return [*dict.fromkeys(value for forecast in forecasts for value in forecast.conditions)]

    @property
    def has_only_clients(self) -> bool:
        """Whether the cluster is known only from its applications, since no file describes its servers."""
        return self.configuration is not None and self.configuration.inventory.has_only_clients

    @property
    def guesses(self) -> Mapping[Guess, str]:
        """The values, such as the version or the number of nodes, that the lab has guessed because neither a file nor
        an option states them."""
        return self.configuration.inventory.guesses if self.configuration else {}

    @property
    def premises(self) -> list[str]:
        """Sentences about clients, operators and missing files, on which the forecasts of no loss depend."""
        return [*map(printable, self.configuration.inventory.premises)] if self.configuration else []

    @property
    def unread_files(self) -> Mapping[str, str]:
        """The files of the source that do not count for this cluster, each with the reason."""
        return self.configuration.inventory.unread_files if self.configuration else {}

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
            "assumed": {
                "conditions": [*self.conditions, *self.premises],
                "values": self.assumed_values,
                "guesses": guesses,
            },
            "not_judged": [unjudged_item.to_json() for unjudged_item in self.unjudged_items],
            "unread_files": [{"file": name, "why": str(why)} for name, why in self.unread_files.items()],
            "known_defects": defects_json(self.known_defects),
        }


@dataclass(frozen=True, slots=True)
class Audits:
    """The audits of all clusters of one source. There is at least one."""

    clusters: tuple[Audit, ...]

    @property
    def worst(self) -> Audit:
        """The cluster that gives the exit code: the first with an error, or else the first that was not all judged."""
        order = (ExitCode.INVALID, ExitCode.UNKNOWN, ExitCode.VALID)
        return min(self.clusters, key=lambda audit: order.index(audit.exit_code))

    def add_notes(self, notes: Iterable[str]) -> Audits:
        """Return a copy in which the `worst` audit, the one that is shown, has these further notes."""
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
            identity = {"title": audit.title, "command": audit.command or None}
            findings = [finding.to_json() for finding in audit.findings]
            cluster = {"system": audit.system, "version": audit.version or None, "files": list(audit.files)}
            clusters.append({**identity, **cluster, "exit_code": int(audit.exit_code), "findings": findings})
        return {**self.worst.to_json(), "clusters": clusters}


def merge_findings(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Merge the findings that differ only in their topics and places, and return them with the worst first. Misread
    lines come before all others."""
    groups = grouped(
        findings, lambda finding: (finding.kind, finding.severity, finding.is_error, finding.sentence, finding.change)
    )
    merged = map(_merge_equal_findings, groups.values())
    return tuple(sorted(merged, key=lambda finding: (not finding.comes_first, finding.severity, not finding.is_error)))


def _merge_equal_findings(findings: Sequence[Finding]) -> Finding:
    """Return one finding for several that say the same. It has the topics, places and affected nodes of all of them,
    and each of its fixes has the places of all."""
    first = findings[0]
    if len(findings) == 1:
        return first
    fixes = []
    for equal_fixes in zip(*(finding.fixes for finding in findings), strict=False):
        fix_places = dict.fromkeys(place for fix in equal_fixes for place in fix.places)
        fixes.append(replace(equal_fixes[0], places=tuple(fix_places)))
    affected = frozenset(name for finding in findings for name in finding.extent.affected)
    return replace(
        first,
        place=places_text(finding.where for finding in findings),
        places=tuple(dict.fromkeys(place for finding in findings for place in finding.places)),
        topics=tuple(dict.fromkeys(topic for finding in findings for topic in finding.topics)),
        fixes=tuple(fixes),
        extent=AffectedParts(affected, first.extent.spared - affected),
    )
