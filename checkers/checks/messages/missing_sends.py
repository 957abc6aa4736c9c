"""Selects the sends whose messages are proven lost, or may be lost, for the checks that report losses.

The proof is the read of all queues at the end of a run. If that read was incomplete, a missing message proves nothing.
"""

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import Int
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Findings


def proven_lost_sends(facts: Facts) -> Int:
    """Return the rows of the sends whose message is proven lost, after a full or a weak acknowledgement."""
    return np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends, facts.lost.weak])


def possibly_lost_sends(facts: Facts) -> Int:
    """Return the indices of the sends that may be lost: the final read lacks their messages, but was incomplete.

    This includes sends with less than a full acknowledgement (`weak`), such as a flush timeout.
    """
    return np.concatenate([facts.lost.undecided, facts.lost.weak_undecided])


def doubt_undrained_queues(facts: Facts, findings: Findings) -> None:
    """Make a check undecided if the final read of a queue with acknowledged messages was not conclusive."""
    queues = np.unique(facts.send_queue[facts.is_acknowledged_by_send]).tolist()
    undrained = [queue for queue in queues if queue >= 0 and not facts.drain.is_conclusive_by_queue[queue]]
    if undrained:
        text = f"{len(undrained)} of {len(queues)} queues were not drained so that loss could be decided"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
