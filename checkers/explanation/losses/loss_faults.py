"""Decides which faults are blamed for each lost message, and adds them to the results of the checks.

Every table and page gets them from here, so that all agree with the sentences that explain the loss.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np

from checkers.checks.messages.acknowledgement_levels_hold import DURABILITY, LOST_BY_FAULT, lost_sends_of_table
from checkers.checks.messages.loss_per_fault import check_loss
from checkers.declarations.check_names import CheckCode
from checkers.explanation.command_explanations import AFTER_COMMAND
from checkers.explanation.losses.loss_explanations import explain_loss, unexplained
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.facts.causes.loss_causes import UNATTRIBUTED, Blame, Cause, loss_causes, nearest_fault
from checkers.facts.causes.loss_evidence import Loss, destroys_disk, joined_loss, may_have_taken
from checkers.facts.causes.loss_parts import loss_parts
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES
from checkers.history.columns import Int
from checkers.results.figure_names import UNKNOWN, WEAK_ACKNOWLEDGEMENT
from checkers.results.verdict import Record


@dataclass(frozen=True, slots=True)
class _Explained:
    """The explained losses of a run, with the blame for each of their sends, and for each cause that has only one."""

    losses: Sequence[tuple[Loss, LossExplanation]]
    by_row: Mapping[int, Blame]
    by_cause: Mapping[Cause, Blame]


_NO_FAULT: Final = Blame((UNATTRIBUTED,), is_proven=False)
_EXPLAINED: Final[WeakKeyDictionary[Facts, _Explained]] = WeakKeyDictionary()


def explained_losses(facts: Facts) -> Sequence[tuple[Loss, LossExplanation]]:
    """Return the losses of acknowledged messages, the largest first, each with its explanation."""
    return _explained(facts).losses


def blames(facts: Facts, rows: Int) -> list[Blame]:
    """Return the faults that cost each of these sends its message.

    They are the faults that the explanation names. A message that is undecided or got a weaker answer has none, and
    goes with the explained ones of the same cause, or else with its cause (`checkers/facts/causes/loss_causes.py`).
    """
    if not len(rows):
        return []
    explained = _explained(facts)
    store_losses = {fault.id for fault in facts.faults if fault.has(*TAKES_COPIES)}
    return [
        explained.by_row.get(row)
        or explained.by_cause.get(cause)
        or Blame((cause.fault,), cause.at is not None or cause.fault in store_losses)
        for row, cause in zip(rows.tolist(), loss_causes(facts, rows), strict=True)
    ]


def _explained(facts: Facts) -> _Explained:
    if facts not in _EXPLAINED:
        parts = [(part, explain_loss(facts, part)) for part in loss_parts(facts)]
        by_row: dict[int, Blame] = {}
        by_cause: dict[Cause, set[Blame]] = {}
        for part, explanation in parts:
            named = sorted(explanation.faults, key=lambda step: step.inject_begin)
            blame = Blame(tuple(dict.fromkeys(step.id for step in named)), is_proven=True)
            causes = loss_causes(facts, part.rows)
            blames_by_cause = {cause: blame if named else _by_time(facts, part, cause) for cause in set(causes)}
            by_row |= {row: blames_by_cause[cause] for row, cause in zip(part.rows.tolist(), causes, strict=True)}
            for cause in blames_by_cause if named else ():
                by_cause.setdefault(cause, set()).add(blame)
        # A fault has one figure, so messages that are only near it must not add to those that it has cost.
        proven = {fault for blame in set(by_row.values()) if blame.is_proven for fault in blame.faults}
        by_row |= {row: _NO_FAULT for row, blame in by_row.items() if not blame.is_proven and blame.faults[0] in proven}
        sole = {cause: found.pop() for cause, found in by_cause.items() if len(found) == 1}
        _EXPLAINED[facts] = _Explained(_joined(facts, parts), by_row, sole)
    return _EXPLAINED[facts]


def _by_time(facts: Facts, part: Loss, cause: Cause) -> Blame:
    """Return the fault for messages whose explanation names none. It is proven if they are known to have been in a log
    that its change of term replaced or that it shortened, or on the only disk."""
    early_enough = {step.id: step for step in facts.faults if step.inject_begin <= part.gone_by}
    if (fault := early_enough.get(cause.fault)) is None:
        nearest = nearest_fault(facts, int(part.rows[-1]))
        return Blame((nearest,), is_proven=False) if cause.at and nearest in early_enough else _NO_FAULT
    was_read = part.last_read >= 0
    group = facts.history.meta.groups.get(part.group)
    is_replaced = cause.at is not None and cause.at[0] <= part.gone_by and (was_read or part.is_displaced)
    is_only_disk = destroys_disk(fault) and group is not None and group.copies == 1
    hit_holder = fault.has(*TAKES_COPIES) and fault.touches([part.holder]) and may_have_taken(fault, part)
    return Blame((fault.id,), is_replaced or (hit_holder and (was_read or is_only_disk)))


def _joined(facts: Facts, parts: Sequence[tuple[Loss, LossExplanation]]) -> list[tuple[Loss, LossExplanation]]:
    """Join the parts of one holder that have the same cause, faults and advice. Return the largest loss first."""
    alike: dict[tuple[object, ...], list[tuple[Loss, LossExplanation]]] = {}
    for part, explanation in parts:
        leaders = (part.acknowledger,) if explanation.cause == AFTER_COMMAND else (part.holder, part.next_leader)
        key = (part.group, *leaders, part.in_every_log, *_gist(explanation))
        alike.setdefault(key, []).append((part, explanation))
    losses: list[tuple[Loss, LossExplanation]] = []
    for members in alike.values():
        loss = joined_loss([part for part, _ in members])
        first = members[0][1]
        if len(members) > 1:
            is_unexplained = first.cause in (UNKNOWN, WEAK_ACKNOWLEDGEMENT)
            whole = unexplained(facts, loss) if is_unexplained else explain_loss(facts, loss)
            members = [(loss, whole)] if _gist(whole) == _gist(first) else members
        losses += members
    return sorted(losses, key=lambda pair: (-len(pair[0].rows), pair[0].group, pair[0].holder, pair[0].sent))


def _gist(explanation: LossExplanation) -> tuple[object, ...]:
    return explanation.cause, *(fault.id for fault in explanation.faults), *explanation.change.arguments()


# --- Adds to the records of finished checks which faults have cost the missing messages.


def with_blamed_faults(facts: Facts, record: Record) -> Record:
    """Return a record with the fault of each finding about a missing message, and with its tables of losses by fault.

    Its result stays the same, except in one case: the bounds of loss-per-fault hold for each fault, so if all losses
    together exceed one, only the blamed faults can decide that check.
    """
    if record.checker == CheckCode.LOSS_PER_FAULT:
        return check_loss(facts, partial(blames, facts))
    if record.checker == CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD:
        record = _with_losses_by_level(facts, record)
    rows = [anomaly.missing_send for anomaly in record.anomalies if anomaly.missing_send is not None]
    blame_by_row = dict(zip(rows, blames(facts, np.array(rows, dtype=np.int64)), strict=True))
    anomalies = (
        anomaly
        if anomaly.missing_send is None
        else replace(anomaly, fault=blame_by_row[anomaly.missing_send].faults[-1])
        for anomaly in record.anomalies
    )
    return replace(record, anomalies=tuple(anomalies))


def _with_losses_by_level(facts: Facts, record: Record) -> Record:
    table = record.details.get(DURABILITY, ())
    if not any(row["lost"] for row in table):
        return record
    lost_sends = lost_sends_of_table(facts)
    table = [
        row | {LOST_BY_FAULT: _losses_by_fault_kind(facts, lost)} for row, lost in zip(table, lost_sends, strict=True)
    ]
    return replace(record, details={**record.details, DURABILITY: table})


def _losses_by_fault_kind(facts: Facts, lost: Int) -> dict[str, int]:
    """Count lost sends by the kinds of the faults that caused the loss, such as {"kill and partition": 3}."""
    kind_of = {step.id: step.kind for step in facts.faults}
    counts: Counter[str] = Counter()
    for blame in blames(facts, lost):
        kinds = dict.fromkeys(kind_of.get(fault, fault) for fault in blame.faults)
        counts[" and ".join(kinds)] += 1
    return dict(sorted(counts.items()))
