"""C16, loss-per-fault: how much did each fault cost? RPO as counts and intervals.

The check only measures: whether a loss is a violation is decided by C1 (a lost SEND_OK always is). A bound in the plan
turns a measured value into a violation. A lost message counts for every fault that its loss took
(`checkers/explanation/loss_faults.py`).
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.explanation.loss_faults import Blame, blames
from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window
from checkers.facts.loss_causes import UNATTRIBUTED, Cause, loss_causes
from checkers.history.columns import Int
from checkers.reasons import ReasonKind
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LOSS_PER_FAULT
TITLE: Final = "data lost per fault"


@dataclass(frozen=True, slots=True)
class Loss:
    """What one fault cost, with times in seconds. `age` is how old the oldest lost acknowledgement was when the
    fault took effect. `shared_with` has the other faults that the same losses took. Without `is_proven`, the fault is
    only the nearest in time to all of them."""

    fault: str
    promised: int
    weak: int
    undecided: int
    age: tuple[float, float]
    acked_during: int
    acked_during_span: tuple[float, float] | None
    longest_run: int
    shared_with: tuple[str, ...] = ()
    is_proven: bool = True

    def to_json(self) -> dict[str, Any]:
        """Return plain values."""
        return {
            "fault": self.fault,
            "lost SEND_OK": self.promised,
            "lost weaker": self.weak,
            "rpo_count": [self.promised, self.promised + self.undecided],
            "rpo_time": [round(self.age[0], 3), round(self.age[1], 3)],
            "acked_during_lost": self.acked_during,
            "acked_during": None if self.acked_during_span is None else [round(t, 3) for t in self.acked_during_span],
            "longest_run": self.longest_run,
            "shared_with": list(self.shared_with),
            "proven": self.is_proven,
        }


def losses(facts: Facts) -> list[Loss]:
    """Measure what each fault cost. Losses that no fault explains come last."""
    lost = facts.lost
    promised = np.concatenate([lost.lost, lost.vanished])
    by_fault: dict[str, dict[str, list[int]]] = {}
    blames_by_fault: dict[str, set[Blame]] = {}
    for kind, rows in (("promised", promised), ("weak", lost.weak), ("undecided", lost.undecided)):
        for row, blame in zip(rows.tolist(), blames(facts, rows), strict=True):
            for fault in blame.faults:
                by_fault.setdefault(fault, {}).setdefault(kind, []).append(row)
                blames_by_fault.setdefault(fault, set()).add(blame)
    windows: dict[str, Window | None] = {window.id: window for window in facts.windows}
    windows |= dict.fromkeys(by_fault.keys() - windows.keys())
    return [
        _measure(facts, window, by_fault.get(fault, {}), blames_by_fault.get(fault, set()))
        for fault, window in windows.items()
    ]


def _measure(facts: Facts, window: Window | None, rows: dict[str, list[int]], blamed: set[Blame]) -> Loss:
    sends = facts.history.sends
    time = facts.history.events.time
    promised = np.array(rows.get("promised", []), dtype=np.int64)
    acked = time[sends.returned[promised]] if len(promised) else np.zeros(0, dtype=np.int64)
    age = (0.0, 0.0)
    during = np.zeros(0, dtype=np.int64)
    if window is not None and len(promised):
        before = acked[acked < window.inject_end]
        if len(before):
            oldest = int(before.min())
            age = (max(0, window.inject_begin - oldest) / 1e9, max(0, window.inject_end - oldest) / 1e9)
        during = np.sort(acked[acked >= window.inject_end])
    fault = window.id if window is not None else UNATTRIBUTED
    return Loss(
        fault=fault,
        promised=len(promised),
        weak=len(rows.get("weak", [])),
        undecided=len(rows.get("undecided", [])),
        age=age,
        acked_during=len(during),
        acked_during_span=(int(during[0]) / 1e9, int(during[-1]) / 1e9) if len(during) else None,
        longest_run=_longest_run(facts, promised),
        shared_with=tuple(sorted({name for blame in blamed for name in blame.faults} - {fault})),
        is_proven=not blamed or any(blame.is_proven for blame in blamed),
    )


def _longest_run(facts: Facts, lost: Int) -> int:
    """Return the most acknowledged messages lost one after another in any queue, by the offsets answered."""
    sends = facts.history.sends
    if not len(lost):
        return 0
    is_lost = np.zeros(len(sends), dtype=bool)
    is_lost[lost] = True
    rows = np.flatnonzero(facts.promised & (sends.offset >= 0))
    order = rows[np.lexsort((sends.begin[rows], sends.offset[rows], sends.queue[rows]))]
    longest = 1
    run = 0
    queue = -1
    for number, bad in zip(sends.queue[order].tolist(), is_lost[order].tolist(), strict=True):
        run = run + 1 if bad and number == queue else int(bad)
        queue = number
        longest = max(longest, run)
    return longest


def check_loss(facts: Facts) -> Record:
    """Run C16."""
    findings = Findings(NAME, TITLE)
    measured = losses(facts)
    bounds = facts.history.meta.bounds
    lost = facts.lost
    findings.counts["lost SEND_OK"] = len(lost.lost) + len(lost.vanished)
    findings.counts["lost weaker"] = len(lost.weak)
    findings.counts["undecided SEND_OK"] = len(lost.undecided)
    findings.details["losses"] = [loss.to_json() for loss in measured]
    findings.details["taken over"] = _costly_changes(facts)
    promise = facts.history.meta.words.an_acknowledgement
    findings.details["promise"] = f"only {promise} is a promise; acknowledged-survive decides whether one was broken"
    for loss in measured:
        findings.metrics[f"RPO {loss.fault} messages"] = (loss.promised, loss.promised + loss.undecided)
        findings.metrics[f"RPO {loss.fault} s"] = (round(loss.age[0], 3), round(loss.age[1], 3))
        _bounded(facts, findings, loss, "rpo_count", loss.promised, loss.promised + loss.undecided, bounds.rpo_count)
        _bounded(facts, findings, loss, "rpo_s", loss.age[0], loss.age[1], bounds.rpo_s)
        _bounded(facts, findings, loss, "lost_weak", loss.weak, loss.weak, bounds.lost_weak)
    if bounds.lost_weak is not None and len(lost.weak_undecided):
        findings.doubt(
            f"{len(lost.weak_undecided)} messages with a weaker status are missing, and the drain proves nothing"
        )
    used = np.unique(facts.send_queue[facts.promised])
    open_queues = [queue for queue in used.tolist() if queue >= 0 and not facts.drain.decided[queue]]
    if len(lost.undecided):
        text = f"{len(lost.undecided)} acknowledged messages are missing where the drain proves nothing"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif open_queues:
        text = f"{len(open_queues)} of {len(used)} queues were not drained so that loss could be decided"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    return findings.record()


_BOUNDED: Final = {
    "rpo_count": "messages {acknowledged} that it lost",
    "rpo_s": "seconds that the oldest acknowledgement it lost was old when it struck",
    "lost_weak": "messages answered with a weaker status that it lost",
}


def _costly_changes(facts: Facts) -> list[dict[str, Any]]:
    """Return the changes of term that lost messages, each with the instants between which it happened, the fault and
    the number of messages: all of them, and those with a weaker answer."""
    rows = np.concatenate([facts.lost.lost, facts.lost.vanished, facts.lost.weak])
    counted: dict[Cause, list[bool]] = {}
    for row, cause, blame in zip(rows, loss_causes(facts, rows), blames(facts, rows), strict=True):
        if cause.at is not None:
            counted.setdefault(replace(cause, fault=blame.faults[-1]), []).append(bool(facts.weak[row]))
    return [
        {
            "group": change.group,
            "term": change.term,
            "at": [round(t / 1e9, 3) for t in change.at or ()],
            "fault": change.fault,
            "lost": len(weak),
            "weaker": sum(weak),
        }
        for change, weak in sorted(counted.items(), key=lambda pair: (pair[0].group, pair[0].term or 0))
    ]


def _bounded(
    facts: Facts, findings: Findings, loss: Loss, bound_name: str, lower: float, upper: float, bound: float | None
) -> None:
    """Compare a measured value with its bound in the plan: proven above it is a violation, possibly above it is
    undecided."""
    if bound is None or upper <= bound:
        return
    proven = lower > bound
    measured = f"{lower:g}" if lower == upper else f"between {lower:g} and {upper:g}"
    subject = _BOUNDED[bound_name].format(acknowledged=facts.history.meta.words.acknowledged)
    text = f"fault {loss.fault}: {subject}: {measured}, allowed are {bound:g} ({bound_name})"
    severity = Severity.VIOLATION if proven else Severity.UNDECIDED
    findings.found(Anomaly("rpo-exceeded", severity, text, fault=loss.fault))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_loss,
    question="How many messages did each fault destroy, and how old were they (RPO)?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.ALWAYS,
    findings={"rpo-exceeded": "The loss is larger than the bound `rpo_count`, `rpo_s` or `lost_weak`."},
)
