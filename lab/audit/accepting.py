"""What --accept excuses: a rule everywhere with ID, or in some topics with ID:PATTERN."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from fnmatch import fnmatchcase

from lab.audit.rules import KNOWN_DEFECT, PROMISES_LESS
from lab.findings.finding import Finding
from lab.plans.synonyms import nearest


def is_excused(kind: str, topic: str, accepted: Collection[str]) -> bool:
    """Return whether one of the words of --accept covers this id in this topic."""
    kinds = (kind, KNOWN_DEFECT) if kind.startswith(KNOWN_DEFECT) else (kind,)
    words = (word.partition(":") for word in accepted)
    return any(name in kinds and (not colon or fnmatchcase(topic, pattern)) for name, colon, pattern in words)


def with_accepted(findings: Iterable[Finding], accepted: Collection[str]) -> Iterator[Finding]:
    """Yield the findings, marked if they are accepted. One that is accepted for only some of its topics is split."""
    for finding in findings:
        excused = {topic: is_excused(finding.kind, topic, accepted) for topic in finding.topics or [""]}
        for state in sorted({*excused.values()}):
            topics = tuple(topic for topic in finding.topics if excused[topic] is state)
            yield replace(finding, topics=topics, is_accepted=state)


def unused_notes(findings: Iterable[Finding], accepted: Collection[str]) -> Iterator[str]:
    """Yield a note for each id that nothing has. It is no mistake, since the finding may have been fixed."""
    kinds = sorted({finding.kind for finding in findings})
    for name in dict.fromkeys(word.partition(":")[0] for word in accepted):
        if name not in (*kinds, KNOWN_DEFECT, PROMISES_LESS):
            yield f"--accept {name} matches no finding{nearest(name, kinds) if kinds else ''}"
