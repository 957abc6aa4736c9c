"""The faults with which users' programs are tried: those of the events, adapted to clients that are not the lab's."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from checkers.programs.standstill import RESUME_MIN_S
from lab.errors import PlanError
from lab.events.catalogue import EVENTS
from lab.events.event import Event, Victim
from lab.events.faults import (
    BACKLOG,
    BRIEF_S,
    KILL,
    LEADER,
    OPERATOR,
    PAUSE,
    WARM_UP_S,
    Step,
    duration,
    first_step,
    promotion,
)
from lab.events.target import NotApplicableError, Target
from lab.plans.duration import Duration
from lab.plans.fault_tables import SERVICE
from lab.plans.plan import MIN_TIME_LIMIT
from lab.programs.fault_names import (
    CONNECTED,
    FOLLOWERS_AWAY,
    FURTHER_BACKLOGS,
    FURTHER_FAILOVER,
    KILLS_AT_WORK,
    LONE_LEADER,
    OF_SPARED_NODES,
    ONLY,
    OWN_NODE_DIES,
    OWN_NODE_FREEZES,
)
from lab.programs.untried import WEAK_ANSWERS_S, Obstruction, may_hide_failover

KILL_LEADER = "kill-leader"
ISOLATE_LEADER = "isolate-leader"
PAUSE_LEADER = "pause-leader"
KILL_CONSUMER = "kill-consumer"
LAGGING_FOLLOWERS = "lag-then-lose-leader"
FOR_PROGRAMS: Final = (KILL_LEADER, ISOLATE_LEADER, PAUSE_LEADER, "restart", KILL_CONSUMER)
"""The events of an assessment in which users' programs take part."""
BETWEEN_FAULTS: Final = "2s"
BEFORE_SPARED_NODE: Final = "1s"
FROZEN: Final = "1s"
KILLS_TIME_LIMIT: Final = "60s"
"""The time limit of a plan with all kills of a consumer. Its run ends with the last kill that is needed."""
AWAY_AGAIN: Final = "1s"
"""So long a consumer stays dead after each kill but the first."""
BACKLOG_BEFORE_S = 2.0
"""Consumers that would empty the queue are frozen so long before a fault."""
BACKLOG_S = 6.0
"""How long these consumers stay frozen."""


def program_steps(event: Event, target: Target) -> list[Step]:
    """Return the faults of one of the events `FOR_PROGRAMS`. Raises what `Event.steps` raises."""
    steps = event.steps(target)
    if event.victim is Victim.CONSUMER:
        return _kills_at_work()
    kind = {KILL_LEADER: KILL, PAUSE_LEADER: PAUSE}.get(event.name)
    if kind is None or "until" not in steps[0]:  # without a failover, the leader's fault stops every program
        return _with_backlog(steps, target)
    lasting = {"until": SERVICE, "for": duration(target.claims.election_s + RESUME_MIN_S)}
    return [*_with_backlog(steps, target), *_on_spared_nodes(target, kind, LEADER, lasting)]


def default_faults(
    target: Target, returns: str, *, may_replace_first: bool = False
) -> tuple[list[Step], Obstruction | None]:
    """Return the faults of `lab try` for a plan without any, and why they put no weak answer at risk, if so.

    ``returns`` is the plan's key of that name. A second promotion is safe only if the first has kept the promise, and
    the former leader has returned as the system demands. Otherwise its faults are left out, or with
    ``may_replace_first`` take the place of the first failover. Where retries may hide a failover, the followers are
    killed at the end, so that sends fail.
    """
    steps = default_steps(target)
    claims = target.claims
    if steps and may_hide_failover(claims):
        if not target.no_consumers:
            return steps, Obstruction.CONSUMERS
        away = {"id": FOLLOWERS_AWAY, "kind": KILL.format(target.of_group("followers")), "for": duration(BRIEF_S)}
        return [*steps, away | {"after": steps[-1]["id"], "at": "0s"}], None
    is_safe = claims.to_copy is None and claims.written and claims.copies > 1
    if not (claims.weak_answer_s and target.needs_operator and any(step["id"] == OPERATOR for step in steps)):
        return steps, None
    if not (is_safe and (claims.copies == claims.replicas or claims.has_comparable_followers)):
        return steps, Obstruction.PROMOTION
    procedure = claims.return_procedure
    if claims.to_copy_after_promotion is None and (procedure is None or returns == procedure.returns):
        return [*steps, *_loss_of_weak_answers(target, "", after=LEADER, at="0s")], None
    if may_replace_first:
        return _loss_of_weak_answers(target, ONLY, at="0s", await_service=duration(WARM_UP_S)), None
    return steps, Obstruction.PROMOTION


def time_limit_of(steps: Sequence[Step]) -> str:
    """Return the shortest time limit within which all `default_faults` are due."""
    delay_s = max((Duration.parse(step["at"]).s for step in steps if step["id"].endswith(LONE_LEADER)), default=0)
    if steps and steps[-1]["id"] == FOLLOWERS_AWAY:  # it follows the fixed length of the fault before it
        delay_s = MIN_TIME_LIMIT.s
    return duration(max(MIN_TIME_LIMIT.s, delay_s + 1))


def _loss_of_weak_answers(target: Target, prefix: str, **when: str) -> list[Step]:
    """The followers are dead until the leader answers without them. It is killed before they return, and one of them is
    promoted. A cut would not do, since clients may give up on a send before the leader gives up on its followers."""
    away, loss, promoted = (prefix + name for name in FURTHER_FAILOVER)
    weak_s = duration(target.claims.weak_answer_s + WEAK_ANSWERS_S)
    kill = {"id": loss, "kind": KILL.format(target.of_group("leader")), "during": away, "at": weak_s}
    return [
        {"id": away, "kind": KILL.format(target.of_group("followers")), "until": loss, **when},
        kill | {"outlasts": [promoted], "for": FROZEN},
        {"id": promoted, "kind": promotion(target)["kind"], "after": away, "at": "500ms"},
    ]


def default_steps(target: Target) -> list[Step]:
    """Return the default faults that every program must outlast: the leader is killed, and the next one is cut off from
    the other nodes. Where an operator must promote a follower, that happens only once."""
    kill, isolation = (_possible_steps(name, target) for name in (KILL_LEADER, ISOLATE_LEADER))
    steps = _with_backlog(kill or isolation, target)
    if not kill:
        return steps
    if not isolation or target.needs_operator:
        return [*steps, *_on_own_node(target, LEADER)]
    later = isolation[0] | {"id": "isolation", "after": LEADER, "at": BETWEEN_FAULTS}
    return [*steps, later, *_on_own_node(target, later["id"])]


def _kills_at_work() -> list[Step]:
    """Return pairs of faults: a pause leaves the consumer a backlog, and a kill ends the pause and hits it at work."""
    steps: list[Step] = []
    for backlog, kill in zip((BACKLOG, *FURTHER_BACKLOGS), KILLS_AT_WORK, strict=True):
        pause = first_step(backlog, "pause:consumer", until=kill)
        if steps:
            pause |= {"after": steps[-1]["id"], "at": BETWEEN_FAULTS}
        away = {"for": AWAY_AGAIN if steps else duration(BRIEF_S)}
        steps += [
            pause,
            {"id": kill, "kind": "kill:consumer", "during": backlog, "at": duration(BACKLOG_BEFORE_S)} | away,
        ]
    return steps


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
    brief = {"for": duration(BRIEF_S)}
    if target.no_consumers:
        return [freeze, kill | brief]
    brief["until"] = SERVICE  # fixed lengths would add up to more than the shortest time limit
    return [freeze, kill | brief, *_on_spared_nodes(target, KILL, OWN_NODE_DIES, brief)]


def _on_spared_nodes(target: Target, kind: str, after: str, lasting: Step) -> list[Step]:
    """Return faults of this kind for the programs that use a single node, which the earlier faults have not hit."""
    ids = () if target.needs_operator else OF_SPARED_NODES[: len(target.topology.brokers) - 1]
    return [
        first_step(fault_id, kind.format(CONNECTED), after=earlier, at=BEFORE_SPARED_NODE, **lasting)
        for earlier, fault_id in pairwise([after, *ids])
    ]


def _with_backlog(steps: Sequence[Step], target: Target) -> list[Step]:
    """A queue from which consumers remove messages has something to lose only while they are behind."""
    if not steps or not target.consuming_removes or target.no_consumers:
        return list(steps)
    first = {key: value for key, value in steps[0].items() if key != "await_service"}
    pause = first_step(BACKLOG, "pause:consumer", **{"for": duration(BACKLOG_S)})
    return [pause, first | {"during": BACKLOG, "at": duration(BACKLOG_BEFORE_S)}, *steps[1:]]
