"""Finds a run's wall-clock start and how faults shifted the nodes' clocks, to align server logs with the history."""

from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Annotated, Final

import msgspec

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.nemesis_events import recorded_faults
from checkers.facts.run_phases import phases
from checkers.history.columns import History
from checkers.node_logs.line_times import WrongClock
from checkers.node_logs.reading import Start

STAMP_CHARS: Final = len("20260102T030405Z")
"""The length of the time in the name of a run's folder: its start in UTC. A number may follow if several runs began
then."""
_Bounded = Annotated[float, msgspec.Meta(ge=-1e12, le=1e12)]


class _ClockProof(msgspec.Struct):
    """What the proof of a fault says about one node's clock. Earlier releases did not record where a drift ends."""

    step_s: _Bounded
    rate: _Bounded
    limit_s: _Bounded | None = None


def start_of(history: History, folder: Path | None) -> Start | None:
    """Return when a run began; None if neither its history nor the name of its folder shows it."""
    started = history.meta.started
    length_ns = int(history.events.time.max(initial=0))
    clocks = tuple(_wrong_clocks(history))
    try:
        return Start(started.clock_ns, int(datetime.fromisoformat(started.utc).timestamp() * 1000), length_ns, clocks)
    except ValueError:
        pass
    if folder is None:
        return None
    try:
        folder_time = datetime.strptime(folder.resolve().name[:STAMP_CHARS], "%Y%m%dT%H%M%S%z")
    except ValueError:
        return None
    # The folder is created within that second and the run begins after it, so half a second later is the best guess.
    return Start(None, int(folder_time.timestamp() * 1000) + 500, length_ns, clocks)


def _wrong_clocks(history: History) -> Iterator[WrongClock]:
    """Yield what the faults did to each node's clock, as far as their proofs tell."""
    for fault in recorded_faults(history, phases(history)):
        for node in fault.targets if fault.has(Effect.SHIFTS_CLOCK) else ():
            try:
                proof = msgspec.convert(fault.evidence["inject"][node], _ClockProof)
            except msgspec.ValidationError, KeyError, TypeError:
                continue
            yield WrongClock(
                node=node,
                begin=fault.inject_begin,
                end=fault.heal_end,
                step_ns=round(proof.step_s * 1e9),
                rate=0 if proof.limit_s is None else proof.rate,
                limit_ns=round((proof.limit_s or 0) * 1e9),
            )
