"""Renders report.html: a single file that needs no network, in which all texts of a run are escaped.

Its scripts draw the data that `operations` packs. A browser without scripts shows a static chart instead.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from textwrap import shorten
from typing import Any, Final

import msgspec
import numpy as np

from checkers.declarations.check_names import CheckCode, name_of
from checkers.declarations.words import Words
from checkers.facts.drain import excluded_nodes
from checkers.facts.facts import Facts, gather
from checkers.facts.service.downtime import longest_downtime
from checkers.facts.service.group_outages import avoided_group_outages
from checkers.facts.text import describe_event
from checkers.history.builder import load_history
from checkers.history.columns import History
from checkers.history.meta import Meta, StartedSetting
from checkers.node_logs.reading import Start
from checkers.programs.result import parse_programs_result
from checkers.report.assets import assets, pack_data, templates
from checkers.report.chart_outages import outage_bands
from checkers.report.charts import timeline
from checkers.report.cluster_data import cluster_data
from checkers.report.first_screen import FirstScreen, first_screen
from checkers.report.history_page.run_calls import call_section, example_of_run
from checkers.report.history_page.run_queues import queue_section
from checkers.report.leaders_and_faults import faults, leaders
from checkers.report.log_lines import log_lines
from checkers.report.log_result import log_result
from checkers.report.operations import operations
from checkers.report.queue_view import queue_views
from checkers.report.run_description import RunDescription, describe_run
from checkers.report.series import idle_spans_s, read_series
from checkers.report.tables import fate_columns, fault_names, tables
from checkers.report.terminal import (
    JUDGED_NOTHING,
    claims_text,
    count_label,
    downtime_text,
    further_outage_cells,
    loss_text,
    never_handled_by_fault,
    own_nodes_text,
    recovery_text,
)
from checkers.results.call_results import CALL_GATES
from checkers.results.fault_row import FaultRow
from checkers.results.result_warnings import Figure, marked
from checkers.results.risk import NO_RISK_CELL
from checkers.results.verdict import Anomaly, Record, Severity, Validity, Verdict
from checkers.safe_files import replace_file
lazy from checkers.report.key_data import KeyData

OPERATIONS_SHOWN: Final = 8
EVIDENCE_SHOWN: Final = 2000
SETTINGS_SHOWN: Final = 90
RIM: Final = 0.01
"""The share of the run's duration that the charts show before the load begins."""

BRIEF: Final = 3
"""How many kinds of findings are listed beside the name of a check. Its section lists all."""
ANOMALIES_WITH_OPERATIONS: Final = 12
"""For how many anomalies of one kind the operations are listed. The others are shown as a sentence only."""


def _anomaly(history: History, anomaly: Anomaly, with_operations: bool) -> dict[str, Any]:
    indices = anomaly.core or anomaly.ops
    return {
        "type": anomaly.type,
        "severity": anomaly.severity.value,
        "text": anomaly.text,
        "scope": anomaly.scope,
        "fault": anomaly.fault,
        "operations": [describe_event(history, index) for index in sorted(set(indices))[:OPERATIONS_SHOWN]]
        if with_operations
        else [],
        "more": max(0, len(set(indices)) - OPERATIONS_SHOWN) if with_operations else 0,
    }


def _findings(history: History, record: Record) -> list[dict[str, Any]]:
    """Return the findings of a check grouped by type, the worst first, with the operations of the first few."""
    groups: dict[tuple[str, str], list[Anomaly]] = {}
    for anomaly in record.anomalies:
        groups.setdefault((anomaly.type, anomaly.severity.value), []).append(anomaly)
    result: list[dict[str, Any]] = []
    for (kind, severity), anomalies in groups.items():
        name = kind if severity == Severity.VIOLATION.value else f"{kind} ({severity})"
        limit = ANOMALIES_WITH_OPERATIONS if severity != Severity.NOTE.value else 2
        result.append(
            {
                "type": kind,
                "severity": severity,
                "count": record.counts.get(name, len(anomalies)),
                "anomalies": [_anomaly(history, anomaly, number < limit) for number, anomaly in enumerate(anomalies)],
            }
        )
    return result


def _number_text(number: Any) -> str:
    if isinstance(number, (tuple, list)):
        return " – ".join("∞" if part is None or part == float("inf") else f"{part:g}" for part in number)
    if isinstance(number, float):
        return "∞" if number == float("inf") else f"{number:g}"
    return str(number)


def _check(history: History, record: Record, words: Words) -> dict[str, Any]:
    findings = _findings(history, record)
    finding_counts = [f"{one['count']} × {one['type']}" for one in findings if one["severity"] != Severity.NOTE.value]
    warning = JUDGED_NOTHING if record.judged_nothing else record.remark
    return {
        "name": record.name,
        "code": record.checker,
        "title": record.title,
        "valid": "note" if warning else record.valid.word,
        "result": warning or record.valid.word,
        "judged_nothing": record.judged_nothing,
        "mode": record.mode,
        "reasons": record.reasons_without_anomalies,
        "counts": [(count_label(name, words), _number_text(count)) for name, count in record.counts.items()],
        "metrics": [(name, _number_text(metric)) for name, metric in record.metrics.items()],
        "coverage": [(name, f"{share:.1%}") for name, share in record.coverage.items()],
        "findings": findings,
        "brief": ", ".join(finding_counts[:BRIEF]) if record.valid is Validity.INVALID else "",
        "cost": f"{record.cost.wall_ms:.0f} ms",
    }


def _promised(verdict: Verdict) -> list[Mapping[str, Any]]:
    record = verdict.record(CheckCode.ACKNOWLEDGED_SURVIVE)
    return list(record.details.get("by status", ())) if record is not None else []


def _run_properties(
    history: History, verdict: Verdict, description: RunDescription, changed: str | None
) -> list[tuple[str, str]]:
    meta = history.meta
    rows = [
        ("command", description.command),
        ("started", description.date),
        ("changed in its plan", "nothing" if changed == "" else changed or ""),
        ("settings of nodes", description.settings_line),
        ("settings in force", ", ".join(map(_setting_text, meta.started.settings))),
        ("versions", ", ".join(f"{key} {value}" for key, value in description.versions.items())),
        ("run", "" if verdict.subject else verdict.run),
        ("seed", str(verdict.seed)),
        ("system", "the built-in broker" if meta.system == "python" else meta.system),
        ("clients", meta.client),
        ("changed in the clients", "; ".join(departure.render() for departure in verdict.client_departures)),
        ("mode", meta.mode),
        ("workload", meta.workload),
        ("name servers", ", ".join(meta.name_servers)),
        *((f"role {role}", ", ".join(nodes)) for role, nodes in meta.roles.items() if nodes != meta.name_servers),
        ("planted flaws", ", ".join(meta.flaws) or "none"),
        ("events", f"{len(history):,}"),
        ("left out of the final read", ", ".join(sorted(excluded_nodes(history))) or "no node"),
    ]
    return [(name, value) for name, value in (*rows, *_group_rows(meta, verdict)) if value]


def _setting_text(setting: StartedSetting) -> str:
    whose = f" on {setting.node}" if setting.node else f" on each {setting.role}" if setting.role else ""
    return f"{setting.name}={setting.value}{whose} ({setting.source})"


def _group_rows(meta: Meta, verdict: Verdict) -> Iterator[tuple[str, str]]:
    """Yield for each group its nodes, and what an acknowledgement promises there."""
    claimed_by = verdict.claimed_by
    weaker = {promise.group: promise for promise in verdict.summary.weaker_promises}
    for name, group in meta.groups.items():
        if not verdict.has_messages:
            yield name, ", ".join(group.nodes)
            continue
        copies = "one copy" if group.copies == 1 else f"{group.copies} copies"
        promise = f"{meta.words.an_acknowledgement} means {copies}, {'synced' if group.is_synced else 'not synced'}"
        promise = f"{claimed_by} claims that {promise}" if claimed_by else promise
        if name in weaker:
            promise += f"; only {weaker[name].copies} from {weaker[name].since_s:.1f} s on"
        yield name, " · ".join(filter(None, (", ".join(group.nodes), group.role, promise)))


_COUNTED: Final[Mapping[str, str]] = {
    "send_ok": "sends acknowledged",
    "deliveries": "messages delivered",
    "warm_send_ok": "sends acknowledged before the first fault",
    "recovered_send_ok": "sends acknowledged after the last fault",
    "attempts_per_fault": "sends tried during",
    "info_ratio": "at most: share of sends without an answer outside of faults",
    "fault": "faults that came:",
}
_UNOBSERVED: Final = ("deliveries", "info_ratio")
"""The gates about what the output of a user's programs does not show."""
_UNANSWERED_CALLS: Final = "at most: share of operations without an answer outside of faults"


def _gates(verdict: Verdict) -> Iterator[Mapping[str, Any]]:
    """Yield the gates: the activity that a run needs before it may be valid, each with a text and its name in plans."""
    record = verdict.record(CheckCode.HISTORY_SOUND)
    names = fault_names(verdict)
    counted = _COUNTED if verdict.has_messages else {**_COUNTED, **CALL_GATES, "info_ratio": _UNANSWERED_CALLS}
    for gate in record.details.get("gates", ()) if record is not None else ():
        name, _, scope = str(gate["gate"]).partition(" ")
        if verdict.subject and (name in _UNOBSERVED or not gate["required"]) and gate["met"]:
            continue
        label = f"{counted.get(name, '')}{' ' if scope in names or name == 'fault' else ', '}{names.get(scope, scope)}"
        figures = {key: _gate_figure_text(gate[key]) for key in ("actual", "required")}
        yield {**gate, **figures, "what": label.strip(", "), "name": name}


def _gate_figure_text(value: float) -> str:
    return f"{value:,.0f}" if value == int(value) else f"{value:g}"


def _page_data(
    verdict: Verdict, facts: Facts, folder: Path | None, start: Start | None, keys: KeyData | None
) -> dict[str, Any]:
    """Return the data for the scripts of the page: all operations, the faults, the states of the cluster, and the
    nodes' log lines."""
    span = facts.span
    calls = verdict.summary.operations
    begin = span.load_begin / 1e9
    end = max(span.end / 1e9, 0.001)
    drops_ns = [stop.t_ns for stop in keys.dropping_stops()] if keys else []
    return {
        "begin": max(0.0, begin - RIM * (end - begin)),
        "end": end,
        "drained": (span.load_end if "load-end" in span.seen else span.end) / 1e9,
        "operations": operations(facts, [one.line for one in calls.example] if calls else (), keys),
        "faults": faults(facts),
        "example": _example_operations(verdict),
        "outages": outage_bands(verdict),
        "idle": idle_spans_s(facts.history, span),
        "leaders": leaders(facts),
        "words": msgspec.structs.asdict(facts.history.meta.words),
        "claimedBy": verdict.claimed_by,
        "cluster": cluster_data(verdict, facts, folder, start, drops_ns),
        "log": log_lines(folder, start),
    }


def _key_data(verdict: Verdict, facts: Facts) -> KeyData | None:
    """Return the keys of a user's programs; None for a run of the lab's own load, which need not import their code."""
    if not facts.history.meta.traits.from_programs:
        return None
    return KeyData(verdict, facts)


def _example_operations(verdict: Verdict) -> list[dict[str, Any]]:
    """Return the operations of the counter-example, which the timeline draws below the faults."""
    source = verdict.linearizable.worst if verdict.linearizable else verdict.summary.operations
    return [
        {
            "text": one.text,
            "node": one.node,
            "tip": one.render() + one.faults_text,
            "from": one.begin_s,
            "to": one.end_s or one.begin_s,
            "isImpossible": one.is_impossible,
        }
        for one in (source.example if source else ())
    ]


def _without_folder(text: str, folder: Path | None) -> str:
    """Return a text whose paths are relative to the run's folder, since a page may be forwarded."""
    return text if folder is None else text.replace(f"{folder.resolve()}/", "")


def _fault(fault: FaultRow, words: Words, folder: Path | None, dropped: int) -> dict[str, Any]:
    """Return the values for the template's row of a fault. Consumers never handled `dropped` messages for it."""
    evidence_texts = []
    for word, evidence in (("injected", fault.injection_evidence), ("healed", fault.healing_evidence)):
        if evidence:
            text = _without_folder(msgspec.json.encode(evidence).decode(), folder)
            evidence_texts.append((word, text[:EVIDENCE_SHOWN]))
    begin_s = fault.injection.begin_s
    has_loss = bool(fault.rpo and (fault.rpo["rpo_count"][1] or fault.rpo["lost weaker"]))
    rpo_text = NO_RISK_CELL if fault.no_risk else loss_text(fault.rpo, words)
    return {
        "row": fault,
        "done": _without_folder(fault.done, folder),
        "rto_text": downtime_text(fault.rto, words),
        "consumer_text": recovery_text(fault.consumer_rto),
        "evidence_texts": evidence_texts,
        "rpo_text": rpo_text if has_loss or not dropped else "",
        "dropped": dropped,
        "when": f"{begin_s:.2f} – {fault.healing.end_s:.2f} s" if fault.is_healed else f"{begin_s:.2f} s on",
    }


def _first_screen(verdict: Verdict, folder: Path | None, beside: Sequence[str] = ()) -> FirstScreen:
    """Return the texts of the first screen, whose outages say whether they are the topic's or a group's."""
    recoveries = verdict.downtimes
    group_outages = (outage for rto in recoveries for outage in avoided_group_outages(rto))
    avoided = max(group_outages, key=lambda outage: outage.seconds, default=None)
    if downtime := longest_downtime(recoveries):
        affected = downtime.label(verdict.words)
    else:
        affected = verdict.words.topic if avoided else ""
    record = verdict.record(CheckCode.PROGRAMS_GO_ON)
    programs = parse_programs_result(record.details) if record and verdict.subject else None
    return first_screen(verdict.summary, folder, affected, avoided, programs, beside)


def _listed_as(folder: Path | None) -> str:
    """Return the path of a run below the folder whose index lists it; empty if it is in no such folder."""
    if folder is None:
        return ""
    folder = folder.resolve()
    runs = folder.parent.parent
    # The index is written after the first report, but not for the clusters of pytest, whose folders are in "up".
    is_listed = (runs / "index.html").is_file() or ((runs / "latest").is_symlink() and folder.parent.name != "up")
    return f"{folder.parent.name}/{folder.name}" if is_listed else ""


def render_html(
    verdict: Verdict, history: History, folder: Path | None = None, *, changed: str | None = None, model: Any = None
) -> str:
    """Return the page for a verdict.

    `folder` is that of the run; the page shows its plan, and the logs and dumps of its nodes. `changed` describes the
    settings in which the run differs from its named plan; without it all settings of the nodes are shown.
    `model` is the one that `judge` got.
    """
    facts = gather(history, folder, model)
    description = describe_run(history, folder)
    logs = log_result(verdict.linearizable)
    keys = _key_data(verdict, facts)
    stops = keys.dropping_stops() if keys else []
    unhandled = never_handled_by_fault(verdict)
    lost = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    data = pack_data(_page_data(verdict, facts, folder, description.start, keys))
    system = own_nodes_text(verdict) or history.meta.system
    settings = shorten(description.settings_line if changed is None else changed, SETTINGS_SHOWN, placeholder=" …")
    promise = f"Promise: {verdict.promise}" if verdict.valid and verdict.promise else ""
    head = (verdict.valid.word, description.name, "(simulated)" * verdict.simulated, system, settings, description.date)
    beside = (*head, promise, logs.line if logs else "", *verdict.needed_releases, "copy")
    return (
        templates()
        .get_template("report.html.j2")
        .render(
            verdict=verdict,
            word=verdict.valid.word,
            name=description.name,
            changed=settings,
            listed_as=_listed_as(folder),
            promise=promise,
            date=description.date,
            totals=list(keys.totals()) if keys else [],
            system=system,
            claims=claims_text(verdict),
            summary=_first_screen(verdict, folder, beside),
            promised=_promised(verdict),
            fate_columns=fate_columns(_promised(verdict)),
            downtime_heading=marked("downtime", Figure.DOWNTIME, verdict.remarks),
            faults=[_fault(fault, verdict.words, folder, unhandled[fault.id]) for fault in verdict.fault_rows],
            further_outages=list(further_outage_cells(verdict)),
            other_stops=[stop for stop in stops if not stop.fault],
            checks=[_check(history, record, verdict.words) for record in verdict.records],
            facts=_run_properties(history, verdict, description, changed),
            plan=description,
            gates=list(_gates(verdict)),
            waived=[(name_of(code), reason) for code, reason in verdict.not_applicable.items()],
            queues=queue_views(verdict, facts) if verdict.has_messages else [],
            linearizability=queue_section(facts) if verdict.has_messages else call_section(verdict, facts),
            example=example_of_run(verdict),
            logs=logs,
            tables=tables(verdict),
            chart="" if keys else timeline(read_series(history, lost)),
            page={
                **assets().members(),
                "data": data,
            },
        )
    )


def write_report(
    verdict: Verdict, history: History | Path | str, path: Path | str, *, changed: str | None = None, model: Any = None
) -> None:
    """Write the page to `path`, which should lie in the folder of the run, and replace an older page there.

    `history` is a loaded history or its file. The options are as for `render_html`. Raises what `load_history` raises.
    """
    loaded = history if isinstance(history, History) else load_history(history)
    replace_file(Path(path), render_html(verdict, loaded, Path(path).parent, changed=changed, model=model).encode())
