"""Audit rules about how producers and consumers handle failures, duplicates and timeouts. Pure."""

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Hazard
from lab.advice.audit.hazard_rule import HazardRule
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import Failure


def _duplicates_severity(hazard: Hazard, _: Claims) -> Severity:
    """Return the severity of duplicates from retries: a warning if a setting would prevent them, and a note if the
    broker has no such setting."""
    return Severity.RISK if hazard.remedy else Severity.FACT


def _dropped_message_severity(_: Hazard, claims: Claims) -> Severity:
    """Return the severity of a consumer giving up on a message: a warning if consuming removes it from the queue. In a
    log it is only a note, since an operator can find the message and send it again."""
    return Severity.RISK if claims.consuming_removes else Severity.FACT


def _failures_that_fail_sends(claims: Claims) -> tuple[Failure, ...]:
    """Return the failures during which a send may fail, so that a producer that ignores the result loses the message.
    With replicas and a client that retries, one failed broker is not among them, since the retries outlast it."""
    if claims.replicas > 1 and not claims.outlook.repeats_sends:
        return (Failure.BROKER_DOWN, Failure.LEADER_ALONE, Failure.ALL_DOWN)
    return (Failure.LEADER_ALONE if claims.replicas > 1 else Failure.BROKER_DOWN, Failure.ALL_DOWN)


IGNORED_SEND_RESULT = HazardRule(
    id="ignored-send-result",
    finds="a discarded future of Kafka, an unread confirm of RabbitMQ, or an unchecked `SendStatus` of RocketMQ",
    severity=Severity.LOSS,
    cost="when a broker fails, a message may count as sent although it is not stored safely",
    change="check the result, and send again",
    about="producers",
    problem="a producer does not check whether a send has succeeded ({setting})",
    harmful_failures=_failures_that_fail_sends,
)

DUPLICATES = HazardRule(
    id="duplicates",
    finds="a producer that retries without idempotence",
    severity=Severity.RISK,
    milder="a note if the broker has no idempotence",
    cost="a message whose acknowledgement is lost is stored twice",
    change="let consumers drop duplicates by a key of the message",
    about="producers",
    problem="a producer retries without idempotence ({setting})",
    match_severity=_duplicates_severity,
)

FAILED_MESSAGE_DROPPED = HazardRule(
    id="failed-message-dropped",
    finds="a framework that rejects or skips a message whose handler fails, without a dead-letter queue",
    severity=Severity.RISK,
    milder="a note in a log",
    cost="a handler that fails for a while, as without its database, leaves messages unhandled",
    change="give such messages a dead-letter queue",
    about="consumers",
    problem="a consumer gives a message up after {amount} ({setting})",
    match_severity=_dropped_message_severity,
)

LITTLE_HANDLING_TIME = HazardRule(
    id="little-handling-time",
    finds="a short `max.poll.interval.ms` for its `max.poll.records`, `ack_wait`, `consumer_timeout` and the like",
    severity=Severity.RISK,
    cost="a slower consumer gets the same messages again, and may never get ahead",
    change="raise it above the slowest handling",
    about="consumers",
    problem="with {setting} the handling of one message may take at most {amount}",
)

COMMITS_DELAY_ROUTES = HazardRule(
    id="commits-delay-routes",
    finds="a consumer with RocketMQ's Java client before 5.3.0",
    severity=Severity.RISK,
    cost="with many queues, it may get nothing for minutes after a master's address goes silent, as when a pod moves",
    change="upgrade the library",
    about="consumers",
    problem="a consumer asks for no routes while its commits wait ({setting})",
)

SILENT_NAMESRV_KEPT = HazardRule(
    id="silent-namesrv-kept",
    finds="a producer with RocketMQ's Java client before 4.9.1",
    severity=Severity.RISK,
    cost="it learns of no new master, so its sends fail after a failover",
    change="upgrade the library",
    about="producers",
    problem="a producer stays with a name server that has gone silent ({setting})",
)
