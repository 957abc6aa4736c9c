"""Prepares the data for the HTML report of `lab try`: how far each message key got, its chart, and the totals."""

from collections import Counter
from collections.abc import Iterator
from enum import IntEnum
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.fates import LOST_FATES, Fate
from checkers.facts.program_keys import KeyDrop, ProgramKey, Reader, program_keys
from checkers.facts.text import AS_PRINTED
from checkers.history.columns import Int
from checkers.programs.observations import Exit, Start
from checkers.programs.result import NEVER_HANDLED, NOT_REQUIRED, STILL_PENDING
from checkers.results.verdict import Severity, Verdict
from checkers.text.escaping import clipped


class KeyState(IntEnum):
    """What the verdict makes of a key. If several states apply, the page shows the highest."""

    KEPT = 0
    REPEATED = 1
    PENDING = 2
    UNDECIDED = 3
    DUPLICATED = 4
    NEVER_HANDLED = 5
    LOST = 6


_LOOKS: Final = {
    KeyState.KEPT: ("kept", "kept", "The topic has it, or a consumer has taken it from there."),
    KeyState.REPEATED: ("found", "more than once", "It was stored or handled more than once, which is allowed."),
    KeyState.PENDING: ("undecided", "not handled yet", "A consumer has not handled it, and may still get it."),
    KeyState.UNDECIDED: ("undecided", "undecided", "The lab has not found it, and nothing proves that it is gone."),
    KeyState.DUPLICATED: ("lost", "duplicated", "It was stored or handled more than once, which is not allowed."),
    KeyState.NEVER_HANDLED: ("lost", "never handled", "A consumer had to handle it, and never did."),
    KeyState.LOST: (
        "lost",
        "acknowledged and lost",
        "The program reported it as acknowledged, and the topic lacks it.",
    ),
}
"""The colour of each state, by its name in report.css, its label, and its meaning."""
_STATE_OF_MARK: Final = {
    NOT_REQUIRED: KeyState.KEPT,
    STILL_PENDING: KeyState.PENDING,
    NEVER_HANDLED: KeyState.NEVER_HANDLED,
}
_REPEATS: Final = (KeyState.REPEATED, KeyState.DUPLICATED)
_MARK_OF_VIOLATION: Final = {"redelivered-exceeded": "handled-twice"}


class Total(NamedTuple):
    """A row of the table: how many keys have reached a stage, and how many are in each state that lacks it."""

    stage: str
    keys: int
    missing: tuple[tuple[int, str, bool], ...] = ()  # each with its label, and whether it is a violation


class DroppingStop(NamedTuple):
    """A stop of a consumer, and how many keys it has dropped. ``fault`` is empty if it is no fault."""

    t_ns: int
    name: str
    fault: str
    programs: tuple[str, ...]
    keys: int


class KeyData:
    """The keys of a history whose sends come from programs. `states` has the `KeyState` of each send."""

    def __init__(self, verdict: Verdict, facts: Facts) -> None:
        self._observed = program_keys(facts)
        self._end_ns = facts.span.end
        record = verdict.record(CheckCode.PROGRAMS_GO_ON)
        violations = {one.type for one in (record.anomalies if record else ()) if one.severity is Severity.VIOLATION}
        forbidden = (_MARK_OF_VIOLATION.get(kind, kind) for kind in violations)
        self._state_of_mark = dict.fromkeys(forbidden, KeyState.DUPLICATED) | _STATE_OF_MARK
        fates = zip(self._observed.keys, facts.fates.tolist(), strict=True)
        self.states: Int = np.array([self._state(key, Fate(fate)) for key, fate in fates], dtype=np.int64)
        self._in_topic = [_in_topic(*pair) for pair in zip(self._observed.keys, self.states.tolist(), strict=True)]

    def _state(self, key: ProgramKey, fate: Fate) -> KeyState:
        if fate in LOST_FATES:
            return KeyState.LOST
        stored = KeyState.UNDECIDED if fate is Fate.UNDECIDED else KeyState.KEPT
        return max([stored, *(self._state_of_mark.get(mark, KeyState.REPEATED) for mark in key.marks)])

    def totals(self) -> Iterator[Total]:
        """Yield how many keys were reported, stored, and handled by each reader."""
        keys = self._observed.keys
        yield Total(AS_PRINTED, len(keys))
        absent = Counter(filter(None, self._in_topic))
        yield Total("stored", len(keys) - absent.total(), _missing(absent))
        for reader in self._observed.readers:
            handled = sum(any(one.reader == reader for one in key.handlings) for key in keys)
            lacking = Counter(_STATE_OF_MARK[key.lacking[reader]] for key in keys if reader in key.lacking)
            yield Total(f"handled by {_reader_text(reader)}", handled, _missing(lacking))

    def dropping_stops(self) -> list[DroppingStop]:
        """Return the stops that have dropped keys, in the order of time."""
        stops = (stop for key in self._observed.keys for stop in key.stops)
        counts = Counter((stop.t_ns, stop.name, stop.fault, stop.programs) for stop in stops)
        return [DroppingStop(*stop, count) for stop, count in sorted(counts.items())]

    def packed(self, rows: Int) -> dict[str, Any]:
        """Return the data for page/keys.js about the sends ``rows``. Times are in seconds."""
        readers = self._observed.readers
        number = {reader: place for place, reader in enumerate(readers)}
        keys = [self._observed.keys[row] for row in rows.tolist()]
        names = self._observed.recording.names
        programs = {name: place for place, name in enumerate(dict.fromkeys([*names, *(key.program for key in keys)]))}
        drops = {drop: place for place, drop in enumerate(sorted({drop for key in keys for drop in key.stops}))}
        return {
            "kinds": [
                {"key": colour, "label": label, "sentence": sentence, "fates": [state], "isRepeated": state in _REPEATS}
                for state, (colour, label, sentence) in _LOOKS.items()
            ],
            "readers": [{"name": clipped(reader.name), "text": clipped(_reader_text(reader))} for reader in readers],
            "programs": [{"name": clipped(name), "processes": list(self._processes(name))} for name in programs],
            "producerFaults": [clipped(name) for name in self._observed.producer_faults],
            "drops": [_drop_json(drop) for drop in drops],
            "program": [programs[key.program] for key in keys],
            "reports": [key.reports for key in keys],
            "isOptional": [NOT_REQUIRED in key.marks for key in keys],
            "copies": [key.copies for key in keys],
            "inTopic": [self._in_topic[row] for row in rows.tolist()],
            "isTaken": [key.is_taken for key in keys],
            "handlings": [
                [(round(one.t_ns / 1e9, 3), number[one.reader], programs[one.program]) for one in key.handlings]
                for key in keys
            ],
            "lacking": [
                [
                    (number[one], _STATE_OF_MARK[mark], drops[key.drops[one]] if one in key.drops else -1)
                    for one, mark in key.lacking.items()
                ]
                for key in keys
            ],
        }

    def _processes(self, program: str) -> Iterator[dict[str, Any]]:
        """Yield from when to when each process of a program ran, and how it ended if that was observed."""
        recording = self._observed.recording
        starts_ns = [start.t_ns for start in recording.all(Start) if start.program == program]
        exits = recording.program(program).exits
        for place, start_ns in enumerate(starts_ns):
            end = exits[place] if place < len(exits) else None
            yield {
                "from": start_ns / 1e9,
                "to": (end.t_ns if end else self._end_ns) / 1e9,
                "end": _exit_text(end) if end else "",
                "isCrash": bool(end and end.is_own and end.code),
            }


def _drop_json(drop: KeyDrop) -> dict[str, Any]:
    return {"at": drop.t_ns / 1e9, "name": clipped(drop.name), "fault": clipped(drop.fault), "text": drop.text}


def _in_topic(key: ProgramKey, state: int) -> KeyState:
    """Return the state of a key if only its storage counts. One that a work queue lacks need not be lost."""
    if state == KeyState.LOST:
        return KeyState.LOST
    return KeyState.KEPT if key.copies or key.is_taken else KeyState.UNDECIDED


def _missing(counts: Counter[KeyState]) -> tuple[tuple[int, str, bool], ...]:
    return tuple((count, _LOOKS[state][1], _LOOKS[state][0] == "lost") for state, count in sorted(counts.items()))


def _reader_text(reader: Reader) -> str:
    return f"the group {reader.group} ({', '.join(reader.programs)})" if reader.group else reader.name


def _exit_text(end: Exit) -> str:
    how = f"signal {-end.code}" if end.code < 0 else f"exit code {end.code}"
    return f"ends by itself ({how})" if end.is_own else f"is stopped ({how})"
