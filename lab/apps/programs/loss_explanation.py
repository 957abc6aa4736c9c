"""Writes the failure text of a test that lost messages: their ids, the cause, and the faults active at the time."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from checkers.programs.faults import FaultTimes
from checkers.programs.keys import keys_text


def render_loss(
    topic: str,
    lost: Sequence[str],
    checked: int,
    times: Mapping[str, int],
    faults: Sequence[FaultTimes],
    began_ns: int,
    judgement: Sequence[str],
    all_ns: Sequence[int] = (),
) -> str:
    """Return the explanation of lost messages, in several lines, of which pytest may show the first ones only.

    ``times`` says when each key was acknowledged, and ``checked`` how many keys were looked up. Seconds are counted
    from ``began_ns``. ``judgement`` has the checkers' cause and advice, and where the report page is. ``all_ns``
    are the times of all acknowledgements.
    """
    lines = [f"{len(lost)} of {checked} acknowledged keys are missing in {topic}: {keys_text(lost)}"]
    acknowledged_ns = sorted(times[key] for key in lost if key in times)
    return "\n".join([*lines, *judgement, *render_timeline(faults, began_ns, acknowledged_ns, all_ns)])


def render_unhandled(
    keys: Sequence[str],
    expected: int,
    waited_for: str,
    times: Mapping[str, int],
    faults: Sequence[FaultTimes],
    began_ns: int,
) -> str:
    """Return the explanation of keys that no program has handled. ``waited_for`` names the programs, and how long
    they had."""
    first = f"{len(keys)} of {expected} keys were not handled by {waited_for}: {keys_text(keys)}"
    acknowledged_ns = sorted(times[key] for key in keys if key in times)
    return "\n".join([first, *render_timeline(faults, began_ns, acknowledged_ns)])


def render_timeline(
    faults: Sequence[FaultTimes], began_ns: int, lost_ns: Sequence[int] = (), times: Sequence[int] = ()
) -> Iterator[str]:
    """Yield one line for each fault.

    ``lost_ns`` are the times at which lost messages were acknowledged: a line says whether the fault was active then.
    ``times`` are those of all acknowledgements: a line says how long programs waited for one during the fault.
    """
    for fault in faults:
        until = ""
        if not fault.lasts:
            until = " (still open)" if fault.healed_ns is None else f" to {_seconds_text(fault.healed_ns, began_ns)}"
        meant = _longest_wait_text(fault, times) + _overlap_text(fault, lost_ns)
        yield f"{_seconds_text(fault.at_ns, began_ns)}{until}: {fault.phrase or fault.spec}: {fault.done}{meant}"
    if not faults:
        yield "no fault was injected"


def _seconds_text(t_ns: int, began_ns: int) -> str:
    return f"{(t_ns - began_ns) / 1e9:.1f} s"


def _overlap_text(fault: FaultTimes, lost_ns: Sequence[int]) -> str:
    """Say whether a fault was active while the lost messages were acknowledged, or came after them."""
    if not lost_ns:
        return ""
    healed = fault.at_ns if fault.lasts else fault.healed_ns
    if fault.at_ns >= lost_ns[-1]:
        return " <- after the last of them"
    if healed is None or healed >= lost_ns[0]:
        return " <- while they were acknowledged"
    return ""


def _longest_wait_text(fault: FaultTimes, times: Sequence[int]) -> str:
    """Return the longest time without an acknowledgement that overlaps the fault."""
    if not times:
        return ""
    acknowledged_ns = sorted(times)
    if fault.at_ns >= acknowledged_ns[-1]:
        return "; nothing was acknowledged any more"
    until_ns = fault.healed_ns or fault.at_ns
    waits = [later - early for early, later in pairwise(acknowledged_ns) if later > fault.at_ns and early <= until_ns]
    return f"; up to {max(waits, default=0) / 1e9:.1f} s without an acknowledgement"
