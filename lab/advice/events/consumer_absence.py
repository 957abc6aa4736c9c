"""The failure scenario consumer-away of `lab assess`: the only consumer is absent until a limit deletes its messages.

It stays away beyond the worst limit that the audit warns of.

Ordinary retention is no such limit. Every log deletes old messages, so scaling it down would fail every cluster.
A limit that is no error in the audit is its owner's choice, so its row fails a job only if --only names the event.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Hazard, HazardKind, ScaledLimit
from checkers.declarations.remedy import combined
from checkers.text.formatting import listed
from lab.advice.events import evidence, promises
from lab.advice.events.event import Event, Operator, Victim
from lab.advice.events.promises import Promised
from lab.advice.events.user_topic import Subject
from lab.advice.findings.forecast import Failure, Forecast, Loss, Service
from lab.advice.findings.hazards import TIMED, amount_text, is_error, limits_of_absence
from lab.apps.fault_steps import faults
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.target import NotApplicableError, Target
from lab.errors import PlanError

RATE: Final = 30
RATE_WHILE_AWAY: Final = RATE / 2
"""Half of the producers share the consumer's host."""
MESSAGE_BYTES: Final = 300
FILLING_S: Final = 20.0
"""Messages are made larger if a limit of bytes would take longer to reach."""
LARGEST_MESSAGE: Final = 30_000
BEYOND_S: Final = 4.0
LONGEST_S: Final = 90.0


@dataclass(frozen=True, slots=True)
class _Absence:
    """An absence beyond one limit. The texts are the user's settings as KEY=VALUE."""

    hazard: Hazard
    shown: str
    untried: Sequence[str]

    @property
    def limit(self) -> ScaledLimit:
        return self.hazard.scaled or ScaledLimit({}, self.hazard.amount)

    @property
    def message_bytes(self) -> int:
        if self.hazard.kind not in (HazardKind.SIZE_LIMIT, HazardKind.EVICTION):
            return MESSAGE_BYTES
        return min(max(MESSAGE_BYTES, math.ceil(self.limit.amount / RATE_WHILE_AWAY / FILLING_S)), LARGEST_MESSAGE)

    def steps(self, target: Target) -> list[Step]:
        reached_s = self.limit.amount
        if self.hazard.kind not in TIMED:
            reached_s /= RATE_WHILE_AWAY * (1 if self.hazard.kind is HazardKind.LENGTH_LIMIT else self.message_bytes)
        steps = _away_for(reached_s + self.limit.delay_s + BEYOND_S, target)
        if reached_s > LONGEST_S:
            raise PlanError(f"it cannot scale {self.shown} down to the length of a run.")
        return steps

    def settings(self, target: Target) -> Mapping[str, str]:
        """Return the settings that scale the limit down.

        Advice that removes the limit is tried as it is.
        """
        return {} if self.hazard.setting in target.changed else self.limit.settings

    def notes(self, target: Target) -> Iterator[str]:
        used = listed([f"`{key}={value}`" for key, value in self.limit.settings.items()] or [f"`{self.shown}`"])
        if self.hazard.setting in target.changed:
            yield f"The consumer stayed away for as long as with `{self.shown}`."
        elif self.limit.amount < self.hazard.amount:
            smaller = amount_text(msgspec.structs.replace(self.hazard, amount=self.limit.amount))
            yield f"The lab scaled your limit of {amount_text(self.hazard)} (`{self.shown}`) down to {smaller}: {used}."
        else:
            yield f"The consumer stayed away beyond your limit of {amount_text(self.hazard)}: {used}."
        if self.hazard.kind is HazardKind.IDLE_LIMIT and self.hazard.setting not in target.changed:
            yield "After that time without a consumer, the server discards the waiting messages."
        if self.untried:
            yield f"Further limits were not scaled down: {listed([f'`{one}`' for one in self.untried])}."


def _away_for(seconds: float, target: Target) -> list[Step]:
    if target.no_consumers:
        raise NotApplicableError(target.no_consumers)
    return [faults.first_step(faults.ABSENCE, "kill:consumer", **{"for": faults.duration(seconds)})]


def _without_limit(_: Target) -> list[Step]:
    raise NotApplicableError("The audit warns of no limit that an absence could exceed.")


def _fitted(event: Event, subject: Subject) -> Event:
    if not (limits := limits_of_absence(subject.claims)):
        return event
    shown, *untried = (subject.shown(one.setting) for one in limits)
    absence = _Absence(limits[0], shown, untried)
    return replace(
        event,
        faults=absence.steps,
        faults_if_named=None,
        gates_only_if_named=not is_error(limits[0], subject.claims),
        settings=absence.settings,
        setup_notes=absence.notes,
        load={**event.load, "message_bytes": absence.message_bytes},
        remedy=combined(one.remedy for one in limits),
    )


def _deleting_limit(claims: Claims) -> Hazard | None:
    """Return the worst limit by which absent consumers miss messages, if any.

    A group whose offsets have expired misses nothing if it begins with the oldest message.
    """
    limits = limits_of_absence(claims)
    return next((one for one in limits if one.kind is not HazardKind.PROGRESS_EXPIRES or claims.to_keep_progress), None)


def _promised(claims: Claims) -> Promised:
    if limit := _deleting_limit(claims):
        return Promised(False, f"{limit.setting} limits the absence of consumers to {amount_text(limit)}.")
    if claims.to_acknowledge_late:
        return promises.with_late_acknowledgement(claims)
    return Promised(True, "Within the ordinary retention, no limit deletes messages that wait for a consumer.")


def _forecast(event: Event, claims: Claims) -> Forecast:
    promised = _promised(claims)
    loss = Loss.NONE
    extent = ""
    if limit := _deleting_limit(claims):
        loss = Loss.UNBOUNDED
        extent = f"by {limit.kind}"
    elif not promised.holds:
        loss = Loss.BOUNDED
        extent = "what the consumer holds"
    forecast = Forecast(event.name, loss, Service.CONTINUES, extent, why=promised.why)
    return replace(forecast, failures=frozenset(event.failures), gates_only_loss=event.gates_only_loss)


CONSUMER_AWAY: Final = Event(
    name="consumer-away",
    gates_only_loss=True,
    failures=(Failure.CONSUMER_DOWN,),
    title="Consumers stay away for a long time",
    help="consumers stay away beyond a limit that the audit warns of, which the lab may scale down",
    details="""
        Retention of a day or more, the size of a log, and limits with a dead-letter queue are only notes of the audit.
        If there are only notes, the event is skipped, unless `--only` names it or `--downtime` is given. That limit
        does not count the time for which the lab keeps the consumer away.

        A limit of the age, and NATS' `inactive_threshold`, become 8 s; Kafka also gets segments of one second.
        RabbitMQ's `x-expires` becomes 20 s, and RocketMQ's `fileReservedTime` 0 hours, with small files. Kafka's
        `offsets.retention.minutes` is not scaled down. With `inactive_threshold`, `ack_wait` becomes 8 s, too,
        since an unacknowledged message delays the consumer's deletion by twice that time.

        A limit of the length becomes 100 messages, and one of the size 30,000 bytes. Valkey's `maxmemory` becomes 8
        MiB, with larger messages.

        Even a loss changes the exit code only if `--only` names the event, or if the audit calls the limit an error:
        eviction, or an age or idle time of five minutes or less. What a killed consumer loses without a limit counts in
        `kill-consumer`.
    """,
    faults=_without_limit,
    faults_if_named=lambda target: _away_for(faults.BRIEF_S + BEYOND_S, target),
    promise=_promised,
    forecast=_forecast,
    evidence=(evidence.backlog_grew,),
    operator=Operator.WAITS,
    victim=Victim.CONSUMER,
    keeps_consumers_away=True,
    load={"consumers": 1, "hosts": 2, "rate": RATE, "handling": "1ms"},
    fit=_fitted,
)
