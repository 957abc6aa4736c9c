"""Counts a run's lost messages a second time with short, independent code, to catch mistakes of the main loss check.

After the load, the lab heals all faults and reads every queue to its end. An acknowledged message must be in that final
read, unless a consumer took it from a work queue, or a retention limit or an operator's command removed it. Any other
one must be reported: as lost, or as undecided if the read proves nothing.

`checkers.facts.fates` gives each message one fate, such as read back, removed or lost. This module shares no code with
it, apart from the history's reader. It works out which fates the history allows for each message, usually just one. For
a removal it checks only necessary conditions, and leaves it to `checkers.facts` whether a fault may have lost the
message first.

Messages and queues are the numbers that the history gives them. Times are in nanoseconds.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from math import inf
from typing import Any, NamedTuple

from checkers.history.columns import ALIAS_TOPICS, DRAIN, FAIL, HANDLE, OK, History


class Send(NamedTuple):
    """One message that a client tried to send."""

    message: int
    queue: int
    offset: int  # -1 if the answer has none
    outcome: int
    is_acknowledged: bool
    is_end_marker: bool
    sent_at: int
    answered_at: float  # infinite unless it succeeded


class Read(NamedTuple):
    """What one read returned from one queue."""

    queue: int
    offsets: list[int]
    messages: list[int]
    is_by_consumer: bool
    has_consumed: bool  # a handler succeeded, or the consumers have none
    is_final: bool
    is_complete: bool
    began_at: int


class Difference(NamedTuple):
    """What the lab has stated about a message, and what the recount expected."""

    message: int
    stated: str
    expected: str


class Recount:
    """The messages of a run, as plain sets."""

    def __init__(self, history: History, dumped: set[int], is_read_doubted: bool) -> None:
        """`dumped` has the messages in the replicas' logs. `is_read_doubted` says that the lab itself does not rely on
        the final read, so that the run is not valid in any case."""
        self.history = history
        self.claims = history.meta.claims
        self.dumped = dumped
        self.is_read_doubted = is_read_doubted
        self.sends = list(_sends(history))
        self.removable_until = _last_removing_commands(history)
        self.ever_read: set[int] = set()
        self.received: set[int] = set()
        self.consumed: set[int] = set()
        self.read_back: set[int] = set()
        self.last_content: dict[int, set[int]] = {}  # of each queue that was read to its end
        self.highest_offset = {send.message: send.offset for send in self.sends}
        self.queue_of = {send.message: send.queue for send in self.sends}
        self.read_back_from = min((send.sent_at for send in self.sends if send.is_end_marker), default=inf)
        for read in _reads(history):
            self._add(read)
        self.past_limit = set(self._messages_past_limit()) if self.claims.limits else set()

    def differences(self, fates: Sequence[str], reported: set[int]) -> Iterator[Difference]:
        """Compare the lab's fate of each send, and the numbers of the sends that it has `reported` as missing."""
        for number, (send, fate) in enumerate(zip(self.sends, fates, strict=True)):
            allowed = list(self.allowed_fates(send))
            must_be_reported = send.is_acknowledged and fate in ("lost", "vanished", "undecided")
            if fate not in allowed:
                yield Difference(send.message, fate, " or ".join(allowed))
            elif must_be_reported and number not in reported:
                yield Difference(send.message, "no loss", f"acknowledged and {fate}")
            elif number in reported and not must_be_reported:
                yield Difference(send.message, "acknowledged and missing", "no loss")

    def allowed_fates(self, send: Send) -> Iterator[str]:
        """Yield each fate that the history allows for the message of a send."""
        message = send.message
        if message in self.read_back:
            yield "read back"
            if message in self.last_content.get(send.queue, self.read_back):
                return
        yield from self._allowed_removals(send)
        if self.claims.consuming_removes and message in self.consumed:
            yield "consumed"
        elif send.outcome != OK and message not in self.ever_read:
            yield "never seen"
        else:
            if self.last_content or self.history.lab("dump"):  # somebody has looked for it
                yield "vanished" if message in self.ever_read else "lost"
            may_be_overlooked = self.is_read_doubted or send.answered_at >= self.read_back_from
            if may_be_overlooked and message in self.dumped:
                yield "in dump"
            if may_be_overlooked or self.claims.limits or self.removable_until:
                yield "undecided"

    def _allowed_removals(self, send: Send) -> Iterator[str]:
        """Yield the ways in which a missing message may have been removed on purpose."""
        was_received = send.message in self.received
        if send.message in self.past_limit:
            yield "removed by limit"
        scopes = ("all", "consumed") if was_received else ("all",)
        if any(send.sent_at <= self.removable_until.get(scope, -inf) for scope in scopes):
            yield "removed by command"
        may_be_delivered = was_received or (self.claims.to_acknowledge_late and self.history.nemesis)
        if self.claims.consuming_removes and may_be_delivered and send.message not in self.consumed:
            yield "removed in delivery"

    def _add(self, read: Read) -> None:
        """Add the messages of a read to the sets."""
        messages = set(read.messages)
        self.ever_read |= messages
        if read.is_by_consumer:
            self.received |= messages
            if read.has_consumed:
                self.consumed |= messages
        if self.claims.limits:
            for offset, message in zip(read.offsets, read.messages, strict=True):
                if self.queue_of.get(message) == read.queue:
                    self.highest_offset[message] = max(offset, self.highest_offset[message])
        if read.is_final:
            if self.history.queues[read.queue].startswith(ALIAS_TOPICS):  # a copy in a retry queue does not count
                messages = {message for message in messages if self.queue_of.get(message) == read.queue}
            self.read_back |= messages
            self.read_back_from = min(self.read_back_from, read.began_at)
            if read.is_complete:
                self.last_content[read.queue] = messages

    def _messages_past_limit(self) -> Iterator[int]:
        """Yield the messages that are old enough for a limit, or have enough newer ones, unless an older one stayed."""
        max_age_s = min((limit.age_s for limit in self.claims.limits if limit.age_s is not None), default=inf)
        max_length = min((limit.messages for limit in self.claims.limits if limit.messages is not None), default=inf)
        run_end = self.history.time_of(len(self.history) - 1)
        sends_by_queue = defaultdict(list)
        for send in self.sends:
            if send.outcome != FAIL:
                sends_by_queue[send.queue].append(send)
        for queue, content in self.last_content.items():
            sends = sends_by_queue[queue]
            latest_places = sorted(self._latest_place(send) for send in sends)
            oldest_survivor = min((self._latest_place(send) for send in sends if send.message in content), default=inf)
            for send in sends:
                place = self._earliest_place(send)
                newer_count = len(sends) - 1 - bisect_left(latest_places, place)
                is_due = newer_count >= max_length or run_end - send.sent_at >= max_age_s * 1e9
                if is_due and place <= oldest_survivor:
                    yield send.message

    def _earliest_place(self, send: Send) -> float:
        """Return a message's offset, or in a system without offsets the first time at which it may have been stored."""
        return self.highest_offset[send.message] if self.history.meta.abilities.has_positions else send.sent_at

    def _latest_place(self, send: Send) -> float:
        """Return a message's offset, or in a system without offsets the last time at which it may have been stored."""
        return self.highest_offset[send.message] if self.history.meta.abilities.has_positions else send.answered_at


def _rows(table: object, columns: str) -> Iterator[tuple[Any, ...]]:
    """Return the rows of one of the history's tables, with the named columns as plain numbers."""
    return zip(*(getattr(table, name).tolist() for name in columns.split()), strict=True)


def _sends(history: History) -> Iterator[Send]:
    """Yield all sends. An acknowledgement is SEND_OK, or a success without a status that is not recorded as weak."""
    rows = _rows(history.sends, "value queue offset type status ack sentinel invoked returned")
    for message, queue, offset, outcome, status, ack, sentinel, invoked, returned in rows:
        is_weak = ack >= 0 and history.acks[ack] == "weak"
        is_promise = history.statuses[status] == "SEND_OK" if status >= 0 else not is_weak
        sent_at = history.time_of(invoked)
        answered_at = history.time_of(returned) if outcome == OK else inf
        yield Send(message, queue, offset, outcome, outcome == OK and is_promise, bool(sentinel), sent_at, answered_at)


def _reads(history: History) -> Iterator[Read]:
    """Yield the reads that returned something or are final. Rounds 1 and 2 are final, or 3 and 4 after a restart."""
    last_round = max((number for kind, number in _rows(history.reads, "kind round") if kind == DRAIN), default=0)
    has_handlers = history.meta.handling_ns is not None or HANDLE in history.reads.kind
    offsets, messages = history.entries.offset, history.entries.value
    rows = _rows(history.reads, "queue start stop group kind round complete type invoked")
    for queue, start, stop, group, kind, number, complete, outcome, invoked in rows:
        is_final = kind == DRAIN and (number + 1) // 2 == (last_round + 1) // 2
        is_final |= kind == DRAIN and history.meta.traits.from_programs  # a user's test may read at any time
        if is_final or stop > start:
            is_complete = bool(complete) and outcome == OK
            entries = offsets[start:stop].tolist(), messages[start:stop].tolist()
            has_consumed = (kind, outcome) == (HANDLE, OK) or not has_handlers
            yield Read(queue, *entries, group >= 0, has_consumed, is_final, is_complete, history.time_of(invoked))


def _last_removing_commands(history: History) -> dict[str, int]:
    """Return when the last command with each `may_remove` ended: "all" or "consumed"."""
    ended_at = {}
    for event in history.nemesis:
        match event.value:
            case {"evidence": {"command": {"may_remove": "all" | "consumed" as scope}}}:
                ended_at[scope] = event.time
    return ended_at
