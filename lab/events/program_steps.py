"""The faults with which users' programs are tried: those of the events, adapted to clients that are not the lab's."""

from collections.abc import Sequence
from typing import Final

from lab.background.fault_play import SPARED_NODE
from lab.background.program_targets import CONNECTED
from lab.errors import PlanError
from lab.events.catalogue import EVENTS
from lab.events.event import Event, Victim
from lab.events.faults import BACKLOG, BRIEF_S, CONSUMER, KILL, LEADER, Step, duration, first_step, with_window
from lab.events.target import NotApplicableError, Target
from nemesis.risk_window import Stopped

KILL_LEADER, ISOLATE_LEADER = "kill-leader", "isolate-leader"
BETWEEN_FAULTS: Final = "2s"
BACKLOG_BEFORE_S, BACKLOG_S = 2.0, 6.0
"""Consumers that would empty the queue are frozen from so long before a fault, for so long in all."""


def program_steps(event: Event, target: Target) -> list[Step]:
    """Return the faults of an event for programs. Raises what `Event.steps` raises."""
    steps = event.steps(target)
    if event.victim is Victim.CONSUMER:  # the kill comes with the first key after the pause, before the backlog is gone
        return [step | {"at": "0s"} if step["id"] == CONSUMER and step.get("after") else step for step in steps]
    return [*_with_backlog(steps, target), *(_on_spared_node(target, LEADER) if event.name == KILL_LEADER else ())]


def default_steps(target: Target) -> list[Step]:
    """Return the faults of `lab try` for a plan without any: the leader is killed, and the next one is cut off from the
    other nodes. Where an operator must promote a follower, that happens only once."""
    kill, isolation = (_possible_steps(name, target) for name in (KILL_LEADER, ISOLATE_LEADER))
    steps = _with_backlog(kill or isolation, target)
    if not kill:
        return steps
    if not isolation or target.needs_operator:
        return [*steps, *_on_spared_node(target, LEADER)]
    later = isolation[0] | {"id": "isolation", "after": LEADER, "at": BETWEEN_FAULTS}
    return [*steps, later, *_on_spared_node(target, later["id"])]


def _possible_steps(name: str, target: Target) -> list[Step]:
    try:
        return next(event for event in EVENTS if event.name == name).steps(target)
    except (NotApplicableError, PlanError):
        return []


def _on_spared_node(target: Target, after: str) -> list[Step]:
    """Where any node takes a program's messages, the program may not notice the end of the leader. Its own node is then
    killed, too."""
    if len(target.topology.brokers) < 2 or target.needs_operator:
        return []
    kind = with_window(target, KILL.format(CONNECTED), Stopped.REPLICATION)
    return [first_step(SPARED_NODE, kind, after=after, at=BETWEEN_FAULTS, **{"for": duration(BRIEF_S)})]


def _with_backlog(steps: Sequence[Step], target: Target) -> list[Step]:
    """A queue from which consumers remove messages has something to lose only while they are behind."""
    if not steps or not target.claims.consuming_removes or target.no_consumers:
        return list(steps)
    first = {key: value for key, value in steps[0].items() if key != "await_service"}
    pause = first_step(BACKLOG, "pause:consumer", **{"for": duration(BACKLOG_S)})
    return [pause, first | {"during": BACKLOG, "at": duration(BACKLOG_BEFORE_S)}, *steps[1:]]
