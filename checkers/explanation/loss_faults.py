"""Decides beside which faults a lost message stands. Every check, table and page asks here, so that all of them agree
with the sentences that explain the loss."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final
from weakref import WeakKeyDictionary

from checkers.explanation.loss_evidence import IN_FLIGHT_NS, Loss, losses
from checkers.explanation.loss_explanations import LossExplanation, explain_loss
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TAKES_COPIES
from checkers.facts.fault_windows import Window
from checkers.facts.loss_causes import Cause, loss_causes
from checkers.history.columns import Int


@dataclass(frozen=True, slots=True)
class Blame:
    """The ids of the faults that together cost a message, in the order of time. Without `is_proven`, the one fault is
    only the nearest in time, or `UNATTRIBUTED`."""

    faults: tuple[str, ...]
    is_proven: bool


@dataclass(frozen=True, slots=True)
class _Explained:
    """The explained losses of a run, with the blame for each of their sends, and for each cause that has only one."""

    losses: Sequence[tuple[Loss, LossExplanation]]
    by_row: Mapping[int, Blame]
    by_cause: Mapping[Cause, Blame]


_EXPLAINED: Final[WeakKeyDictionary[Facts, _Explained]] = WeakKeyDictionary()


def explained_losses(facts: Facts) -> Sequence[tuple[Loss, LossExplanation]]:
    """Return the losses of acknowledged messages, the largest first, each with its explanation."""
    return _explained(facts).losses


def blames(facts: Facts, rows: Int) -> list[Blame]:
    """Return the faults that cost each of these sends its message.

    They are the faults that the explanation names. A message without an explanation, such as one with a weaker answer,
    goes with the explained ones of the same cause, or else with its cause (`checkers/facts/loss_causes.py`).
    """
    if not len(rows):
        return []
    explained = _explained(facts)
    store_losses = {window.id for window in facts.windows if window.has(*TAKES_COPIES)}
    return [
        explained.by_row.get(row)
        or explained.by_cause.get(cause)
        or Blame((cause.fault,), cause.at is not None or cause.fault in store_losses)
        for row, cause in zip(rows.tolist(), loss_causes(facts, rows), strict=True)
    ]


def causing_faults(facts: Facts, rows: Int) -> list[str]:
    """Return for each lost send the id of the last fault that its loss took."""
    return [blame.faults[-1] for blame in blames(facts, rows)]


def _explained(facts: Facts) -> _Explained:
    if facts not in _EXPLAINED:
        explained = [(loss, explain_loss(facts, loss)) for loss in losses(facts)]
        by_row: dict[int, Blame] = {}
        by_cause: dict[Cause, set[Blame]] = {}
        for loss, explanation in explained:
            if not explanation.faults:
                continue
            named = sorted(explanation.faults, key=lambda window: window.inject_begin)
            answered = facts.history.events.time[facts.history.sends.returned[loss.rows]].tolist()
            for row, at, cause in zip(loss.rows.tolist(), answered, loss_causes(facts, loss.rows), strict=True):
                by_row[row] = Blame(_first_on_each_node(named, at), is_proven=True)
                by_cause.setdefault(cause, set()).add(by_row[row])
        sole = {cause: found.pop() for cause, found in by_cause.items() if len(found) == 1}
        _EXPLAINED[facts] = _Explained(explained, by_row, sole)
    return _EXPLAINED[facts]


def _first_on_each_node(named: Sequence[Window], answered: int) -> tuple[str, ...]:
    """Return the ids of the named faults that hit a message: on each node, the first of each kind after its answer. Of
    two power cuts of the same nodes, each costs the messages before it."""
    hit: set[tuple[str, str]] = set()
    ids = []
    for window in named:
        targets = {(window.family, node) for node in window.targets}
        if window.inject_end + IN_FLIGHT_NS >= answered and not targets <= hit:
            hit |= targets
            ids.append(window.id)
    return tuple(ids or dict.fromkeys(window.id for window in named))
