"""When a queue, a replica group or the whole cluster was asked for service, and when it gave it. Times are in ns."""

from dataclasses import dataclass, field, replace
from enum import Enum, StrEnum, auto
from functools import cached_property

import numpy as np

from checkers.facts.drain import split_queue
from checkers.facts.idle_time import IdleTime
from checkers.facts.send_answers import PROMISED, WEAKER
from checkers.history.columns import NEVER, Int, Mask
from checkers.history.gaps import Span, gap_edges, long_gaps


class Direction(StrEnum):
    """Whose service it is: that of producers or that of consumers."""

    SEND = "send"
    DELIVERY = "delivery"


class Requests(Enum):
    """What asks for the service."""

    SENDS = auto()  # one that fails or waits shows an outage
    READS = auto()  # only one that fails does, since a read also waits for the next message
    MESSAGES = auto()  # each waits for a consumer, and nothing else needs the service


@dataclass(frozen=True, eq=False)
class Timeline:
    """The requests to one `place`, in any order. That is a queue, a replica group, or if empty the whole cluster.

    Each request asks for service from `begin` to `end`, and has an `answer` of `checkers.facts.send_answers`.
    """

    requests: Requests
    place: str
    begin: Int
    end: Int
    answer: Int
    idle: IdleTime = field(default_factory=IdleTime)  # nobody asks then, so it is no part of any length
    due: Int | None = None  # when each request was planned, or -1; the sends of a transaction or batch share it
    queue: Int | None = None  # of each request, or -1
    is_sparse: bool = False  # requests come only now and then, so a gap between two successes means nothing
    consumer_group: str = ""  # for which the messages wait
    members: frozenset[int] | None = None  # the threads of its consumers, unless all consumers serve it
    failed_in_group: Mask | None = None  # the sends that count as failed in the timeline of their own group

    def __len__(self) -> int:
        return len(self.begin)

    @property
    def direction(self) -> Direction:
        """Whether it has sends or deliveries."""
        return Direction.SEND if self.requests is Requests.SENDS else Direction.DELIVERY

    @property
    def name(self) -> str:
        """Its name in a verdict (`scope`), such as "send", "send broker-a" or "delivery lab/broker-a/0"."""
        return f"{self.direction} {self.place}".strip()

    @property
    def queue_name(self) -> str:
        """The name of its queue; empty if it has several."""
        return self.place if "/" in self.place else ""

    @property
    def group(self) -> str:
        """The name of its replica group; empty for the whole cluster."""
        return split_queue(self.place).group if self.queue_name else self.place

    @cached_property
    def succeeded(self) -> Mask:
        """Mark the requests that succeeded. A send needs a full acknowledgement, such as SEND_OK."""
        succeeded: Mask = self.answer == PROMISED
        return succeeded

    @cached_property
    def asked(self) -> Int:
        """The sorted times at which requests began."""
        return np.sort(self.begin)

    @cached_property
    def given(self) -> Int:
        """The sorted times at which requests succeeded."""
        given: Int = np.sort(self.end[self.succeeded & (self.end < NEVER)])
        return given

    @cached_property
    def failed(self) -> Mask:
        """Mark the requests that failed. A weak acknowledgement, such as FLUSH_SLAVE_TIMEOUT, does not count if it is
        the only unsuccessful request between two successes."""
        gap_number = np.searchsorted(self.given, self.begin, side="right")
        is_alone = np.bincount(gap_number[~self.succeeded], minlength=len(self.given) + 1)[gap_number] == 1
        failed: Mask = ~self.succeeded & ~((self.answer == WEAKER) & is_alone)
        return failed if self.failed_in_group is None else failed | self.failed_in_group

    def selected(self, is_kept: Mask) -> Timeline:
        """Return a copy with only the marked requests."""
        return replace(
            self,
            begin=self.begin[is_kept],
            end=self.end[is_kept],
            answer=self.answer[is_kept],
            due=None if self.due is None else self.due[is_kept],
            queue=None if self.queue is None else self.queue[is_kept],
            failed_in_group=None if self.failed_in_group is None else self.failed_in_group[is_kept],
        )

    def asked_during(self, span: Span) -> Int:
        """Return when the requests began that did so strictly within a span."""
        return self.asked[np.searchsorted(self.asked, span[0], side="right") : np.searchsorted(self.asked, span[1])]

    def first_to_last_request_ns(self, span: Span) -> int:
        """Return the length of a span without its beginning and end in which no request was under way."""
        is_under_way = (self.begin <= span[1]) & (self.end >= span[0])
        since = max(span[0], int(self.begin[is_under_way].min(initial=span[1])))
        return max(0, min(span[1], int(self.end[is_under_way].max(initial=since))) - since)

    def given_during(self, span: Span) -> int:
        """Count the successes strictly within a span."""
        return len(gap_edges(self.given, span)) - 2

    def gaps(self, span: Span, longer_than: int) -> list[Span]:
        """Return the parts of a span without a success that exceed a length."""
        return [gap for gap in long_gaps(self.given, span, longer_than) if self.idle.non_idle_ns(*gap) > longer_than]

    def longest_gap(self, span: Span) -> Span:
        """Return the longest part of a span without a success."""
        edges = gap_edges(self.given, span)
        longest = int(np.argmax(np.diff(self.idle.load_times(edges))))
        return int(edges[longest]), int(edges[longest + 1])
