"""Whether a cluster promises less than its baseline, and which lines are the cause."""

import contextlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.audit.accepting import with_accepted
from lab.audit.measures import SENDS_SURVIVE
from lab.audit.result import Audit, Judged, merged
from lab.errors import PlanError
from lab.events.subject import Subject
from lab.findings.finding import Counted, Finding, Severity
from lab.findings.omission import Omitted
from lab.findings.rule import Match, Rule
from lab.systems.inventory import Location, TopicId

TOPICS_WITH_LINES: Final = 10
"""Of topics that have changed alike, so many are read again for their own lines."""
NOT_AUDITED: Final = Omitted.TOPIC_OR_CLUSTER.value
PROMISES_LESS: Final = Rule[None](id="promises-less", finds="a change that promises less", severity=Severity.LOSS)
RULES: Final = (PROMISES_LESS,)


def regressions(new: Audit, old: Audit, accepted: Collection[str] = ()) -> tuple[Finding, ...]:
    """Return a finding for each change by which ``new`` promises less. A topic that the baseline lacks counts if it has
    an error that some topic of the baseline was free of.

    An accepted id excuses a new finding. It never excuses that a loss which was accepted gets larger."""
    found = [*_new_findings(new, old), *_further_temporary_stores(new, old)]
    before = {topic: group for group in old.groups for topic in group.topics}
    by_name = {topic.name: topic for topic in reversed(before)}  # the worst consumer of each
    for group in new.groups if old.groups else ():
        pairs: dict[int, list[tuple[TopicId | None, TopicId | None]]] = {}
        added = []
        for topic in group.topics:
            if former := (topic if topic in before else by_name.get(topic.name)):
                pairs.setdefault(id(before[former]), []).append((topic, former))
            else:
                added.append(topic)
        for alike in pairs.values():
            assert alike[0][1] is not None
            if _lesser(group.judged, before[alike[0][1]].judged):
                found += _changes(new, old, alike)
        if not group.topics or (added and not _has_common_topic(new, by_name)):  # all are renamed, or none is described
            former = next(iter(old.groups[0].topics), None)
            found += _changes(new, old, [(topic, former) for topic in added] or [(None, former)])
        elif added:
            found += _errors_of_added(new, old, added)
    return tuple(with_accepted(merged(found), accepted))


def _has_common_topic(new: Audit, names: Collection[str]) -> bool:
    return any(topic.name in names for group in new.groups for topic in group.topics)


def _new_findings(new: Audit, old: Audit) -> Iterator[Finding]:
    """Yield the findings that no measure covers, and that the baseline has in fewer places."""
    has_measures = bool(new.groups and old.groups)
    had_replicas = not old.groups or any(group.judged.subject.claims.replicas > 1 for group in old.groups)
    known = {_identity(one) for one in old.findings}
    unjudged = {topic for one in old.findings if one.kind == NOT_AUDITED for topic in one.topics}
    emptied = _no_longer_durable(new, old) if has_measures else set()
    for finding in new.findings:
        kind = finding.replaces or finding.kind
        counts = {
            Counted.IF_VERSION_CHANGED: new.version != old.version and finding.severity is not Severity.FACT,
            Counted.IF_NEW_WITH_REPLICAS: had_replicas and finding.severity <= Severity.OUTAGE,
            Counted.BY_MEASURE: not has_measures,
            Counted.AS_OMISSION: finding.is_undecided,
            Counted.IF_NEW: True,
            Counted.NEVER: False,
        }[finding.counted]
        is_new = {*finding.topics} - unjudged if kind == NOT_AUDITED else _identity(finding) not in known
        if (counts and is_new) or (kind == "ephemeral-store" and finding.where in emptied):
            yield replace(finding, is_error=True)


def _further_temporary_stores(new: Audit, old: Audit) -> list[Finding]:
    """Return those that join the ones of the baseline. They are counted, since a file or a folder may be renamed."""
    now, before = (
        [one for group in audit.groups[:1] for one in group.judged.findings if one.kind == "temporary-store"]
        for audit in (new, old)
    )
    if not 0 < len(before) < len(now):
        return []
    known = {(one.problem, one.where.partition(":")[0]) for one in before}
    added = [one for one in now if (one.problem, one.where.partition(":")[0]) not in known]
    return [replace(one, is_error=True) for one in added or now]


def _identity(finding: Finding) -> tuple[str, Severity, str]:
    """Return what a finding shares with the same one of the baseline. Each setting that is left out counts alone."""
    detail = finding.problem if finding.kind == "left-out" else ""
    return finding.replaces or finding.kind, finding.severity, detail


def _no_longer_durable(new: Audit, old: Audit) -> set[str]:
    """Return the places of the ephemeral stores whose nodes have durable ones in the baseline."""
    now, before = (audit.groups[0].judged.subject.configuration.deployment.nodes for audit in (new, old))
    durable = {nodes.name for nodes in before if nodes.storage and nodes.storage.value.outlives_pod}
    stores = (nodes.storage for nodes in now if nodes.name in durable)
    return {str(store.place) for store in stores if store and not store.value.outlives_pod}


def _errors_of_added(new: Audit, old: Audit, added: Sequence[TopicId]) -> Iterator[Finding]:
    """Yield the errors of new topics, except those that every topic of the baseline has."""
    everywhere = set.intersection(*({one.kind for one in each.judged.findings if one.is_error} for each in old.groups))
    assert new.judge_topic is not None
    for finding in new.judge_topic(added[0]).findings:
        if finding.is_error and finding.kind not in everywhere:
            yield replace(finding, topics=tuple(map(str, added)))


def _lesser(new: Judged, old: Judged) -> list[str]:
    """Return the titles of the measures in which ``new`` promises less, without the price of an improvement."""
    common = [title for title in new.measures if title in old.measures]
    lesser = [title for title in common if new.measures[title].value < old.measures[title].value]
    claims, former = new.subject.claims, old.subject.claims
    events = {forecast.event for forecast in new.forecasts}
    loses_less = any(new.measures[title].value > old.measures[title].value for title in events.intersection(common))
    price: set[str] = set()
    if loses_less and claims.replicas == 2:  # a pair can only wait for both
        price.add(SENDS_SURVIVE)
    if claims.replicas > former.replicas == 1:  # failovers, and the defaults of a cluster, come with the replicas
        price |= events | {one.kind for one in claims.outlook.hazards if new.subject.given_value(one.setting) is None}
    elif claims.replicas == 1 and loses_less:
        price |= {one.kind for one in claims.outlook.hazards if new.subject.given_value(one.setting) is None}
    return [title for title in lesser if title not in price]


def _changes(new: Audit, old: Audit, pairs: Sequence[tuple[TopicId | None, TopicId | None]]) -> Iterator[Finding]:
    """Yield what has made these topics promise less than their former selves."""
    assert new.judge_topic is not None
    assert old.judge_topic is not None
    for number, (topic, former) in enumerate(pairs[:TOPICS_WITH_LINES]):
        now, before = new.judge_topic(topic), old.judge_topic(former)
        if not (lesser := _lesser(now, before)):
            return
        others = [] if number else [other for other, _ in pairs[TOPICS_WITH_LINES:]]
        topics = tuple(str(one) for one in (topic, *others) if one is not None)
        causes = _causes(new, old, now, before, lesser)
        for setting, titles in causes.items():
            yield replace(_of_setting(setting, now, before, titles), topics=topics)
        if rest := [title for title in lesser if not any(title in titles for titles in causes.values())]:
            yield replace(_of_nodes(now, before, rest), topics=topics)


def _causes(new: Audit, old: Audit, now: Judged, before: Judged, lesser: Sequence[str]) -> dict[str, list[str]]:
    """Return each changed setting that alone lowers some of these measures, or whose return alone raises them."""
    assert new.judge is not None
    assert old.judge is not None
    causes = {}
    for name in _differing(now.subject, before.subject) if new.system == old.system else ():
        titles = set()
        with contextlib.suppress(PlanError):
            titles |= {*_lesser(now, new.judge(_with_setting_of(before.subject, now.subject, name)))}
        with contextlib.suppress(PlanError):
            titles |= {*_lesser(old.judge(_with_setting_of(now.subject, before.subject, name)), before)}
        if own := [title for title in lesser if title in titles]:
            causes[name] = own
    return causes


def _differing(new: Subject, old: Subject) -> list[str]:
    """Return the names of the settings that the user has added, removed or changed."""
    now, before = (
        {(subject.name_of(one.key), one.role, one.text) for one in subject.values.assignments if one.is_given}
        for subject in (new, old)
    )
    return sorted({name for name, _, _ in now ^ before})


def _with_setting_of(giver: Subject, taker: Subject, name: str) -> Subject:
    return taker.with_values([one for one in giver.assignments if giver.name_of(one.key) == name], without=[name])


def _of_setting(name: str, now: Judged, before: Judged, titles: Sequence[str]) -> Finding:
    new, old = now.subject, before.subject
    where, location = new.place_of(name)
    value, former = new.values.value(name), old.values.value(name)
    was_given = former is not None and former.is_given and old.name_of(former.key) == name
    if value is not None and value.is_given and new.name_of(value.key) == name:
        problem, where = f"{new.shown_value(value)} replaces {old.shown(name)}", str(value.origin)
    else:
        lacking = new.configuration.inventory.name_of(location.file) if location else ""
        had = [(old.configuration.inventory.name_of(one.file), one.line) for one in old.locations(name) if one.line]
        file, line = next((one for one in had if one[0] == lacking), had[0] if had else (old.where(name), 0))
        problem, where = f"{old.shown(name)} is removed", f"{file}{f':{line}' if line else ''} in the baseline"
        path = new.configuration.inventory.paths.get(file)
        location = Location(path, None, name) if path else location
    fixes = new.fixes({former.key: former.text}) if former is not None and was_given else ()
    change = f"restore {old.shown(name)}" if was_given else "remove the line"
    return replace(_regression(problem, where, change, now, before, titles), location=location, fixes=fixes)


def _of_nodes(now: Judged, before: Judged, titles: Sequence[str]) -> Finding:
    """No single setting is the cause, so it is the version, or the number or the places of the nodes."""
    kinds = {now.measures[title].kind for title in titles}
    kinds |= {kind for forecast in now.forecasts if forecast.event in titles for kind in forecast.findings}
    known = {one.problem for one in before.findings}
    if cause := next((one for one in now.findings if one.kind in kinds and one.problem not in known), None):
        found = _regression(cause.problem, cause.where, cause.change, now, before, titles)
        return replace(found, location=cause.location)
    where, location = now.subject.place_of("")
    problem = "the nodes or the version have changed"
    zones = {one.place.name for one in now.subject.configuration.inventory.zones}
    if gone := [one for one in before.subject.configuration.inventory.zones if one.place.name not in zones]:
        problem, where = f"{gone[0].key} is removed", f"{gone[0].place} in the baseline"
    return replace(_regression(problem, where, "undo the change", now, before, titles), location=location)


def _regression(problem: str, where: str, change: str, now: Judged, before: Judged, titles: Sequence[str]) -> Finding:
    alike: dict[tuple[str, str], list[str]] = {}
    for title in titles:
        alike.setdefault((now.measures[title].text, before.measures[title].text), []).append(title)
    cost = "; ".join(f"{', '.join(same)}: {text} (was {former})" for (text, former), same in alike.items())
    is_outage = all(now.measures[title].kind.startswith(("fragile-", "manual-")) for title in titles)
    severity = Severity.OUTAGE if is_outage else Severity.LOSS
    return PROMISES_LESS.finding(Match(problem, where, severity=severity, cost=cost, change=change))
