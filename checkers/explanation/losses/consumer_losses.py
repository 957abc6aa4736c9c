"""Explains messages that a broker removed because of their consumers, although no consumer got them.

Either all consumers were away for longer than the queue allows, or the response that carried the message never arrived.
"""

import numpy as np

from checkers.explanation.losses.loss_sentences import pronoun, sent_text
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.facts.causes.allowed_losses import unanswered_pops
from checkers.facts.causes.loss_evidence import Loss, faults_in_reach
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES, Effect
from checkers.facts.leaders.leaderships import leaderships
from checkers.facts.queues.deliveries_under_way import hits_consumer
from checkers.facts.queues.message_order import passed_by_consumers, receipts
from checkers.history.columns import NEVER
from checkers.history.gaps import gap_around
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at


def discarded_while_idle(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The messages were waiting while a fault kept all consumers away beyond the idle limit, and none hit a server."""
    history = facts.history
    limit = facts.history.meta.claims.idle_limit
    if limit is None or limit.age_s is None or facts.cluster_faults:
        return None
    last_sent = history.time_of(int(history.sends.invoked[loss.rows].max()))
    unreceived = np.setdiff1d(loss.rows, receipts(history)[0])
    first_passed = int(passed_by_consumers(history, facts.send_queue, unreceived).min(initial=NEVER))
    received_at = np.sort(history.events.time[history.reads.returned[receipts(history)[1]]])
    for fault in (one for one in facts.faults if hits_consumer(history, one)):
        left, returned = gap_around(received_at, fault.heal_begin - 1)
        away_s = (min(returned, fault.heal_end) - max(left, fault.inject_begin)) / 1e9
        if away_s >= limit.age_s and last_sent <= returned and left < first_passed:
            story = (
                f"{sent_text(loss)}, and consumers were away for {away_s:.0f} s from {at(fault.inject_begin)} on.",
                f"After {limit.age_s:g} s without a consumer, the server discards messages because {limit.setting}.",
            )
            return LossExplanation("idle-limit", story, faults=(fault,))
    return None


# --- Explains the loss of messages that the cluster removed for a consumer whom the answer never reached.


def popped_unanswered(facts: Facts, loss: Loss) -> LossExplanation | None:
    """Each message was next in its queue while a consumer's request got no answer, and no fault can have taken it out
    of a store."""
    claims = facts.history.meta.claims
    nodes = facts.history.meta.entry_nodes()
    losing = [*TAKES_COPIES, Effect.CORRUPTS_STORE, *([] if claims.written else [Effect.ENDS_PROCESS])]
    leaders = {one.node for one in leaderships(facts, loss.group) if one.before >= loss.sent}
    if not claims.pops_singly or len(leaders) > 1 or faults_in_reach(facts, loss, losing, nodes):
        return None
    faults = unanswered_pops(facts, loss)
    if len(faults) < len(loss.rows):
        return None
    fault = f"{faults[0].phrase} at {at(faults[0].inject_begin)}"
    story = (
        f"{sent_text(loss)}, and next in the queue while consumers' requests got no answer because of {fault}.",
        f"The server removes a message as it answers such a request, so no consumer can get {pronoun(loss)} again.",
    )
    return LossExplanation("popped-unanswered", story, claims.to_acknowledge_late, (faults[0],))
