"""The data types for one row of the table of `lab assess`: what one failure scenario did to one cluster.

Texts are whole sentences unless a field says otherwise. They may contain text from the user's files.
"""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import StrEnum, auto
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from checkers.facts.service.group_outages import GroupOutage
from checkers.results.result_warnings import ResultWarning
from checkers.results.summary import Cause, Interval, Onset, onset_text, outage_text
from checkers.text.formatting import listed
from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.program_result import ProgramRow
from lab.advice.events.claimed_advice import Goal
from lab.advice.events.event import Victim
from lab.advice.events.row_evidence import Evidence
from lab.advice.findings.finding import Finding
from lab.advice.findings.forecast import Forecast
from nemesis.injectors.planned_restarts import Handover

VALID: Final = "valid"
INVALID: Final = "invalid"
UNKNOWN: Final = "unknown"
NOT_TRIED: Final = "not tried"
"""The verdict of a row that has no run: this machine or the lab cannot carry it out, or it was interrupted before."""
RowVerdict = Literal["valid", "invalid", "unknown", "not tried"]
PRODUCERS: Final = "producers"
CONSUMERS: Final = "consumers"
REACHES_BACK: Final = (
    "The loss reaches back to the first messages of this short run, so older ones may be at risk, too."
)


class Result(StrEnum):
    """The result of a row, the worst first. Its mark, the headline, the JSON and the exit code follow from it."""

    LOSS = auto()
    NO_START = auto()  # by a mistake in the user's files, as is the next
    NO_FAILOVER = auto()
    NO_RECOVERY = auto()
    FAILED_CHECK = auto()
    LONG_DOWNTIME = auto()
    NOT_TRIED = auto()
    NOT_APPLICABLE = auto()
    UNDECIDED = auto()
    ENDLESS_DOWNTIME = auto()  # the run is valid, but clients still waited at its end
    AT_RISK = auto()  # nothing was lost, but sends were acknowledged too early
    UNPROMISED = auto()
    PROMISED = auto()

    @property
    def is_survived(self) -> bool:
        """Whether nothing was lost, and the cluster served again."""
        return self in (Result.PROMISED, Result.UNPROMISED, Result.AT_RISK)

    @property
    def gate(self) -> str:
        """What this result means for the exit code: valid, invalid or unknown."""
        broken = (Result.NO_START, Result.NO_FAILOVER, Result.NO_RECOVERY)
        if self in (Result.LOSS, *broken, Result.FAILED_CHECK, Result.LONG_DOWNTIME):
            return INVALID
        return VALID if self in (Result.PROMISED, Result.UNPROMISED, Result.NOT_APPLICABLE) else UNKNOWN


@dataclass(frozen=True, slots=True)
class OtherRun:
    """A run of an event whose figures the row does not show. Its members are those of a `Row`."""

    verdict: RowVerdict
    reason: str = ""
    report: Path | None = None

    def to_json(self) -> dict[str, Any]:
        """Return the run as plain JSON values."""
        return {"verdict": self.verdict, "reason": self.reason or None, "report": path_json(self.report)}


@dataclass(frozen=True, slots=True)
class WithoutProcedure:
    """What an event does if operators skip the manual's procedure. It never changes the exit code. The other members
    are those of a `Row`; without a run, `text` has what is known from other tests."""

    text: str
    verdict: RowVerdict = NOT_TRIED
    lost: int | None = None
    known_losses: tuple[str, ...] = ()
    report: Path | None = None
    command: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return the result as plain JSON values."""
        return {
            "text": self.text,
            "verdict": self.verdict,
            "lost": self.lost,
            "known_losses": list(self.known_losses),
            "report": path_json(self.report),
            "command": self.command or None,
        }


Span = tuple[float, float]


@dataclass(frozen=True, slots=True)
class Timeline:
    """Spans in seconds from the beginning of the first fault. Of an outage they have only the part that is certain."""

    faults: tuple[Span, ...]
    producers_down: tuple[Span, ...] = ()
    consumers_down: tuple[Span, ...] = ()
    lost: tuple[Span, ...] = ()  # when the lost messages were acknowledged


@dataclass(frozen=True, slots=True)
class FurtherOutage:
    """An outage of `who`, the producers or the consumers, that is not the downtime of an event."""

    who: str
    seconds: Interval
    onset: Onset
    groups: tuple[str, ...] = ()  # that were down while others served

    @property
    def is_of_event(self) -> bool:
        """Whether it began after a fault of the event, whose downtime is then at least as long."""
        return self.onset in (Onset.INJECTION, Onset.HEALING)

    @property
    def text(self) -> str:
        """A clause such as "sends were also down for 5.1–5.5 s after the healing"."""
        what = "deliveries" if self.who == CONSUMERS else f"sends to {listed(self.groups)}" if self.groups else "sends"
        length = outage_text(self.seconds, 1)
        if self.is_of_event:
            return f"{what} were also down for {length} {onset_text(self.onset)}"
        return f"apart from the event, {what} were down for {length}"

    def to_json(self) -> dict[str, Any]:
        """Return the outage as plain JSON values."""
        return {
            "of": self.who,
            "seconds": list(self.seconds),
            "began_after": self.onset.value,
            "groups": list(self.groups),
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurement:
    """What the runs of an event have measured. A figure that was not measured is None, never 0."""

    # messages
    acknowledged: int | None = None
    lost: int | None = None  # acknowledged messages that are gone, or that the consumer group never handled
    lost_age_s: Interval | None = None  # how old the oldest of them was at the fault, as a lower and an upper bound
    never_handled: int = 0  # those of `lost` that the consumer group missed, although no broker is known to lack them
    removed_by_limit: int = 0  # those of `lost` that a limit of the topic has removed, or may have
    lost_by_promotion: int = 0  # those of `lost` that the old leader would have kept without the lab's promotion
    reaches_back: bool = False  # nearly all messages from before the fault are lost, so older ones may be at risk
    causes: tuple[Cause, ...] = ()  # of the lost messages, the largest first
    known_losses: tuple[str, ...] = ()  # the ids of the known defects that the evidence of its run matches
    second_copies: int | None = None  # messages that are stored more than once
    redelivered: int | None = None  # deliveries to the consumer group after a message's first
    evidence: Evidence | None = None  # what the event has put at risk; None without a run
    # the service
    producers_down_s: Interval | None = None  # the longest stall; without an upper bound it never ended
    consumers_down_s: Interval | None = None
    further_outages: tuple[FurtherOutage, ...] = ()
    groups_down: tuple[GroupOutage, ...] = ()  # while other groups acknowledged; empty if the whole cluster was down
    waited_for_healing: tuple[str, ...] = ()  # "producers" and "consumers", if their stall ended with the fault
    waited_for_promotion: bool = False  # sends were down when the lab promoted a follower
    until_healing_s: Mapping[str, float] = field(default_factory=dict, hash=False)  # see `own_wait_s`
    stalls: bool = False  # sends stopped until the fault ended, although brokers were running
    never_recovered: bool = False  # the cluster did not serve again, although every fault was healed
    sampled_down_s: tuple[float, ...] = ()  # the longest stall of any client in each sample, in the order of time
    timer_spread_s: Mapping[str, float] = field(default_factory=dict, hash=False)  # of each stall, with equal settings
    timeline: Timeline | None = None
    # how the run went
    fault_s: float = 0.0  # how long the longest fault of the event lasted
    operator: str = ""  # what the lab did as an operator; empty if the system needed none
    needs_promotion: bool = False  # no node took over until the lab promoted one, as an operator would
    handover: Handover | None = None  # of an event with a roll: whether the lab moved leaders before it stopped them
    overload: str = ""  # the rate that the load reached and what limited it, if that is less than was asked for
    processor_wait_s: float = 0.0  # so much of the stall a node waited for a CPU of this machine, if much
    machine_stalled_s: float = 0.0  # for so long this machine stalled under load, which a downtime may include

    @property
    def downtime_samples(self) -> int:
        """How many times the downtime of the event was measured. The row shows the longest of them."""
        return len(self.sampled_down_s) or int(bool(self.producers_down_s or self.consumers_down_s))

    @property
    def is_at_risk(self) -> bool:
        """Whether sends were acknowledged too early in the window before the fault, even if none was lost."""
        return self.evidence is not None and self.evidence.is_risk

    @property
    def unrelated_down_s(self) -> list[Interval]:
        """The bounds of the outages that did not begin with the event. Clients waited in them all the same."""
        return [outage.seconds for outage in self.further_outages if not outage.is_of_event]

    @property
    def has_endless_downtime(self) -> bool:
        """Whether producers or consumers still waited at the end of the run."""
        downtimes = (self.producers_down_s, self.consumers_down_s, *self.unrelated_down_s)
        return any(down is not None and down[1] is None for down in downtimes)

    @property
    def has_waited_in_window(self) -> bool:
        """Whether there were sends in the window before the fault, and the broker acknowledged none of them early. A
        run without a loss is then no luck."""
        evidence = self.evidence
        return evidence is not None and bool(evidence.window_s and evidence.count) and not evidence.acknowledged

    def down_s(self, who: str) -> Interval | None:
        """Return the bounds of the longest stall of `who`, which is `PRODUCERS` or `CONSUMERS`."""
        return self.producers_down_s if who == PRODUCERS else self.consumers_down_s

    def own_wait_s(self, who: str) -> float | None:
        """Return how long the producers or the consumers stalled at most, without the part in which they only waited
        for the lab to end the fault (`until_healing_s`). None if the stall has no upper bound."""
        _, upper = self.down_s(who) or (0.0, None)
        return None if upper is None else max(0.0, upper - self.until_healing_s.get(who, 0.0))


@dataclass(frozen=True, slots=True, kw_only=True)
class Judgement:
    """What supports or limits the verdict on an event."""

    is_promised: bool | None = None  # of a valid row: the settings promise this result; False: it may have been luck
    promise: str = ""  # of a valid row: why it is promised, or why not
    exceeds_downtime: bool = False  # producers or consumers stalled for longer than --downtime
    may_exceed_downtime: bool = False  # the row is unknown only because its stall cannot be judged by --downtime
    findings: tuple[str, ...] = ()  # what failed checks found beside a loss, each as a clause in plain words
    is_decided: bool = False  # losses were counted, and each check has passed or failed
    forecast: Forecast | None = None  # what the audit expected, without a run
    contradicted_by: tuple[Finding, ...] = ()  # the user's cluster may do worse than this run, so nothing is promised
    against_forecast: str = ""  # how the measurement contradicts the forecast, if it does
    breakdown: Result | None = None  # NO_START or NO_FAILOVER, with the server's log line in `reason`


@dataclass(frozen=True, slots=True, kw_only=True)
class Policy:
    """Whether an event is run, and how far its result counts for the exit code."""

    is_accepted: bool = False  # by --accept, so the row does not count for the exit code
    is_applicable: bool = True  # False: no machine can try the event on this cluster, so the row does not count either
    is_skipped: bool = False  # of a row with the advice: it has no run, since only --thorough tries every event again
    is_left_out: bool = False  # it has no run, since the user's timers make it so long that --only must name it
    gates_only_loss: bool = False  # a missing run or proof does not count, without --only and --downtime
    gates_only_if_named: bool = False  # nor does a loss, since the event exceeds a limit that the owner has chosen


@dataclass(frozen=True, slots=True)
class Row:
    """What one event did to one cluster: what was measured, how that is judged, and how far it counts."""

    event: str  # its name, as --only and --accept take it
    title: str  # the event in plain words, without a full stop: "The leader is killed"
    verdict: RowVerdict
    reason: str = ""  # the cause of the loss, or why the row is otherwise not valid; empty for a valid row
    _: KW_ONLY
    measured: Measurement = Measurement()
    judgement: Judgement = Judgement()
    policy: Policy = Policy()
    notes: tuple[str, ...] = ()
    advice: Advice | None = None  # only of a row that `needs_advice`, and only if advice was asked for
    report: Path | None = None  # the page of its run
    command: str = ""  # repeats its run
    other_runs: tuple[OtherRun, ...] = ()  # of the same event; none has shown anything worse
    shared_with: tuple[str, ...] = ()  # the other events of its run, if they had one cluster
    is_resumed: bool = False  # its run is from an earlier, interrupted call
    step: Goal | None = None  # of a row with advice: the step that its run had
    victim: Victim = Victim.PART_OF_CLUSTER  # of its event
    programs: ProgramRow | None = None  # the same event with the user's own programs, if they took part
    without_procedure: WithoutProcedure | None = None  # of an event that follows a procedure of the manual
    remarks: tuple[ResultWarning, ...] = ()  # of all its runs

    @property
    def needs_advice(self) -> bool:
        """Whether the event has cost messages: they are lost, or in a cluster that does not recover."""
        return bool(self.measured.lost) or self.measured.never_recovered

    @property
    def result(self) -> Result:
        """The worst that the event has shown, from a loss down to a kept promise."""
        if self.measured.lost:
            return Result.LOSS
        if self.judgement.breakdown is not None:
            return self.judgement.breakdown
        if self.verdict == INVALID:
            return Result.NO_RECOVERY if self.measured.never_recovered else Result.FAILED_CHECK
        if self.judgement.exceeds_downtime:
            return Result.LONG_DOWNTIME
        if self.verdict == NOT_TRIED:
            return Result.NOT_TRIED if self.policy.is_applicable else Result.NOT_APPLICABLE
        if self.verdict != VALID:
            return Result.UNDECIDED
        if self.measured.has_endless_downtime:
            return Result.ENDLESS_DOWNTIME
        if self.measured.is_at_risk:
            return Result.AT_RISK
        return Result.PROMISED if self.judgement.is_promised else Result.UNPROMISED

    @property
    def is_excused(self) -> bool:
        """Whether the result is not valid, but the exit code ignores it, because --only has not named the event. A
        cluster that does not recover, fails a check, acknowledges too early or may exceed --downtime is never
        excused."""
        if self.measured.never_recovered or self.judgement.exceeds_downtime or self.judgement.may_exceed_downtime:
            return False
        if not (self.policy.gates_only_loss or self.policy.gates_only_if_named):
            return False
        if self.result is Result.LOSS:
            return self.policy.gates_only_if_named
        if self.measured.is_at_risk or self.measured.has_endless_downtime:
            return False
        lacks_only_proof = self.result is Result.UNDECIDED and self.judgement.is_decided
        return lacks_only_proof or self.result is Result.NOT_TRIED

    @property
    def gate(self) -> str:
        """What the row means for the exit code: valid, invalid or unknown."""
        return VALID if self.policy.is_accepted or self.is_excused else self.result.gate

    def undecided_by_downtime(self, reason: str) -> Row:
        """Return the row as unknown, since it is unclear whether its downtime exceeds --downtime."""
        judgement = replace(self.judgement, is_promised=None, promise="", may_exceed_downtime=True)
        return replace(self, verdict=UNKNOWN, reason=reason, judgement=judgement)

    def to_json(self) -> dict[str, Any]:
        """Return the row as plain JSON values."""
        return {
            "event": self.event,
            "title": self.title,
            "verdict": self.verdict,
            "result": self.result.value,
            "reason": self.reason or None,
            "acknowledged": self.measured.acknowledged,
            "lost": self.measured.lost,
            "lost_age_s": _interval_json(self.measured.lost_age_s),
            "second_copies": self.measured.second_copies,
            "redelivered": self.measured.redelivered,
            "producers_down_s": _interval_json(self.measured.producers_down_s),
            "consumers_down_s": _interval_json(self.measured.consumers_down_s),
            "further_outages": [outage.to_json() for outage in self.measured.further_outages],
            "downtime_samples": self.measured.downtime_samples,
            "sampled_down_s": list(self.measured.sampled_down_s),
            "waited_for_healing": list(self.measured.waited_for_healing),
            "until_healing_s": dict(self.measured.until_healing_s),
            "groups_down": [msgspec.to_builtins(outage) for outage in self.measured.groups_down],
            "lost_by_promotion": self.measured.lost_by_promotion,
            "processor_wait_s": self.measured.processor_wait_s or None,
            "overload": self.measured.overload or None,
            "never_recovered": self.measured.never_recovered,
            "findings": list(self.judgement.findings),
            "known_losses": list(self.measured.known_losses),
            "forecast": self.judgement.forecast and self.judgement.forecast.to_json(),
            "contradicted_by": [finding.kind for finding in self.judgement.contradicted_by],
            "against_forecast": self.judgement.against_forecast or None,
            "promised": self.judgement.is_promised,
            "promise": self.judgement.promise or None,
            "evidence": None if self.measured.evidence is None else self.measured.evidence.to_json(),
            "handover": self.measured.handover and self.measured.handover.value,
            "operator": self.measured.operator or None,
            "notes": list(self.notes),
            "other_runs": [run.to_json() for run in self.other_runs],
            "without_procedure": self.without_procedure and self.without_procedure.to_json(),
            "resumed": self.is_resumed,
            "exceeds_downtime": self.judgement.exceeds_downtime,
            "accepted": self.policy.is_accepted,
            "excused": self.is_excused,
            "applicable": self.policy.is_applicable,
            "programs": self.programs and self.programs.to_json(),
            "step": self.step and self.step.value,
            "skipped": self.policy.is_skipped,
            "shared_with": list(self.shared_with),
            "advice": None if self.advice is None else self.advice.to_json(),
            "report": path_json(self.report),
            "command": self.command or None,
        }


def _interval_json(interval: Interval | None) -> list[float | None] | None:
    """Return the bounds of an interval as a JSON list; None if it was not measured."""
    return None if interval is None else list(interval)


def path_json(path: Path | None) -> str | None:
    """Return a path as a JSON string; None without one."""
    return None if path is None else str(path)
