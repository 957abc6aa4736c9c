"""Reads the results about users' producers and consumers from histories that earlier brokerlab releases stored.

Those histories have the results as events, and lack the observations from which they are derived today.
"""

import contextlib
from collections.abc import Iterator
from typing import Final

import msgspec

from checkers.history.columns import History
from checkers.programs.result import UNPROVEN, ConsumerFigures
from checkers.results.verdict import Anomaly, Severity

PROGRAM_HANDLING: Final = "program-handling"
PROGRAM_FINDING: Final = "program-finding"
_KINDS: Final = (
    "never-handled",
    "stored-twice",
    "handled-twice",
    "standstill",
    "nothing-at-risk",
    "weak-acknowledgement",
    "restarted",
    "idle-consumer",
)


def has_stored_results(history: History) -> bool:
    """Return whether the history has findings or figures about programs."""
    return any(history.lab(name) for name in (PROGRAM_FINDING, PROGRAM_HANDLING))


def stored_findings(history: History) -> Iterator[Anomaly]:
    """Yield the findings. One with an unknown severity is undecided."""
    severities = {severity.value: severity for severity in Severity}
    for event in history.lab(PROGRAM_FINDING):
        value = event.value if isinstance(event.value, dict) else {}
        ops = (event.index,)
        severity = severities.get(str(value.get("severity")), Severity.UNDECIDED)
        kind = str(value["kind"]) if value.get("kind") in _KINDS else UNPROVEN
        yield Anomaly(kind, severity, str(value.get("text")), ops=ops, core=ops)


def stored_figures(history: History) -> Iterator[ConsumerFigures]:
    """Yield the figures of the consumers, without malformed ones."""
    for event in history.lab(PROGRAM_HANDLING):
        with contextlib.suppress(msgspec.ValidationError):
            yield msgspec.convert(event.value, ConsumerFigures)
