"""Implements `lab audit --accept`, which tolerates a rule everywhere (ID) or in some topics (ID:PATTERN)."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from lab.advice.findings.finding import ConsumerName, Finding
from lab.plan.synonyms import nearest


def is_excused(finding: Finding, topic: str, accepted: Collection[str]) -> bool:
    """Return whether one of the ``accepted`` values of --accept (ID or ID:PATTERN) covers a finding for ``topic``.

    For example, single-copy:tmp-* covers the finding single-copy for the topic tmp-1. If ``topic`` is empty, the
    pattern is matched with the finding's file. The pattern of a stream also covers each of its consumers.
    """
    names = (topic, topic.stream) if isinstance(topic, ConsumerName) else (topic or finding.file_name,)
    for value in accepted:
        rule_id, colon, pattern = value.partition(":")
        if rule_id in finding.ids and (not colon or any(fnmatchcase(name, pattern) for name in names)):
            return True
    return False


def mark_accepted(findings: Iterable[Finding], accepted: Collection[str]) -> Iterator[Finding]:
    """Yield the findings with `is_accepted` set according to the values of --accept. A finding that is accepted for
    only some of its topics is split in two."""
    for finding in findings:
        excused = {topic: is_excused(finding, topic, accepted) for topic in finding.topics or [""]}
        for is_accepted in sorted({*excused.values()}):
            topics = tuple(topic for topic in finding.topics if excused[topic] is is_accepted)
            yield replace(finding, topics=topics, is_accepted=is_accepted)


def unused_accept_notes(
    findings: Sequence[Finding], accepted: Collection[str], exempt: Collection[str] = ()
) -> Iterator[str]:
    """Yield a note for each value of --accept that excuses no finding, unless its id is in ``exempt``.

    Such a value is not an error, since the finding may have been fixed.
    """
    for value in dict.fromkeys(accepted):
        rule_id = value.partition(":")[0]
        rule_findings = [finding for finding in findings if rule_id in finding.ids]
        is_used = any(
            is_excused(finding, topic, [value]) for finding in rule_findings for topic in finding.topics or [""]
        )
        if is_used or rule_id in exempt:
            continue
        known_ids = sorted({finding.kind for finding in findings})
        suggestion = nearest(rule_id, known_ids) if known_ids and not rule_findings else ""
        yield f"--accept {value} matches no finding{suggestion}"
