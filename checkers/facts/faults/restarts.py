"""Reads from a history the rolling restarts, the nodes that failed to start again, and the replica groups that hung."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

import msgspec

lazy from checkers.history.columns import History

FAILED_START: Final = "failed-start"
ROLL: Final = "roll"
HANG: Final = "hang"
OPERATOR_RESTART: Final = "operator-restart"
CLEAN_EXITS: Final = (0, 143)
"""The exit codes of a node that has shut down on request; the second is that of a JVM after SIGTERM."""


class FailedStart(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``failed-start``: a node that had run before was started, and did not come back."""

    node: str
    pid: int | None = None
    fault: str = ""  # the id of the fault whose healing started it
    version: str = ""
    previous: str = ""  # the version that it had run before, if that was another one
    settings: Mapping[str, str] = {}  # those that it had not run with before
    ending: str = ""  # its exit code in words, or a signal; empty if it runs and does not answer
    waited_s: float = 0.0
    is_final: bool = False  # no other fault was active, so that further starts by a supervisor would not help
    awaited: tuple[str, ...] = ()  # it became ready only with these nodes, which were to start after it
    line: str = ""  # of its log
    index: int = 0  # of the event; like its time, this is no part of the recorded value
    time: int = 0

    @property
    def sentence(self) -> str:
        """The sentence that reports the failed start: the node waited for other nodes (`awaited`), exited (`ending`),
        or ran without answering."""
        if self.awaited:
            others = ", ".join(self.awaited)
            return f"{self.node} opened no port in {self.waited_s:.0f} s, and did once the lab had started {others}."
        if self.ending:
            return f"{self.node} did not start {self._start_text()} ({self.ending})."
        return f"{self.node} was started {self._start_text()}, and did not answer for {self.waited_s:.0f} s."

    def _start_text(self) -> str:
        """Return how the node was started, such as "again with 3.9" or "with 4.0 after it had run 3.9"."""
        settings = ", ".join(f"{key}={value}" for key, value in self.settings.items())
        version_and_settings = " and ".join(filter(None, (self.version, settings)))
        if self.previous:
            return f"with {version_and_settings} after it had run {self.previous}"
        if self.settings:
            return f"with {version_and_settings}"
        return f"again with {self.version}" if self.version else "again"

    @property
    def quotation(self) -> str:
        """The sentence that follows the report of a failed start: a line of the node's log, or advice."""
        if self.awaited:  # it waited for other nodes, which an ordered start (as in a StatefulSet) starts only later
            return "A start in order is therefore deadlocked; start the nodes together (podManagementPolicy: Parallel)."
        return f"Its log says: {self.line}" if self.line else f"Its log tells no reason: nodes/{self.node}."


class Roll(msgspec.Struct, frozen=True, kw_only=True):
    """The value of an event ``roll``, which is written at the end of a roll. Each step is a fault of its own."""

    id: str
    kind: str = ROLL
    asked: str = ""
    verified: bool | str = False  # true if every node was restarted, and each step is proven
    skipped: bool = False
    reason: str = ""  # why it stopped before its end
    nodes: tuple[str, ...] = ()
    restarted: tuple[str, ...] = ()
    steps: tuple[str, ...] = ()
    patient: bool = True
    previous: str = ""  # the versions before and after it, if they differ
    version: str = ""
    unsupported: str = ""  # a sentence, if the vendor does not support that change of the version
    final_step: str = ""  # what would rule out a rollback in this system, such as "raising metadata.version"
    settings: Mapping[str, str] = {}
    untold: tuple[str, ...] = ()  # the changed settings that some node cannot report
    index: int = 0
    time: int = 0

    @property
    def is_complete(self) -> bool:
        """Whether the rolling restart reached every node, and the lab verified each restart."""
        return self.verified is True


class HangSign(StrEnum):
    """How a healed group showed that it had not recovered."""

    NOT_READY = "not-ready"
    NO_END_MARKER = "no-end-marker"


class Hang(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``hang``: a healed group has not recovered in its time, and the lab restarts all nodes."""

    group: str
    sign: HangSign
    waited_s: float  # since the last healing, start of a node, or acknowledgement of the group under load
    index: int = 0
    time: int = 0


def recorded_hangs(history: History) -> list[Hang]:
    """Return a `Hang` for each broker group that did not recover after the faults, so that the lab restarted all
    nodes."""
    return recorded_values(history, HANG, Hang)


def failed_starts(history: History) -> list[FailedStart]:
    """Return the starts that failed, in the order of time."""
    return recorded_values(history, FAILED_START, FailedStart)


def rolls(history: History) -> list[Roll]:
    """Return the rolling restarts that have ended, in the order of time."""
    return recorded_values(history, ROLL, Roll)


def recorded_values[Value: msgspec.Struct](history: History, f: str, kind: type[Value]) -> list[Value]:
    """Return the lab's events named ``f`` as instances of ``kind``, each with its index and time. Malformed events are
    left out."""
    values = []
    for event in history.lab(f):
        try:
            values.append(msgspec.convert({**event.value, "index": event.index, "time": event.time}, kind))
        except msgspec.ValidationError, TypeError:
            continue
    return values
