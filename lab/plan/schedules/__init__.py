"""Decides which operations the clients of a run carry out and which faults are injected, and when.

The modules are pure and seeded: the same plan and seed give the same schedules. Most serve `lab search`, which
generates random test plans to find lost messages. They share these terms:

* to draw: to choose at random, from the seed
* step: one fault or operator's action in a plan
* episode: a short sequence of steps that belong together, such as "let a follower lag, then kill the leader"
* adaptive run: a run that draws its episodes as it goes, from the state of the cluster
* claims: the guarantees that a broker claims with its settings
* envelope: the faults that it must survive by these guarantees (`tolerated_faults`)

A run's plan has all that the search has chosen for it, so it can be repeated without the search.
"""

from lab.plan.schedules.faults import FaultPlan, fault_schedule
from lab.plan.schedules.operations import Op, log_schedule, send_schedule
from lab.plan.schedules.threads import Kind, Thread, Threads, threads_of

__all__ = [
    "FaultPlan",
    "Kind",
    "Op",
    "Thread",
    "Threads",
    "fault_schedule",
    "log_schedule",
    "send_schedule",
    "threads_of",
]
