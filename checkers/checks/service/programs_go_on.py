"""C26, programs-go-on: did a user's own programs go on after the faults, and handle each message as often as demanded?

`lab try` and the pytest fixture watch the programs while they run, and record what they find.
"""

from __future__ import annotations

import contextlib
from typing import Final

import msgspec

from checkers.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.history.meta import PROGRAM_FINDING, PROGRAM_HANDLING
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.PROGRAMS_GO_ON
TITLE: Final = "programs go on, and handle every message"
KINDS: Final = (
    "never-handled",
    "stored-twice",
    "handled-twice",
    "standstill",
    "nothing-at-risk",
    "weak-acknowledgement",
    "restarted",
    "idle-consumer",
)


def check_programs(facts: Facts) -> Record:
    """Run C26. A severity that is not known makes the finding undecided."""
    findings, severities = Findings(NAME, TITLE), {severity.value: severity for severity in Severity}
    for event in facts.history.lab(PROGRAM_FINDING):
        value, place = event.value if isinstance(event.value, dict) else {}, (event.index,)
        severity = severities.get(str(value.get("severity")), Severity.UNDECIDED)
        kind = str(value["kind"]) if value.get("kind") in KINDS else "unproven"
        findings.found(Anomaly(kind, severity, str(value.get("text")), ops=place, core=place))
    for event in facts.history.lab(PROGRAM_HANDLING):
        with contextlib.suppress(msgspec.ValidationError):  # no verdict depends on the figures
            _add_figures(findings, msgspec.convert(event.value, _Handling))
    return findings.record()


class _Handling(msgspec.Struct):
    never_handled: int
    redelivered: int | None = None
    stall_s: float | None = None


def _add_figures(findings: Findings, handling: _Handling) -> None:
    findings.counts["never handled"] = handling.never_handled
    if handling.redelivered is not None:
        findings.counts["redelivered"] = handling.redelivered
    if handling.stall_s is not None:
        findings.metrics["consumer stall s"] = (handling.stall_s, handling.stall_s)
