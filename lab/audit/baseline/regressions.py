"""Finds the changes by which one topic, with one of its clients, promises less than its former self."""

import contextlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.audit.baseline.node_values import changed_values
from lab.audit.baseline.rules import IN_BASELINE, PROMISES_LESS, changed_omission
from lab.audit.measures import SENDS_SURVIVE
from lab.audit.result import Audit, Judged
from lab.errors import PlanError
from lab.events.user_topic import Subject
from lab.findings.finding import Counted, Finding, Severity
from lab.findings.omission import Omission
from lab.findings.rule import Match
from lab.settings.assignments import Assignment
from lab.settings.grouping import grouped
from lab.systems.config_parsing.inventory import Location

_OF_NODES: Final = (Counted.IF_NEW, Counted.IF_NEW_WITH_REPLICAS, Counted.BY_MEASURE)


def differences(new: Audit, old: Audit, now: Judged, before: Judged) -> Iterator[Finding]:
    """Yield what counts of the differences between two versions of a topic, which belong to these audits."""
    if lesser := _lesser(now, before):
        lacks_nodes = now.subject.unbuilt.lacks_nodes
        causes = {} if lacks_nodes else _causes(new, old, now, before, lesser)  # the lab has lowered their values
        yield from (_of_setting(setting, now, before, titles) for setting, titles in causes.items())
        if rest := [title for title in lesser if not any(title in titles for titles in causes.values())]:
            yield _of_nodes(now, before, rest)
    for values in before.subject.unbuilt.disagreements if new.system == old.system else ():
        yield from _on_single_nodes(old, now, before, values)
    counting = {Counted.IF_NEW, *([Counted.IF_NEW_WITH_REPLICAS] if before.subject.claims.replicas > 1 else ())}
    yield from new_findings(now.findings, before.findings, counting)
    if before.subject.unbuilt.disagreements and not lesser:  # the measures are only those of the weakest nodes
        of_nodes = (finding for finding in now.findings if finding.replaces and finding.is_error)
        yield from new_findings(of_nodes, before.findings, {Counted.BY_MEASURE})
    yield from _no_longer_durable(now, before)
    yield from changed_omissions(now.omissions, before.omissions)


def new_findings(now: Iterable[Finding], before: Iterable[Finding], counting: set[Counted]) -> Iterator[Finding]:
    """Yield as errors the findings that are ``counting``, and that the baseline has in fewer places, and those that
    have spread to further nodes. Places are counted, since a file or a node may be renamed."""
    sides: dict[object, tuple[list[Finding], list[Finding]]] = defaultdict(lambda: ([], []))
    for side, findings in enumerate((now, before)):
        for finding in findings:
            is_of_version = finding.counted is Counted.IF_VERSION_CHANGED  # safer settings make the same defect graver
            sides[finding.replaces or finding.kind, None if is_of_version else finding.severity][side].append(finding)
    for found, known in sides.values():
        spreading = [finding for finding in found if _is_serious(finding) and _has_spread(finding, found, known)]
        found = [finding for finding in found if finding.counted in counting and _is_serious(finding)]
        if spreading:
            yield from (replace(finding, is_error=True) for finding in spreading)
        elif len(found) > len(known):
            places = {*map(_problem_and_file, known)}
            added = [finding for finding in found if _problem_and_file(finding) not in places]
            yield from (replace(finding, is_error=True) for finding in added or found)


def _problem_and_file(finding: Finding) -> tuple[str, str]:
    return finding.problem, finding.location.file.name if finding.location else ""


def _has_spread(finding: Finding, found: Sequence[Finding], known: Sequence[Finding]) -> bool:
    """Return whether a problem that the baseline has, too, now affects a group or broker that it spared there, or is an
    error in more places. ``found`` and ``known`` are the findings of its kind on both sides."""
    if finding.counted not in _OF_NODES or not any(former.extent.affected for former in known):
        return False
    now, before = ({name for each in side for name in each.extent.affected} for side in (found, known))
    added, spared = finding.extent.affected - before, {name for former in known for name in former.extent.spared}
    return bool(added & spared) or bool(added and finding.is_error and len(now) > len(before))


def changed_omissions(now: Sequence[Omission], before: Sequence[Omission]) -> Iterator[Finding]:
    """Yield a finding for each omission whose text only one side has. A changed one is named once."""
    digests_now, digests_before = ({(omission.kind, omission.digest) for omission in side} for side in (now, before))
    added = [omission for omission in now if (omission.kind, omission.digest) not in digests_before]
    yield from map(changed_omission, added)
    changed = {(omission.kind, omission.place.name) for omission in added}
    for omission in before:
        if (omission.kind, omission.digest) not in digests_now and (omission.kind, omission.place.name) not in changed:
            yield changed_omission(omission, is_gone=True)


def _is_serious(finding: Finding) -> bool:
    if finding.counted is Counted.IF_NEW_WITH_REPLICAS:
        return finding.severity <= Severity.OUTAGE
    return finding.severity is not Severity.FACT or finding.counted is not Counted.IF_VERSION_CHANGED


def _no_longer_durable(now: Judged, before: Judged) -> Iterator[Finding]:
    """Yield the findings at the stores of nodes that had durable ones, even if others have got durable ones instead."""
    nodes_now, nodes_before = (side.subject.configuration.deployment.nodes for side in (now, before))
    durable = {nodes.name for nodes in nodes_before if nodes.storage and nodes.storage.value.outlives_pod}
    stores = (nodes.storage for nodes in nodes_now if nodes.name in durable)
    emptied = {str(store.place) for store in stores if store and not store.value.outlives_pod}
    yield from (
        finding for finding in now.findings if finding.is_error and finding.harmed_by and finding.where in emptied
    )


def _on_single_nodes(old: Audit, now: Judged, before: Judged, values: Sequence[Assignment]) -> Iterator[Finding]:
    """Yield a finding for each node that has got a weaker value of a setting in which the baseline's nodes differ. The
    measures do not show that, since they are those of the weakest ``values``."""
    assert old.judge is not None
    for change in changed_values(now.subject, before.subject, values):
        with contextlib.suppress(PlanError):
            weaker, stronger = (old.judge(before.subject.with_values([value])) for value in (change.new, change.old))
            if titles := _lesser(weaker, stronger):
                shown, former = map(before.subject.shown_value, (change.new, change.old))
                place = change.place
                finding = _regression(
                    f"a further node has {shown}", str(place), f"restore {former}", weaker, stronger, titles
                )
                yield replace(finding, location=Location(place.path, place.line or None, change.key))


def _lesser(new: Judged, old: Judged) -> list[str]:
    """Return the titles of the measures in which ``new`` promises less, without the price of an improvement."""
    common = [title for title in new.measures if title in old.measures]
    lesser = [title for title in common if new.measures[title].value < old.measures[title].value]
    claims, former = new.subject.claims, old.subject.claims
    events = {forecast.event for forecast in new.forecasts}
    loses_less = any(new.measures[title].value > old.measures[title].value for title in events.intersection(common))
    of_defaults = {hazard.kind for hazard in claims.outlook.hazards if new.subject.given_value(hazard.setting) is None}
    price: set[str] = set()
    if loses_less and claims.replicas == 2:  # a pair can only wait for both
        price.add(SENDS_SURVIVE)
    if claims.replicas > former.replicas == 1:  # failovers, and the defaults of a cluster, come with the replicas
        price |= events | of_defaults
    elif claims.replicas == 1 and loses_less:
        price |= of_defaults
    return [title for title in lesser if title not in price]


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
        if caused := [title for title in lesser if title in titles]:
            causes[name] = caused
    return causes


def _differing(new: Subject, old: Subject) -> list[str]:
    """Return the names of the settings that the user has added, removed or changed."""
    now, before = (
        {(subject.name_of(value.key), value.role, value.text) for value in subject.values.assignments if value.is_given}
        for subject in (new, old)
    )
    return sorted({name for name, _, _ in now ^ before})


def _with_setting_of(giver: Subject, taker: Subject, name: str) -> Subject:
    return taker.with_values([value for value in giver.assignments if giver.name_of(value.key) == name], without=[name])


def _of_setting(name: str, now: Judged, before: Judged, titles: Sequence[str]) -> Finding:
    """Return the finding for a changed setting, at its line, or at its former one if it is removed."""
    new, old = now.subject, before.subject
    where, location = new.place_of(name)
    value, former = new.values.value(name), old.values.value(name)
    was_given = former is not None and former.is_given and old.name_of(former.key) == name
    if value is not None and value.is_given and new.name_of(value.key) == name:
        problem, where = f"{new.shown_value(value)} replaces {old.shown(name)}", str(value.origin)
    else:
        lacking = new.configuration.inventory.name_of(location.file) if location else ""
        had = [(old.configuration.inventory.name_of(at.file), at.line) for at in old.locations(name) if at.line]
        file, line = next((place for place in had if place[0] == lacking), had[0] if had else (old.where(name), 0))
        problem, where = f"{old.shown(name)} is removed", IN_BASELINE.format(f"{file}:{line}" if line else file)
        path = new.configuration.inventory.paths.get(file)
        location = Location(path, None, name) if path else location
    fixes = new.fixes({former.key: former.text}) if former is not None and was_given else ()
    change = f"restore {old.shown(name)}" if was_given else "remove the line"
    return replace(_regression(problem, where, change, now, before, titles), location=location, fixes=fixes)


def _of_nodes(now: Judged, before: Judged, titles: Sequence[str]) -> Finding:
    """Return the finding for measures that no single setting has lowered, but the version or the nodes."""
    kinds = {now.measures[title].kind for title in titles}
    kinds |= {kind for forecast in now.forecasts if forecast.event in titles for kind in forecast.findings}
    known = {finding.problem for finding in before.findings}
    causes = (finding for finding in now.findings if finding.ids & kinds and finding.problem not in known)
    if cause := next(causes, None):
        found = _regression(cause.problem, cause.where, cause.change, now, before, titles)
        return replace(found, location=cause.location, places=cause.places)
    where, location = now.subject.place_of("")
    problem = "the nodes or the version have changed"
    zones = {zone.place.name for zone in now.subject.configuration.inventory.zones}
    if gone := [zone for zone in before.subject.configuration.inventory.zones if zone.place.name not in zones]:
        problem, where = f"{gone[0].key} is removed", IN_BASELINE.format(gone[0].place)
    return replace(_regression(problem, where, "undo the change", now, before, titles), location=location)


def _regression(problem: str, where: str, change: str, now: Judged, before: Judged, titles: Sequence[str]) -> Finding:
    alike = grouped(titles, lambda title: (now.measures[title].text, before.measures[title].text))
    is_outage = all(now.measures[title].kind.startswith(("fragile-", "manual-", "disruption-")) for title in titles)
    severity = Severity.OUTAGE if is_outage else Severity.LOSS
    effects = tuple(f"{', '.join(same)}: was {former}, now {text}" for (text, former), same in alike.items())
    finding = PROMISES_LESS.finding(Match(problem, where, severity=severity, cost="; ".join(effects), change=change))
    return replace(finding, effects=effects)
