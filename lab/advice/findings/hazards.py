"""Rates how severe a limit that deletes messages is, such as a short retention or a maximum queue length.

The audit's rules and the failure scenario `consumer-away` share this.
"""

from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Hazard, HazardKind
from checkers.text.formatting import many
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import duration_text

CONSUMER_RESTART_S: Final = 300
"""A consumer whose host has failed is away for so long: Kubernetes waits five minutes before it moves a pod."""
ORDINARY_RETENTION_S: Final = 24 * 3600
TIMED: Final = (HazardKind.AGE_LIMIT, HazardKind.IDLE_LIMIT, HazardKind.PROGRESS_EXPIRES)
OF_ABSENCE: Final = (
    HazardKind.AGE_LIMIT, HazardKind.LENGTH_LIMIT, HazardKind.SIZE_LIMIT, HazardKind.IDLE_LIMIT, HazardKind.EVICTION,
    HazardKind.PROGRESS_EXPIRES,
)  # fmt: skip
"""The limits that absent consumers can exceed."""


def limit_severity(limit: Hazard, claims: Claims) -> Severity:
    """Return the severity of a limit `OF_ABSENCE`.

    A log must delete old messages some day. In a queue, a limit only ever hits those that nobody has handled.
    """
    if limit.is_diverted:
        return Severity.FACT
    if limit.kind is HazardKind.EVICTION:
        return Severity.LOSS
    if limit.kind not in TIMED:
        return Severity.RISK if claims.consuming_removes else Severity.FACT
    if limit.kind is not HazardKind.PROGRESS_EXPIRES and limit.amount <= CONSUMER_RESTART_S:
        return Severity.LOSS
    if limit.kind is not HazardKind.IDLE_LIMIT and limit.amount >= ORDINARY_RETENTION_S:
        return Severity.FACT
    return Severity.RISK


def is_error(limit: Hazard, claims: Claims) -> bool:
    """Return whether the audit calls a limit an error, since a single failure is enough for it to lose messages."""
    return limit_severity(limit, claims) is Severity.LOSS


def limits_of_absence(claims: Claims) -> list[Hazard]:
    """Return the limits that absent consumers can exceed and that are more than a note, the worst first."""
    limits = (hazard for hazard in claims.outlook.hazards if hazard.kind in OF_ABSENCE)
    serious = (limit for limit in limits if limit_severity(limit, claims) is not Severity.FACT)
    return sorted(
        serious, key=lambda limit: (limit_severity(limit, claims), OF_ABSENCE.index(limit.kind), limit.amount)
    )


def amount_text(hazard: Hazard) -> str:
    """Return the size of a limit with its unit."""
    if hazard.kind is HazardKind.HANDLING_TIME and hazard.amount < 1:
        return f"{1000 * hazard.amount:.3g} ms"
    if hazard.kind in (*TIMED, HazardKind.HANDLING_TIME):
        return duration_text(hazard.amount)
    if hazard.kind in (HazardKind.LENGTH_LIMIT, HazardKind.DELIVERY_LIMIT, HazardKind.FAILED_MESSAGE_DROPPED):
        return many(int(hazard.amount), "message" if hazard.kind is HazardKind.LENGTH_LIMIT else "attempt")
    if hazard.kind is HazardKind.DISK_CLEANUP:
        return f"{hazard.amount:g}%"
    return size_text(hazard.amount)


def size_text(amount: float) -> str:
    """Return a number of bytes in the first unit that divides it."""
    units = (("GB", 10**9), ("GiB", 2**30), ("MB", 10**6), ("MiB", 2**20), ("bytes", 1))
    return next(f"{amount // size:,.0f} {unit}" for unit, size in units if amount % size == 0)
