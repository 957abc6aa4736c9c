"""Compares one cluster with its former self."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import takewhile
from typing import Final

from lab.audit.baseline.guesses import no_longer_stated, with_same_guesses
from lab.audit.baseline.regressions import changed_omissions, new_findings
from lab.audit.baseline.rules import not_compared
from lab.audit.baseline.topics import topic_differences
from lab.audit.result import Audit, merged
from lab.discovery.listing import YAML
from lab.errors import PlanError
from lab.findings.finding import Counted, Finding
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.deployment import Deployment
from lab.settings.formats.text_files import Place, text_file

_YAML_KEY: Final = re.compile(r"[ -]*[\w.-]+:(?: |$)")


def cluster_differences(
    new: Audit, old: Audit, *, zones: str | None = None, topic: str | None = None
) -> tuple[Finding, ...]:
    """Return the changes by which ``new`` promises less, those that were not judged, and what is gone. The options are
    those with which it was audited."""
    findings = [*changed_omissions(compared_omissions(new), compared_omissions(old)), *no_longer_stated(new, old)]
    findings += _of_new_volumes(new, old)
    try:
        new, old = with_same_guesses(new, old, zones)
    except PlanError as error:
        reason = " ".join(str(error).split())
        findings.append(not_compared(f"no guess of the nodes or the version fits both sides: {reason}", new.title))
    counting = {Counted.IF_VERSION_CHANGED} if new.version != old.version else set()
    if _has_measures(new) and _has_measures(old):
        findings += topic_differences(new, old, topic)
    elif old.configuration is not None or new.configuration is None:  # little is known of a baseline that was refused
        had_replicas = not old.groups or any(group.judged.subject.claims.replicas > 1 for group in old.groups)
        counting |= {Counted.IF_NEW, Counted.BY_MEASURE, *([Counted.IF_NEW_WITH_REPLICAS] if had_replicas else ())}
    else:
        counting = set()
    findings += new_findings(new.findings, old.findings, counting)
    return merged(replace(finding, is_accepted=False) for finding in findings)


def _of_new_volumes(new: Audit, old: Audit) -> Iterator[Finding]:
    """Yield a finding if a cluster in Kubernetes is renamed, since its volumes are named after it."""
    now, before = (audit.configuration.deployment if audit.configuration else Deployment() for audit in (new, old))
    has_volumes = any(nodes.is_pod and nodes.storage and nodes.storage.value.outlives_pod for nodes in before.nodes)
    if has_volumes and now.name and before.name and now.name != before.name:
        yield not_compared(f"{before.name} is renamed to {now.name}, whose pods get new, empty volumes", new.title)


def compared_omissions(audit: Audit) -> list[Omission]:
    """Return the omissions of a whole cluster that count, each with a digest. One that has none stands for all files of
    the cluster. Those of single topics are compared with their topics."""
    omissions = audit.cluster_omissions if _has_measures(audit) else audit.omissions
    counting = [*filter(_is_compared, omissions), *_start_scripts(audit)]
    if all(omission.digest for omission in counting):
        return counting
    of_files = digest_of(*sorted(map(digest_of, texts_of(audit))))
    return [replace(omission, digest=omission.digest or of_files) for omission in counting]


def _is_compared(omission: Omission) -> bool:
    """Return whether a change of an omission may change what the cluster promises."""
    if omission.kind is Omitted.BROKER:
        return omission.weight is Weight.DECIDING
    return omission.kind is not Omitted.SOURCE and omission.weight is not Weight.DEVELOPMENT


def texts_of(audit: Audit) -> Iterator[str]:
    """Yield the content of the files of a cluster."""
    for path in audit.paths:
        with contextlib.suppress(OSError):
            yield path.read_bytes().decode(errors="replace") if path.is_file() else ""


def _start_scripts(audit: Audit) -> Iterator[Omission]:
    """Yield the scripts that may change the settings of the servers, which the audit names as an assumption."""
    nodes = audit.configuration.deployment.nodes if audit.configuration else ()
    for place in dict.fromkeys(place for workload in nodes for place in workload.start_scripts):
        what = "a start script may change the settings of the servers"
        yield Omission(Omitted.FILE, place, what, Weight.MINOR, digest=_script_digest(place))


def _script_digest(place: Place) -> str:
    """Return the checksum of a script: its file, or in YAML the member in which it stands. Empty if that is unknown."""
    if not place.path.is_file() or (file := text_file(place.path, place.name)) is None:
        return ""
    lines = file.lines
    if place.path.suffix.lower() not in YAML or not 0 < place.line <= len(lines):
        return digest_of(file.text)
    starts = (number for number in reversed(range(place.line)) if _YAML_KEY.match(lines[number]))
    first, *rest = lines[next(starts, 0) :]
    depth = len(first) - len(first.lstrip(" -"))
    inner = takewhile(lambda line: not line[:depth].strip() and line[depth : depth + 1] in ("", " ", "-"), rest)
    return digest_of(*(line.strip() for line in (first, *inner)))


def _has_measures(audit: Audit) -> bool:
    return bool(audit.groups)
