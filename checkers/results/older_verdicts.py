"""Fills in the fields that a verdict.json of an earlier brokerlab release lacks, so that old runs still open.

Some of them were stored only as sentences. This module matches the wording of those releases, which never changes.
"""

import re
from collections.abc import Iterable
from typing import Any, Final

import msgspec

from checkers.declarations.check_names import CheckCode, name_of
from checkers.results.summary import RECOVERY_VERSION, Interval, RecoveryState, worst_recovery

_INTERRUPTED: Final = ("the run was interrupted", "the run was cut short: what its plan had still to do")
_UNDECIDED_CHECKS: Final = re.compile(r"([a-z, -]+) could not be decided\.")


class _Record(msgspec.Struct):
    checker: str = ""
    valid: Any = None
    counts: dict[str, int] = {}
    version: int = 1
    reasons: tuple[str, ...] = ()


class _Fault(msgspec.Struct):
    rto: dict[str, Any] | None = None


class _Stored(msgspec.Struct):
    """The keys of a verdict.json from which the missing values follow."""

    verdict: str | None = None  # release 0.1.0 has no summary, and only `valid`
    valid: Any = None
    why: tuple[str, ...] = ()
    rto_s: Interval | None = None
    interrupted: bool | None = None
    records: tuple[_Record, ...] = ()
    faults: tuple[_Fault, ...] = ()

    def record(self, code: str) -> _Record:
        """Return the record of a check; it is empty if the check did not run."""
        return next((record for record in self.records if record.checker == code), _Record())


def missing_values(text: bytes) -> dict[str, Any]:
    """Return the members of `Summary` that the `text` of a verdict.json lacks or has wrong, by their names; none if it
    is of this release. Raises ValueError if it is damaged."""
    stored = msgspec.json.decode(text, type=_Stored)
    values = {} if stored.verdict is not None else _summary_of_first_release(stored)
    if stored.interrupted is None:
        reasons = [reason for record in stored.records for reason in record.reasons]
        unknown = tuple(name_of(record.checker) for record in stored.records if record.valid == "unknown")
        values["interrupted"] = _was_interrupted([*stored.why, *reasons])
        values["undecided_checks"] = _undecided_checks(stored.why) if stored.verdict == "invalid" else unknown
    if (rto_s := values.get("rto_s", stored.rto_s)) and _may_understate_downtime(stored):
        values["rto_s"] = (rto_s[0], None)
    return values


def _summary_of_first_release(stored: _Stored) -> dict[str, Any]:
    """Return the verdict and the figures of a run of release 0.1.0, from its checks. Raises ValueError."""
    verdict = msgspec.convert(stored.valid, str)
    counts = stored.record(CheckCode.ACKNOWLEDGED_SURVIVE).counts
    has_sent = bool(counts.get("attempted"))
    return {
        "verdict": verdict,
        "passed": verdict == "valid",
        "acknowledged": counts.get("SEND_OK", 0) if has_sent else None,
        "lost": counts.get("lost", 0) + counts.get("vanished", 0) if has_sent else None,
        "undecided": counts.get("lost (undecided)", 0) if has_sent else None,
        "rto_s": worst_recovery(fault.rto for fault in stored.faults),
    }


def _may_understate_downtime(stored: _Stored) -> bool:
    """Tell whether an earlier release may have measured the longest downtime too short, so that it has no upper bound.

    The first version of the check took a weaker status for service, and later ones measured only up to the next fault.
    """
    recovery = stored.record(CheckCode.RECOVERY_TIME)
    if not recovery.checker or recovery.version >= RECOVERY_VERSION:
        return False
    if recovery.version == 1 and stored.record(CheckCode.ACKNOWLEDGED_SURVIVE).counts.get("weaker status"):
        return True
    return any(fault.rto and fault.rto.get("state") == RecoveryState.CENSORED for fault in stored.faults)


def _was_interrupted(sentences: Iterable[str]) -> bool:
    """Tell whether the sentences of a verdict and the reasons of its checks say that the run was interrupted. An
    invalid verdict may say so only in a reason of history-sound."""
    return any(sentence.lower().startswith(_INTERRUPTED) for sentence in sentences)


def _undecided_checks(sentences: Iterable[str]) -> tuple[str, ...]:
    """Return the names of the checks that the sentences of an invalid verdict list as undecided."""
    for sentence in sentences:
        if listed := _UNDECIDED_CHECKS.fullmatch(sentence):
            return tuple(re.split(", | and ", listed[1]))
    return ()


def handover_in(done: str) -> str:
    """Return the evidence ``handover`` for the step of a roll that was recorded with only the text of what was done."""
    if done.startswith("no handover: "):
        return "failed"
    return "done" if any(words in done for words in (" to hand over ", " to step down", " appointed ")) else "none"
