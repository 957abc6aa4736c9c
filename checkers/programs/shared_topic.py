"""Finds out whether users' programs have used the topic of the lab's own load. No check can judge that topic then."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from checkers.programs.observations import Flow
from checkers.programs.recording import Recording

FOREIGN: Final = "foreign:"
"""Begins the value of a message that the lab's clients have read, and that no lab has written."""
_REMEDY: Final = "the load uses the first of topics=[…], so give them another one"


def shared_topic_text(recording: Recording, values: Iterable[str], run: str, *, consuming_removes: bool) -> str:
    """Return the reason if programs or the test have sent to the topic of the load, or may have taken messages out of
    it. ``values`` are all that the lab's clients have sent or read, in the run with the id ``run``."""
    if recording.names and any(value.startswith(FOREIGN) for value in values):
        return f"programs or the test's own producer have sent to the topic of the load; {_REMEDY}"
    of_flows = {name for flow in recording.all(Flow) for name in flow.consumers}
    for program in recording.programs(recording.names if consuming_removes else ()):
        has_values = any(f"{run}/" in key for key in program.handled.counts)
        if has_values or (program.handles and program.name not in of_flows):
            return f"{program.name} may have taken messages out of the topic of the load; {_REMEDY}"
    return ""
