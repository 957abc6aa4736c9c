"""Rejects a simulated test plan that needs what only real servers can do, so that no verdict seems to cover it."""

from collections.abc import Iterator, Mapping
from typing import Final

from checkers.declarations.check_names import code_of, name_of
from lab.errors import PlanError
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import FAST_HEAL, Load, Plan
from lab.systems.registry import driver_of
from nemesis.catalogue import effects_of
from nemesis.effects import Need
from nodes.flaws import DEGRADING_FLAWS, Flaw

NOT_JUDGED: Final[Mapping[str, str]] = {
    "latency": "computing takes no time in a simulation",
    "nodes-stay-steady": "simulated nodes have no memory, files, threads or CPU time of their own",
}
"""The checks that have nothing to look at in a simulated run, with the reason."""
NO_PROGRAMS: Final = "only the built-in brokers and clients run in virtual time"
REAL_RUNS: Final = "it needs a real run, as `lab run` makes by default and `lab search` with --real-nodes"
UNMET_NEEDS: Final[Mapping[Need, str]] = {
    Need.RESOURCE_LIMITS: "simulated nodes share no CPU and no memory",
    Need.PORT_FILTER: "the simulated network cuts whole hosts only",
    Need.REAL_HOSTS: NO_PROGRAMS,
    Need.WATCHED_FILES: "a simulated node cannot be held in the middle of a call",
}
"""The needs of faults that a simulation cannot meet, with the reason."""
REAL_FLAWS: Final = frozenset(flaw.value for flaw in (*DEGRADING_FLAWS, Flaw.KEEP_CLOSED))
"""Planted flaws that only the check nodes-stay-steady finds."""


def not_simulated(plan: Plan) -> Iterator[Mistake]:
    """Yield everything in a simulated plan that only a real run can do."""
    if plan.simulated:
        for place, subject, reason in _real_parts(plan):
            yield Mistake(f"{subject} cannot be simulated: {reason}; {REAL_RUNS}", place)


def refuse_simulated(plan: Plan) -> None:
    """Raise PlanError for a simulated plan whose cluster is to serve other programs, or to be broken by hand."""
    if plan.simulated:
        raise PlanError(f"this command needs a real cluster: {NO_PROGRAMS}; remove simulated = true from the plan")


def _real_parts(plan: Plan) -> Iterator[tuple[Place, str, str]]:
    if not driver_of(plan).can_be_simulated:
        yield ("cluster", "system"), f"the system {plan.cluster.system}", NO_PROGRAMS
    if plan.load.client != Load().client:
        yield ("load", "client"), f"the client {plan.load.client}", NO_PROGRAMS
    if plan.cluster.proxies and plan.load.client == Load().client:
        yield ("cluster", "proxies"), "a proxy", NO_PROGRAMS
    if plan.cluster.tcp != FAST_HEAL:
        yield ("cluster", "tcp"), "Linux's own TCP", "simulated hosts retransmit every second"
    if plan.monitor.watches:
        yield ("monitor", "command" if plan.monitor.command else "webhook"), "monitoring", NO_PROGRAMS
    faults: list[tuple[Place, str]] = [(("fault", number, "kind"), step.kind) for number, step in enumerate(plan.fault)]
    faults += [(("nemesis", "faults", number), word) for number, word in enumerate(plan.nemesis.faults)]
    for place, word in faults:
        for need, reason in UNMET_NEEDS.items():
            if effects_of(word).has(need):
                yield place, f"the fault {word}", reason
    for number, flaw in enumerate(plan.flaws):
        if flaw in REAL_FLAWS:
            yield ("flaws", number), f"the flaw {flaw}", "it shows only in what real processes use of their machine"
    for number, word in enumerate(plan.judge.add):
        if (check := name_of(code_of(word))) in NOT_JUDGED:
            yield ("judge", "add", number), f"the check {check}", NOT_JUDGED[check]
