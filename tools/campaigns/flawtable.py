"""Reads the table of planted flaws (plans/flaws.toml), and tests that the checkers detect each of them.

``make flaws`` runs each row with one seed after the other until the expected findings appear. With each seed it also
runs the same plan without the flaw, which must be valid and have none of these findings.
"""

import sys
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import click

from checkers.results.verdict import Severity, Validity, Verdict
from checkers.text.tables import render_columns
from lab.batch.process import run
from lab.cli.options.run_options import simulated_option
from lab.errors import ExitCode, PlanError
from lab.load.workloads.flaws import ClientFlaw
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan, nearest, read_plan, write_plan
from lab.plan.shipped_plans import SHIPPED
from lab.plan.topology import watches_files
from lab.stages.checking.simulation import REAL_FLAWS
from nemesis.flaws import InjectorFlaw

FILE: Final = "flaws.toml"
FIRST_SEED: Final = 501
TIME_LIMIT: Final = "16s"
QUICK: Final = {"ready_for": "1s", "recover_within": "15s", "consume_within": "10s", "budget": "30s"}
"""Short limits for the drain: a cluster with a flaw may never recover, and the history shows the flaw before."""
OVERLAID: Final = ("cluster", "load", "broker", "namesrv")
"""Tables of the base plan in which a row may override single keys."""
ELECTED_PLAN: Final = "dledger.toml"
"""The plan over which a flaw lays its tables, unless it names another."""


@dataclass(frozen=True, slots=True)
class Row:
    """A flaw, the faults that reveal it, and the findings that prove its detection.

    One element of `caught_by` is enough; if the element is a tuple, all its findings must appear. The finding ``C7``
    stands for any violation of that checker, ``C7 truncated-commit`` for a count in its record, written as in reports:
    ``C19 unproven-heal (undecided)``, ``C16 lost SEND_OK``.
    """

    name: str
    caught_by: tuple[str | tuple[str, ...], ...]
    seeds: int
    tables: Mapping[str, Any]
    base: str = ELECTED_PLAN
    simulated: bool = False

    @property
    def plan_key(self) -> str:
        """The key of the plan for this flaw: there is one for nodes, for the nemesis and for clients."""
        if self.name in {flaw.value for flaw in InjectorFlaw}:
            return "lever_flaws"
        return "client_flaws" if self.name in {flaw.value for flaw in ClientFlaw} else "flaws"

    @property
    def can_be_simulated(self) -> bool:
        """Whether the flaw shows in virtual time, where only brokerlab's own client runs."""
        plan = self.plan(FIRST_SEED)
        return self.name not in REAL_FLAWS and plan.load.client == "python" and not watches_files(plan)

    @property
    def findings(self) -> tuple[str, ...]:
        """All findings in `caught_by`, as one tuple."""
        return tuple(
            part
            for alternative in self.caught_by
            for part in ((alternative,) if isinstance(alternative, str) else alternative)
        )

    def plan(self, seed: int, *, flawed: bool = True) -> Plan:
        """Return the plan of a run with or without the flaw."""
        base_tables = read_plan(SHIPPED / self.base)
        tables = {**base_tables, "drain": QUICK, **self.tables}
        for key in OVERLAID:
            tables[key] = {**base_tables.get(key, {}), **self.tables.get(key, {})}
        tables |= {"name": f"flaw-{self.name}", "text": "", "seed": seed, "simulated": self.simulated}
        tables["judge"] = self.tables.get("judge", {})
        load = build_plan(tables, FILE).load
        if load.pops or (load.pushes and load.traits.is_ordered):  # their timers decide how long these need
            tables["drain"] = {key: value for key, value in QUICK.items() if key != "consume_within"}
        if not flawed:
            return build_plan({**tables, "name": "unflawed"}, FILE)
        return build_plan({**tables, self.plan_key: [self.name]}, FILE)

    def caught(self, verdict: Verdict) -> bool:
        """Whether the verdict has the findings that prove the detection of the flaw."""
        return any(
            _has_finding(alternative, verdict)
            if isinstance(alternative, str)
            else all(_has_finding(part, verdict) for part in alternative)
            for alternative in self.caught_by
        )


def _has_finding(finding: str, verdict: Verdict) -> bool:
    """Whether a finding, as `caught_by` names it, is in the verdict."""
    checker, _, kind = finding.partition(" ")
    record = verdict.record(checker)
    if record is None:
        return False
    return record.counts.get(kind, 0) > 0 if kind else record.valid is Validity.INVALID


def findings_text(verdict: Verdict) -> str:
    """Render all findings of a verdict except notes, written as in ``caught_by``."""
    findings: dict[str, None] = {}
    for record in verdict.records:
        for anomaly in record.anomalies:
            if anomaly.severity is not Severity.NOTE:
                ending = "" if anomaly.severity is Severity.VIOLATION else f" ({anomaly.severity.value})"
                findings[f"{record.checker} {anomaly.type}{ending}"] = None
    return ", ".join(findings)


def read_flaws(path: Path = SHIPPED / FILE) -> tuple[Row, ...]:
    """Read all rows of the table. Raises PlanError."""
    try:
        tables = tomllib.loads(path.read_text(encoding="utf-8"))
    except (OSError, tomllib.TOMLDecodeError) as error:
        raise PlanError(f"cannot read the table of flaws {path}: {error}") from None
    return tuple(
        Row(
            entry["name"],
            tuple(finding if isinstance(finding, str) else tuple(finding) for finding in entry["caught_by"]),
            int(entry.get("seeds", tables["seeds"])),
            {
                "time_limit": entry.get("time_limit", TIME_LIMIT),
                "fault": entry["faults"],
                **{key: entry[key] for key in (*OVERLAID, "judge") if key in entry},
            },
            entry.get("plan", ELECTED_PLAN),
        )
        for entry in tables["flaw"]
    )


def try_row(row: Row, out: Path, clean: dict[str, Verdict]) -> tuple[bool, Sequence[str]]:
    """Run seeds until the flaw is detected, each also without the flaw.

    Returns whether the flaw was detected and all runs without it were valid, and the cells of the result table. `clean`
    caches the verdicts of runs without a flaw, which several rows share.
    """
    expected_findings = " or ".join(
        alternative if isinstance(alternative, str) else " + ".join(alternative) for alternative in row.caught_by
    )
    faults_text = ", ".join(
        f"{fault['kind']} at {fault['at']} for {fault.get('for', 'good')}" for fault in row.tables["fault"]
    )
    clean_verdicts: list[str] = []
    is_clean = True
    for turn in range(row.seeds):
        seed = FIRST_SEED + turn
        click.echo(f"{row.name}: seed {seed}", err=True)
        verdict = run(row.plan(seed), out)
        click.echo(f"{row.name}: {verdict.valid.word}: {findings_text(verdict)}", err=True)
        plan = row.plan(seed, flawed=False)
        key = write_plan(plan)
        if key not in clean:
            clean[key] = run(plan, out)
        clean_verdicts.append(clean[key].valid.word)
        is_clean = is_clean and clean_verdicts[-1] == "valid" and not row.caught(clean[key])
        if row.caught(verdict):
            without = " ".join(clean_verdicts) if is_clean else f"NOT CLEAN: {' '.join(clean_verdicts)}"
            return is_clean, (row.name, faults_text, expected_findings, str(seed), str(turn + 1), without)
    return False, (row.name, faults_text, expected_findings, "none", str(row.seeds), "NOT CAUGHT")


@click.command()
@click.argument("names", nargs=-1)
@click.option("--seeds", type=click.IntRange(1), help="Try at most N seeds for each flaw; overrides the table.")
@click.option("--out", type=click.Path(path_type=Path), default=Path("runs"), help="Folder of the runs.")
@simulated_option
def main(names: tuple[str, ...], seeds: int | None, out: Path, simulated: bool) -> None:
    """Try the named flaws, or all."""
    all_rows = read_flaws()
    for name in names:
        if name not in {row.name for row in all_rows}:
            raise click.UsageError(f"no flaw {name!r} in {FILE}{nearest(name, [row.name for row in all_rows])}")
    rows = [
        replace(row, seeds=seeds or row.seeds, simulated=simulated)
        for row in all_rows
        if not names or row.name in names
    ]
    if simulated and not names:
        only_real = sorted(row.name for row in rows if not row.can_be_simulated)
        click.echo(f"not judged, since only real processes show them: {', '.join(only_real)}", err=True)
        rows = [row for row in rows if row.can_be_simulated]
    clean: dict[str, Verdict] = {}
    tried = []
    for row in rows:
        tried.append(try_row(row, out, clean))
        click.echo("  ".join(tried[-1][1]), err=True)  # shows the results so far if the program is interrupted
    head = (
        "flaw",
        "faults",
        "expected findings",
        "with seed (simulated)" if simulated else "with seed",
        "tries",
        "without it",
    )
    click.echo("\n".join(render_columns([head, *(cells for _, cells in tried)])))
    sys.exit(ExitCode.VALID if all(good for good, _ in tried) else ExitCode.INVALID)


if __name__ == "__main__":
    main()
