"""Renders findings and proof for a terminal, as Markdown and as an HTML page. Names from the audited cluster cannot add
markup to any of them."""

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from checkers.report.text_tables import render_columns, render_markdown
from lab.audit.finding import SEVERITY_TEXT, Finding, Severity
from lab.audit.proof import HEAD, Row
from lab.settings.formats.text_files import places_text
from lab.systems.rocketmq.deployment.cluster import SHARED, Cluster

TEMPLATE: Final = "audit/audit.html.j2"
MARKED: Final = str.maketrans({mark: f"\\{mark}" for mark in "\\`*_{}[]<>|#"})


def overview(cluster: Cluster) -> Iterator[str]:
    """Yield the topology as the audit has understood it, with one line for each group."""
    servers = ", ".join(server.address for server in cluster.name_server) or "none"
    yield f"name servers: {servers}"
    for name, members in cluster.groups.items():
        kind = ", ".join(broker.role for broker in members)
        if members[0].members:
            kind = f"DLedger group of {members[0].members}"
        elif members[0].appointed:
            kind = f"group of {len(members)}, controllers appoint its master"
        where = ", ".join(broker.address for broker in members)
        yield f"{name}: {kind} ({where})"
    if skipped := [remark.where for remark in cluster.unread if not remark.advice]:
        yield f"not read as files of brokers, since they are documents or programs: {places_text(skipped)}"
    lacking = [
        domain
        for domain in SHARED
        if domain != "disk" and not any(getattr(broker, domain) for broker in cluster.broker)
    ]
    if lacking:
        yield f"unknown: which {', '.join(lacking)} they share; --save FILE writes the topology, which you can complete"


def render_terminal(cluster: Cluster, findings: Sequence[Finding], rows: Sequence[Row], notes: Sequence[str]) -> str:
    """Return the report for a terminal."""
    lines = [*overview(cluster), ""]
    for severity in Severity:
        of_severity = [finding for finding in findings if finding.severity is severity]
        if of_severity:
            lines.append(f"{SEVERITY_TEXT[severity]}:")
        for finding in of_severity:
            lines += [
                f"  {finding.problem}",
                f"      {finding.where}",
                f"      costs:  {finding.cost}",
                f"      change: {finding.change}",
            ]
    if not findings:
        lines.append("these settings have no single point of failure; --prove lets each failure domain fail once")
    lines += [f"note: {note}" for note in notes]
    if rows:
        lines += ["", *render_columns([HEAD, *(row.cells() for row in rows)])]
    return "\n".join(map(_printable, lines))


def render_markdown_page(
    cluster: Cluster, findings: Sequence[Finding], rows: Sequence[Row], notes: Sequence[str]
) -> str:
    """Return the report as Markdown, for documents and issues."""
    parts = [*(f"* {_marked(line)}" for line in overview(cluster)), ""]
    if findings:
        cells = [
            [*map(_marked, (finding.problem, finding.where, finding.cost, finding.change))] for finding in findings
        ]
        parts += [render_markdown(("finding", "where", "costs", "change"), cells), ""]
    if rows:
        cells = [[*map(_marked, row.cells()[:-1]), f"`{_printable(row.command)}`"] for row in rows]
        parts += [render_markdown(HEAD, cells), ""]
    parts += [f"{_marked(note)}." for note in notes]
    return "\n".join(parts).rstrip() + "\n"


def render_html(
    cluster: Cluster, findings: Sequence[Finding], rows: Sequence[Row], notes: Sequence[str], folder: Path = Path()
) -> str:
    """Return the report as one HTML file, which loads nothing from a network. Its links are relative to `folder`."""
    from lab.stored.html_pages import render_page

    links = {
        row.report: os.path.relpath(row.report, folder) for row in rows if row.report and Path(row.report).exists()
    }
    values: dict[str, Any] = {"overview": [*overview(cluster)], "findings": findings, "rows": rows, "notes": notes}
    return render_page(TEMPLATE, head=HEAD, severity_text=SEVERITY_TEXT, links=links, **values).decode()


def _marked(text: str) -> str:
    """Escape text for Markdown."""
    return _printable(text).translate(MARKED)


def _printable(text: str) -> str:
    return "".join(letter if letter.isprintable() else "\N{REPLACEMENT CHARACTER}" for letter in text)
