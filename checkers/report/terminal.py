"""Renders the report of a run for a terminal: what was promised, the faults, the checks, and the verdict."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import compress
from typing import Any, Final

from checkers.declarations.check_names import CheckCode, is_check_file, name_of
from checkers.declarations.words import Words
from checkers.facts.service.downtime import downtime_of
from checkers.report.tables import fate_columns, tables
from checkers.results.call_results import CallResult
from checkers.results.exemptions import Exemption
from checkers.results.fault_row import FaultRow, Proof
from checkers.results.result_warnings import OWN_NODES, Figure, marked
from checkers.results.risk import NO_RISK_CELL
from checkers.results.summary import (
    IDLE_CELL,
    Onset,
    RecoveryState,
    further_outages,
    idle_suffix,
    onset_of_record,
    onset_text,
    outage_text,
    time_away,
)
from checkers.results.verdict import Metric, Record, Severity, Validity, Verdict, call_result_of
from checkers.text.escaping import visible_line
from checkers.text.tables import column_widths, render_columns
from checkers.text.wrapping import wrap
lazy from checkers.programs.result import parse_programs_result

WIDTH: Final = 100
REASONS_SHOWN: Final = 12
ROWS_SHOWN: Final = 16
"""How many rows of a table a terminal shows; the page has all."""

EXAMPLES_SHOWN: Final = 5
NOTICEABLE_S: Final = 0.5
FAULT_CHECKS: Final = (CheckCode.RECOVERY_TIME, CheckCode.LOSS_PER_FAULT, CheckCode.FAULTS_PROVEN)
"""Checks whose results are in the table of faults."""

_CALL_COUNTS: Final = ("call ok", "call info", "call fail")
_MARK: Final = {Validity.VALID: "✓", Validity.UNKNOWN: "?", Validity.INVALID: "✗"}
JUDGED_NOTHING: Final = "not exercised"


PhraseOf = Callable[[str, str, Words], str]
"""Returns a finding in a reader's words, from the code of its check and its name; empty if there are none."""


def render_text(verdict: Verdict, *, width: int = WIDTH, phrase_of: PhraseOf = lambda *_: "") -> str:
    """Return the report as text. Sentences are wrapped at `width` columns; tables are as wide as they need.

    `phrase_of` explains the findings that a check has tolerated.
    """
    lines: list[str] = []
    lines += _render_promises(verdict)
    lines += _render_faults(verdict, width)
    lines += _render_crashes(verdict, width)
    lines += _render_logged(verdict, width)
    lines += _render_tables(verdict, width)
    lines += _render_log_anomalies(verdict, width)
    lines += _render_checks(verdict, width, phrase_of)
    lines += _render_exemptions(verdict.excuses, width)
    lines += _render_client_departures(verdict, width)
    lines += _render_verdict(verdict, width)
    return "\n".join(lines) + "\n"


def _wrap(text: str, width: int, first: str, rest: str) -> list[str]:
    return wrap(text, width, rest, first) or [first.rstrip()]


def _render_table(head: Sequence[str], rows: Sequence[Sequence[str]], *, right: Sequence[int] = ()) -> list[str]:
    """Return the lines of a table; the columns in `right` are aligned to the right."""
    rule = ["─" * width for width in column_widths([head, *rows])]
    return [f"  {line}".rstrip() for line in render_columns([head, rule, *rows], right=right)]


def _render_promises(verdict: Verdict) -> list[str]:
    record = verdict.record(CheckCode.ACKNOWLEDGED_SURVIVE)
    table: list[Mapping[str, Any]] = list(record.details.get("by status", ())) if record is not None else []
    if not table:
        return []
    counted = ["sent", *fate_columns(table)]
    rows = [[str(row["status"]), str(row["promise"]), *(f"{row[name]:,}" for name in counted)] for row in table]
    head = ["answer to a send", "promise", *counted]
    return ["What was promised, and what held", *_render_table(head, rows, right=range(2, len(head))), ""]


def count_label(name: str, words: Words) -> str:
    """Return the label of a check's count. Programs read some counts by names that have RocketMQ's SEND_OK."""
    answer = words.acknowledgement or "acknowledged"
    labels = {"SEND_OK": answer, "lost SEND_OK": f"lost {answer}", "undecided SEND_OK": f"undecided {answer}"}
    return labels.get(name, name.removesuffix(", left out"))  # latency has come to include those sends


def own_nodes_text(verdict: Verdict) -> str:
    """Return what keeps a result of the lab's own nodes from being taken for Apache's; empty for other systems."""
    return OWN_NODES if verdict.system == "python" else ""


def claims_text(verdict: Verdict) -> str:
    """Return which statements of a result rest on the system file alone; empty without such a file."""
    file = verdict.claimed_by
    about = "" if verdict.system in ("", file, file.removesuffix(".py")) else f" of {verdict.system}"
    claimed = "replication, fsync and leaders" if verdict.has_messages else "the leaders"
    return f"{claimed}{about} are taken from {file}, not verified" if file else ""


def is_unnoticeable(row: Mapping[str, Any]) -> bool:
    """Tell whether a fault caused neither a failure nor a noticeable gap between two successes. A user's program
    need not report its failures, so a long gap may be an outage."""
    longest_s = time_away(row)[1]
    is_short = longest_s is not None and longest_s + row.get("idle_s", 0) < NOTICEABLE_S
    return bool(row.get("state") == RecoveryState.NONE_VISIBLE and is_short)


def recovery_text(row: Mapping[str, Any] | None) -> str:
    """Return a recovery time of the fault table as text."""
    if row is None or row.get("state") == RecoveryState.NO_DATA:
        return IDLE_CELL if row and row.get("idle_s") else "no data"
    away = time_away(row)
    figure = outage_text(away) + idle_suffix(row)
    if is_unnoticeable(row):
        return f"none seen ({figure})" if away[1] else "none seen"
    if row.get("state") == RecoveryState.NEVER_BACK:
        return f"not back ({figure})"
    return f"{figure}, same outage" if is_same_outage(row) else figure


def is_same_outage(row: Mapping[str, Any]) -> bool:
    """Tell whether a fault's downtime repeats that of another fault. Earlier releases did not say whose it is."""
    if "began_after" in row:
        return bool(row["began_after"] == Onset.OTHER_FAULT)
    return bool(row.get("shared_with") or row.get("with_later_faults"))


def extent_text(row: Mapping[str, Any] | None, words: Words) -> str:
    """Return what follows a fault's downtime: what was down, and whether that began only after the healing."""
    if row is None or served_until_text(row):
        return ""
    downtime = downtime_of(row)
    is_late = "is_longest" not in row and row.get("began_after") == Onset.HEALING
    return ", ".join(filter(None, (downtime.label(words) if downtime else "", onset_text(Onset.HEALING) * is_late)))


def further_outage_cells(verdict: Verdict) -> Iterator[tuple[str, str, str]]:
    """Yield for each outage that is no fault's downtime after what it began, when it was, and its length."""
    titles = {fault.id: fault.title for fault in verdict.fault_rows} if len(verdict.faults) > 1 else {}
    for outage in further_outages(verdict.outages):
        begin, end = outage["certain"]
        onset = onset_text(onset_of_record(outage), titles.get(outage.get("fault", ""), ""))
        yield onset, f"{begin:.1f}–{end:.1f} s", downtime_text(outage, verdict.words)


def served_until_text(row: Mapping[str, Any] | None) -> str:
    """Return what stands in place of a downtime that began only with a later fault, as earlier releases stored it."""
    return f"began only at {row['served_until']:.1f} s" if row and "served_until" in row else ""


def downtime_text(row: Mapping[str, Any] | None, words: Words) -> str:
    """Return a recovery time of the fault table as text, followed by what was down."""
    if served := served_until_text(row):
        return served
    return ", ".join(filter(None, (recovery_text(row), extent_text(row, words))))


def loss_text(row: Mapping[str, Any] | None, words: Words) -> str:
    """Return as text how many messages a fault cost."""
    if row is None:
        return "not measured"
    low, high = row["rpo_count"]
    if not high and not row["lost weaker"]:
        return "nothing"
    parts = []
    if high:
        count = f"{low:,}" if low == high else f"{low:,}–{high:,}"
        age = f", {row['rpo_time'][0]:.2f}–{row['rpo_time'][1]:.2f} s of sends" if row["rpo_time"][1] else ""
        parts.append(f"{count} {count_label('SEND_OK', words)}{age}")
    if row["lost weaker"]:
        parts.append(f"{row['lost weaker']:,} weaker")
    warning = " (nearest fault)" if row.get("proven") is False else ", same loss" if row.get("shared_with") else ""
    return "; ".join(parts) + warning


def never_handled_by_fault(verdict: Verdict) -> Counter[str]:
    """Count, by the id of a fault, the stored messages that consumers never handled because of it."""
    counts: Counter[str] = Counter()
    for cause in verdict.summary.causes:
        if cause.outcome == "never handled" and cause.faults:
            counts[cause.faults[-1]] += cause.messages
    if record := verdict.record(CheckCode.PROGRAMS_GO_ON):
        for flow in parse_programs_result(record.details).flows:
            counts.update(flow.dropped)
    return counts


def _proof_text(fault: FaultRow) -> str:
    if fault.has_unknown_outcome:
        return "outcome unknown"
    words = {Proof.TRUE: "proven", Proof.FALSE: "DISPROVEN", Proof.NOT_NEEDED: "not needed"}
    injected = words.get(fault.injection_proof, "UNPROVEN")
    healed = words.get(fault.healing_proof, "UNPROVEN")
    are_both_proven = fault.injection_proof is Proof.TRUE and fault.healing_proof is Proof.TRUE
    if are_both_proven or fault.healing_proof is Proof.NOT_NEEDED:
        return f"{injected}, no effect" if fault.is_without_effect else injected
    return f"{injected}, heal {healed}"


def _render_faults(verdict: Verdict, width: int) -> list[str]:
    """Return the table of faults, without the columns of checks that have not run, as when only one was asked for."""
    if not verdict.faults and not verdict.outages:
        return ["Faults: none", ""]
    rows = []
    for fault in verdict.fault_rows:
        targets = ", ".join(fault.targets) or ("–" if fault.has_failed else "all")
        begin = fault.injection.begin_s
        end = fault.healing.end_s
        duration = f"{begin:.1f}–{end:.1f} s" if fault.is_healed else f"{begin:.1f} s on"
        targets_width = max(14, width // 5)
        rows.append(
            [
                fault.title,
                targets if len(targets) <= targets_width else targets[: targets_width - 1] + "…",
                duration,
                _proof_text(fault),
                downtime_text(fault.rto, verdict.words),
                NO_RISK_CELL if fault.no_risk else loss_text(fault.rpo, verdict.words),
            ]
        )
    rows += [[onset, "", when, "", length, ""] for onset, when, length in further_outage_cells(verdict)]
    downtime = marked("downtime", Figure.DOWNTIME, verdict.remarks)
    # A verdict does not count by fault the keys that a user's consumers have dropped; its finding names those stops.
    lost = "lost by brokers" if verdict.subject and verdict.summary.never_handled else "lost"
    head = ["fault", "on", "when", "proof", downtime, lost]
    has_downtime = verdict.record(CheckCode.RECOVERY_TIME) is not None
    has_losses = verdict.has_messages and verdict.record(CheckCode.LOSS_PER_FAULT) is not None
    is_shown = (True, True, True, True, has_downtime, has_losses)
    head, *rows = ([*compress(row, is_shown)] for row in (head, *rows))
    return ["Faults", *_render_table(head, rows), ""]


def example_lines(result: CallResult | None) -> list[str]:
    """Return the operations of a counter-example below the faults of their time. A cross marks the impossible one."""
    if result is None:
        return []
    lines = []
    for heading, one in zip(result.example_headings(), result.example, strict=True):
        if heading:
            lines.append(visible_line(heading))
        lines.append(f"{'✗' if one.is_impossible else ' '} {visible_line(one.render())}")
    if hidden := result.example_size - len(result.example):
        lines.append(f"  and {hidden:,} more")
    return lines


def _render_log_anomalies(verdict: Verdict, width: int) -> list[str]:
    rows = []
    for anomaly in verdict.linearizable.anomalies if verdict.linearizable else ():
        text = f"{anomaly.of}: {anomaly.render()}{' (allowed)' if anomaly.is_allowed else ''}. {anomaly.text}"
        rows += _wrap(visible_line(text), width, "  • ", "    ")
    return ["What is not linearizable", *rows, ""] if rows else []


def _render_crashes(verdict: Verdict, width: int) -> list[str]:
    rows = [
        row
        for report in verdict.crashes
        for line in report.render()
        for row in _wrap(visible_line(line.lstrip()), width, "    " if line.startswith(" ") else "  ", "      ")
    ]
    return ["What the crashes left", *rows, ""] if rows else []


def _render_exemptions(exemptions: Sequence[Exemption], width: int) -> list[str]:
    rows = []
    for exemption in exemptions:
        rows += _wrap(visible_line(exemption.render()), width, "  • ", "    ")
    return ["Excuses", *rows, ""] if rows else []


def _render_client_departures(verdict: Verdict, width: int) -> list[str]:
    rows = []
    for departure in verdict.client_departures:
        rows += _wrap(visible_line(departure.render()), width, "  ", "    ")
    return ["Where the clients depart from their library's defaults", *rows, ""] if rows else []


def _render_logged(verdict: Verdict, width: int) -> list[str]:
    quoted = [row for line in verdict.logged for row in _wrap(visible_line(line.render()), width, "  ", "      ")]
    return ["Unusual lines of the nodes and clients", *quoted, ""] if quoted else []


def _render_tables(verdict: Verdict, width: int) -> list[str]:
    """Return the brief tables of the checks. A long table is cut to ROWS_SHOWN rows; those with a problem come
    first."""
    lines: list[str] = []
    for table in tables(verdict):
        if not table.brief:
            continue
        row_numbers = sorted([*table.bad, *(n for n in range(len(table.rows)) if n not in table.bad)][:ROWS_SHOWN])
        lines += [table.title, *_render_table(table.head, [table.rows[n] for n in row_numbers], right=table.right)]
        if len(row_numbers) < len(table.rows):
            lines.append(f"  and {len(table.rows) - len(row_numbers)} more rows in the report")
        lines += _wrap(table.note, width, "  ", "  ") if table.note else []
        lines.append("")
    return lines


def render_check(verdict: Verdict, record: Record, meanings: Mapping[str, str], *, width: int = WIDTH) -> str:
    """Return the full result of one check: its findings with their `meanings` and examples, its figures, and its
    tables."""
    result = f"{JUDGED_NOTHING}: {record.judged_nothing}" if record.judged_nothing else record.valid.word
    result += f" ({record.remark})" if record.remark else ""
    lines = [f"{record.name}: {result}", f"  {record.title}{f' ({record.mode})' if record.mode else ''}", ""]
    kinds = dict.fromkeys((anomaly.type, anomaly.severity) for anomaly in record.anomalies)
    for kind, severity in kinds:
        anomalies = [anomaly for anomaly in record.anomalies if (anomaly.type, anomaly.severity) == (kind, severity)]
        label = kind if severity is Severity.VIOLATION else f"{kind} ({severity.value})"
        count = record.counts.get(label, len(anomalies))
        lines.append(f"{count:,} × {label}")
        if meaning := meanings.get(kind):
            lines += _wrap(meaning, width, "  ", "  ")
        for anomaly in anomalies[:EXAMPLES_SHOWN]:
            lines += _wrap(anomaly.text, width, "  • ", "    ")
        if count > EXAMPLES_SHOWN:
            lines.append(f"  and {count - EXAMPLES_SHOWN:,} more")
        lines.append("")
    if record.checker == CheckCode.OPERATIONS_LINEARIZABLE and (example := example_lines(call_result_of(record))):
        lines += [*example, ""]
    finding_labels = {
        f"{kind}{'' if severity is Severity.VIOLATION else f' ({severity.value})'}" for kind, severity in kinds
    }
    for reason in record.reasons_without_anomalies:
        lines += _wrap(reason, width, "  • ", "    ")
    counts = {name: count for name, count in record.counts.items() if name not in finding_labels}
    figures = [(count_label(name, verdict.words), f"{count:,}") for name, count in counts.items()]
    figures += [(name, _figure_text(value)) for name, value in record.metrics.items()]
    figures += [(f"{name} covered", f"{share:.0%}") for name, share in record.coverage.items()]
    if figures:
        names, values = (max(len(row[column]) for row in figures) for column in range(2))
        lines += [*(f"  {name.ljust(names)}  {value.rjust(values)}" for name, value in figures), ""]
    lines += _render_exemptions(record.excuses, width)
    if record.checker in FAULT_CHECKS:
        lines += _render_faults(verdict, width)
    for table in () if is_check_file(record.checker) else tables(verdict):  # a user's check runs beside all others
        lines += [table.title, *_render_table(table.head, table.rows, right=table.right)]
        lines += [*(_wrap(table.note, width, "  ", "  ") if table.note else []), ""]
    return "\n".join(lines).rstrip()


def _figure_text(value: Metric) -> str:
    if isinstance(value, tuple):
        return "–".join(_figure_text(part) for part in value)
    return "∞" if value == float("inf") else f"{value:,.6g}"


def _counts_text(record: Record, words: Words, phrase_of: PhraseOf) -> str:
    """Return the most important counts of a record as one line."""
    wanted: dict[str, tuple[str, ...]] = {
        CheckCode.HISTORY_SOUND: ("send ok", "send info", "send fail", "poll ok", "handle ok", *_CALL_COUNTS),
        CheckCode.ACKNOWLEDGED_SURVIVE: (
            "SEND_OK",
            "lost",
            "vanished",
            "lost-weak (note)",
            "unexpected",
            "duplicated",
            "recovered (note)",
        ),
        CheckCode.LOG_FOLLOWS_TIME: ("operations", "order", "disowned"),
        CheckCode.READ_AS_WRITTEN: ("distinct entries", "inconsistent-offsets", "duplicate", "lost-write", "poll-skip"),
        CheckCode.REPLICAS_AGREE: ("dumps", "records", "committed-divergence", "unreconciled-tail", "stranded"),
        CheckCode.ONE_LEADER_PER_TERM: (
            "terms",
            "two-leaders-one-term",
            "stale-ack",
            "impossible-ack",
            "term-regression",
            "double-vote",
        ),
        CheckCode.POSITIONS_GO_FORWARD: (
            "status answers",
            "incarnations",
            "commit-decrease",
            "queue-rollback",
            "commit-beyond-end",
        ),
        CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: (
            "lost-promised",
            "impossible-ack",
            "promised-undecided (undecided)",
            "lost-weak (note)",
        ),
        CheckCode.PROGRESS_WITH_QUORUM: ("obligations", "stall", "never-recovered"),
        CheckCode.ROUTES_LEAD_TO_LEADERS: (
            "answers",
            "stale-route",
            "route-to-dead",
            "route-regression",
            "disagreement",
            "missing-topic",
        ),
        CheckCode.LOSS_PER_FAULT: ("lost SEND_OK", "lost weaker", "undecided SEND_OK"),
        CheckCode.FAULTS_PROVEN: ("faults", "injections proven", "heals proven", "skipped"),
    }
    names = wanted.get(record.checker, tuple(record.counts)[:5])
    texts = []
    for name in filter(record.counts.__contains__, names):
        finding = name.removesuffix(" (note)")
        phrase = phrase_of(record.checker, finding, words) if finding != name else ""
        texts.append(f"{count_label(finding, words)} {record.counts[name]}" + (f" ({phrase})" if phrase else ""))
    return ", ".join(texts)


def _render_checks(verdict: Verdict, width: int, phrase_of: PhraseOf) -> list[str]:
    lines = ["Checks"]
    for record in verdict.records:
        head = f"  {_MARK[record.valid]} {record.name}"
        summary = _counts_text(record, verdict.words, phrase_of)
        if record.judged_nothing:
            head = f"  – {record.name} {JUDGED_NOTHING}"
            summary = record.judged_nothing
        elif record.remark:
            head = f"  – {record.name} {record.remark}"
        lines += _wrap(head + (f": {summary}" if summary else ""), width, "", " " * 13)
    left_out = "is not judged" if verdict.simulated else "does not apply"
    for name, reason in verdict.not_applicable.items():
        lines += _wrap(f"  – {name_of(name)} {left_out}: {reason}", width, "", " " * 13)
    return [*lines, ""]


def _render_verdict(verdict: Verdict, width: int) -> list[str]:
    lines = _wrap(f"Promise: {verdict.promise}", width, "", "  ")
    lines += _wrap(f"Claims: {claims_text(verdict)}", width, "", "  ") if verdict.claimed_by else []
    lines.append(f"Verdict: {visible_line(verdict.headline)}")
    for reason in verdict.why[:REASONS_SHOWN]:
        lines += _wrap(reason, width, "  • ", "    ")
    if len(verdict.why) > REASONS_SHOWN:
        lines.append(f"  • and {len(verdict.why) - REASONS_SHOWN} more reasons in the report")
    lines.append(f"Seed: {verdict.seed}")
    return lines
