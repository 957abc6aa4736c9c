"""C14, recovery-time: for how long was the service down? RTO per fault and scope as an interval, and the largest gaps.

The figure of a fault is its longest outage (`checkers/facts/outages.py`). The lower end is what the history proves, the
upper end what it allows. Every table, summary and bound takes the figure from here.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Any, Final

import msgspec
import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.service.affected_groups import classify_downtime
from checkers.checks.service.consumer_standstill import (
    DELIVERY,
    Standstills,
    reads_show_outages,
    waiting_scopes,
)
from checkers.checks.service.delivery_scope import delivery_scope
from checkers.checks.service.deregistration_time import deregistrations, longest_listing
from checkers.checks.service.idle_topics import without_pauses_of_idle_topics
from checkers.checks.service.other_groups import drop_outages_of_other_groups
from checkers.checks.service.recovery import Recovery, span_seconds
from checkers.checks.service.scaled_groups import limit_to_service_periods, service_periods
from checkers.facts.client_absences import absences
from checkers.facts.downtime import Affected, Downtime
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_groups import has_independent_groups
from checkers.facts.fault_windows import Window
from checkers.facts.group_outages import GroupOutage, group_outages
from checkers.facts.idle_time import IdleTime
from checkers.facts.machine_pauses import machine_pauses, pause_excuse
from checkers.facts.new_clients import new_clients, sends_of_new_clients
from checkers.facts.outages import (
    MIN_OUTAGE_NS,
    STABLE_SERVICE_NS,
    FaultPeriod,
    Outage,
    ScopeOperations,
    disruptions,
    fault_periods,
    outages,
    outages_of,
)
from checkers.facts.processor_waits import longest_processor_wait
from checkers.facts.send_answers import (
    PROMISED,
    REFUSED,
    UNANSWERED,
    WEAKER,
    groups_without_promises,
    has_slave,
    send_answers,
    sends_to,
)
from checkers.facts.served_writes import failed_beside_service
from checkers.facts.serving_conditions import Span
from checkers.history.columns import NEVER, Int, Mask
from checkers.summary import RECOVERY_VERSION, RecoveryState, outage_text
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.RECOVERY_TIME
TITLE: Final = "time to recover"

ALL_SENDS: Final = "send"

NOTABLE_WAIT_S: Final = 1.5
NOTABLE_WAIT_SHARE: Final = 0.2
"""A node's wait for a CPU is told with an outage if it is that long, and that share of the outage."""


def send_scope(facts: Facts, answer: Int) -> ScopeOperations:
    """Return the times and outcomes of all sends of the load. `answer` has each send's outcome, from `send_answers`."""
    load, begin, end, answer = _load_sends(facts, answer)
    return _scope_of_sends(facts, ALL_SENDS, load, begin, end, answer)


def _scope_of_sends(facts: Facts, name: str, rows: Mask, begin: Int, end: Int, answer: Int) -> ScopeOperations:
    """Collect the times and outcomes of the sends that `rows` marks, to search them for outages.
    Faults that hit only clients are listed as harmless, since they cannot cause an outage of the cluster."""
    client_faults = frozenset(window.id for window in facts.windows) - {window.id for window in facts.cluster_windows}
    sends = facts.history.sends
    has_ended = sends.is_from_workload & (end < NEVER)
    idle = facts.idle.subtract_waits(begin[has_ended], end[has_ended])
    return ScopeOperations(
        name, begin[rows], end[rows], answer[rows], due=sends.intended[rows], harmless=client_faults, idle=idle
    )


def _load_sends(facts: Facts, answer: Int) -> tuple[Mask, Int, Int, Int]:
    """Return four arrays with an element for each send: whether it counts for downtimes, its begin, end and outcome.

    Sends of a client that a fault has stopped or cut off do not count, and one that was under way ends unanswered at
    that fault. Clients that start during the load are reported separately.
    """
    sends = facts.history.sends
    time = facts.history.events.time
    begin = time[sends.invoked]
    is_counted = sends.is_from_workload & (begin <= facts.span.load_end) & ~sends_of_new_clients(facts.history)
    end = np.where(sends.returned >= 0, time[sends.returned], NEVER)
    for window, is_hit in absences(facts.history, facts.windows, sends.process):
        absent_from = window.inject_begin
        is_interrupted = is_hit & (begin < absent_from) & (end > absent_from)
        is_while_absent = is_hit & (begin >= absent_from) & (begin <= window.heal_end)
        is_too_short = is_interrupted & (absent_from - begin < MIN_OUTAGE_NS)
        is_counted &= ~(is_while_absent | is_too_short)
        end = np.where(is_interrupted, absent_from, end)
        answer = np.where(is_interrupted, UNANSWERED, answer)
    if not facts.history.meta.traits.sends_messages:
        is_counted &= ~failed_beside_service(begin, end, answer == PROMISED)
    return is_counted, begin, end, answer


def scopes(facts: Facts, waiting: Sequence[ScopeOperations] | None = None) -> list[ScopeOperations]:
    """Return the sets of operations in which outages are measured: all sends, the sends to each group and to each
    queue, and the deliveries. `waiting` is the result of `waiting_scopes`, if the caller has it already."""
    queue_names = facts.history.queues
    is_counted, begin, end, answer = _load_sends(facts, send_answers(facts))
    groups = sorted({split_queue(queue).group for queue in queue_names} - {""})
    queues = [queue for queue in np.unique(facts.send_queue[is_counted]).tolist() if queue >= 0]
    if _retries_at_any_queue(facts):
        queues = []
    scope_of = partial(_scope_of_sends, facts, begin=begin, end=end, answer=answer)
    result = [scope_of(ALL_SENDS, is_counted)]
    result += [scope_of(f"send {group}", is_counted & sends_to(facts, group)) for group in groups]
    result += [scope_of(f"send {queue_names[queue]}", is_counted & (facts.send_queue == queue)) for queue in queues]
    if reads_show_outages(facts):
        result.append(delivery_scope(facts))
    else:
        result += waiting or waiting_scopes(facts)
    return [scope for scope in result if len(scope)]


def _retries_at_any_queue(facts: Facts) -> bool:
    """Tell whether no send of the load asked for a queue, so that producers do not depend on any single one."""
    sends = facts.history.sends
    requested_queues = sends.requested_queue[sends.is_from_workload]  # negative if the producer may choose
    return facts.history.meta.abilities.has_name_servers and bool((requested_queues < 0).all())


def recoveries(
    scope: ScopeOperations,
    windows: Sequence[Window],
    load: Span,
    last_send: int,
    standstills: Standstills | None = None,
) -> list[Recovery]:
    """Return for each fault in `windows` the outage that it caused among the operations of `scope`.

    `load` has the begin and the end of the load. After `last_send`, a time without a success means nothing. For
    consumers, `standstills` tells which outages began with a fault, and which before it.
    """
    all_outages = outages(scope, windows, load) if standstills is None else standstills.of(scope)
    injections = [*(fault.inject_begin for fault in disruptions(windows)), int(NEVER)]
    failures = [np.sort(scope.end[scope.failed & (scope.answer == kind)]) for kind in (REFUSED, WEAKER, UNANSWERED)]
    last_operation = int(scope.begin.max(initial=-1))
    _, load_end = load
    result = []
    for fault, period in zip(windows, fault_periods(windows, load_end), strict=True):
        next_fault = injections[bisect_right(injections, period.begin)]
        refused, weaker, unanswered = (_count_between(ends, period.begin, next_fault) for ends in failures)
        row = _row_without_outage(scope, fault, period, last_send, (refused, weaker, unanswered))
        own_outages, older_outages_end = _split_by_cause(outages_of(period, all_outages), fault, period, standstills)
        if own_outages:
            if older_outages_end:
                after_older = replace(period, begin=min(older_outages_end, last_send))
                row = replace(row, gap=_longest_gap(scope, after_older, last_send))
            row = _with_outages(row, own_outages, next_fault, load_end)
        elif older_outages_end:
            row = _hidden_by_older_outage(row, period.begin, older_outages_end)
        elif last_operation < period.begin or scope.idle.fills(fault.inject_end, fault.inject_end + 2 * MIN_OUTAGE_NS):
            # No operation could have shown an outage: the load had ended or was paused.
            row = replace(row, state=RecoveryState.NO_DATA, possible_span=(period.begin, int(NEVER)))
        result.append(replace(row, unobserved_s=_unobserved_s(row, period)))
    return result


def _split_by_cause(
    nearby: Sequence[Outage], fault: Window, period: FaultPeriod, standstills: Standstills | None
) -> tuple[Sequence[Outage], int]:
    """Return the outages that began with a fault, and the time by which those that began before it had ended (or 0).
    For sends, which have no `standstills`, all outages count as the fault's own."""
    if standstills is None:
        return nearby, 0
    older_ends = [outage.possible_end for outage in nearby if standstills.began_before(outage, fault)]
    own = [outage for outage in nearby if standstills.began_with(outage, fault, period)]
    return own, max(older_ends, default=0)


def _hidden_by_older_outage(row: Recovery, fault_begin: int, outage_end: int) -> Recovery:
    """Mark a fault's recovery time as not measurable, because consumers had already stalled when it began."""
    no_gap = (fault_begin, fault_begin)
    return replace(
        row, state=RecoveryState.NO_DATA, possible_span=(fault_begin, outage_end), gap=no_gap, began_before=True
    )


def _count_between(sorted_times: Int, after: int, until: int) -> int:
    """Count the times with `after < time <= until`."""
    return int(np.searchsorted(sorted_times, until, side="right") - np.searchsorted(sorted_times, after, side="right"))


def _row_without_outage(
    scope: ScopeOperations, fault: Window, period: FaultPeriod, last_send: int, failure_counts: tuple[int, int, int]
) -> Recovery:
    """Return the recovery time of a fault that caused no visible outage: between zero and the longest time without a
    success."""
    since = period.begin if fault.risk_window else scope.success_before(period.begin)
    return Recovery(
        window=fault,
        scope=scope.name,
        state=RecoveryState.NONE_VISIBLE,
        certain_span=(period.begin, period.begin),
        possible_span=_longest_gap(scope, replace(period, begin=since), last_send),
        gap=_longest_gap(scope, period, last_send),
        answers=failure_counts,
        idle=scope.idle,
    )


def _unobserved_s(row: Recovery, period: FaultPeriod) -> float:
    """Return the idle time in which the service may have been down: from the injection until it was seen to be back,
    or without an outage until the end of the fault. Less than the shortest outage counts as none."""
    if row.has_outage:
        end = row.possible_end
    elif row.state == RecoveryState.NO_DATA:
        end = row.idle.next_load(max(period.end, row.window.inject_end + MIN_OUTAGE_NS))
    else:
        end = period.end
    idle_ns = row.idle.idle_ns(period.begin, end)
    return round(idle_ns / 1e9, 3) if idle_ns >= MIN_OUTAGE_NS else 0.0


def _longest_gap(scope: ScopeOperations, period: FaultPeriod, last_send: int) -> Span:
    """Return the longest time without a success during a fault. Consumers that stall show no failure, so for them the
    time until the next event counts, too."""
    gaps = [scope.longest_gap(period.begin, period.end, last_send)]
    if scope.may_wait:
        gaps.append(scope.longest_gap(period.begin, period.next_event, last_send, is_cut=True))
    return max(gaps, key=scope.idle.non_idle_seconds)


def _with_outages(row: Recovery, own: Sequence[Outage], next_fault: int, load_end: int) -> Recovery:
    """Return a fault's recovery time, filled in from its `own` outages. The longest proven span (`certain`) is the
    lower bound, and the longest `possible_span` the upper bound."""
    idle = row.idle
    longest = max(own, key=lambda outage: idle.non_idle_seconds(outage.possible_span))
    down_from, back_at = longest.possible_span
    certain = max((outage.certain_span for outage in own), key=idle.non_idle_seconds)
    possible = longest.possible_span
    if row.scope in (ALL_SENDS, DELIVERY):  # a gap in one queue may be chance, since clients choose the queues
        possible = max(possible, row.gap, key=idle.non_idle_seconds)
    is_cut_short = back_at < int(NEVER) and idle.non_idle_ns(back_at, load_end) < STABLE_SERVICE_NS
    return replace(
        row,
        state=_recovery_state(longest, row.window, idle),
        certain_span=certain,
        possible_span=possible,
        has_later_faults=down_from < next_fault < back_at,
        cut_short=is_cut_short,
    )


def _recovery_state(outage: Outage, fault: Window, idle: IdleTime) -> str:
    """Tell whether the service never came back, came back only after the fault was healed, or recovered by itself."""
    down_from, down_until = outage.certain_span
    back_at = outage.possible_end
    if back_at == NEVER:
        return RecoveryState.NEVER_BACK
    seen_down_until = down_until if idle.idle_ns(down_until, back_at) else back_at
    if fault.heal_seen and down_from < fault.heal_begin < seen_down_until:
        return RecoveryState.AFTER_HEAL
    return RecoveryState.RECOVERED


def service_recovery(rows: Sequence[Recovery], scope: str = ALL_SENDS) -> Recovery | None:
    """Combine the rows of one fault into its recovery time: the longest outage of any queue, or of the whole scope.

    The lower bound (`certain`) and the upper bound (`possible`) are maximised separately. The upper one is at least the
    longest time without a success in the whole scope (`gap`).
    """
    whole = [row for row in rows if row.scope == scope]
    measured = _most_informative([*_single_queue_rows(rows, scope), *whole])
    if not measured:
        return None
    worst = max(measured, key=lambda row: (row.upper, row.lower))
    certain = max((row.certain_span for row in [worst, *measured]), key=worst.idle.non_idle_seconds)
    possible = max([worst.possible_span, *(row.gap for row in whole)], key=worst.idle.non_idle_seconds)
    unobserved_s = max(row.unobserved_s for row in measured)
    return replace(worst, certain_span=certain, possible_span=possible, unobserved_s=unobserved_s)


def _most_informative(rows: list[Recovery]) -> list[Recovery]:
    """Return the rows with an outage, or else those that stalled before the fault, or else those with any data."""
    with_outage = [row for row in rows if row.has_outage]
    stalled_before = [row for row in rows if row.began_before]
    with_data = [row for row in rows if row.state != RecoveryState.NO_DATA]
    return with_outage or stalled_before or with_data or rows


def _single_queue_rows(rows: Sequence[Recovery], scope: str = ALL_SENDS) -> list[Recovery]:
    """Return the rows that describe a single queue of a scope, such as `send lab/broker-a/0`."""
    return [row for row in rows if row.scope.startswith(f"{scope} ") and row.scope.count("/") >= 2]


def _with_one_delivery_row(rows: list[Recovery]) -> list[Recovery]:
    """Return the rows of a fault, with the longest outage of its consumers in place of those of single queues."""
    if not _single_queue_rows(rows, DELIVERY) or (worst := service_recovery(rows, DELIVERY)) is None:
        return rows
    return [*(row for row in rows if not row.scope.startswith(DELIVERY)), replace(worst, scope=DELIVERY)]


def check_recovery_time(facts: Facts) -> Record:
    """Measure for how long each fault stopped sends and deliveries, and compare that with the plan's bounds."""
    findings = Findings(NAME, TITLE)
    if not facts.windows:
        findings.judged_nothing = "the run had no fault"
    consumer_waits = waiting_scopes(facts)
    standstills = Standstills(facts)
    all_scopes = scopes(facts, consumer_waits)
    if (standstill := standstills.without_fault(consumer_waits)) is not None:
        findings.details["standstill"] = _standstill_json(standstill, consumer_waits[0].idle)
    measured = _measure_all(facts, all_scopes, standstills)
    findings.excuses += standstills.excuses
    if started := new_clients(facts.history):
        findings.details["new clients"] = msgspec.to_builtins(started)
    by_fault = _recoveries_by_fault(measured)
    of_sends = [row for row in measured if not row.scope.startswith(DELIVERY)]
    of_consumers = [row for row in chain(*by_fault.values()) if row.scope == DELIVERY]
    findings.details["recoveries"] = [row.to_json() for row in (*of_sends, *of_consumers)]
    _measure_availability(facts, all_scopes, findings)
    if facts.history.meta.bounds.rto_s is not None:
        _report_groups_without_acknowledgement(facts, findings)
    producer_outages = {fault: service_recovery(rows) for fault, rows in by_fault.items()}
    findings.details["service"] = _services_json(facts, all_scopes, producer_outages, of_sends)
    _report_each_fault(facts, findings, by_fault, producer_outages)
    return replace(findings.record(), version=RECOVERY_VERSION)


def _standstill_json(stall: Outage, idle: IdleTime) -> dict[str, Any]:
    """Return when consumers stalled, and the least and the most seconds that it lasted (None: it never ended)."""
    begin, end = span_seconds(stall.certain_span)
    least_s = round(idle.non_idle_seconds(stall.certain_span), 3)
    most_s = None if stall.possible_end == NEVER else round(idle.non_idle_seconds(stall.possible_span), 3)
    return {"from": begin, "to": end, "seconds": [least_s, most_s]}


def _last_send_ns(facts: Facts, scope_by_name: Mapping[str, ScopeOperations]) -> int:
    """Return when the last send ended, or the end of the load if that is earlier."""
    if ALL_SENDS not in scope_by_name:
        return facts.span.load_end
    return min(facts.span.load_end, int(scope_by_name[ALL_SENDS].end.max()))


def _measure_all(facts: Facts, all_scopes: Sequence[ScopeOperations], standstills: Standstills) -> list[Recovery]:
    """Measure every fault in every scope, and then take out the pauses that a fault has not caused."""
    scope_by_name = {scope.name: scope for scope in all_scopes}
    load = (facts.span.load_begin, facts.span.load_end)
    last_send = _last_send_ns(facts, scope_by_name)
    rows: list[Recovery] = []
    for scope in all_scopes:
        of_consumers = standstills.for_scope(scope) if scope.name.startswith(DELIVERY) else None
        rows += recoveries(scope, facts.windows, load, last_send, of_consumers)
    if _retries_at_any_queue(facts) or facts.history.meta.traits.routes is not None:
        rows = [_while_messages_waited(row, facts.span.load_end) for row in rows]
    by_group = _sends_by_group(facts, scope_by_name)
    rows = limit_to_service_periods(rows, service_periods(facts, by_group), by_group, last_send)
    rows = drop_outages_of_other_groups(facts, rows)
    return without_pauses_of_idle_topics(facts.history.meta, rows)


def _services_json(
    facts: Facts,
    all_scopes: Sequence[ScopeOperations],
    outage_by_fault: Mapping[str, Recovery | None],
    of_sends: Sequence[Recovery],
) -> dict[str, Any]:
    """Return for each fault's id the outage of the producers as JSON, with the part of the cluster that was down."""
    scope_by_name = {scope.name: scope for scope in all_scopes}
    by_group = _sends_by_group(facts, scope_by_name)
    groups_down = _groups_down(facts, scope_by_name, _last_send_ns(facts, scope_by_name))
    failing = [row for row in of_sends if row.has_outage and row.group]
    by_fault = {}
    for fault in facts.windows:
        if (outage := outage_by_fault.get(fault.id)) is None:
            continue
        row = outage.to_json()
        row["shared_with"] = _sharing_faults(outage, outage_by_fault.values())
        row |= _processor_wait(facts, outage)
        if downtime := classify_downtime(outage, failing, scope_by_name[ALL_SENDS], by_group):
            row["down"] = _named_for_workload(_with_topic_count(facts, downtime), facts).to_json()
        if groups_down.get(fault.id):
            row["groups_down"] = msgspec.to_builtins(groups_down[fault.id])
        by_fault[fault.id] = row
    return by_fault


def _report_each_fault(
    facts: Facts,
    findings: Findings,
    by_fault: Mapping[str, list[Recovery]],
    producer_outages: Mapping[str, Recovery | None],
) -> None:
    """Record each fault's recovery times for producers, consumers and name servers, and check the plan's bounds."""
    bounds = facts.history.meta.bounds
    pauses = machine_pauses(facts) if (bounds.rto_s, bounds.consumer_rto_s) != (None, None) else ()
    stale_listings = deregistrations(facts)
    findings.details["departures"] = [row.to_json() for row in stale_listings]
    for fault in facts.windows:
        rows = by_fault.get(fault.id, [])
        if (producer := producer_outages.get(fault.id)) is not None:
            findings.metrics[f"RTO {fault.id} s"] = _metric(producer)
            if spread := _spread_of_queues(rows):
                findings.details.setdefault("queues", {})[fault.id] = spread
            _check_bound(findings, producer, bounds.rto_s, "service", pauses)
        elif bounds.rto_s is not None:
            findings.doubt(f"{fault.kind} ({fault.id}): no sends to measure")
        consumer = next((row for row in rows if row.scope == DELIVERY), None)
        if consumer is not None:
            findings.metrics[f"consumer RTO {fault.id} s"] = _metric(consumer)
            _check_bound(findings, consumer, bounds.consumer_rto_s, "consumers", pauses)
        elif bounds.consumer_rto_s is not None:
            findings.doubt(f"{fault.kind} ({fault.id}): no deliveries to measure")
        if (listed := longest_listing(stale_listings, fault.id)) is not None:
            findings.metrics[f"listed after {fault.id} s"] = (round(listed[0], 3), round(listed[1], 3))


def _named_for_workload(downtime: Downtime, facts: Facts) -> Downtime:
    """Return a downtime that speaks of writes if the workload has no messages."""
    if facts.history.meta.traits.sends_messages or downtime.affected is not Affected.SOME_SENDS:
        return downtime
    return msgspec.structs.replace(downtime, affected=Affected.SOME_WRITES)


def _with_topic_count(facts: Facts, downtime: Downtime) -> Downtime:
    """Return the downtime with the number of the load's topics filled in, if there were several."""
    routes = facts.history.meta.traits.routes
    if routes is None or len(routes.topics) == 1:
        return downtime
    return msgspec.structs.replace(downtime, topic_count=len(routes.topics))


def _while_messages_waited(row: Recovery, load_end: int) -> Recovery:
    """Cut the upper bound (`possible`) of a consumer outage in one queue to the time in which messages waited there.

    A queue has no deliveries while producers avoid it or a filter rejects its messages, although its consumers work.
    Other rows are returned unchanged.
    """
    begin, end = row.possible_span
    if not _single_queue_rows([row], DELIVERY) or row.began_before or end > load_end:
        return row
    wait_begin, wait_end = row.certain_span if row.has_outage else (begin, begin)
    if wait_begin < begin or end < wait_end:  # the two spans are of different outages
        return replace(row, possible_span=(wait_begin - MIN_OUTAGE_NS, wait_end + MIN_OUTAGE_NS))
    # A wait of less than MIN_OUTAGE_NS goes unseen, so that much is added at both ends.
    return replace(row, possible_span=(max(begin, wait_begin - MIN_OUTAGE_NS), min(end, wait_end + MIN_OUTAGE_NS)))


def _sends_by_group(facts: Facts, named: Mapping[str, ScopeOperations]) -> dict[str, ScopeOperations]:
    """Return the sends to each group that got any, from all scopes by their names."""
    names = {group: f"{ALL_SENDS} {group}" for group in facts.history.meta.groups}
    return {group: named[name] for group, name in names.items() if name in named}


def _groups_down(
    facts: Facts, scope_by_name: Mapping[str, ScopeOperations], last_send: int
) -> dict[str, list[GroupOutage]]:
    """Return by the id of each fault the groups of its targets that were down while others served."""
    meta = facts.history.meta
    if not has_independent_groups(meta) or ALL_SENDS not in scope_by_name:
        return {}
    by_group = _sends_by_group(facts, scope_by_name)
    in_service = service_periods(facts, by_group)
    found = {}
    for fault, period in zip(facts.windows, fault_periods(facts.windows, facts.span.load_end), strict=True):
        silent = group_outages(scope_by_name[ALL_SENDS], by_group, in_service, fault, period, last_send)
        found[fault.id] = [
            outage for outage in silent if fault.touches({outage.group, *meta.groups[outage.group].nodes})
        ]
    return found


def _recoveries_by_fault(measured: Iterable[Recovery]) -> dict[str, list[Recovery]]:
    """Return the recoveries by the id of their fault, with one row for all deliveries."""
    by_fault: dict[str, list[Recovery]] = {}
    for row in measured:
        by_fault.setdefault(row.window.id, []).append(row)
    return {fault: _with_one_delivery_row(rows) for fault, rows in by_fault.items()}


def _report_groups_without_acknowledgement(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if a group with a follower never acknowledged a send: it has no recovery to measure."""
    words = facts.history.meta.words
    for group in groups_without_promises(facts):
        if has_slave(facts, group):
            findings.doubt(
                f"{group} has a {words.follower} and never {words.acknowledged}, not even before the first fault"
            )


def _spread_of_queues(rows: Sequence[Recovery]) -> dict[str, Any]:
    """Return the first, the median and the last queue to recover from one fault, as JSON; empty without queues."""
    queues = sorted(_single_queue_rows(rows), key=lambda row: (row.upper, row.lower, row.scope))
    if not queues:
        return {}
    return {"first": queues[0].to_json(), "median": queues[len(queues) // 2].to_json(), "last": queues[-1].to_json()}


def _processor_wait(facts: Facts, row: Recovery) -> dict[str, Any]:
    """Return as JSON the node that waited for a CPU during much of an outage, and for how long. Empty if none did, or
    if a fault may have limited the CPU on purpose."""
    if row.lower < NOTABLE_WAIT_S or any(window.has(Effect.LIMITS_RESOURCES) for window in facts.windows):
        return {}
    node, waited_s = longest_processor_wait(facts, *row.certain_span)
    is_notable = waited_s >= max(NOTABLE_WAIT_S, NOTABLE_WAIT_SHARE * row.lower)
    return {"processor_wait": {"node": node, "s": round(waited_s, 1)}} if is_notable else {}


def _sharing_faults(row: Recovery, rows: Iterable[Recovery | None]) -> list[str]:
    """Return the ids of the other faults that have the same longest outage."""
    others = (other for other in rows if other is not None and other is not row)
    return [other.window.id for other in others if other.has_outage and other.certain_span == row.certain_span]


def _metric(row: Recovery) -> tuple[float, float]:
    return round(row.lower, 3), round(row.upper, 3)


def _check_bound(findings: Findings, row: Recovery, bound: float | None, affected: str, pauses: Sequence[Span]) -> None:
    """Compare a recovery time with its bound in the plan: proven longer is a violation, possibly longer is
    undecided. Idle time never violates a bound, and does not show that it is kept."""
    if bound is None or row.upper + row.unobserved_s <= bound:
        return
    fault = row.window
    text = f"{fault.kind} ({fault.id}): {affected} down for {outage_text(row.interval)}, allowed are {bound:g} s"
    if row.lower > bound:
        excuse = pause_excuse(pauses, *row.certain_span, row.lower - bound)
    elif row.began_before:
        excuse = "they stalled before it"
    elif row.unobserved_s:
        excuse = f"the load was idle for {row.unobserved_s:.1f} s, in which nothing was measured"
    else:
        excuse = "the measurement is too coarse to tell"
    findings.found(
        Anomaly(
            "rto-exceeded",
            Severity.UNDECIDED if excuse else Severity.VIOLATION,
            f"{text} ({excuse})" if excuse else text,
            scope=row.scope,
            ops=fault.ops,
            core=fault.ops,
            fault=fault.id,
        )
    )


def _measure_availability(facts: Facts, all_scopes: Sequence[ScopeOperations], findings: Findings) -> None:
    """Record the longest time without an acknowledgement, and the share of acknowledged sends before, during and after
    the faults."""
    sends = next((scope for scope in all_scopes if scope.name == ALL_SENDS), None)
    if sends is None or not len(sends):
        return
    first_success = int(sends.done[0]) if len(sends.done) else int(sends.begin.min())
    last_send = int(sends.begin.max())
    longest_gap = sends.longest_gap(first_success, last_send, last_send)
    findings.metrics["largest gap s"] = round(sends.idle.non_idle_seconds(longest_gap), 3)
    during_fault = np.zeros(len(sends), dtype=bool)
    for window in facts.windows:
        during_fault |= (sends.begin >= window.inject_begin) & (sends.begin <= window.heal_end)
    first_fault = min((window.inject_begin for window in facts.windows), default=int(NEVER))
    for name, mask in (
        ("before", sends.begin < first_fault),
        ("during", during_fault),
        ("after", ~during_fault & (sends.begin >= first_fault)),
    ):
        if total := int(np.count_nonzero(mask)):
            findings.metrics[f"available {name}"] = round(int(np.count_nonzero(sends.good & mask)) / total, 5)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_recovery_time,
    question="For how long after each fault was no send acknowledged (RTO)?",
    runs="every run",
    findings={"rto-exceeded": "The time is longer than the bound `rto_s` or `consumer_rto_s`."},
)
