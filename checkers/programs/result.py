"""Types for the result of judging a user's producers and consumers: the problems found, and the counts of messages.

The check `programs-go-on` stores them as its details.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from checkers.results.risk import RiskGap
from checkers.results.verdict import Severity
lazy from checkers.programs.dropped_keys import Drop

LOST: Final = "lost"
NEVER_HANDLED: Final = "never-handled"
STILL_PENDING: Final = "still-pending"
DEAD_LETTERS: Final = "dead-letters"
STANDSTILL: Final = "standstill"
IDLE_CONSUMER: Final = "idle-consumer"
STANDBY_CONSUMER: Final = "standby-consumer"
UNKNOWN_GROUPS: Final = "unknown-groups"
SHARED_DATABASE: Final = "shared-database"
WEAK_ACKNOWLEDGEMENT: Final = "weak-acknowledgement"
FAILED_SENDS: Final = "failed-sends"
RESTARTED: Final = "restarted"
NOT_TRIED: Final = "not-tried"
UNPROVEN: Final = "unproven"
NOT_REQUIRED: Final = "not-required"
FAILED_SEND_COUNT: Final = "failed sends"
ACKNOWLEDGED_KEYS: Final = "acknowledged keys"
LOST_KEYS: Final = "lost keys"
"""Two counts of the record in a run with the lab's own load. Without one, the keys are the sends of the history."""


@dataclass(frozen=True, slots=True)
class ProgramFinding:
    """Something other than a loss that was found about the programs; `programs-go-on` lists the kinds."""

    kind: str
    severity: Severity
    text: str
    stuck: tuple[str, ...] = ()  # the programs that have never gone on, if it is about those
    is_about_start: bool = False  # it is about the keys from before the consumers handled their first
    advice: tuple[str, ...] = ()  # those lines of `text` that say what to change


def doubt(text: str, kind: str = UNPROVEN) -> ProgramFinding:
    """Return a finding that leaves the verdict undecided. ``text`` says why the absence of a loss proves nothing."""
    return ProgramFinding(kind, Severity.UNDECIDED, text)


@dataclass(frozen=True, slots=True)
class KeyMark:
    """Keys of a ``topic``, or of any if that is empty, that have one ``kind`` in common: `NEVER_HANDLED`,
    `STILL_PENDING` for all others that the ``consumers`` lack, "stored-twice", "handled-twice", or `NOT_REQUIRED` for
    those that need not be handled."""

    kind: str
    keys: Collection[str]
    topic: str = ""
    consumers: Sequence[str] = ()
    drops: Sequence[Drop] = ()  # with `NEVER_HANDLED`: the stops of these consumers that have dropped some of the keys


class FlowFigures(msgspec.Struct, frozen=True, kw_only=True):
    """What became of the keys that programs have acknowledged for one topic. What was not counted is None."""

    topic: str = ""
    acknowledged: int | None = None
    unchecked: int = 0  # further keys, which a producer that also consumes has printed after the end
    only_stored: int = 0  # of the acknowledged keys, those that need not be handled; see `FurtherFaults`
    dead_letters: int = 0  # of the others, those that are unhandled and in a dead-letter queue
    has_consumers: bool = False
    lost: tuple[str, ...] = ()
    never_handled: tuple[str, ...] = ()  # and the brokers will not deliver them again; without the next
    dropped: dict[str, int] = {}  # by fault: how many of those a consumer has dropped or given up because of it
    skipped_at_start: tuple[str, ...] = ()  # from before the consumers handled their first key
    pending: tuple[str, ...] = ()  # not handled, and the brokers may still deliver them
    stored_twice: int | None = None
    handled_twice: int | None = None
    redelivered: int | None = None  # handlings after a key's first
    stall_s: float | None = None  # the consumers' longest time without a key, if they went on
    stall_after_first_fault_s: float | None = None  # the same, counted from the end of the first fault
    producer_stall_s: float | None = None  # the producers' longest time without a key, if they went on
    served_during: tuple[str, ...] = ()  # the faults in whose first half a key was acknowledged
    gaps: dict[str, RiskGap | None] = {}  # by fault: why it put nothing at risk
    kills_with_messages: int = 0  # the stops of consumers that had a message in hand

    @property
    def valid_text(self) -> str:
        """What a valid verdict says about these keys, as a clause."""
        state = "were handled" if self.has_consumers else f"are in {self.topic}"
        if self.only_stored:
            handled = (self.acknowledged or 0) - self.only_stored
            state = f"are in {self.topic}, and the {handled:,} from before the last faults were handled"
        if self.dead_letters:
            state += f", apart from {self.dead_letters:,} in a dead-letter queue"
        later = f"; {self.unchecked:,} more were acknowledged after the last check" if self.unchecked else ""
        return f"all {self.acknowledged:,} acknowledged keys {state}{later}"


class ConsumerFigures(msgspec.Struct, frozen=True):
    """Over all topics: how many keys the consumers have never handled or got again, and their longest stall."""

    never_handled: int
    redelivered: int | None = None
    stall_s: float | None = None


class FailureCounts(msgspec.Struct, frozen=True, kw_only=True):
    """How many sends a producer has reported as failed. `by_fault` has the ids of the faults as keys."""

    before_faults: int
    by_fault: dict[str, int]
    after_stop: int = 0  # reported after the lab had asked the producer to stop

    @property
    def total(self) -> int:
        """The number of all failed sends."""
        return self.before_faults + sum(self.by_fault.values()) + self.after_stop


class ProgramsResult(msgspec.Struct, frozen=True, kw_only=True):
    """The findings, the worst first, and the figures of each topic that programs have sent to."""

    findings: tuple[ProgramFinding, ...] = ()
    flows: tuple[FlowFigures, ...] = ()
    shared_topic: str = ""  # why no check can judge the topic of the lab's own load, if programs have used it
    failed_sends: FailureCounts | msgspec.UnsetType = msgspec.UNSET  # unset if they were not counted


def parse_programs_result(details: Mapping[str, Any]) -> ProgramsResult:
    """Convert the details of the record of the check `programs-go-on` back to its typed result."""
    return msgspec.convert(details, ProgramsResult)
