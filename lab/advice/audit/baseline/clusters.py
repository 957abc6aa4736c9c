"""For `lab audit --baseline`: compares the audits of one cluster's old and new configuration, and lists regressions."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import takewhile
from typing import Final

from lab.advice.audit.baseline.guesses import align_guesses, newly_guessed_findings
from lab.advice.audit.baseline.regressions import changed_unjudged_findings, new_findings
from lab.advice.audit.baseline.restarts import unsafe_restart_findings
from lab.advice.audit.baseline.rules import not_compared_finding
from lab.advice.audit.baseline.topics import topic_differences
from lab.advice.audit.result import Audit, merge_findings
from lab.advice.discovery.listing import YAML
from lab.advice.findings.finding import Counted, Finding
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.errors import PlanError
from lab.plan.settings.deployment import Deployment
from lab.plan.settings.formats.text_files import Place, text_file

_YAML_KEY: Final = re.compile(r"[ -]*[\w.-]+:(?: |$)")


def cluster_differences(
    new: Audit, old: Audit, *, zones: str | None = None, topic: str | None = None
) -> tuple[Finding, ...]:
    """Compare the audit of a cluster with that of its earlier version ``old``. Return findings for the changes that
    weaken a guarantee, for the changes that could not be judged, and for what was removed.

    ``zones`` and ``topic`` are the values of --zones and --topic with which both were audited.
    """
    findings = [
        *changed_unjudged_findings(compared_unjudged_items(new), compared_unjudged_items(old)),
        *newly_guessed_findings(new, old),
        *_renamed_cluster_findings(new, old),
    ]
    try:
        new, old = align_guesses(new, old, zones)
    except PlanError as error:
        reason = " ".join(str(error).split())
        problem = f"no guess of the nodes or the version fits both sides: {reason}"
        findings.append(not_compared_finding(problem, new.title))
    # The kinds of findings that count as regressions if they are new. Without topics to compare, more kinds do.
    counted = {Counted.IF_VERSION_CHANGED} if new.version != old.version else set()
    if _has_measures(new) and _has_measures(old):
        findings += topic_differences(new, old, topic)
        findings += _removed_broker_findings(new, old)
        findings += unsafe_restart_findings(new.groups[0].judged.subject, old.groups[0].judged.subject)
    elif old.configuration is None and new.configuration is not None:
        counted = set()  # too little is known of a baseline that was refused
    else:
        counted |= {Counted.IF_NEW, Counted.BY_MEASURE}
        had_replicas = not old.groups or any(group.judged.subject.claims.replicas > 1 for group in old.groups)
        if had_replicas:
            counted.add(Counted.IF_NEW_WITH_REPLICAS)
    findings += new_findings(new.findings, old.findings, counted)
    return merge_findings(replace(finding, is_accepted=False) for finding in findings)


def _removed_broker_findings(new: Audit, old: Audit) -> Iterator[Finding]:
    """Yield a finding if brokers were removed, and the only topic to compare is an assumed one without replicas. The
    topics that applications create may well have had replicas on these brokers."""
    now, before = (audit.groups[0].judged.subject for audit in (new, old))
    has_topics = old.configuration is not None and bool(old.configuration.inventory.descriptions)
    remaining, former = now.shape.cluster.replicas, before.shape.cluster.replicas
    if not has_topics and before.claims.replicas == 1 and remaining < former:
        problem = f"{remaining} of {former} brokers are left, and no file says which replicas the topics have"
        yield not_compared_finding(problem, new.title)


def _renamed_cluster_findings(new: Audit, old: Audit) -> Iterator[Finding]:
    """Yield a finding if a cluster with persistent volumes in Kubernetes was renamed. The volumes are named after the
    cluster, so its pods would start empty."""
    now, before = (audit.configuration.deployment if audit.configuration else Deployment() for audit in (new, old))
    has_volumes = any(nodes.is_pod and nodes.storage and nodes.storage.value.outlives_pod for nodes in before.nodes)
    if has_volumes and now.name and before.name and now.name != before.name:
        yield not_compared_finding(
            f"{before.name} is renamed to {now.name}, whose pods get new, empty volumes", new.title
        )


def compared_unjudged_items(audit: Audit) -> list[UnjudgedItem]:
    """Return the parts of a cluster that the audit could not judge, each with a checksum. A comparison with an earlier
    version can only tell from the checksums whether these parts have changed.

    A part without a checksum of its own gets that of all files of the cluster. Parts of single topics are left out,
    since they are compared with their topics.
    """
    unjudged_items = audit.unjudged_of_cluster if _has_measures(audit) else audit.unjudged_items
    compared = [
        *(one for one in unjudged_items if _is_compared(one) and not one.doubts_guess),
        *_unjudged_start_scripts(audit),
    ]
    if all(unjudged_item.digest for unjudged_item in compared):
        return compared
    files_digest = digest_of(*sorted(map(digest_of, read_cluster_files(audit))))
    return [replace(unjudged_item, digest=unjudged_item.digest or files_digest) for unjudged_item in compared]


def _is_compared(unjudged_item: UnjudgedItem) -> bool:
    """Return whether a change to this unjudged part may change the cluster's guarantees, so that it must be reported.

    That is not so for files meant for development, for an unknown broker that does not affect the result, or for source
    code, which is compared line by line instead.
    """
    if unjudged_item.kind is UnjudgedKind.BROKER:
        return unjudged_item.relevance is Relevance.DECIDING
    return unjudged_item.kind is not UnjudgedKind.SOURCE and unjudged_item.relevance is not Relevance.DEVELOPMENT


def read_cluster_files(audit: Audit) -> Iterator[str]:
    """Yield the text of each file of a cluster, skipping those that cannot be read."""
    for path in audit.paths:
        with contextlib.suppress(OSError):
            yield path.read_bytes().decode(errors="replace") if path.is_file() else ""


def _unjudged_start_scripts(audit: Audit) -> Iterator[UnjudgedItem]:
    """Yield a record with a checksum for each start script that may change the servers' settings. The audit lists such
    a script only as an assumption, so a comparison of two versions would otherwise miss an edit to it."""
    nodes = audit.configuration.deployment.nodes if audit.configuration else ()
    for place in dict.fromkeys(place for workload in nodes for place in workload.start_scripts):
        what = "a start script may change the settings of the servers"
        yield UnjudgedItem(UnjudgedKind.FILE, place, what, Relevance.MINOR, digest=_script_digest(place))


def _script_digest(place: Place) -> str:
    """Return the checksum of the start script at ``place``; empty if the file cannot be read. For a script embedded in
    YAML, it covers only the key that holds the script and its value. Otherwise it covers the whole file."""
    if not place.path.is_file() or (file := text_file(place.path, place.name)) is None:
        return ""
    lines = file.lines
    if place.path.suffix.lower() not in YAML or not 0 < place.line <= len(lines):
        return digest_of(file.text)
    keys_above = (index for index in reversed(range(place.line)) if _YAML_KEY.match(lines[index]))
    key_line, *following = lines[next(keys_above, 0) :]
    depth = len(key_line) - len(key_line.lstrip(" -"))

    def is_in_value(line: str) -> bool:
        """Return whether a line still belongs to the key's value: it is blank, indented further, or a list item."""
        return not line[:depth].strip() and line[depth : depth + 1] in ("", " ", "-")

    return digest_of(*(line.strip() for line in (key_line, *takewhile(is_in_value, following))))


def _has_measures(audit: Audit) -> bool:
    """Return whether an audit has judged any topic, and so has guarantees that can be compared."""
    return bool(audit.groups)
