"""What --accept excuses: a rule everywhere with ID, or in some topics with ID:PATTERN."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from lab.findings.finding import ConsumerName, Finding
from lab.plans.synonyms import nearest


def is_excused(finding: Finding, topic: str, accepted: Collection[str]) -> bool:
    """Return whether one of the words of --accept covers a finding in one of its topics, or without topics in the file
    that it is about. The pattern of a stream also covers each of its consumers."""
    names = (topic, topic.stream) if isinstance(topic, ConsumerName) else (topic or finding.file_name,)
    for rule, colon, pattern in (word.partition(":") for word in accepted):
        if rule in finding.ids and (not colon or any(fnmatchcase(name, pattern) for name in names)):
            return True
    return False


def with_accepted(findings: Iterable[Finding], accepted: Collection[str]) -> Iterator[Finding]:
    """Yield the findings, marked if they are accepted. One that is accepted for only some of its topics is split."""
    for finding in findings:
        excused = {topic: is_excused(finding, topic, accepted) for topic in finding.topics or [""]}
        for state in sorted({*excused.values()}):
            topics = tuple(topic for topic in finding.topics if excused[topic] is state)
            yield replace(finding, topics=topics, is_accepted=state)


def unused_notes(findings: Sequence[Finding], accepted: Collection[str], exempt: Collection[str] = ()) -> Iterator[str]:
    """Yield a note for each word that excuses nothing, unless its id is ``exempt``. That is no mistake, since the
    finding may have been fixed."""
    for word in dict.fromkeys(accepted):
        rule = word.partition(":")[0]
        same_rule = [finding for finding in findings if rule in finding.ids]
        if rule in exempt or any(is_excused(one, topic, [word]) for one in same_rule for topic in one.topics or [""]):
            continue
        known = sorted({finding.kind for finding in findings})
        yield f"--accept {word} matches no finding{nearest(rule, known) if known and not same_rule else ''}"
