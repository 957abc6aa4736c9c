"""Audit rules about limits, such as retention and queue length, that delete messages or consumer offsets. Pure."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import DeadLetters, Hazard
from lab.advice.audit.hazard_rule import HazardRule
from lab.advice.audit.rule_input import RuleInput, match_at_setting
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import Failure
from lab.advice.findings.hazards import limit_severity, size_text
from lab.advice.findings.rule import Match, Rule

_AWAY: Final = "consumers may be away for at most {amount}"
_UNTIL_FULL: Final = "consumers may be away until {amount} wait for them"
_HIGHER: Final = "raise it above the largest backlog that you expect"
_LONGER: Final = "raise it above the longest absence of your consumers"
_GIGABYTE: Final = 10**9
_RESERVED_SHARE: Final = 0.4
_LARGEST_RESERVE_GB: Final = 4
"""An advised limit of free space leaves the rest of a volume for messages."""
_BY_CONSUMER: Final = (frozenset({Failure.CONSUMER_DOWN}),)


def _delivery_limit_severity(limit: Hazard, claims: Claims) -> Severity:
    """Return the severity of a limit on deliveries: a loss if one crash of a consumer uses up all attempts, and else a
    warning. A consumer that acknowledges early loses the message anyway, so it gets the warning."""
    return Severity.LOSS if limit.amount <= 1 and not claims.to_acknowledge_late else Severity.RISK


AGE_LIMIT = HazardRule(
    id="age-limit",
    finds="retention and TTLs",
    severity=Severity.LOSS,
    milder="a warning above 5 min, a note from a day on",
    cost=_AWAY,
    change=_LONGER,
    about="limits",
    cause="age limit",
    is_general=True,
    is_chosen=True,
    harmed_by=_BY_CONSUMER,
    problem="{setting} {deletes} messages after {amount}, read or not",
    match_severity=limit_severity,
)

IDLE_LIMIT = HazardRule(
    id="idle-limit",
    finds="`x-expires`, auto-delete, `inactive_threshold` on an interest stream",
    severity=Severity.LOSS,
    milder="a warning above 5 min",
    cost=_AWAY,
    change=_LONGER,
    about="limits",
    harmed_by=_BY_CONSUMER,
    problem="{setting} discards the waiting messages when no consumer is connected",
    match_severity=limit_severity,
)

LENGTH_LIMIT = HazardRule(
    id="length-limit",
    finds="a topic with too many messages drops the oldest",
    severity=Severity.RISK,
    milder="a note in a log",
    cost=_UNTIL_FULL,
    change=_HIGHER,
    about="limits",
    cause="length limit",
    problem="{setting} {deletes} the oldest messages, read or not",
    match_severity=limit_severity,
)

SIZE_LIMIT = HazardRule(
    id="size-limit",
    finds="a topic with too many bytes drops its oldest messages",
    severity=Severity.RISK,
    milder="a note in a log",
    cost=_UNTIL_FULL,
    change=_HIGHER,
    about="limits",
    cause="size limit",
    problem="{setting} {deletes} the oldest messages, read or not",
    match_severity=limit_severity,
)

PROGRESS_EXPIRES = HazardRule(
    id="progress-expires",
    finds="consumer offsets that are deleted after an absence",
    severity=Severity.RISK,
    milder="a note from a day on",
    cost="after an absence of {amount}, a group repeats or skips messages",
    change=_LONGER,
    about="consumers",
    is_general=True,
    problem="{setting} deletes the offsets of an idle consumer group",
    match_severity=limit_severity,
)

DELIVERY_LIMIT = HazardRule(
    id="delivery-limit",
    finds="a message is given up after some attempts",
    severity=Severity.LOSS,
    milder="a warning with several attempts",
    cost="a consumer that keeps crashing leaves it unhandled",
    change="add a dead-letter exchange for such messages",
    about="limits",
    is_general=True,
    harmed_by=_BY_CONSUMER,
    problem="{setting} {deletes} a message after {amount}",
    match_severity=_delivery_limit_severity,
)

EVICTION = HazardRule(
    id="eviction",
    finds="`maxmemory` with an `allkeys-` policy",
    severity=Severity.LOSS,
    cost="consumers may be away until {amount} are in use",
    change="refuse writes instead",
    about="limits",
    harmed_by=_BY_CONSUMER,
    problem="{setting} evicts whole queues when the memory is full",
    match_severity=limit_severity,
)

DISK_CLEANUP = HazardRule(
    id="disk-cleanup",
    finds="RocketMQ's forced cleaning",
    severity=Severity.FACT,
    cost="consumers may be away until the disk is {amount} full",
    change="watch the disk",
    about="limits",
    problem="{setting} deletes unexpired messages when the disk fills up",
)

COMPACTION = HazardRule(
    id="compaction",
    finds="Kafka's compaction",
    severity=Severity.FACT,
    cost="a consumer that falls behind misses the earlier ones",
    change="keep events in a topic without compaction",
    about="limits",
    problem="{setting} keeps only the last message of each key",
)


class _DiskAlarmRule(HazardRule):
    """The rule about a low limit of free disk space, whose advice depends on the size of the volumes."""

    def matches(self, rule_input: RuleInput) -> Iterator[Match]:
        """Yield the usual matches. If the size of the volumes is known, advise a limit that fits them, or a larger
        volume if none does."""
        subject = rule_input.subject
        reserve = subject.claims.outlook.disk_reserve
        volume = subject.configuration.deployment.smallest_volume()
        for match in super().matches(rule_input):
            if reserve is None or volume is None:
                yield match
            elif fitting_gb := min(int(_RESERVED_SHARE * volume.value / _GIGABYTE), _LARGEST_RESERVE_GB):
                fitted = match_at_setting(subject, match.problem, reserve.setting, {reserve.setting: f"{fitting_gb}GB"})
                yield replace(match, change=fitted.change, fixes=fitted.fixes)
            else:
                change = f"enlarge the volume of {size_text(volume.value)} ({volume.place}), and then raise the limit"
                yield replace(match, change=change, fixes=())


LATE_DISK_ALARM = _DiskAlarmRule(
    id="late-disk-alarm",
    finds="a `disk_free_limit` below 1 GB",
    severity=Severity.RISK,
    cost="the disk may fill up first, and the node then crashes",
    change="raise it",
    about="store",
    is_general=True,
    problem="{setting} blocks producers only when {amount} are left",
)


@Rule[RuleInput](
    id="dead-letters-dropped",
    finds="a dead-letter exchange that is missing, or that leads to no other queue",
    severity=Severity.RISK,
    cost="the messages that expire, overflow or are rejected are dropped without a trace",
    change="declare the exchange, and bind a queue to it with the routing key of these messages",
    about="limits",
)
def dead_letters_dropped(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match if the topic's dead letters reach no other queue."""
    outlook = rule_input.subject.claims.outlook
    if outlook.dead_letters is DeadLetters.DROPPED:
        yield match_at_setting(
            rule_input.subject, "the dead-letter exchange leads to no other queue", outlook.dead_letter_setting
        )
