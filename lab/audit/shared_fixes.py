"""Tries the fixes that change a setting of the servers on all topics, since such a setting reaches them all."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from checkers.text.formatting import listed, many
from lab.audit.result import Judged
from lab.errors import PlanError
from lab.events.user_topic import Subject
from lab.findings.finding import Finding, Fix
from lab.settings.declared import Scope
from lab.settings.formats.text_files import places_text

_Settings = tuple[tuple[str, str], ...]


def new_failures(before: Iterable[Finding], after: Iterable[Finding]) -> Iterator[tuple[Finding, list[str]]]:
    """Yield each finding that fails an audit only ``after`` a change, with the topics for which it is new."""
    known = {(finding.kind, topic) for finding in _failing(before) for topic in finding.topics or ("",)}
    for finding in _failing(after):
        if harmed := [topic for topic in finding.topics or ("",) if (finding.kind, topic) not in known]:
            yield finding, harmed


def _failing(findings: Iterable[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.is_error or finding.is_undecided]


@dataclass(slots=True)
class _Kind:
    """Topics that have the same promises and the same deciding values. The first stands for all."""

    judged: Judged
    names: list[str]


class FixCheck:
    """Collects the judged topics of a cluster, and then words each fix so that it harms none of them unannounced."""

    def __init__(self, judge: Callable[[Subject], Judged], noun: str) -> None:
        self._judge, self._noun = judge, noun
        self._kinds: dict[Hashable, _Kind] = {}
        self._kind_of: dict[str, Hashable] = {}
        self._harms: dict[_Settings, dict[Hashable, str]] = {}
        self._changes: dict[tuple[Hashable, str], tuple[str, str]] = {}

    def add(self, names: Sequence[str], judged: Judged) -> None:
        """Take note of topics with equal settings."""
        subject = judged.subject
        key = (subject.claims.replicas, *map(subject.shown, subject.claims.outlook.rests_on), judged.rank)
        self._kinds.setdefault(key, _Kind(judged, [])).names.extend(names)
        self._kind_of |= dict.fromkeys(names, key)

    def checked(self, finding: Finding) -> Finding:
        """Return a finding of topics that were added together. A fix that harms others is given for its own topics, or
        else names the harm."""
        if len(self._kind_of) < 2 or not finding.fixes or not finding.topics:
            return finding
        key = (self._kind_of[finding.topics[0]], finding.change)
        if key not in self._changes:
            self._changes[key] = self._change(finding, own=key[0])
        change, caution = self._changes[key]
        return replace(finding, change=f"{change}; {caution}" if caution else change, caution=caution)

    def _change(self, finding: Finding, own: Hashable) -> tuple[str, str]:
        """Return the fix, and the caution if it is given for single topics."""
        subject = self._kinds[own].judged.subject
        shared = [fix for fix in finding.fixes if _scope_of(subject, fix.setting) is Scope.SERVER]
        if not shared:
            return finding.change, ""
        harms = {key: harm for key, harm in self._harms_of(shared).items() if key != own}
        if not harms:
            return finding.change, ""
        names = [name for key in harms for name in self._kinds[key].names]
        harmed = f"{many(len(names), self._noun)} ({places_text(names, 1)})"
        harm = f"{harmed} would then {listed([*dict.fromkeys(harms.values())], 'or')}"
        if for_topics := _for_topics(finding.fixes, subject):
            return for_topics, f"do not set it on the servers, since {harm}"
        return f"{finding.change}; but {harm}, so change those first", ""

    def _harms_of(self, fixes: Iterable[Fix]) -> Mapping[Hashable, str]:
        """Return what these settings do to each kind of topic that they harm."""
        settings = tuple((fix.setting, fix.value) for fix in fixes)
        if settings not in self._harms:
            harms = {key: self._harm(kind.judged, dict(settings)) for key, kind in self._kinds.items()}
            self._harms[settings] = {key: harm for key, harm in harms.items() if harm}
        return self._harms[settings]

    def _harm(self, judged: Judged, settings: Mapping[str, str]) -> str:
        try:
            after = self._judge(judged.subject.changed(settings))
        except PlanError:
            return "stop working"
        before = self._judge(judged.subject)  # `judged` has the findings of several clients, and milder ones
        kinds = [*dict.fromkeys(finding.kind for finding, _ in new_failures(before.findings, after.findings))]
        return f"fail with {listed(kinds)}" if kinds else ""


def _for_topics(fixes: Sequence[Fix], subject: Subject) -> str:
    """Return the fixes with the settings of a topic in place of the servers'; nothing if topics lack one."""
    of_topics = {setting.overrides: setting.name for setting in subject.values.declared if setting.overrides}
    settings = {of_topics.get(subject.name_of(fix.setting), fix.setting): fix.value for fix in fixes}
    if any(_scope_of(subject, setting) is Scope.SERVER for setting in settings):
        return ""
    return listed([*map(str, subject.fixes(settings))])


def _scope_of(subject: Subject, setting: str) -> Scope:
    return subject.values.declared.scope_of(subject.name_of(setting))
