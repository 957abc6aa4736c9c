"""`Facts`, the input of every check: a run's history with its faults, its queue contents and its lost messages.

`checkers.facts.facts` derives it.
"""

from dataclasses import dataclass, field
from typing import Any

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.causes.retention import Retention
from checkers.facts.drain import Drain, promises, queue_scopes, split_queue
from checkers.facts.fates import LOST_FATES, Fate
from checkers.facts.faults.nemesis_events import Phases
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import Hang
from checkers.facts.idle_time import IdleTime, idle_time
from checkers.facts.node_answers import NodeAnswers
from checkers.facts.observations import Observed
from checkers.facts.queues.queue_logs import QueueLogs
from checkers.facts.replica_dumps import Replicas
from checkers.facts.service.client_absences import without_client_faults
from checkers.history.columns import NEVER, OK, History, Int, Mask
from checkers.history.event import DAMAGED


@dataclass(frozen=True, slots=True)
class OperatorRestart:
    """The restart of all nodes after some `hangs`. The `cured` groups were ready afterwards, and acknowledged an end
    marker in each queue. `doubtful` counts the acknowledged messages that are missing since then, and that may have
    been there before."""

    hangs: tuple[Hang, ...]
    cured: frozenset[str]
    doubtful: int
    is_cut_short: bool = False  # the run ended while the lab still waited for the result


@dataclass(frozen=True, slots=True, eq=False)
class Lost:
    """Sends whose messages did not survive, or may not have. Each field holds row numbers of `Sends`, selected
    by their fates.

    `lost` were promised (answered SEND_OK) and no reader ever got them. `vanished` were promised and read, and are no
    longer in the log at the end. Both are proven. `undecided` were promised and are missing at the end, read before or
    not, but the drain proves nothing about their queue. `weak` were answered ok with a weaker status and are proven
    gone. `weak_undecided` are missing as well, without a proof. `removed` were promised, and are not lost: a limit of
    the topic has removed them.
    """

    lost: Int
    vanished: Int
    undecided: Int
    weak: Int
    weak_undecided: Int
    removed: Int

    @property
    def never_read_sends(self) -> Int:
        """The rows of the acknowledged sends that are proven lost, and that no reader ever got."""
        return self.lost

    @property
    def read_then_lost_sends(self) -> Int:
        """The rows of the acknowledged sends that a reader got, and that are proven gone at the end."""
        return self.vanished


def lost_sends(history: History, fates: Int) -> Lost:
    """Return the rows of the successful sends whose messages are missing, by their `Fate` and their answer."""
    is_acknowledged = promises(history)
    has_weaker_status = (history.sends.type == OK) & ~is_acknowledged
    return Lost(
        lost=np.flatnonzero(is_acknowledged & (fates == Fate.LOST)),
        vanished=np.flatnonzero(is_acknowledged & (fates == Fate.VANISHED)),
        undecided=np.flatnonzero(is_acknowledged & (fates == Fate.UNDECIDED)),
        weak=np.flatnonzero(has_weaker_status & np.isin(fates, LOST_FATES)),
        weak_undecided=np.flatnonzero(has_weaker_status & (fates == Fate.UNDECIDED)),
        removed=np.flatnonzero(is_acknowledged & (fates == Fate.REMOVED_BY_LIMIT)),
    )


@dataclass(frozen=True, slots=True, weakref_slot=True, eq=False)
class Facts:
    """A history with all that follows from it.

    `promised` and `weak` mark the rows of `Sends` that were answered SEND_OK, and ok with a weaker status. `send_queue`
    is the number of the queue that each send went to, `send_term` the term in which it was answered (-1: not known).
    """

    history: History
    span: Phases
    faults: tuple[RecordedFault, ...]
    drain: Drain
    logs: QueueLogs
    replicas: Replicas
    promised: Mask
    weak: Mask
    send_queue: Int
    send_term: Int
    lost: Lost
    observed: Observed
    retention: Retention
    fates: Int  # the `Fate` of each send
    restart: OperatorRestart | None = None  # of a cluster that did not recover
    before_restart: Facts | None = None  # None if these facts have nothing from after a restart
    model: Any = None  # the one that the caller gave for a workload without messages
    excuses_stalls: bool = True  # whether the rules about time leave out the machine's recorded stalls
    suspected_pauses: tuple[tuple[int, int], ...] = ()  # of the machine; they doubt, and excuse nothing
    answers: NodeAnswers = field(init=False)
    cluster_faults: tuple[RecordedFault, ...] = field(init=False)  # without the faults that only take clients away
    idle: IdleTime = field(init=False)

    def __post_init__(self) -> None:
        """Derive the fields that follow from the given ones. The class is frozen, so they are set through `object`."""
        object.__setattr__(self, "answers", NodeAnswers(self.history, self.observed))
        object.__setattr__(self, "cluster_faults", without_client_faults(self.history, self.faults))
        object.__setattr__(self, "idle", idle_time(self.history, self.span))

    @property
    def excused_count(self) -> int:
        """How many acknowledged messages were deleted by an operator's command that the plan allows to do so."""
        return int(np.count_nonzero(self.fates[self.promised] == Fate.REMOVED_BY_COMMAND))

    def queue_name(self, queue: int) -> str:
        """Return a queue's name, or "*" for an unknown number. Queues that occur only in replica dumps are numbered
        after those of the history."""
        names = self.history.queues if queue < len(self.history.queues) else self.replicas.queue_names
        return names[queue] if 0 <= queue < len(names) else "*"

    def group_of(self, queue: int) -> str:
        """Return the broker group of a queue."""
        return split_queue(self.queue_name(queue)).group if queue >= 0 else ""

    def step(self, rule: str, queue: int) -> bool | None:
        """Tell whether the lab met one condition of a complete final read (a `DrainRule`) for a queue; None if it
        reported nothing about that condition."""
        return self.drain.step(rule, queue_scopes(self.queue_name(queue)))

    def is_damaged(self, rows: Int) -> Mask:
        """Mark the rows of `Sends` whose messages the final drain read with other bytes than were sent."""
        value_numbers = self.history.sends.value[rows].tolist()
        return np.array([self._was_read_damaged(number) for number in value_numbers], dtype=bool)

    def _was_read_damaged(self, value_number: int) -> bool:
        """Tell whether the final read returned a corrupt copy of a message, which it records with a suffix."""
        damaged_text = self.history.values[value_number] + DAMAGED
        damaged_number = self.history.value_numbers.get(damaged_text)
        return damaged_number is not None and bool(self.logs.in_final_read_by_value[damaged_number])

    def begins(self) -> Int:
        """Return for each queue the first offset that must still be there: what retention has deleted is no loss."""
        return np.array(
            [self._first_required_offset(queue) for queue in range(len(self.history.queues))], dtype=np.int64
        )

    def _first_required_offset(self, queue: int) -> int:
        """Return the lowest offset that a queue must still have at the end of the run, which is normally 0.

        If the log's beginning is gone and the final read (`drain`) is inconclusive, retention may have trimmed the log.
        The result is then the first offset that was read.
        """
        # The outcome of the lab's check that the log still has its beginning: True, False, or None if not checked.
        has_kept_beginning = self.step(DrainRule.RETAINED, queue)
        if has_kept_beginning is not False or self.drain.is_conclusive_by_queue[queue]:
            return 0
        final_read_offsets = self.history.entries.offset[self.drain.entries[queue]]
        return int(final_read_offsets.min(initial=NEVER))  # an empty read requires nothing: NEVER exceeds all offsets

    @property
    def is_acknowledged_by_send(self) -> Mask:
        """For each row of `Sends`, whether its answer promises that the message is kept, as SEND_OK does."""
        return self.promised
