"""The reasons of a check and the sentences of a verdict, each with its kind.

Programs decide by the kind and only show the text, so a text can be reworded without changing a decision.
"""

from collections.abc import Iterable
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Final


class ReasonKind(StrEnum):
    """Why a check is not valid."""

    VIOLATION = "violation"
    UNDECIDED = "undecided"
    NOT_READ_BACK = "not-read-back"  # undecided because the run or the final read of a queue did not reach its end
    UNPROVEN_EXCUSE = "unproven-excuse"  # undecided because an exemption lacks evidence, or has a confounder
    MISCOUNTED = "miscounted"  # the recount contradicts the fate of a message, which is a defect of brokerlab
    CRASHED = "crashed"
    OVER_BUDGET = "over-budget"


@dataclass(frozen=True, slots=True)
class Reason:
    """One reason of a check. If it counts anomalies, `finding` is their type, such as `lost`."""

    kind: ReasonKind
    text: str
    finding: str = ""


class SentenceKind(StrEnum):
    """What a sentence of a verdict is about."""

    RESULT = "result"
    LOSS = "loss"  # how messages were lost
    SHARED_CAUSE = "shared-cause"  # why the cluster as a whole acknowledged too early
    TOPIC_GONE = "topic-gone"
    KNOWN_DEFECT = "known-defect"  # one that the evidence of a loss matches, with its versions and remedy
    CANDIDATES = "candidates"  # known defects that fit the release and the symptom, without evidence
    ONSET = "onset"  # when a harm began, after which fault, and under which leader
    NOT_RECOVERED = "not-recovered"  # a group did not serve again after all healings
    REPAIR = "repair"  # the lab has run the vendor's repair for a node that refused to start
    OTHER_FAULTS = "other-faults"  # those of a replay that differ from the recorded ones
    NO_FAULT = "no-fault"
    NO_RISK = "no-risk"  # faults that put no message at risk
    ODD_SETTING = "odd-setting"  # a node runs with another value than the claims assume
    STANDSTILL = "standstill"  # one of the consumers that began with no fault
    GROUP_DOWN = "group-down"  # a group acknowledged nothing, while others did
    NEW_CLIENT = "new-client"  # one that started during the load could not send
    CHECK = "check"  # a reason of a check
    CONSEQUENCES = "consequences"  # the checks that fail only because of the lost messages
    UNDECIDED_CHECKS = "undecided-checks"
    IDLE = "idle"  # what the faults in idle time have tested
    WINDOW = "window"  # the sends in the windows before faults
    REDELIVERIES = "redeliveries"
    WEAKER_ANSWERS = "weaker-answers"
    OVERLOAD = "overload"  # the load fell short of its rate
    CPU_WAIT = "cpu-wait"
    CAVEAT = "caveat"  # a limit of the result that the system has declared
    DRAWBACK = "drawback"  # of the advised settings
    CRASH = "crash"  # brokerlab failed while it judged or explained the run
    OTHER = "other"


CAUSE_KINDS: Final = (SentenceKind.LOSS, SentenceKind.SHARED_CAUSE, SentenceKind.TOPIC_GONE, SentenceKind.KNOWN_DEFECT)
"""The sentences that say why messages were lost."""


@dataclass(frozen=True, slots=True)
class Sentence:
    """One sentence of a verdict.

    The reason of a check has the name of that `check`, and its `finding` if it counts anomalies. A known defect may
    have the `finding` all of whose anomalies it explains. `standalone` is the wording for quoting it outside the
    verdict, if that differs from `text`.
    """

    kind: SentenceKind
    text: str
    check: str = ""
    finding: str = ""
    standalone: str = ""


def check_sentence(check: str, reason: Reason) -> Sentence:
    """Return a reason of the check with this name as a sentence of the verdict."""
    return Sentence(SentenceKind.CHECK, f"{check}: {reason.text}", check, reason.finding)


def distinct_sentences(parts: Iterable[Sentence | str]) -> tuple[Sentence, ...]:
    """Return the parts as sentences, without empty and repeated ones. A plain text gets the kind OTHER."""
    by_text: dict[str, Sentence] = {}
    for part in parts:
        sentence = Sentence(SentenceKind.OTHER, part) if isinstance(part, str) else part
        if sentence.text:
            by_text.setdefault(sentence.text, sentence)
    return tuple(by_text.values())


def texts_of(parts: Iterable[Reason | Sentence]) -> tuple[str, ...]:
    """Return the texts of reasons or sentences."""
    return tuple(part.text for part in parts)


def json_of(parts: Iterable[Reason | Sentence]) -> list[dict[str, str]]:
    """Return reasons or sentences as plain JSON values."""
    return [asdict(part) | {"kind": part.kind.value} for part in parts]
