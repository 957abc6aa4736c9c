"""Types for the warnings printed beside a verdict, such as that a setting had no effect, and their merging across runs.

A result has one list of warnings (`checkers.explanation.warnings.run_warnings`). Whatever sums up runs prints them
through `shared_warnings`, and so knows no kind of them.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from checkers.text.formatting import joined

LABELS_NAMED: Final = 4
MARK: Final = " *"
OWN_NODES: Final = "the built-in broker, not Apache RocketMQ"


class WarningKind(StrEnum):
    """What a warning is about."""

    SYSTEM = "system"  # what was tested, and its release
    SIMULATED = "simulated"
    VENDOR_DIFFERS = "vendor-differs"  # the vendor's servers are weaker than the nodes that imitate them
    PLANTED_FLAWS = "planted-flaws"
    OUTAGE_WITHOUT_FAULT = "outage-without-fault"
    UNOWED_OUTAGE = "unowed-outage"  # a fault may explain it, so it was not judged
    AFTER_ELECTION = "after-election"  # an outage went on under a new leader
    NO_FAULT = "no-fault"
    NO_FAILOVER = "no-failover"
    NO_FAILOVER_NEEDED = "no-failover-needed"  # the cluster served during its cuts under the same leader
    UNTESTED = "untested"  # the load or the faults left something out
    NOT_RECOUNTED = "not-recounted"
    CAVEAT = "caveat"  # declared before the run, such as a setting that was ignored
    PROLONGED = "prolonged"  # the load lasted longer than its plan says
    ROUTE_POLL = "route-poll"  # producers learn of a new leader only at their next poll
    QUICK_ROUTING = "quick-routing"  # they learn of it sooner than the vendor's do
    FAULT_LENGTH = "fault-length"
    OPERATOR = "operator"
    DISKS_IN_MEMORY = "disks-in-memory"
    TIMER_SLACK = "timer-slack"
    LOAD = "load"  # the lab's load, and not the broker, limits a figure
    HELD_CLIENTS = "held-clients"  # an outage kept the clients from their schedule
    MACHINE = "machine"
    PARALLEL_RUNS = "parallel-runs"


class Figure(StrEnum):
    """The measurements that a warning can limit."""

    DOWNTIME = "downtime"
    LATENCY = "latency"
    RATE = "rate"


@dataclass(frozen=True, slots=True)
class ResultWarning:
    """One limit of a result, as a sentence, with the `figures` that depend on it.

    If `text` has numbers or names that differ from run to run, `general_text` is its wording without them, so that a
    summary of many runs says it once.
    """

    kind: WarningKind
    text: str
    figures: tuple[Figure, ...] = ()
    general_text: str = ""

    @property
    def footnote(self) -> str:
        """The text, after an asterisk if it explains the figures that are `marked`."""
        return f"* {self.text}" if self.kind is WarningKind.MACHINE and self.figures else self.text

    def to_json(self) -> dict[str, Any]:
        """Return the warning as plain JSON values."""
        figures = [figure.value for figure in self.figures]
        return {"kind": self.kind.value, "text": self.text, "figures": figures, "general_text": self.general_text}


@dataclass(frozen=True, slots=True)
class SharedWarning:
    """A warning in a summary, with the `labels` of the plans, cells or seeds that have it."""

    remark: ResultWarning
    labels: tuple[str, ...]
    concerns_all: bool

    def grouped(self, groups: Mapping[str, set[str]]) -> SharedWarning:
        """Return the warning with the name of a group, such as a column, in place of its labels if it has them all."""
        whole = {label: name for name, labels in groups.items() if labels.issubset(self.labels) for label in labels}
        return replace(self, labels=tuple(dict.fromkeys(whole.get(label, label) for label in self.labels)))

    def render(self, most_named: int | None = LABELS_NAMED) -> str:
        """Return the sentence, after its labels unless it concerns all. With `most_named=None` it names every label."""
        if self.concerns_all:
            return self.remark.text
        return f"{joined(self.labels, most_named or len(self.labels))}: {self.remark.text}"

    def to_json(self) -> dict[str, Any]:
        """Return the warning and its labels as plain JSON values."""
        return {"remark": self.remark.to_json(), "labels": list(self.labels), "concerns_all": self.concerns_all}


def is_remarked(sentence: str, warnings: Iterable[ResultWarning]) -> bool:
    """Tell whether a sentence of a verdict stands in one of its warnings, so that a result need not repeat it."""
    return any(sentence in warning.text for warning in warnings)


def verdict_limits(warnings: Iterable[ResultWarning], *, is_explained: bool) -> list[ResultWarning]:
    """Return the warnings that stand beside a verdict. The others describe the system, or how to read a measurement.

    A machine that has only slowed the sends counts if it may have caused a verdict that `is_explained` by nothing else.
    """

    def is_limit(warning: ResultWarning) -> bool:
        if warning.kind is WarningKind.MACHINE:
            return Figure.DOWNTIME in warning.figures or not (warning.figures and is_explained)
        return not warning.figures and warning.kind not in (WarningKind.SYSTEM, WarningKind.PROLONGED)

    return [*filter(is_limit, warnings)]


def marked(text: str, figure: Figure, warnings: Iterable[ResultWarning]) -> str:
    """Return the text of a measurement, with an asterisk if the machine's trouble may have inflated it."""
    is_inflated = any(warning.kind is WarningKind.MACHINE and figure in warning.figures for warning in warnings)
    return text + MARK if is_inflated else text


def system_warnings(system: str, *, is_simulated: bool) -> Iterator[ResultWarning]:
    """Yield what was tested. `system` is its name and release, as a history has them."""
    if system:
        yield ResultWarning(WarningKind.SYSTEM, f"Tested on {OWN_NODES if system == 'python' else system}.")
    if is_simulated:
        yield ResultWarning(
            WarningKind.SIMULATED, "Simulated in virtual time, which measures no latency.", (Figure.LATENCY,)
        )


def shared_warnings(runs: Iterable[tuple[str, Iterable[ResultWarning]]]) -> tuple[SharedWarning, ...]:
    """Return the warnings of several runs, each once and in the order of their kinds.

    Each run comes with its label in the summary. The runs of one cell or plan have the same label.
    """
    all_labels: set[str] = set()
    occurrences: dict[tuple[WarningKind, str], list[tuple[str, ResultWarning]]] = {}
    for label, warnings in runs:
        all_labels.add(label)
        for warning in warnings:
            occurrences.setdefault((warning.kind, warning.general_text or warning.text), []).append((label, warning))
    shared = []
    for (kind, general_text), pairs in occurrences.items():
        labels = tuple(dict.fromkeys(label for label, _ in pairs))
        texts = {warning.text for _, warning in pairs}
        figures = tuple(dict.fromkeys(figure for _, warning in pairs for figure in warning.figures))
        merged = ResultWarning(kind, texts.pop() if len(texts) == 1 else general_text, figures)
        shared.append(SharedWarning(merged, labels, concerns_all=len(labels) == len(all_labels)))
    return tuple(sorted(shared, key=lambda one: list(WarningKind).index(one.remark.kind)))
