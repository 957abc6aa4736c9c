"""``make soak``, ``make soak-dledger``: many runs with different seeds and mixed faults, all of which must be valid.

Afterwards the soak test replaces each injector's injection and healing by a no-op, one in each run. The verdict must
then be unknown, since the fault cannot be proven. Finally, no resources may be left on the machine. DLedger groups are
tested with three and with five replicas.
"""

import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click
import msgspec

from checkers.text.tables import render_columns
from lab.batch.process import run_once
from lab.cli.options.plan_with_options import plan_of
from lab.errors import ExitCode
from lab.plan.duration import Duration
from lab.plan.plan import Drain, FaultStep, Nemesis, Plan
from lab.plan.shipped_plans import SHIPPED
from lab.stages.checking.options import RunOptions
from lab.stages.results.expectation import worst_verdict_code
from lab.stages.results.outcome import NOT_RUN, Outcome
from nemesis.catalogue import parse
from nemesis.flaws import ELECTED_INJECTIONS, HEALINGS, INJECTIONS, InjectorFlaw
from tools.campaigns.leaks import list_resources

FIRST_SEED: Final = 1001
PLAN: Final = SHIPPED / "soak.toml"
DLEDGER_PLAN: Final = SHIPPED / "soak-dledger.toml"
HEAD: Final = ("run", "seed", "expected", "found", "took", "detail")
RUN_MAX_S: Final = 180.0  # a longer run has hung for some time, even if it ended

NO_OP_FAULTS: Final = {
    InjectorFlaw.NO_CUT: "partition:isolate-master",
    InjectorFlaw.NO_RESTORE: "partition:isolate-slave",
    InjectorFlaw.NO_KILL: "kill:master",
    InjectorFlaw.NO_START: "kill:slave",
    InjectorFlaw.NO_PAUSE: "pause:master",
    InjectorFlaw.NO_RESUME: "pause:slave",
    InjectorFlaw.NO_DESTROY: "destroy:slave",
    InjectorFlaw.NO_PROMOTE: "promote:slave",
}
"""For each no-op flaw of an injector, a fault that uses the injector."""

DLEDGER_NO_OP_FAULTS: Final = {
    InjectorFlaw.NO_CUT: "partition:isolate-leader",
    InjectorFlaw.NO_RESTORE: "partition:isolate-follower",
    InjectorFlaw.NO_KILL: "kill:leader",
    InjectorFlaw.NO_START: "kill:follower",
    InjectorFlaw.NO_PAUSE: "pause:leader",
    InjectorFlaw.NO_RESUME: "pause:follower",
    InjectorFlaw.NO_TRANSFER: "transfer:follower",
    InjectorFlaw.NO_ADD: "add",
    InjectorFlaw.NO_REMOVE: "remove:follower",
}
"""The same for DLedger groups."""


@dataclass(frozen=True, slots=True)
class Row:
    """One run of the soak."""

    name: str
    seed: int
    expected: str
    seconds: float
    outcome: Outcome

    @property
    def good(self) -> bool:
        """Whether the verdict is the expected one, in time."""
        return self.outcome.verdict == self.expected and self.seconds < RUN_MAX_S

    @property
    def cells(self) -> tuple[str, ...]:
        """The row of the result table."""
        ended = self.outcome.verdict if self.outcome.ran else "set-up failed"
        mark = "✓" if self.good else "✗"
        return self.name, str(self.seed), self.expected, f"{ended} {mark}", f"{self.seconds:.1f} s", self.detail

    @property
    def detail(self) -> str:
        """The run's folder if its verdict is not the expected one; the reason if the machine refused it."""
        if not self.outcome.ran:
            return self.outcome.reason
        return "" if self.outcome.verdict == self.expected else str(self.outcome.folder)


@dataclass(frozen=True, slots=True)
class SoakSettings:
    """The parameters of a soak test."""

    plan: Path
    runs: int
    replicas: tuple[int | None, ...]
    """Numbers of replicas, each with all runs; None leaves the plan's number."""
    flaws: tuple[InjectorFlaw, ...]
    """No-op flaws of injectors, each tested in one run."""
    faults: Mapping[InjectorFlaw, str]
    """The fault for each flaw."""


MASTER_SLAVE: Final = SoakSettings(PLAN, 20, (None,), (*INJECTIONS, *HEALINGS), NO_OP_FAULTS)
DLEDGER: Final = SoakSettings(DLEDGER_PLAN, 50, (3, 5), (*ELECTED_INJECTIONS, *HEALINGS), DLEDGER_NO_OP_FAULTS)
SETTINGS: Final = {"master-slave": MASTER_SLAVE, "dledger": DLEDGER}


def soak(
    out: Path, settings: SoakSettings = MASTER_SLAVE, *, runs: int | None = None, with_flaws: bool = True
) -> tuple[ExitCode, str]:
    """Carry out all runs one after the other. Returns the exit code and a table of results."""
    before = list_resources(out)
    rows = []
    for number in range(settings.runs if runs is None else runs):
        for replicas in settings.replicas:
            name = f"soak {number + 1}" if replicas is None else f"soak {number + 1}, {replicas} replicas"
            options = RunOptions(seed=FIRST_SEED + number, replicas=replicas)
            rows.append(_run_row(name, plan_of(settings.plan, options), "valid", out))
    if with_flaws:
        rows += [_run_row(flaw.value, no_op_plan(flaw, settings), "unknown", out) for flaw in settings.flaws]
    leaks = list_resources(out).added_since(before)
    verdicts = [("valid" if row.good else "invalid") if row.outcome.ran else row.outcome.verdict for row in rows]
    code = worst_verdict_code(verdicts)
    failures = verdicts.count(NOT_RUN)
    lines = [*render_columns([HEAD, *(row.cells for row in rows)]), ""]
    lines.append(f"{sum(row.good for row in rows)} of {len(rows)} as expected, {failures} set-up failures")
    lines.append("nothing was left behind" if not leaks else "LEFT BEHIND:\n  " + "\n  ".join(leaks))
    return (ExitCode.INVALID if leaks and code is ExitCode.VALID else code), "\n".join(lines)


def no_op_plan(flaw: InjectorFlaw, settings: SoakSettings = MASTER_SLAVE) -> Plan:
    """Return the plan of a short run in which an injector reports an injection or a healing that it did not carry
    out."""
    base = plan_of(settings.plan, RunOptions(seed=FIRST_SEED))
    permanent = parse(settings.faults[flaw]).permanent
    step = FaultStep(
        kind=settings.faults[flaw], at=Duration.seconds(3), lasting=None if permanent else Duration.seconds(3)
    )
    return msgspec.structs.replace(
        base,
        name="no-op-lever",
        time_limit=Duration.seconds(10),
        fault=(step,),
        nemesis=Nemesis(),
        lever_flaws=(flaw.value,),
        drain=Drain(
            ready_for=Duration.seconds(1),
            recover_within=Duration.seconds(5),
            consume_within=Duration.seconds(5),
            budget=Duration.seconds(20),
        ),
    )


def _run_row(name: str, plan: Plan, expected: str, out: Path) -> Row:
    began = time.monotonic()
    click.echo(f"{name}: seed {plan.seed}", err=True)
    outcome = run_once(plan, out)
    row = Row(name, plan.seed or 0, expected, time.monotonic() - began, outcome)
    if outcome.ran:
        click.echo(f"{name}: {outcome.verdict} after {row.seconds:.1f} s {row.detail}", err=True)
    return row


@click.command()
@click.option("--mode", type=click.Choice(sorted(SETTINGS)), default="master-slave", show_default=True)
@click.option("--runs", type=int, metavar="N", help="Number of seeds; overrides the default of the mode.")
@click.option("--no-lies", is_flag=True, help="Leave out the runs with levers that do nothing.")
def main(mode: str, runs: int | None, no_lies: bool) -> None:
    """Carry out runs with different seeds; the exit code is 0 if all verdicts are as expected."""
    code, text = soak(Path("runs"), SETTINGS[mode], runs=runs, with_flaws=not no_lies)
    click.echo(text)
    sys.exit(code)


if __name__ == "__main__":
    main()
