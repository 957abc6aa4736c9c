"""Carries out `lab audit --save` and `--prove` for an audited cluster, and writes their files."""

import hashlib
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from checkers.document.blocks import Block, Paragraph, Section, Table
from checkers.safe_files import replace_file
from checkers.text.formatting import joined
from lab.advice.audit.proof.costs import add_queue_counts, cost_of, worst_first
from lab.advice.audit.proof.failure_domains import (
    PROMOTION_S,
    FailureDomain,
    all_failure_domains,
    failure_plan_tables,
    plan_file_name,
    representative_domains,
)
from lab.advice.brokers.rocketmq.deployment.cluster import DeployedCluster, write_cluster
from lab.advice.brokers.rocketmq.deployment.lab_clusters import lab_clusters
from lab.advice.brokers.rocketmq.deployment.overview import overview
from lab.advice.findings.finding import SEVERITY_TEXT, Finding
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell, render_outcome
from lab.batch.table.documents import write_documents
from lab.batch.table.figures import DOWNTIME
from lab.batch.table.result import BatchResult, CellResult
from lab.errors import InterruptedJudgingError, PlanError, deferred_write_error
from lab.hosts.privileges.sudo_user import lab_command
from lab.plan.plan import OWN_MONITOR
from lab.plan.planfile import build_plan, store_plan, tables_text
from lab.show import Show, progress_display

FILE: Final = "proof.jsonl"
"""The file with the finished runs, next to the plans."""
PAGE: Final = "report.html"

Proven = tuple[CellResult, dict[str, Any]]
"""The run of a failure domain, and what the failure cost."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProofRequest:
    """The options of `--prove`."""

    folder: Path
    """Gets the plans and the pages."""
    runs_folder: Path
    execution: Execution
    only: tuple[str, ...] = ()
    """Words of which a domain's title must have one; empty for all domains."""
    quick: bool = False
    system: str = ""
    """Empty for our own nodes."""
    release: str = ""
    monitor: str = OWN_MONITOR


def save_topology(cluster: DeployedCluster, path: Path) -> None:
    """Write the cluster as a file that `lab audit` reads."""
    with deferred_write_error():
        replace_file(path, write_cluster(cluster).encode(), is_named=True, makes_folder=True)


def prove_and_report(
    cluster: DeployedCluster, findings: Sequence[Finding], request: ProofRequest
) -> tuple[BatchResult, list[dict[str, Any]]]:
    """Carry out `--prove`: let each host, disk and other part of the cluster fail in a test run, and write the reports
    and the topology into the request's folder. Return the result, and what each failure cost, the worst first."""
    request.execution.refuse_shared_cores()
    clusters, limits = lab_clusters(cluster, request.system)
    domains = _chosen_domains([*all_failure_domains(cluster, clusters)], request)
    if not request.system:
        limits.append(
            "the proof ran on the built-in brokers, which keep more promises than Apache's; "
            "--system rocketmq with --version runs Apache's"
        )
    if any(domain.kind == "disk" and domain.masters for domain in domains):
        limits.append(
            f"where a master lost its disk, the lab promoted a slave after {PROMOTION_S} s; add your operator's time"
        )
    proven = sorted(prove(domains, request, progress_display()), key=lambda pair: worst_first(pair[1]))
    costs = [cost for _, cost in proven]
    helped = (f"for {cost['thing']}: {cost['helps']}. These runs did not test that." for cost in costs if cost["helps"])
    errors = [finding.problem for finding in findings if finding.is_error and not finding.is_accepted]
    result = BatchResult(
        "What fails together",
        [cell for cell, _ in proven],
        "failure",
        change=next(helped, ""),
        doubts=[f"Apart from these runs, the audit finds: {joined(errors, 2)}."] if errors else [],
        limits=limits,
        appendix=about_cluster(cluster, findings),
    )
    write_documents(result, request.folder / PAGE)
    with deferred_write_error():
        replace_file(request.folder / "topology.toml", write_cluster(cluster).encode())
    return result, costs


def about_cluster(cluster: DeployedCluster, findings: Sequence[Finding]) -> list[Block]:
    """Return the sections of the page that need no run."""
    head = ("finding", "risk", "where", "costs", "change")
    rows = [(each.problem, SEVERITY_TEXT[each.severity], each.where, each.cost, each.change) for each in findings]
    settings = Table.of(head, rows) if findings else Paragraph("No single point of failure.")
    return [Section("The cluster", [*map(Paragraph, overview(cluster))]), Section("What the audit finds", [settings])]


def prove(domains: Sequence[FailureDomain], request: ProofRequest, show: Show) -> list[Proven]:
    """Let each of the domains fail in a run of its own, unless an earlier call has run the same plan. Raises
    InterruptedJudgingError after Ctrl-C."""
    folder = request.folder / "plans"
    if not (folder / FILE).exists() and any(folder.glob("*.json")):
        show.line(f"{folder} has rows of another release; the proof starts again from the beginning")
    options = {"system": request.system, "release": request.release, "monitor": request.monitor}
    tables = {plan_file_name(domain): failure_plan_tables(domain, **options) for domain in domains}
    cells = [_cell(domain, tables[plan_file_name(domain)]) for domain in domains]
    out = request.runs_folder
    with TableRuns(folder / FILE, "failure domains", out, request.execution, show, add_queue_counts) as runs:
        for name, plan in tables.items():
            store_plan(folder / name, tables_text(plan))
        runs.carry_out(
            cells,
            lambda cell, *_: build_plan(tables[cell.scenario], str(folder / cell.scenario)),
            describe=lambda cell, outcome: f"{cell.text}: {render_outcome(outcome)}",
        )
    if runs.interrupted:
        raise InterruptedJudgingError("the proof was interrupted; run the same command again to continue from here")
    proven = []
    for domain, cell in zip(domains, cells, strict=True):
        command = shlex.join(lab_command("run", str(folder / cell.scenario)))
        result = runs.result(cell, row=domain.title, text="", command=command)
        cost = cost_of(domain, result.worst.outcome, command)
        facts = {
            DOWNTIME.label: "",  # the lab chooses how long a domain stays away
            "sends down": cost["outage_of"],
            "queues affected": f"{cost['queues']} of {cost['queues_all']}" * (not cost["problem"]),
            "noticed after": cost["noticed"],
            "what would have helped": cost["helps"],
        }
        proven.append((replace(result, facts=facts), cost))
    return proven


def _cell(domain: FailureDomain, tables: dict[str, Any]) -> Cell:
    """Return the cell that runs the plan of a domain once. With its digest, a changed plan runs again."""
    digest = hashlib.sha256(tables_text(tables).encode()).hexdigest()
    seed, rate = tables["seed"], tables["load"]["rate"]
    return Cell(plan_file_name(domain), domain.title, "", None, seed, rate, more_runs=0, fingerprint=digest)


def _chosen_domains(domains: list[FailureDomain], request: ProofRequest) -> list[FailureDomain]:
    """Return the domains that `--quick` and `--only` leave. Raises PlanError if `--only` matches none."""
    if request.quick:
        domains = [*representative_domains(domains)]
    if not request.only:
        return domains
    chosen = [domain for domain in domains if any(word in domain.title for word in request.only)]
    if not chosen:
        raise PlanError(f"--only: no such failure domain; there are {'; '.join(domain.title for domain in domains)}")
    return chosen
