"""Lets each failure domain fail once under load in the lab, and keeps the finished runs for the next call."""

import hashlib
import shlex
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.safe_files import read_regular, replace_file
from checkers.summary import RecoveryState
from lab.audit.proof.failure_domains import FailureDomain, file_name, plan_tables_of
from lab.audit.proof.rows import FAULT, Row, row_of
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell, worst_run
from lab.batch.suite_table import render_outcome
from lab.cluster.privileges.sudo_user import lab_command
from lab.errors import InterruptedJudgingError
from lab.finished_runs.outcome import RECOVERY, Outcome
from lab.plans.plan import Plan
from lab.plans.planfile import build_plan, tables_text
from lab.recording.rundir import RunDir
from lab.show import Show

FILE: Final = "proof.jsonl"
"""The file with the finished runs, next to the plans."""


def prove(
    domains: Sequence[FailureDomain], folder: Path, out: Path, execution: Execution, show: Show, **plan_options: Any
) -> list[Row]:
    """Write the plan of each failure domain into ``folder``, carry it out below ``out``, and return the rows. For a run
    that could not be carried out, the row says why.

    Domains whose plan already has a row are not run again. Raises InterruptedJudgingError after Ctrl-C.
    """
    if not (folder / FILE).exists() and any(folder.glob("*.json")):
        show.line(f"{folder} has rows of another release; the proof starts again from the beginning")
    tables = {file_name(domain): plan_tables_of(domain, **plan_options) for domain in domains}
    cells = [_cell(domain, tables[file_name(domain)]) for domain in domains]

    def plan_of_cell(cell: Cell, seed: int, rate: int) -> Plan:
        return build_plan(tables[cell.scenario], str(folder / cell.scenario))

    def described(cell: Cell, outcome: Outcome) -> str:
        return f"{cell.text}: {render_outcome(outcome)}"

    with TableRuns(folder / FILE, "failure domains", out, execution, show, with_queue_counts) as runs:
        for name, plan in tables.items():
            replace_file(folder / name, tables_text(plan).encode())
        runs.carry_out(cells, plan_of_cell, describe=described)
    if runs.interrupted:
        raise InterruptedJudgingError("the proof was interrupted; run the same command again to continue from here")
    rows = []
    for domain, cell in zip(domains, cells, strict=True):
        command = shlex.join(lab_command("run", str(folder / cell.scenario)))
        rows.append(row_of(domain, worst_run(runs.of(cell)).outcome, command, power=plan_options["power"]))
    return rows


def _cell(domain: FailureDomain, tables: dict[str, Any]) -> Cell:
    fingerprint = hashlib.sha256(tables_text(tables).encode()).hexdigest()
    seed, rate = tables["seed"], tables["load"]["rate"]
    return Cell(file_name(domain), domain.title, "", None, seed, rate, more_runs=0, fingerprint=fingerprint)


def with_queue_counts(outcome: Outcome) -> Outcome:
    """Add to an outcome how many queues the failure affected, and when it was noticed. Only its folder has that."""
    if outcome.folder is None:
        return outcome
    verdict = msgspec.json.decode(read_regular(RunDir(Path(outcome.folder)).verdict))
    details: dict[str, Any] = next(
        (record.get("details", {}) for record in verdict["records"] if record["checker"] == RECOVERY), {}
    )
    scopes = details.get("recoveries", ())
    queues = [scope for scope in scopes if scope["fault"] == FAULT and scope["scope"].count("/") >= 2]
    affected = [scope for scope in queues if scope["state"] not in (RecoveryState.NONE_VISIBLE, RecoveryState.NO_DATA)]
    noticed = next((fault.get("noticed") for fault in verdict["faults"] if fault["id"] == FAULT), None)
    return replace(outcome, examined={"affected": len(affected), "queues": len(queues), "noticed": noticed})
