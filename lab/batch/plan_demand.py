"""Estimates the CPUs and memory that a test run needs, for scheduling. No verdict depends on these figures."""

from dataclasses import replace
from typing import Final

from lab.batch.admission import Demand
from lab.stages.checking.checked_plan import CheckedPlan
from lab.systems.registry import driver_of

COSTLY_NODE: Final = Demand(cpus=0.19, memory_bytes=450 << 20, start_cpus=0.8)
CPUS_WITH_TIMER_SLACK: Final = 0.07
"""What such a node needs on average if its timers may fire late."""
LEAST_CPUS_OF_COSTLY_RUN: Final = 0.5
"""With four such runs on two cores, restarted nodes waited for a CPU so often that the repetitions cost more time than
the fourth run saved."""
CPU_S_OF_MESSAGE: Final = 0.002


def plan_demand(checked: CheckedPlan) -> Demand:
    """Return the CPUs and the memory that a run of this plan is expected to need. A high send rate raises the CPUs."""
    usual = _usual_demand(checked)
    return replace(usual, cpus=max(usual.cpus, checked.plan.load.rate * CPU_S_OF_MESSAGE))


def _usual_demand(checked: CheckedPlan) -> Demand:
    """Return the CPUs and the memory that a run of this cluster needs under a light load. Servers with a costly start,
    such as JVMs, are counted by node; others get the default."""
    if not driver_of(checked.plan).has_costly_start:
        return Demand()
    nodes = len(checked.topology.nodes)
    node_cpus = COSTLY_NODE.cpus if checked.plan.cluster.timer_slack is None else CPUS_WITH_TIMER_SLACK
    return Demand(
        cpus=max(nodes * node_cpus, LEAST_CPUS_OF_COSTLY_RUN),
        memory_bytes=nodes * COSTLY_NODE.memory_bytes,
        start_cpus=nodes * COSTLY_NODE.start_cpus,
        least_cpus=LEAST_CPUS_OF_COSTLY_RUN,
    )
