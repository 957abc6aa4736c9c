"""The faults with which users' programs are tried: those of the events, adapted to clients that are not the lab's."""

from collections.abc import Sequence
from typing import Final

from lab.background.fault_play import OWN_NODE_DIES, OWN_NODE_FREEZES
from lab.background.program_targets import CONNECTED
from lab.errors import PlanError
from lab.events.catalogue import EVENTS
from lab.events.event import Event, Victim
from lab.events.faults import BACKLOG, BRIEF_S, CONSUMER, KILL, LEADER, PAUSE, Step, duration, first_step
from lab.events.target import NotApplicableError, Target

KILL_LEADER, ISOLATE_LEADER = "kill-leader", "isolate-leader"
FOR_PROGRAMS: Final = (KILL_LEADER, ISOLATE_LEADER, "pause-leader", "restart", "kill-consumer")
"""The events of an assessment in which users' programs take part."""
BETWEEN_FAULTS: Final = "2s"
FROZEN: Final = "1s"
BACKLOG_BEFORE_S, BACKLOG_S = 2.0, 6.0
"""Consumers that would empty the queue are frozen from so long before a fault, for so long in all."""


def program_steps(event: Event, target: Target) -> list[Step]:
    """Return the faults of one of the events `FOR_PROGRAMS`. Raises what `Event.steps` raises."""
    steps = event.steps(target)
    if event.victim is Victim.CONSUMER:  # the kill comes with the first key after the pause, before the backlog is gone
        return [step | {"at": "0s"} if step["id"] == CONSUMER and step.get("after") else step for step in steps]
    return _with_backlog(steps, target)


def default_steps(target: Target) -> list[Step]:
    """Return the faults of `lab try` for a plan without any: the leader is killed, and the next one is cut off from the
    other nodes. Where an operator must promote a follower, that happens only once."""
    kill, isolation = (_possible_steps(name, target) for name in (KILL_LEADER, ISOLATE_LEADER))
    steps = _with_backlog(kill or isolation, target)
    if not kill:
        return steps
    if not isolation or target.needs_operator:
        return [*steps, *_on_own_node(target, LEADER)]
    later = isolation[0] | {"id": "isolation", "after": LEADER, "at": BETWEEN_FAULTS}
    return [*steps, later, *_on_own_node(target, later["id"])]


def _possible_steps(name: str, target: Target) -> list[Step]:
    try:
        return next(event for event in EVENTS if event.name == name).steps(target)
    except (NotApplicableError, PlanError):
        return []


def _on_own_node(target: Target, after: str) -> list[Step]:
    """A producer that uses a single node may not notice the end of another. Its own node freezes before it is killed,
    so that it takes with it what the producer has written without waiting for an answer."""
    if len(target.topology.brokers) < 2 or target.needs_operator:
        return []
    freeze = first_step(OWN_NODE_FREEZES, PAUSE.format(CONNECTED), after=after, at=BETWEEN_FAULTS, until=OWN_NODE_DIES)
    kill = {"id": OWN_NODE_DIES, "kind": KILL.format(CONNECTED), "during": OWN_NODE_FREEZES, "at": FROZEN}
    return [freeze, kill | {"for": duration(BRIEF_S)}]


def _with_backlog(steps: Sequence[Step], target: Target) -> list[Step]:
    """A queue from which consumers remove messages has something to lose only while they are behind."""
    if not steps or not target.consuming_removes or target.no_consumers:
        return list(steps)
    first = {key: value for key, value in steps[0].items() if key != "await_service"}
    pause = first_step(BACKLOG, "pause:consumer", **{"for": duration(BACKLOG_S)})
    return [pause, first | {"during": BACKLOG, "at": duration(BACKLOG_BEFORE_S)}, *steps[1:]]
