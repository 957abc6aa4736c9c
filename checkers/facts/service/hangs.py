"""Splits the history of a cluster that hung at the restart by which the lab revived it, to judge both parts apart.

The hang is judged by the part before the restart. The part after it may decide the fate of the messages, but a message
that the restart itself may have removed stays undecided.

The lab records a `hang` if a group is not ready in time, or a queue does not acknowledge the marker message that
precedes the final read. That time counts from the last healing or the group's last acknowledgement, also under load.
The lab stops all nodes with their stop signal, kills those that still run after 10 s, starts them, and again waits for
the groups and reads the queues and replicas (`DrainRule` D4 to D7). It does not do so if a node cannot start, the topic
is gone, or consumers are still emptying a work queue. Unless the plan sets `drain.recover_within`, it does not wait for
a cluster that cannot serve again: one whose groups lack too many nodes, or a single node that has denied its topic for
15 s.
"""

from collections.abc import Sequence
from dataclasses import fields, replace
from typing import Final

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import split_queue
from checkers.facts.fates import LOST_FATES, Fate
from checkers.facts.faults.restarts import Hang
from checkers.facts.run_facts import Facts, OperatorRestart, lost_sends
from checkers.history.columns import Ends, Entries, History, Int, Mask, Reads, Sends
from checkers.history.event import LAB, Event

_STATE_EVENTS: Final = frozenset(
    {"drain-step", "dump", "status", "route", "membership", "group-final", "pipeline-progress"}
)
"""The lab's events that describe the cluster at their own time. Its other events are about the whole run."""


def history_before(history: History, index: int) -> History:
    """Return a copy of the history that ends before the event number `index`, to judge a hang without the restart that
    followed it.

    The lab's events about the whole run are kept, and all events keep their numbers.
    """
    # Keep the sends that had begun, and the reads and end-offset queries (`ends`) that had returned. Each table is in
    # that order, so the count of such rows is where to cut it.
    sends = _first_rows(history.sends, int(np.count_nonzero(history.sends.invoked < index)))
    reads = _first_rows(history.reads, int(np.count_nonzero(history.reads.returned < index)))
    ends = _first_rows(history.ends, int(np.count_nonzero(history.ends.returned < index)))
    entries = _first_rows(history.entries, int(reads.stop.max(initial=0)))  # the messages of the kept reads
    other_events = {name: _events_before(name, events, index) for name, events in history.other_events.items()}
    return replace(history, sends=sends, reads=reads, entries=entries, ends=ends, other_events=other_events)


def _events_before(name: str, events: Sequence[Event], index: int) -> list[Event]:
    """Cut a list of events, all called `name`, off at the event number `index`. Reports on the whole run stay."""
    if name in _STATE_EVENTS:  # snapshots of the cluster, which hold only for their own time
        return [event for event in events if event.index < index]
    # All other events that the lab itself writes are reports on the whole run.
    return [event for event in events if event.index < index or event.process == LAB]


def _first_rows[Table: (Sends, Reads, Entries, Ends)](table: Table, count: int) -> Table:
    """Return a copy of a table with only the first `count` rows of each column."""
    return replace(table, **{column.name: getattr(table, column.name)[:count] for column in fields(table)})


def facts_with_restart(before: Facts, after: Facts, hangs: tuple[Hang, ...]) -> Facts:
    """Return the facts to judge for a run in which the cluster hung and the lab restarted it.

    `before` covers the history up to the restart, and `after` the whole run. Normally the result is `after`, with the
    losses that the restart may have caused marked as undecided. If `after` is less conclusive, the result is `before`.
    """
    restart_event = hangs[0].index  # the restart follows the first hang
    doubtful_mask = _may_be_lost_by_restart(before, after, restart_event)
    summary = _restart_summary(after, hangs, doubtful_mask)
    before_restart = replace(before, restart=summary)
    if _is_less_conclusive(after, before_restart):
        return before_restart
    fates = after.fates.copy()
    fates[doubtful_mask & np.isin(fates, LOST_FATES)] = Fate.UNDECIDED
    lost = lost_sends(after.history, fates)
    return replace(after, fates=fates, lost=lost, restart=summary, before_restart=before_restart)


def _restart_summary(facts: Facts, hangs: tuple[Hang, ...], may_be_lost_by_restart: Mask) -> OperatorRestart:
    """Return which hung groups the lab's restart brought back, and how many of the lost sends it may have cost."""
    doubtful_count = int(np.count_nonzero(may_be_lost_by_restart[_proven_lost_sends(facts)]))
    recovered_groups = frozenset(hang.group for hang in hangs if _has_group_recovered(facts, hang.group))
    return OperatorRestart(hangs, recovered_groups, doubtful_count, is_cut_short=not facts.span.drained)


def _is_less_conclusive(after: Facts, before: Facts) -> bool:
    """Tell whether the results `after` the restart of a hung cluster prove less than those from `before` it.

    They do if a queue has become undecided, more sends are undecided, or a loss is no longer proven.
    """
    queues_decided_before = np.flatnonzero(before.drain.is_conclusive_by_queue)
    if not after.drain.is_conclusive_by_queue[queues_decided_before].all():
        return True
    if len(after.lost.undecided) > len(before.lost.undecided):
        return True
    return not np.isin(_proven_lost_sends(before), _proven_lost_sends(after)).all()


def _proven_lost_sends(facts: Facts) -> Int:
    """Return the row numbers of the sends that are proven lost, whether or not they were read before."""
    return np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])


def _has_group_recovered(facts: Facts, group: str) -> bool:
    """Tell whether a replica group worked at the end of the run: it became ready, and each of its queues acknowledged
    the last message that the lab sends before the final read (the end marker)."""
    queues = [name for name in facts.history.queues if split_queue(name).group == group]
    return bool(facts.drain.step(DrainRule.READY, (group,)) and facts.drain.step(DrainRule.END_MARKER, queues))


def _may_be_lost_by_restart(before_restart: Facts, whole_run: Facts, restart_event: int) -> Mask:
    """Mark the sends whose loss, if they are missing, may be due to the lab's restart of a hung cluster.

    Their messages were readable before the restart, or may have been cut off the end of a log by it. Sends that were
    already proven lost are left out.
    """
    values = whole_run.history.sends.value  # both facts number their sends and values alike
    was_there_before = before_restart.logs.in_final_read_by_value[values]
    is_suspect: Mask = was_there_before | _may_be_truncated(whole_run, restart_event)
    # `lost.weak` has the lost sends whose acknowledgement promised no durability.
    already_lost_rows = np.concatenate([_proven_lost_sends(before_restart), before_restart.lost.weak])
    is_suspect[already_lost_rows] = False
    return is_suspect


def _may_be_truncated(facts: Facts, restart_event: int) -> Mask:
    """Mark the sends that a restart may have cut off the end of a log.

    All sends are marked, with two exceptions: a later message of the same queue survived the restart, or every replica
    still has the message.
    """
    sends = facts.history.sends
    is_in_final_read = facts.logs.in_final_read_by_value[sends.value]
    has_survived = facts.is_acknowledged_by_send & (sends.invoked < restart_event) & is_in_final_read
    is_ruled_out = _precedes_in_queue(facts, has_survived) | _on_all_replicas_after(facts, restart_event)
    return ~is_ruled_out


def _precedes_in_queue(facts: Facts, is_marked: Mask) -> Mask:
    """Tell for each send whether it returned before some marked send to the same queue was invoked."""
    sends = facts.history.sends
    precedes = np.zeros(len(sends), dtype=bool)
    for queue in np.unique(facts.send_queue[is_marked]).tolist():
        is_in_queue = facts.send_queue == queue
        last_invocation = sends.invoked[is_marked & is_in_queue].max()
        precedes |= is_in_queue & (sends.returned < last_invocation)
    return precedes


def _on_all_replicas_after(facts: Facts, index: int) -> Mask:
    """Mark the sends whose messages are in the logs of all replicas of a group, as dumped after the event `index`."""
    sends = facts.history.sends
    is_on_all = np.zeros(len(sends), dtype=bool)
    for group, dumps in facts.replicas.final.items():
        if all(dump.index > index for dump in dumps):
            replica_count_by_value = facts.replicas.holders(group, len(facts.history.values))
            is_on_all |= replica_count_by_value[sends.value] == len(dumps)
    return is_on_all
