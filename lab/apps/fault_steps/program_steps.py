"""Builds the default faults of `lab try`: common broker failures and consumer crashes, fitted to a user's clients."""

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Final

from checkers.declarations.claims import Claims
from checkers.programs.standstill import RESUME_MIN_S
from lab.apps.fault_steps.faults import (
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
    isolation,
    on_leader,
    promotion,
    with_operator,
)
from lab.apps.fault_steps.target import NotApplicableError, Target
from lab.apps.program_faults.fault_names import (
    CONNECTED,
    CRASH,
    DATABASE_AWAY,
    FURTHER_FAILOVER,
    LATER_CRASHES,
    LOST_ANSWERS,
    OF_SPARED_NODES,
    ONLY,
    ORDERLY_STOP,
    OWN_NODE_DIES,
    OWN_NODE_FREEZES,
    PRODUCER_CRASH,
    PRODUCER_CUT,
    SENDS_FAIL,
)
from lab.apps.programs.untried import Obstruction
from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.fault_tables import SERVICE
from lab.plan.plan import MIN_TIME_LIMIT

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
AWAY: Final = "1s"
"""So long a stopped program stays dead."""
RETRIES_S: Final = 5.0
"""Clients usually retry a send, or wait for its answer, for about so long."""
BACKLOG_BEFORE_S = 2.0
"""Consumers that would empty the queue are frozen so long before a fault."""
BACKLOG_S = 6.0
"""How long these consumers stay frozen."""


def consumer_stops(consumers: int) -> list[Step]:
    """Return the faults that stop each of so many consumers, one after the other."""
    return _followed_by([], *_stops_of_consumers(max(1, consumers)))


def adapted_steps(event: str, steps: Sequence[Step], target: Target) -> list[Step]:
    """Return the faults of the event with this name, together with those that programs need in it."""
    kind = {KILL_LEADER: KILL, PAUSE_LEADER: PAUSE}.get(event)
    if kind is None or "until" not in steps[0]:  # without a failover, the leader's fault stops every program
        return _with_backlog(steps, target)
    lasting = {"until": SERVICE, "for": duration(target.claims.election_s + RESUME_MIN_S)}
    return [*_with_backlog(steps, target), *_on_spared_nodes(target, kind, LEADER, lasting)]


def default_faults(
    target: Target,
    returns: str,
    consumers: int,
    *,
    once: bool = False,
    obstruction: Obstruction | None = None,
    may_replace_first: bool = False,
    has_database: bool = False,
) -> tuple[list[Step], Obstruction | None]:
    """Return the faults of `lab try` for a plan without any, and why they put no weak answer at risk, if so.

    They are the failovers, the stops of so many ``consumers``, an outage of the database for each if they have one, an
    outage that the producer must notice, with ``once`` a loss of answers, and the producer's crash.
    An ``obstruction`` leaves out that outage, and one by bounds all but the
    failovers. ``returns`` is the plan's key of that name. A second promotion is safe only if the first has kept the
    promise, and the former leader has returned as the system demands. Otherwise it is left out, or with
    ``may_replace_first`` takes the place of the first failover.
    """
    steps = default_steps(target)
    if obstruction is Obstruction.BOUNDS:
        return steps, obstruction
    claims = target.claims
    outage: list[Step] = []
    procedure = claims.return_procedure
    if steps and _may_hide_failover(claims) and obstruction is not Obstruction.OPTIONS:
        outage = [{"id": SENDS_FAIL, "kind": KILL.format(target.of_group("followers")), "for": duration(RETRIES_S)}]
        obstruction = None
    elif not (claims.weak_answer_s and target.needs_operator and any(step["id"] == OPERATOR for step in steps)):
        obstruction = None
    elif not _keeps_promise_at_promotion(claims):
        obstruction = Obstruction.PROMOTION
    elif obstruction is not None:
        pass
    elif claims.to_copy_after_promotion is None and (procedure is None or returns == procedure.returns):
        outage = _loss_of_weak_answers(target, "")
    elif may_replace_first:
        steps = _followed_by([], _loss_of_weak_answers(target, ONLY))
    else:
        obstruction = Obstruction.PROMOTION
    answers = [{"id": LOST_ANSWERS, "kind": "partition:one-way-in:producer", "for": duration(RETRIES_S + 1)}]
    of_programs = [*_stops_of_consumers(consumers), *_database_outages(consumers) * has_database]
    return _followed_by(steps, *of_programs, outage, answers * once, _producer_crash()), obstruction


def status_faults(target: Target) -> list[Step]:
    """Return the faults of a trial that only tests whether the producer checks the send status; none if the cluster
    gives no weak answers, or may lose other messages with them.

    The producer's crash follows, since only after that the lab waits for the messages in an outbox.
    """
    if not (target.claims.weak_answer_s and target.needs_operator and _keeps_promise_at_promotion(target.claims)):
        return []
    return _followed_by([], _loss_of_weak_answers(target, ""), _producer_crash())


def time_limit_of(steps: Sequence[Step]) -> str:
    """Return the shortest time limit within which all these faults are due."""
    due_s: dict[str, float] = {"": 0.0}
    over_s = dict(due_s)
    for step in steps:
        since_s = over_s[step["after"]] if "after" in step else due_s[step.get("during", "")]
        due_s[step["id"]] = since_s + Duration.parse(step["at"]).s
        over_s[step["id"]] = due_s[step["id"]] + (0 if "until" in step else Duration.parse(step.get("for", "0s")).s)
    return duration(max(MIN_TIME_LIMIT.s, max(due_s.values()) + 1))


def _followed_by(steps: Sequence[Step], *series: Sequence[Step]) -> list[Step]:
    """Return faults with further series of them, each of which begins when the one before is over."""
    joined = list(steps)
    for first, *others in filter(None, series):
        last = next((step["id"] for step in reversed(joined) if "for" in step), None)
        when = {"after": last} if last else {"await_service": duration(WARM_UP_S)}
        joined += [{"at": "0s", **when, **first}, *others]
    return joined


def _stops_of_consumers(consumers: int) -> list[list[Step]]:
    """Return the crashes and an orderly stop of each consumer. Each waits until that consumer's work is held."""
    crashes = [(name, "") for name in (CRASH, *(f"{later}{{}}" for later in LATER_CRASHES))]
    return [
        [{"id": name.format(number), "kind": f"kill:consumer-{number}{option}", "for": AWAY}]
        for number in range(1, consumers + 1)
        for name, option in (*crashes, (ORDERLY_STOP, ",signal=TERM"))
    ]


def _database_outages(consumers: int) -> list[list[Step]]:
    """Return an outage for each consumer, which waits until its work is held; one if there is no consumer."""
    away = {"kind": "disconnect:database", "for": duration(RETRIES_S + 1)}
    return [[{"id": DATABASE_AWAY.format(number), **away}] for number in range(1, max(1, consumers) + 1)]


def _producer_crash() -> list[Step]:
    return [
        {"id": PRODUCER_CUT, "kind": "partition:isolate-producer", "until": PRODUCER_CRASH},
        {"id": PRODUCER_CRASH, "kind": "kill:producer", "during": PRODUCER_CUT, "at": duration(RETRIES_S), "for": AWAY},
    ]


def _keeps_promise_at_promotion(claims: Claims) -> bool:
    """Return whether the follower that the lab promotes has every acknowledged message."""
    is_safe = claims.to_copy is None and claims.written and claims.copies > 1
    return is_safe and (claims.copies == claims.replicas or claims.has_comparable_followers)


def _may_hide_failover(claims: Claims) -> bool:
    """Return whether the cluster elects a leader so quickly that no send may fail, and can lose all followers for a
    while without a loss of messages."""
    return claims.successor == "majority" and claims.replicas > 2 and claims.synced and claims.election_s < RETRIES_S


def _loss_of_weak_answers(target: Target, prefix: str) -> list[Step]:
    """The followers are dead until the leader has answered without them, which `provoke_weak_answers` waits for. It is
    killed before they return, and one of them is promoted."""
    away, loss, promoted = (prefix + name for name in FURTHER_FAILOVER)
    kill = {"id": loss, "kind": KILL.format(target.of_group("leader")), "during": away, "at": "0s"}
    return [
        {"id": away, "kind": KILL.format(target.of_group("followers")), "until": loss},
        kill | {"outlasts": [promoted], "for": FROZEN},
        {"id": promoted, "kind": promotion(target)["kind"], "after": away, "at": "500ms"},
    ]


def default_steps(target: Target) -> list[Step]:
    """Return the default faults that every program must outlast: the leader is killed, and the next one is cut off from
    the other nodes. Where an operator must promote a follower, that happens only once."""
    kill, cut = (_possible_steps(faults, target) for faults in (on_leader(KILL), isolation))
    steps = _with_backlog(kill or cut, target)
    if not kill:
        return steps
    if not cut or target.needs_operator:
        return [*steps, *_on_own_node(target, LEADER)]
    later = cut[0] | {"id": "isolation", "after": LEADER, "at": BETWEEN_FAULTS}
    return [*steps, later, *_on_own_node(target, later["id"])]


def _possible_steps(faults: Callable[[Target], list[Step]], target: Target) -> list[Step]:
    try:
        return with_operator(faults(target), target)
    except NotApplicableError, PlanError:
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
