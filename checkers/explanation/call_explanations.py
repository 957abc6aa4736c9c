"""The sentences with which the verdict on a workload without messages begins."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.check_names import CheckCode
from checkers.reasons import Sentence, SentenceKind
from checkers.text.formatting import many
from checkers.verdict import Record, Validity, call_result_of
from checkers.workload_traits import ModelTraits


def call_sentences(traits: ModelTraits, records: Sequence[Record], valid: Validity) -> list[Sentence]:
    """Return the opening sentences of a verdict on linearizability: the counter-example if there is one, the success if
    the whole run is `valid`, and otherwise that no violation is known."""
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
        claim = "fit the model" if result.model == "set-full" else "are linearizable"
        limit = "" if traits.reads else "The workload has no reads, so the final state was not read back."
        return [
            Sentence(SentenceKind.RESULT, f"All {operations} {claim} ({result.model})."),
            Sentence(SentenceKind.CAVEAT, limit),
        ]
    rest = "the cluster broke other promises" if valid is Validity.INVALID else "the run proves nothing"
    return [Sentence(SentenceKind.RESULT, f"No operation is known to violate the model, but {rest}.")]
