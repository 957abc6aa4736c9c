"""Adds to a failed run's verdict the unusual server log lines, when each failure began, and matching known defects."""

import functools
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.declarations.check_names import CheckCode, name_of
from checkers.explanation.crash_reports import crash_findings, crash_report, first_reports
from checkers.explanation.defects.damage_traces import damage_traces, damaged_sends
from checkers.explanation.defects.fork_traces import fork_traces
from checkers.explanation.defects.loss_traces import (
    failed_start_traces,
    index_traces_beside,
    loss_traces,
    refusal_traces,
    silence_traces,
    trace_of_crash,
    trace_of_unindexed_copies,
)
from checkers.explanation.defects.named_harms import other_failures
from checkers.explanation.defects.offset_shifts import with_left_out_records, with_reassigned_offsets
from checkers.explanation.defects.regression_traces import regression_traces
from checkers.explanation.defects.rollback_traces import rollback_traces
from checkers.explanation.defects.service_traces import redelivery_traces, stall_traces
from checkers.explanation.defects.term_traces import lone_acknowledgement_traces, shared_term_traces, term_traces
from checkers.explanation.defects.unexplained_checks import unexplained_checks, unlisted_findings
from checkers.explanation.harm_onsets import Onset, onsets_of
from checkers.explanation.losses.loss_course import course_text
from checkers.explanation.losses.loss_faults import explained_losses
from checkers.explanation.losses.loss_sentences import no_cause_clause
from checkers.explanation.losses.message_causes import causes_of_lost, totals
from checkers.explanation.server_logs import log_reader, moment_of_harm, scene_of, shown_text
from checkers.explanation.tolerated_harms import checks_without_final_read, undecided_demands
from checkers.facts.facts import Facts
from checkers.history.stored_plan import secrets_of_run
from checkers.node_logs.reading import CLIENT_LIBRARIES, LogEntry, log_sources
from checkers.node_logs.traces import DAMAGED, LOST, UNREACHABLE, LossTrace, Matches, Recognized, Recognizer
from checkers.node_logs.unusual import recorded_routine, unusual_lines
from checkers.results.figure_names import KNOWN_DEFECT, UNKNOWN
from checkers.results.reasons import Sentence, SentenceKind, distinct_sentences, texts_of
from checkers.results.summary import Cause, LoggedKind
from checkers.results.verdict import Record, Validity, Verdict, keeping, with_crash
from checkers.text.formatting import between, many

_ABOUT_LOSSES: Final = (SentenceKind.RESULT, SentenceKind.LOSS, SentenceKind.SHARED_CAUSE, SentenceKind.TOPIC_GONE)
MAX_COMPARED_PER_TYPE: Final = 20_000
"""So many findings of one type are compared with the known defects. With more, their check stays unexplained."""

_LogReader = Callable[[str], Sequence[LogEntry]]
_Checks = Mapping[str, Callable[[], Record]]


def with_server_evidence(
    verdict: Verdict,
    facts: Facts,
    folder: Path | None,
    recognize: Recognizer | None,
    repeat_by_code: _Checks | None = None,
) -> Verdict:
    """Return the verdict with the unusual lines of the logs in `folder`, and with the defects that
    `recognize` finds. Its result stays the same, also if this crashes. `repeat_by_code` runs each check again."""
    if verdict.valid is Validity.VALID or (verdict.valid is Validity.UNKNOWN and not verdict.told):
        return verdict
    try:
        return _with_evidence(verdict, facts, folder, recognize, repeat_by_code or {})
    except Exception as error:
        return with_crash(verdict, "the servers' logs could not be evaluated", error)


def _with_evidence(
    verdict: Verdict, facts: Facts, folder: Path | None, recognize: Recognizer | None, repeat_by_code: _Checks
) -> Verdict:
    complete = _with_all_findings(verdict, repeat_by_code)
    if not verdict.told:
        return replace(verdict, other_failures=other_failures(facts, complete, []))
    read_logs = log_reader(facts, folder)
    if verdict.valid is Validity.UNKNOWN:
        return _with_lasting_outages(verdict, facts, folder, recognize, read_logs)
    of_crashes = _crash_traces(facts, verdict, folder, read_logs)
    traces = [*loss_traces(facts, verdict, read_logs), *of_crashes]
    if all(trace.outcome != UNREACHABLE and not trace.is_topic_gone for trace in traces):
        traces += refusal_traces(facts, read_logs)
    traces += stall_traces(facts, verdict, read_logs)
    traces += redelivery_traces(facts, verdict, read_logs)
    traces += fork_traces(facts, read_logs)
    traces += term_traces(facts, read_logs)
    traces += shared_term_traces(facts, verdict, read_logs)
    traces += regression_traces(facts, verdict, read_logs)
    traces += rollback_traces(facts, verdict, read_logs)
    traces += lone_acknowledgement_traces(facts, complete, read_logs)
    without_logs = (*damage_traces(facts), *failed_start_traces(facts, verdict, of_crashes))
    matches = [(trace, recognize(trace) if recognize else ()) for trace in (*traces, *without_logs)]
    if recognize:
        matches += [(trace, recognize(trace)) for trace in _traces_beside_shifts(matches)]
        # A wrong index that matches no defect may still follow from a loss.
        beside = index_traces_beside(facts, verdict, traces, read_logs)
        matches += [(trace, found) for trace in beside if (found := recognize(trace))]
        matches = list(with_left_out_records(facts, with_reassigned_offsets(facts, matches)))
    if recognize and any(matched for _, matched in matches):
        traced = {(trace.cause, trace.group, trace.regression) for trace in traces}
        regressions = regression_traces(facts, complete, read_logs)
        untraced = (one for one in regressions if (one.cause, one.group, one.regression) not in traced)
        matches += [(one, recognize(one)) for one in untraced]
    defects = [defect for _, matched in matches for defect in matched]
    onsets = onsets_of(facts, verdict, traces)
    logged, logs_at_s = _quotations(facts, folder, read_logs, traces, onsets, defects)
    settled_courses = _settled_courses(facts, matches)
    causes = _with_defects_as_causes(verdict.causes, facts, matches)
    undecided = undecided_demands(facts.history, verdict)
    undecided += tuple(name for name in checks_without_final_read(facts, verdict, matches) if name not in undecided)
    unexplained = unexplained_checks(facts, complete, matches) + undecided if defects else ()
    left_by_name = other_failures(facts, complete, matches)
    sentences = verdict.sentences
    if result := _hidden_messages_text(facts, matches):
        sentences = tuple(Sentence(one.kind, result) if one.kind is SentenceKind.RESULT else one for one in sentences)
    for times in _settled_doubts(matches):
        sentences = tuple(_reworded(one, f"sent {times}{no_cause_clause(facts)}", f"sent {times}") for one in sentences)
    for course in settled_courses:  # among several losses, it ends the sentence of its own
        sentences = tuple(_reworded(one, f" {course}", "") for one in sentences if one.text != course)
    named = [Sentence(SentenceKind.KNOWN_DEFECT, text) for text in _naming_texts(matches)]
    named += _damage_sentences(facts, matches)
    place = _end_of_loss_story(sentences)
    open_onsets = [onset for onset in onsets if not defects or name_of(onset.check) in unexplained]
    verdict = _with_sentences(verdict, (*sentences[:place], *named, *sentences[place:], *_onset_sentences(open_onsets)))
    return replace(
        verdict,
        logged=logged,
        logs_at_s=logs_at_s,
        known_losses=tuple(dict.fromkeys(defect.id for defect in defects)),
        unexplained_checks=unexplained,
        other_failures=left_by_name,
        causes=causes,
        crashes=first_reports(trace.crash for trace in of_crashes if trace.crash is not None),
    )


def _with_lasting_outages(
    verdict: Verdict, facts: Facts, folder: Path | None, recognize: Recognizer | None, read_logs: _LogReader
) -> Verdict:
    """Return an unknown verdict with the evidence about groups that no longer served. No check has proven that outage,
    so only refusals together with log lines can show a defect."""
    refusals = refusal_traces(facts, read_logs)
    if not (traces := refusals or silence_traces(facts, read_logs)):
        return verdict
    matches = [(trace, [one for one in recognize(trace) if one.lines] if recognize else []) for trace in refusals]
    defects = [defect for _, matched in matches for defect in matched]
    onsets = onsets_of(facts, verdict, traces)
    named = [Sentence(SentenceKind.KNOWN_DEFECT, text) for text in _naming_texts(matches)]
    logged, logs_at_s = _quotations(facts, folder, read_logs, traces, onsets, defects)
    return replace(
        _with_sentences(verdict, (*verdict.sentences, *(named or _onset_sentences(onsets)))),
        logged=logged,
        logs_at_s=logs_at_s,
        known_losses=tuple(dict.fromkeys(defect.id for defect in defects)),
    )


def _onset_sentences(onsets: Sequence[Onset]) -> list[Sentence]:
    """The counter-example of operations already has their times, nodes and faults."""
    untold = (onset for onset in onsets if onset.check != CheckCode.OPERATIONS_LINEARIZABLE)
    return [Sentence(SentenceKind.ONSET, onset.render()) for onset in untold]


def _with_all_findings(verdict: Verdict, repeat_by_code: _Checks) -> Verdict:
    """Return the verdict with the violations that its checks have only counted, since each needs an explanation."""
    records = []
    for record in verdict.records:
        repeated = record
        if unlisted_findings(record) and record.checker in repeat_by_code:
            with keeping(MAX_COMPARED_PER_TYPE):
                repeated = repeat_by_code[record.checker]()
        records.append(repeated if repeated.valid is record.valid else record)
    return replace(verdict, records=tuple(records))


def _traces_beside_shifts(matches: Matches) -> Iterator[LossTrace]:
    """Yield the traces of wrong indexes that need a cause of their own. A defect that shifts positions explains wrong
    entries for later messages, but not that another replica lacks entries for the lost ones."""
    for trace, defects in matches:
        if any(defect.shifts_positions for defect in defects) and (unindexed := trace_of_unindexed_copies(trace)):
            yield unindexed


def _crash_traces(
    facts: Facts, verdict: Verdict, folder: Path | None, read_logs: Callable[[str], Sequence[LogEntry]]
) -> list[LossTrace]:
    traces = []
    for outcome in crash_findings(facts, verdict):
        log = read_logs(outcome.crash.node)
        shown = functools.partial(shown_text, secrets=secrets_of_run(folder))
        trace = trace_of_crash(facts, outcome, crash_report(outcome, log, shown), log)
        groups = (group for group in facts.history.meta.groups.values() if outcome.crash.node in group.nodes)
        peers = (node for group in groups for node in group.nodes if node != outcome.crash.node)
        traces.append(replace(trace, peer_logs={node: read_logs(node) for node in peers}))
    return traces


def _with_defects_as_causes(causes: tuple[Cause, ...], facts: Facts, matches: Matches) -> tuple[Cause, ...]:
    """Return the causes with `KNOWN_DEFECT` in place of `UNKNOWN` for the lost messages that a defect matches."""
    matched = (trace for trace, found in matches if found and (trace.outcome, trace.cause) == (LOST, UNKNOWN))
    if not (rows := {row for trace in matched for row in trace.rows}):
        return causes
    lost = [replace(one, name=KNOWN_DEFECT) if one.row in rows else one for one in causes_of_lost(facts)]
    return (*totals(facts, lost, LOST), *(cause for cause in causes if cause.outcome != LOST))


def _quotations(
    facts: Facts,
    folder: Path | None,
    read_logs: _LogReader,
    traces: Sequence[LossTrace],
    onsets: Sequence[Onset],
    defects: Sequence[Recognized],
) -> tuple[tuple[LoggedKind, ...], float | None]:
    """Return the unusual lines of all nodes and clients, and the second at which to read their logs, if they have
    lines about then."""
    if folder is None or not (traces or onsets):
        return (), None
    logs = {name: read_logs(name) for name in log_sources(folder)}
    if not any(logs.values()):
        return (), None
    scene = scene_of(facts, traces, onsets, clients={CLIENT_LIBRARIES, *facts.history.meta.clients})
    lines = unusual_lines(logs, scene, [entry for defect in defects for entry in defect.lines], recorded_routine())
    secrets = secrets_of_run(folder)
    shown = tuple(replace(line, text=shown_text(line.text, secrets)) for line in lines)
    moment = moment_of_harm(traces, onsets)
    has_lines = any(entry.is_near(moment) for entries in logs.values() for entry in entries)
    return shown, round(moment / 1e9, 1) if has_lines else None


def _naming_texts(matches: Matches) -> Iterator[str]:
    """Yield the sentences of each defect, and how many messages it explains if those are not all."""
    total = sum(trace.messages for trace, _ in matches)
    for defect in {defect.id: defect for _, matched in matches for defect in matched}.values():
        explained = sum(trace.messages for trace, matched in matches if any(one.id == defect.id for one in matched))
        first, *others = defect.sentences
        yield f"{first} It explains {explained:,} of the {total:,} messages." if 0 < explained < total else first
        yield from others


def _damage_sentences(facts: Facts, matches: Matches) -> Iterator[Sentence]:
    """Yield how many damaged messages the defects explain. If that is all of them, the sentence has that finding."""
    of_damage = [(trace, found) for trace, found in matches if found and trace.outcome == DAMAGED]
    if not of_damage:
        return
    explained = sum(len(trace.rows) for trace, _ in of_damage)
    total = len(damaged_sends(facts))
    _, defects = of_damage[0]
    text = f"{defects[0].id} explains {explained:,} of {many(total, 'message')} with a damaged body."
    yield Sentence(SentenceKind.KNOWN_DEFECT, text, finding=DAMAGED if explained == total else "")


def _hidden_messages_text(facts: Facts, matches: Matches) -> str:
    """Return the result of a run all of whose missing messages a defect has only hidden; empty for any other run."""
    of_messages = [(trace, found) for trace, found in matches if trace.messages]
    if not of_messages or not all(found and not any(one.loses_messages for one in found) for _, found in of_messages):
        return ""
    hidden = sum(trace.messages for trace, _ in of_messages)
    promised = int(facts.is_acknowledged_by_send.sum())
    if hidden != len(facts.lost.never_read_sends) + len(facts.lost.read_then_lost_sends):
        return ""
    return f"{hidden:,} of {promised:,} acknowledged messages cannot be read; a known defect hides them on the disk."


def _settled_doubts(matches: Matches) -> set[str]:
    """Return the times of sending, as sentences give them, of the losses for which the history alone proved no cause,
    but the logs have. Times that a loss without a defect shares are left out."""
    unknown = [(between(trace.first_sent, trace.last_ack), found) for trace, found in matches if trace.cause == UNKNOWN]
    return {times for times, found in unknown if found} - {times for times, found in unknown if not found}


def _settled_courses(facts: Facts, matches: Matches) -> set[str]:
    """Return the sentences about the course of those losses for which a defect now gives the cause."""
    rows = {row for trace, found in matches if found and trace.cause == UNKNOWN for row in trace.rows}
    losses = [loss for loss, story in explained_losses(facts) if story.cause == UNKNOWN] if rows else []
    settled = {course_text(facts, loss) for loss in losses if loss.rows[0] in rows}
    return settled - {course_text(facts, loss) for loss in losses if loss.rows[0] not in rows}


def _reworded(sentence: Sentence, old: str, new: str) -> Sentence:
    text, standalone = (each.replace(old, new) for each in (sentence.text, sentence.standalone))
    return replace(sentence, text=text, standalone=standalone)


def _end_of_loss_story(sentences: Sequence[Sentence]) -> int:
    """Return the place before the first sentence that has a kind, and tells nothing about how messages were lost."""
    others = (place for place, each in enumerate(sentences) if each.kind not in (*_ABOUT_LOSSES, SentenceKind.OTHER))
    return next(others, len(sentences))


def _with_sentences(verdict: Verdict, sentences: Sequence[Sentence]) -> Verdict:
    distinct = distinct_sentences(sentences)
    return replace(verdict, sentences=distinct, told=texts_of(distinct))
