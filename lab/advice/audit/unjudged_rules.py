"""Audit rules that report each thing that could not be checked, so that it is shown and `--accept` can tolerate it.

Pure.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from lab.advice.findings.finding import Counted, Finding, Location, Severity
from lab.advice.findings.rule import Match, Rule
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind


def _unjudged_rule(kind: UnjudgedKind, finds: str, cost: str, change: str) -> Rule[UnjudgedItem]:
    """Return the rule that reports one ``kind`` of thing that the audit has not judged, such as an unread file. The
    finding keeps the audit from passing if that thing may affect message loss, and is a note otherwise. The texts
    become the fields of the `Rule`."""

    def check(unjudged_item: UnjudgedItem) -> Iterator[Match]:
        """Yield a match for an unjudged item if it is of this rule's kind."""
        place = unjudged_item.place
        is_deciding = unjudged_item.relevance is Relevance.DECIDING
        if unjudged_item.kind is kind:
            yield Match(
                unjudged_item.what,
                str(place),
                location=Location(place.path, place.line or None, place.key) if place.path.parts else None,
                severity=None if is_deciding else Severity.FACT,
                cost=unjudged_item.cost,
                change=unjudged_item.next_step,
                command=unjudged_item.command,
                topics=unjudged_item.topics,
                harmed_by=unjudged_item.harmed_by,
                is_undecided=is_deciding,
            )

    return Rule(
        id=kind.value,
        finds=finds,
        severity=Severity.DOUBT,
        milder="a note if it decides nothing",
        cost=cost,
        change=change,
        counted=Counted.AS_UNJUDGED,
        check=check,
    )


RULES: Final = (
    _unjudged_rule(
        UnjudgedKind.FILE,
        "a file, profile, resource or command that the audit does not read",
        "the result does not cover it",
        "audit a dump of the running cluster",
    ),
    _unjudged_rule(
        UnjudgedKind.SETTING,
        "a setting that the lab neither applies nor judges",
        "no run and no forecast covers its effect",
        "test it with your own programs under `lab try`",
    ),
    _unjudged_rule(
        UnjudgedKind.TOPIC_OR_CLUSTER,
        "a topic or cluster whose settings cannot work or cannot be read",
        "nothing is known about its messages",
        "correct it, or add the missing files",
    ),
    _unjudged_rule(
        UnjudgedKind.NODE,
        "a node whose settings are unknown",
        "the result rests on the other nodes",
        "ask again when it answers, or audit the file that it starts with",
    ),
    _unjudged_rule(
        UnjudgedKind.SOURCE,
        "a call with a value that the lab cannot read; the code of a client without the extra `source`, in a language "
        "without rules, or with an unknown library",
        "the defaults of its library are judged, and not its calls",
        "test the application with `lab try`",
    ),
    _unjudged_rule(
        UnjudgedKind.BROKER,
        "a broker that the lab does not know, such as Redpanda",
        "nothing is known about its messages",
        "test it with `lab run` and a system file",
    ),
)


def unjudged_findings(unjudged_items: Iterable[UnjudgedItem]) -> list[Finding]:
    """Return one finding for each thing that was not judged, so that it is shown and --accept can excuse it."""
    return [finding for unjudged_item in unjudged_items for rule in RULES for finding in rule.findings(unjudged_item)]
