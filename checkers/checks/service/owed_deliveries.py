"""Finds the times in which consumers waited in vain for messages although their replica group was able to serve."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

import numpy as np

from checkers.checks.service.owed_outages import OwedOutage, is_of_machine
from checkers.checks.service.waiting_consumers import Readers, readers_of
from checkers.facts.availability.sends import queues_of
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import last_action
from checkers.facts.queues.group_deliveries import reads_of
from checkers.facts.queues.group_members import handlings_during
from checkers.facts.queues.passed_over_queues import member_change_spans
from checkers.facts.queues.subscriptions import is_nearly_idle
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.serving.expected_service import ExpectedService
from checkers.facts.spans import clip_spans, subtract_spans
from checkers.history.columns import NEVER, distinct
from checkers.history.gaps import Span, gap_around, long_gaps
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s


class OwedDeliveries:
    """The readers of one replica group. `exemptions` collects the waits that a backlog explains."""

    def __init__(self, facts: Facts, group: str, allowed_ns: int) -> None:
        """`allowed_ns` is the longest acceptable wait for a message that is there."""
        self._facts = facts
        self._group = group
        self._allowed_ns = allowed_ns
        self._redelivery_ns = round((facts.history.meta.claims.redelivery_s or 0) * 1e9)
        self._queues = queues_of(facts, group)
        self._readers = readers_of(facts, self._queues) if facts.history.meta.traits.sends_messages else []
        self.exemptions: list[Exemption] = []

    def outages(self, owed: Sequence[Span], of_sends: Sequence[OwedOutage] = ()) -> list[OwedOutage]:
        """Return the outages in the `owed` times: those of the whole group, and then those of single queues that
        outlast them and the outages `of_sends`."""
        pauses = _idle_redelivery_spans(self._facts)
        spans = [part for span in owed for part in subtract_spans(pauses, *span)]
        allowed_ns = self._allowed_ns
        if is_nearly_idle(self._facts.history.meta, self._group):  # one message that awaits its redelivery is no outage
            allowed_ns += self._redelivery_ns
        found = (one for readers in self._readers for one in self._waits(readers, spans, allowed_ns + readers.usual_ns))
        of_group = [outage for outage in found if not is_of_machine(self._facts, outage, self._allowed_ns)]
        return [*of_group, *self._of_single_queues(spans, [*of_sends, *of_group])]

    def expected_outages(self, expected: ExpectedService) -> Iterator[OwedOutage]:
        """Yield the long parts of outages in which the group was expected to deliver."""
        for outage in self.outages(expected.of_deliveries(onset=None)):
            for begin, end in clip_spans(expected.of_deliveries(outage.onset), outage.begin, outage.end):
                if end - begin > self._allowed_ns + (self._redelivery_ns if begin > outage.begin else 0):
                    yield replace(outage, begin=begin, end=end)

    def _waits(self, readers: Readers, spans: Sequence[Span], allowed_ns: int) -> Iterator[OwedOutage]:
        """Yield the gaps between deliveries in which readers waited for longer than allowed."""
        for begin, end in (gap for span in spans for gap in long_gaps(readers.got, span, allowed_ns)):
            waiting_since, backlog = readers.waited(begin, end, allowed_ns)
            if end - waiting_since > allowed_ns:
                yield self._outage(readers, (waiting_since, end), backlog)
            elif end - (due_since := readers.due_since(begin, end)) > allowed_ns:
                outage = self._outage(readers, (due_since, end), backlog)
                if readers.were_passed_over(due_since, end, allowed_ns):
                    yield replace(outage, were_consumers_busy=True)
                else:
                    self._exempt_as_backlog(outage)

    def _outage(self, readers: Readers, span: Span, backlog: int) -> OwedOutage:
        """Return the record of a span in which readers got none of `backlog` waiting messages."""
        begin, end = span
        backlog_since = int(readers.acked[readers.first >= end].min())
        return OwedOutage(
            self._group,
            Direction.DELIVERY,
            begin,
            end,
            count=backlog,
            consumer_group=readers.consumer_group,
            has_ended=readers.last_got >= end,
            onset=max(gap_around(readers.got, begin)[0], backlog_since),
        )

    def _exempt_as_backlog(self, outage: OwedOutage) -> None:
        """Add the exemption for a wait in which consumers were busy. Those that neither worked nor asked need none."""
        if handlings := handlings_during(self._facts.history, outage.begin, outage.end):
            exemption = Exemption(
                kind=ExemptionKind.BACKLOG,
                source="the consumers' work on other messages",
                harm=f"that {outage.group} delivered nothing to {outage.consumer_group}",
                evidence=handlings[:LISTED],
                span_s=span_s(outage.begin, outage.end),
            )
            self.exemptions.append(exemption)

    def _of_single_queues(self, spans: Sequence[Span], of_group: Sequence[OwedOutage]) -> Iterator[OwedOutage]:
        """Yield the outages of a queue that delivers nothing while the others of its group do. They are undecided,
        since the history does not show whether a consumer had been assigned that queue."""
        facts = self._facts
        if np.count_nonzero(self._queues) < 2:
            return
        allowed_ns = self._allowed_ns + self._redelivery_ns + (facts.history.meta.handling_ns or 0)
        grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
        while_group_down = [(other.begin, other.end + grace_ns) for other in of_group]
        for readers in (readers for readers in self._readers if readers.consumer_group):
            is_overdue = np.minimum(readers.first, facts.span.load_end) - readers.acked > allowed_ns
            for queue in np.unique(readers.queue[is_overdue]).tolist():
                for outage in self._waits(_of_queue(readers, queue), spans, allowed_ns):
                    explained = while_group_down + (member_change_spans(facts) if outage.has_ended else [])
                    if not outage.outlasts(explained, allowed_ns) or is_of_machine(facts, outage, allowed_ns):
                        continue
                    backlog_end = int(readers.first[is_overdue & (readers.first < outage.end)].max(initial=0))
                    if readers.may_be_busy_unseen and not outage.outlasts([*explained, (0, backlog_end)], allowed_ns):
                        self._exempt_as_backlog(outage)
                    else:
                        yield replace(outage, queue=facts.queue_name(queue))


def _of_queue(readers: Readers, queue: int) -> Readers:
    """Narrow a consumer group to one queue. A redelivery counts, since an ordered queue waits for its retries."""
    history = readers.facts.history
    reads = history.reads
    is_own = readers.queue == queue
    first = readers.first[is_own]
    has_messages = reads_of(history, readers.consumer_group) & (reads.queue == queue) & (reads.stop > reads.start)
    got = distinct(np.concatenate([first[first < NEVER], history.events.time[reads.returned[has_messages]]]))
    last_got = int(got.max(initial=-1))
    return replace(
        readers, got=got, last_got=last_got, queue=readers.queue[is_own], acked=readers.acked[is_own], first=first
    )


def _idle_redelivery_spans(facts: Facts) -> list[Span]:
    """Return the pauses of the load between a fault and the deadline for redeliveries after it.

    Consumers may get nothing then: no new message is sent, and the interrupted ones are not yet due again.
    """
    meta = facts.history.meta
    if not meta.claims.redelivery_s:
        return []
    wait_ns = round((meta.progress.grace_s + meta.claims.redelivery_s) * 1e9)
    pauses: list[Span] = []
    for fault in facts.cluster_faults:
        if fault.may_disturb_service():
            pauses += clip_spans(facts.idle.spans, fault.inject_begin, last_action(fault) + wait_ns)
    return merge_spans(pauses)
