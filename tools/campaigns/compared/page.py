"""Renders the page of `make compared`, our broker against Apache's: a table for each mode, and commands to repeat."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from checkers.declarations.words import Words
from checkers.report.terminal import loss_text, recovery_text
from checkers.results.summary import RecoveryState, outage_text
from checkers.text.tables import render_markdown
from lab.batch.origin import render_origins
from tools.campaigns.compared.cells import Cell, ComparisonTable
from tools.campaigns.compared.results import Result

HEAD: Final = """# Compared with Apache RocketMQ

The same fault, seed, schedule, load and client on our nodes and on Apache's releases. The fault hits the node that
takes the writes, once. A table has the rows in which the systems differ, and each of its cells has

- the verdict: whether every promise was kept;
- if it was measured, how long sends failed from the fault on, between a proven lower and an upper bound;
- how many acknowledged messages were lost.

*Client* is the library that applications use, and how often it asks for all routes again; 30 s is RocketMQ's default.
Python is ours: beside its polls it asks for the route as soon as a broker refuses a request or does not answer. Java is
RocketMQ's own, which waits for its next poll. Where that is the longest wait, it determines the result of every system.

A SYNC_MASTER of 5.x has `inSyncReplicas=2` here, since by default it waits for no slave.
"""
USAGE: Final = """## Run it again

`make compared` runs the cells that have no result yet (two hours for all) and writes this page; do not edit it.

| `make compared ARGS=…` | |
| --- | --- |
| `"--only '*/dledger/kill/*'"` | a part of the cells: system/mode/fault/client |
| `"--runs 3"` | three seeds of each |
| `--again` | runs cells again that have a result |
| `--list` | prints the commands and runs nothing |
"""
NOTHING: Final = "not run yet"
IN_ORIGIN: Final = frozenset({"brokerlab", "commit", "kernel"})
"""The versions of a run that its origin names already."""


def page(comparison: ComparisonTable, results: Sequence[Result]) -> str:
    """Render the page. Below each table are the reasons for verdicts other than valid."""
    names = {cell.name for cell in comparison.cells}
    shown_results = [result for result in results if result.cell in names]
    parts = [HEAD]
    for mode, title in comparison.modes.items():
        cells = [cell for cell in comparison.cells if cell.mode == mode]
        parts += [
            f"## {title}\n",
            _table(comparison, cells, shown_results),
            _promises(comparison, cells, shown_results),
        ]
        parts.append(_reasons(cells, shown_results))
    return "\n".join(
        part for part in (*parts, _facts(shown_results, len(comparison.cells)), USAGE, _commands(comparison)) if part
    )


def result_text(result: Result) -> str:
    """Render the result of one run."""
    if not result.ran:
        return "did not run"
    lost = loss_text(result.rpo, Words(acknowledgement="SEND_OK"))
    downtime = () if result.rto is None else (rto_text(result.rto),)
    return " · ".join((f"**{result.verdict}**", *downtime, f"{'0' if lost == 'nothing' else lost} lost"))


def rto_text(row: Mapping[str, Any] | None) -> str:
    """Render how long sends failed.

    If they failed until the fault was healed, the time from the healing on is named, too.
    """
    if row is None or row["state"] != RecoveryState.AFTER_HEAL:
        return recovery_text(row)
    if row["rto"][1] is not None:
        return f"{recovery_text(row)}, of which {outage_text(row['after_heal'])} after the healing"
    after_heal = row.get("after_heal")  # measured by a release that cut the outage at the healing
    recovery = (
        "never back"
        if after_heal is None or after_heal[1] is None
        else f"then {after_heal[0]:.2f}–{after_heal[1]:.2f} s"
    )
    return f"all {row['rto'][0]:.1f} s of the fault, {recovery}"


def _facts(results: Sequence[Result], cells: int) -> str:
    ran = [result for result in results if result.ran]
    if not ran:
        return "Nothing has been run yet.\n"
    keys = sorted({key for result in ran for key in result.versions} - IN_ORIGIN)
    facts = {
        "runs": f"{len(ran)}, of {len({result.cell for result in ran})} of {cells} cells",
        "seeds": _join_distinct(str(result.seed) for result in ran),
        "versions": ", ".join(f"{key} {_join_distinct(result.versions.get(key) for result in ran)}" for key in keys),
    }
    lines = "\n".join(f"- {key}: {value}" for key, value in facts.items())
    return f"## Measured on\n\n{render_origins(result.origin for result in ran)}\n\n{lines}\n"


def _table(comparison: ComparisonTable, cells: Sequence[Cell], results: Sequence[Result]) -> str:
    """Render the rows of a mode, one for each fault and client that has results.

    Rows in which all systems have the same result are only counted.
    """
    rows = []
    equal_rows = Counter[str]()
    for client, library in comparison.clients.items():
        for fault, title in comparison.faults.items():
            names = [cell.name for cell in cells if (cell.fault, cell.client) == (fault, client)]
            texts = ["<br>".join(result_text(result) for result in results if result.cell == name) for name in names]
            if any(texts) and len(set(texts)) == 1:
                equal_rows[texts[0]] += 1
            elif any(texts):
                rows.append([title, library, *(text or NOTHING for text in texts)])
    parts = [
        f"All systems have the result {text} in {count} of the combinations of fault and client."
        for text, count in equal_rows.items()
    ]
    if rows:
        parts.append(render_markdown(("fault", "client", *comparison.systems.values()), rows))
    return "\n\n".join(parts or ["Nothing has been run yet."]) + "\n"


def _promises(comparison: ComparisonTable, cells: Sequence[Cell], results: Sequence[Result]) -> str:
    """Render what SEND_OK promises in each system, since the verdicts depend on it."""
    lines = []
    for system, title in comparison.systems.items():
        names = {cell.name for cell in cells if cell.system == system}
        promise = _join_distinct(result.promise for result in results if result.cell in names and result.ran)
        if promise:
            lines.append(f"- {title}: {promise}")
    return "What SEND_OK promised:\n\n" + "\n".join(lines) + "\n" if lines else ""


def _reasons(cells: Sequence[Cell], results: Sequence[Result]) -> str:
    """Render the reasons of runs that are not valid or did not run, with equal reasons in one line."""
    names = {cell.name for cell in cells}
    reasons: dict[str, list[str]] = {}
    for result in results:
        if result.cell in names and result.verdict != "valid":
            reason = f"{result.verdict}: {'; '.join(result.why)}"
            reasons.setdefault(reason, []).append(f"{result.cell} (seed {result.seed})")
    if not reasons:
        return ""
    return "Not valid:\n\n" + "\n".join(f"- {', '.join(runs)}: {reason}" for reason, runs in reasons.items()) + "\n"


def _commands(comparison: ComparisonTable) -> str:
    """Render the parts that make up the command of each cell, since a list of all commands would be too long."""
    systems: dict[str, str] = {}
    faults: dict[str, str] = {}
    clients: dict[str, str] = {}
    for cell in comparison.cells:
        system, fault, client = cell.parts()
        systems[f"{comparison.modes[cell.mode]}: {comparison.systems[cell.system]}"] = system
        faults[comparison.faults[cell.fault]] = fault
        clients[comparison.clients[cell.client]] = client
    lines = [
        "### One cell alone\n",
        "A command has one part of each table, in this order.\n",
    ]
    for title, parts in (("system", systems), ("fault", faults), ("client", clients)):
        lines += [render_markdown((title, "part"), [(name, f"`{part}`") for name, part in parts.items()]), ""]
    return "\n".join([*lines, f"For example `{comparison.cells[0].command()}`.\n"])


def _join_distinct(values: Iterable[object]) -> str:
    return ", ".join(sorted({str(value) for value in values if value}))
