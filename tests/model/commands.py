"""Carries out the assessment or the `lab try` of a seed, and compares the answer with the truth."""

import contextlib
import tempfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.model.application import shop_of
from tests.model.application_truth import wrong_statements_of_try
from tests.model.assessment import assessed, order_of
from tests.model.assessment_truth import wrong_statements_of_assessment
from tests.model.trial import MEMORY
from tests.model.truth import Truth
from tests.model.virtual_try import tried


@dataclass(frozen=True)
class CommandTrial:
    """`lines` describe the seed and the answer. `wrong` has the kind and the sentence of each wrong statement."""

    command: str
    verdict: str
    lines: tuple[str, ...]
    wrong: tuple[tuple[str, str], ...]

    def counts(self):
        return Counter({f"{self.command} {self.verdict}": 1, "with wrong statements": int(bool(self.wrong))})


@contextlib.contextmanager
def _folder(kept_in):
    with tempfile.TemporaryDirectory(prefix="brokerlab-model-", dir=MEMORY) as folder:
        yield kept_in or Path(folder)


def assessment_of(seed, kept_in=None):
    order = order_of(seed)
    with _folder(kept_in) as folder:
        assessment, runs = assessed(order, folder)
    lines = [str(order)]
    for run in runs:
        lines.append(
            f"A run of {', '.join(run.events)} with {run.truth.scenario.settings}: {run.answer.summary.verdict}"
        )
        lines += (f"  {part}" for part in (*run.truth.record.hits, *run.answer.summary.why))
    lines += map(str, (*assessment.rows, *assessment.candidates[0].advised_rows))
    wrong = tuple(wrong_statements_of_assessment(order, assessment, runs))
    return CommandTrial("assess", assessment.verdict, tuple(lines), wrong)


def try_of(seed, kept_in=None):
    shop = shop_of(seed)
    with _folder(kept_in) as folder:
        answer, programs, record = tried(shop, folder)
    wrong = tuple(wrong_statements_of_try(shop, Truth(shop.scenario, record), programs, answer))
    lines = (str(shop), *map(str, record.hits), f"{answer.verdict}: {answer.explanation}")
    return CommandTrial("try", answer.verdict, lines, wrong)
