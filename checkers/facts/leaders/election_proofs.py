"""Proves from the nodes' status polls that a new leader should not have been elected under the broker's settings."""

from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.faults.changed_settings import changed_settings
from checkers.facts.faults.fault_effects import TAKES_COPIES, Effect
from checkers.facts.leaders.takeovers import Takeover, log_end, never_falls, reported_ends
from checkers.text.formatting import at, joined

SETTLED_NS: Final = 1_000_000_000
"""An answer that took longer may mix two states, and a replica that was out of sync for less may have been joining."""

_OVERRIDING_EFFECTS: Final = (
    *TAKES_COPIES,
    Effect.CORRUPTS_STORE,
    Effect.FAILS_DISK,
    Effect.PROMOTES,
    Effect.ADDS_MEMBER,
    Effect.RUNS_COMMAND,
    Effect.USER_DEFINED,
)
"""After these, a voter or a controller may have forgotten what it knew, or an operator may have chosen the leader."""


def proof_against(facts: Facts, takeover: Takeover, end_below_loss: int | None) -> str:
    """Return a clause with the answers that rule the successor out; empty if they do not. `end_below_loss` is where
    its log ended, if it has lost messages by that."""
    end = log_end(takeover.first)
    elects = facts.history.meta.elects(takeover.first.group)
    if end is None or (takeover.first.term or 0) <= (takeover.former.term or 0) or _may_be_overridden(facts, takeover):
        return ""
    if elects == "in-sync":
        return _out_of_sync_text(facts, takeover, end)
    if elects == "majority":
        return _below_commit_text(facts, takeover, end) or _outvoted_text(facts, takeover, end_below_loss)
    return ""


def _may_be_overridden(facts: Facts, takeover: Takeover) -> bool:
    """Tell whether anything before a takeover may have changed the rules of the election, or what it relies on."""
    history = facts.history
    forgetting = () if history.meta.claims.written else (Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS)
    earlier = (fault for fault in facts.faults if fault.inject_begin <= takeover.time)
    is_changed = any(change.time <= takeover.time for change in changed_settings(history))
    return is_changed or any(fault.has(*_OVERRIDING_EFFECTS, *forgetting) for fault in earlier)


def _out_of_sync_text(facts: Facts, takeover: Takeover, end: int) -> str:
    """Return the proof that the successor was out of sync. It cannot have rejoined after the former leader's last
    answer if its log never reached what all replicas in sync had when it was dropped.

    Only answers from before its own last one count: a deposed leader also lists its successor as out of sync.
    """
    own = takeover.last_answer_of(takeover.node)
    listing = [status for status in takeover.dropped if own is not None and status.time <= own.asked_at]
    if not listing or listing[-1].asked_at - listing[0].time < SETTLED_NS:
        return ""
    dropping = listing[0]
    group = dropping.group
    others = set(facts.history.meta.groups[group].nodes) - set(dropping.dropped_nodes)
    ends = [reported_ends(facts, group, node, dropping.time, dropping.time) for node in others]
    if not all(ends) or any(end >= of_node[-1][1] for of_node in ends):
        return ""
    if not never_falls(reported_ends(facts, group, takeover.node, dropping.time, takeover.time)):
        return ""
    dropped = f"{dropping.node} had reported it as out of sync since {at(dropping.time)}"
    return f"{dropped}, when their logs ended at {log_end(dropping):,} and at most {end:,}"


def _below_commit_text(facts: Facts, takeover: Takeover, end: int) -> str:
    """Return the proof that the successor lacked committed records. A majority has these, and votes for no such log."""
    former, first = takeover.former, takeover.first
    if not facts.history.meta.abilities.commits_by_majority or former.commit is None or end >= former.commit:
        return ""
    if former.time > first.asked_at or first.time - first.asked_at > SETTLED_NS:
        return ""
    if len(_nodes_beyond(facts, takeover, former.commit - 1)) < facts.history.meta.groups[first.group].votes - 1:
        return ""
    if not never_falls(reported_ends(facts, first.group, first.node, former.time, first.time)):
        return ""
    return f"its log ended at {end:,}, and {former.node} had called {former.commit:,} committed"


def _outvoted_text(facts: Facts, takeover: Takeover, end: int | None) -> str:
    """Return the proof that a successor which has lost messages needed the vote of a node with a longer log."""
    if end is None:
        return ""
    group = facts.history.meta.groups[takeover.first.group]
    longer = _nodes_beyond(facts, takeover, max(end, log_end(takeover.first) or 0))
    if len(group.electors) - len(longer) >= group.votes:
        return ""
    return f"its log ended at {end:,}, and {joined(longer)} had reported longer ones"


def _nodes_beyond(facts: Facts, takeover: Takeover, end: int) -> list[str]:
    """Return the voters whose logs reached beyond an end when they last answered, in the former leader's term."""
    voters = facts.history.meta.groups[takeover.first.group].electors
    of_term = (one for one in takeover.earlier if one.node in voters and one.term == takeover.former.term)
    return sorted(one.node for one in of_term if one.node != takeover.node and (log_end(one) or 0) > end)
