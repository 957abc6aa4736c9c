"""Reads the summary of one run (verdict, faults, measurements) from its stored verdict, for lists and comparisons."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.check_names import CheckCode, name_of
from checkers.declarations.vendor_differences import VendorDifferences
from checkers.declarations.words import Words
from checkers.facts.service.downtime import Affected, longest_downtime
from checkers.results.fault_course import FaultCourse
from checkers.results.fault_row import Period
from checkers.results.older_verdicts import missing_values
from checkers.results.reasons import SentenceKind, texts_of
from checkers.results.result_warnings import is_remarked
from checkers.results.summary import RECOVERY_VERSION, Interval, Summary
from checkers.safe_files import read_regular
from lab.recording.phases import Phases

SURVIVAL: Final = CheckCode.ACKNOWLEDGED_SURVIVE
RECOVERY: Final = CheckCode.RECOVERY_TIME
LATENCY: Final = CheckCode.LATENCY
REFUSAL: Final = "refusal"
NOT_RUN: Final = "not run"
"""Replaces the verdict if the cluster could not be started."""
_CHECKS_OF_DELIVERY: Final = frozenset(
    {"acknowledged-survive", "delivery", "received-until-acknowledged", "transactions-hold"}
)
_LOSS_KINDS: Final = (SentenceKind.LOSS, SentenceKind.TOPIC_GONE, SentenceKind.SHARED_CAUSE)


class Fault(msgspec.Struct, frozen=True):
    """A fault of the run with its recovery time (RTO) and the messages that it cost (RPO)."""

    id: str = ""
    title: str = ""
    rto: dict[str, Any] | None = None
    consumer_rto: dict[str, Any] | None = msgspec.field(default=None, name="consumer rto")
    rpo: dict[str, Any] | None = None
    failover_s: float | None = None
    follower_reads: int = 0
    injection_proof: str = msgspec.field(default="missing", name="injection proven")
    no_risk: str | None = None
    kind: str = ""
    asked: str = ""
    targets: tuple[str, ...] = ()
    injection: Period = msgspec.field(default=Period(), name="from")
    healing: Period = msgspec.field(default=Period(), name="to")
    hit_leader: bool = False
    course: FaultCourse | None = None

    @property
    def spec(self) -> str:
        """The fault as a plan writes it, such as ``kill:leader``."""
        return f"{self.kind}:{self.asked}" if self.asked else self.kind


def down_part(downtimes: Iterable[Mapping[str, Any] | None]) -> str:
    """Return what the longest of some `downtimes` has hit, such as "only broker-a"; empty for the whole cluster."""
    downtime = longest_downtime(downtimes)
    return downtime.label(Words()) if downtime and downtime.affected is not Affected.TOPIC else ""


JUDGED_NOTHING: Final = "judged nothing"


class Check(msgspec.Struct, frozen=True):
    """The figures of one check, by its code."""

    checker: str = ""
    valid: Any = None
    counts: dict[str, int] = {}
    metrics: dict[str, Any] = {}
    version: int = 1
    judged_nothing: str = ""
    title: str = ""

    @property
    def word(self) -> str:
        """The verdict of the check: valid, invalid, unknown, or that it judged nothing."""
        if self.judged_nothing:
            return JUDGED_NOTHING
        return "valid" if self.valid is True else "invalid" if self.valid is False else "unknown"

    def figure(self, name: str) -> Any:
        """Return a count or metric by its name, or None if the check has none."""
        return self.counts.get(name, self.metrics.get(name))


@dataclass(frozen=True, slots=True)
class Outcome(Summary):
    """The summary of a run's verdict, with its faults and the figures of its checks.

    If the machine refused the run, the verdict is ``not run`` and `why` has the reason.
    """

    verdict: str = NOT_RUN
    passed: bool = False
    faults: tuple[Fault, ...] = ()
    records: tuple[Check, ...] = ()
    simulated: bool = False
    subject: str = ""
    vendor_differences: VendorDifferences | None = None
    examined: dict[str, Any] = field(default_factory=dict, hash=False)
    """JSON values that a batch read from the run's folder, on the machine that has it."""
    phases: Phases = field(default_factory=dict, hash=False, compare=False)
    """Only a real run of a batch has them."""

    @property
    def ran(self) -> bool:
        """Whether there is a verdict."""
        return self.verdict != NOT_RUN

    @property
    def suggests_failure(self) -> bool:
        """Whether the run is unknown, and lacks messages or deliveries, was not read back, or its cluster did not get
        ready again. A defect may show in only some runs, so no other run makes up for such a one."""
        is_undelivered = not _CHECKS_OF_DELIVERY.isdisjoint(self.undecided_checks)
        has_signs = self.undecided or self.lost or self.never_handled or self.sentences_of(SentenceKind.NOT_RECOVERED)
        return self.verdict == "unknown" and bool(has_signs or is_undelivered)

    @property
    def refusal(self) -> str:
        """A clause with the log line by which a server has shown a mistake of the plan's cluster.node_values."""
        return str(self.examined.get(REFUSAL, ""))

    @property
    def reason(self) -> str:
        """The most important reason of the verdict; the verdict itself if it has no reason."""
        return next(iter(self.why), self.verdict)

    @property
    def cause(self) -> str:
        """Why the run is not valid, for a summary of many runs; empty if it is valid.

        It has the result, and then the story of a loss or the first reason, the known defects, and the checks that
        fail for another reason or could not decide.
        """
        if self.verdict == "valid":
            return ""
        reasons = [sentence for sentence in self.sentences[1:] if not is_remarked(sentence.text, self.remarks)]
        story = [sentence for sentence in reasons if sentence.kind in _LOSS_KINDS]
        texts = [self.reason, *texts_of(story or reasons[:1])]
        if self.known_losses:
            texts.append(f"Known defects: {', '.join(self.known_losses)}")
        failed = [name_of(record.checker) for record in self.records if record.valid is False]
        if story:  # the other checks that fail do so because of the loss
            failed = [name for name in failed if any(sentence.check == name for sentence in reasons)]
        if failed:
            texts.append(f"Failed checks: {', '.join(failed)}")
        elif self.verdict == "unknown" and self.undecided_checks:
            texts.append(f"Undecided checks: {', '.join(self.undecided_checks)}")
        return " ".join(" ".join(text.split()).removesuffix(".") + "." for text in texts)

    @property
    def downtimes(self) -> tuple[dict[str, Any], ...]:
        """The `rto` of each fault that has one, and then the outages without a fault."""
        return (*(fault.rto for fault in self.faults if fault.rto), *self.outages_without_fault)

    @property
    def rpo_s(self) -> Interval | None:
        """Lower and upper bound of the age of the oldest acknowledged message that was lost; None if none was lost."""
        spans = [fault.rpo["rpo_time"] for fault in self.faults if fault.rpo and fault.rpo.get("lost SEND_OK")]
        return max(((float(low), float(high)) for low, high in spans), key=lambda span: span[1], default=None)

    @property
    def outdated(self) -> bool:
        """Whether an earlier release measured the downtimes, which may have told them too short."""
        return any(record.checker == RECOVERY and record.version < RECOVERY_VERSION for record in self.records)

    def failures_beside(self, tolerated: Collection[str]) -> tuple[str, ...]:
        """Return what is left of the run's failures if these findings, checks and known defects are tolerated with
        their proven consequences: the ids of its other defects, and the names of the checks that report more.

        This is the rule of judge.expect, --accept and `lab defects`. If an explanation has crashed, nothing shows what
        has caused a failure, so all are left.
        """
        failed = [name_of(record.checker) for record in self.records if record.valid is False]
        if failed and any(sentence.kind is SentenceKind.CRASH for sentence in self.sentences):
            return tuple(failed)
        other_defects = [defect for defect in self.known_losses if defect not in tolerated]
        left_by_harm = [self.other_failures[name] for name in sorted(tolerated) if name in self.other_failures]
        if any(not left for left in left_by_harm):
            return ()
        if self.known_losses and (len(self.known_losses) > 1 or not left_by_harm):  # all defects together
            left_by_harm.append(self.unexplained_checks)
        first, *others = left_by_harm or [tuple(check for check in failed if check not in tolerated)]
        return (*other_defects, *(check for check in first if all(check in left for left in others)))

    def check(self, code: str) -> Check:
        """Return the figures of a check; they are empty if the check did not run."""
        return next((record for record in self.records if record.checker == code), Check())


def read_outcome(path: Path) -> Outcome:
    """Read verdict.json of any release. Raises OSError, and ValueError if it is damaged."""
    return decode_outcome(read_regular(path, path.parent))


def decode_outcome(text: bytes) -> Outcome:
    """Decode the text of verdict.json of any release. Raises ValueError if it is damaged."""
    return replace(_DECODER.decode(text), **missing_values(text))


_DECODER: Final = msgspec.json.Decoder(Outcome)
