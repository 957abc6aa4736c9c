"""What the record says about the transactions of a run, and the findings of the lab that it contradicts."""

import re
from collections import defaultdict
from dataclasses import replace

from tests.model.answer import NO_CAUSE
from tests.model.comparison import COMPARISONS, wrong_advice
from tests.model.record import HOLD
from tests.model.scenario import DIRTY, DROP
from tests.model.truth import Truth

CHECK = "transactions-hold"
LISTED = 32
"""The lab lists so many findings of one kind."""
OF_ABORTED_READS = ("revived", "unexpected", "G1a", "unacked-vanished-read", "unacked-dirty-read")
"""What the other checks call a message of an aborted transaction that was read."""
TORN = "torn-transaction"


class TransactionTruth(Truth):
    def why_not_valid(self):
        is_broken = broken_transactions(self.scenario, self.record)
        is_dirty = self.scenario.has(DIRTY) and self.scenario.shape.readers and self.scenario.transactions.open_s
        is_unread = is_dirty and not self.record.reads_under_load
        reasons = {"transactions are broken": is_broken, "aborted messages were readable, and nobody read": is_unread}
        return [*super().why_not_valid(), *(reason for reason, holds in reasons.items() if holds)]

    def why_invalid(self):
        is_broken = broken_transactions(self.scenario, self.record) and self.can_be_read_back
        return [*super().why_invalid(), *(["transactions are broken"] if is_broken else [])]

    def _first_wait_s(self, kind, period):
        """A transactor that is refused sends no message, and waits all the same."""
        return period.begin_s


def broken_transactions(scenario, record):
    """Return the kind of each finding that the lab must make, with the words of which its text has all."""
    is_atomic = scenario.transactions.is_atomic
    broken = []
    outputs = defaultdict(list)
    for transaction in record.transactions:
        there = [message for message in transaction.messages if message.is_readable]
        missing = [message for message in transaction.messages if not message.is_readable]
        is_acknowledged = transaction.is_acknowledged
        if not transaction.may_be_committed:
            broken += [("rolled-back-visible", {one.value}) for one in transaction.messages if one.was_read]
        elif there and missing and (is_atomic or is_acknowledged):
            broken.append(("torn", {there[0].value, missing[0].value}))
        broken += [("committed-lost", {message.value}) for message in missing if is_acknowledged]
        for message in (message for message in there if message in transaction.inputs):
            outputs[transaction.name, transaction.inputs[message]].append(message)
    for (name, position), messages in outputs.items():
        # Without atomicity, only a commit of unknown outcome may store outputs without the progress.
        first = next((n for n, one in enumerate(messages) if is_atomic or one.acknowledged_s), len(messages))
        values = [message.value for message in messages[first:]]
        if len(values) > 1:
            broken.append(("processed-twice", {name, str(position), *values}))
        elif values and position not in record.progress.get(name, ()):
            broken.append(("torn", {name, str(position), *values}))
    for name, positions in record.progress.items():
        broken += [("never-processed", {name, str(at)}) for at in positions if (name, at) not in outputs]
    return broken


def wrong_transactions(truth, answer):
    """The check of transactions must find all that is broken, unless the lab says that it cannot tell, and no more."""
    broken = broken_transactions(truth.scenario, truth.record)
    found = [(one, set(re.findall(r"[\w/-]+", one.text))) for one in answer.violations if one.check == CHECK]
    for finding, words in found:
        if not any(kind == finding.kind and wanted <= words for kind, wanted in broken):
            yield f"false {finding.kind}", f"{CHECK}: {finding.text}"
    for kind, wanted in broken if answer.summary.verdict != "unknown" and not answer.undecided else ():
        same = [words for finding, words in found if finding.kind == kind]
        if len(same) < LISTED and not any(wanted <= words for words in same):
            yield f"missed {kind}", " ".join(sorted(wanted))


def wrong_torn_causes(truth, answer):
    """Only a message that the coordinator has left out of a commit is lost by a torn transaction."""
    for transaction in truth.record.transactions:
        for message in transaction.messages:
            is_left_out = transaction.is_shown and message.taken and DROP in message.taken.causes
            if answer.lost.get(message.value, ("",))[0] == TORN and not is_left_out:
                yield "wrong cause", f"{TORN} for {message}"


def wrong_statements_with_transactions(truth, answer):
    """Compare what the lab says about transactions, and then the rest of its answer as in any other run."""
    yield from wrong_transactions(truth, answer)
    yield from wrong_torn_causes(truth, answer)
    kinds = {kind for kind, _ in broken_transactions(truth.scenario, truth.record)}
    founded = OF_ABORTED_READS if "rolled-back-visible" in kinds else ()
    rest = replace(
        answer,
        violations=tuple(one for one in answer.violations if one.check != CHECK and one.kind not in founded),
        lost={value: (NO_CAUSE if cause == TORN else cause, faults) for value, (cause, faults) in answer.lost.items()},
    )
    for compare in COMPARISONS:
        yield from compare(truth, rest)


def wrong_advice_with_transactions(truth, answer, truth_with_advice):
    """Fencing must not be advised unless requests were held, and then nothing may be broken with it. A defect beside a
    late request cannot be told from that."""
    if "fencing" not in answer.advised_settings:
        yield from wrong_advice(truth, answer, truth_with_advice)
        return
    if not any(hit.kind == HOLD for hit in truth.record.hits):
        yield "advice does not help", "fencing, and no request was held"
    left = broken_transactions(truth_with_advice.scenario, truth_with_advice.record)
    if left and not truth_with_advice.record.defects:
        yield "advice does not help", f"{answer.advised_settings} leaves {left[0][0]}"
