"""A second count of a run's outages of sends, which shares only the history's reader with the lab.

It walks through the sends of each group, and through all sends, and finds the gaps between two acknowledgements. Times
are seconds.
"""

from bisect import bisect_right
from collections import defaultdict
from math import inf
from typing import NamedTuple

from checkers.history.columns import OK

ROUNDING_S = 0.002


class Send(NamedTuple):
    group: str
    begin: float
    end: float
    is_acknowledged: bool
    has_failed: bool


class Gap(NamedTuple):
    """No send to the `group`, or to any, was acknowledged from `begin` to `end`. `failures` began and ended in it."""

    group: str
    begin: float
    end: float
    failures: list[Send]


def sends_of(history):
    """Return the sends of the load. One with a weak status is neither acknowledged nor has it failed."""
    table, time = history.sends, history.events.time / 1e9
    sends = []
    for row in range(len(table)):
        if table.is_from_workload[row] and table.returned[row] >= 0:
            queue = max(table.queue[row], table.requested_queue[row])
            group = "".join(history.queues[queue].split("/")[1:2]) if queue >= 0 else ""
            is_weak = table.status[row] >= 0 and history.statuses[table.status[row]] != "SEND_OK"
            is_ok = table.type[row] == OK
            sends.append(
                Send(group, time[table.invoked[row]], time[table.returned[row]], is_ok and not is_weak, not is_ok)
            )
    return sends


def gaps_of(sends):
    """Yield the gaps in which sends failed. The first and the last one end with the sends."""
    for group in {""} | {send.group for send in sends}:
        own = [send for send in sends if group in ("", send.group)]
        acknowledged = sorted(send.end for send in own if send.is_acknowledged)
        edges = [min((send.begin for send in own), default=0), *acknowledged, max((s.end for s in own), default=0)]
        failures = defaultdict(list)
        for send in own:
            number = bisect_right(acknowledged, send.begin)
            if send.has_failed and send.end <= edges[number + 1]:
                failures[number].append(send)
        yield from (Gap(group, edges[number], edges[number + 1], failed) for number, failed in failures.items())


def disagreements(history, outages, faults):
    """Yield a sentence for each gap of over a second that the `outages` of a verdict lack, and for each of these that
    the sends do not show. `faults` are the rows of its table of faults."""
    sends = sends_of(history)
    for gap in gaps_of(sends):
        begins = [send.begin for send in gap.failures if not _is_failure_of_lab(history, faults, send)]
        is_lone_last = len(begins) == 1 and not any(one.is_acknowledged and one.end > begins[0] for one in sends)
        if begins and _asked_s(history, gap) > 1 + ROUNDING_S and not is_lone_last:
            missing = [begin for begin in begins if not any(_covers(outage, begin) for outage in outages)]
            if missing and (len(missing) == len(begins) or max(missing) - min(missing) >= 1):
                yield f"no outage has the failed sends of {gap.group or 'all'} from {gap.begin:.3f} to {gap.end:.3f} s"
    for outage in outages:
        begin, end = outage["certain"]
        during = [one for one in sends if one.end >= begin - ROUNDING_S and one.begin <= end + ROUNDING_S]
        unserved = [one for one in during if not one.is_acknowledged or one.end - one.begin >= 0.5 - ROUNDING_S]
        if not unserved or max(one.end for one in unserved) < end - ROUNDING_S:
            yield f"no send failed or waited until the end of the outage from {begin} to {end} s"
        is_total = outage.get("down", {}).get("affected") == "topic"
        since, until = outage["down"]["silence"] if is_total else (0, 0)
        served = (one for one in sends if one.is_acknowledged and since + ROUNDING_S < one.end < until - ROUNDING_S)
        if any(not _meets_fault_of_clients(history, faults, one) for one in served):
            yield f"the whole topic was not down from {since} to {until} s"


def _covers(outage, instant):
    begin, end = outage["possible"]
    return begin - ROUNDING_S <= instant <= (inf if end is None else end) + ROUNDING_S


def _is_failure_of_lab(history, faults, send):
    """Tell whether the lab has cut a send off: by a fault of clients, or while it was in flight or held back."""
    is_in_flight = any(send.begin < fault["from"][0] <= send.end for fault in faults)
    return is_in_flight or _meets_fault_of_clients(history, faults, send)


def _meets_fault_of_clients(history, faults, send):
    """Tell whether a send began during such a fault. The time of its answer then says nothing about the cluster."""
    of_clients = (fault for fault in faults if set(fault["targets"]) & set(history.meta.clients))
    return any(fault["from"][0] <= send.begin <= fault["to"][1] for fault in of_clients)


def _asked_s(history, gap):
    """Return the length of a gap without the steps in which the producers were told to be idle."""
    events = [event for event in history.nemesis if event.value.get("kind") == "idle"]
    edges = [min(max(event.time / 1e9, gap.begin), gap.end) for event in events]
    return gap.end - gap.begin - sum(edges[3::4]) + sum(edges[1::4][: len(edges[3::4])])
