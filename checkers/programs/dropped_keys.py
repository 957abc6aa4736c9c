"""Finds for each message that a user's consumer never handled the kill or stop that dropped it, and its context."""

import math
from bisect import bisect_right
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from checkers.programs.keys import keys_text, printing_times_by_key
from checkers.programs.observations import ConsumerStop, Exit, HeldWrite, Start, Stop, TopicReading
lazy from checkers.programs.output import RecordedProgram
lazy from checkers.programs.recording import Recording

_LAST_STOP: Final = "last stop"


@dataclass(slots=True)
class Drop:
    """A stop of a consumer with the ``keys`` that it has dropped. ``fault`` is empty if no fault has caused the stop.
    It has several ``programs`` if the lab cannot tell which of them held the keys."""

    programs: tuple[str, ...]
    fault: str
    kind: str  # such as "crash"
    t_ns: int
    write: HeldWrite | None = None
    is_orderly: bool = True
    keys: list[str] = field(default_factory=list)

    @property
    def name(self) -> str:
        """The stop for a sentence, such as "the crash of billing (crash-1)"."""
        return f"the {self.kind} of {' or '.join(self.programs)}" + (f" ({self.fault})" if self.fault else "")


class _Reach(NamedTuple):
    """Which keys a stop can have dropped: those that the consumers had not passed before it, sent by ``until_ns``."""

    drop: Drop
    until_ns: float
    restart_ns: float


def drops_of(
    recording: Recording, consumers: Sequence[RecordedProgram], missing: Sequence[str], times_ns: Mapping[str, int]
) -> list[Drop]:
    """Return the stops that have dropped some of the ``missing`` keys. ``times_ns`` says when each was acknowledged.

    A key belongs to the first stop at which the brokers showed it as committed. Otherwise it belongs to the last stop
    before the consumers passed it, provided that they had not gone on after that stop when it was sent. A key that they
    skipped between two stops belongs to none, and so does one without a time.
    """
    drops = sorted(_stops_of(recording, {consumer.name for consumer in consumers}), key=lambda drop: drop.t_ns)
    ranks = {key: rank for rank, key in enumerate(sorted(times_ns, key=times_ns.__getitem__))}
    handled_ns = _first_handlings_ns(consumers)
    reaches = list(_reaches(recording, drops, handled_ns))
    passed_ns = _passing_times_ns(recording, [*ranks], handled_ns)
    reached_ns = _reaching_times_ns(recording, ranks, handled_ns)
    committed = {key: drop for drop in reversed(drops) if drop.write for key in drop.write.committed}
    shared: dict[tuple[str, ...], Drop] = {}
    for key in missing:
        met = [
            reach.drop
            for reach in (reaches if key in ranks else ())
            if passed_ns[key] > reach.drop.t_ns
            and times_ns[key] <= reach.until_ns
            and reached_ns.get(key, 0) < reach.restart_ns
        ]
        last_stops = [drop for drop in met if drop.kind == _LAST_STOP]
        if key in committed:
            committed[key].keys.append(key)
        elif len(last_stops) > 1:
            programs = tuple(name for drop in last_stops for name in drop.programs)
            shared.setdefault(programs, Drop(programs, "", _LAST_STOP, last_stops[0].t_ns)).keys.append(key)
        elif met:
            met[-1].keys.append(key)
    return sorted((drop for drop in (*drops, *shared.values()) if drop.keys), key=lambda drop: drop.t_ns)


def _stops_of(recording: Recording, names: set[str]) -> Iterator[Drop]:
    """Yield the kills of these programs, the ends that they have caused themselves, and their last stops."""
    writes = {stop.fault: stop.write for stop in recording.all(ConsumerStop)}
    kills = [fault for fault in recording.faults if fault.spec.startswith("kill")]
    for fault in kills:
        if hit := tuple(name for name in fault.programs if name in names):
            is_orderly = "signal=TERM" in fault.spec
            kind = "orderly stop" if is_orderly else "crash"
            yield Drop(hit, fault.id, kind, fault.at_ns, writes.get(fault.id), is_orderly)
    for end in recording.all(Exit):
        if end.is_own and end.program in names:
            yield Drop((end.program,), "", "exit", end.t_ns)
    for stop in recording.all(Stop):
        started_ns = max((start.t_ns for start in recording.all(Start) if start.program == stop.program), default=0)
        is_dead = any(stop.program in fault.programs and started_ns < fault.at_ns <= stop.t_ns for fault in kills)
        if stop.program in names and not is_dead:
            yield Drop((stop.program,), "", _LAST_STOP, stop.t_ns)


def _first_handlings_ns(consumers: Sequence[RecordedProgram]) -> dict[str, int]:
    """Return when any of the consumers first handled each key, in that order."""
    handlings = [pair for consumer in consumers for pair in printing_times_by_key(consumer.handled.first_ns).items()]
    first_ns: dict[str, int] = {}
    for key, t_ns in sorted(handlings, key=lambda pair: pair[1]):
        first_ns.setdefault(key, t_ns)
    return first_ns


def _reaches(recording: Recording, drops: Sequence[Drop], handled_ns: Mapping[str, int]) -> Iterator[_Reach]:
    """Yield the reach of each stop. A program that is not started again drops nothing that is sent after its end."""
    handlings_ns = list(handled_ns.values())
    for drop in drops:
        before = bisect_right(handlings_ns, drop.t_ns)
        until_ns = handlings_ns[before] if before < len(handlings_ns) else math.inf
        starts_ns = (start.t_ns for start in recording.all(Start) if start.program in drop.programs)
        restart_ns = min((t_ns for t_ns in starts_ns if t_ns > drop.t_ns), default=math.inf)
        if restart_ns == math.inf:
            until_ns = max([drop.t_ns, *(end.t_ns for end in recording.all(Exit) if end.program in drop.programs)])
        yield _Reach(drop, until_ns, restart_ns)


def _passing_times_ns(recording: Recording, keys: Sequence[str], handled_ns: Mapping[str, int]) -> dict[str, float]:
    """Return for each key when the consumers first handled a later one of its queue, or of all if the queues are
    unknown. ``keys`` are in the order of acknowledgement."""
    stored = {key: messages for reading in recording.all(TopicReading) for key, messages in reading.keys.items()}
    passed_ns = {}
    earliest_ns: dict[str, float] = {}  # by queue
    for key in reversed(keys):
        queue = min(stored[key].places)[0] if key in stored and stored[key].places else ""
        passed_ns[key] = earliest_ns.get(queue, math.inf)
        earliest_ns[queue] = min(passed_ns[key], handled_ns.get(key, math.inf))
    return passed_ns


def _reaching_times_ns(recording: Recording, keys: Collection[str], handled_ns: Mapping[str, int]) -> dict[str, int]:
    """Return when the consumers were seen to arrive at unhandled keys. ``keys`` are in the order of acknowledgement.

    That is when they handled the message before it in its queue. If the queue is unknown, they must have gone straight
    from the key before it to the one after it.
    """
    turns = {key: turn for turn, key in enumerate(handled_ns)}
    reached_ns: dict[str, int] = {}
    previous = None
    gap: list[str] = []
    for key in keys:
        if key not in turns:
            gap.append(key)
            continue
        if previous is not None and turns[key] == turns[previous] + 1:
            reached_ns |= dict.fromkeys(gap, handled_ns[previous])
        previous, gap = key, []
    stored = {key: messages for reading in recording.all(TopicReading) for key, messages in reading.keys.items()}
    latest_ns: dict[str, int] = {}  # by queue
    for (queue, _), key in sorted((min(one.places), key) for key, one in stored.items() if one.places and key in keys):
        if key in handled_ns:
            latest_ns[queue] = handled_ns[key]
        else:
            reached_ns[key] = latest_ns.get(queue, 0)
    return reached_ns


def drop_text(drop: Drop) -> str:
    """Return which keys a stop has dropped, and in which order the consumer had committed and worked before it."""
    committed = set(drop.write.committed if drop.write else ())
    early = [key for key in drop.keys if key in committed]
    them = "it" if len(drop.keys) == 1 else "them"
    named = them if len(early) == len(drop.keys) > 1 else keys_text(early) if early else ""
    return _text(drop, keys_text(drop.keys), named, them)


def key_drop_text(drop: Drop, *, was_committed: bool) -> str:
    """Return what `drop_text` says of a single key, for a place that has named the key."""
    return _text(drop, "it", "it" if was_committed else "", "it")


def _text(drop: Drop, dropped: str, committed: str, them: str) -> str:
    text = f"{drop.name[0].upper()}{drop.name[1:]} dropped {dropped}."
    if (write := drop.write) is None:
        return text
    unwritten = f"had not yet written to {write.destination}"
    if write.number > 1:
        made = f"{write.number - 1} of its {write.count} writes for a message"
        unwritten = f"had made {made}, but not the next one to {write.destination}"
    if committed:
        text += f" The consumer had committed {committed}, and {unwritten}."
    elif drop.is_orderly:
        text += f" At SIGTERM the consumer {unwritten}, and the brokers showed no commit of {them}."
    else:
        text += f" The consumer {unwritten}, and the brokers showed no commit of {them}."
    if write.is_line:
        text += " The lab saw it write nothing else for a message, so its line counts as its work."
    return text
