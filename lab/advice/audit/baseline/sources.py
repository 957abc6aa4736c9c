"""The entry point of `lab audit --baseline`: finds the clusters in the old files, and compares them with the new."""

import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from lab.advice.audit.accepting import mark_accepted
from lab.advice.audit.baseline.clusters import cluster_differences, compared_unjudged_items, read_cluster_files
from lab.advice.audit.baseline.code import code_differences
from lab.advice.audit.baseline.moves import former_source
from lab.advice.audit.baseline.pairing import Traits, pair_with_baseline, word_set
from lab.advice.audit.baseline.result import BaselineComparison
from lab.advice.audit.baseline.revisions import Revision
from lab.advice.audit.baseline.rules import CLUSTER_REMOVED, IN_BASELINE, changed_unjudged_finding, not_compared_finding
from lab.advice.audit.baseline.topics import removed_topic_findings
from lab.advice.audit.result import Audit, Audits, merge_findings
from lab.advice.audit.sources import AuditOptions
from lab.advice.discovery.choice import ALL, NoSingleCluster
from lab.advice.findings.finding import Finding
from lab.advice.findings.rule import Match
from lab.advice.findings.unjudged_item import Relevance, UnjudgedKind
from lab.errors import PlanError

AuditFunction = Callable[[Path, AuditOptions], Audits]
"""Audits a source. Raises PlanError."""


def compare_with_baseline(
    audits: Audits,
    source: Path,
    baseline: str,
    options: AuditOptions,
    accepted: Collection[str],
    audit_path: AuditFunction,
) -> BaselineComparison:
    """Return how the clusters in ``source``, whose ``audits`` are given, differ from an earlier version of their files.
    ``baseline`` names that version: a folder, a file or a git revision.

    ``audit_path`` audits the earlier files. An id in ``accepted`` excuses a new finding, but never that an accepted
    loss gets larger. Raises PlanError if there is no such version, and SetupError if git fails.
    """
    comparer = _Baseline(audits.clusters, source, options, audit_path)
    with tempfile.TemporaryDirectory(prefix="lab-baseline-") as scratch:
        if baseline and Path(baseline).exists():
            comparer.add_path(Path(baseline))
        else:
            comparer.add_revision(Revision(source.resolve(), baseline, Path(scratch)))
        cluster_findings = [*comparer.differences(baseline)]
        findings = merge_findings([*cluster_findings, *comparer.code_differences(cluster_findings)])
    return BaselineComparison(baseline, tuple(mark_accepted(findings, accepted)))


class _Baseline:
    """Collects the clusters of a baseline, pairs them with the present ones, and compares each pair."""

    def __init__(
        self, clusters: Sequence[Audit], source: Path, options: AuditOptions, audit_path: AuditFunction
    ) -> None:
        """Begin with the present ``clusters`` of ``source``, none of which has a version in the baseline yet."""
        self._new = clusters
        self._source = source
        self._options = options
        self._audit_path = audit_path
        self._former: dict[int, Audit] = {}  # the baseline's version of each present cluster, by its index
        self._gone: list[Audit] = []  # the baseline's clusters without a successor
        self._refusal = ""  # why the baseline cannot be audited
        self._has_no_history = False
        self._former_source: Path | None = None

    def add_path(self, path: Path) -> None:
        """Audit the folder or file that has the earlier version, and pair its clusters with the present ones."""
        self._gone += self._pair_clusters(self._audit_baseline(path))

    def add_revision(self, revision: Revision) -> None:
        """Audit the source as a git revision has it, and pair its clusters with the present ones. For a cluster that
        stays without a partner, look for the folder from which its files were moved."""
        source = self._source.resolve()
        self._has_no_history = revision.is_before_first_commit
        name = revision.relative_name(source) or "."
        self._gone += self._pair_clusters(self._audit_revision(revision, name))
        is_whole_source_moved = not (self._former or self._gone)
        searched = {name}
        for index, audit in enumerate(self._new):
            former_name = None if index in self._former else former_source(source, audit.paths, revision)
            if former_name is None or former_name in searched:
                continue
            searched.add(former_name)
            moved = [
                old for old in self._audit_revision(revision, former_name) if any(map(revision.is_gone, old.paths))
            ]
            unpaired = self._pair_clusters(moved)
            if is_whole_source_moved:
                self._gone += [old for old in unpaired if all(map(revision.is_gone, old.paths))]

    def differences(self, baseline: str) -> Iterator[Finding]:
        """Yield the findings about all clusters: the changed, the added and the removed ones. ``baseline`` is its name
        for messages."""
        for index, audit in enumerate(self._new):
            if old := self._former.get(index):
                yield from cluster_differences(audit, old, zones=self._options.zones, topic=self._options.topic)
            elif not self._refusal:
                yield from self._added_cluster_findings(audit)
        if self._refusal and len(self._former) < len(self._new):
            yield not_compared_finding(f"the baseline cannot be audited: {self._refusal}", baseline)
        elif not (self._former or self._has_no_history):
            change = "if it is new, pass --accept not-compared once; else give --baseline its former folder"
            yield not_compared_finding("the baseline has no such cluster", baseline, change=change)
        if self._gone:
            yield from self._newly_skipped_findings()
        for audit in self._gone:
            yield from _removed_cluster_findings(audit)

    def code_differences(self, known: Sequence[Finding]) -> Iterator[Finding]:
        """Yield the findings about changed lines of code, unless a ``known`` regression points at the same line."""
        old_source = self._former_source
        if old_source is None or not old_source.is_dir() or not self._source.is_dir():
            return
        old_audits = [*self._former.values(), *self._gone]
        reported_places = {finding.where for finding in known if finding.is_error}
        for finding in code_differences(self._source, self._new, old_source, old_audits):
            if finding.where not in reported_places:
                yield finding

    def _newly_skipped_findings(self) -> Iterator[Finding]:
        """Yield a finding for each new file that the audit skips as meant for development, and for each new broker of
        an unknown product. A cluster that seems to be removed may have become one of these."""
        before = [
            unjudged_item for old in (*self._former.values(), *self._gone) for unjudged_item in old.unjudged_items
        ]
        known_files = {unjudged_item.place.name for unjudged_item in before}
        known_brokers = {unjudged_item.digest for unjudged_item in before if unjudged_item.kind is UnjudgedKind.BROKER}
        for unjudged_item in (unjudged_item for audit in self._new for unjudged_item in audit.unjudged_items):
            if unjudged_item.relevance is Relevance.DEVELOPMENT:
                is_new = unjudged_item.place.name not in known_files
            else:
                is_new = unjudged_item.kind is UnjudgedKind.BROKER and unjudged_item.digest not in known_brokers
            if is_new:
                yield changed_unjudged_finding(unjudged_item)

    def _added_cluster_findings(self, audit: Audit) -> Iterator[Finding]:
        """Yield the findings of a newly added cluster: its errors, and its unjudged parts that may affect message loss,
        unless another cluster already had the same parts."""
        yield from (replace(finding, is_accepted=False) for finding in audit.findings if finding.is_error)
        old_digests = {
            unjudged_item.digest for old in self._former.values() for unjudged_item in compared_unjudged_items(old)
        }
        for unjudged_item in audit.unjudged_items:
            if unjudged_item.relevance is Relevance.DECIDING and unjudged_item.digest not in old_digests:
                yield changed_unjudged_finding(unjudged_item)

    def _audit_revision(self, revision: Revision, name: str) -> list[Audit]:
        """Check out a file or folder of a revision, and return the audits of its clusters. If that fails, note the
        reason and return none."""
        try:
            path = revision.check_out(name)
        except PlanError as error:
            self._refusal = str(error)
            return []
        audits = [] if path is None else self._audit_baseline(path)
        self._refusal = self._refusal.replace(str(path), name)
        return audits

    def _audit_baseline(self, path: Path) -> list[Audit]:
        """Return the audits of the clusters in the earlier version at ``path``. If that fails, record the reason and
        return an empty list.

        The topic or cluster that --topic and --cluster name may be new or renamed, so the audit is also tried without
        these options.
        """
        options = self._options
        any_cluster = options.cluster if options.cluster == ALL else None
        attempts = [options, replace(options, topic=None)]
        attempts += [replace(attempt, cluster=any_cluster) for attempt in attempts]
        distinct_attempts = [attempt for index, attempt in enumerate(attempts) if attempt not in attempts[:index]]
        refusal = ""
        for attempt in distinct_attempts:
            try:
                audits = self._audit_path(path, attempt).clusters
            except PlanError as error:
                is_empty = isinstance(error, NoSingleCluster) and not error.unread
                refusal = "" if is_empty else " ".join(str(error).split())
            else:
                self._former_source = self._former_source or path
                has_same_options = attempt.cluster == options.cluster and attempt.topic == options.topic
                return [*audits] if has_same_options else self._predecessors(audits, replace(attempt, topic=None))
        self._refusal = refusal or self._refusal
        return []

    def _predecessors(self, old_audits: Sequence[Audit], wider_options: AuditOptions) -> list[Audit]:
        """Return those ``old_audits`` that are earlier versions of the clusters which the user has selected.

        ``old_audits`` cover more clusters, since they were made with ``wider_options``, which lack --topic or
        --cluster. The present files are audited with the same options, so that all clusters can be paired.
        """
        try:
            new_audits = self._audit_path(self._source, wider_options).clusters
        except PlanError:
            return []
        selected = {_cluster_identity(audit) for audit in self._new}
        pairs = _pair_indexes(new_audits, old_audits)
        return [old_audits[old] for new, old in pairs.items() if _cluster_identity(new_audits[new]) in selected]

    def _pair_clusters(self, old_audits: Sequence[Audit]) -> list[Audit]:
        """Record each of the ``old_audits`` as the earlier version of a present cluster that has none yet. Return the
        old audits that match no present cluster."""
        unpaired = [index for index in range(len(self._new)) if index not in self._former]
        pairs = _pair_indexes([self._new[index] for index in unpaired], old_audits)
        if len(self._new) == len(old_audits) == len(unpaired) == 1:  # it may have moved to another system
            pairs = {0: 0}
        self._former |= {unpaired[new]: old_audits[old] for new, old in pairs.items()}
        return [audit for index, audit in enumerate(old_audits) if index not in pairs.values()]


def _pair_indexes(new: Sequence[Audit], old: Sequence[Audit]) -> dict[int, int]:
    """Return for the index of each new cluster the index of its version among the ``old`` ones, if it has one."""
    if len(new) == len(old) == 1:
        return {0: 0} if new[0].system == old[0].system else {}
    new_traits = dict(enumerate(map(_cluster_traits, new)))
    old_traits = dict(enumerate(map(_cluster_traits, old)))
    return pair_with_baseline(new_traits, old_traits, by_content=False)


def _removed_cluster_findings(audit: Audit) -> Iterator[Finding]:
    """Yield a note that a cluster is removed, and an error for each of its topics that an operator will therefore
    delete with its messages."""
    match = Match(f"the files no longer describe {audit.title}", IN_BASELINE.format(audit.system))
    yield CLUSTER_REMOVED.finding(match)
    if audit.configuration is not None:
        inventory = audit.configuration.inventory
        topics = [topic for topic in inventory.descriptions if not topic.consumer]
        yield from (finding for finding in removed_topic_findings(inventory, topics) if finding.is_error)


def _cluster_identity(audit: Audit) -> tuple[str, str]:
    """Return what tells a cluster from the others of its source: its system, and the names of its files and
    workloads."""
    nodes = audit.configuration.deployment.nodes if audit.configuration else ()
    return audit.system, " ".join([audit.title, *sorted(workload.name for workload in nodes)])


def _cluster_traits(audit: Audit) -> Traits:
    """Return what a cluster is recognized by in another version: its system, its names, and the words in its files."""
    system, names = _cluster_identity(audit)
    words = word_set("\n".join(read_cluster_files(audit)))
    return Traits(kind=system, name="", is_named=False, path=names, content=words)
