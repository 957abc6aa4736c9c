"""Checks of the keys that belong to the workloads transactions and pipeline."""

from collections.abc import Iterator
from typing import Final

from lab.plans.mistakes import Mistake, Place
from lab.plans.plan import PIPELINE, TRANSACTIONAL, TRANSACTIONS, Plan
from lab.workloads.flaws import ClientFlaw

WORKLOAD: Final[Place] = ("load", "workload")
WORKLOADS_OF_FLAW: Final = {
    ClientFlaw.ABORT_FOR_COMMIT: TRANSACTIONAL,
    ClientFlaw.COMMIT_FOR_ABORT: (TRANSACTIONS,),
    ClientFlaw.COMMIT_HALF: TRANSACTIONAL,
    ClientFlaw.FORGET_PROGRESS: (PIPELINE,),
    ClientFlaw.SKIP_INPUT: (PIPELINE,),
}


def transaction_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each key that has no effect with the plan's workload."""
    load = plan.load
    for flaw, workloads in WORKLOADS_OF_FLAW.items():
        if flaw in plan.client_flaws and (load.pops or load.workload not in workloads):
            words = f"client flaw {flaw} affects workload {' or '.join(workloads)} of a system file only"
            yield Mistake(words, ("client_flaws",), (WORKLOAD,))
    if load.transaction_time.ns and load.workload not in TRANSACTIONAL:
        words = f"load.transaction_time affects workload {' or '.join(TRANSACTIONAL)} only"
        yield Mistake(words, ("load", "transaction_time"), (WORKLOAD,))
