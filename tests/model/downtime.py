"""Compares the downtime beside each fault with the periods in which the model did not serve.

The lab's figure is an interval. Its lower end must not exceed the longest outage that the fault can have caused, and
its upper end must reach the longest one that it has certainly caused. Idle time is no part of either, unless a
send or a message waited in it.
"""

from itertools import islice
from math import inf

from tests.model.broker import STEP_S
from tests.model.record import Period
from tests.model.scenario import ELECTION_S, TIMEOUT_S
from tests.model.truth import GRACE_S, HEALING_S

RELAPSE_S = 5.0
"""By the manual, an outage goes on if a send fails again within this time."""
WAIT_S = 0.5
"""By the manual, a shorter wait is no outage."""
STANDSTILL_S = 1.0
"""A wait that is younger at an injection, apart from one handling, cannot be told from one that began with it."""
BUSY = 0.6
"""A busy member handles new messages for this share of the time; the rest is for requests and redeliveries."""
TOLERANCE_S = 2 * STEP_S


def wrong_downtimes(truth, answer):
    record = truth.record
    last_s = _last_request_s(truth)
    for row in answer.faults:
        if not row["rto"] or row["rto"]["state"] == "no data":
            continue
        begin_s = row["from"][0]
        end_s = row["to"][1]
        later = [other["from"][0] for other in answer.faults if other["from"][0] > end_s]
        impaired = impaired_periods(record)
        impaired = [period for period in impaired if period.end_s >= begin_s and period.begin_s <= min([inf, *later])]
        down = [
            period
            for number, periods in record.down.items()
            for period in periods
            if begin_s <= period.begin_s <= end_s and _is_noticed_by(record, number, period, min([inf, *later]))
        ]
        if any(not hit.hosts & record.brokers or hit.links for hit in record.hits):
            down = [period for period in down if _was_tried(record, period)]
        if truth.scenario.idle:
            down = [period for period in down if _was_tried(record, period)]
        last_send_s = _last_send_s(record)
        down = [
            period
            for period in down
            if not _is_told_elsewhere(answer, row, "rto", period, _longest_under_load(truth, [period], last_send_s))
        ]
        waits_s = TIMEOUT_S * len(truth.scenario.idle)  # of the sends that are under way when the load stops
        at_most_s = min(_longest(record, impaired, last_s), _longest_under_load(truth, impaired, last_s) + waits_s)
        at_least_s = _longest_under_load(truth, down, last_send_s)
        yield from _wrong_interval("downtime", row, row["rto"]["rto"], at_least_s, at_most_s)
        if row["rto"]["state"] == "none visible" and truth.loaded_s(begin_s - TIMEOUT_S, end_s + TIMEOUT_S) < STEP_S:
            yield "uptime in idle time", f"no outage beside {row['id']} ({row['title']}), which no send has met"
        if row["rto"]["state"] == "never" and _serves_in_the_end(record):
            yield "false not back", f"beside {row['id']} ({row['title']})"
        if row["consumer rto"] and not truth.scenario.shape.consumers:  # a read fails only where a send would
            yield from _wrong_interval(
                "outage of reads", row, row["consumer rto"]["rto"], 0, _longest(record, impaired, last_s)
            )


def _is_told_elsewhere(answer, row, figure, period, length_s):
    """Tell whether another fault may have begun a period, and has a `figure` that reaches its length. An outage belongs
    to only one fault, and the record does not say to which of two."""
    for other in answer.faults:
        is_near = other["from"][0] <= period.begin_s + STANDSTILL_S and period.begin_s <= other["to"][1] + GRACE_S
        if other is not row and is_near and other[figure] and other[figure]["certain"]:
            upper = other[figure]["rto"][1]
            if upper is None or upper >= length_s - TOLERANCE_S:
                return True
    return False


def wrong_outages(truth, answer):
    """The list of all outages agrees with a second count. Each lies in a period in which the model may not have served,
    and each long period in which it did not serve, and sends failed or waited, is in the list."""
    record = truth.record
    yield from (("outage miscounted", sentence) for sentence in answer.recount)
    impaired = impaired_periods(record)
    for outage in answer.summary.outages:
        begin_s, end_s = outage["certain"]
        around = [period for period in impaired if period.end_s >= begin_s and period.begin_s <= end_s]
        at_most_s = _longest(record, around, _last_request_s(truth))
        if outage["rto"][0] > at_most_s + TIMEOUT_S * bool(at_most_s) + TOLERANCE_S:
            yield "outage too long", f"{outage['rto']} s from {begin_s} s on, in truth at most {at_most_s:.2f} s"
    listed = [(outage["possible"][0], outage["possible"][1] or inf) for outage in answer.summary.outages]
    for number, periods in record.down.items():
        for period in periods:
            sends = (one.sent_s for one in record.messages.values() if one.partition == number)
            tried = [at_s for at_s in sends if period.begin_s < at_s < min(period.end_s, record.load.end_s)]
            is_long = tried and truth.loaded_s(min(tried), max(tried)) > STANDSTILL_S + TOLERANCE_S
            if is_long and not any(period.overlaps(*span) for span in listed):
                yield "outage missing", f"partition {number} from {period.begin_s:.2f} to {period.end_s:.2f} s"


def impaired_periods(record):
    """Return the periods in which sends may fail or wait, with those as one that the manual counts as one outage."""
    joined = []
    periods = (period for periods in record.impaired.values() for period in periods)
    for period in sorted(periods, key=lambda period: period.begin_s):
        if joined and period.begin_s < joined[-1].end_s + RELAPSE_S:
            joined[-1].end_s = max(joined[-1].end_s, period.end_s + TIMEOUT_S)
        else:
            joined.append(Period(period.begin_s, period.end_s + TIMEOUT_S))
    return joined


def _serves_in_the_end(record):
    """Tell whether each partition has acknowledged one of its last two sends, which began after all faults."""
    healed_s = max(hit.until_s for hit in record.hits) + HEALING_S
    load = [message for message in record.messages.values() if healed_s < message.sent_s < record.load.end_s]
    last = ([message for message in load if message.partition == number][-2:] for number in record.down)
    return all(any(message.acknowledged_s for message in messages) for messages in last)


def _was_tried(record, period):
    """Tell whether a producer can have noticed an outage; all of them may have been away."""
    return any(period.begin_s < message.sent_s < period.end_s for message in record.messages.values())


def _is_noticed_by(record, partition, period, next_fault_s):
    """Tell whether an outage is over or has held up a send before the next fault, which else may have begun it."""
    sends = (message.sent_s for message in record.messages.values() if message.partition == partition)
    return period.end_s < next_fault_s or any(period.begin_s < at_s < next_fault_s - WAIT_S for at_s in sends)


def _last_send_s(record):
    sends = (message.sent_s for message in record.messages.values() if message.sent_s < record.load.end_s)
    return max(sends, default=record.load.begin_s)


def _longest(record, periods, last_s=None):
    """Return the length of the longest period up to an instant, or else up to the last send."""
    last_s = _last_send_s(record) if last_s is None else last_s
    return max((min(period.end_s, last_s) - period.begin_s for period in periods), default=0.0)


def _last_request_s(truth):
    """Return until when a client can have waited. In a load that ends idle, a backlog may outlast the last send, and
    the record lacks the transactions that were refused before it."""
    return truth.record.load.end_s if truth.scenario.idle else _last_send_s(truth.record)


def _longest_under_load(truth, periods, last_s):
    return max((truth.loaded_s(period.begin_s, min(period.end_s, last_s)) for period in periods), default=0.0)


def _wrong_interval(what, row, interval, at_least_s, at_most_s):
    lower, upper = interval
    said = f"{lower} to {upper} s beside {row['id']} ({row['title']})"
    if lower > at_most_s + TIMEOUT_S * bool(at_most_s) + TOLERANCE_S:
        yield f"{what} too long", f"{said}, in truth at most {at_most_s:.2f} s"
    if upper is not None and upper < at_least_s - TOLERANCE_S:
        yield f"{what} too short", f"{said}, in truth at least {at_least_s:.2f} s"


def wrong_standstills(truth, answer):
    """A standstill of the group belongs to a fault only if it began with it, or with the recovery from it."""
    record = truth.record
    behaviour = truth.scenario.behaviour
    if not truth.scenario.shape.consumers:
        return
    standstills = [period for number in record.down for period in standstills_of(record, {number})]
    of_group = standstills_of(record, record.down.keys())
    last_s = _last_request_s(truth)
    for row in answer.faults:
        if not row["consumer rto"] or row["consumer rto"]["state"] == "no data":
            continue
        begin_s = row["from"][0]
        end_s = row["to"][1]
        usual_s = STANDSTILL_S + truth.scenario.handling_s
        # No history tells whether consumers had stopped already while the broker did not serve.
        outages = (period for periods in record.down.values() for period in periods if period.overlaps(begin_s, end_s))
        served_s = min(max((period.end_s for period in outages), default=0.0), end_s + GRACE_S)
        recovered_s = max(end_s + ELECTION_S, served_s) + TIMEOUT_S + behaviour.redelivery_s
        possible = [period for period in standstills if begin_s - usual_s <= period.begin_s <= recovered_s]
        if truth.loaded_s(end_s, end_s + STEP_S) < STEP_S / 2:
            # The fault ended in idle time. No history tells whether a standstill that the next messages meet is older.
            later = (period for period in standstills if period.begin_s > recovered_s)
            possible += [period for period in later if truth.loaded_s(end_s, period.begin_s) <= recovered_s - end_s]
        certain = [p for p in possible if begin_s <= p.begin_s <= row["to"][0] - WAIT_S and p.length_s > WAIT_S]
        certain = [period for period in certain if not _is_backlog(truth, period)]
        certain = [p for p in certain if not _is_told_elsewhere(answer, row, "consumer rto", p, _longest(record, [p]))]
        possible += [period for period in of_group if begin_s - usual_s <= period.begin_s <= recovered_s]
        at_most_s = max([_longest(record, possible, last_s), *(min(p.end_s, recovered_s) - begin_s for p in standstills
                                                       if p.begin_s < begin_s < p.end_s)])  # fmt: skip
        yield from _wrong_interval("standstill", row, row["consumer rto"]["rto"], _longest(record, certain), at_most_s)


def _is_backlog(truth, period):
    """Tell whether the members were busy with other messages during a wait, which is no standstill then."""
    handling_s = truth.scenario.handling_s
    ends = (message.handled_s for message in truth.record.messages.values())
    busy_s = sum(max(0, min(end, period.end_s) - max(end - handling_s, period.begin_s)) for end in ends if end)
    return busy_s > BUSY * period.length_s * truth.scenario.shape.consumers


def standstills_of(record, partitions):
    """Return the periods in which a message of these partitions waited, and none was handled. One that expired has
    waited until the group got a newer one in its place."""
    messages = [message for message in record.acknowledged if message.partition in partitions]
    ends = sorted(message.handled_s for message in messages if message.handled_s is not None)
    last_s = ends[-1] if ends else 0.0  # the group has passed the unhandled messages before this
    waiting = (m for m in messages if m.handled_s or (m.is_readable and m.acknowledged_s > last_s))
    waits = [(message.acknowledged_s, message.handled_s or inf) for message in waiting]
    expired = (m.acknowledged_s for m in messages if m.expired_s and not (m.handled_s or m.passed))
    waits = sorted([*waits, *((at_s, next((end_s for end_s in ends if end_s >= at_s), inf)) for at_s in expired)])
    periods = []
    first = 0
    for before_s, end_s in zip([0.0, *ends], [*ends, inf], strict=True):
        while first < len(waits) and waits[first][1] < end_s:
            first += 1
        if first < len(waits) and waits[first][0] < end_s:
            periods.append(Period(max(before_s, waits[first][0]), end_s))
    return periods


def longest_outage_s(truth):
    """Return the longest time of the load in which a partition served no producer."""
    return _longest(truth.record, [period for periods in truth.record.down.values() for period in periods])


def longest_consumer_outage_s(truth):
    """Return the longest time of the load in which messages waited, and the group handled none."""
    periods = standstills_of(truth.record, truth.record.down.keys()) if truth.scenario.shape.consumers else ()
    last_s = _last_send_s(truth.record)
    longest_first = sorted(periods, key=lambda period: -_longest(truth.record, [period], last_s))
    standstills = (period for period in longest_first if not _is_backlog(truth, period))  # each reads all messages
    return _longest(truth.record, islice(standstills, 1), last_s)
