"""The failure scenario old-master-returns of `lab assess`: a replaced leader comes back, and then its successor fails.

The reported result is that of the broker's procedure for such a return after a promotion. A second run shows what
happens without it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from checkers.declarations.claims import Claims
from lab.advice.events import evidence, promises
from lab.advice.events.event import Event, Operator
from lab.advice.events.forecasts import forecast_of
from lab.advice.events.user_topic import Subject
from lab.advice.findings.forecast import Failure, Forecast
from lab.apps.fault_steps import faults
from lab.apps.fault_steps.faults import FIRST_PROMOTION, FORMER_LEADER, LAG, LEADER, OPERATOR, Step
from lab.apps.fault_steps.target import NotApplicableError, Target
from lab.plan.schedules.tolerated_faults import with_promotion
from nemesis.targets import LONGEST_LOG, RESTARTED

WITH_OWN_STORE: Final = "as-slave"
TAIL_S: Final = 2.0
"""For so long the first leader stores sends that no follower gets."""
LONG_TAIL_S: Final = 16.0
"""The same where it keeps that tail, and its successor relies on its confirmations. The successor must not have stored
as much when it is back."""
CUT_AFTER_KILL_S: Final = 4.0
"""The cut outlasts the kill, since the kernel would still send what the dead leader had written to its sockets."""
PROMOTION_DELAY: Final = "1s"
ROUTE_POLL_S: Final = 1.0


def _failover_and_failback(target: Target, *, is_prepared: bool) -> list[Step]:
    """Return the plan's faults for two failovers: the leader dies with messages that no follower has, returns as a
    follower, and takes over again when its successor is killed.

    With `is_prepared`, the operator follows the vendor's procedure for the return, and the second failover waits until
    all replicas have caught up. Otherwise it comes as soon as sends are acknowledged.
    """
    if not target.needs_operator:
        raise NotApplicableError("No operator promotes a follower in this cluster.")
    faults.refuse_untried(target.claims, faults.KILL)
    keeps_store = not is_prepared or target.claims.return_procedure is None
    tail_s = LONG_TAIL_S if keeps_store and target.claims.copies > 1 else TAIL_S
    kill = faults.KILL.format(target.of_group("leader"))
    cut = faults.first_step(LAG, faults.replication_cut(target.claims))
    cut["for"] = faults.duration(tail_s + CUT_AFTER_KILL_S)
    first_kill = {"id": FORMER_LEADER, "kind": kill, "during": LAG, "at": faults.duration(tail_s)}
    first_promotion = faults.promotion(target) | {"id": FIRST_PROMOTION, "during": FORMER_LEADER, "at": PROMOTION_DELAY}
    second_kill: Step = {"id": LEADER, "kind": kill, "after": FORMER_LEADER, "at": "0s"}
    second_kill |= {"await_recovery": True} if is_prepared else {"await_service": faults.duration(faults.WARM_UP_S)}
    if target.claims.needed_replicas < target.claims.replicas:
        (second_kill,) = faults.loss_of_leader(target, second_kill)
    else:  # no send is acknowledged before the killed node is back
        second_kill["until"] = OPERATOR
    return [cut, first_kill | {"until": FIRST_PROMOTION}, first_promotion, second_kill, _second_promotion(target)]


def _second_promotion(target: Target) -> Step:
    """Return the plan's step that promotes a follower after the second leader is killed.

    The former leader is chosen, unless the cluster avoids a loss only if the operator picks the follower with the
    longest log.
    """
    claims = target.claims
    if claims.replicas == 2:
        follower = "follower"
    else:
        follower = LONGEST_LOG if claims.has_comparable_followers else RESTARTED
    return {"id": OPERATOR, "kind": f"promote:{target.of_group(follower)}", "during": LEADER, "at": PROMOTION_DELAY}


def _load_keys(target: Target) -> dict[str, Any]:
    """Return the entries of the plan's table [load] that make clients refresh their routes every `ROUTE_POLL_S`; empty
    if they need none.

    Otherwise the run would wait for a slow refresh after each of its two failovers.
    """
    return {"route_poll": faults.duration(ROUTE_POLL_S)} if _has_slow_routes(target) else {}


def _has_slow_routes(target: Target) -> bool:
    """Return whether the clients ask name servers for routes less often than this event needs."""
    return target.claims.abilities.has_name_servers and target.route_poll_s > ROUTE_POLL_S


def _return_procedure_keys(target: Target) -> dict[str, str]:
    """Return the entry of the plan's table [cluster] that says with which data the former leader restarts: as the
    vendor's documented procedure prescribes, or with its own store if there is no procedure."""
    procedure = target.claims.return_procedure
    return {"returns": WITH_OWN_STORE if procedure is None else procedure.returns}


def _operator_actions(claims: Claims) -> Mapping[str, str]:
    """Return, by kind of fault, a sentence for the report about what the lab did in place of a human operator.

    The sentence for "promote" says how the former leader returned.
    """
    procedure = claims.return_procedure
    done = "The former leader returned with its store." if procedure is None else procedure.done
    return {**claims.operated_faults, "promote": done}


def _setup_notes(target: Target) -> Iterator[str]:
    """Yield sentences about how the run of this event differs from the user's cluster in production."""
    if _has_slow_routes(target):
        yield f"Clients asked for routes every {ROUTE_POLL_S:g} s, and not every {target.route_poll_s:g} s."


def _with_users_routes(event: Event) -> Event:
    """Return the event with clients that refresh their routes as often as the user's."""
    return replace(event, load_for=lambda _: {}, setup_notes=lambda _: ())


def _forecast(event: Event, claims: Claims) -> Forecast:
    """Return the outcome that the cluster's guarantees (`claims`) predict for this failure scenario, without a run.

    If the vendor documents a procedure for a former leader's return, the prediction assumes that it is followed, and
    its text names the procedure's risk.
    """
    forecast = forecast_of(replace(event, forecast=None), claims)
    if (procedure := claims.return_procedure) is None:
        return forecast
    extent = forecast.extent or "with the manual's procedure"
    return replace(forecast, extent=extent, why=f"{forecast.why} {procedure.risk}")


def _fit_to_subject(event: Event, subject: Subject) -> Event:
    """Return this failure scenario adapted to the assessed cluster (`subject`): ``--accept lag-then-lose-leader`` also
    accepts its loss, if the cluster loses the same messages in both scenarios.

    That is so if the cluster acknowledges messages that no follower has, since the first promotion already loses them.
    """
    is_same_loss = not promises.with_lagging_followers(with_promotion(subject.claims)).holds
    return replace(event, accepted_with="lag-then-lose-leader") if is_same_loss else event


WITHOUT_PROCEDURE: Final = Event(
    name="old-master-returns-unprepared",
    title="Without the procedure, the old leader returns with its own store",
    help="",
    faults=partial(_failover_and_failback, is_prepared=False),
    promise=lambda _: promises.Promised(False, "Only the manual's procedure is promised to be safe."),
    evidence=(evidence.tail_was_left, evidence.queue_had_messages),
    operator=Operator.PROMOTES,
    failures=(Failure.BROKER_DOWN, Failure.PROCESS_ENDS, Failure.LEADER_ALONE, Failure.SECOND_FAILURE),
    preparations=(LAG, FORMER_LEADER, FIRST_PROMOTION),
    load={"consumers": 0},
    load_for=_load_keys,
    cluster=lambda _: {"returns": WITH_OWN_STORE},
    settings=lambda target: procedure.to_lengthen_tail if (procedure := target.claims.return_procedure) else {},
    operated=lambda _: {},
    is_long=True,
    repeats=0,
)

OLD_MASTER_RETURNS: Final = Event(
    name="old-master-returns",
    gates_only_loss=True,
    title="The old leader returns after a promotion and then the new one fails",
    help="where an operator promotes: the leader dies with a tail that was never replicated, returns as a follower by "
    "the manual's procedure, and takes over again when its successor is killed; the store is aged",
    details="""
        The event exists for RocketMQ's masters and slaves, Valkey without Sentinels, and a system file with `promote`.

        First the load fills the log until every replica has a second file. For that the lab makes the files small and
        the messages large. If it cannot see a file roll, it waits for four seconds of messages.

        The replication is cut, and the leader is killed with a tail that no follower has. That takes 2 s, or 16 s if it
        will keep its store and sends wait for a follower.

        The lab promotes a follower, and starts the former leader as a follower. Apache RocketMQ's gets a copy of the
        promoted slave's store; in other systems it keeps its own. The row is undecided if it does not catch up.

        When all replicas are level, the new leader is killed and the former one is promoted. Among several slaves of
        RocketMQ, the one with the longest log is.

        Clients ask for routes every second, unless `--downtime` is given.

        Apache RocketMQ gets a second run in which the former master keeps its store, if the settings promise to survive
        the event and nothing was lost. The row reports both runs, and the first one counts for the exit code. The
        return with an empty store takes minutes, and is left to `lab run rocketmq/emptied-slave-lacks-files`.

        With asynchronous replication, the first promotion already loses the tail, so `--accept lag-then-lose-leader`
        accepts this event, too. It gets one run with the advice, and only if that adds the promise.
    """,
    faults=partial(_failover_and_failback, is_prepared=True),
    promise=promises.with_lagging_followers,
    evidence=(evidence.tail_was_left, evidence.former_leader_caught_up, evidence.queue_had_messages),
    operator=Operator.PROMOTES,
    failures=WITHOUT_PROCEDURE.failures,
    preparations=WITHOUT_PROCEDURE.preparations,
    load_for=_load_keys,
    cluster=_return_procedure_keys,
    operated=_operator_actions,
    setup_notes=_setup_notes,
    without_shortcuts=_with_users_routes,
    forecast=_forecast,
    fit=_fit_to_subject,
    ages_log=True,
    is_long=True,
    without_procedure=WITHOUT_PROCEDURE,
)
