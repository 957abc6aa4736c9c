"""The property of all exemptions: an added step that does nothing, or a limit that is reached only later, never makes a
run with real harm valid, and never makes a sound run invalid.

An addition can shift the timing of a run, so each of the two runs is compared with its own record. The property
has one exception, `Truth.looks_removed`, whose cases are counted.
"""

import tempfile
from collections import Counter
from dataclasses import dataclass
from math import inf
from pathlib import Path

from nemesis.effects import Effect
from nemesis.vocabulary import effects_of, kind_of
from tests.model.additions import with_additions
from tests.model.answer import Answer, answer_about
from tests.model.baselines import baseline_of
from tests.model.comparison import wrong_losses
from tests.model.step_kinds import disturbs
from tests.model.transaction_truth import TransactionTruth
from tests.model.trial import MEMORY
from tests.model.truth import EXPIRED, LOST, UNHANDLED, Truth
from tests.model.virtual_run import recorded_run

WAITING_S = 0.09
"""By the manual, a message of a work queue is at risk once it has waited for 0.1 s."""
MOST_UNKNOWN = 0.02
"""The share of sound runs that a harmless addition may make unknown."""
ENOUGH_SOUND_RUNS = 300
"""A share of fewer depends too much on chance, so they may have as many unknown runs as this number may."""


@dataclass(frozen=True)
class JudgedRun:
    truth: Truth
    answer: Answer

    @property
    def verdict(self):
        return self.answer.summary.verdict

    @property
    def is_flawless(self):
        """Whether the record has nothing that a check could report as a violation."""
        record = self.truth.record
        has_missing = self.truth.having(LOST, UNHANDLED, EXPIRED) or any(not m.copies for m in record.acknowledged)
        return not (has_missing or record.defects or record.had_two_leaders or self._has_broken_transactions())

    def _has_broken_transactions(self):
        return self.truth.scenario.transactions and self.truth.why_invalid()

    def why_not_valid(self):
        """Return the reasons of the truth, and one for a run whose only steps on the cluster have tested nothing."""
        reasons = self.truth.why_not_valid()
        if self._steps_met_only_empty_queues():
            reasons.append("no broker had a fault, and every step met an empty queue")
        return reasons

    def _steps_met_only_empty_queues(self):
        """The model does not notice every step, so their times are those of the lab's table of faults."""
        truth = self.truth
        if not truth.scenario.shape.is_work_queue or truth.has_broker_faults():
            return False
        of_cluster = (
            step.kind for step in truth.scenario.steps if not effects_of(step.kind).has(Effect.CHANGES_CONSUMERS)
        )
        kinds = {kind_of(step) for step in of_cluster if not disturbs(step)}
        instants = [row["from"][0] for row in self.answer.faults if row["kind"] in kinds]
        return bool(instants) and all(map(self._was_emptied_at, instants))

    def _was_emptied_at(self, at_s):
        earlier = [message for message in self.truth.record.acknowledged if message.acknowledged_s + WAITING_S <= at_s]
        return bool(earlier) and all((message.received_s or inf) < at_s for message in earlier)

    def wrong_statements(self):
        """Yield the kind and the sentence of each statement about harm that the record contradicts."""
        if self.verdict == "valid":
            yield from (("false valid", reason) for reason in self.why_not_valid())
        if self.verdict == "invalid" and self.is_flawless:
            yield "false invalid", self.answer.summary.why[0]
        yield from wrong_losses(self.truth, self.answer)
        yield from (("crash", text) for text in self.answer.crashes)


@dataclass(frozen=True)
class Pair:
    """A run, and the same run with additions."""

    baseline: JudgedRun
    extended: JudgedRun

    @property
    def has_added_fault(self):
        return any(disturbs(step.kind) for step in self.extended.truth.scenario.steps)

    @property
    def is_sound(self):
        """Whether a valid run has got only harmless additions, and its record still allows that verdict."""
        return self.baseline.verdict == "valid" and not self.has_added_fault and not self.extended.why_not_valid()

    @property
    def wrong(self):
        """The kind and the sentence of each wrong statement."""
        wrong = [(f"{kind} before the addition", text) for kind, text in self.baseline.wrong_statements()]
        wrong += self.extended.wrong_statements()
        if self.is_sound and self.extended.verdict == "invalid":
            wrong.append(("sound run made invalid", self.extended.answer.summary.why[0]))
        return tuple(wrong)

    def counts(self):
        """Return what this seed adds to the totals."""
        counts = Counter({"pairs": 1, "with wrong statements": int(bool(self.wrong))})
        if self.is_sound:
            counts.update(["sound", f"sound {self.extended.verdict}"])
        elif self.extended.why_not_valid():
            counts.update(["harmed", f"harmed {self.extended.verdict}"])
        if self.baseline.verdict == "valid" and not self.is_sound and not self.has_added_fault:
            counts["no longer sound"] += 1
        truth = self.extended.truth
        if self.extended.verdict == "valid" and any(map(truth.looks_removed, truth.having(LOST))):
            counts["taken for a removal"] += 1
        return counts


def allowed_unknown(totals):
    """Return how many sound runs the additions may make unknown."""
    return int(MOST_UNKNOWN * max(totals["sound"], ENOUGH_SOUND_RUNS))


def has_failed(totals):
    """Tell whether a statement was wrong, or additions have made too many sound runs unknown."""
    return bool(totals["with wrong statements"]) or totals["sound unknown"] > allowed_unknown(totals)


def pair_of(seed, kept_in=None):
    """Carry out both runs of a seed. Their folders are removed, unless they are to be `kept_in` a folder."""
    baseline = judged_run(baseline_of(seed), kept_in)
    return Pair(baseline, judged_run(with_additions(baseline.truth), kept_in))


def judged_run(scenario, kept_in=None):
    truth_of = TransactionTruth if scenario.transactions else Truth
    with tempfile.TemporaryDirectory(prefix="brokerlab-model-", dir=MEMORY) as folder:
        run, record = recorded_run(scenario, kept_in or Path(folder))
        return JudgedRun(truth_of(scenario, record), answer_about(run))
