"""Proves the findings: each failure domain fails once under load in the lab, and the result is one row of a table, the
worst first."""

import hashlib
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.safe_files import read_regular, replace_file
from checkers.summary import RecoveryState
from lab.audit.failure_domains import FailureDomain, file_name, plan_tables_of
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell, worst_run
from lab.batch.suite_table import render_outcome
from lab.cluster.privileges.sudo_user import lab_command
from lab.errors import InterruptedJudgingError
from lab.plans.plan import CONTROLLER, DLEDGER, MASTER_SLAVE, Plan
from lab.plans.planfile import build_plan, tables_text
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.stored.outcome import RECOVERY, Outcome
from lab.systems.rocketmq.send_ok import in_sync_copies
from lab.systems.rocketmq.setting_values import with_defaults

FAULT: Final = "gone"
"""The id of the domain's failure in its plan."""
FILE: Final = "proof.jsonl"
"""The file with the finished runs, next to the plans."""
HEAD: Final = (
    "what fails",
    "lost",
    "downtime",
    "queues affected",
    "noticed after",
    "what would have helped",
    "command",
)
NOTHING_LOST: Final = {"unknown": "undecided", "invalid": "none, but invalid"}
"""What the table says if no message is proven lost although the run is not valid."""
MOMENT_S: Final = 0.5
"""In seconds: a shorter outage only delays a send a little."""


@dataclass(frozen=True, slots=True)
class Row:
    """What the failure of one domain cost. ``away_s`` is None if sends did not work again before the domain itself was
    back."""

    thing: str
    nodes: tuple[str, ...]
    verdict: str
    lost: int
    acknowledged: int
    outage_of: str
    away_s: float | None
    queues: int
    queues_all: int
    noticed: str
    helps: str
    command: str
    problem: str = ""
    report: str = ""

    @property
    def rank(self) -> tuple[float, ...]:
        """The sort key; the worst row has the smallest."""
        outage_of = float("inf") if self.away_s is None else self.away_s
        return (not self.problem, -self.lost, self.verdict == "valid", -outage_of, -self.queues)

    def cells(self) -> tuple[str, ...]:
        """Return the row's cells, in the order of `HEAD`."""
        if self.problem:
            return (self.thing, "?", "?", "?", "?", self.problem, self.command)
        lost = f"{self.lost:,} of {self.acknowledged:,}" if self.lost else NOTHING_LOST.get(self.verdict, "nothing")
        queues = f"{self.queues} of {self.queues_all}"
        return (self.thing, lost, self.outage_of, queues, self.noticed, self.helps or "–", self.command)

    def to_json(self) -> dict[str, Any]:
        """Return the row for programs."""
        return {name: getattr(self, name) for name in self.__slots__}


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
    return [
        row_of(domain, worst_run(runs.of(cell)).outcome, shlex.join(lab_command("run", str(folder / cell.scenario))))
        for domain, cell in zip(domains, cells, strict=True)
    ]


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


def row_of(domain: FailureDomain, outcome: Outcome, command: str) -> Row:
    """Return the row for the outcome of a run: what the failure of this domain cost."""
    if not outcome.ran:
        return Row(
            domain.title, domain.nodes, "", 0, 0, "", None, 0, 0, "", "", command, outcome.reason.splitlines()[0]
        )
    outage, outage_s = outage_of(next((fault.rto or {} for fault in outcome.faults if fault.id == FAULT), {}))
    lost = outcome.lost or 0
    return Row(
        domain.title,
        domain.nodes,
        outcome.verdict,
        lost,
        outcome.acknowledged or 0,
        outage,
        outage_s,
        outcome.examined.get("affected", 0),
        outcome.examined.get("queues", 0),
        _noticed_text(outcome.examined.get("noticed")),
        remedy_for(domain, lost=lost > 0, stays=outage_s is None),
        command,
        report=outcome.report or "",
    )


def _noticed_text(row: dict[str, Any] | None) -> str:
    """Return how soon the monitoring reported the fault."""
    if row is None or row["after"] is None:
        return "never"
    return f"{row['after'][1]:.1f} s"


def outage_of(recovery: dict[str, Any]) -> tuple[str, float | None]:
    """Return how long sends to the worst queue failed, as text and in seconds."""
    state = recovery.get("state", RecoveryState.NO_DATA)
    if state in (RecoveryState.NONE_VISIBLE, RecoveryState.NO_DATA):
        return "not at all", 0.0
    lower, upper = recovery["rto"]
    if state == RecoveryState.RECOVERED and upper is not None:
        return ("a moment" if upper < MOMENT_S else f"{lower:.1f}–{upper:.1f} s"), upper
    return "longer than it was gone" if state == RecoveryState.NEVER_BACK else "until it is back", None


def remedy_for(domain: FailureDomain, *, lost: bool, stays: bool) -> str:
    """Return the setting that would have avoided the worst consequence. Empty if the failure had none."""
    lab_cluster = domain.lab_cluster
    broker, master = lab_cluster.settings["broker"], lab_cluster.settings.get("master", {})
    without_replica = min(lab_cluster.sizes) == 1
    if lost and domain.kind in ("host", "room") and broker["flushDiskType"] == "ASYNC_FLUSH":
        return "flushDiskType=SYNC_FLUSH"
    if lost and without_replica:
        return "a slave on another host, brokerRole=SYNC_MASTER"
    if lost and lab_cluster.mode == CONTROLLER and in_sync_copies(with_defaults(broker)) < 2:
        return "allAckInSyncStateSet=true, minInSyncReplicas=2"
    if lost and master.get("inSyncReplicas") == "1":
        return "inSyncReplicas=2"
    if lost and master.get("brokerRole") == "ASYNC_MASTER":
        return "brokerRole=SYNC_MASTER"
    if not stays:
        return ""
    brokers = [node for node in domain.nodes if not node.startswith("namesrv")]
    shares = len({node.rpartition("-")[0] for node in brokers}) < len(brokers)
    masters = sum(node.endswith("-0") for node in brokers)
    if lab_cluster.mode == DLEDGER:
        return f"members in three {domain.kind}s: a majority must be left"
    if lab_cluster.mode == CONTROLLER and not shares:
        return "three brokers in the group" if min(lab_cluster.sizes) < 3 else ""
    if lab_cluster.mode == MASTER_SLAVE and brokers and not masters:
        return "a second slave: the master waits for one of them"
    if lab_cluster.mode == MASTER_SLAVE and len(domain.masters) == masters:
        return "enableDLegerCommitLog=true with three members: another takes over by itself"
    return (
        f"replicas that do not share a {domain.kind}" if not without_replica else "a slave, or a DLedger group of three"
    )
