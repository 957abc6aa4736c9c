"""Renders findings and proof for a terminal, as Markdown and as an HTML page. Names from the audited cluster cannot add
markup to any of them."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from checkers.text.escaping import printable
from checkers.text.tables import render_columns, render_markdown
from lab.audit.proof.rows import HEAD, Row
from lab.audit.report import escape_markdown
from lab.findings.finding import SEVERITY_TEXT, Finding
from lab.systems.rocketmq.deployment.cluster import DeployedCluster
from lab.systems.rocketmq.deployment.overview import overview

TEMPLATE: Final = "audit/audit.html.j2"


def proof_text(rows: Sequence[Row], *, as_markdown: bool) -> str:
    """Return the table of `--prove`, with one row for each failure domain, for a terminal or as Markdown."""
    if as_markdown:
        return render_markdown(
            HEAD, [[*map(escape_markdown, row.cells()[:-1]), f"`{printable(row.command)}`"] for row in rows]
        )
    return "\n".join(map(printable, render_columns([HEAD, *(row.cells() for row in rows)])))


def render_markdown_page(
    cluster: DeployedCluster, findings: Sequence[Finding], rows: Sequence[Row], notes: Sequence[str]
) -> str:
    """Return the report as Markdown, for documents and issues."""
    parts = [*(f"* {escape_markdown(line)}" for line in overview(cluster)), ""]
    if findings:
        cells = [
            [*map(escape_markdown, (finding.problem, finding.where, finding.cost, finding.change))]
            for finding in findings
        ]
        parts += [render_markdown(("finding", "where", "costs", "change"), cells), ""]
    if rows:
        parts += [proof_text(rows, as_markdown=True), ""]
    parts += [f"{escape_markdown(note)}." for note in notes]
    return "\n".join(parts).rstrip() + "\n"


def render_html(
    cluster: DeployedCluster,
    findings: Sequence[Finding],
    rows: Sequence[Row],
    notes: Sequence[str],
    folder: Path = Path(),
) -> str:
    """Return the report as one HTML file, which loads nothing from a network. Its links are relative to `folder`."""
    from lab.finished_runs.html_pages import render_page

    links = {
        row.report: os.path.relpath(row.report, folder) for row in rows if row.report and Path(row.report).exists()
    }
    values: dict[str, Any] = {"overview": [*overview(cluster)], "findings": findings, "rows": rows, "notes": notes}
    return render_page(TEMPLATE, head=HEAD, severity_text=SEVERITY_TEXT, links=links, **values).decode()
