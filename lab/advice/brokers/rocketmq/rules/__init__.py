"""RocketMQ's own rules of the audit. Each `Rule` checks a `DeployedCluster`, and so knows every single node."""

import functools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from lab.advice.brokers.rocketmq.deployment.cluster import DeployedCluster
from lab.advice.findings.finding import AffectedParts, Finding, Where, joined_places
from lab.advice.findings.rule import Check, Match, Rule, rules_in
from lab.advice.grouping import grouped
from lab.plan.settings.formats.text_files import places_text

SOURCE: Final = "RocketMQ, BrokerStartup.java, BrokerConfig.java and MessageStoreConfig.java"
_SUBJECT: Final = "\0"  # stands for a group or a broker while matches are compared


def own_rules() -> tuple[Rule[DeployedCluster], ...]:
    """Return the rules of the modules in this package. Each reports a problem once, however many groups have it."""
    return tuple(
        replace(rule, source=rule.source or SOURCE, check=functools.partial(_merged_matches, rule.check))
        for rule in rules_in(__name__)
    )


def findings(cluster: DeployedCluster, paths: Mapping[str, Path] | None = None) -> tuple[Finding, ...]:
    """Return what these rules alone find in a cluster, the most severe first."""
    found = (finding for rule in own_rules() for finding in rule.findings(cluster, paths))
    return tuple(sorted(found, key=lambda finding: finding.severity))


def _merged_matches(check: Check[DeployedCluster], cluster: DeployedCluster) -> Iterator[Match]:
    alike = grouped(check(cluster), lambda match: replace(_with_subject(match, _SUBJECT), place=""))
    names = frozenset(name for broker in cluster.broker for name in (broker.name, broker.group))
    for pattern, matches in alike.items():
        affected = frozenset(match.subject or str(match.place) for match in matches)
        subjects = [*dict.fromkeys(match.subject for match in matches)]
        subject = f"each of {', '.join(subjects)}" if subjects[1:] else subjects[0]
        extent = AffectedParts(affected, names - affected)
        yield replace(_with_subject(pattern, subject), place=_all_places(matches), extent=extent)


def _with_subject(match: Match, subject: str) -> Match:
    """Return the same match for another group or broker."""
    if not match.subject:
        return match
    texts = {name: getattr(match, name).replace(match.subject, subject) for name in ("problem", "cost", "change")}
    return replace(match, **texts, subject=subject)


def _all_places(matches: Sequence[Match]) -> Where:
    first = matches[0].place
    texts = [str(match.place) for match in matches]
    text = places_text(texts) if matches[1:] else places_text(texts, limit=None)
    places = [match.place for match in matches if isinstance(match.place, Where)]
    if not isinstance(first, Where):
        return Where(text)
    return replace(first, text=text, parts=joined_places(places).parts)
