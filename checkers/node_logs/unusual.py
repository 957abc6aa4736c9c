"""Chooses the log lines that a verdict quotes for its losses. Pure.

One run has no others to compare with, so its own beginning shows what is usual: a kind of line is unusual if no node of
the group logged it before the first fault. Below the level of a warning, the unaffected nodes must not have logged it
at all, which leaves out periodic figures and the coming and going of clients.

A node is affected if it acknowledged the lost messages, was hit by a fault of the loss, or has a wrong index for them.
Its lines count from the first of those faults or sends until ten seconds after the healing; for a wrong index, until
the end. Of lines without a time, only warnings are quoted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from checkers.node_logs.kinds import is_warning
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LossTrace
from checkers.summary import LoggedKind

KINDS_PER_NODE: Final = 12
ORDINARY_PER_NODE: Final = 5
"""How many of them may be neither warnings nor evidence."""
RESOLUTION_NS: Final = 1_000_000_000

_Key = tuple[str, str]
"""A node and a kind of line."""


def unusual_lines(traces: Sequence[LossTrace], evidence: Collection[LogEntry], calm_until: int) -> list[LoggedKind]:
    """Return each unusual kind of line once for each node, with its first line and its count about the losses' time.

    The kinds of the lines in `evidence` come first and are always included, then warnings, each in the order of time.
    `calm_until` is when the first fault or loss began. The texts may hold passwords.
    """
    proving = {(entry.node, entry.kind): entry for entry in reversed(list(evidence))}
    logs = {node: entries for trace in traces for node, entries in trace.logs.items()}
    spans = {node: _span(node, traces) for trace in traces for node in trace.nodes}
    kinds = {node: [entry.kind for entry in entries] for node, entries in logs.items()}
    calm = {
        kind
        for node, entries in logs.items()
        for entry, kind in zip(entries, kinds[node], strict=True)
        if entry.time is not None and entry.time + RESOLUTION_NS <= calm_until
    }
    of_unaffected = {kind for node in logs if node not in spans for kind in kinds[node]}
    alike: dict[_Key, list[LogEntry]] = {}
    for node, entries in logs.items():
        for entry, kind in zip(entries, kinds[node], strict=True):
            is_candidate = node in spans and kind not in calm and _is_within(entry, *spans[node])
            is_unusual = is_candidate and (is_warning(entry.text) or kind not in of_unaffected)
            if is_unusual or (node, kind) in proving:
                alike.setdefault((node, kind), []).append(entry)
    counted = [_counted(entries, proving.get(key)) for key, entries in alike.items()]
    counted.sort(key=lambda line: (not line.is_evidence, not line.is_warning, line.first_s is None, line.first_s or 0))
    return list(_first_of_each_node(counted))


def _span(node: str, traces: Sequence[LossTrace]) -> tuple[int, int]:
    affecting = [trace for trace in traces if node in trace.nodes]
    return min(trace.begin for trace in affecting), max(trace.end for trace in affecting)


def _is_within(entry: LogEntry, begin: int, end: int) -> bool:
    """Of the lines without a time, only warnings are worth the risk that they are from another time."""
    return is_warning(entry.text) if entry.time is None else begin - RESOLUTION_NS <= entry.time <= end


def _counted(entries: Sequence[LogEntry], evidence: LogEntry | None) -> LoggedKind:
    example = evidence or min(entries, key=lambda entry: entry.time or 0)
    return LoggedKind(
        node=example.node,
        text=example.text,
        count=len(entries),
        first_s=None if example.time is None else round(example.time / 1e9, 1),
        is_warning=is_warning(example.text),
        is_evidence=evidence is not None,
    )


def _first_of_each_node(lines: Iterable[LoggedKind]) -> Iterator[LoggedKind]:
    taken: dict[str, list[LoggedKind]] = {}
    for line in lines:
        of_node = taken.setdefault(line.node, [])
        ordinary = sum(not (other.is_warning or other.is_evidence) for other in of_node)
        if line.is_evidence or (len(of_node) < KINDS_PER_NODE and ordinary < ORDINARY_PER_NODE):
            of_node.append(line)
            yield line


def first_unusual_entries(logs: Mapping[str, Sequence[LogEntry]], calm_until: int, end: int) -> list[LogEntry]:
    """Return for each node the first line of each kind that no node logged before `calm_until`, up to `end`.

    This needs no loss. Only warnings count, and the events of our own nodes, which have no levels.
    """
    candidates = [
        (entry.time, entry.kind, entry)
        for entries in logs.values()
        for entry in entries
        if entry.time is not None and entry.time <= end and (entry.event or is_warning(entry.text))
    ]
    calm = {kind for time, kind, _ in candidates if time < calm_until}
    firsts: dict[str, dict[str, LogEntry]] = {}
    for _, kind, entry in sorted(candidates, key=lambda candidate: candidate[0]):
        of_node = firsts.setdefault(entry.node, {})
        if kind not in calm and len(of_node) < KINDS_PER_NODE:
            of_node.setdefault(kind, entry)
    return [entry for of_node in firsts.values() for entry in of_node.values()]
