"""Runs and checks test plans in simulation without keeping their files, for `lab search` over many seeds."""

import gc
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from checkers.results.verdict import Verdict
from lab.batch.forking_executor import ForkingExecutor
from lab.batch.repeatable_plans import repeatable_plan
from lab.batch.smaller_plans import written_out
from lab.plan.plan import Plan
from lab.recording.merge import merge_journals
from lab.run import record_plan
from lab.simulation.scheduler import COLLECT_AFTER
from lab.stages.checking.checked_plan import check_plan
from lab.stages.results.judged_run import judge_run
from lab.stages.results.outcome import Outcome, decode_outcome
from lab.stages.results.trusted_code import code_of_plan


def judge_simulated(plan: Plan) -> Verdict:
    """Carry out a simulated plan in this process and judge it, without a report and without keeping its files."""
    with tempfile.TemporaryDirectory(prefix="brokerlab-") as out:
        run = record_plan(check_plan(plan), Path(out), keeps_stores=False)
        if run.interrupted:
            raise KeyboardInterrupt
        merge_journals(run.folder, run.recording.sizes)
        return judge_run(run.folder.path, code_of_plan(run.plan))


def with_listed_faults(plan: Plan) -> Plan:
    """Return a simulated plan with every fault listed. One with random faults is carried out once more for that,
    since their times depend on the run."""
    if not (plan.nemesis.adaptive or plan.nemesis.faults):
        return written_out(plan, plan.seed or 0)
    with tempfile.TemporaryDirectory(prefix="brokerlab-") as out:
        run = record_plan(check_plan(plan), Path(out), keeps_stores=False)
        merge_journals(run.folder, run.recording.sizes)
        return repeatable_plan(run.folder, plan)


@contextmanager
def executor_without_files(jobs: int) -> Iterator[ForkingExecutor]:
    """Yield an executor that only judges its runs. The files of a run that it kills are removed at the end."""
    with (
        tempfile.TemporaryDirectory(prefix="brokerlab-") as scratch,
        ForkingExecutor(jobs, partial(_outcome_in_child, scratch)) as executor,
    ):
        yield executor


def _outcome_in_child(scratch: str, plan: Plan) -> Outcome:
    """Carry out and judge a plan in a child process, whose settings this changes."""
    tempfile.tempdir = scratch
    gc.set_threshold(COLLECT_AFTER)  # also after the simulation: this process ends soon, with all its garbage
    return decode_outcome(judge_simulated(plan).encode())
