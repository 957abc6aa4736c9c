"""Packs the calls of a workload without messages for the page, which draws and lists them as it does sends."""

from __future__ import annotations

from collections.abc import Collection
from enum import IntEnum
from typing import Any

import numpy as np

from checkers.history.calls import CALL, is_rejection
from checkers.history.columns import History, Int, NameTable
from checkers.history.rare_operations import Operation, operations_of
from checkers.report.history_page.labels import shown
from checkers.text.escaping import clipped


class CallFate(IntEnum):
    """How a call ended. Each number is that of the fate of a message that has the same colour; see `page/run.js`."""

    WRITTEN = 0
    IN_EXAMPLE = 1
    READ = 3
    UNKNOWN = 4
    FAILED = 6
    REJECTED = 7


def call_columns(history: History, place: Int, example_lines: Collection[int], late_ns: int) -> dict[str, Any]:
    """Return the data with which the HTML report draws calls, in the columns that it uses for sends.

    `place` has each invocation's number on the page, or -1 if it is not shown. `example_lines` are the history lines of
    the counter-example, and `late_ns` is the unit of the column `late`. The first three columns are delta-encoded.
    """
    model = history.meta.traits.model
    read_names = model.reads if model else ()
    every_call = sorted(operations_of(history, CALL), key=lambda call: call.begin)
    outcomes = np.array([_fate(call, read_names, example_lines) for call in every_call], dtype=np.int64)
    numbers_on_page = place[[call.invoked.index for call in every_call]]
    visible_rows = np.flatnonzero(numbers_on_page >= 0)
    calls = [every_call[row] for row in visible_rows.tolist()]
    nodes = NameTable()
    errors = NameTable()
    absent = [-1] * len(calls)
    sends = {
        "operation": np.diff(numbers_on_page[visible_rows], prepend=0).tolist(),
        "value": np.diff(np.arange(len(calls)), prepend=0).tolist(),
        "offset": np.diff(absent, prepend=0).tolist(),
        "node": [nodes[call.field("node")] for call in calls],
        "error": [errors[_error_code(call)] for call in calls],
        "late": [_lateness_ns(call) // late_ns for call in calls],
        "fate": outcomes[visible_rows].tolist(),
        **dict.fromkeys(("queue", "status", "term", "attempts", "cause", "held"), absent),
        "replicas": [],
    }
    return {
        "sends": sends,
        "calls": [_text(call, read_names) for call in calls],
        "fate_counts": np.bincount(outcomes).tolist(),
        "nodes": [clipped(name) for name in nodes.names],
        "errors": [clipped(name) for name in errors.names],
    }


def _fate(call: Operation, reads: Collection[str], example_lines: Collection[int]) -> CallFate:
    """Return the category that colours a call in the report: part of the counter-example, or else its outcome."""
    if call.invoked.index + 1 in example_lines:
        return CallFate.IN_EXAMPLE
    if call.type == "ok":
        return CallFate.READ if call.argument[0] in reads else CallFate.WRITTEN
    if call.returned is None or call.type == "info":
        return CallFate.UNKNOWN
    return CallFate.REJECTED if is_rejection(call.returned) else CallFate.FAILED


def _lateness_ns(call: Operation) -> int:
    """Return how long after its scheduled time a call began; 0 if it had none."""
    intended = call.invoked.intended
    return 0 if intended is None else max(0, call.invoked.time - intended)


def _error_code(call: Operation) -> str | None:
    error = call.field("error")
    return str(error.get("code")) if isinstance(error, dict) else None


def _text(call: Operation, reads: Collection[str]) -> str:
    """Return a call as `k1: read() → 3`."""
    name, argument = call.argument
    text = f"{name}({'' if argument is None else shown(argument)})"
    if call.type == "ok" and (name in reads or call.result[1] != argument):
        text += f" → {shown(call.result[1])}"
    return clipped(text if call.invoked.key is None else f"{call.invoked.key}: {text}")
