"""Explains times without service that are no finding, and that the table of faults does not explain either."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.reasons import Sentence, SentenceKind
from checkers.verdict import Record

LONG_S: Final = 3.0
"""A shorter stall is only a figure."""


def service_remarks(facts: Facts, records: Sequence[Record]) -> Iterator[Sentence | str]:
    """Yield a sentence about a long stall of the consumers that began with no fault, and one about a long outage
    in which no progress was owed."""
    details = {record.checker: record.details for record in records}
    standstill = details.get(CheckCode.RECOVERY_TIME, {}).get("standstill")
    if (
        standstill
        and standstill["seconds"][1] is None
        and any(record.counts.get("never handled") for record in records)
    ):
        standstill = None  # the explanation of the unhandled messages says more
    if standstill and standstill["seconds"][0] > LONG_S:
        begin, end = standstill["from"], standstill["to"]
        is_first = all(begin * 1e9 < window.inject_begin for window in facts.windows)
        cause = "before any fault" if is_first else "with no fault"
        until = "to the end of the load" if standstill["seconds"][1] is None else f"to {end:.1f} s"
        yield Sentence(
            SentenceKind.STANDSTILL,
            f"Consumers stalled from {begin:.1f} s {until} while messages waited"
            + (f"; that began {cause}." if facts.windows else "."),
        )
    yield from details.get(CheckCode.PROGRESS_WITH_QUORUM, {}).get("not owed", ())[:1]
