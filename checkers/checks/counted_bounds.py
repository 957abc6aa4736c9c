"""Decides whether too many failed sends or redeliveries violate the user's limit, or result from a stalled machine."""

from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.machine.overload import BoundDoubts
from checkers.facts.machine.stalls import recorded_stalls
from checkers.results.verdict import Severity

SHORTEST_TIMEOUT_NS: Final = 1_000_000_000


def judged_excess(facts: Facts, text: str) -> tuple[Severity, str]:
    """Return the severity and the text of the finding. It is undecided if the machine stalled under load for long
    enough to make requests time out, or killed a node."""
    stalls = (stall for stall in recorded_stalls(facts) if stall.begin < facts.span.load_end)
    if any(stall.end - stall.begin >= SHORTEST_TIMEOUT_NS for stall in stalls):
        return Severity.UNDECIDED, f"{text} (a stall of this machine may be the reason)"
    if kill := BoundDoubts(facts).kill_text(facts.span.end):
        return Severity.UNDECIDED, f"{text} ({kill})"
    return Severity.VIOLATION, text
