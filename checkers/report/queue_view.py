"""Draws a queue with violations: which messages were written and read at each offset around the first finding."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import numpy as np
from markupsafe import Markup

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.text import value_text
from checkers.history.columns import DRAIN, Int
from checkers.report.charts import GAP, LEFT, RIGHT, WIDTH, Canvas
from checkers.report.series import nice_step
from checkers.results.verdict import Severity, Verdict

QUEUES_SHOWN: Final = 3
OFFSETS_SHOWN: Final = 36
ROW: Final = 15
FINAL_COLUMN: Final = 210
MARKS_MAX: Final = 3000
Place = Callable[[int], float]

_CHECKERS: Final = (
    CheckCode.ACKNOWLEDGED_SURVIVE,
    CheckCode.LOG_FOLLOWS_TIME,
    CheckCode.READ_AS_WRITTEN,
    CheckCode.NO_DIRTY_READS,
)


@dataclass(frozen=True, slots=True)
class QueueView:
    """One queue's drawing."""

    queue: str
    picture: Markup


def _affected(verdict: Verdict) -> list[tuple[str, int]]:
    """Return the queues with the most violations, each with the offset of its first one."""
    count: Counter[str] = Counter()
    first: dict[str, int] = {}
    for record in verdict.records:
        if record.checker not in _CHECKERS:
            continue
        for anomaly in record.anomalies:
            if anomaly.severity is Severity.VIOLATION and anomaly.offsets:
                count[anomaly.scope] += 1
                first[anomaly.scope] = min(anomaly.offsets[0], first.get(anomaly.scope, anomaly.offsets[0]))
    ranked = sorted(count, key=lambda queue: (-count[queue], queue))
    return [(queue, first[queue]) for queue in ranked[:QUEUES_SHOWN]]


def queue_views(verdict: Verdict, facts: Facts) -> list[QueueView]:
    """Return drawings of the queues with the most violations; none if the verdict has no violation."""
    views: list[QueueView] = []
    for queue, offset in _affected(verdict):
        number = facts.history.queue_numbers.get(queue, -1)
        if number >= 0:
            views.append(QueueView(queue, _draw(facts, number, offset)))
    return views


def _draw(facts: Facts, queue: int, around: int) -> Markup:
    history = facts.history
    logs = facts.logs
    low_row, high_row = logs.span(queue)
    first = max(0, around - 4)
    rows = np.arange(low_row, high_row)
    offsets_of_rows = logs.offset[rows]
    rows = rows[(offsets_of_rows >= first) & (offsets_of_rows < first + OFFSETS_SHOWN)]
    top = 30
    height = top + ROW * OFFSETS_SHOWN + GAP
    canvas = Canvas(WIDTH, height, f"Messages written and read in {facts.queue_name(queue)}")
    right = WIDTH - RIGHT - FINAL_COLUMN
    times = history.events.time
    end = max(facts.span.end / 1e9, 0.001)

    def x(event: int) -> float:
        return LEFT + (int(times[event]) / 1e9) / end * (right - LEFT)

    def y(offset: int) -> float:
        return top + (offset - first) * ROW + ROW / 2

    for fault in facts.faults:
        x1, x2 = (LEFT + min(t / 1e9, end) / end * (right - LEFT) for t in (fault.inject_begin, fault.heal_end))
        if fault.permanent and not fault.heal_seen:
            canvas.line(x1, top, x1, top + ROW * OFFSETS_SHOWN, "strike")
        else:
            canvas.rect(x1, top, x2 - x1, ROW * OFFSETS_SHOWN, "band", fault.title)
    for offset in range(first, first + OFFSETS_SHOWN):
        canvas.line(LEFT, y(offset), WIDTH - RIGHT, y(offset), "grid")
        if offset % 5 == 0 or offset == around:
            canvas.text(LEFT - 8, y(offset) + 4, str(offset), "tick", "end")
    _reads(canvas, facts, rows, x, y)
    _sends(canvas, facts, rows, x, y)
    _final(canvas, facts, rows, right + 14, y)
    canvas.text(LEFT, 16, history.meta.words.position, "tick", "end")
    canvas.text(right + 14, 16, "at the end", "label")
    step = nice_step(end, 10)
    for number in range(int(end / step) + 1):
        tick_x = LEFT + number * step / end * (right - LEFT)
        canvas.text(tick_x, top + ROW * OFFSETS_SHOWN + 18, f"{number * step:g}", "tick", "middle")
    legend = f"● {history.meta.observed_words.acknowledged}   ○ with another outcome   | read   time in seconds →"
    canvas.text(LEFT, top + ROW * OFFSETS_SHOWN + 40, legend, "tick")
    return canvas.markup()


def _sends(canvas: Canvas, facts: Facts, rows: Int, x: Place, y: Place) -> None:
    history = facts.history
    logs = facts.logs
    for row in rows.tolist():
        value = int(logs.value[row])
        send = int(logs.send_by_value[value]) if value >= 0 else -1
        if send < 0:
            continue
        event = int(history.sends.returned[send])
        event = event if event >= 0 else int(history.sends.invoked[send])
        kind = "dot-promised" if logs.is_acknowledged_by_value[value] else "dot-weak"
        canvas.circle(x(event), y(int(logs.offset[row])), 4, kind, f"{value_text(history, value)} written")


def _reads(canvas: Canvas, facts: Facts, rows: Int, x: Place, y: Place) -> None:
    history = facts.history
    logs = facts.logs
    reads = history.reads
    entries = history.entries
    wanted = np.isin(logs.row_by_entry, rows) & (reads.kind[entries.read] != DRAIN)
    for entry in np.flatnonzero(wanted)[:MARKS_MAX].tolist():
        read = int(entries.read[entry])
        at = x(int(reads.returned[read]))
        level = y(int(entries.offset[entry]))
        canvas.line(at, level - 6, at, level + 6, "seen")


def _final(canvas: Canvas, facts: Facts, rows: Int, left: float, y: Place) -> None:
    """Draw the message at each offset at the end of the run, and in red those that were acknowledged and are gone."""
    history = facts.history
    logs = facts.logs
    entries = facts.history.entries
    final = np.zeros(len(logs.queue), dtype=bool)
    is_final = (
        (logs.row_by_entry >= 0) & facts.drain.is_final_by_read[entries.read]
        if len(entries)
        else np.zeros(0, dtype=bool)
    )
    final[logs.row_by_entry[is_final]] = True
    used: Counter[int] = Counter()
    for row in rows.tolist():
        offset = int(logs.offset[row])
        value = int(logs.value[row])
        promised = value >= 0 and bool(logs.is_acknowledged_by_value[value])
        if final[row] or promised:
            text_x = left + 104 * used[offset]
            used[offset] += 1
            kind = "kept-value" if final[row] else "lost-value"
            name = value_text(history, value)
            canvas.text(text_x, y(offset) + 4, name if len(name) < 14 else "…" + name[-12:], kind)
