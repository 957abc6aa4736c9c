"""Fits the scenarios restart and restart-all of `lab assess` to the user's grace period, readiness check and order.

These come from the user's deployment.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from checkers.declarations.claims import Claims
from lab.advice.events import evidence, promises
from lab.advice.events.event import Event, Operator, Victim
from lab.advice.events.forecasts import forecast_of
from lab.advice.events.user_topic import Subject
from lab.advice.findings.forecast import Failure, Forecast, Loss, duration_text
from lab.apps.fault_steps import faults
from lab.plan.settings.deployment import Fact, NodeSet, Ready
from nemesis.catalogue import kind_of

LONGEST_GRACE_S: Final = 120.0
AT_OPEN_PORT: Final = "wait=port"
FULL_STOP: Final = f"{faults.ROLL},stop=all"


@dataclass(frozen=True, slots=True)
class _Followed:
    """The options of a roll that follow from one part of a deployment, and what its row says about that."""

    note: str = ""
    options: Sequence[str] = ()


def as_rolled_out(event: Event, subject: Subject) -> Event:
    """Return an event with its rolling restarts as the user's deployment makes them."""
    sets = subject.configuration.deployment.with_role()
    readiness = _readiness(sets)
    handover = _Followed() if AT_OPEN_PORT in readiness.options else _handover(sets)
    return _with(event, _grace(sets), readiness, handover)


def _as_started(event: Event, subject: Subject) -> Event:
    sets = subject.configuration.deployment.with_role()
    return _with(event, _order(sets), _grace(sets))


def _with(event: Event, *parts: _Followed) -> Event:
    """Return the event with the options of these parts in each of its rolls, and with their notes."""
    options = [option for part in parts for option in part.options]

    def followed(step: faults.Step) -> faults.Step:
        return step | {"kind": ",".join([step["kind"], *options])} if kind_of(step["kind"]) == faults.ROLL else step

    return replace(
        event,
        faults=lambda target: [*map(followed, event.faults(target))],
        setup_notes=lambda _: [part.note for part in parts if part.note],
    )


def _handover(sets: Sequence[NodeSet]) -> _Followed:
    """Return whether leaders hand over before they stop: only if the files show something that can ask them to."""
    if any(one.prepares_stop for one in sets):
        return _Followed("The lab assumes that the pods' preStop hook moves the leadership before a stop.")
    return _Followed(options=["handover=no"])


def _source[T](fact: Fact[T]) -> str:
    return f"the default of {fact.default_of}" if fact.default_of else str(fact.place)


def _grace(sets: Sequence[NodeSet]) -> _Followed:
    grace = min((one.grace_s for one in sets if one.grace_s), key=lambda fact: fact.value, default=None)
    if grace is None:
        return _Followed()
    given = f"grace period of {duration_text(grace.value)} ({_source(grace)})"
    seconds = grace.value
    note = f"A node gets SIGKILL after the brokers' {given}."
    if seconds > LONGEST_GRACE_S:
        note = f"The lab shortens the {given} to {duration_text(LONGEST_GRACE_S)}."
        seconds = LONGEST_GRACE_S
    return _Followed(note, [f"grace={seconds:.0f}s" if seconds == int(seconds) else f"grace={1000 * seconds:.0f}ms"])


def _readiness(sets: Sequence[NodeSet]) -> _Followed:
    """Return what a rolling restart waits for between two nodes.

    The lab waits for the replicas unless it knows that the rollout does not.
    """
    if not (pods := [one for one in sets if one.is_pod]):
        return _Followed()
    if reason := next(filter(None, map(_why_not_followed, pods)), ""):
        return _Followed(f"The lab cannot follow {reason}, so your rollout may wait less than this one.")
    ready = min((one.ready for one in pods if one.ready), key=lambda fact: [*Ready].index(fact.value))
    if ready.value is Ready.CAUGHT_UP:
        return _Followed(f"Your readiness probe ({ready.place}) waits for the replicas, too.")
    if ready.value is Ready.PORT:
        note = f"Your readiness probe ({ready.place}) does not wait for the replicas either."
    else:
        note = f"Your pods are ready before their port is open ({ready.place}), so your rollout may be faster still."
    if not (delay_s := min(one.ready_delay_s or 0 for one in pods)):
        return _Followed(note, [AT_OPEN_PORT])
    note += f" The replicas had up to {duration_text(delay_s)} more, for initialDelaySeconds and minReadySeconds."
    return _Followed(note, [AT_OPEN_PORT, f"settle={faults.duration(delay_s)}"])


def _why_not_followed(pods: NodeSet) -> str:
    if pods.own_rollout:
        return f"{pods.own_rollout.value} ({pods.own_rollout.place})"
    if pods.ready:
        return ""
    if pods.readiness and not pods.readiness.default_of:
        return f"your readiness probe ({pods.readiness.place})"
    return "the operator's checks between two pods"


def _order(sets: Sequence[NodeSet]) -> _Followed:
    for pods in (one for one in sets if one.waits_for_each_pod):
        assert pods.starts_in_order is not None
        policy = f"OrderedReady ({_source(pods.starts_in_order)})"
        if pods.ready is None:
            return _Followed(
                f"The nodes were started together, since the lab cannot follow your readiness probe. With {policy}, "
                "your cluster does not start if that probe needs another node."
            )
        note = f"As with {policy}, each node was started when the port of the one before was open."
        if pods.ready.value is Ready.CAUGHT_UP:
            note += f" Your readiness probe ({pods.ready.place}) also needs a quorum, which the lab did not wait for."
        return _Followed(note, ["start=ordered"])
    return _Followed("The nodes got their stop signal (usually SIGTERM), and were then started together.")


def _forecast(event: Event, claims: Claims) -> Forecast:
    """A clean stop loses nothing for lack of an fsync."""
    forecast = forecast_of(replace(event, forecast=None), claims)
    if claims.ephemeral:
        return replace(forecast, loss=Loss.UNBOUNDED, extent="all messages", bound_s=None)
    if forecast.loss and claims.written and not forecast.loses_only_deliveries:
        return replace(forecast, loss=Loss.BOUNDED, extent="the replication lag", bound_s=None)
    return forecast


RESTART_ALL: Final = Event(
    name="restart-all",
    gates_only_loss=True,
    failures=(Failure.ALL_DOWN, Failure.PROCESS_ENDS, Failure.REPLACEMENT),
    title="The whole cluster is stopped and started",
    help="all nodes are stopped cleanly, and started as the deployment would start them",
    details="""
        The brokers are stopped before the roles that they depend on, with the same grace period as in `restart`.

        The nodes start all together. With `OrderedReady` and a probe that the lab knows, each starts when the port of
        the one before is open.

        If a node of an ordered start opens no port for 45 s, the lab starts the others. The row is invalid if all then
        answer within 30 s, since the first one must have waited for them, and otherwise unknown.
    """,
    faults=lambda _: [faults.first_step(faults.ROLL, FULL_STOP)],
    promise=promises.on_all_nodes(faults.ROLL),
    forecast=_forecast,
    evidence=(evidence.queue_had_messages,),
    operator=Operator.WAITS,
    victim=Victim.ALL_BROKERS,
    fit=_as_started,
)
