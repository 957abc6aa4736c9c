"""What the lab says about a run of the model, as plain values."""

import shlex
from dataclasses import dataclass, replace
from itertools import pairwise
from unittest import mock

from checkers.declarations.check_names import CheckCode
from checkers.explanation.harm_onsets import onsets_of
from checkers.explanation.losses.loss_faults import explained_losses
from checkers.explanation.losses.message_causes import causes_of_lost
from checkers.facts.causes.successor_lags import observed_lag
from checkers.facts.facts import gather
from checkers.facts.leaders.takeovers import takeovers
from checkers.history.builder import load_history
from checkers.results.reasons import ReasonKind, SentenceKind, texts_of
from checkers.results.summary import ExitCode, Summary
from checkers.results.verdict import Severity, Validity
from lab.batch.attempts import plan_digest
from lab.batch.real_search.examined_run import ExaminedRun, examine
from lab.batch.real_search.findings import group_of
from lab.batch.real_search.result import Subject, result_of
from lab.batch.real_search.search_runs import SearchRun
from lab.recording.merge import merge_journals
from lab.stages.results.judged_run import judge_run
from lab.stages.results.outcome import read_outcome
from lab.stages.results.trusted_code import code_of_plan
from tests.outage_recount import disagreements

NO_CAUSE = "unknown"
ROUNDING_S = 0.001
DEFECTS_OF_LAB = (ReasonKind.CRASHED, ReasonKind.MISCOUNTED)


@dataclass(frozen=True)
class Finding:
    check: str
    kind: str
    text: str


@dataclass(frozen=True)
class NamedTakeover:
    """A change of the leader between two times, with the values of the messages that the successor lacked."""

    partition: int
    node: str
    term: int
    after_s: float
    at_s: float
    lost: tuple[str, ...]


@dataclass(frozen=True)
class OutageOnset:
    partition: int
    at_s: float
    text: str


@dataclass(frozen=True)
class Answer:
    """`lost` has the cause and the ids of the faults of each lost message, by its value. `faults` are the rows of the
    table of faults. With `is_group_decided` the lab claims to know all messages that were never handled."""

    summary: Summary
    lost: dict[str, tuple[str, tuple[str, ...]]]
    undecided: frozenset[str]
    is_group_decided: bool
    violations: tuple[Finding, ...]
    faults: tuple[dict, ...]
    crashes: tuple[str, ...]
    is_excused_by_search: bool  # it is invalid, and a search passes if it does not fail again
    takeovers: tuple[NamedTakeover, ...] = ()
    onsets: tuple[OutageOnset, ...] = ()
    recount: tuple[str, ...] = ()  # how a second count of the outages disagrees

    @property
    def advised_settings(self):
        """The broker's settings in the advised command. Its keys of the plan, such as `load.handling`, keep no
        message."""
        words = shlex.split(self.summary.advice[0]) if self.summary.advice else []
        assignments = (setting.split("=") for option, setting in pairwise(words) if option == "--set")
        return {key: value for key, value in assignments if "." not in key}

    def fault_ids(self, hits):
        """Return the ids of the lab's faults that the model has felt as these hits."""
        injections = {row["id"]: row["from"] for row in self.faults}
        return {
            fault
            for fault, (begin_s, end_s) in injections.items()
            if any(begin_s - ROUNDING_S <= hit.at_s <= end_s + ROUNDING_S for hit in hits)
        }


def answer_about(run):
    """Judge a run that has ended, and store its verdict."""
    folder = run.folder
    merge_journals(folder, run.recording.sizes)
    history = load_history(folder.history, folder=folder.path)
    facts = gather(history, folder.path)
    with mock.patch("checkers.judging.judgement.gather", return_value=facts):  # they are needed below, too
        verdict = judge_run(folder.path, code_of_plan(run.plan), history=history)
    folder.verdict.write_bytes(verdict.encode())
    delivery = verdict.record("delivery")
    return Answer(
        summary=verdict.summary,
        lost={message.value: (message.name, message.faults) for message in causes_of_lost(facts)},
        undecided=frozenset(history.values[history.sends.value[row]] for row in facts.lost.undecided),
        is_group_decided=all(delivery.coverage.values()) and not any("undecided" in name for name in delivery.counts),
        violations=tuple(
            Finding(record.name, anomaly.type, anomaly.text)
            for record in verdict.records
            for anomaly in record.anomalies
            if anomaly.severity is Severity.VIOLATION
        ),
        faults=tuple(map(dict, verdict.faults)),
        crashes=texts_of(_crashes(verdict)),
        is_excused_by_search=verdict.record("progress-with-quorum").valid is Validity.INVALID
        and _is_excused_by_search(run),
        takeovers=tuple(_takeovers(facts)),
        onsets=tuple(_onsets(facts, verdict)),
        recount=tuple(disagreements(history, verdict.outages, verdict.faults)),
    )


def _takeovers(facts):
    values = facts.history.sends.value
    lags = [(loss, observed_lag(facts, loss)) for loss, _ in explained_losses(facts)]
    for partition, group in enumerate(facts.history.meta.groups):
        for one in takeovers(facts, group):
            rows = (row for loss, lag in lags if lag and lag.takeover is one for row in loss.rows)
            lost = tuple(facts.history.values[values[row]] for row in rows)
            yield NamedTakeover(partition, one.node, one.first.term, one.after / 1e9, one.time / 1e9, lost)


def _onsets(facts, verdict):
    groups = list(facts.history.meta.groups)
    for onset in onsets_of(facts, verdict, []):
        if onset.check in (CheckCode.PROGRESS_WITH_QUORUM, CheckCode.RECOVERY_TIME) and onset.group:
            yield OutageOnset(groups.index(onset.group), onset.time / 1e9, onset.render())


def _crashes(verdict):
    yield from verdict.summary.sentences_of(SentenceKind.CRASH)
    for record in verdict.records:
        yield from (reason for reason in record.typed_reasons if reason.kind in DEFECTS_OF_LAB)


def _is_excused_by_search(run):
    """Tell whether a search exits with 0 if it has drawn this run, and the repetition of the run was valid."""
    folder = run.folder
    outcome = examine(replace(read_outcome(folder.verdict), folder=str(folder.path)))
    common = {"search": "model", "seed": run.cluster.seed, "ended_s": 1.0, "took_s": 1.0}
    drawn = SearchRun(plan=plan_digest(run.plan), is_repetition=False, outcome=outcome, **common)
    group = group_of(drawn, run.plan)
    valid = ExaminedRun(verdict="valid", passed=True)
    repeated = SearchRun(plan=plan_digest(group.plan), is_repetition=True, outcome=valid, **common)
    subject = Subject(system="Model", nodes=1, settings={}, assumptions=(), versions={}, command="", fetch="")
    return result_of(subject, None, [drawn, repeated], [group], folder.path, 1.0, "").exit_code == ExitCode.VALID
