"""Explains the loss of delayed or transactional messages that the logs hold only in an internal topic."""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.explanation.loss_evidence import Loss, first_leader_after, proven_faults
from checkers.explanation.loss_sentences import pronoun, sent_text, struck_text
from checkers.explanation.loss_story import LossExplanation
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import STOPS_WORK
from checkers.facts.fault_windows import Window
from checkers.facts.leaderships import leaderships
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at, joined

HELD_BACK: Final = "held-back"


def held_back(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The logs hold the messages only in an internal topic, where transactions and timers wait."""
    values = facts.history.sends.value[loss.rows]
    dumps = facts.replicas.final.get(loss.group, ())
    held = [(dump, np.isin(dump.value, values)) for dump in dumps]
    if not held or not all(np.isin(values, dump.value[mask]).all() for dump, mask in held):
        return None
    queues = np.unique(np.concatenate([dump.queue[mask] for dump, mask in held])).tolist()
    topics = sorted({split_queue(facts.queue_name(queue))[0] for queue in queues})
    own = {split_queue(facts.queue_name(queue))[0] for queue in np.unique(facts.send_queue[loss.rows]).tolist()}
    if min(queues) < 0 or not own.isdisjoint(topics):
        return None
    story = f"{sent_text(loss)}, and every log holds {pronoun(loss)} only in {joined(topics)}."
    if (fault := _failover_after_release(facts, loss)) is None:
        return LossExplanation(HELD_BACK, (story, f"No log has {pronoun(loss)} in the topic that readers read."))
    failover = (
        f"{loss.holder} had released {pronoun(loss)}, and {struck_text(fault)} at {at(fault.inject_end)}; "
        f"{first_leader_after(facts, loss.group, fault)} took over, and did not release {pronoun(loss)} again."
    )
    return LossExplanation(HELD_BACK, (story, failover), faults=(fault,))


def _failover_after_release(facts: Facts, loss: Loss) -> Window | None:
    """Return the fault that stopped the holder after readers had got all the messages from it. It must have led to the
    only change of the leader since the sends, or else another one may have taken the released copies."""
    if not facts.logs.seen[facts.history.sends.value[loss.rows]].all():
        return None
    leaders = [leader for leader in leaderships(facts, loss.group) if leader.last > loss.sent]
    successors = [leader for leader in leaders if leader.node != loss.holder]
    faults = proven_faults(facts, STOPS_WORK, [loss.holder], max(loss.last_ack, loss.last_read))
    if len(successors) != 1 or len(faults) != 1 or successors[0].first < faults[0].inject_begin:
        return None
    return faults[0] if first_leader_after(facts, loss.group, faults[0]) == successors[0].node else None
