"""Collects for each message of a user's application who sent it, whether the topic has it, and who handled it.

A message is known by its key: the id that the programs print, such as an order number. The report, `lab export` and
`lab show KEY` all read this, so they agree with each other and with the verdict.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fates import LOST_FATES
from checkers.history.columns import History
from checkers.programs.dropped_keys import Drop, key_drop_text
from checkers.programs.groups import consumers_by_groups
from checkers.programs.key_marks import key_marks
from checkers.programs.keys import separate
from checkers.programs.observations import EVENTS, TAKEN, Flow, Groups, Wait
from checkers.programs.older_kills import with_judged_kills
from checkers.programs.output import RecordedProgram
from checkers.programs.recording import Recording, parse_observation
from checkers.programs.result import NEVER_HANDLED, STILL_PENDING, KeyMark


class Reader(NamedTuple):
    """A consumer group with its programs. A program whose group is unknown is one of its own, and has no ``group``."""

    group: str
    programs: tuple[str, ...]

    @property
    def name(self) -> str:
        """The name of the group, or else that of the program."""
        return self.group or self.programs[0]


class Handling(NamedTuple):
    """A program has reported a key as handled."""

    t_ns: int
    program: str
    reader: Reader


class KeyDrop(NamedTuple):
    """The stop of a consumer that has dropped a key. ``text`` tells the order of events; see `Drop` for the others."""

    t_ns: int
    name: str
    fault: str
    programs: tuple[str, ...]
    text: str


@dataclass(slots=True)
class ProgramKey:
    """One acknowledged key, which ``program`` has reported ``reports`` times, first at ``t_ns``. ``copies`` is how many
    messages with it the lab has read back. ``is_taken`` says that it has read none because consuming removes them."""

    program: str
    topic: str
    t_ns: int
    reports: int = 1
    copies: int = 0
    is_taken: bool = False
    handlings: list[Handling] = field(default_factory=list)
    marks: set[str] = field(default_factory=set)  # the kinds of `KeyMark`
    lacking: dict[Reader, str] = field(default_factory=dict)  # who owed it and has not handled it, with that kind
    drops: dict[Reader, KeyDrop] = field(default_factory=dict)  # for those of them whose stop has dropped it

    @property
    def unhandled_kind(self) -> str:
        """The worst kind of `lacking` that still held at the end of the run; empty without one."""
        handlers = {handling.reader for handling in self.handlings}
        kinds = {kind for reader, kind in self.lacking.items() if reader not in handlers}
        return next((kind for kind in (NEVER_HANDLED, STILL_PENDING) if kind in kinds), "")

    @property
    def stops(self) -> list[KeyDrop]:
        """Each of the `drops` once, in the order of time."""
        return sorted(set(self.drops.values()))


@dataclass(frozen=True, slots=True)
class ProgramKeys:
    """The key of each send of a history, all readers, and the observations that they come from."""

    keys: Sequence[ProgramKey]
    readers: Sequence[Reader]
    recording: Recording

    @property
    def producer_faults(self) -> list[str]:
        """The ids of the faults that were aimed at programs, and at no consumer."""
        consumers = {name for reader in self.readers for name in reader.programs}
        return [fault.id for fault in self.recording.faults if fault.programs and consumers.isdisjoint(fault.programs)]


def recording_of(history: History) -> Recording:
    """Return what a history says about users' programs."""
    events = sorted((event for name in EVENTS.values() for event in history.lab(name)), key=lambda event: event.index)
    return with_judged_kills(Recording(parse_observation(event.f, event.time, event.value) for event in events))


def program_keys(facts: Facts) -> ProgramKeys:
    """Return the keys of a history whose sends stand for the keys of programs."""
    history = facts.history
    recording = recording_of(history)
    keys = list(_reported_keys(history))
    by_topic: dict[str, dict[str, ProgramKey]] = {}
    for key, value in zip(keys, history.sends.value.tolist(), strict=True):
        name = history.values[value].removesuffix(f" in {key.topic}")  # the history's name if topics share the key
        key.reports = recording.program(key.program).acknowledged.counts[name] or 1
        by_topic.setdefault(key.topic, {})[name] = key
    marks = list(key_marks(recording))
    all_readers: list[Reader] = []
    for topic, by_name in by_topic.items():
        readers = _readers(recording, topic)
        all_readers += readers
        for reader in readers:
            _add_handlings(by_name, reader, recording.programs(reader.programs))
        for mark in (mark for mark in marks if mark.topic in ("", topic)):
            _add_mark(by_name, mark, readers)
    for key, fate in zip(keys, facts.fates.tolist(), strict=True):
        if fate in LOST_FATES:  # a test may have waited for a key that never reached its consumers
            key.drops.clear()
    return ProgramKeys(keys, list(dict.fromkeys(all_readers)), recording)


def _reported_keys(history: History) -> Iterator[ProgramKey]:
    """Yield the key of each send, with what the read of its topic has found."""
    found: dict[int, list[int]] = {}  # by value, the queue of each message
    entry_queues = history.reads.queue[history.entries.read]
    for value, queue in zip(history.entries.value.tolist(), entry_queues.tolist(), strict=True):
        found.setdefault(value, []).append(queue)
    taken = {number for number, name in enumerate(history.queues) if split_queue(name)[1] == TAKEN}
    programs = dict(enumerate(history.meta.programs))
    sends = history.sends
    columns = (sends.value, sends.process, sends.requested_queue, history.events.time[sends.invoked])
    for value, process, topic, t_ns in zip(*(column.tolist() for column in columns), strict=True):
        queues = found.get(value, [])
        yield ProgramKey(
            program=programs.get(process, f"process {process}"),
            topic=history.queues[topic] if topic >= 0 else "",
            t_ns=t_ns,
            copies=sum(queue not in taken for queue in queues),
            is_taken=not taken.isdisjoint(queues),
        )


def _readers(recording: Recording, topic: str) -> list[Reader]:
    """Return the readers of a topic. If no flow names its consumers, any program that handles keys may be one."""
    flows = [flow for flow in recording.all(Flow) if flow.topic == topic]
    awaited = {name for wait in recording.all(Wait) if wait.keys for name in wait.programs}
    handling = [name for name in recording.names if recording.program(name).handles or name in awaited]
    consumers = recording.programs(flows[-1].consumers if flows else handling)
    seen = [groups.memberships for groups in recording.all(Groups) if groups.topic == topic]
    by_groups = consumers_by_groups(consumers, seen[-1] if seen else ())
    readers = [Reader(", ".join(groups), tuple(one.name for one in members)) for groups, members in by_groups.items()]
    grouped = {name for reader in readers for name in reader.programs}
    return readers + [Reader("", (one.name,)) for one in consumers if one.name not in grouped]


def _add_handlings(keys: Mapping[str, ProgramKey], reader: Reader, members: Sequence[RecordedProgram]) -> None:
    """Give each key its handlings by one reader. The rows of a database that several members share count once."""
    for program in {member.handled.database or member.name: member for member in members}.values():
        parts = separate(program.handled.counts, keys)
        for texts, t_ns in zip(program.handled.lines, program.handled_ns, strict=True):
            for name in (name for text in texts for name in parts[text] if name in keys):
                keys[name].handlings.append(Handling(t_ns, program.name, reader))


def _add_mark(keys: Mapping[str, ProgramKey], mark: KeyMark, readers: Sequence[Reader]) -> None:
    """Give a mark to its keys. A test may have waited for the text of a whole batch."""
    owing = [reader for reader in readers if not set(reader.programs).isdisjoint(mark.consumers)]
    for name in (name for parts in separate(mark.keys, keys).values() for name in parts if name in keys):
        keys[name].marks.add(mark.kind)
        keys[name].lacking |= dict.fromkeys(owing, mark.kind)
    for drop in mark.drops:
        _add_drop(keys, drop, [reader for reader in owing if not set(reader.programs).isdisjoint(drop.programs)])


def _add_drop(keys: Mapping[str, ProgramKey], drop: Drop, readers: Sequence[Reader]) -> None:
    """Give a stop to the keys that it has dropped. A key keeps the first one that it gets for a reader."""
    committed = set(drop.write.committed if drop.write else ())
    for text, parts in separate(drop.keys, keys).items():
        for name in filter(keys.__contains__, parts):
            sentences = key_drop_text(drop, was_committed=text in committed)
            for reader in readers:
                keys[name].drops.setdefault(reader, KeyDrop(drop.t_ns, drop.name, drop.fault, drop.programs, sentences))
