"""Reads from a history what the lab did in an operator's place beyond the test plan, such as restarting a hung node."""

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Final

import msgspec

from checkers.facts.faults.restarts import OPERATOR_RESTART, failed_starts, recorded_values
from checkers.results.fault_row import Proof
lazy from checkers.facts.facts import Facts

OPERATOR_ACTION: Final = "operator-action"


class Action(StrEnum):
    """What the lab has done to some nodes. The values stand in histories, so they never change."""

    RESTARTED = "restarted"  # they ran, and had stopped serving
    STARTED = "started"  # they had exited
    STARTED_AFTER_LOAD = "started-after-load"  # likewise, and no healing had started them
    RESTARTED_AFTER_HANG = "restarted-after-hang"
    ROLLED_BACK = "rolled-back"  # they did not start with the change of a rolling restart
    REPLACED = "replaced"  # they were destroyed, and an empty spare took their place
    DEMOTED = "demoted"  # they still led after the promotion of another node
    STOPPED = "stopped"  # they still ran when another node of their group was to be promoted
    EMPTIED_STORE = "emptied-store"  # they had led before a promotion
    COPIED_STORE = "copied-store"  # they got the store of a promoted node
    RESET_PROGRESS = "reset-progress"  # they were promoted, and had copied progress that was ahead of their log
    LOWERED_OFFSETS = "lowered-offsets"  # they were promoted, and consumers may have been ahead of their log
    CREATED_TOPICS = "created-topics"  # they lead with an empty store


class OperatorAction(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One action, and the value of an event ``operator-action``."""

    action: Action = Action.RESTARTED_AFTER_HANG  # the event ``operator-restart`` names none
    nodes: tuple[str, ...]
    index: int = 0
    time: int = 0


def operator_actions(facts: Facts) -> list[OperatorAction]:
    """Return the actions of a run in the order of time."""
    history = facts.history
    actions = [
        *recorded_values(history, OPERATOR_ACTION, OperatorAction),
        *recorded_values(history, OPERATOR_RESTART, OperatorAction),
        *_actions_of_healings(facts),
    ]
    return sorted((action for action in actions if action.nodes), key=lambda action: action.time)


def _actions_of_healings(facts: Facts) -> Iterator[OperatorAction]:
    """Yield the starts that a healing needed beside undoing its fault. A supervisor needs no operator."""
    supervised = facts.history.meta.supervised
    failed = {(start.fault, start.node) for start in failed_starts(facts.history) if not start.awaited}
    for fault in facts.faults:
        evidence = fault.evidence.get("heal")
        nodes_by_action = {
            Action.RESTARTED: _restarted(evidence),
            Action.STARTED: [node for node in _listed(evidence, "exited") if node not in supervised],
        }
        if fault.roll and fault.healed is Proof.TRUE:
            nodes_by_action[Action.ROLLED_BACK] = [node for node in fault.targets if (fault.id, node) in failed]
        for action, nodes in nodes_by_action.items():
            yield OperatorAction(action=action, nodes=tuple(nodes), time=fault.heal_end)


def _restarted(evidence: object) -> list[str]:
    """Return the nodes that had given up, and that no other fault held. Earlier releases recorded only the former."""
    return _listed(evidence, "restarted" if isinstance(evidence, Mapping) and "restarted" in evidence else "gave_up")


def _listed(evidence: object, key: str) -> list[str]:
    nodes = evidence.get(key) if isinstance(evidence, Mapping) else None
    return [node for node in nodes if isinstance(node, str)] if isinstance(nodes, list) else []
