"""The sentences with which the verdict on a workload without messages begins."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.check_names import CheckCode
from checkers.reasons import Sentence, SentenceKind
from checkers.text.formatting import many
from checkers.verdict import Record, Validity, call_result_of
from checkers.workload_traits import ModelTraits


def call_sentences(traits: ModelTraits, records: Sequence[Record], valid: Validity) -> list[Sentence]:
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
            Sentence(SentenceKind.CHECK, violation.text, record.name, violation.type),
            Sentence(SentenceKind.CAVEAT, traits.disclaimer),
        ]
    if valid is Validity.VALID:
        operations = f"{many(result.succeeded, 'successful operation')} on {many(result.keys, 'key')}"
        # "set-full" is Jepsen's model of a set to which elements are added.
        claim = "fit the model" if result.model == "set-full" else "are linearizable"
        caveat = "" if traits.reads else "The workload has no reads, so the final state was not read back."
        return [
            Sentence(SentenceKind.RESULT, f"All {operations} {claim} ({result.model})."),
            Sentence(SentenceKind.CAVEAT, caveat),  # an empty sentence is dropped later
        ]
    run_outcome = "the cluster broke other promises" if valid is Validity.INVALID else "the run proves nothing"
    return [Sentence(SentenceKind.RESULT, f"No operation is known to violate the model, but {run_outcome}.")]
