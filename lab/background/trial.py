"""`lab try`: runs a program on a cluster with the faults of a plan, and checks that every message it regards as stored
is there."""

import os
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from checkers.explanation.formatting import many
from lab.background.cluster import Cluster, Fault
from lab.background.loss_explanation import FaultTimes
from lab.background.program import Program, command_of
from lab.background.program_targets import program_spec
from lab.errors import PlanError, ProgramError, UnprovenError
from lab.generator.faults import fault_schedule
from lab.plan_checks.checked_plan import CheckedPlan
from lab.plans.plan import Plan
from lab.run.foreign_programs import render_foreign_programs
from lab.show import Live, Plain, Show
from nemesis.catalogue import kind_of

START_S: Final = 60.0
POLL_S: Final = 0.02


@dataclass(frozen=True, slots=True)
class Trial:
    """The result of a trial: valid, invalid or unknown, and its explanation."""

    verdict: str
    explanation: str


def with_topic(plan: Plan, topic: str) -> Plan:
    """Return the plan with the program's topic as its own: each topic may have its own leader, and faults must hit that
    of the program's topic."""
    return replace(plan, load=replace(plan.load, topic=topic))


def try_program(
    checked: CheckedPlan, command: Sequence[str], acknowledged: str, topic: str, key: str | None, out: Path, show: Show
) -> Trial:
    """Start the plan's cluster and the program, inject the plan's faults at their times, and judge the result.

    Times are counted from the first acknowledged key. Raises PlanError, SetupError.
    """
    command_of(
        command[0], command[1:], Path.cwd(), os.environ.get("PATH")
    )  # a wrong command is refused before the cluster starts
    plan = checked.plan
    for sentence in render_foreign_programs(plan, watched=False):
        show.line(sentence)
    with Cluster(checked, [topic], out) as cluster:
        if isinstance(show, Plain | Live):
            show.count_from(cluster.began_ns / 1e9)  # times on the screen then match those of the cluster's report
        roles = ", ".join(f"{node} {role}" for node, role in cluster.nodes(own_words=True).items())
        show.line(f"cluster up, seed {plan.seed}: {roles}")
        program = cluster.spawn(command[0], *command[1:], acknowledged=acknowledged)
        try:
            doubts = _play(cluster, program, plan, show)
            lost = cluster.messages(topic, key=key).lost(program.acknowledged)
        except (ProgramError, UnprovenError) as error:
            cluster.failed = True
            return Trial("unknown", f"{error}\n{cluster.story()}")
        finally:
            for text in cluster.new_differences():
                show.line(f"warning: {text}")
        count = len(program.acknowledged)
        if lost:
            return Trial("invalid", f"{cluster.story()}\nto repeat it: --seed {plan.seed}")
        if doubts := doubts or cluster.store_doubts():
            cluster.failed = True
            return Trial("unknown", f"{'; '.join(doubts)}\n{cluster.story()}")
        return Trial("valid", f"all {count:,} acknowledged keys are in {topic}\n{cluster.story(brief=True)}")


def _play(cluster: Cluster, program: Program, plan: Plan, show: Show) -> list[str]:
    """Inject and heal the faults at their times, until the program ends or the time limit is reached. Returns the
    reasons for which the absence of a loss would prove nothing."""
    _first_key(program)
    began = time.monotonic()
    faults = fault_schedule(plan, plan.seed or 0)
    steps = [(fault.at_ns, fault.id, fault.spec) for fault in faults]
    steps += [(fault.heal_ns, fault.id, "") for fault in faults if fault.heal_ns is not None]
    steps.sort()
    broken: dict[str, Fault] = {}
    doubts = []
    for number, (at_ns, name, spec) in enumerate(steps):
        if _ended(program, began + at_ns / 1e9):
            if missed := [(at_ns, spec) for at_ns, _, spec in steps[number:] if spec]:
                doubts.append(_too_short(time.monotonic() - began, missed))
            break
        try:
            if spec:
                action = program_spec(spec, program.host)
                broken[name] = cluster.fault(spec) if action is None else cluster.fault(action, program)
                show.line(f"{broken[name].times.spec}: {broken[name].times.done}")
            elif name in broken:
                broken[name].heal()
                show.line(f"{broken[name].times.spec} is healed")
        except (UnprovenError, PlanError) as error:  # for example, a group without a leader at that moment
            doubts.append(str(error))
    over = _ended(program, began + plan.time_limit.s)
    cluster.heal()  # a fault that is not proven may have taken effect in part
    if not over:
        program.stop()
    elif code := program.wait():
        doubts.append(f"the program ended with {code}")
    if not broken:
        return doubts or ["no fault was injected"]
    return doubts + _standstill([fault.times for fault in broken.values()], max(program.acknowledged_ns))


def _standstill(faults: Sequence[FaultTimes], last_ns: int) -> list[str]:
    """Return a doubt if the program's last acknowledgement came before the first fault, or before it was first resumed,
    reconnected or started again. ``faults`` are in the order of their injection."""
    if last_ns < faults[0].at_ns:
        return [f"nothing was acknowledged after {faults[0].spec}: the program may have stopped sending"]
    first_of_each_kind = {kind_of(fault.spec): fault for fault in reversed(faults) if fault.programs}
    return [
        f"nothing was acknowledged after {fault.spec} was healed: the program hangs, or needs a longer --time-limit"
        for fault in first_of_each_kind.values()
        if fault.healed_ns is None or last_ns < fault.healed_ns
    ]


def _too_short(lived_s: float, missed: Sequence[tuple[int, str]]) -> str:
    """Say that the program ended before these faults were due."""
    faults = " and ".join(f"{spec} ({at_ns / 1e9:.1f} s)" for at_ns, spec in missed)
    return (
        f"the program ended {lived_s:.1f} s after its first acknowledged message, before {faults}: "
        "give it more to do, or let the faults begin sooner with a shorter --time-limit"
    )


def _first_key(program: Program) -> None:
    deadline = time.monotonic() + START_S
    while True:
        ended = program.ended  # read before `acknowledged`: a short program may end between the two
        if program.acknowledged:
            return
        if ended:
            raise ProgramError("the program ended before anything was acknowledged")
        if time.monotonic() >= deadline:
            lines = many(len(program.output.splitlines()), "line")
            raise ProgramError(
                f"nothing was acknowledged within {START_S:g} s: --acknowledged finds nothing in {lines}"
            )
        time.sleep(POLL_S)


def _ended(program: Program, when: float) -> bool:
    """Wait until this moment, and return whether the program has ended by then, and not by a fault."""
    if program.killed:
        time.sleep(max(0.0, when - time.monotonic()))
        return False
    try:
        program.wait(max(0.0, when - time.monotonic()))
    except ProgramError:
        return False
    return True
