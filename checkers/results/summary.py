"""`Summary`: the verdict of a run as `--json` prints it for programs, and the exit codes that commands give shells."""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from enum import IntEnum, StrEnum
from typing import Any, Final

from checkers.results.call_results import CallResult
from checkers.results.linearizability_result import Linearizability
from checkers.results.reasons import Sentence, SentenceKind, json_of
from checkers.results.result_warnings import ResultWarning
lazy from checkers.declarations.remedy import Remedy

Interval = tuple[float, float | None]


class ExitCode(IntEnum):
    """The exit codes of the commands that judge a history (docs/results.md)."""

    VALID = 0
    INVALID = 1
    USAGE = 2
    UNKNOWN = 3
    SETUP_FAILED = 4
    OUR_BUG = 70
    BROKEN_PIPE = 141  # 128 + SIGPIPE, as the shell reports a program that this signal ended


class RecoveryState:
    """The values of `state` in a recovery time of the fault table."""

    NONE_VISIBLE: Final = "none visible"
    RECOVERED: Final = "recovered"
    AFTER_HEAL: Final = "after heal"
    NEVER_BACK: Final = "never"
    NO_DATA: Final = "no data"
    CENSORED: Final = "censored"  # only in verdicts of earlier releases


class Onset(StrEnum):
    """The values of `began_after` in the record of an outage."""

    INJECTION = "injection"
    HEALING = "healing"
    OTHER_FAULT = "other fault"  # only in the downtime of a fault that has met an outage of another one
    NO_FAULT = "no fault"
    MACHINE = "machine"  # no fault, and this machine stalled for most of it


RECOVERY_VERSION: Final = 3
"""The version of the check recovery-time. Version 1 took weaker answers than SEND_OK for service. Versions 1 and 2 cut
an outage at the healing and at the next fault (the state `censored`)."""

OUTAGES: Final = "outages"
"""The key in the details of recovery-time with all notable outages of sends."""

OUTAGES_WITHOUT_FAULT: Final = "outages without fault"
"""The key in the details of recovery-time with the outages of sends that belong to no fault."""

ENDLESS_OUTAGES: Final = "stalls without an end"
"""The count in the record of progress-with-quorum of the outages after which the service never came back."""

IDLE_CELL: Final = "load was idle"
"""Stands in a table of faults in place of a downtime that no client could have seen."""

NO_FAULT_CELL: Final = "no fault"
"""Stands in a table of faults beside an outage that belongs to none."""

VERDICT_EXIT: Final = {"valid": ExitCode.VALID, "invalid": ExitCode.INVALID, "unknown": ExitCode.UNKNOWN}


@dataclass(frozen=True, slots=True)
class Cause:
    """Why some acknowledged messages were `lost` or `never handled`, which is their `outcome`.

    `name` is a word such as `power-lost` or `taken-over`, and `unknown` if no cause is proven. `faults` has the ids of
    the faults that together cost the messages, in the order of time. `age_s` says how long before the last of them the
    newest and the oldest message were acknowledged; `during_fault` messages were acknowledged only after it had begun,
    and have the age 0. `settings` would have avoided the loss; they are empty if none are known.
    """

    name: str
    outcome: str
    messages: int
    faults: tuple[str, ...] = ()
    age_s: tuple[float, float] | None = None
    during_fault: int = 0
    settings: dict[str, str] = field(default_factory=dict)

    @property
    def remedy(self) -> Remedy:
        """What would have avoided the loss; `settings` is its flat form."""
        return Remedy.from_table(self.settings)

    def to_json(self) -> dict[str, Any]:
        """Return the cause as plain JSON values."""
        return {
            "name": self.name,
            "outcome": self.outcome,
            "messages": self.messages,
            "faults": list(self.faults),
            "age_s": None if self.age_s is None else list(self.age_s),
            "during_fault": self.during_fault,
            "settings": dict(self.settings),
        }


@dataclass(frozen=True, slots=True)
class LoggedKind:
    """One unusual kind of line that a node logged `count` times about the time of a loss.

    `text` is the first such line, from the second `first_s` of the run, which is None if the line has no time. A line
    that `is_evidence` shows a known defect; it is the one that does so, and `count` is that of the whole run.
    One that `is_minor` is unlikely to tell anything about the harm, or repeats a better one; the screen leaves it out.
    """

    node: str
    text: str
    count: int
    first_s: float | None = None
    is_warning: bool = False
    is_evidence: bool = False
    is_minor: bool = False

    def render(self) -> str:
        """Return it as one line of text."""
        when = "" if self.first_s is None else f" at {self.first_s:.0f} s"
        return f"{self.node}{when}, {self.count:,} × {self.text}"


@dataclass(frozen=True, slots=True)
class LeftFile:
    """A file that a crashed node has left, by its path in the store, with its size in bytes."""

    path: str
    size: int


@dataclass(frozen=True, slots=True)
class CrashReport:
    """The evidence of a `finding` after a crash: `failed-start`, `vanished-topic` or `vanished-group`.

    `operation` is the call at which the node was held, with its file; it is empty if the `fault` waited for none.
    `files` were listed before the node's next start: those beside that file, or else the newest of the store.
    """

    finding: str
    node: str
    fault: str
    operation: str = ""
    files: tuple[LeftFile, ...] = ()
    last_lines: tuple[str, ...] = ()
    earlier: tuple[str, ...] = ()  # the crashes from which the node had not recovered yet, with their operations

    def render(self) -> list[str]:
        """Return it as lines of text: a heading, and indented ones."""
        moment = f" before {self.operation}" if self.operation else ""
        lines = [f"{self.node} crashed{moment} ({self.fault})."]
        lines += [f"  it had not recovered from {crash}, which may be the cause" for crash in self.earlier]
        by_folder: dict[str, list[str]] = {}
        for file in self.files:
            folder, _, name = file.path.rpartition("/")
            by_folder.setdefault(folder, []).append(f"{name} ({file.size:,} B)")
        lines += [f"  left in {folder or 'its store'}: {', '.join(names)}" for folder, names in by_folder.items()]
        return lines + [f"  logged: {line}" for line in self.last_lines]


@dataclass(frozen=True, slots=True)
class NewClient:
    """A client that started at the second `started_s` of the run, without a cached route, to send one message.
    `error` is the code of its failure, if it got one."""

    started_s: float
    has_sent: bool
    error: str = ""


@dataclass(frozen=True, slots=True)
class WeakerPromise:
    """From the second `since_s` of the run on, an acknowledgement of a `group` promised only so many `copies`. `fault`
    is the id of the step that caused this, if that is known."""

    group: str
    copies: int
    since_s: float
    fault: str = ""


FORWARD: Final = "forward"
BACK: Final = "back"


@dataclass(frozen=True, slots=True)
class Way:
    """The answer for one roll from the version `previous` to `version`. Its `direction` is `back` if the cluster has
    run that version before, and else `forward`. `unsupported` is a sentence if the vendor does not support it."""

    direction: str
    previous: str
    version: str
    verdict: str
    unsupported: str = ""


@dataclass(frozen=True, slots=True)
class Summary:
    """The result of a run. A value that does not apply is None, never 0.

    Its fields are the keys of `--json`, and docs/reference/verdicts.md publishes their docstrings.
    """

    verdict: str
    """`valid`, `invalid` or `unknown`."""
    passed: bool
    """True only for `valid`."""
    acknowledged: int | None = None
    """The number of acknowledged messages."""
    lost: int | None = None
    """Those of them that are proven to be lost."""
    undecided: int | None = None
    """Those of them that may be lost."""
    rto_s: Interval | None = None
    """The longest outage of sends, with a fault or without, as a lower and an upper bound in seconds. There is no upper
    bound if the service did not return before the load ended."""
    why: tuple[str, ...] = ()
    """The reason in sentences, the most important first. Their wording may change; programs should read `sentences`."""
    advice: tuple[str, ...] = ()
    """Commands that avoid the loss."""
    seed: Any = None
    """The seed of the run."""
    folder: str | None = None
    """The folder of the run."""
    report: str | None = None
    """The path of its report."""
    replay: str | None = None
    """The command that repeats the run."""
    never_handled: int | None = None
    """The number of acknowledged messages that are in the log, and that a consumer group is proven never to have
    handled."""
    redelivered: int | None = None
    """The number of repeated deliveries of a message to the same group. Each is attributed to the last fault before it,
    unless a handler had refused the message."""
    consumer_rto_s: Interval | None = None
    """The longest outage of consumers after a fault, with bounds like those of `rto_s`."""
    timer_lateness_s: Interval | None = None
    """The longest time from when a timer message was due until a consumer first received it, or the load ended. It is
    an interval, since timers are set in whole seconds."""
    second_copies: int | None = None
    """The number of messages that are stored more than once."""
    edits: tuple[str, ...] = ()
    """Sentences with the lines to add to the user's files, before `advice` is tried."""
    causes: tuple[Cause, ...] = ()
    """For each cause of lost or unhandled messages: its `name`, `outcome`, `messages`, `faults`, `age_s` at the last
    fault, `during_fault`, and the `settings` that avoid it. A name is a word such as `power-lost`, `taken-over`,
    `beginning-not-copied` or `follower-ahead`. If no cause is proven it is `unknown`, or `known-defect` if the servers'
    logs show one."""
    consumer_standstill_s: Interval | None = None
    """The longest outage of consumers that is no fault's downtime, such as a queue that busy consumers pass over."""
    consumer_standstill_from_s: float | None = None
    """The second of the run at which that outage began."""
    ways: tuple[Way, ...] = ()
    """For each rolling restart to another version: `direction`, `previous`, `version`, `verdict` and `unsupported`."""
    interrupted: bool = False
    """Whether the run was interrupted. The verdict then covers only the time before."""
    undecided_checks: tuple[str, ...] = ()
    """The names of the checks that could not decide, without those that only a proven loss has left undecided."""
    sentences: tuple[Sentence, ...] = ()
    """Each `text` of `why` with its `kind`, such as `loss` or `not-recovered`. The kind `check` comes with the `check`
    and its `finding`."""
    known_losses: tuple[str, ...] = ()
    """The ids of the system's known defects that the evidence of a loss matches."""
    logged: tuple[LoggedKind, ...] = ()
    """Each unusual kind of log line: `node`, `text`, `count`, `first_s`, `is_warning`, `is_evidence` if it shows
    such a defect, and `is_minor` if the screen leaves it out. The most telling one comes first."""
    crashes: tuple[CrashReport, ...] = ()
    """For each node that a crash has damaged: `finding`, `node`, `fault`, `operation`, `files` with `path` and `size`,
    the `earlier` crashes from which it had not recovered, and `last_lines`."""
    lost_undelivered: int | None = None
    """The number of lost messages that no consumer ever got. It is given after a loss, if the load had consumers."""
    weaker_promises: tuple[WeakerPromise, ...] = ()
    """For each `group` whose acknowledgements came to promise fewer `copies`: `since_s`, and the `fault` that caused
    it. The weakest comes first."""
    new_clients: tuple[NewClient, ...] = ()
    """For each client of `load.late_clients`: `started_s`, `has_sent`, and its `error`."""
    operations: CallResult | None = None
    """For a workload without messages: its `model` and number of `keys`, and how many operations `succeeded`, were
    `rejected`, `failed` or are `unknown`. A violation adds its `anomaly`, its `key`, and an `example` whose operations
    have `text`, `process`, `node`, `begin_s`, `end_s` and `faults`."""
    unexplained_checks: tuple[str, ...] = ()
    """Beside `known_losses`: the names of the checks with a violation that none of these defects explains, or with
    an undecided demand of the plan. An incomplete final read that leaves no check of safety *unknown* is listed as
    `final-read`."""
    linearizable: Linearizability | None = None
    """For a system with logs: whether `sends` and `reads` were linearizable (`yes`, `no`, `not tested`, or `unknown`
    after an incomplete final read or with a `reason`), the line as `text`, and the numbers of `empty_reads` and of
    messages `not_read_back`. Each of the `anomalies` has `of`, `kind`, `count`, `queues`, `stale_s`, a `text` and an
    `example` as in `operations`. `is_allowed` says that an anomaly, or each of them, breaks no promise."""
    remarks: tuple[ResultWarning, ...] = ()
    """What limits the result. Each has a `kind`, such as `system`, `vendor-differs`, `no-fault`, `caveat` or `machine`,
    a `text`, and the `figures` that depend on it: `downtime`, `latency` or `rate`."""
    other_failures: dict[str, tuple[str, ...]] = field(default_factory=dict, hash=False)
    """For each finding, failed check and known defect of an invalid run: the names of the checks that report more than
    that harm and its proven consequences."""
    outages_without_fault: tuple[dict[str, Any], ...] = field(default=(), hash=False)
    """Each outage of sends that belongs to no fault and lasted at least a second. Like the `rto` of a fault, it has
    `scope`, `state`, `rto`, `certain`, `possible` and `down`."""
    logs_at_s: float | None = None
    """The second of the run at which its logs may tell why a harm happened, for `lab logs --at`."""
    outages: tuple[dict[str, Any], ...] = field(default=(), hash=False)
    """Each outage of sends that may have lasted a second, in the order of time. Besides the keys of
    `outages_without_fault`, it has its `fault` or null, `is_longest` if it is a fault's downtime, and `began_after`:
    `injection`, `healing`, `no fault`, or `machine` if this machine stalled."""

    def __post_init__(self) -> None:
        """Keep `sentences` in step with `why`, which a caller may give or replace alone."""
        given = {sentence.text: sentence for sentence in self.sentences}
        sentences = tuple(given.get(text) or Sentence(SentenceKind.OTHER, text) for text in self.why)
        object.__setattr__(self, "sentences", sentences)

    def sentences_of(self, kind: SentenceKind) -> list[Sentence]:
        """Return the sentences of one kind."""
        return [sentence for sentence in self.sentences if sentence.kind is kind]

    @property
    def is_explained(self) -> bool:
        """Whether the run has passed or has lost messages, neither of which a slow machine can bring about."""
        return self.passed or bool(self.lost or self.never_handled)

    @property
    def longest_consumer_outage_s(self) -> Interval | None:
        """Return the longest time for which consumers certainly stalled, with a fault or without."""
        seen = [interval for interval in (self.consumer_rto_s, self.consumer_standstill_s) if interval and interval[0]]
        return max(seen, key=lambda interval: interval[0], default=None)

    def __bool__(self) -> bool:
        """Tell whether the verdict is valid, so that `assert summary` works as `assert verdict` does."""
        return self.passed

    def to_json(self) -> dict[str, Any]:
        """Return the summary as plain JSON values: the first keys of what `--json` prints."""
        return {
            "verdict": self.verdict,
            "passed": self.passed,
            "acknowledged": self.acknowledged,
            "lost": self.lost,
            "undecided": self.undecided,
            "rto_s": None if self.rto_s is None else list(self.rto_s),
            "why": list(self.why),
            "advice": list(self.advice),
            "seed": self.seed,
            "folder": self.folder,
            "report": self.report,
            "replay": self.replay,
            **({"edits": list(self.edits)} if self.edits else {}),
        }

    def consumers_json(self) -> dict[str, Any]:
        """Return what only the run of a cluster has, as plain JSON values."""
        others = self.other_failures.items()
        stalled_s = self.consumer_standstill_from_s
        return {
            "never_handled": self.never_handled,
            "redelivered": self.redelivered,
            "consumer_rto_s": None if self.consumer_rto_s is None else list(self.consumer_rto_s),
            "timer_lateness_s": None if self.timer_lateness_s is None else list(self.timer_lateness_s),
            "second_copies": self.second_copies,
            **({"consumer_standstill_s": list(self.consumer_standstill_s)} if self.consumer_standstill_s else {}),
            **({"consumer_standstill_from_s": stalled_s} if stalled_s is not None else {}),
            **({"outages_without_fault": list(self.outages_without_fault)} if self.outages_without_fault else {}),
            **({"outages": list(self.outages)} if self.outages else {}),
            **({"causes": [cause.to_json() for cause in self.causes]} if self.causes else {}),
            **({"known_losses": list(self.known_losses)} if self.known_losses else {}),
            **({"unexplained_checks": list(self.unexplained_checks)} if self.unexplained_checks else {}),
            **({"other_failures": {name: list(left) for name, left in others}} if others else {}),
            **({"logged": [asdict(line) for line in self.logged]} if self.logged else {}),
            **({} if self.logs_at_s is None else {"logs_at_s": self.logs_at_s}),
            **({"crashes": [asdict(report) for report in self.crashes]} if self.crashes else {}),
            **({"ways": [asdict(way) for way in self.ways]} if self.ways else {}),
            **({"operations": asdict(self.operations)} if self.operations else {}),
            **({"linearizable": self.linearizable.to_json()} if self.linearizable else {}),
            "lost_undelivered": self.lost_undelivered,
            "weaker_promises": [asdict(promise) for promise in self.weaker_promises],
            "new_clients": [asdict(client) for client in self.new_clients],
            "interrupted": self.interrupted,
            "undecided_checks": list(self.undecided_checks),
            "sentences": json_of(self.sentences),
            "remarks": [warning.to_json() for warning in self.remarks],
        }


def worst_recovery(recoveries: Iterable[Mapping[str, Any] | None]) -> Interval | None:
    """Return the longest of some recovery times of the fault table, as a lower and an upper bound in seconds.

    A recovery that was never seen has no upper bound. Nor has one that an earlier release measured only up to the next
    fault, if it is the longest.
    """
    measured = [rto for rto in recoveries if rto and rto.get("state") != RecoveryState.NO_DATA]
    if not measured:
        return None
    away = [time_away(rto) for rto in measured]
    lower = max(interval[0] for interval in away)
    upper = max((interval[1] for interval in away if interval[1] is not None), default=0.0)
    endless = any(
        interval[1] is None and (rto["state"] != RecoveryState.CENSORED or rto.get("with_later_faults"))
        for interval, rto in zip(away, measured, strict=True)
    )
    return lower, None if endless or lower > upper else upper


def further_outages(outages: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return those of a run's `outages` that are no fault's downtime, and so need a row of their own."""
    return [outage for outage in outages if not outage.get("is_longest")]


def onset_of_record(outage: Mapping[str, Any]) -> Onset:
    """Tell after what one of a run's `outages` began. Earlier releases listed only those without a fault."""
    return Onset(outage.get("began_after", Onset.NO_FAULT))


def onset_text(onset: Onset, fault: str = "") -> str:
    """Return after what a further outage began, as a table has it. `fault` is needed only if a run has several."""
    if onset is Onset.HEALING:
        return f"after the healing of the {fault}" if fault else "after the healing"
    if onset is Onset.INJECTION:
        return f"after the {fault or 'injection'}"
    return "this machine stalled" if onset is Onset.MACHINE else NO_FAULT_CELL


def time_away(rto: Mapping[str, Any]) -> Interval:
    """Return for how long the service was down after a fault, from the fault table of any release."""
    lower, upper = rto.get("with_later_faults") or rto["rto"]
    if rto.get("state") == RecoveryState.CENSORED and upper is not None and upper < rto.get("gap", 0):
        return lower, None  # the release measured a later, shorter outage
    return lower, upper


def undelivered_text(summary: Summary) -> str:
    """Return a sentence that says how many of the lost messages no consumer ever got; empty if that does not apply."""
    if not summary.lost or summary.lost_undelivered is None:
        return ""
    delivered = summary.lost - summary.lost_undelivered
    if summary.lost == 1:
        return "A consumer had already received it." if delivered else "It never reached a consumer."
    if not delivered:
        return "None of them reached a consumer."
    if not summary.lost_undelivered:
        return "Consumers had already received all of them."
    return (
        f"Consumers had already received {delivered:,} of them; {summary.lost_undelivered:,} never reached a consumer."
    )


def idle_suffix(rto: Mapping[str, Any]) -> str:
    """Return what follows the length of an outage that may have gone on while the load was idle; else nothing."""
    return f" + {rto['idle_s']:.1f} s idle" if rto.get("idle_s") else ""


def outage_text(interval: Interval, digits: int = 2) -> str:
    """Return the length of an outage as text, such as `4.46–4.49 s`, `≤ 0.12 s` or `> 30.00 s`."""
    lower, upper = (None if seconds is None else f"{seconds:.{digits}f}" for seconds in interval)
    if upper is None:
        return f"> {lower} s"
    if not interval[0]:
        return f"≤ {upper} s"
    return f"{upper} s" if lower == upper else f"{lower}–{upper} s"
