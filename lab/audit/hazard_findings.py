"""Findings about the hazards that the claims name, and about settings whose effect they do not know. Pure."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from checkers.claims import Claims
from checkers.explanation.formatting import many
from checkers.outlook import Hazard, HazardKind
from lab.audit.finding import Finding, Severity
from lab.audit.forecast import Failure, duration_text
from lab.audit.rules import as_assumed, finding
from lab.audit.subject import Subject
from lab.settings.declared import Scope
from lab.systems.inventory import Location

CONSUMER_RESTART_S: Final = 300
"""A consumer whose host has failed is away for so long: Kubernetes waits five minutes before it moves a pod."""
ORDINARY_RETENTION_S: Final = 24 * 3600

_PROBLEMS: Final = {
    HazardKind.AGE_LIMIT: "{setting} {deletes} messages after {amount}, read or not",
    HazardKind.LENGTH_LIMIT: "{setting} {deletes} the oldest messages, read or not",
    HazardKind.SIZE_LIMIT: "{setting} {deletes} the oldest messages, read or not",
    HazardKind.IDLE_LIMIT: "{setting} discards the waiting messages when no consumer is connected",
    HazardKind.PROGRESS_EXPIRES: "{setting} deletes the offsets of an idle consumer group",
    HazardKind.DELIVERY_LIMIT: "{setting} {deletes} a message after {amount}",
    HazardKind.EVICTION: "{setting} evicts whole queues when the memory is full",
    HazardKind.DISK_CLEANUP: "{setting} deletes unexpired messages when the disk fills up",
    HazardKind.COMPACTION: "{setting} keeps only the last message of each key",
    HazardKind.NOT_PERSISTENT: "with {setting} messages do not outlive the server's process",
    HazardKind.PROGRESS_IN_MEMORY: "with {setting} the consumer's offsets are in memory only",
    HazardKind.NO_ACKNOWLEDGEMENT: "with {setting} producers do not wait for an acknowledgement",
    HazardKind.NEW_GROUP_SKIPS: "with {setting} a new consumer group does not begin with the oldest message",
    HazardKind.PARTITION_HANDLING: "with {setting} both sides of a network partition go on",
    HazardKind.UNSYNCHRONISED_FOLLOWER: "with {setting} a restarted follower lacks the messages that wait",
    HazardKind.RESTART_PROMOTES_EMPTY: "with {setting} a follower takes over although its restart has emptied it",
    HazardKind.UNSYNCED_METADATA: "with {setting} the cluster's metadata is not synced to disk",
    HazardKind.LATE_DISK_ALARM: "{setting} blocks producers only when {amount} are left",
}
TIMED: Final = (HazardKind.AGE_LIMIT, HazardKind.IDLE_LIMIT, HazardKind.PROGRESS_EXPIRES)
_OF_ABSENCE: Final = (
    HazardKind.AGE_LIMIT, HazardKind.LENGTH_LIMIT, HazardKind.SIZE_LIMIT, HazardKind.IDLE_LIMIT, HazardKind.EVICTION,
    HazardKind.PROGRESS_EXPIRES,
)  # fmt: skip
_ALWAYS: Final = {
    HazardKind.EVICTION: Severity.LOSS,
    HazardKind.NOT_PERSISTENT: Severity.LOSS,
    HazardKind.NO_ACKNOWLEDGEMENT: Severity.LOSS,
    HazardKind.RESTART_PROMOTES_EMPTY: Severity.LOSS,
    HazardKind.UNSYNCED_METADATA: Severity.LOSS,
    HazardKind.DISK_CLEANUP: Severity.FACT,
    HazardKind.COMPACTION: Severity.FACT,
}


def hazard_findings(subject: Subject) -> Iterator[Finding]:
    """Yield a finding for each hazard, and for each setting that the lab can neither apply nor judge."""
    for hazard in subject.claims.outlook.hazards:
        yield _of_hazard(subject, hazard)
    for value in subject.unbuilt.unjudged:
        found = finding(subject, "left-out", Severity.DOUBT, f"the lab leaves out {value.key}, which may decide a loss")
        path = subject.configuration.inventory.paths.get(value.origin.file)
        is_of_client = subject.values.declared.scope_of(value.key) is Scope.CLIENT
        yield replace(
            found,
            place=str(value.origin),
            location=None if path is None else Location(path, value.origin.line or None, value.key),
            harmed_by=(frozenset({Failure.CONSUMER_DOWN} if is_of_client else ()),),
        )


def limits_of_absence(claims: Claims) -> list[Hazard]:
    """Return the limits that absent consumers can exceed and that are more than a note, the worst first."""
    limits = (one for one in claims.outlook.hazards if one.kind in _OF_ABSENCE)
    warned = (one for one in limits if _severity(one, claims) is not Severity.FACT)
    return sorted(warned, key=lambda one: (_severity(one, claims), _OF_ABSENCE.index(one.kind), one.amount))


def is_error(hazard: Hazard, claims: Claims) -> bool:
    """Return whether the audit calls a hazard an error, since a single failure is enough for it to lose messages."""
    return _severity(hazard, claims) is Severity.LOSS


def problem_of(subject: Subject, hazard: Hazard) -> str:
    """Return what a hazard does, as a clause."""
    deletes = "gives up" if hazard.kind is HazardKind.DELIVERY_LIMIT else "deletes"
    return _PROBLEMS[hazard.kind].format(
        setting=subject.shown(hazard.setting),
        amount=amount_text(hazard),
        deletes="dead-letters" if hazard.is_diverted else deletes,
    )


def amount_text(hazard: Hazard) -> str:
    """Return the size of a limit with its unit."""
    if hazard.kind in TIMED:
        return duration_text(hazard.amount)
    if hazard.kind in (HazardKind.LENGTH_LIMIT, HazardKind.DELIVERY_LIMIT):
        return many(int(hazard.amount), "message" if hazard.kind is HazardKind.LENGTH_LIMIT else "attempt")
    if hazard.kind is HazardKind.DISK_CLEANUP:
        return f"{hazard.amount:g}%"
    units = (("GB", 10**9), ("GiB", 2**30), ("MB", 10**6), ("MiB", 2**20), ("bytes", 1))
    return next(f"{hazard.amount // size:,.0f} {unit}" for unit, size in units if hazard.amount % size == 0)


def _of_hazard(subject: Subject, hazard: Hazard) -> Finding:
    severity, problem = _severity(hazard, subject.claims), problem_of(subject, hazard)
    remedy = {} if severity is Severity.FACT else hazard.remedy.settings
    found = finding(
        subject, hazard.kind.value, severity, problem, hazard.setting, remedy=remedy, amount=amount_text(hazard)
    )
    if hazard.is_diverted:
        return replace(found, change="consume the dead-letter queue, too")
    if subject.values.declared.scope_of(hazard.setting) is Scope.CLIENT:
        found = as_assumed(found, subject, hazard.setting)
    harmed_by = _harmed_by(hazard, subject.claims) if severity is Severity.LOSS else ()
    return replace(
        found,
        command=f"lab run {hazard.run}" if hazard.run and severity is not Severity.FACT else "",
        event="consumer-away" if hazard.scaled and hazard in limits_of_absence(subject.claims)[:1] else "",
        harmed_by=harmed_by,
    )


def _severity(hazard: Hazard, claims: Claims) -> Severity:
    """A log must delete old messages some day. In a queue, a limit only ever hits those that nobody has handled."""
    if hazard.is_diverted:
        return Severity.FACT
    if hazard.kind in (HazardKind.AGE_LIMIT, HazardKind.IDLE_LIMIT) and hazard.amount <= CONSUMER_RESTART_S:
        return Severity.LOSS
    if hazard.kind is HazardKind.DELIVERY_LIMIT and hazard.amount <= 1 and not claims.to_acknowledge_late:
        return Severity.LOSS
    if hazard.kind in (HazardKind.AGE_LIMIT, HazardKind.PROGRESS_EXPIRES) and hazard.amount >= ORDINARY_RETENTION_S:
        return Severity.FACT
    if hazard.kind in (HazardKind.LENGTH_LIMIT, HazardKind.SIZE_LIMIT) and not claims.consuming_removes:
        return Severity.FACT
    return _ALWAYS.get(hazard.kind, Severity.RISK)


def _harmed_by(hazard: Hazard, claims: Claims) -> tuple[frozenset[Failure], ...]:
    if hazard.kind is HazardKind.UNSYNCED_METADATA:
        return (frozenset({Failure.ALL_DOWN, Failure.REBOOT}),)
    return tuple(frozenset({failure}) for failure in _sufficient_failures(hazard, claims))


def _sufficient_failures(hazard: Hazard, claims: Claims) -> tuple[Failure, ...]:
    if hazard.kind is HazardKind.NOT_PERSISTENT:  # followers may copy a leader that has restarted empty
        return (Failure.ALL_DOWN, Failure.REPLACEMENT) if claims.successor_has_all else (Failure.PROCESS_ENDS,)
    if hazard.kind is HazardKind.RESTART_PROMOTES_EMPTY:
        return (Failure.REPLACEMENT,)
    if hazard.kind is HazardKind.NO_ACKNOWLEDGEMENT:
        return (Failure.BROKER_DOWN, Failure.ALL_DOWN)
    return (Failure.CONSUMER_DOWN,)
