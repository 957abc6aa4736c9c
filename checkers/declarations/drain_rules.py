"""The conditions under which the final read of a run proves that a missing message is lost, with their codes D1 to D10.

The *drain* is the last phase of a run: the lab heals all faults, waits for the cluster, and reads every queue to its
end. Histories store the codes, and docs/reference/verdicts.md publishes the docstrings.
"""

from typing import Final

EARLY_END: Final = "early-end"
"""The lab's event in a run whose drain was shortened, because two messages were acknowledged at one position."""


class DrainRule:
    """The code of each rule."""

    LOAD_STOPPED: Final = "D1"
    """The load has stopped, and outstanding operations have ended."""
    HEALED: Final = "D2"
    """Every fault is healed, and every healing is proven."""
    ALL_RUNNING: Final = "D3"
    """All nodes run, except those that the plan destroyed."""
    READY: Final = "D4"
    """Each group has one leader and equal replicas for some seconds. A message is lost even without that if the
    final read has another one at its position."""
    END_MARKER: Final = "D5"
    """Each queue acknowledges a last message, the end marker (`sentinel` in the history)."""
    READ_BACK: Final = "D6"
    """Each queue is read twice up to its end marker, with the same result. If the marker is missing, the lab sends
    another and waits 5 s more. A work queue is read once its consumers have emptied it."""
    REPLICAS_READ: Final = "D7"
    """The log of every replica is read."""
    RESTARTED: Final = "D8"
    """With `drain.restart_all`, all nodes restart, and D4 to D7 are repeated."""
    CONSUMED: Final = "D9"
    """Consumer groups catch up within `drain.consume_within`. For a work queue, the lab waits up to three times that
    long in all."""
    RETAINED: Final = "D10"
    """Retention has deleted no message. The exception is a message that a consumer group had to handle, and that a
    limit such as `max_msgs` has removed."""
