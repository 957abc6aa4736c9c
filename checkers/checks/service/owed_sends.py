"""Finds the times in which a replica group acknowledged no sends although the faults left it able to serve.

Service is owed if the group had to serve whichever node led it, and expected if it was able to. An outage is a
violation in the first case, and undecided in the second.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import Final

import numpy as np

from checkers.checks.service.owed_outages import OwedOutage
from checkers.facts.availability.outages import Outage
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.sends import failed_at_other_group, producers_choose_queues
from checkers.facts.availability.timeline import Direction, Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.group_changes import added_at
from checkers.facts.queues.bound_queues import groups_sharing_sends
from checkers.facts.queues.subscriptions import is_nearly_idle
from checkers.facts.send_answers import PROMISED, send_answers
from checkers.facts.service.client_absences import runs_on
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.serving.expected_service import ExpectedService
from checkers.facts.spans import clip_spans, subtract_spans
from checkers.history.gaps import Span, gap_around

MIN_SEND_INTERVALS: Final = 3
"""An outage lasts longer than this many usual intervals between two sends."""
MIN_SENDS_FOR_SHARE: Final = 10
"""Fewer sends say nothing about the share that is served."""


def allowed_outage_ns(facts: Facts, sends: Timeline) -> int:
    """Return for how long a replica group may acknowledge none of its `sends`: the setting `window_s` or, if sends are
    rare, a multiple of the median interval between them."""
    interval_ns = float(np.median(np.diff(sends.idle.load_times(sends.asked)))) if len(sends) > 2 else 0.0
    return max(round(facts.history.meta.progress.window_s * 1e9), round(MIN_SEND_INTERVALS * interval_ns))


def owed_send_outages(
    facts: Facts, sends: Timeline, owed: Sequence[Span], allowed_ns: int
) -> tuple[list[OwedOutage], list[Span]]:
    """Divide the long gaps between a group's acknowledgements in the `owed` times. Return those that are still long
    from their first send on, and the parts of the others in which nobody asked, nor waited in vain for another
    group."""
    group = sends.place
    outages: list[OwedOutage] = []
    unasked: list[Span] = []
    for begin, end in (gap for span in owed for gap in sends.gaps(span, allowed_ns)):
        attempts = sends.asked_during((begin, end))
        if len(attempts) < 2 and is_nearly_idle(facts.history.meta, group):
            continue  # the plan sends rarely to this group, and one failed send shows no duration
        first = int(attempts[0]) if len(attempts) else end
        last_success, _ = gap_around(sends.given, begin)
        if sends.idle.non_idle_ns(first, end) > allowed_ns:
            onset = int(sends.asked[np.searchsorted(sends.asked, last_success)])
            has_ended = bool((sends.given >= end).any())
            outages.append(
                OwedOutage(group, Direction.SEND, first, end, len(attempts), has_ended=has_ended, onset=onset)
            )
        elif last_success or not added_at(facts, group):  # producers learn of a new group with their next routes
            unasked.append((begin, first))
    elsewhere = _waits_at_other_groups(facts, group) if unasked else []
    return outages, [part for span in unasked for part in subtract_spans(elsewhere, *span)]


def _waits_at_other_groups(facts: Facts, group: str) -> list[Span]:
    sends, time = facts.history.sends, facts.history.events.time
    failed = failed_at_other_group(facts, group)
    return merge_spans(zip(time[sends.invoked[failed]].tolist(), time[sends.returned[failed]].tolist(), strict=True))


def expected_send_outages(
    facts: Facts, services: Mapping[str, ExpectedService], group: str, allowed_ns: int
) -> Iterator[OwedOutage]:
    """Yield the long parts of outages in which a group or one of its queues was expected to serve, and acknowledged
    nothing, or less than half of the sends. `services` has all groups."""
    bound_groups = groups_sharing_sends(facts.history, group)
    at_most = services[group].of_sends(onset=None)
    for outage in availability_of(facts).outages_of_group(group, Direction.SEND):
        timeline, (onset, end) = outage.timeline, outage.certain
        is_short = all(until - since <= allowed_ns for since, until in clip_spans(at_most, onset, end))
        if is_short or (not timeline.group and group != min(services)):  # one group reports those of all
            continue
        needed = [services[name] for name in ([group, *bound_groups] if timeline.group else services)]
        whole = OwedOutage(group, Direction.SEND, onset, end, has_ended=outage.interval[1] is not None, onset=onset)
        for sends, span in _unserved_spans(facts, outage, needed, allowed_ns):
            served, count = _served_sends(sends, span)
            yield replace(whole, begin=span[0], end=span[1], count=count, served=served, queue=timeline.queue_name)
    yield from _bypassed_outages(facts, services, group, allowed_ns)


def _unserved_spans(
    facts: Facts, outage: Outage, services: Sequence[ExpectedService], allowed_ns: int
) -> Iterator[tuple[Timeline, Span]]:
    """Yield the long parts of an outage in which all these services were expected, each with the sends that show it.

    The failures of one queue, or of a share of the sends, may be those of a client that is cut off. So they are judged
    for each client host by itself.
    """
    timeline = outage.timeline
    fewest_sends = 2 if timeline.queue_name or timeline.is_sparse else 1
    gaps = timeline.gaps(outage.certain, allowed_ns)
    of_any_host = [] if timeline.queue_name else [((), timeline)]
    for hosts, sends in [*of_any_host, *_sends_by_host(facts, timeline)]:
        spans = []
        for begin, end in (part for gap in gaps for part in _expected_parts(gap, services, hosts)):
            sent_at = sends.begin[(sends.begin < end) & (sends.end > begin)]
            first = max(begin, int(sent_at.min(initial=end)))
            if len(sent_at) >= fewest_sends and sends.idle.non_idle_ns(first, end) > allowed_ns:
                spans.append((first, end))
        if hosts and not spans:
            parts = _expected_parts(outage.certain, services, hosts)
            spans = [
                part for part in parts if sends.idle.non_idle_ns(*part) > allowed_ns and _mostly_failed(sends, part)
            ]
        yield from ((sends, span) for span in spans)


def _mostly_failed(sends: Timeline, span: Span) -> bool:
    served, count = _served_sends(sends, span)
    return count >= MIN_SENDS_FOR_SHARE and 2 * served < count


def _served_sends(sends: Timeline, span: Span) -> tuple[int, int]:
    """Return how many of the sends that began in a span were acknowledged within it, and how many began."""
    is_inside = (span[0] <= sends.begin) & (sends.begin < span[1])
    is_served = is_inside & sends.succeeded & (sends.end < span[1])
    return int(np.count_nonzero(is_served)), int(np.count_nonzero(is_inside))


def _sends_by_host(facts: Facts, sends: Timeline) -> Iterator[tuple[Sequence[str], Timeline]]:
    """Yield all client hosts with all sends of a timeline, and then each of several hosts with its own."""
    history = facts.history
    hosts = history.meta.clients
    yield hosts, sends
    sent_at = history.events.time[history.sends.invoked]
    for host in hosts if len(hosts) > 1 else ():
        yield [host], sends.selected(np.isin(sends.begin, sent_at[runs_on(history, history.sends.process, [host])]))


def _expected_parts(outage: Span, services: Sequence[ExpectedService], hosts: Sequence[str]) -> list[Span]:
    """Return the parts of an outage in which each of these services was expected by the client `hosts`."""
    parts = [outage]
    for service in services:
        spans = service.of_sends(outage[0], hosts)
        parts = [common for part in parts for common in clip_spans(spans, *part)]
    return parts


def _bypassed_outages(
    facts: Facts, services: Mapping[str, ExpectedService], group: str, allowed_ns: int
) -> Iterator[OwedOutage]:
    """Yield the times in which a group acknowledged nothing, although producers that may use any group needed it.

    Either they kept repeating sends at the other groups, which must all be able to serve, or the first attempts may
    have gone to another one. Or their sends failed, whichever group they name, for more than a round of all queues.
    """
    history = facts.history
    if len(services) < 2 or not producers_choose_queues(facts):
        return
    sends = history.sends
    sent_at = history.events.time[sends.invoked]
    is_repeated = sends.is_from_workload & np.isin(sends.invoked, list(history.other_attempts))
    has_failed = sends.is_from_workload & (send_answers(facts) != PROMISED)
    queue_count = sum(sum(by_group.values()) for by_group in history.meta.topics.values())
    evidence = ((is_repeated, list(services.values()), 0), (has_failed, [services[group]], queue_count))
    timeline = availability_of(facts).asked_of_group[group]
    gaps = timeline.gaps((facts.span.load_begin, facts.span.load_end), allowed_ns)
    for gap, (is_evidence, needed, round_length) in product(gaps, evidence):
        for since, until in _expected_parts(gap, needed, history.meta.clients):
            rows = np.flatnonzero(is_evidence & (since <= sent_at) & (sent_at < until))
            _, of_requests = np.unique(sends.invoked[rows], return_index=True)  # a batch tries only one queue
            count_by_thread = np.bincount(sends.process[rows[of_requests]] % max(history.meta.threads, 1))
            if len(rows) < MIN_SENDS_FOR_SHARE or count_by_thread.max() <= round_length:
                continue
            begin, end = int(sent_at[rows].min()), int(sent_at[rows].max())
            if facts.idle.non_idle_ns(begin, end) > allowed_ns:
                has_ended = bool((timeline.given >= end).any())
                yield OwedOutage(group, Direction.SEND, begin, end, count=len(rows), has_ended=has_ended, onset=gap[0])
