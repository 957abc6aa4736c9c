"""Combines the results of a run's checks into its verdict: the outcome, its reasons, and the table of faults."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.checks.consumers.unhandled_messages import NEVER_HANDLED
from checkers.checks.soundness.faults_proven import recorded_gaps
from checkers.checks.soundness.history_sound import is_broken
from checkers.declarations.check_names import NAMES, CheckCode, code_of, name_of
from checkers.declarations.words import Words
from checkers.explanation.explain_verdict import Explanation, explain
from checkers.explanation.fault_courses import with_courses
from checkers.explanation.log_linearizability import linearizability_of
from checkers.explanation.promise import promise_text, weakest_promise_text
from checkers.explanation.service_explanations import service_remarks
from checkers.explanation.warnings.run_warnings import remarks_of
from checkers.explanation.warnings.vendor_servers import vendor_differences
from checkers.facts.facts import Facts, differences_of
from checkers.facts.fault_sends import fault_sends
from checkers.facts.faults.fault_risks import fault_risks
from checkers.facts.faults.nemesis_events import phases
from checkers.facts.faults.user_faults import user_fault_failures
from checkers.facts.leaders.leaderships import failovers_s, faults_of_leaders
from checkers.facts.queues.backlogs import backlogs
from checkers.facts.queues.follower_reads import follower_reads
from checkers.history.columns import History
from checkers.history.meta import ODD_SETTING, Bounds, Meta
from checkers.node_logs.traces import Recognizer
from checkers.programs.result import parse_programs_result
from checkers.results.fault_row import UNKNOWN_OUTCOME, FaultRow, Period
from checkers.results.linearizability_result import Linearizability
from checkers.results.reasons import Sentence, SentenceKind, check_sentence, distinct_sentences
from checkers.results.risk import RiskGap
from checkers.results.verdict import (
    ALLOWED,
    CRASHED_EXPLANATION,
    MEASURED,
    Record,
    Validity,
    Verdict,
    names_of_undecided,
    worst,
)
from checkers.text.formatting import crash_text

INTERRUPTED: Final = "the run was interrupted; what there was until then is judged"
"""The reason that is added to the verdict if the run was interrupted."""

_WITHOUT_MESSAGES: Final = frozenset(
    {
        CheckCode.HISTORY_SOUND,
        CheckCode.FAULTS_PROVEN,
        CheckCode.OPERATIONS_LINEARIZABLE,
        CheckCode.INVARIANTS_HOLD,
        CheckCode.ONE_LEADER_PER_TERM,
        CheckCode.RECOVERY_TIME,
        CheckCode.PROGRESS_WITH_QUORUM,
        CheckCode.LATENCY,
        CheckCode.ROUTES_LEAD_TO_LEADERS,
        CheckCode.PROCESSES_HEALTHY,
        CheckCode.MONITORING_NOTICES,
        CheckCode.NODES_STAY_STEADY,
        CheckCode.PROGRAMS_GO_ON,
    }
)
"""The checks that can judge a workload without messages."""

_MEASUREMENTS: Final = (
    CheckCode.RECOVERY_TIME,
    CheckCode.LOSS_PER_FAULT,
    CheckCode.LATENCY,
    CheckCode.MONITORING_NOTICES,
)
"""The checks that cannot fail without a bound."""

_ROLLBACKS: Final = ("unacked-dirty-read", "unacked-vanished-read", "inconsistent-offsets")
"""The findings that deny the title of their check even as notes."""


def not_applicable(history: History) -> dict[str, str]:
    """Return the checks that do not apply to a run, by their codes, each with the reason."""
    return {code_of(word): reason for word, reason in history.meta.not_applicable.items()}


def message_checks(history: History) -> set[str]:
    """Return the codes of the checks that do not apply to a run because its workload has no messages."""
    return set() if history.meta.traits.sends_messages else NAMES.keys() - _WITHOUT_MESSAGES


def odd_settings(history: History) -> list[str]:
    """Return a sentence for each setting that a node did not confirm before the load."""
    logged = (event.value for event in history.lab("log-pattern") if isinstance(event.value, dict))
    return [str(value.get("line")) for value in logged if value.get("pattern") == ODD_SETTING]


def verdict_of(
    facts: Facts,
    records: Sequence[Record],
    required: tuple[str, ...],
    folder: Path | None,
    recognize: Recognizer | None = None,
) -> Verdict:
    """Return the verdict of a run. It is the worst result of its checks, but not valid if one of the `required` checks
    did not run, or the cluster was not the user's or needed a restart, and unknown if the history is broken. If a node
    contradicts the settings from which the claims follow, only a loss decides, since no claim excuses one. `folder` is
    that of the run; the advice may name its plan. `recognize` is as for `judge`."""
    history = facts.history
    ran = {record.checker for record in records}
    programs = parse_programs_result(_details_of(records, CheckCode.PROGRAMS_GO_ON))
    missing = [name for name in required if name not in ran]
    valid = worst(record.valid for record in records)
    if missing or differences_of(history) or facts.restart is not None:
        valid = max(valid, Validity.UNKNOWN)
    is_history_broken = is_broken(history)
    is_unreliable = is_history_broken or bool(programs.shared_topic or odd_settings(history))
    if valid is Validity.INVALID and user_fault_failures(facts.faults) and not _has_loss(facts, records):
        is_unreliable = True  # the user's code may have left a node broken
    if is_history_broken or programs.shared_topic or (is_unreliable and not _has_loss(facts, records)):
        valid = Validity.UNKNOWN
    reasons = [(record, reason) for record in records for reason in record.typed_reasons]
    why = _why(facts, records, missing, is_history_broken, valid)
    if programs.shared_topic:  # whatever the other checks have found may be due to that
        why = distinct_sentences([programs.shared_topic])
    plain = Explanation(why, undecided_checks=names_of_undecided(reasons))
    crashes = _Crashes(records)
    explanation = plain
    if not is_unreliable:
        explanation = crashes.guarded(
            "the run could not be explained", plain, _explained, facts, records, valid, missing, folder
        )
    rows = fault_table(facts, records)
    rows = crashes.guarded(
        "the course of the faults could not be evaluated", rows, with_courses, facts, rows, folder, recognize
    )
    promise = crashes.guarded("the promise could not be described", "", weakest_promise_text, facts)
    of_vendor = crashes.guarded("the vendor's servers could not be compared", None, vendor_differences, facts, folder)
    explanation = replace(explanation, sentences=distinct_sentences((*explanation.sentences, *crashes.sentences)))
    verdict = Verdict(
        valid=valid,
        why=plain.why,
        records=tuple(replace(record, remark=_remark(record, history.meta.bounds)) for record in records),
        promise=promise,
        faults=tuple(row.to_json() for row in rows),
        seed=history.meta.seed,
        run=history.meta.run,
        headline=_headline(records, valid) + (" (simulated)" if history.meta.simulated else ""),
        required=required,
        not_applicable={
            code: why
            for code, why in not_applicable(history).items()
            if (code != CheckCode.PROGRESS_WITH_QUORUM or code not in ran) and code not in message_checks(history)
        },
        **_about_system(history.meta),
        told=() if is_unreliable else explanation.why,
        sentences=explanation.sentences,
        undecided_checks=explanation.undecided_checks,
        interrupted=facts.span.interrupted,
        advice=explanation.advice,
        edits=explanation.edits,
        causes=explanation.causes,
        ways=explanation.ways,
        needed_releases=explanation.needed_releases,
        vendor_differences=of_vendor,
        linearizable=_linearizability(facts, records),
    )
    return replace(verdict, remarks=remarks_of(facts, verdict))


def _linearizability(facts: Facts, records: Sequence[Record]) -> Linearizability | None:
    """Return whether the logs were linearizable. A crash leaves that unknown, and the verdict as it is."""
    try:
        return linearizability_of(facts, records)
    except Exception as error:
        return Linearizability(reason=f"its evaluation crashed: {crash_text(error)}")


def _remark(record: Record, bounds: Bounds) -> str:
    """Return the word for a valid check that is no pass (see `Record.remark`); empty for all others."""
    if not record.valid or record.judged_nothing:
        return ""
    if record.checker in _MEASUREMENTS:
        return "" if any(bound.check == record.checker for bound in bounds.in_force()) else MEASURED
    return ALLOWED if any(anomaly.type in _ROLLBACKS for anomaly in record.anomalies) else ""


def _has_loss(facts: Facts, records: Sequence[Record]) -> bool:
    """Tell whether a check has failed because acknowledged messages are gone or were never handled, or because
    operations are not linearizable."""
    failed = [record for record in records if record.valid is Validity.INVALID]
    if any(record.checker == CheckCode.OPERATIONS_LINEARIZABLE for record in failed):
        return True
    are_gone = len(facts.lost.never_read_sends) + len(facts.lost.read_then_lost_sends) > 0
    return any(are_gone or record.counts.get(NEVER_HANDLED) for record in failed)


def unreadable_verdict(history: History, required: tuple[str, ...], error: Exception) -> Verdict:
    """Return the unknown verdict for a history on which `gather` crashed, which is a defect of brokerlab."""
    crash = Sentence(SentenceKind.CRASH, f"the history could not be evaluated: {crash_text(error)}")
    return Verdict(
        valid=Validity.UNKNOWN,
        why=(crash.text,),
        sentences=(crash,),
        interrupted=phases(history).interrupted,
        records=(),
        promise=promise_text(history),
        faults=(),
        seed=history.meta.seed,
        run=history.meta.run,
        headline=Validity.UNKNOWN.word,
        required=required,
        not_applicable=not_applicable(history),
        **_about_system(history.meta),
    )


def _record_of(records: Sequence[Record], code: str) -> Record | None:
    """Return the record of the check with this code, or None if it did not run."""
    return next((record for record in records if record.checker == code), None)


class _Crashes:
    """Runs the steps that explain a verdict, and collects a sentence for each one that crashes."""

    def __init__(self, records: Sequence[Record]) -> None:
        """Begin with the explanations of findings that have crashed."""
        errors = filter(None, (record.details.get(CRASHED_EXPLANATION) for record in records))
        self.sentences = [Sentence(SentenceKind.CRASH, f"the run could not be explained: {error}") for error in errors]

    def guarded[T, **P](self, failure: str, fallback: T, step: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Return the result of a step. If it crashes, note a sentence that begins with `failure`, and return
        `fallback`."""
        try:
            return step(*args, **kwargs)
        except Exception as error:
            self.sentences.append(Sentence(SentenceKind.CRASH, f"{failure}: {crash_text(error)}"))
            return fallback


def _explained(
    facts: Facts, records: Sequence[Record], valid: Validity, missing: Sequence[str], folder: Path | None
) -> Explanation:
    """Explain the verdict of a run whose history is sound."""
    explanation = explain(facts, records, valid, missing, folder=folder)
    sentences = distinct_sentences((*explanation.sentences, *service_remarks(facts, records)))
    return replace(explanation, sentences=sentences)


def _headline(records: Sequence[Record], valid: Validity) -> str:
    """Return the headline of the verdict: its result, and in which mode log-follows-time judged the order."""
    order = _record_of(records, CheckCode.LOG_FOLLOWS_TIME)
    mode = f" — order: {order.mode}" if order is not None and order.mode else ""
    return f"{valid.word}{mode}"


def _why(
    facts: Facts, records: Sequence[Record], missing: Sequence[str], broken: bool, valid: Validity
) -> tuple[Sentence, ...]:
    """Return the reasons for a verdict, each once. What explains most comes first."""
    interrupted = (INTERRUPTED,) if facts.span.interrupted else ()
    reasons: list[Sentence | str] = list(interrupted if valid is not Validity.INVALID else ())
    if broken:
        soundness = _record_of(records, CheckCode.HISTORY_SOUND)
        detail = f": {soundness.reasons[0]}" if soundness is not None and soundness.reasons else ""
        reasons.append(f"the history is broken, so nothing it shows can be relied on{detail}")
    reasons.extend(user_fault_failures(facts.faults) if valid is Validity.UNKNOWN else ())
    odd = [Sentence(SentenceKind.ODD_SETTING, text) for text in odd_settings(facts.history)]
    survival = _survival(_record_of(records, CheckCode.ACKNOWLEDGED_SURVIVE), valid, facts.history.meta.observed_words)
    reasons.extend([*survival, *odd] if valid is Validity.INVALID else [*odd, *survival])
    reasons.extend(differences_of(facts.history))
    for level in (Validity.INVALID, Validity.UNKNOWN):
        for record in records:
            if record.valid is level:
                reasons.extend(check_sentence(record.name, reason) for reason in record.typed_reasons)
    reasons.extend(f"{name_of(name)} is required and did not run" for name in missing)
    reasons.extend(interrupted)
    return distinct_sentences(reasons)


def _survival(survival: Record | None, valid: Validity, words: Words) -> list[str]:
    """Return the first reasons: how many acknowledged messages survived, and how many with a weaker status."""
    if survival is None:
        return []
    counts = survival.counts
    promised = counts.get("SEND_OK", 0)
    weak = counts.get("weaker status", 0)
    lost = counts.get("lost", 0) + counts.get("vanished", 0)
    removed = counts.get("removed by a limit", 0) + counts.get("removed by a command", 0)
    weak_lost = counts.get("lost-weak (note)", 0)
    messages = f"messages {words.acknowledged}" if words.acknowledgement else "acknowledged messages"
    lines: list[str] = []
    if lost:
        lines.append(f"{lost} of {promised} {messages} are gone")
    elif valid is Validity.VALID and removed:
        lines.append(f"{removed} of {promised} {messages} were removed as allowed, and every required check passed")
    elif valid is Validity.VALID:
        lines.append(f"all {promised} {messages} were there at the end, in order, and every required check passed")
    if weak:
        weak_fate = f"{weak_lost} of them are gone" if weak_lost else "none of them is proven gone"
        lines.append(f"{weak} messages were answered with a weaker status, which promises nothing; {weak_fate}")
    return lines


def _details_of(records: Sequence[Record], code: str) -> Mapping[str, Any]:
    """Return the details of the check with this code, which are empty if it did not run."""
    record = _record_of(records, code)
    return {} if record is None else record.details


def fault_table(facts: Facts, records: Sequence[Record]) -> list[FaultRow]:
    """Return a row for each fault: what was done, its proofs, its RTO and its RPO."""
    recovery = _details_of(records, CheckCode.RECOVERY_TIME)
    service = recovery.get("service", {})
    consumers = {row["fault"]: row for row in recovery.get("recoveries", ()) if row["scope"] == "delivery"}
    losses = {row["fault"]: row for row in _details_of(records, CheckCode.LOSS_PER_FAULT).get("losses", ())}
    notices = {row["fault"]: row for row in _details_of(records, CheckCode.MONITORING_NOTICES).get("notices", ())}
    meta = facts.history.meta
    waiting = backlogs(facts) if meta.claims.consuming_removes and meta.traits.sends_messages else {}
    met = fault_sends(facts)
    gaps = _risk_gaps(facts, records)
    failovers = failovers_s(facts)
    of_leaders = faults_of_leaders(facts)
    from_followers = follower_reads(facts)
    return [
        FaultRow(
            id=fault.id,
            kind=fault.kind,
            title=fault.title,
            asked=fault.asked,
            targets=fault.targets,
            done=fault.done,
            injection=Period(fault.inject_begin / 1e9, fault.inject_end / 1e9),
            healing=Period(fault.heal_begin / 1e9, fault.heal_end / 1e9),
            is_healed=fault.heal_seen,
            is_permanent=fault.permanent,
            injection_proof=fault.injected,
            healing_proof=fault.healed,
            rto=service.get(fault.id),
            consumer_rto=consumers.get(fault.id),
            rpo=losses.get(fault.id),
            evidence=dict(fault.evidence),
            sends=msgspec.to_builtins(met[fault.id]),
            noticed=notices.get(fault.id),
            backlog=waiting.get(fault.id),
            failover_s=failovers.get(fault.id),
            hit_leader=fault.id in of_leaders,
            follower_reads=from_followers.get(fault.id),
            no_risk=gaps.get(fault.id),
            outcome=UNKNOWN_OUTCOME if fault.has_unknown_outcome else None,
        )
        for fault in facts.faults
    ]


def _risk_gaps(facts: Facts, records: Sequence[Record]) -> dict[str, RiskGap]:
    """Return, by the id of each fault that put no message at risk, the reason for that."""
    if not facts.history.meta.traits.sends_messages:
        return recorded_gaps(records)
    gaps = {fault: risk.gap for fault, risk in fault_risks(facts).items() if risk.gap}
    if not facts.history.meta.traits.from_programs:
        return gaps
    for flow in parse_programs_result(_details_of(records, CheckCode.PROGRAMS_GO_ON)).flows:
        gaps |= {fault: gap for fault, gap in flow.gaps.items() if gap}
    return gaps


def _about_system(meta: Meta) -> dict[str, Any]:
    """Return the members of a verdict that describe the system."""
    about = {"simulated": meta.simulated, "system": meta.system, "words": meta.observed_words, "subject": meta.subject}
    departures = () if meta.traits.from_programs else meta.client_departures  # a user's programs have their own clients
    return about | {"claimed_by": meta.claims.by, "client_departures": departures}
