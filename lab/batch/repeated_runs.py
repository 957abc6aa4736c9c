"""Runs the same plan several times and reports the rate of each verdict, since a single run may fail by chance."""

from collections import Counter
from concurrent.futures import Future
from pathlib import Path

from msgspec.structs import replace

from checkers.results.reasons import SentenceKind, texts_of
from lab.batch.attempts import plan_digest, short_digest
from lab.batch.executors import LocalExecutor
from lab.batch.loop import run_in_order
from lab.batch.table.data import publish, render_json
from lab.batch.table.documents import render_screen
from lab.batch.table.figures import Run
from lab.batch.table.result import BatchResult, CellResult
from lab.errors import ExitCode
from lab.plan.plan import SEED_COUNT, Plan
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.stages.foreign_programs import render_before_batch
from lab.stages.results.footnotes import footnotes_of
from lab.stages.results.outcome import Outcome
from lab.stages.results.stored_comparisons import COMPARED


def run_series(plan: Plan, times: int, out: Path, show: Show, replayed: RunDir | None = None) -> list[Outcome]:
    """Carry out the plan `times` times, show each verdict, and return the outcomes.

    Raises PlanError, and KeyboardInterrupt if a run was interrupted.
    """
    for sentence in render_before_batch(plan):
        show.line(sentence)
    outcomes: list[Outcome] = []

    def take(_: Plan, result: Future[Outcome]) -> None:
        if (outcome := result.result()).interrupted:
            raise KeyboardInterrupt
        outcomes.append(outcome)
        if times > 1:
            seed = f" (seed {outcome.seed})" if outcome.simulated else ""
            show.line(f"run {len(outcomes)} of {times}{seed}: {_verdict_text(outcome)}")

    plans = [plan] * times
    if plan.simulated and plan.seed is not None:  # the same seed would give exactly the same run
        plans = [replace(plan, seed=(plan.seed + number) % SEED_COUNT) for number in range(times)]
    with LocalExecutor(1, out, replayed=replayed) as executor:
        run_in_order(plans, executor, take)
    return outcomes


def _verdict_text(outcome: Outcome) -> str:
    return outcome.verdict if outcome.ran else f"{outcome.verdict}: {outcome.reason}"


def replay(
    plan: Plan, times: int, out: Path, show: Show, *, as_json: bool, replayed: RunDir | None = None
) -> tuple[ExitCode, str]:
    """Carry out `lab replay --times`. Returns the exit code, and the text for stdout."""
    outcomes = run_series(plan, times, out, show, replayed)
    differences = [*filter(None, map(_other_faults_text, outcomes))]
    result = BatchResult(
        f"{plan.name}, replayed {times} times",
        [CellResult(row=plan.name, runs=[Run(outcome.seed, outcome) for outcome in outcomes])],
        limits=[f"{len(differences)} of {times} had other faults; the first: {text}" for text in differences[:1]],
    )
    runs = [
        {
            "verdict": outcome.verdict,
            "seed": outcome.seed,
            "folder": outcome.folder,
            "refusal": None if outcome.ran else outcome.reason,
            "other_faults": _other_faults_text(outcome) or None,
        }
        for outcome in outcomes
    ]
    rate = Counter(outcome.verdict for outcome in outcomes)
    footnotes = footnotes_of((f"run {number}", outcome) for number, outcome in enumerate(outcomes, 1))
    keys = {"times": times, "rate": rate, "runs": runs, "simulated": plan.simulated, **footnotes.to_json()}
    page = out / f"{plan.name}{COMPARED}{short_digest(f'{plan_digest(plan)} {times}')}.html"
    publish(result, page, **keys)
    return result.exit_code, render_json(result, **keys) if as_json else render_screen(result, page)


def _other_faults_text(outcome: Outcome) -> str:
    """Return how a replay's faults differ from the recorded ones; empty if they do not."""
    return " ".join(texts_of(outcome.sentences_of(SentenceKind.OTHER_FAULTS)))
