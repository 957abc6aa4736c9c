"""Writes the opening sentences and the advice of a verdict on a register, lock or similar workload."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from checkers.checks.soundness.faults_proven import recorded_gaps
from checkers.declarations.check_names import CheckCode
from checkers.declarations.remedy import Remedy
from checkers.declarations.workload_traits import ModelTraits
from checkers.explanation.losses.responsible_settings import Weakness, responsible_settings
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import CHANGES_ROLES, STOPS_WORK, Effect
from checkers.facts.faults.fault_risks import effective_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.calls import CALL, KEEP
from checkers.results.call_results import MAX_FAULTS_NAMED, CallResult
from checkers.results.exemptions import ExemptionKind
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.risk import RiskGap, risk_sentences
from checkers.results.verdict import Record, Validity, call_result_of
from checkers.text.formatting import at, joined, many

DISK: Final = "the disk"
REPLICA: Final = "a replica"
WITHOUT_KEPT_KEYS: Final = (
    "Let a client leave a change in place across the fault, or set judge.gates.faults_with_risk = 0 if none can last."
)
CLIENT_SETTINGS: Final = "A setting of clients takes effect only if the workload's client applies it."


def call_sentences(facts: Facts, traits: ModelTraits, records: Sequence[Record], valid: Validity) -> list[Sentence]:
    """Return the opening sentences of a verdict on linearizability.

    There are four cases: the check did not run, it found a counter-example, the whole run passed, or the run failed or
    is undecided for another reason. `valid` is the result of the whole run, and `records` those of its checks.
    """
    record = next((record for record in records if record.checker == CheckCode.OPERATIONS_LINEARIZABLE), None)
    result = call_result_of(record)
    if record is None or result is None:
        return [Sentence(SentenceKind.RESULT, "The operations were not judged.")]
    if record.valid is Validity.INVALID:
        violation = record.anomalies[0]
        key = f" (key {result.key})" if result.key else ""
        return [
            Sentence(SentenceKind.RESULT, f"The operations are not linearizable: {result.anomaly}{key}."),
            Sentence(SentenceKind.LOSS, _loss_text(facts, traits, result)),
            Sentence(SentenceKind.SHARED_CAUSE, _cause_text(facts, result)),
            Sentence(SentenceKind.CHECK, violation.text, record.name, violation.type),
            Sentence(SentenceKind.CAVEAT, traits.disclaimer),
            Sentence(SentenceKind.DRAWBACK, CLIENT_SETTINGS if REPLICA in _weaknesses(facts, result) else ""),
        ]
    if valid is Validity.VALID:
        operations = f"{many(result.succeeded, 'successful operation')} on {many(result.keys, 'key')}"
        # "set-full" is Jepsen's model of a set to which elements are added.
        claim = "fit the model" if result.model == "set-full" else "are linearizable"
        is_read_back = traits.reads or any(event.round for event in facts.history.lab(CALL))
        caveat = "" if is_read_back else "The workload has no reads, so the final state was not read back."
        return [
            Sentence(SentenceKind.RESULT, f"All {operations} {claim} ({result.model})."),
            Sentence(SentenceKind.CAVEAT, caveat),  # an empty sentence is dropped later
            Sentence(SentenceKind.CAVEAT, _kept_keys_text(traits, records)),
        ]
    run_outcome = "the cluster broke other promises" if valid is Validity.INVALID else "the run proves nothing"
    return [
        Sentence(SentenceKind.RESULT, f"No operation is known to violate the model, but {run_outcome}."),
        Sentence(SentenceKind.CAVEAT, _kept_keys_text(traits, records)),
    ]


def _kept_keys_text(traits: ModelTraits, records: Sequence[Record]) -> str:
    """Return why kept keys have no part in the verdict; "" if they have."""
    if not traits.has_kept_keys:
        return "The workload has kept_keys = False, so a loss shows only in what its clients leave stored."
    if any(exemption.kind is ExemptionKind.KEPT_KEY for record in records for exemption in record.excuses):
        return (
            "Keys that the lab wrote to keep until the end were gone or unreadable even without a fault, so they prove "
            "neither loss nor safety; kept_keys = False in the workload turns them off."
        )
    return ""


def call_remedies(facts: Facts, records: Sequence[Record]) -> list[Remedy]:
    """Return the settings that the system's claims have against the lost changes; nothing without a loss."""
    result = call_result_of(next((one for one in records if one.checker == CheckCode.OPERATIONS_LINEARIZABLE), None))
    return [weakness.change for weakness in _weaknesses(facts, result).values()] if result else []


def _loss_text(facts: Facts, traits: ModelTraits, result: CallResult) -> str:
    """Return how many keys have lost changes, and after which faults; "" if none has."""
    if not result.lost_keys:
        return ""
    if traits.name == "mutex":
        text = f"At least {many(result.lost_keys, 'granted lock')} {'is' if result.lost_keys == 1 else 'are'} lost"
        ends = "the two grants"
    else:
        text = f"Acknowledged writes to at least {many(result.lost_keys, 'key')} are lost"
        ends = "the write and the read"
    faults = [f"{fault.phrase} at {at(fault.inject_begin)}" for fault in _loss_faults(facts, result)]
    return f"{text}, with {joined(faults, MAX_FAULTS_NAMED) or 'no fault'} between {ends}."


def _cause_text(facts: Facts, result: CallResult) -> str:
    """Return which settings allow the loss; "" if none is known to."""
    unawaited = [f"for {what}{weakness.because}" for what, weakness in _weaknesses(facts, result).items()]
    return f"The cluster answered without waiting {', or '.join(unawaited)}." if unawaited else ""


def _loss_faults(facts: Facts, result: CallResult) -> list[RecordedFault]:
    return [fault for fault in facts.faults if fault.id in result.loss_faults]


def _weaknesses(facts: Facts, result: CallResult) -> dict[str, Weakness]:
    """Return what an acknowledgement does not wait for, as far as that matters in the faults of the loss."""
    meta = facts.history.meta
    found: dict[str, Weakness] = {}
    for group in meta.groups.values():
        weak = responsible_settings(meta, group)
        for fault in _loss_faults(facts, result):
            hit_count = sum(fault.touches([node]) for node in group.nodes)
            if fault.has(Effect.LOSES_STORE) and hit_count == len(group.nodes):
                return {}  # no setting survives that
            keeps_store = hit_count > 0 and not fault.has(Effect.LOSES_STORE)
            ends_process = fault.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS)
            if keeps_store and weak.to_sync and fault.has(Effect.LOSES_UNSYNCED):
                found[DISK] = weak.to_sync
            elif keeps_store and weak.to_write and ends_process and not meta.claims.written:
                found.setdefault(DISK, weak.to_write)
            stops_some = 0 < hit_count < len(group.nodes) and fault.has(*STOPS_WORK, *CHANGES_ROLES)
            if weak.to_copy and (stops_some or fault.loses_packets):
                found[REPLICA] = weak.to_copy
    return found


def riskless_call_sentences(facts: Facts, traits: ModelTraits, records: Sequence[Record]) -> list[Sentence]:
    """Name the faults that put nothing at risk, and say what to add to the workload."""
    if not (gaps := recorded_gaps(records)):
        return []
    risks = [replace(risk, gap=gaps.get(fault)) for fault, risk in effective_faults(facts).items()]
    advice = WITHOUT_KEPT_KEYS if _kept_keys_text(traits, records) else _what_to_add(facts, traits)
    pairs = risk_sentences(risks, {RiskGap.NO_DEPENDENT_ANSWER: advice})
    return [Sentence(SentenceKind.NO_RISK, text) for pair in pairs for text in pair]


def _what_to_add(facts: Facts, traits: ModelTraits) -> str:
    has_kept_keys = any(event.mode == KEEP and event.value[0] not in traits.reads for event in facts.history.lab(CALL))
    if traits.name == "bank":
        return "Let the clients transfer and read before the fault."
    if not has_kept_keys and traits.can_read_back:
        return "Build the workload's keys from process.key, so that the lab can keep some across each fault."
    if traits.name == "mutex":
        return (
            "Raise Rejected for a lock that is taken, and let a lock outlast the fault. If it ends with its "
            "connection, set kept_keys = False in the workload and judge.gates.faults_with_risk = 0 in the plan."
        )
    if traits.reads or traits.has_final_operations:
        return "Let a change succeed before the fault, and let the final reads show it."
    return "Add reads to the workload, or final_operations(key), which yields operations that show a key's state."
