"""For `lab assess`: tells whether a run has done worse than `lab audit` predicted from the configuration.

A prediction names the worst case, so a better run fits it.
"""

from enum import Enum, auto
from typing import Final

from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, Result, Row
from lab.advice.findings.forecast import Failure, Forecast, Loss, Service

TIMER_SLACK: Final = 1.5
TIMER_SLACK_S: Final = 2.0
"""Servers check their timers about once a second, so a loss may exceed its bound by that factor and these seconds."""


class Contradiction(Enum):
    """What a run has shown, although its forecast ruled that out."""

    LOSS = auto()
    OLDER_LOSS = auto()  # than the bound
    NO_START = auto()
    NO_SERVICE = auto()


def measured_service(row: Row) -> Service:
    """Return whether the service continued, was degraded, needed an operator or stopped while the fault of an event
    lasted. The audit predicts the service in the same terms, so a run can be compared with that prediction."""
    if row.judgement.breakdown is Result.NO_FAILOVER:
        return Service.NEEDS_OPERATOR
    if row.judgement.breakdown or row.measured.stalls or _waited_until_fault_ended(row, PRODUCERS):
        return Service.STOPS
    if row.measured.never_recovered:  # sends may work again although a node never returns to its group
        has_resumed = row.measured.producers_down_s is not None and row.measured.producers_down_s[1] is not None
        return Service.DEGRADED if has_resumed else Service.STOPS
    failures = row.judgement.forecast.failures if row.judgement.forecast is not None else frozenset()
    # as for the whole cluster, the time of a failover or of a quick restart does not count
    has_group_waited = Failure.QUICK_RESTART not in failures and any(
        outage.until_healed for outage in row.measured.groups_down
    )
    have_consumers_waited = Failure.CONSUMER_DOWN not in failures and _waited_until_fault_ended(row, CONSUMERS)
    if has_group_waited or have_consumers_waited:
        return Service.DEGRADED
    return Service.NEEDS_OPERATOR if row.measured.needs_promotion else Service.CONTINUES


def _waited_until_fault_ended(row: Row, who: str) -> bool:
    """Return whether `who`, the producers or the consumers, were served again only after the fault, or never."""
    down_s = row.measured.down_s(who)
    is_endless = row.result is Result.ENDLESS_DOWNTIME and down_s is not None and down_s[1] is None
    return is_endless or who in row.measured.waited_for_healing


def find_contradiction(row: Row, forecast: Forecast) -> Contradiction | None:
    """Return the worst way in which the measured result of an event is worse than `forecast`, the result that the audit
    has predicted from the settings. Return None if it is no worse.

    Messages that a retention limit of the topic has removed do not count as a loss.
    """
    if row.measured.lost and row.measured.lost > row.measured.removed_by_limit and forecast.loss is Loss.NONE:
        return Contradiction.LOSS
    if forecast.bound_s is not None and Failure.LEADER_ALONE not in forecast.failures:
        oldest_allowed_s = TIMER_SLACK * forecast.bound_s + TIMER_SLACK_S
        if _oldest_loss_s(row) > oldest_allowed_s:
            return Contradiction.OLDER_LOSS
    if forecast.service is not Service.CONTINUES or measured_service(row) is Service.CONTINUES:
        return None
    return Contradiction.NO_START if row.judgement.breakdown is Result.NO_START else Contradiction.NO_SERVICE


def _oldest_loss_s(row: Row) -> float:
    """Return how old the oldest lost message was at the fault, at least; 0 if none was lost or its age is unknown."""
    return row.measured.lost_age_s[0] if row.measured.lost and row.measured.lost_age_s else 0.0


def contradiction_text(row: Row, forecast: Forecast) -> str:
    """Return sentences that say how the measured result of an event is worse than the audit has predicted (`forecast`);
    empty if it is no worse."""
    match find_contradiction(row, forecast):
        case None:
            return ""
        case Contradiction.LOSS:
            contrast = f"no loss, and the run lost {row.measured.lost:,}"
        case Contradiction.OLDER_LOSS:
            contrast = f"a loss of {forecast.extent}, and a lost message was {_oldest_loss_s(row):.0f} s old"
        case Contradiction.NO_START:
            contrast = "that the service continues, and the cluster did not start"
        case Contradiction.NO_SERVICE:
            whom = " for some clients" if measured_service(row) is Service.DEGRADED else ""
            contrast = f"that the service continues, and it stopped{whom}"
    return f"The forecast was {contrast}. That is a defect of the broker or of the lab's claims."
