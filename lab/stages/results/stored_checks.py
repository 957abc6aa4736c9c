"""Reads the stored results of a user's own checkers, so that a run can be shown without executing that code."""

from typing import Any

import msgspec

from checkers.declarations.check_names import CheckCode, is_check_file
from checkers.history.meta import Meta
from checkers.results.verdict import Anomaly, Record, Severity, Validity, call_result_of
from checkers.safe_files import read_regular
from checkers.text.escaping import visible_line
from lab.recording.rundir import RunDir
from lab.stages.results.trusted_code import TrustedCode


class _Anomaly(msgspec.Struct, frozen=True):
    type: str
    severity: Severity
    text: str


class _Record(msgspec.Struct, frozen=True):
    checker: str
    title: str
    valid: Any
    reasons: tuple[str, ...] = ()
    counts: dict[str, int] = {}
    anomalies: tuple[_Anomaly, ...] = ()
    truncated: bool = False
    details: dict[str, Any] = {}
    judged_nothing: str = ""


class _Verdict(msgspec.Struct, frozen=True):
    records: tuple[_Record, ...] = ()


def stored_records(folder: RunDir, meta: Meta, trusted: TrustedCode) -> list[Record]:
    """Return the records in verdict.json of the checks that need code which `trusted` lacks: the user's own checks, and
    that of an own model. Without a readable verdict there are none."""
    try:
        stored = msgspec.json.decode(read_regular(folder.verdict, folder.path), type=_Verdict).records
        records = [_record(one) for one in stored]
        for record in records:
            call_result_of(record)  # damaged details raise here, and not while they are shown
    except OSError, msgspec.DecodeError:
        return []
    lacks_model = meta.traits.model is not None and meta.traits.model.is_own and trusted.model is None
    return [
        one
        for one in records
        if (is_check_file(one.checker) and one.checker not in trusted.checks)
        or (lacks_model and one.checker == CheckCode.OPERATIONS_LINEARIZABLE)
    ]


def _record(stored: _Record) -> Record:
    valid = Validity.VALID if stored.valid is True else Validity.INVALID if stored.valid is False else Validity.UNKNOWN
    return Record(
        stored.checker,
        visible_line(stored.title),
        valid,
        reasons=tuple(map(visible_line, stored.reasons)),
        counts=stored.counts,
        anomalies=tuple(Anomaly(one.type, one.severity, visible_line(one.text)) for one in stored.anomalies),
        truncated=stored.truncated,
        details=stored.details,
        judged_nothing=stored.judged_nothing,
    )
