"""Assembles the text that explains a verdict: the result, how messages were lost, what else is wrong, and advice."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
import numpy as np

from checkers.checks.consumers.unsubscribed_messages import MISROUTED
from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy, combined
from checkers.declarations.workload_traits import ModelTraits
from checkers.explanation.command_explanations import excused_text
from checkers.explanation.consumer_explanations import EXPLAINED_FINDINGS, explain_unhandled, redeliveries_text
from checkers.explanation.coverage_sentences import (
    idle_texts,
    late_messages_texts,
    routes_sentence,
    unclaimed_count,
    window_texts,
)
from checkers.explanation.limit_explanations import eviction_text, removal_text
from checkers.explanation.losses.counted_losses import counted_loss, proven_lost_count
from checkers.explanation.losses.loss_consequences import separate_consequences
from checkers.explanation.losses.loss_faults import explained_losses
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.explanation.losses.message_causes import causes_of_lost, totals
from checkers.explanation.remedy_command import command_with
from checkers.explanation.restart_explanations import (
    exemption_texts,
    failure_texts,
    failures_found,
    lost_leader_sentences,
    messages_text,
    operator_restart_text,
    repair_sentences,
    roll_texts,
    vanished_texts,
)
from checkers.explanation.risk_explanations import riskless_fault_sentences
from checkers.explanation.run_changes import changed_command
from checkers.explanation.transaction_explanations import (
    advice_for_transactions,
    are_transactions_broken,
    late_requests_text,
)
from checkers.explanation.upgrade_answers import limit_texts, way_texts, ways_of
from checkers.explanation.warnings.declared_warnings import no_fault_text, nobody_read_text, planted_flaws_text
from checkers.explanation.warnings.machine_warning import machine_sentence
from checkers.explanation.warnings.run_warnings import restart_hazard_sentences
from checkers.facts.causes.loss_evidence import Loss
from checkers.facts.facts import Facts, differences_of
from checkers.facts.fates import Fate
from checkers.facts.faults.crashes import Missing
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.restarts import FAILED_START
from checkers.facts.machine.cpu_waits import processor_wait_text
from checkers.facts.machine.overload import shortfall_of
from checkers.facts.queues.held_messages import stuck_messages
from checkers.facts.run_length import shortage_text
from checkers.history.columns import History
from checkers.history.lab_events import SHORTAGE
from checkers.history.meta import Meta
from checkers.programs.result import ACKNOWLEDGED_KEYS, FAILED_SENDS, LOST_KEYS, parse_programs_result
from checkers.results.call_results import NOT_LINEARIZABLE
from checkers.results.reasons import (
    Reason,
    ReasonKind,
    Sentence,
    SentenceKind,
    check_sentence,
    distinct_sentences,
    texts_of,
)
from checkers.results.summary import Cause, Way
from checkers.results.verdict import Record, Severity, Validity, exemptions_of, is_open, names_of_undecided
from checkers.text.formatting import at, joined, listed, many, sentence
lazy from checkers.explanation.call_explanations import call_remedies, call_sentences, riskless_call_sentences
lazy from checkers.explanation.undecided import deciding_changes, is_covered_by_unknown_reasons, unknown_reasons

LOSSES_EXPLAINED: Final = 3
"""How many losses are explained in sentences; the report shows the others."""

MONITORING: Final = CheckCode.MONITORING_NOTICES
"""The only check that judges the monitoring and not the cluster."""


@dataclass(frozen=True, slots=True)
class Explanation:
    """`sentences` has the result first; `advice` has commands that repeat the run with settings that avoid the
    loss or decide an unknown run, and `edits` what must be changed in the user's files first. `causes` says the same as
    data."""

    sentences: tuple[Sentence, ...] = ()
    advice: tuple[str, ...] = ()
    edits: tuple[str, ...] = ()
    causes: tuple[Cause, ...] = ()
    ways: tuple[Way, ...] = ()
    undecided_checks: tuple[str, ...] = ()
    needed_releases: tuple[str, ...] = ()

    @property
    def why(self) -> tuple[str, ...]:
        """Return the texts of the sentences."""
        return texts_of(self.sentences)


def explain(
    facts: Facts,
    records: Sequence[Record],
    valid: Validity,
    missing: Sequence[str] = (),
    folder: Path | None = None,
) -> Explanation:
    """Explain the verdict `valid` of a run whose history is sound.

    `missing` are the codes of required checks that did not run; `folder` is the run's, whose plan the advice may name.
    """
    if (model := facts.history.meta.traits.model) is not None:
        return _explain_calls(facts, model, records, valid, missing, folder)
    explained = (
        explained_losses(facts) if any(record.checker == CheckCode.ACKNOWLEDGED_SURVIVE for record in records) else []
    )
    other_reasons, folded_sentence = separate_consequences(facts, records)
    unhandled = explain_unhandled(facts, records)
    miscounts = [reason for _, reason in other_reasons if reason.kind is ReasonKind.MISCOUNTED]
    other_reasons = [pair for pair in other_reasons if not _has_own_explanation(*pair)]
    failures = failures_found(facts, records)
    ways = ways_of(facts, records, valid)
    result = [_result_text(facts, records, valid, unhandled.count)]
    about_starts = failure_texts(facts, failures)
    about_starts[2:2] = exemption_texts(facts, records)
    about_vanished = list(vanished_texts(facts, records))
    counted = counted_loss(facts, records, unhandled.count)
    has_missing_messages = bool(counted or unhandled.count or proven_lost_count(facts, records))
    if failures and not has_missing_messages:
        result = about_starts[:2]
        about_starts = [*about_starts[2:], messages_text(facts)]
    elif about_vanished and not has_missing_messages:
        result = about_vanished
        about_vanished = [messages_text(facts)]
    is_broken = are_transactions_broken(facts, records)
    of_transactions = [
        pair
        for pair in other_reasons
        if is_broken and pair[0].checker == CheckCode.TRANSACTIONS_HOLD and not is_open(*pair)
    ]
    undecided_checks = names_of_undecided(other_reasons)
    shortfall = None if _has_stalled_group(records) else shortfall_of(facts)
    loss_sentences = _loss_texts(facts.history.meta, explained)
    overload = Sentence(SentenceKind.OVERLOAD, shortfall.sentences) if shortfall else ""
    other_faults = _replay_sentences(facts.history)
    caveats = facts.history.meta.claims.caveats
    why: list[Sentence | str] = [
        counted or Sentence(SentenceKind.RESULT, result[0]),
        *result[1:],
        "" if loss_sentences else shortage_text(facts.history),
        *(() if loss_sentences else other_faults),
        *(Sentence(SentenceKind.CRASH, f"Please report a defect of brokerlab: {reason.text}.") for reason in miscounts),
        routes_sentence(facts),
        *differences_of(facts.history),
        *(() if valid is Validity.INVALID else riskless_fault_sentences(facts)),
        Sentence(SentenceKind.NO_FAULT, no_fault_text(facts, valid)),
        *way_texts(facts, ways),
        *loss_sentences,
        shortage_text(facts.history),
        *(other_faults if loss_sentences else ()),
        *repair_sentences(facts),
        *unhandled.sentences,
        *restart_hazard_sentences(facts, combined(explanation.change for _, explanation in explained).settings),
        *lost_leader_sentences(facts),
        Sentence(SentenceKind.NOT_RECOVERED, operator_restart_text(facts)),
        _drawback(facts.history.meta, combined(explanation.change for _, explanation in explained)),
        *(check_sentence(record.name, reason) for record, reason in of_transactions),
        late_requests_text(facts, records),
        *about_starts,
        *about_vanished,
        *roll_texts(facts, failures),
        *limit_texts(facts, ways),
        eviction_text(facts),
        _crash_state_text(facts) if valid is Validity.INVALID else "",
        removal_text(facts, [message.row for message in unhandled.messages]),
        excused_text(facts),
        *(exemption.text for exemption in exemptions_of(records) if not exemption.holds),
        *late_messages_texts(facts, records),
        *(Sentence(SentenceKind.IDLE, text) for text in idle_texts(facts, valid)),
        *(Sentence(SentenceKind.CAVEAT, text) for text in caveats),
        planted_flaws_text(facts.history.meta),
        overload,
        machine_sentence(facts),
        Sentence(SentenceKind.CPU_WAIT, _processor_wait_text(records)),
        Sentence(SentenceKind.CONSEQUENCES, folded_sentence),
        *_sentences_of_checks(facts, records, valid, missing, other_reasons),
        *(Sentence(SentenceKind.WINDOW, text) for text in window_texts(facts)),
        Sentence(SentenceKind.REDELIVERIES, redeliveries_text(facts, records)),
        Sentence(SentenceKind.WEAKER_ANSWERS, _weaker_answers_text(facts)),
        nobody_read_text(facts, valid),
    ]
    changes = [explanation.change for _, explanation in explained]
    changes += [Remedy(dict(unhandled.change))] if unhandled.count else []
    changes += [change] if is_broken and (change := advice_for_transactions(facts)) else []
    changes += _remedy_for_promoted_leaders(facts, combined(changes))
    advice, edits = _advice(facts.history.meta, changes, folder)
    causes = totals(facts, causes_of_lost(facts), "lost") if explained else []
    causes += totals(facts, unhandled.messages, "never handled")
    needs = facts.history.meta.claims.needed_releases if advice else {}
    advice = advice or _deciding_command(facts, records, valid, folder)
    releases = tuple(sentence(needs[setting]) for setting in combined(changes).settings if setting in needs)
    return Explanation(distinct_sentences(why), advice, edits, tuple(causes), ways, undecided_checks, releases)


def _explain_calls(
    facts: Facts,
    model: ModelTraits,
    records: Sequence[Record],
    valid: Validity,
    missing: Sequence[str],
    folder: Path | None,
) -> Explanation:
    """Explain the verdict on a workload without messages."""
    reasons = []
    for record in records:
        reasons += [(record, reason) for reason in record.typed_reasons if reason.finding != NOT_LINEARIZABLE]
    shortfall = None if _has_stalled_group(records) else shortfall_of(facts)
    why: list[Sentence | str] = [
        *call_sentences(facts, model, records, valid),
        shortage_text(facts.history),
        *(() if valid is Validity.INVALID else riskless_call_sentences(facts, model, records)),
        *differences_of(facts.history),
        Sentence(SentenceKind.NO_FAULT, no_fault_text(facts, valid)),
        *repair_sentences(facts),
        *lost_leader_sentences(facts),
        Sentence(SentenceKind.NOT_RECOVERED, operator_restart_text(facts)),
        *roll_texts(facts, failures_found(facts, records)),
        *(exemption.text for exemption in exemptions_of(records) if not exemption.holds),
        planted_flaws_text(facts.history.meta),
        Sentence(SentenceKind.OVERLOAD, shortfall.sentences if shortfall else ""),
        machine_sentence(facts),
        Sentence(SentenceKind.CPU_WAIT, _processor_wait_text(records)),
        *_sentences_of_checks(facts, records, valid, missing, reasons),
    ]
    advice, edits = _advice(facts.history.meta, call_remedies(facts, records), folder)
    advice = advice or _deciding_command(facts, records, valid, folder)
    return Explanation(distinct_sentences(why), advice, edits, undecided_checks=names_of_undecided(reasons))


def _has_own_explanation(record: Record, reason: Reason) -> bool:
    """Tell whether the sentences about unhandled messages, failed starts or vanished topics replace a reason."""
    if reason.kind is ReasonKind.MISCOUNTED:
        return True
    is_unhandled = record.checker == "delivery" and reason.finding in EXPLAINED_FINDINGS and not is_open(record, reason)
    return is_unhandled or reason.finding in (FAILED_START, *Missing)


def _sentences_of_checks(
    facts: Facts,
    records: Sequence[Record],
    valid: Validity,
    missing: Sequence[str],
    reasons: Sequence[tuple[Record, Reason]],
) -> Iterator[Sentence | str]:
    """Yield the `reasons` that no other sentence explains. Beside a violation, undecided checks are only named."""
    if valid is Validity.UNKNOWN:
        yield from unknown_reasons(facts, records, missing)
        for record, reason in reasons:
            if not is_covered_by_unknown_reasons(facts, record, reason):
                yield check_sentence(record.name, reason)
        return
    yield from (check_sentence(record.name, reason) for record, reason in reasons if not is_open(record, reason))
    if names := names_of_undecided(reasons):
        yield Sentence(SentenceKind.UNDECIDED_CHECKS, f"{joined(names, len(names))} could not be decided.")


def _processor_wait_text(records: Sequence[Record]) -> str:
    """Return a sentence about the longest time for which a node waited for a CPU during an outage."""
    outages = (
        row
        for record in records
        if record.checker == CheckCode.RECOVERY_TIME
        for row in record.details.get("service", {}).values()
    )
    waits = [row["processor_wait"] for row in outages if "processor_wait" in row]
    return processor_wait_text(max(waits, key=lambda wait: wait["s"])) if waits else ""


def _has_stalled_group(records: Sequence[Record]) -> bool:
    """Tell whether a group stalled without a fault. Then the stall, and not an overload, kept clients from sending."""
    return any(
        anomaly.type == "stall" and anomaly.severity is Severity.VIOLATION
        for record in records if record.checker == CheckCode.PROGRESS_WITH_QUORUM
        for anomaly in record.anomalies
    )  # fmt: skip


def _drawback(meta: Meta, change: Remedy) -> Sentence:
    to_copy = meta.claims.to_copy or Remedy()
    is_advised = to_copy.settings.items() <= change.settings.items()
    return Sentence(SentenceKind.DRAWBACK, to_copy.drawback if is_advised else "")


def _remedy_for_promoted_leaders(facts: Facts, change: Remedy) -> list[Remedy]:
    """Return what the run's promoted leaders need in order to wait for a copy, if `change` makes the first leader wait.

    It is left out if a fault lasts to the end of the load, since such a leader might never get a follower.
    """
    claims = facts.history.meta.claims
    if not claims.to_copy or not claims.to_copy_after_promotion:
        return []
    is_advised = bool(claims.to_copy.settings) and claims.to_copy.settings.items() <= change.settings.items()
    has_promotion = any(fault.has(Effect.PROMOTES) for fault in facts.faults)
    is_healed = all(fault.permanent or fault.heal_begin < facts.span.load_end for fault in facts.faults)
    return [claims.to_copy_after_promotion] if is_advised and has_promotion and is_healed else []


def _advice(meta: Meta, changes: Sequence[Remedy], folder: Path | None) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the command that would have avoided all losses, and the edits of the user's files that it needs; nothing
    if some loss has no known setting."""
    if not changes or not all(changes):
        return (), ()
    edits = meta.claims.edits
    change = combined(changes)
    by_option = {key: value for key, value in change.items() if key not in edits}
    needed_edits = dict.fromkeys(edits[key] for key in change if key in edits)
    command = command_with(meta, Remedy.from_table(by_option), folder)
    return () if command is None else (command,), tuple(needed_edits)


def _deciding_command(facts: Facts, records: Sequence[Record], valid: Validity, folder: Path | None) -> tuple[str, ...]:
    """Return the command that repeats an unknown run with what it has lacked; nothing if no change helps."""
    meta = facts.history.meta
    if valid is not Validity.UNKNOWN:
        return ()
    if not (changes := deciding_changes(facts, records)):
        return ()
    command = changed_command(command_with(meta, Remedy(), folder) or "", meta, changes)
    return () if command is None else (command,)


def _loss_texts(meta: Meta, losses: Sequence[tuple[Loss, LossExplanation]]) -> list[Sentence | str]:
    """Return the sentences that explain the losses.

    If there are several, each begins with its number of messages, and a reason that they share comes last. The
    largest loss of each cause comes before further losses of the same cause.
    """
    if len(losses) == 1 and (losses[0][0].acknowledger or len(meta.groups) == 1 or not losses[0][0].group):
        return list(losses[0][1].sentences(losses[0][0]))
    reasons = {explanation.reason for _, explanation in losses}
    shared_reason = reasons.pop() if len(reasons) == 1 else ""
    subject = "The brokers" if all(loss.acknowledger for loss, _ in losses) else "The cluster"
    largest = {explanation.cause: loss for loss, explanation in reversed(losses)}
    sentences: list[Sentence | str] = []
    for loss, explanation in sorted(losses, key=lambda pair: pair[0] is not largest[pair[1].cause])[:LOSSES_EXPLAINED]:
        whose = f" of {loss.group}" if loss.group and len(meta.groups) > 1 else ""
        whose = f" that {loss.acknowledger} had acknowledged" if loss.acknowledger else whose
        story = explanation.sentences(loss, f"{len(loss.rows):,}{whose}", with_reason=not shared_reason)
        kind = SentenceKind.TOPIC_GONE if explanation.missing_topic else SentenceKind.LOSS
        sentences.append(Sentence(kind, " ".join(texts_of(story))))
    if shared_reason:
        sentences.append(Sentence(SentenceKind.SHARED_CAUSE, f"{subject} {shared_reason}."))
    if (hidden := len(losses) - LOSSES_EXPLAINED) > 0:
        sentences.append(f"{hidden} smaller {'loss is' if hidden == 1 else 'losses are'} in the report.")
    return sentences


def _valid_text(facts: Facts, promised: int) -> str:
    """Return the first sentence about a valid run with so many acknowledged messages."""
    have_left = facts.history.meta.claims.consuming_removes or len(facts.lost.removed)
    state = "were handled" if have_left else "are there"
    if have_left and (unclaimed := unclaimed_count(facts)):
        state += f", except for {unclaimed:,} that a change of filters left stored without a consumer"
    if excused := facts.excused_count:
        return f"The {promised - excused:,} of {promised:,} acknowledged messages that had to stay {state}."
    return f"All {promised:,} acknowledged messages {state}."


def _result_text(facts: Facts, records: Sequence[Record], valid: Validity, unhandled: int) -> str:
    """Return the first sentence of the explanation: what became of the acknowledged messages."""
    promised = int(np.count_nonzero(facts.is_acknowledged_by_send))
    lost = len(facts.lost.never_read_sends) + len(facts.lost.read_then_lost_sends)
    undecided = len(facts.lost.undecided)
    promised += sum(record.counts.get(ACKNOWLEDGED_KEYS, 0) for record in records)
    lost += sum(record.counts.get(LOST_KEYS, 0) for record in records)
    unhandled += _never_handled_keys(records)
    never_handled = f"{'was' if unhandled == 1 else 'were'} never handled"
    if lost:
        further = f", and {unhandled:,} more {never_handled}" if unhandled else ""
        return f"{lost:,} of {promised:,} acknowledged messages {'is' if lost == 1 else 'are'} lost{further}."
    if unhandled:
        bound = facts.history.meta.bounds.never_handled
        allowed = f"; the plan allows {bound:,}" if bound else ""
        return f"{unhandled:,} of {promised:,} acknowledged messages {never_handled} by a consumer{allowed}."
    if valid is Validity.INVALID and (stuck := sum(len(messages.rows) for messages in stuck_messages(facts))):
        return f"{stuck:,} of {promised:,} acknowledged messages {'is' if stuck == 1 else 'are'} stuck inside a broker."
    if valid is Validity.VALID:
        return _valid_text(facts, promised)
    missing = f"{undecided:,} of {promised:,} acknowledged messages"
    failing = [record.checker for record in records if record.valid is Validity.INVALID]
    if failing:
        beginning = f"{missing} may be lost, and" if undecided else "No acknowledged message is known to be lost, but"
        if undecided and facts.span.breaks_off:
            beginning = "The messages were not read back, but"
        if any(record.counts.get(MISROUTED) for record in records):
            return f"{beginning} consumers got messages that they had not subscribed to."
        if failing == [MONITORING]:
            return f"{beginning} the monitoring did not keep its bound."
        if failing == [CheckCode.PROGRAMS_GO_ON]:
            if _has_too_many_failed_sends(records):
                return f"{beginning} more sends failed than allowed."
            return f"{beginning} the programs did not handle or store each message as often as demanded."
        if are_transactions_broken(facts, records):
            return f"{beginning} transactions are broken."
        checks = "one check fails" if len(failing) == 1 else f"{len(failing)} checks fail"
        return f"{beginning} the cluster broke other promises: {checks}."
    return _unknown_text(facts, records, promised)


def _unknown_text(facts: Facts, records: Sequence[Record], promised: int) -> str:
    """Return the first sentence about an undecided run with so many acknowledged messages."""
    undecided = len(facts.lost.undecided)
    missing = f"{undecided:,} of {promised:,} acknowledged messages"
    if undecided and not facts.span.drained:
        return f"{missing} were not looked for: the cluster was not read back."
    if not undecided and not facts.history.meta.consumer_groups and len(facts.lost.removed):
        read_back = np.count_nonzero(facts.fates[facts.is_acknowledged_by_send] == Fate.READ_BACK)
        return f"No message is known to be lost, but only the newest {read_back:,} could be read back."
    if undecided:
        return f"{missing} are missing, and nothing proves them lost."
    if differences_of(facts.history):
        return "No acknowledged message is known to be lost, but a part of the cluster was missing."
    have_survived = any(record.checker == CheckCode.ACKNOWLEDGED_SURVIVE and record.valid for record in records)
    if facts.history.lab(SHORTAGE) and have_survived and promised:
        return f"None of {promised:,} acknowledged messages is lost, but the run is incomplete."
    return "No acknowledged message is known to be lost, but the run proves nothing."


def _never_handled_keys(records: Sequence[Record]) -> int:
    """Count the keys that users' consumers have skipped, if that has failed the run."""
    failed = (one for one in records if one.checker == CheckCode.PROGRAMS_GO_ON and one.valid is Validity.INVALID)
    flows = (flow for record in failed for flow in parse_programs_result(record.details).flows)
    return sum(len(flow.never_handled) + len(flow.skipped_at_start) for flow in flows)


def _has_too_many_failed_sends(records: Sequence[Record]) -> bool:
    anomalies = (anomaly for record in records for anomaly in record.anomalies)
    return any(anomaly.type == FAILED_SENDS and anomaly.severity is Severity.VIOLATION for anomaly in anomalies)


def _weaker_answers_text(facts: Facts) -> str:
    """Return how many sends got a status that promises nothing, and how many of their messages are lost."""
    history = facts.history
    count = int(np.count_nonzero(facts.weak))
    if not count:
        return ""
    numbers = np.unique(history.sends.status[facts.weak]).tolist()
    statuses = listed((history.statuses[number] for number in numbers if number >= 0), "or") or "an answer"
    lost_count = len(facts.lost.weak)
    if lost_count == count:
        fate = "Its message is lost" if count == 1 else "Their messages are lost"
    elif lost_count:
        fate = f"{lost_count:,} of their messages {'is' if lost_count == 1 else 'are'} lost"
    else:
        fate = "No such message is known to be lost"
    return f"{many(count, 'send')} got {statuses}, which is not an acknowledgement. {fate}."


# --- Says whether the crash states of a run's power cuts can arise on real file systems, as the lab has recorded it.

_DOUBTS: Final = {
    "posix": "is allowed by POSIX, but not expected on ext4 or XFS",
    "unknown": "is allowed by POSIX, and may not arise on ext4 or XFS",
}


def _crash_state_text(facts: Facts) -> str:
    """Return a sentence about the least realistic crash state of a run; "" if none was drawn and judged."""
    states = [
        (fault, node, seen)
        for fault in facts.faults if isinstance(evidence := fault.evidence.get("inject"), Mapping)
        for node, seen in evidence.items() if isinstance(seen, Mapping) and "arises" in seen
    ]  # fmt: skip
    for arises, doubt in _DOUBTS.items():
        alike = [(at(fault.inject_begin), node, seen) for fault, node, seen in states if seen["arises"] == arises]
        if not alike:
            continue
        time, node, seen = alike[0]
        text = f"The crash state of {node} at {time} {doubt}: {seen.get('because')}."
        later = list(dict.fromkeys(other for other, _, _ in alike if other != time))
        return f"{text} Such a state was also left at {joined(later, 3)}." if later else text
    times = list(dict.fromkeys(at(fault.inject_begin) for fault, _, _ in states))
    subject = "The crash state" if len(times) == 1 else "The crash states"
    return f"{subject} at {joined(times, 3)} can arise on ext4 or XFS." if times else ""


# --- Says which faults of a replay were not those of the recorded run, so that nobody takes a failure for fixed.

MAX_NAMED_FAULTS: Final = 5


class _Differences(msgspec.Struct):
    release: str
    faults: dict[str, str]


def _replay_sentences(history: History) -> list[Sentence]:
    """Return the sentence for a history's event `replay-differs`; none without that event."""
    sentences = []
    for event in history.lab("replay-differs"):
        noted = msgspec.convert(event.value, _Differences)
        release = f"brokerlab {noted.release}" if noted.release else "an unknown release"
        names = list(noted.faults)
        more = f" and {len(names) - MAX_NAMED_FAULTS} more" if len(names) > MAX_NAMED_FAULTS else ""
        summary = (
            f"This replay differs in {', '.join(names[:MAX_NAMED_FAULTS])}{more} from the run that {release} recorded."
        )
        details = [f"Fault {name} {clause}." for name, clause in noted.faults.items()]
        sentences.append(Sentence(SentenceKind.OTHER_FAULTS, " ".join([summary, *details])))
    return sentences
