"""Carries out one seed: the run, the lab's answer, its comparison with the truth, and a run with the lab's advice."""

import tempfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.model.answer import NO_CAUSE, Answer, answer_about
from tests.model.comparison import COMPARISONS, wrong_advice
from tests.model.scenario import DROP, SKIP, scenario_of
from tests.model.transaction_truth import (
    TransactionTruth,
    wrong_advice_with_transactions,
    wrong_statements_with_transactions,
)
from tests.model.truth import Truth
from tests.model.virtual_run import recorded_run

MEMORY = "/dev/shm" if Path("/dev/shm").is_dir() else None
"""Folders of runs in memory save a tenth of the processor time."""


@dataclass(frozen=True)
class Trial:
    """`wrong` has the kind and the sentence of each wrong statement."""

    truth: Truth
    answer: Answer
    wrong: tuple[tuple[str, str], ...]

    def counts(self):
        """Return what this seed adds to the totals. The lab cannot know the cause of what a defect has dropped."""
        counts = Counter({"seeds": 1, self.answer.summary.verdict: 1, "with wrong statements": int(bool(self.wrong))})
        counts["advice followed"] = int(bool(self.answer.advised_settings))
        counts["unknown with a defect"] = int(counts["unknown"] and bool(self.truth.record.defects))
        for value, (cause, _) in self.answer.lost.items():
            message = self.truth.record.messages[value]
            fate = message.taken or message.passed
            by = "defects" if fate is None or fate.causes & {DROP, SKIP} else "faults"
            counts[f"lost by {by}"] += 1
            counts[f"lost by {by} without a cause"] += cause == NO_CAUSE
        return counts


def trial_of(seed, kept_in=None):
    """Carry out a seed. The folder of its run is removed, unless it is to be `kept_in` a folder."""
    return trial_with(scenario_of(seed), kept_in)


def trial_with(scenario, kept_in=None):
    truth_of = Truth
    comparisons = COMPARISONS
    compare_advice = wrong_advice
    if scenario.transactions:
        truth_of = TransactionTruth
        comparisons = (wrong_statements_with_transactions,)
        compare_advice = wrong_advice_with_transactions
    with tempfile.TemporaryDirectory(prefix="brokerlab-model-", dir=MEMORY) as folder:
        run, record = recorded_run(scenario, kept_in or Path(folder))
        truth = truth_of(scenario, record)
        answer = answer_about(run)
        wrong = [statement for compare in comparisons for statement in compare(truth, answer)]
        if settings := answer.advised_settings:
            advised = scenario.with_settings(settings)
            wrong += compare_advice(truth, answer, truth_of(advised, recorded_run(advised, Path(folder))[1]))
    return Trial(truth, answer, tuple(wrong))
