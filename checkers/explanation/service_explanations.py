"""Explains outages that break no guarantee and that the verdict's table of faults does not show.

For example, new clients could not send, or one replica group was down while others served.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.service.group_outages import avoided_group_outages
from checkers.facts.service.new_clients import new_clients
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.summary import time_away
from checkers.results.verdict import Record

LONG_S: Final = 3.0
"""A shorter outage is only a figure."""


def service_remarks(facts: Facts, records: Sequence[Record]) -> Iterator[Sentence | str]:
    """Yield sentences about new clients that could not send, a group that was down, a long outage of the consumers
    that began with no fault, and a long outage in which no progress was owed."""
    details = {record.checker: record.details for record in records}
    yield from _failed_new_clients(facts)
    yield from _longest_group_outage(facts, details.get(CheckCode.RECOVERY_TIME, {}).get("service", {}))
    outage = details.get(CheckCode.RECOVERY_TIME, {}).get("standstill")
    if outage and outage["seconds"][1] is None and any(record.counts.get("never handled") for record in records):
        outage = None  # the explanation of the unhandled messages says more
    if outage and outage["seconds"][0] > LONG_S:
        yield Sentence(SentenceKind.STANDSTILL, _consumer_outage_text(facts, outage))
    yield from details.get(CheckCode.PROGRESS_WITH_QUORUM, {}).get("not owed", ())[:1]


def _consumer_outage_text(facts: Facts, outage: Mapping[str, Any]) -> str:
    """Return the sentence about an outage of consumers that is no fault's downtime."""
    begin = outage["from"]
    until = "to the end of the load" if outage["seconds"][1] is None else f"to {outage['to']:.1f} s"
    if outage.get("passed_over"):
        return f"Consumers handled nothing of one queue from {begin:.1f} s {until}, but went on with others."
    is_first = all(begin * 1e9 < fault.inject_begin for fault in facts.faults)
    cause = "before any fault" if is_first else "with no fault"
    ending = f"; that began {cause}." if facts.faults else "."
    return f"Consumers stalled from {begin:.1f} s {until} while messages waited{ending}"


def _failed_new_clients(facts: Facts) -> Iterator[Sentence]:
    """Yield a sentence if clients that started during the load could not send."""
    failed = [client for client in new_clients(facts.history) if not client.has_sent]
    if failed:
        subject = "A new client" if len(failed) == 1 else f"{len(failed)} new clients"
        errors = ", ".join(dict.fromkeys(client.error or "no answer" for client in failed))
        text = f"{subject} that started at {failed[0].started_s:.1f} s could not send ({errors})."
        yield Sentence(SentenceKind.NEW_CLIENT, text)


def _longest_group_outage(facts: Facts, recoveries: Mapping[str, Any]) -> Iterator[Sentence]:
    """Yield a sentence about the longest outage of a group that producers avoided, since the downtime of their sends
    does not show it. `recoveries` has the recovery time of each fault."""
    outages = [outage for rto in recoveries.values() for outage in avoided_group_outages(rto)]
    if not outages:
        return
    longest = max(outages, key=lambda outage: outage.seconds)
    was_noticed = any(time_away(rto)[0] for rto in recoveries.values())
    others = "Other groups" if was_noticed else f"The {facts.history.meta.words.topic} stayed available: other groups"
    yield Sentence(
        SentenceKind.GROUP_DOWN,
        f"{longest.group} acknowledged nothing for {longest.seconds:.1f} s. "
        f"{others} acknowledged {longest.acknowledged_by_others:,} sends in that time.",
    )
