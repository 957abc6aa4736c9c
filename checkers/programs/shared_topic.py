"""Detects that a user's programs have used the same topic as the lab's own clients. No check can then judge it."""

from collections.abc import Iterable
from typing import Final

from checkers.programs.observations import Flow
lazy from checkers.programs.recording import Recording

FOREIGN: Final = "foreign:"
"""Begins the value of a message that the lab's clients have read, and that no lab has written."""
_REMEDY: Final = "the load uses the first of topics=[…], so give them another one"


def has_foreign_value(values: Iterable[str]) -> bool:
    """Tell whether the lab's clients have read a message that no lab has written."""
    return any(value.startswith(FOREIGN) for value in values)


def shared_topic_text(
    recording: Recording, values: Iterable[str], run: str, *, consuming_removes: bool, has_commands: bool
) -> str:
    """Return why no check can judge the topic of the lab's own load; empty if nobody else has used that topic.

    Programs or the test may have sent to it, or taken messages out of it. With ``has_commands``, an operator's command
    may be the sender. ``values`` are all that the lab's clients have sent or read, in the run with the id ``run``.
    """
    is_shared = has_foreign_value(values)
    if is_shared and recording.names:
        return f"programs or the test's own producer have sent to the topic of the load; {_REMEDY}"
    if is_shared and has_commands:
        return "the topic of the load has messages that a command may have sent; let commands send to another topic"
    if not consuming_removes:
        return ""
    flow_consumers = {name for flow in recording.all(Flow) for name in flow.consumers}
    for program in recording.programs(recording.names):
        has_values = any(f"{run}/" in key for key in program.handled.counts)
        if has_values or (program.handles and program.name not in flow_consumers):
            return f"{program.name} may have taken messages out of the topic of the load; {_REMEDY}"
    return ""
