"""For `lab audit --baseline`: finds the changes that weaken the guarantees of one topic with one of its clients."""

import contextlib
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.advisors import advisor_of
from lab.advice.audit.baseline.node_values import changed_values
from lab.advice.audit.baseline.rules import IN_BASELINE, PROMISES_LESS, changed_unjudged_finding, not_compared_finding
from lab.advice.audit.measures import SENDS_SURVIVE
from lab.advice.audit.result import Audit, JudgedTopic
from lab.advice.config_parsing.inventory import Location
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Counted, Finding, Severity
from lab.advice.findings.rule import Match
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.advice.grouping import grouped
from lab.errors import PlanError
from lab.plan.settings.assignments import Assignment
from lab.plan.settings.formats.entries import Entry

_MAY_SPREAD: Final = (Counted.IF_NEW, Counted.IF_NEW_WITH_REPLICAS, Counted.BY_MEASURE)


def topic_regressions(new: Audit, old: Audit, now: JudgedTopic, before: JudgedTopic) -> Iterator[Finding]:
    """Yield the findings by which a topic is worse ``now`` than it was ``before``: weakened guarantees, new problems,
    and changes that were not judged. ``new`` and ``old`` are the audits of the two versions of its cluster."""
    weakened = _weakened_measures(now, before)
    if weakened:
        yield from _weakened_measure_findings(new, old, now, before, weakened)
    disagreements = before.subject.unbuilt.disagreements
    if new.system == old.system:
        for values in disagreements:
            yield from _single_node_regressions(old, now, before, values)
    counted = {Counted.IF_NEW}
    if before.subject.claims.replicas > 1:
        counted.add(Counted.IF_NEW_WITH_REPLICAS)
    yield from new_findings(now.findings, before.findings, counted)
    if disagreements and not weakened:  # the measures are only those of the weakest nodes
        node_errors = (finding for finding in now.findings if finding.replaces and finding.is_error)
        yield from new_findings(node_errors, before.findings, {Counted.BY_MEASURE})
    yield from _lost_durability_findings(now, before)
    if new.system == old.system:
        yield from _uncompared_setting_findings(new, now, before)
    yield from changed_unjudged_findings(now.unjudged_items, before.unjudged_items)


def _weakened_measure_findings(
    new: Audit, old: Audit, now: JudgedTopic, before: JudgedTopic, weakened: Sequence[str]
) -> Iterator[Finding]:
    """Yield a finding for each changed setting that has weakened a topic's guarantees, and one more for the guarantees
    that no setting explains. ``weakened`` has the titles of the guarantees, such as "replicas"."""
    # With too few nodes, the lab has lowered the values of the settings, so they are not the user's.
    causes = {} if now.subject.unbuilt.lacks_nodes else _causing_settings(new, old, now, before, weakened)
    for setting, titles in causes.items():
        yield _setting_regression(setting, now, before, titles)
    explained = {title for titles in causes.values() for title in titles}
    if unexplained := [title for title in weakened if title not in explained]:
        yield _cluster_regression(now, before, unexplained)


def _uncompared_setting_findings(new: Audit, now: JudgedTopic, before: JudgedTopic) -> Iterator[Finding]:
    """Yield a *not compared* finding for each changed setting whose effect no forecast covers, such as the timer of a
    failover. One whose change weakens a guarantee is a regression instead."""
    assert new.judge is not None
    pattern = advisor_of(now.subject.shape).uncompared_settings
    for setting in _changed_settings(now.subject, before.subject):
        declared = now.subject.values.declared
        if setting not in declared or not re.fullmatch(pattern, setting):
            continue
        if _has_same_values(setting, now.subject, before.subject):
            continue
        with contextlib.suppress(PlanError):
            if _weakened_measures(now, new.judge(_copy_setting(setting, source=before.subject, target=now.subject))):
                continue
        problem, where, location = _changed_line(setting, now.subject, before.subject)
        finding = not_compared_finding(f"{problem}, and no forecast covers its effect", where)
        yield replace(finding, location=location)


def _has_same_values(setting: str, new: Subject, old: Subject) -> bool:
    """Return whether the nodes have values of a setting that mean the same as before, such as a default written out."""
    is_same = new.values.declared[setting].is_same
    now, before = (_values_of_nodes(setting, subject) for subject in (new, old))
    return all(
        any(is_same(text, other) for other in others) for own, others in ((now, before), (before, now)) for text in own
    )


def _values_of_nodes(setting: str, subject: Subject) -> set[str]:
    """Return the values of a setting that are in force on any node."""
    differing = (value for values in subject.unbuilt.disagreements for value in values)
    given = (value for value in subject.values.assignments if value.is_given)
    texts = {value.text for value in (*differing, *given) if subject.name_of(value.key) == setting}
    return texts or {subject.values.get(setting)}


def new_findings(now: Iterable[Finding], before: Iterable[Finding], counted: set[Counted]) -> Iterator[Finding]:
    """Yield, as errors, those findings of the new version (``now``) that are regressions: their kind occurs more often
    than ``before``, or has spread to further nodes.

    ``counted`` selects the categories (`Finding.counted`) in which a higher number is a regression. Findings of one
    kind are compared by their number and not by their places, since a file or a node may have been renamed.
    """
    by_kind: dict[object, tuple[list[Finding], list[Finding]]] = defaultdict(lambda: ([], []))
    for side, findings in enumerate((now, before)):
        for finding in findings:
            # Safer settings make the same defect of a version more severe, so its severity is ignored.
            severity = None if finding.counted is Counted.IF_VERSION_CHANGED else finding.severity
            by_kind[finding.replaces or finding.kind, severity][side].append(finding)
    for present, former in by_kind.values():
        serious = [finding for finding in present if _is_serious(finding)]
        spreading = [finding for finding in serious if _has_spread(finding, present, former)]
        counting = [finding for finding in serious if finding.counted in counted]
        if spreading:
            yield from (replace(finding, is_error=True) for finding in spreading)
        elif len(counting) > len(former):
            known = {*map(_problem_and_file, former)}
            added = [finding for finding in counting if _problem_and_file(finding) not in known]
            yield from (replace(finding, is_error=True) for finding in added or counting)


def _problem_and_file(finding: Finding) -> tuple[str, str]:
    """Return what identifies a finding even after its line has moved: its problem, and the name of its file."""
    return finding.problem, finding.location.file.name if finding.location else ""


def _has_spread(finding: Finding, present: Sequence[Finding], former: Sequence[Finding]) -> bool:
    """Return whether a problem that the earlier version already had now reaches further: it affects a broker or group
    that was known to be unaffected, or it is an error and affects more of them than before.

    ``present`` and ``former`` are all findings of its kind in the new and the earlier version.
    """
    affected_before = {name for other in former for name in other.extent.affected}
    if finding.counted not in _MAY_SPREAD or not affected_before:
        return False
    affected_now = {name for other in present for name in other.extent.affected}
    spared_before = {name for other in former for name in other.extent.spared}
    newly_affected = finding.extent.affected - affected_before
    if newly_affected & spared_before:
        return True
    return bool(newly_affected) and finding.is_error and len(affected_now) > len(affected_before)


def changed_unjudged_findings(now: Sequence[UnjudgedItem], before: Sequence[UnjudgedItem]) -> Iterator[Finding]:
    """Yield a finding for each unjudged part, such as an unread script, that was added, changed or removed between
    ``before`` and ``now``. Checksums show that. A changed part is reported once, and not also as removed."""
    now, before = (
        [part for unjudged_item in side for part in unjudged_item.parts or (unjudged_item,)] for side in (now, before)
    )
    digests_now, digests_before = (
        {(unjudged_item.kind, unjudged_item.digest) for unjudged_item in side} for side in (now, before)
    )
    added = [unjudged_item for unjudged_item in now if (unjudged_item.kind, unjudged_item.digest) not in digests_before]
    yield from map(changed_unjudged_finding, added)
    changed_files = {(unjudged_item.kind, unjudged_item.place.name) for unjudged_item in added}
    for unjudged_item in before:
        if (unjudged_item.kind, unjudged_item.digest) not in digests_now and (
            unjudged_item.kind,
            unjudged_item.place.name,
        ) not in changed_files:
            yield changed_unjudged_finding(unjudged_item, is_gone=True)


def _is_serious(finding: Finding) -> bool:
    """Return whether a finding is severe enough to be a regression if it is new.

    A finding that matters only with replicas must be a loss or an outage, and a finding about the broker's version must
    be more than a note. Any other finding is severe enough.
    """
    if finding.counted is Counted.IF_NEW_WITH_REPLICAS:
        return finding.severity <= Severity.OUTAGE
    return finding.severity is not Severity.FACT or finding.counted is not Counted.IF_VERSION_CHANGED


def _lost_durability_findings(now: JudgedTopic, before: JudgedTopic) -> Iterator[Finding]:
    """Yield the errors about nodes whose data survived the replacement of their pod ``before``, and does not ``now``.
    Comparing the numbers of findings would miss these errors if other nodes have become durable instead."""
    nodes_now = now.subject.configuration.deployment.nodes
    nodes_before = before.subject.configuration.deployment.nodes
    were_durable = {nodes.name for nodes in nodes_before if nodes.storage and nodes.storage.value.outlives_pod}
    stores = (nodes.storage for nodes in nodes_now if nodes.name in were_durable)
    ephemeral_places = {str(store.place) for store in stores if store and not store.value.outlives_pod}
    for finding in now.findings:
        if finding.is_error and finding.harmed_by and finding.where in ephemeral_places:
            yield finding


def _single_node_regressions(
    old: Audit, now: JudgedTopic, before: JudgedTopic, values: Sequence[Assignment]
) -> Iterator[Finding]:
    """Yield a finding for each node that has got a weaker value of a setting in which the nodes already differed.

    For example, one of three brokers skipped the fsync ``before``, and ``now`` two do. The topic's guarantees do not
    show that, since they always follow from the weakest value. ``values`` are those that the nodes had before.
    """
    assert old.judge is not None
    subject = before.subject
    for change in changed_values(now.subject, subject, values):
        with contextlib.suppress(PlanError):
            weaker = old.judge(subject.with_values([change.new]))
            stronger = old.judge(subject.with_values([change.old]))
            if titles := _weakened_measures(weaker, stronger):
                problem = f"a further node has {subject.shown_value(change.new)}"
                fix = f"restore {subject.shown_value(change.old)}"
                place = change.place
                finding = _regression_finding(problem, str(place), fix, weaker, stronger, titles)
                yield replace(finding, location=Location(place.path, place.line or None, change.key))


def _weakened_measures(new: JudgedTopic, old: JudgedTopic) -> list[str]:
    """Return the titles of the guarantees, such as "replicas", that are weaker in ``new`` than in ``old``. Those that
    an improvement unavoidably weakens are left out."""
    common = [title for title in new.measures if title in old.measures]
    weakened = [title for title in common if new.measures[title].value < old.measures[title].value]
    improved = {title for title in common if new.measures[title].value > old.measures[title].value}
    tradeoffs = _unavoidable_tradeoffs(new, old, improved)
    return [title for title in weakened if title not in tradeoffs]


def _unavoidable_tradeoffs(new: JudgedTopic, old: JudgedTopic, improved: set[str]) -> set[str]:
    """Return the titles of the guarantees that may get weaker without being a regression, because ``new`` has more
    replicas or loses less than ``old``.

    For example, with two replicas, waiting for both prevents a loss, but one failure then stops the sends. ``improved``
    has the titles of the guarantees that are stronger in ``new``.
    """
    claims = new.subject.claims
    events = {forecast.event for forecast in new.forecasts}
    loses_less = not events.isdisjoint(improved)
    default_hazards = {
        hazard.kind for hazard in claims.outlook.hazards if new.subject.given_value(hazard.setting) is None
    }
    tradeoffs: set[str] = set()
    if loses_less and claims.replicas == 2:  # a pair can only wait for both
        tradeoffs.add(SENDS_SURVIVE)
    if claims.replicas > 1 and old.subject.claims.replicas == 1:
        tradeoffs |= events | default_hazards  # failovers, and the defaults of a cluster, come with the replicas
    elif claims.replicas == 1 and loses_less:
        tradeoffs |= default_hazards
    return tradeoffs


def _causing_settings(
    new: Audit, old: Audit, now: JudgedTopic, before: JudgedTopic, weakened: Sequence[str]
) -> dict[str, list[str]]:
    """Return, for each changed setting, those titles in ``weakened`` whose guarantees this change has weakened.

    A setting is a cause if undoing only its change improves the new version, or if making only its change weakens the
    old one.
    """
    assert new.judge is not None
    assert old.judge is not None
    if new.system != old.system:
        return {}
    causes = {}
    for setting in _changed_settings(now.subject, before.subject):
        titles: set[str] = set()
        with contextlib.suppress(PlanError):
            undone = new.judge(_copy_setting(setting, source=before.subject, target=now.subject))
            titles.update(_weakened_measures(now, undone))
        with contextlib.suppress(PlanError):
            applied = old.judge(_copy_setting(setting, source=now.subject, target=before.subject))
            titles.update(_weakened_measures(applied, before))
        if caused := [title for title in weakened if title in titles]:
            causes[setting] = caused
    return causes


def _changed_settings(new: Subject, old: Subject) -> list[str]:
    """Return the names of the settings that the user has added, removed or changed."""

    def stated(subject: Subject) -> set[tuple[str, str, str]]:
        """Return the given values, and where the nodes' files differ, the default of those that lack the line."""
        given = (value for value in subject.values.assignments if value.is_given)
        differing = (value for values in subject.unbuilt.disagreements for value in values)
        return {(subject.name_of(value.key), value.role, value.text) for value in (*given, *differing)}

    return sorted({name for name, _, _ in stated(new) ^ stated(old)})


def _copy_setting(setting: str, *, source: Subject, target: Subject) -> Subject:
    """Return ``target`` with the values that ``source`` has for one setting, in place of its own."""
    values = [value for value in source.assignments if source.name_of(value.key) == setting]
    return target.with_values(values, without=[setting])


def _setting_regression(setting: str, now: JudgedTopic, before: JudgedTopic, titles: Sequence[str]) -> Finding:
    """Return the finding that the change of ``setting`` weakens the guarantees with these ``titles``. It points at the
    setting's line, or at its former line if it was removed."""
    new = now.subject
    old = before.subject
    problem, where, location = _changed_line(setting, new, old)
    former = _stated_value(old, setting)
    fixes = () if former is None else new.fixes({former.key: former.text})
    change = "remove the line" if former is None else f"restore {old.shown(setting)}"
    return replace(_regression_finding(problem, where, change, now, before, titles), location=location, fixes=fixes)


def _changed_line(setting: str, new: Subject, old: Subject) -> tuple[str, str, Location | None]:
    """Return how a setting has changed, where, and the location for annotations. The place is a line that differs from
    the baseline, or the former line if it was removed, and never one that other nodes have kept."""
    now, before = (_lines_by_file(subject, setting) for subject in (new, old))
    _, location = new.place_of(setting)
    files = new.configuration.inventory.paths
    removed = [name for name in before if name not in now and name in files]
    edited = [name for name in now if name in before and now[name].value != before[name].value]
    value = _stated_value(new, setting)
    if value is not None and (edited or not removed or value.origin.file not in before):
        if edited and value.origin.file not in edited:
            entry = now[edited[0]]
            place = entry.file.place(entry.line)
            problem = f"{new.shown_value(replace(value, text=entry.value))} replaces {old.shown(setting)}"
            return problem, str(place), Location(place.path, place.line, setting)
        return f"{new.shown_value(value)} replaces {old.shown(setting)}", str(value.origin), location
    preferred = next(iter(removed), new.configuration.inventory.name_of(location.file) if location else "")
    file, line = _former_line(old, setting, preferred)
    if file in files:
        location = Location(files[file], None, setting)
    return f"{old.shown(setting)} is removed", IN_BASELINE.format(f"{file}:{line}" if line else file), location


def _lines_by_file(subject: Subject, setting: str) -> dict[str, Entry]:
    """Return the entry of a setting in each of the user's files that has one, by the file's name."""
    entries = (holder.part.entries.get(holder.key) for holder in subject.holders.get(setting, ()))
    return {entry.file.place(entry.line).name: entry for entry in entries if entry and entry.line}


def _stated_value(subject: Subject, setting: str) -> Assignment | None:
    """Return the value that the user has given to this very setting; None for a default or an inherited value."""
    value = subject.values.value(setting)
    return value if value is not None and value.is_given and subject.name_of(value.key) == setting else None


def _former_line(old: Subject, setting: str, preferred_file: str) -> tuple[str, int]:
    """Return the file and the line at which the earlier version ``old`` gives a setting, in ``preferred_file`` if
    possible. If no line gives it, return a description of the value's origin, and 0."""
    inventory = old.configuration.inventory
    lines = [(inventory.name_of(location.file), location.line) for location in old.locations(setting) if location.line]
    if not lines:
        return old.where(setting), 0
    return next(((file, line) for file, line in lines if file == preferred_file), lines[0])


def _cluster_regression(now: JudgedTopic, before: JudgedTopic, titles: Sequence[str]) -> Finding:
    """Return the finding for weakened guarantees (``titles``) that no single setting explains, so that the nodes or the
    version must be the cause.

    If the topic has a new finding about these guarantees, its problem and fix are reused. Otherwise a removed zone
    setting is blamed, if there is one.
    """
    related_ids = {now.measures[title].kind for title in titles}
    related_ids |= {kind for forecast in now.forecasts if forecast.event in titles for kind in forecast.findings}
    old_problems = {finding.problem for finding in before.findings}
    for cause in now.findings:
        if cause.ids & related_ids and cause.problem not in old_problems:
            regression = _regression_finding(cause.problem, cause.where, cause.change, now, before, titles)
            return replace(regression, location=cause.location, places=cause.places)
    where, location = now.subject.place_of("")
    problem = "the nodes or the version have changed"
    files_with_zone = {zone.place.name for zone in now.subject.configuration.inventory.zones}
    old_zones = before.subject.configuration.inventory.zones
    if removed := [zone for zone in old_zones if zone.place.name not in files_with_zone]:
        problem = f"{removed[0].key} is removed"
        where = IN_BASELINE.format(removed[0].place)
    return replace(_regression_finding(problem, where, "undo the change", now, before, titles), location=location)


def _regression_finding(
    problem: str, where: str, change: str, now: JudgedTopic, before: JudgedTopic, titles: Sequence[str]
) -> Finding:
    """Return a `promises-less` finding that lists the old and the new value of each guarantee in ``titles``, as in
    "replicas: was 3, now 1". Its severity is an outage if all of them concern availability, and else a loss."""
    by_change = grouped(titles, lambda title: (now.measures[title].text, before.measures[title].text))
    is_outage = all(now.measures[title].kind.startswith(("fragile-", "manual-", "disruption-")) for title in titles)
    severity = Severity.OUTAGE if is_outage else Severity.LOSS
    effects = tuple(f"{', '.join(names)}: was {former}, now {text}" for (text, former), names in by_change.items())
    finding = PROMISES_LESS.finding(Match(problem, where, severity=severity, cost="; ".join(effects), change=change))
    return replace(finding, effects=effects)
