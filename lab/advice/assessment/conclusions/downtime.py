"""For `lab assess`: sums up how long producers or consumers were down over all failure scenarios."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, Result, Row
from lab.advice.events.event import Victim


class Stop(Enum):
    """How the service failed to resume by itself, the worst first."""

    ENDLESS = auto()  # clients still waited when the run ended
    PRODUCERS = auto()  # until the lab ended the fault, as the next
    CONSUMERS = auto()
    OPERATOR = auto()  # until the lab promoted a follower
    ONE_GROUP = auto()  # until either; other groups went on acknowledging


@dataclass(frozen=True, slots=True)
class Downtime:
    """Only a downtime that ended by itself is a figure of the cluster; the others follow from the run or the fault."""

    is_measured: bool
    endless: list[Row]  # clients still waited when the run ended
    until_healed: list[Row]
    longest: tuple[float, Row] | None  # of the other rows: the highest upper bound in seconds, with its row


@dataclass(frozen=True, slots=True)
class Wait:
    """The longest wait of the lab's clients in some rows, without the time until the lab ended a fault."""

    seconds: float
    row: Row
    omits_fault: bool  # a row shows a longer downtime, which includes such a time


def service_stop(row: Row) -> Stop | None:
    """Return how the service failed to resume by itself in an event; None if it did resume.

    No cluster serves while all its brokers or the only consumer are down, so that wait does not count.
    """
    if row.result is Result.ENDLESS_DOWNTIME:
        return Stop.ENDLESS
    if row.victim is not Victim.PART_OF_CLUSTER:
        return None
    if PRODUCERS in row.measured.waited_for_healing and not row.measured.groups_down:
        return Stop.PRODUCERS
    if CONSUMERS in row.measured.waited_for_healing:
        return Stop.CONSUMERS
    if row.measured.groups_down:
        return Stop.ONE_GROUP if row.measured.needs_promotion or PRODUCERS in row.measured.waited_for_healing else None
    return Stop.OPERATOR if row.measured.waited_for_promotion else None


def summarize_downtime(rows: Sequence[Row], who: str) -> Downtime:
    """Return in which events the outage of `who`, the producers or the consumers, never ended or ended only with the
    fault, and the longest outage of the other events."""
    endless = []
    until_healed = []
    recovered = []
    for row in rows:
        if (interval := row.measured.down_s(who)) is None:
            continue
        _, upper_s = interval
        if upper_s is None:
            endless.append(row)
        elif who in row.measured.waited_for_healing:
            until_healed.append(row)
        else:
            recovered.append((float(upper_s), row))
    return Downtime(
        is_measured=bool(endless or until_healed or recovered),
        endless=endless,
        until_healed=until_healed,
        longest=max(recovered, key=lambda pair: pair[0], default=None),
    )


def longest_wait(rows: Sequence[Row]) -> Wait | None:
    """Return the longest wait of producers or consumers in these events, by its upper bound, and without the time until
    the lab ended a fault. Return None if they never waited."""
    waits = [
        (seconds, row) for row in rows for who in (PRODUCERS, CONSUMERS) if (seconds := row.measured.own_wait_s(who))
    ]
    waits += [(upper_s, row) for row in rows for _, upper_s in row.measured.unrelated_down_s if upper_s]
    if not waits:
        return None
    longest_s, longest_row = max(waits, key=lambda pair: pair[0])
    downtimes = [
        interval
        for row in rows
        for interval in (row.measured.producers_down_s, row.measured.consumers_down_s)
        if interval
    ]
    omits_fault = any(upper_s is not None and upper_s > longest_s for _, upper_s in downtimes)
    return Wait(float(longest_s), longest_row, omits_fault)
