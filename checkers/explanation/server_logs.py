"""Reads the servers' logs in a run's folder, picks the time of a failure in them, and cleans lines for quoting."""

import functools
import re
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final

from checkers.explanation.defects.loss_traces import AFTER_NS
from checkers.explanation.harm_onsets import Onset
from checkers.facts.facts import Facts
from checkers.facts.run_start import start_of
from checkers.node_logs.kinds import LINE_CHARS
from checkers.node_logs.reading import LogEntry, log_sources, node_entries
from checkers.node_logs.traces import AFTER_CRASH, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS, Period, Scene
from checkers.results.figure_names import UNKNOWN
from checkers.text.escaping import clipped, printable
from checkers.text.passwords import masked_text

_RUN_FOLDER: Final = re.compile(r"(?<![\w/])/[^\s=,]*/nodes/")


def log_reader(facts: Facts, folder: Path | None) -> Callable[[str], Sequence[LogEntry]]:
    """Return a function that reads the logs of a node or a client, once for all losses."""
    start = start_of(facts.history, folder)
    sources = {} if folder is None else log_sources(folder)

    @functools.cache
    def read_logs(node: str) -> Sequence[LogEntry]:
        if folder is None or start is None:
            return ()
        return node_entries(node, sources.get(node, ()), folder, start)

    return read_logs


def shown_text(text: str, secrets: Collection[str]) -> str:
    """Return a line without passwords, control characters and the path of the run."""
    masked = masked_text(text, secrets)
    return printable(clipped(_RUN_FOLDER.sub("nodes/", " ".join(masked.split())), LINE_CHARS))


# --- Says when and where the logs of a run may tell the cause of its harms.

BEFORE_ONSET_NS: Final = 5_000_000_000


def scene_of(facts: Facts, traces: Sequence[LossTrace], onsets: Sequence[Onset], clients: Collection[str]) -> Scene:
    """Return the scene of some harms, of which there is at least one. `clients` are those that have logs.

    A loss has no one onset: it may have happened at any time from its first send until after the faults about it.
    """
    periods = [Period(onset.time - BEFORE_ONSET_NS, onset.time + AFTER_NS) for onset in onsets]
    without_onset = (trace for trace in traces if trace.messages or trace.outcome == AFTER_CRASH or not onsets)
    periods += [Period(trace.begin, trace.end) for trace in without_onset]
    affected = {node for trace in traces for node in trace.nodes}
    affected |= {onset.leader.node for onset in onsets if onset.leader}
    affected |= {node for onset in onsets if onset.fault for node in onset.fault.targets}
    first_fault = min((fault.disturbs_from for fault in facts.cluster_faults), default=facts.span.end)
    calm_until = min(first_fault, *(trace.first_sent for trace in traces), *(onset.time for onset in onsets))
    return Scene(
        onsets=periods,
        affected=affected,
        clients=clients,
        load_begin=facts.span.load_begin,
        calm_until=max(calm_until, facts.span.load_begin + RESOLUTION_NS),  # even if the very first message is lost
        healed_at=max((fault.heal_end for fault in facts.faults), default=0),
        gave_up_at=facts.restart.hangs[0].time if facts.restart else None,
    )


def moment_of_harm(traces: Sequence[LossTrace], onsets: Sequence[Onset]) -> int:
    """Return the time at which to begin reading the logs: the last acknowledgement of the largest loss, or else the
    onset of the worst harm. A loss without a cause comes before those that have one."""
    unexplained = [trace for trace in traces if trace.messages and trace.cause == UNKNOWN]
    largest = max(unexplained or traces, key=lambda trace: trace.messages, default=None)
    return largest.last_ack if largest and (largest.messages or not onsets) else onsets[0].time
