"""Reads from a history when the load began and ended, and whether the final read of the queues was finished."""

from dataclasses import dataclass

from checkers.history.columns import History


@dataclass(frozen=True, slots=True)
class Phases:
    """The instants at which the run's phases began and ended, in nanoseconds. `drained` tells whether the lab ran
    its drain to the end; `seen` has the names of all phase events."""

    load_begin: int
    load_end: int
    end: int
    drained: bool
    interrupted: bool
    seen: frozenset[str]

    @property
    def breaks_off(self) -> bool:
        """Whether the recording ends during the load, because the lab died."""
        return "load-begin" in self.seen and self.seen.isdisjoint(("load-end", "drain-begin", "drain-end"))


def phases(history: History) -> Phases:
    """Return when the load began and ended, and whether the final read (drain) finished, from the `phase` events.

    Without such events, the load lasts for the whole history.
    """
    last_event_at = int(history.events.time[-1]) if len(history) else 0
    time_by_phase: dict[str, int] = {}
    for event in history.lab("phase"):
        if isinstance(event.value, str):
            time_by_phase[event.value] = event.time
    load_end = time_by_phase.get("load-end", time_by_phase.get("drain-begin", last_event_at))
    return Phases(
        load_begin=time_by_phase.get("load-begin", 0),
        load_end=load_end,
        end=last_event_at,
        drained="drain-end" in time_by_phase,
        interrupted="interrupted" in time_by_phase,
        seen=frozenset(time_by_phase),
    )
