"""Matches the failures of a run against the known bugs of its broker.

A bug is named if the evidence of a loss matches it. One that has only a symptom is offered as a possible cause.
"""

import functools
import math
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.checks.consumers.unhandled_messages import RECEIVED
from checkers.declarations.check_names import CheckCode, name_of
from checkers.explanation.defects.loss_traces import asked_version
from checkers.explanation.losses.loss_consequences import FOLLOWS
from checkers.facts.faults.nemesis_events import recorded_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.run_phases import phases
from checkers.history.columns import History
from checkers.history.meta import Meta
from checkers.node_logs.reading import LogEntry, first_lines, log_files
from checkers.node_logs.traces import DAMAGE_OUTCOMES, DELAYED, LOST, LossTrace, Recognized, Recognizer
from checkers.results.reasons import Sentence, SentenceKind, texts_of
from checkers.results.verdict import Anomaly, Severity, Validity, Verdict
from checkers.text.formatting import listed
from lab.plan.system_names import ENTRIES
from lab.stages.results.outcome import Outcome, decode_outcome
from lab.systems.downloads.downloading import OWN_VERSION
from lab.systems.interface.defect_sentences import category_noun, naming_sentences
from lab.systems.interface.index_gaps import IndexGaps, explain_all_messages
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.reproductions import Harm, Symptom
from lab.systems.registry import delays_after_election, known_losses_of
lazy from lab.stages.results.preconditions import precondition_holds

_VERSION: Final = re.compile(r"\d+(?:\.\d+)+")


def recognizer_for(meta: Meta) -> Recognizer:
    """Return the function that compares a loss with the defects of the system and the version that a history names.

    The version only rules defects out; a defect is named for its evidence alone. That of the user's own build rules
    out none, since a patch may have brought one back. Nothing of the run is executed, and a system is loaded only when
    there is a loss.
    """

    def recognize(trace: LossTrace) -> Sequence[Recognized]:
        if trace.outcome == DELAYED:
            return list(delays_after_election(_system_and_release(meta)[0], trace))
        versions = {fault.version for fault in trace.faults if fault.begin <= max(trace.last_ack, trace.end)}
        losses = _possible_losses(meta, versions)
        possible = (loss for loss in losses if loss.damages or trace.outcome not in DAMAGE_OUTCOMES)
        return list(_matches(possible, trace, meta))

    return recognize


def _matches(losses: Iterable[KnownLoss], trace: LossTrace, meta: Meta) -> Iterator[Recognized]:
    """Yield the defects that explain a whole trace, alone or together, each with the lines that show it."""
    found = [(loss, loss.evidence(trace)) for loss in losses if loss.evidence is not None]
    gaps = [gap for _, evidence in found if isinstance(evidence, IndexGaps) for gap in evidence.gaps]
    for loss, evidence in found:
        if isinstance(evidence, IndexGaps):
            if trace.cause != RECEIVED and explain_all_messages(gaps, trace):  # no index has hidden a received message
                shifts = (gap.shifted_since for gap in evidence.gaps if gap.shifted_since is not None)
                yield replace(
                    _recognized(loss, evidence.gaps[0].lines, meta),
                    shifted_since=min(shifts, default=None),
                    overwritten=[gap.overwritten for gap in evidence.gaps if gap.overwritten],
                    left_out=[place for gap in evidence.gaps for place in gap.left_out],
                    assigned_twice=[place for gap in evidence.gaps for place in gap.assigned_twice],
                )
        elif evidence is not None:
            yield _recognized(loss, evidence, meta)


def _recognized(loss: KnownLoss, lines: Sequence[LogEntry], meta: Meta) -> Recognized:
    name, version = _system_and_release(meta)
    of_mode = (one for one in known_losses_of(name) if one.fits_mode(meta.mode))
    others = [one for one in of_mode if meta.claims.replicas >= one.least_replicas]
    sentences = naming_sentences(loss, version, others)
    return Recognized(loss.id, sentences, lines, loss.loses_messages, loss.shifts_positions, loss.removes_topic)


def _system_and_release(meta: Meta) -> tuple[str, str]:
    """The release is empty for the user's own build."""
    name, _, build = meta.system.lower().partition(" ")
    found = _VERSION.search(build)
    return name, found[0] if found and not OWN_VERSION.search(build) else ""


def _possible_losses(meta: Meta, later_versions: Iterable[str]) -> list[KnownLoss]:
    """Return the entries that fit the mode of a run, and a release of its servers or its client library.

    `later_versions` are those of upgrades and downgrades.
    """
    name, version = _system_and_release(meta)
    losses = () if meta.flaws else known_losses_of(name)
    of_servers = [version, *filter(_VERSION.fullmatch, later_versions)]

    def fits_release(loss: KnownLoss) -> bool:
        of_library = rf"{re.escape(loss.library)} ({_VERSION.pattern})"
        releases = re.findall(of_library, meta.client) if loss.library else of_servers
        return any(release in loss.affects for release in releases)

    return [loss for loss in losses if fits_release(loss) and loss.fits_mode(meta.mode)]


def with_candidates(verdict: Verdict, history: History, folder: Path) -> Verdict:
    """Return the verdict with a sentence about its `candidates`. `--accept` does not count them."""
    if not verdict.told or not (losses := candidates(verdict, history, folder)):
        return verdict
    ids = listed(list(dict.fromkeys(loss.same_as or loss.id for loss in losses)))
    text = f"Not proven, but known for this release and symptom: {ids} (lab docs defects)."
    sentences = (*verdict.sentences, Sentence(SentenceKind.CANDIDATES, text))
    return replace(verdict, sentences=sentences, told=texts_of(sentences))


def candidates(verdict: Verdict, history: History, folder: Path) -> list[KnownLoss]:
    """Return the defects without `evidence` whose precondition, harm and symptom a run has, unless a named defect or a
    setting explains these."""
    meta = history.meta
    versions = {asked_version(fault.asked) for fault in verdict.fault_rows}
    losses = [
        loss for loss in _possible_losses(meta, versions) if loss.evidence is None and not _has_remedy(loss, meta)
    ]
    if not any(loss.symptom for loss in losses):
        return []
    outcome = replace(decode_outcome(verdict.encode()), folder=str(folder))
    open_checks = set(outcome.failures_beside(outcome.known_losses))
    faults = recorded_faults(history, phases(history))
    are_settings_blamed = bool(outcome.causes) and all(cause.settings for cause in outcome.causes)

    def is_open(symptom: Symptom) -> bool:
        if not symptom.fails_check:
            return not outcome.known_losses and not (symptom.figure and outcome.causes)  # a delay explains no loss
        is_specific = bool(symptom.cause or symptom.logged)
        has_own_sentence = any(sentence.check == name_of(symptom.check) for sentence in verdict.sentences)
        return name_of(symptom.check) in open_checks and (is_specific or has_own_sentence or not are_settings_blamed)

    def is_shown(symptom: Symptom) -> bool:
        if not symptom.fault:
            return has_symptom(outcome, symptom)
        figures = (symptom.figure.replace(f" {symptom.fault} ", f" {fault.id} ") for fault in verdict.fault_rows)
        return any(has_symptom(outcome, replace(symptom, figure=figure)) for figure in figures)

    return [
        loss
        for loss in losses
        if loss.same_as not in outcome.known_losses and meta.claims.replicas >= loss.least_replicas
        if loss.needs is not None and precondition_holds(loss.needs, faults, meta, folder)
        if has_harm_of(verdict, loss, faults)
        if loss.symptom is not None and is_open(loss.symptom) and is_shown(loss.symptom)
    ]


def _has_remedy(loss: KnownLoss, meta: Meta) -> bool:
    """Tell whether a run began with all settings of a remedy that needs nothing else."""
    given = {(setting.name, setting.value) for setting in meta.started.settings}
    plain = (one for one in loss.remedies if one.settings and not (one.version or one.client or one.topology))
    return any(given.issuperset(remedy.settings.items()) for remedy in plain)


def category_noun_of(ids: Sequence[str]) -> str:
    """Return what results call the entries that a verdict has named, such as "defect" or "pitfalls"."""
    return category_noun([loss for system in ENTRIES for loss in known_losses_of(system) if loss.id in ids])


# --- Tells which shapes of harm a run has, so that a known defect is offered only beside one of its own.

_HARM_OF_CHECK: Final[dict[str, Harm]] = {
    CheckCode.REPLICAS_AGREE: Harm.DIVERGENCE,
    CheckCode.ROUTES_LEAD_TO_LEADERS: Harm.WRONG_ROUTE,
}
_HARM_OF_FINDING: Final = {
    "redelivered-exceeded": Harm.REPETITION,
    "processed-twice": Harm.REPETITION,
    "vanished-topic": Harm.LOSS_OF_ALL,
    "failed-start": Harm.FAILED_START,
    "two-leaders-one-term": Harm.TWO_LEADERS,
}
_OUTAGES: Final = (Harm.SEND_OUTAGE, Harm.CONSUMER_OUTAGE)


def has_harm_of(verdict: Verdict, defect: KnownLoss, faults: Sequence[RecordedFault]) -> bool:
    """Return whether a run with these faults has a harm of the shape that a defect declares. A run that has lost
    messages has none of a defect that loses nothing, since its other findings may follow from the loss."""
    if verdict.summary.lost and not defect.loses_messages:
        return False
    if defect.harm in _OUTAGES and defect.symptom is not None and defect.symptom.figure:
        return True  # that figure is the outage, whether or not the plan has a bound for it
    if defect.harm is Harm.LOSS:
        return _has_loss_by(verdict, defect.needs.effects if defect.needs else (), faults)
    return defect.harm in set(_harms(verdict))


def _has_loss_by(verdict: Verdict, effects: Sequence[str], faults: Sequence[RecordedFault]) -> bool:
    """Return whether some messages are lost, other than by faults that all lack these effects."""
    fitting = {fault.id for fault in faults if not effects or fault.effects.intersection(effects)}
    losses = (cause for cause in verdict.causes if cause.outcome == LOST)
    return any(not cause.faults or fitting.intersection(cause.faults) for cause in losses)


def _harms(verdict: Verdict) -> Iterator[Harm | None]:
    summary = verdict.summary
    is_emptied = any(cause.name == "came-back-empty" for cause in verdict.causes)
    if is_emptied or summary.sentences_of(SentenceKind.TOPIC_GONE):
        yield Harm.LOSS_OF_ALL
    apart_from_losses = {(sentence.check, sentence.finding) for sentence in summary.sentences_of(SentenceKind.CHECK)}
    if (name_of(CheckCode.READ_AS_WRITTEN), "inconsistent-offsets") in apart_from_losses:
        yield Harm.DIVERGENCE
    for record in verdict.records:
        yield from (_harm_of(record.checker, anomaly) for anomaly in record.anomalies)


def _harm_of(check: str, anomaly: Anomaly) -> Harm | None:
    """Return the shape of a finding, if it has one. An outage has happened even if it is undecided who is to blame."""
    if anomaly.interruption is not None:
        return Harm.CONSUMER_OUTAGE if anomaly.interruption.is_of_consumers else Harm.SEND_OUTAGE
    if anomaly.severity is not Severity.VIOLATION or anomaly.type in FOLLOWS.get(check, ()):
        return None
    if anomaly.type == "never-recovered":
        return Harm.SEND_OUTAGE
    return _HARM_OF_FINDING.get(anomaly.type) or _HARM_OF_CHECK.get(check)


# --- Tells whether a run has the symptom of a known defect.


def has_symptom(outcome: Outcome, symptom: Symptom) -> bool:
    """Return whether a run has every part that a defect's symptom specifies: the invalid check, the figure above its
    limit, the cause, the finding after a crash, and the log line."""
    if symptom.fails_check and outcome.check(symptom.check).word != Validity.INVALID.word:
        return False
    if symptom.figure and bounds_of_figure(outcome, symptom)[0] <= symptom.above:
        return False
    if symptom.cause and symptom.cause not in {cause.name for cause in outcome.causes}:
        return False
    if symptom.after_crash and symptom.after_crash not in {crash.finding for crash in outcome.crashes}:
        return False
    return not symptom.logged or is_logged(outcome.folder, symptom.logged) is True


def bounds_of_figure(outcome: Outcome, symptom: Symptom) -> tuple[float, float]:
    """Return the lower and the upper bound of the symptom's figure. One that the run lacks may have any size."""
    figure = outcome.check(symptom.check).figure(symptom.figure)
    lower, upper = figure if isinstance(figure, list | tuple) else (figure, figure)
    return lower or 0.0, math.inf if upper is None else upper


@functools.cache
def is_logged(folder: str | None, pattern: str) -> bool | None:
    """Return whether a node of the run in a folder has logged such a line; None if its logs are gone."""
    if folder is None or not (logs := [*log_files(Path(folder, "nodes"))]):
        return None
    search = re.compile(pattern).search
    return any(search(line) for log in logs for line in first_lines(log, Path(folder)))
