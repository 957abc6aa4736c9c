"""Reads from a stored run's history when, and for what, the run paused its schedule of faults."""

import msgspec

from checkers.history.event import HistoryError
from checkers.history.files import read_events
from checkers.history.lab_events import WAITED, Wait, Waited
from lab.recording.rundir import RunDir


def recorded_waits(folder: RunDir) -> tuple[Wait, ...]:
    """Return the waits of a run in their order; none if its history is missing or damaged."""
    try:
        values = (event.value for event in read_events(folder.history) if event.f == WAITED)
        return next((msgspec.convert(value, Waited).waits for value in values), ())
    except HistoryError, OSError, msgspec.ValidationError:
        return ()
