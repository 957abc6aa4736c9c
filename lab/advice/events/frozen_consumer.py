"""The failure scenario pause-consumer of `lab assess`: a consumer freezes until another has its messages, then resumes.

The user's timer stays as it is, since it decides how long those messages wait. A freeze that would take minutes runs
only if --only names the event.
"""

import math
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final

from checkers.declarations.claims import Claims, ConsumerTimer
from lab.advice.events import evidence
from lab.advice.events.event import Event, Operator, Victim
from lab.advice.events.observed import ObservedFault
from lab.advice.events.promises import Promised
from lab.advice.findings.forecast import Failure
from lab.apps.fault_steps import faults
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.target import NotApplicableError, OnlyIfNamedError, Target
from lab.errors import PlanError
from nemesis.targets import BUSY_CONSUMER

NAME: Final = "pause-consumer"
BEYOND_S: Final = 4.0
"""For so long after the timer the other consumer works on the messages of the frozen one."""
LONGEST_UNNAMED_S: Final = 60.0
LONGEST_NAMED_S: Final = 900.0
HOLDING_SHARE: Final = 0.33
LONGEST_HOLDING_S: Final = 0.5
"""Consumers hold each message for that share of the timer, and at most so long. The freeze then finds them at work."""


def _timer_text(timer: ConsumerTimer) -> str:
    return f"up to {math.ceil(timer.seconds)} s" + (f", by `{timer.setting}`" if timer.setting else "")


def _freeze(longest_s: float, target: Target) -> list[Step]:
    """Return the freeze. Raises PlanError if it would last longer than `longest_s`."""
    timer = target.claims.consumer_timer
    if target.no_consumers or timer is None:
        raise NotApplicableError(target.no_consumers or "The system has no consumer groups.")
    lasting_s = timer.seconds + BEYOND_S
    waiting = f"broker waits for a frozen consumer for {_timer_text(timer)}"
    if lasting_s > LONGEST_NAMED_S:
        raise PlanError(f"the {waiting}, and a freeze lasts at most {LONGEST_NAMED_S:.0f} s.")
    if lasting_s > longest_s:
        raise OnlyIfNamedError(f"The {waiting}. The lab keeps your timers, so this event needs `--only {NAME}`.")
    return [faults.first_step(faults.FREEZE, f"pause:{BUSY_CONSUMER}", **{"for": faults.duration(lasting_s)})]


def _load(target: Target) -> Mapping[str, Any]:
    """Return a load with two consumers on different hosts, which hold messages nearly all the time."""
    timer = target.claims.consumer_timer
    holding_s = min(LONGEST_HOLDING_S, HOLDING_SHARE * timer.seconds) if timer else LONGEST_HOLDING_S
    at_work = {"handling": "1ms", "consumer_lag": f"{math.ceil(1000 * holding_s)}ms"}
    return {"consumers": 2, "hosts": 2, **(target.takeover_load or at_work)}


def _promised(claims: Claims) -> Promised:
    if claims.to_acknowledge_late:
        return Promised(False, "A message may count as consumed before it is handled, or while it is on its way.")
    after = f" after {_timer_text(claims.consumer_timer)}" if claims.consumer_timer else ""
    return Promised(True, f"Another consumer gets what the frozen one holds{after}. Both may handle it.")


def _notes(fault: ObservedFault, _: Claims) -> Iterator[str]:
    yield f"One of two consumers was frozen for {fault.lasted_s:.0f} s, and then went on with what it held."


PAUSE_CONSUMER: Final = Event(
    name=NAME,
    fails_audit=True,
    gates_only_loss=True,
    failures=(Failure.CONSUMER_DOWN,),
    title="A consumer freezes beyond its timer",
    help="one of two consumers freezes at work until the other has got its messages; if your timer makes that longer "
    "than a minute, only with --only or --downtime",
    details="""
        The busier of two consumers is frozen until 4 s after its timer. The row counts the duplicates, and is undecided
        if no message went to the other consumer.

        The timer is Kafka's `session.timeout.ms`, NATS' `ack_wait`, or Valkey's `min-idle-time`. With the defaults, the
        freeze takes 55 s, 35 s and 10 s.

        RabbitMQ's timer is three times `heartbeat`, or without heartbeats `consumer_timeout`. RocketMQ's is
        `channelExpiredTimeout` and the next rebalance. With the defaults, the freeze takes 184 s and 154 s.

        If it would take more than a minute, the row says *not tried* and does not change the exit code. `--only
        pause-consumer` and `--downtime` run it for up to 15 minutes.

        A frozen process sends no heartbeats, so the event does not test a handler that is only slow, which Kafka limits
        with `max.poll.interval.ms`.
    """,
    faults=partial(_freeze, LONGEST_UNNAMED_S),
    faults_if_named=partial(_freeze, LONGEST_NAMED_S),
    promise=_promised,
    notes=_notes,
    evidence=(evidence.messages_were_taken_over,),
    operator=Operator.WAITS,
    victim=Victim.ONE_OF_CONSUMERS,
    load_for=_load,
)
