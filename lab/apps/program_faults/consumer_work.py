"""Picks out of a consumer's recorded system calls the writes that process messages, such as to its database. Pure.

`lab try` crashes the consumer just before one of them.
"""

from bisect import bisect_right
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from nemesis.timing.write_orders import Hold, Sink, Writes


class Handling(NamedTuple):
    """When a key was printed as acknowledged, and when as handled."""

    key: str
    acknowledged_ns: int
    handled_ns: int


@dataclass(frozen=True, slots=True)
class Work:
    """The writes to hold. With ``is_line`` they are the consumer's output, since it does nothing else. With
    ``is_buffered`` it prints its keys before these writes, so that no stop can show a loss."""

    hold: Hold
    is_line: bool = False
    is_buffered: bool = False


def possible_work(
    watched: Sequence[Writes], handlings: Sequence[Handling], key_texts: Collection[str], *, may_send: bool
) -> list[Work]:
    """Return what may be the work of a consumer that prints its keys, the likeliest first.

    That is what it writes to files, to peers and, if it ``may_send``, to the cluster. These writes name its keys, or
    follow its messages in time. If there are none, it is what it writes to log files. Else it is its line,
    unless it has another file whose writes may wait in a buffer.

    Whatever has got one of its ``key_texts`` is a copy of its output. If that goes through a pipe, the lines are held
    there, and not behind a filter such as `tee`.
    """
    copies = {
        writes.destination
        for writes in watched
        if writes.destination.sink is not Sink.CLUSTER and any(text in writes.text for text in key_texts)
    }

    def is_for_messages(sink: Sink) -> bool:
        own = [writes for writes in watched if writes.destination.sink is sink and writes.destination not in copies]
        named = sum(any(one.key in writes.text for writes in own) for one in handlings)
        times_ns = sorted(t_ns for writes in own for t_ns in writes.times_ns)
        return 2 * named > len(handlings) or _follows_messages(times_ns, handlings)

    ranks = [(Sink.FILE, Sink.PEER, *[Sink.CLUSTER] * may_send), (Sink.LOG_FILE,)]
    spared = frozenset(copy.name for copy in copies)
    work = [Work(Hold(sinks, spared)) for rank in ranks if (sinks := frozenset(filter(is_for_messages, rank)))]
    files = [writes for writes in watched if writes.destination.sink is Sink.FILE and writes.destination not in copies]
    if files and (not work or _are_behind_lines(files, watched, handlings)):
        return [Work(Hold(frozenset([Sink.FILE]), spared), is_buffered=True)]
    pipes = frozenset(copy.name for copy in copies if copy.sink is Sink.PIPE)
    return [*work, Work(Hold(frozenset(() if pipes else [Sink.OUTPUT]), named=pipes), is_line=True)]


def work_of_rows(*, may_send: bool) -> Work:
    """Return the work of a consumer whose keys come from its database. All that may lead to a row is held, since no
    line has to follow."""
    return Work(Hold(frozenset([Sink.FILE, Sink.PEER, Sink.LOG_FILE, *[Sink.CLUSTER] * may_send])))


def _are_behind_lines(files: Sequence[Writes], watched: Sequence[Writes], handlings: Sequence[Handling]) -> bool:
    """Return whether the writes of work are rare, and a file names a key that was sent and printed during the watch,
    but before the first of them."""
    stores = (Sink.FILE, Sink.PEER, Sink.CLUSTER)
    times_ns = sorted(t_ns for one in watched if one.destination.sink in stores for t_ns in one.times_ns)
    if not times_ns or _follows_messages(times_ns, handlings):
        return False
    began_ns = min(t_ns for writes in watched for t_ns in writes.times_ns)
    early = (one.key for one in handlings if began_ns < one.acknowledged_ns and one.handled_ns < times_ns[0])
    return any(key in writes.text for key in early for writes in files)


def _follows_messages(times_ns: Sequence[int], handlings: Sequence[Handling]) -> bool:
    """Return whether writes at these times belong to messages, and not to a timer as metrics and heartbeats do.

    They do if there is one for each message, give or take the first. They also do if they write batches: then most keys
    have waited for the last write before their line.
    """
    if not times_ns or len(times_ns) >= len(handlings) - 1:
        return bool(times_ns)
    waited = sum(
        bisect_right(times_ns, one.acknowledged_ns) < bisect_right(times_ns, one.handled_ns) for one in handlings
    )
    return 2 * waited > len(handlings)
