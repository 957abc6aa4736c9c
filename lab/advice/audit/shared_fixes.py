"""Checks whether a server-wide setting that the audit advises for one topic would harm the cluster's other topics."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from checkers.text.formatting import listed, many
from lab.advice.audit.result import JudgedTopic
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Finding, Fix
from lab.errors import PlanError
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.text_files import places_text

_Settings = tuple[tuple[str, str], ...]


def new_failures(before: Iterable[Finding], after: Iterable[Finding]) -> Iterator[tuple[Finding, list[str]]]:
    """Yield each finding that fails an audit only ``after`` a change, with the topics for which it is new."""
    failed_before = {
        (finding.kind, topic) for finding in _failing_findings(before) for topic in finding.topics or ("",)
    }
    for finding in _failing_findings(after):
        if harmed := [topic for topic in finding.topics or ("",) if (finding.kind, topic) not in failed_before]:
            yield finding, harmed


def _failing_findings(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings that keep an audit from passing: the errors, and what is undecided."""
    return [finding for finding in findings if finding.is_error or finding.is_undecided]


@dataclass(slots=True)
class _TopicClass:
    """Topics that have the same promises and the same deciding values. The first stands for all."""

    judged: JudgedTopic
    names: list[str]


class FixCheck:
    """Checks whether a fix that changes the servers' settings would harm other topics, and rewords it if so."""

    def __init__(self, judge: Callable[[Subject], JudgedTopic], noun: str) -> None:
        """Begin without topics. ``judge`` judges a topic with changed settings, and ``noun`` is the system's word for
        one."""
        self._judge = judge
        self._noun = noun
        self._classes: dict[Hashable, _TopicClass] = {}
        self._class_keys: dict[str, Hashable] = {}  # by the name of a topic
        self._harms: dict[_Settings, dict[Hashable, str]] = {}
        self._changes: dict[tuple[Hashable, str], tuple[str, str]] = {}

    def add(self, names: Sequence[str], judged: JudgedTopic) -> None:
        """Register the topics ``names``, which have equal settings; ``judged`` is the result for the first. Topics with
        the same replicas, safety settings and rank are put into one class, so that a fix is tried only once for all of
        them."""
        subject = judged.subject
        key = (subject.claims.replicas, *map(subject.shown, subject.claims.outlook.rests_on), judged.rank)
        self._classes.setdefault(key, _TopicClass(judged, [])).names.extend(names)
        self._class_keys |= dict.fromkeys(names, key)

    def check_fix(self, finding: Finding) -> Finding:
        """Return the finding, with its fix reworded if that changes a server setting which would harm other topics. The
        new fix changes only the finding's own topics, or else names the harm.

        All topics of the finding must have been registered by one call of `add`.
        """
        if len(self._class_keys) < 2 or not finding.fixes or not finding.topics:
            return finding
        key = (self._class_keys[finding.topics[0]], finding.change)
        if key not in self._changes:
            self._changes[key] = self._reword_fix(finding, class_key=key[0])
        change, caution = self._changes[key]
        return replace(finding, change=f"{change}; {caution}" if caution else change, caution=caution)

    def _reword_fix(self, finding: Finding, class_key: Hashable) -> tuple[str, str]:
        """Return a fix for a finding that considers the other topics, and a caution, which may be empty. ``class_key``
        identifies the class of the finding's own topics.

        If the fix's server settings would harm other topics, the text has the equivalent topic settings instead, and
        the caution says why. If there are no such settings, the text keeps the fix and names the harm.
        """
        subject = self._classes[class_key].judged.subject
        server_fixes = [fix for fix in finding.fixes if _setting_scope(subject, fix.setting) is Scope.SERVER]
        if not server_fixes:
            return finding.change, ""
        harms = {key: harm for key, harm in self._harms_by_class(server_fixes).items() if key != class_key}
        if not harms:
            return finding.change, ""
        names = [name for key in harms for name in self._classes[key].names]
        harmed = f"{many(len(names), self._noun)} ({places_text(names, 1)})"
        harm = f"{harmed} would then {listed([*dict.fromkeys(harms.values())], 'or')}"
        if topic_fix := _topic_level_fix(finding.fixes, subject):
            return topic_fix, f"do not set it on the servers, since {harm}"
        return f"{finding.change}; but {harm}, so change those first", ""

    def _harms_by_class(self, fixes: Iterable[Fix]) -> Mapping[Hashable, str]:
        """Return, for each class of similar topics that these fixes would harm, a clause such as "fail with
        fragile-quorum". The answer is cached."""
        settings = tuple((fix.setting, fix.value) for fix in fixes)
        if settings not in self._harms:
            harms = {
                key: self._describe_harm(topic_class.judged, dict(settings))
                for key, topic_class in self._classes.items()
            }
            self._harms[settings] = {key: harm for key, harm in harms.items() if harm}
        return self._harms[settings]

    def _describe_harm(self, judged: JudgedTopic, settings: Mapping[str, str]) -> str:
        """Judge a topic with changed ``settings``, and return their harm as a clause such as "fail with
        fragile-quorum"; empty if they do none."""
        try:
            after = self._judge(judged.subject.changed(settings))
        except PlanError:
            return "stop working"
        before = self._judge(judged.subject)  # `judged` has the findings of several clients, and milder ones
        kinds = [*dict.fromkeys(finding.kind for finding, _ in new_failures(before.findings, after.findings))]
        return f"fail with {listed(kinds)}" if kinds else ""


def _topic_level_fix(fixes: Sequence[Fix], subject: Subject) -> str:
    """Return the fixes as text, with each setting of the servers replaced by the topic's setting that overrides it.
    Empty if one has no such counterpart."""
    topic_settings = {setting.overrides: setting.name for setting in subject.values.declared if setting.overrides}
    settings = {topic_settings.get(subject.name_of(fix.setting), fix.setting): fix.value for fix in fixes}
    if any(_setting_scope(subject, setting) is Scope.SERVER for setting in settings):
        return ""
    return listed([*map(str, subject.fixes(settings))])


def _setting_scope(subject: Subject, setting: str) -> Scope:
    """Return whether a setting, in any spelling, belongs to servers, topics or clients."""
    return subject.values.declared.scope_of(subject.name_of(setting))
