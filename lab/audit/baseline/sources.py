"""Finds the clusters of a baseline, and compares each with its successor in a source."""

import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from lab.audit.accepting import with_accepted
from lab.audit.baseline.clusters import cluster_differences, compared_omissions, texts_of
from lab.audit.baseline.code import code_differences
from lab.audit.baseline.moves import former_source
from lab.audit.baseline.pairing import Traits, paired, words_in
from lab.audit.baseline.result import Comparison
from lab.audit.baseline.revisions import Revision
from lab.audit.baseline.rules import CLUSTER_REMOVED, IN_BASELINE, changed_omission, not_compared
from lab.audit.baseline.topics import removed_topics
from lab.audit.result import Audit, Audits, merged
from lab.audit.sources import Choices
from lab.discovery.choice import ALL, NoSingleCluster
from lab.errors import PlanError
from lab.findings.finding import Finding
from lab.findings.omission import Omitted, Weight
from lab.findings.rule import Match

Auditing = Callable[[Path, Choices], Audits]
"""Audits a source. Raises PlanError."""


def comparison_of(
    audits: Audits, source: Path, baseline: str, choices: Choices, accepted: Collection[str], auditing: Auditing
) -> Comparison:
    """Compare the audits of a source with a folder, a file or a git revision. Raises PlanError if ``baseline`` is none
    of these, and SetupError.

    An accepted id excuses a new finding. It never excuses that a loss which was accepted gets larger."""
    former = _Baseline(audits.clusters, source, choices, auditing)
    with tempfile.TemporaryDirectory(prefix="lab-baseline-") as scratch:
        if baseline and Path(baseline).exists():
            former.add_path(Path(baseline))
        else:
            former.add_revision(Revision(source.resolve(), baseline, Path(scratch)))
        of_clusters = [*former.differences(baseline)]
        findings = merged([*of_clusters, *former.code_differences(of_clusters)])
    return Comparison(baseline, tuple(with_accepted(findings, accepted)))


class _Baseline:
    """The clusters of a baseline, as they are found, with their successors."""

    def __init__(self, clusters: Sequence[Audit], source: Path, choices: Choices, auditing: Auditing) -> None:
        self._new, self._source, self._choices, self._auditing = clusters, source, choices, auditing
        self._former: dict[int, Audit] = {}  # by the number of the new cluster
        self._gone: list[Audit] = []
        self._refusal = ""  # why it cannot be audited
        self._has_no_history = False
        self._former_source: Path | None = None

    def add_path(self, path: Path) -> None:
        """Take the clusters of a former version of the source."""
        self._gone += self._pair(self._audits(path))

    def add_revision(self, revision: Revision) -> None:
        """Take the clusters that a revision has in the source, and those that have been moved there since."""
        source = self._source.resolve()
        self._has_no_history = revision.is_before_first_commit
        name = revision.name_of(source) or "."
        self._gone += self._pair(self._audits_in(revision, name))
        searched, is_moved_whole = {name}, not (self._former or self._gone)
        for number, audit in enumerate(self._new):
            former = None if number in self._former else former_source(source, audit.paths, revision)
            if former is not None and former not in searched:
                searched.add(former)
                moved = [old for old in self._audits_in(revision, former) if any(map(revision.is_gone, old.paths))]
                missed = [old for old in self._pair(moved) if all(map(revision.is_gone, old.paths))]
                self._gone += missed if is_moved_whole else []

    def differences(self, baseline: str) -> Iterator[Finding]:
        """Yield the findings of all clusters."""
        for number, audit in enumerate(self._new):
            if old := self._former.get(number):
                yield from cluster_differences(audit, old, zones=self._choices.zones, topic=self._choices.topic)
            elif not self._refusal:
                yield from self._of_added(audit)
        if self._refusal and len(self._former) < len(self._new):
            yield not_compared(f"the baseline cannot be audited: {self._refusal}", baseline)
        elif not (self._former or self._has_no_history):
            change = "if it is new, pass --accept not-compared once; else give --baseline its former folder"
            yield not_compared("the baseline has no such cluster", baseline, change=change)
        if self._gone:
            yield from self._newly_skipped()
        for audit in self._gone:
            yield CLUSTER_REMOVED.finding(
                Match(f"the files no longer describe {audit.title}", IN_BASELINE.format(audit.system))
            )
            if audit.configuration is not None:
                inventory = audit.configuration.inventory
                topics = [topic for topic in inventory.descriptions if not topic.consumer]
                yield from (finding for finding in removed_topics(inventory, topics) if finding.is_error)

    def code_differences(self, known: Sequence[Finding]) -> Iterator[Finding]:
        """Yield the findings about changed lines of code, apart from those at the line of a ``known`` regression."""
        old, audits = self._former_source, [*self._former.values(), *self._gone]
        if old is not None and old.is_dir() and self._source.is_dir():
            named = {finding.where for finding in known if finding.is_error}
            findings = code_differences(self._source, self._new, old, audits)
            yield from (finding for finding in findings if finding.where not in named)

    def _newly_skipped(self) -> Iterator[Finding]:
        """Yield the new files for development and the new unknown brokers, since a cluster that is gone may have moved
        there."""
        before = [omission for old in (*self._former.values(), *self._gone) for omission in old.omissions]
        known_files = {omission.place.name for omission in before}
        known_brokers = {omission.digest for omission in before if omission.kind is Omitted.BROKER}
        for omission in (omission for audit in self._new for omission in audit.omissions):
            if omission.weight is Weight.DEVELOPMENT:
                is_new = omission.place.name not in known_files
            else:
                is_new = omission.kind is Omitted.BROKER and omission.digest not in known_brokers
            if is_new:
                yield changed_omission(omission)

    def _of_added(self, audit: Audit) -> Iterator[Finding]:
        """Yield the errors of a new cluster, and what may decide in it and was not judged."""
        yield from (replace(finding, is_accepted=False) for finding in audit.findings if finding.is_error)
        known = {omission.digest for old in self._former.values() for omission in compared_omissions(old)}
        for omission in audit.omissions:
            if omission.weight is Weight.DECIDING and omission.digest not in known:
                yield changed_omission(omission)

    def _audits_in(self, revision: Revision, name: str) -> list[Audit]:
        try:
            path = revision.copy_of(name)
        except PlanError as error:
            self._refusal = str(error)
            return []
        audits = [] if path is None else self._audits(path)
        self._refusal = self._refusal.replace(str(path), name)
        return audits

    def _audits(self, path: Path) -> list[Audit]:
        """Return the clusters of a path. The change may have added or renamed what --topic and --cluster name."""
        choices = self._choices
        any_cluster = choices.cluster if choices.cluster == ALL else None
        attempts = [choices, replace(choices, topic=None)]
        attempts += [replace(attempt, cluster=any_cluster) for attempt in attempts]
        refusal = ""
        for attempt in (attempt for number, attempt in enumerate(attempts) if attempt not in attempts[:number]):
            try:
                audits = self._auditing(path, attempt).clusters
            except PlanError as error:
                is_empty = isinstance(error, NoSingleCluster) and not error.unread
                refusal = "" if is_empty else " ".join(str(error).split())
            else:
                self._former_source = self._former_source or path
                is_chosen = attempt.cluster == choices.cluster and attempt.topic == choices.topic
                return [*audits] if is_chosen else self._predecessors(audits, replace(attempt, topic=None))
        self._refusal = refusal or self._refusal
        return []

    def _predecessors(self, audits: Sequence[Audit], wider: Choices) -> list[Audit]:
        """Return those of all clusters of the baseline that have become the chosen ones."""
        try:
            everything = self._auditing(self._source, wider).clusters
        except PlanError:
            return []
        chosen = {_identity(audit) for audit in self._new}
        return [audits[old] for new, old in _pairs(everything, audits).items() if _identity(everything[new]) in chosen]

    def _pair(self, audits: Sequence[Audit]) -> list[Audit]:
        """Give the new clusters that lack a former self one of these, and return the others."""
        numbers = [number for number in range(len(self._new)) if number not in self._former]
        pairs = _pairs([self._new[number] for number in numbers], audits)
        if len(self._new) == len(audits) == len(numbers) == 1:  # it may have moved to another system
            pairs = {0: 0}
        self._former |= {numbers[new]: audits[old] for new, old in pairs.items()}
        return [audit for number, audit in enumerate(audits) if number not in pairs.values()]


def _pairs(new: Sequence[Audit], old: Sequence[Audit]) -> dict[int, int]:
    if len(new) == len(old) == 1:
        return {0: 0} if new[0].system == old[0].system else {}
    now, before = ({number: _traits(audit) for number, audit in enumerate(side)} for side in (new, old))
    return paired(now, before, by_content=False)


def _identity(audit: Audit) -> tuple[str, str]:
    """Return the system of a cluster, and the names of its files and workloads."""
    nodes = audit.configuration.deployment.nodes if audit.configuration else ()
    return audit.system, " ".join([audit.title, *sorted(workload.name for workload in nodes)])


def _traits(audit: Audit) -> Traits:
    system, names = _identity(audit)
    return Traits(system, "", False, names, words_in("\n".join(texts_of(audit))))
