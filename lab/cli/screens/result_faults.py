"""Renders the table of faults in a run's terminal result, with the downtime and the lost messages of each."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from checkers.report.terminal import (
    extent_text,
    is_same_outage,
    is_unnoticeable,
    never_handled_by_fault,
    served_until_text,
)
from checkers.results.fault_row import FaultRow
from checkers.results.risk import NO_RISK_CELL
from checkers.results.summary import (
    IDLE_CELL,
    RecoveryState,
    further_outages,
    idle_suffix,
    onset_of_record,
    onset_text,
    outage_text,
    time_away,
)
from checkers.results.verdict import Verdict
from checkers.text.escaping import visible, visible_line
from checkers.text.formatting import many
from checkers.text.tables import column_widths
from lab.cli.screens.output_device import Screen, cut
from nemesis.effects import Effect
from nemesis.phrases import ROLES_NAMED, phrase_of
from nemesis.vocabulary import effects_of, is_declared

FAULTS_SHOWN: Final = 10
TARGETS_NAMED: Final = 3


def fault_lines(verdict: Verdict, screen: Screen) -> list[str]:
    """Render the faults of a verdict with their nodes, their downtime and the messages that they lost. Each further
    outage has a line of its own, and harmless commands are only counted."""
    faults = verdict.fault_rows
    unhandled = never_handled_by_fault(verdict)
    shown = [fault for fault in faults if fault.id in unhandled or not _is_harmless_command(fault, faults)]
    rows = [_fault_line(fault, verdict, unhandled.get(fault.id, 0)) for fault in shown]
    harmless_count = len(faults) - len(rows)
    rows += [_outage_line(outage, verdict) for outage in further_outages(verdict.outages)]
    rows.sort(key=lambda row: row.begin_s)
    lines = _fault_table(rows, screen)
    if harmless_count:
        lines.append(f"{many(harmless_count, 'command')} of an operator began no downtime: lab show")
    return lines


def _fault_table(rows: Sequence[_FaultLine], screen: Screen) -> list[str]:
    """Render the faults in the order of time. Of more than FAULTS_SHOWN, those with the greatest weight remain.

    The nodes of a fault follow its title, or stand below it if the line would be too long.
    """
    if not rows:
        return []
    heaviest = sorted(range(len(rows)), key=lambda number: rows[number].weight, reverse=True)[:FAULTS_SHOWN]
    lost_heading = "lost" if any(row.cells[-1] for row in rows) else ""
    heading = _FaultLine(("when", "event", "downtime", lost_heading), "", ())
    shown = [heading, *(rows[number] for number in sorted(heaviest))]
    when_width, _, downtime_width, lost_width = column_widths([row.cells for row in shown])
    downtime_width = max(downtime_width, *(len(row.affected) for row in shown))
    room = max(screen.columns - when_width - downtime_width - lost_width - 6, 12)
    texts = [_fault_texts(row, room) for row in shown]
    title_width = max(len(title) for title, _ in texts)
    lines: list[str] = []
    for row, (title, below) in zip(shown, texts, strict=True):
        when, _, downtime, lost = row.cells
        lost = screen.styled(lost, fg="red") if lines else lost
        lines.append(f"{when:{when_width}}  {title:{title_width}}  {downtime:{downtime_width}}  {lost}".rstrip())
        further = _further_lines(below, row.affected, title_width)
        lines += [cut(f"{'':{when_width}}  {text}", screen.columns) for text in further]
    lines[0] = screen.styled(lines[0], dim=True)
    if hidden := [row for number, row in enumerate(rows) if number not in heaviest]:
        are_faults = all(row.is_fault for row in hidden)
        lines.append(f"{many(len(hidden), 'more fault' if are_faults else 'more row')}: lab show")
    return lines


def _further_lines(targets: str, affected: str, title_width: int) -> list[str]:
    """Return the lines below a fault: its targets below the title, and what was down below the downtime."""
    if not affected:
        return [targets] if targets else []
    if len(targets) <= title_width + 1:
        return [f"{targets:{title_width + 1}} {affected}"]
    return [f"{'':{title_width}}  {affected}", targets]


def _fault_texts(row: _FaultLine, room: int) -> tuple[str, str]:
    """Return a fault with its nodes in `room` columns, and the text for a second line, which is empty if all fits."""
    title = row.cells[1]
    targets = f"({row.targets})" if row.targets else ""
    whole = f"{title} {targets}".rstrip()
    if len(whole) <= room:
        return whole, ""
    if len(title) > room and row.named_node:  # the node moves to the second line
        title, targets = title.replace(f" {row.named_node}", "", 1), f"({row.named_node})"
    return cut(title, room), targets and f"  {targets}"


@dataclass(frozen=True, slots=True)
class _FaultLine:
    cells: tuple[str, str, str, str]
    targets: str
    weight: tuple[float, ...]
    affected: str = ""
    begin_s: float = 0.0
    is_fault: bool = True
    named_node: str = ""  # the node whose name follows its role in the title


def _outage_line(outage: Mapping[str, Any], verdict: Verdict) -> _FaultLine:
    begin, end = outage["certain"]
    text, seconds = _recovery_text(outage)
    faults = verdict.fault_rows
    phrase = next((fault_phrase(fault) for fault in faults if fault.id == outage.get("fault") and len(faults) > 1), "")
    onset = visible(onset_text(onset_of_record(outage), phrase))
    cells = (f"{begin:.1f}–{end:.1f} s", onset, text, "")
    affected = visible_line(extent_text(outage, verdict.words))
    return _FaultLine(cells, "", (0, False, seconds, -begin), affected, begin, is_fault=False)


def _fault_line(fault: FaultRow, verdict: Verdict, unhandled: int) -> _FaultLine:
    begin = fault.injection.begin_s
    end = fault.healing.end_s
    period = f"{begin:.1f}–{end:.1f} s" if fault.is_healed else f"{begin:.1f} s"
    recovery, seconds = _recovery_text(fault.rto)
    proven = fault.injection_proof.holds
    # A loss that is not proven to follow from a fault is only attributed to the one that is nearest in time.
    low, high = fault.rpo["rpo_count"] if fault.rpo and fault.rpo.get("proven") else (0, 0)
    lost = f"{low:,}" if low == high else f"{low:,}–{high:,}"
    lost += ", same loss" if high and fault.rpo and fault.rpo.get("shared_with") else ""
    losses = [lost] * bool(high) + [f"{unhandled:,} never handled"] * bool(unhandled)
    no_loss = NO_RISK_CELL if fault.no_risk else ""
    phrase = fault_phrase(fault)
    title = visible(phrase) + (", outcome unknown" if fault.has_unknown_outcome else "")
    title += " (no effect)" if fault.is_without_effect else ""
    cells = (period, title, recovery if proven else "not proven", ", ".join(losses) or no_loss)
    affected = visible_line(extent_text(fault.rto, verdict.words)) if proven and seconds else ""
    named_node = next(
        (node for node in fault.targets if phrase.endswith(tuple(f"{role} {node}" for role in ROLES_NAMED))), ""
    )
    may_have_ended_run = not verdict and fault.id == verdict.faults[-1]["id"]  # a trial ends at its first loss
    weight = (high + unhandled, not proven or may_have_ended_run, seconds, -begin)
    return _FaultLine(cells, _targets_text(fault, phrase), weight, affected, begin, named_node=visible(named_node))


def fault_phrase(fault: FaultRow) -> str:
    """Return a fault in a reader's words. An operator's command also has its id, which the user has chosen."""
    if not is_declared(fault.kind):
        return fault.title
    phrase = phrase_of(f"{fault.kind}:{fault.asked}", fault.targets)
    return f"{phrase} {fault.id}" if _is_command(fault) else phrase


def _is_command(fault: FaultRow) -> bool:
    return effects_of(fault.kind).has(Effect.RUNS_COMMAND)


def _is_harmless_command(fault: FaultRow, faults: Sequence[FaultRow]) -> bool:
    """Tell whether a row is an operator's command that ended well, and was followed by no loss and no outage of its
    own. It may have run during the outage of an earlier fault."""
    if not _is_command(fault) or not fault.injection_proof.holds or fault.has_unknown_outcome:
        return False
    if fault.rpo and (fault.rpo["rpo_count"][1] or fault.rpo["lost weaker"]):
        return False
    if not fault.rto or not _recovery_text(fault.rto)[1]:
        return True
    sharing = [other for other in faults if other.id in fault.rto.get("shared_with", ()) and not _is_command(other)]
    was_down = bool(fault.rto.get("certain")) and fault.rto["certain"][0] < fault.injection.begin_s
    return was_down and any(other.injection.begin_s < fault.injection.begin_s for other in sharing)


def _targets_text(fault: FaultRow, phrase: str) -> str:
    """Render the nodes that a fault has hit; empty if its phrase names them all."""
    targets = fault.targets
    if set(targets) <= set(re.split(r"[^\w.-]+", phrase)):
        return ""
    return visible_line(", ".join(targets)) if len(targets) <= TARGETS_NAMED else many(len(targets), "node")


def _recovery_text(rto: Mapping[str, Any] | None) -> tuple[str, float]:
    """Return how long the service was down, as text and in seconds for sorting."""
    if rto is None or rto.get("state") == RecoveryState.NO_DATA:
        return IDLE_CELL if rto and rto.get("idle_s") else "–", 0.0
    if served := served_until_text(rto):
        return served, 0.0
    low, high = time_away(rto)
    figure = outage_text((low, high), digits=1).replace("≤", "at most").replace(">", "over") + idle_suffix(rto)
    if is_unnoticeable(rto):
        return "none", 0.0
    if rto["state"] == RecoveryState.NEVER_BACK:
        return f"{figure}, not back", float("inf")
    return f"{figure}, same outage" if is_same_outage(rto) else figure, low if high is None else high
