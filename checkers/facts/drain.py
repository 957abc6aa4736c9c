"""Decides for each queue whether the read at the end of a run was complete, so that a missing message is proven lost.

That last phase of a run is called the drain. It proves a loss only where it kept its rules (`DrainRule`): every fault
healed and proven so (D2), everything running (D3), replicas equal (D4), a last marker message acknowledged after all of
it (D5), the queue read twice up to that marker with one result (D6), and no retention (D10). What the lab reports about
a rule is checked against the history wherever the history can tell.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.faults.fault_effects import TAKES_STORE
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import DRAIN, OK, History, Int, Mask, Reads, distinct

RULES: Final = (
    DrainRule.HEALED,
    DrainRule.ALL_RUNNING,
    DrainRule.READY,
    DrainRule.END_MARKER,
    DrainRule.READ_BACK,
    DrainRule.RETAINED,
)

_WHOLE_RUN_SCOPES: Final = ("*", "")
"""The two spellings of the scope of a step that concerns all queues."""


class QueueName(NamedTuple):
    """The parts of a queue's name. `group` is the replica group that stores the queue."""

    topic: str
    group: str
    number: str


@lru_cache(maxsize=4096)  # explanations ask for each lost message
def split_queue(name: str) -> QueueName:
    """Split a queue name of the form `topic/group/number`. Any other name is taken as just a topic."""
    parts = name.rsplit("/", 2)
    return QueueName(*parts) if len(parts) == 3 else QueueName(name, "", "")


@dataclass(frozen=True, slots=True)
class Step:
    """The lab's last report on one drain rule in one scope, such as a queue, a group or the whole run (`*`)."""

    rule: str
    scope: str
    ok: bool
    detail: str
    index: int
    time: int


@dataclass(frozen=True, slots=True)
class Doubt:
    """Why the drain proves nothing about a queue. `rule` is the broken `DrainRule`; the readings of an application have
    none."""

    rule: str | None
    detail: str

    def __str__(self) -> str:
        return f"{self.rule}: {self.detail}" if self.rule else self.detail


@dataclass(frozen=True, slots=True)
class Unstable:
    """A queue that was read twice with different results: the first offset that differs, and the values and reads
    that show it."""

    queue: int
    offset: int
    values: tuple[int, ...]
    ops: tuple[int, ...]
    vanished: tuple[int, ...] = ()  # all values that only the first reading has


@dataclass(frozen=True, slots=True, eq=False)
class Drain:
    """What the drain established. Everything is indexed by queue number.

    `decided` tells whether a message that the drain did not read is lost, and `doubts` which rules failed otherwise.
    `entries` are the rows of `Entries` that the drain of a queue returned. `sentinel` is the offset of the sentinel
    that it reached (-1: none), and `asked` the event that sent this sentinel (-1: none): about what was answered later,
    a missing message proves nothing.

    `final` marks the rows of `Reads` that belong to the final drain. If everything was restarted and drained again
    (rounds 3 and 4), only these later reads show what is there in the end.
    """

    steps: Mapping[tuple[str, str], Step]
    decided: Mask
    doubts: Mapping[int, tuple[Doubt, ...]]
    entries: Mapping[int, Int]
    sentinel: Int
    asked: Int
    unstable: tuple[Unstable, ...]
    excluded: frozenset[str]
    final: Mask

    @property
    def why(self) -> Mapping[int, tuple[str, ...]]:
        """Return by queue number why the final read cannot prove that a missing message is lost, as texts."""
        return {queue: tuple(map(str, doubts)) for queue, doubts in self.doubts.items()}

    def broken_rules(self, queue: int) -> set[str | None]:
        """Return the preconditions for proving a loss, such as "all faults healed", that a queue did not meet."""
        return {doubt.rule for doubt in self.doubts.get(queue, ())}

    def step(self, rule: str, scopes: Sequence[str]) -> bool | None:
        """Tell whether a precondition (`rule`) of the final read, such as "all faults healed", was met.

        `scopes` names the queues, topics or groups to look at. Return None if the lab reported on none of them.
        """
        reported = _reports_on_rule(self.steps, rule, scopes)
        return all(step.ok for step in reported) if reported else None

    def time(self, rule: str, scopes: Sequence[str]) -> int:
        """Return when the lab last reported on a precondition (`rule`) of the final read for these queues, topics or
        groups (`scopes`); 0 if it never did."""
        return max((step.time for step in _reports_on_rule(self.steps, rule, scopes)), default=0)

    def failure_events(self, rule: str, scopes: Sequence[str]) -> tuple[int, ...]:
        """Return the indices of the events that report a failed precondition (`rule`) of the final read.

        `scopes` names the queues, topics or groups to look at.
        """
        return tuple(sorted(step.index for step in _reports_on_rule(self.steps, rule, scopes) if not step.ok))

    def detail(self, rule: str, scopes: Sequence[str]) -> str:
        """Return why a precondition (`rule`) of the final read failed for these queues, topics or groups (`scopes`); ""
        if it did not."""
        return _failures_text(_reports_on_rule(self.steps, rule, scopes))

    @property
    def is_conclusive_by_queue(self) -> Mask:
        """For each queue number, whether a message that the final read lacks is proven lost."""
        return self.decided

    @property
    def is_final_by_read(self) -> Mask:
        """For each read, whether it is part of the last read-back of all queues at the end of the run."""
        return self.final

    @property
    def end_marker_event_by_queue(self) -> Int:
        """For each queue, the index of the event that sent its end marker, at which the final read stops; or -1."""
        return self.asked


def _reports_on_rule(steps: Mapping[tuple[str, str], Step], rule: str, scopes: Sequence[str]) -> list[Step]:
    """Return the lab's reports on one precondition (`rule`) of the final read, for these queues, topics or groups."""
    return [steps[rule, scope] for scope in scopes if (rule, scope) in steps]


def _failures_text(steps: Sequence[Step]) -> str:
    """Join the reasons from all reports (`steps`) of a failed precondition of the final read; "" if none failed."""
    return "; ".join(step.detail or f"{step.rule} failed for {step.scope}" for step in steps if not step.ok)


def group_scopes(group: str) -> tuple[str, ...]:
    """Return the keys (scopes) of the reports on the final read that apply to a group: the whole run's, and its own."""
    return (*_WHOLE_RUN_SCOPES, group)


def queue_scopes(name: str) -> tuple[str, ...]:
    """Return the keys (scopes) of the reports on the final read that apply to a queue such as `lab/broker-a/0`: the
    whole run, its replica group, its topic, and the queue itself."""
    topic, group, _ = split_queue(name)
    return (*_WHOLE_RUN_SCOPES, group, topic, name) if group else (*_WHOLE_RUN_SCOPES, name)


def read_steps(history: History) -> dict[tuple[str, str], Step]:
    """Return the lab's last report on each precondition of the final read (drain), by (rule, scope).

    A rule is, for example, "all faults healed". A scope is a queue, a topic, a group, or "*" for the whole run.
    """
    steps: dict[tuple[str, str], Step] = {}
    for event in history.lab("drain-step"):
        fields: dict[str, Any] = event.value if isinstance(event.value, dict) else {}
        rule = str(fields.get("rule", ""))
        scope = str(fields.get("scope", "*"))
        steps[(rule, scope)] = Step(
            rule, scope, fields.get("ok") is True, str(fields.get("detail") or ""), event.index, event.time
        )
    return steps


def excluded_nodes(history: History) -> frozenset[str]:
    """Return the nodes that the final read of the queues (drain) left out, since the test plan had destroyed them."""
    names: set[str] = set()
    for event in history.lab("drain-step"):
        if isinstance(event.value, dict):
            names.update(str(name) for name in event.value.get("excluded") or ())
    return frozenset(names)


def unhealed(faults: Sequence[RecordedFault], excluded: frozenset[str]) -> list[RecordedFault]:
    """Return the faults whose healing is not proven, except those that hit only destroyed (`excluded`) nodes."""
    return [fault for fault in faults if not fault.is_healing_proven and not fault.gone_with(excluded)]


def judge_drain(
    history: History, faults: Sequence[RecordedFault], load_end: int = 0, gone_from: Int | None = None
) -> Drain:
    """Evaluate the drain, in which the lab sends an end marker (sentinel) to each queue and reads the queue twice.

    The result has for each queue what was read, and either that a missing message is proven lost (`decided`) or the
    reasons why not (`doubts`). `gone_from` has for each value the time from which retention may have removed it.
    """
    evidence = _collect_evidence(history, faults, load_end)
    queues = [_evaluate_final_read(history, number, evidence, gone_from) for number in range(len(history.queues))]
    return _combine_queues(queues, evidence)


def _collect_evidence(history: History, faults: Sequence[RecordedFault], load_end: int) -> _DrainEvidence:
    """Collect once what is needed to judge the final read (drain) of every queue."""
    destroyed_nodes = excluded_nodes(history)
    is_final_read, rounds = _final_reads(history.reads)
    return _DrainEvidence(
        steps=read_steps(history),  # the lab's reports on preconditions, such as "all faults healed"
        excluded=destroyed_nodes,
        # Reasons why no queue's final read can prove a loss.
        run_wide_doubts=[*_healing_doubts(faults, destroyed_nodes), *_exclusion_doubts(faults, destroyed_nodes)],
        last_activity=_last_activity(faults, load_end),  # when the load and all faults were over
        is_final_read=is_final_read,
        final_reads=np.flatnonzero(is_final_read),
        rounds=rounds,
        sentinel_by_queue=_last_acknowledged_sentinels(history),
    )


def _combine_queues(queues: Sequence[_QueueDrain], evidence: _DrainEvidence) -> Drain:
    """Merge the results of each queue's final read into one record (`Drain`), indexed by queue number."""
    return Drain(
        steps=evidence.steps,
        # A missing message is proven lost only if there is no reason (doubt) to distrust the read.
        decided=np.array([not queue.doubts for queue in queues], dtype=bool),
        doubts={number: queue.doubts for number, queue in enumerate(queues) if queue.doubts},
        entries={number: queue.entries for number, queue in enumerate(queues)},
        # The offset of each queue's end marker, and the event that sent it.
        sentinel=np.array([queue.sentinel_offset for queue in queues], dtype=np.int64),
        asked=np.array([queue.sentinel_event for queue in queues], dtype=np.int64),
        # The queues whose two readings differ.
        unstable=tuple(queue.difference for queue in queues if queue.difference is not None),
        excluded=evidence.excluded,
        final=evidence.is_final_read,
    )


class _Ending(NamedTuple):
    """When the load or a fault ended, and a clause such as "the load had ended"."""

    time: int
    clause: str


@dataclass(frozen=True, slots=True, eq=False)
class _DrainEvidence:
    """What is collected once to judge all queues."""

    steps: Mapping[tuple[str, str], Step]
    excluded: frozenset[str]
    run_wide_doubts: Sequence[Doubt]
    last_activity: _Ending
    is_final_read: Mask
    final_reads: Int  # the rows of `Reads` that `is_final_read` marks
    rounds: tuple[int, int]
    sentinel_by_queue: Mapping[int, int]  # rows of `Sends`


@dataclass(frozen=True, slots=True, eq=False)
class _QueueDrain:
    """One queue's part of a `Drain`."""

    doubts: tuple[Doubt, ...]
    entries: Int
    sentinel_offset: int
    sentinel_event: int
    difference: Unstable | None


def _evaluate_final_read(history: History, queue: int, evidence: _DrainEvidence, gone_from: Int | None) -> _QueueDrain:
    """Return what the final read of a queue found, and the reasons (`doubts`) why it cannot prove a loss.

    The lab sends an end marker (sentinel) and reads the queue up to it in two rounds, which must agree. `gone_from` has
    for each message the time from which retention may have removed it.
    """
    sentinel_send = evidence.sentinel_by_queue.get(queue)  # a row of `sends`; None if none was acknowledged
    is_of_queue = history.reads.queue[evidence.final_reads] == queue
    read_rows = evidence.final_reads[is_of_queue]
    first, second = (_evaluate_reading(history, read_rows, number, sentinel_send) for number in evidence.rounds)
    difference = _compare_readings(history, queue, first, second, gone_from)
    return _QueueDrain(
        doubts=(*_unmet_preconditions(history, queue, evidence), *_reading_doubts(first, second, difference)),
        entries=_entry_rows(history.reads, read_rows),  # the messages that were read
        sentinel_offset=_end_marker_offset(first, second),
        sentinel_event=-1 if sentinel_send is None else int(history.sends.invoked[sentinel_send]),
        difference=difference,
    )


def _unmet_preconditions(history: History, queue: int, evidence: _DrainEvidence) -> list[Doubt]:
    """Return the reasons why the final read of a queue cannot prove a loss, whatever it returned."""
    return [
        *evidence.run_wide_doubts,
        *_precondition_doubts(evidence.steps, history.queues[queue]),
        *_end_marker_doubts(history, evidence.sentinel_by_queue.get(queue), evidence.last_activity),
    ]


def _reading_doubts(first: _QueueReading, second: _QueueReading, difference: Unstable | None) -> list[Doubt]:
    """Return the reasons to distrust the two final readings of a queue: one has failed, or they differ."""
    doubts = [reading.doubt for reading in (first, second) if reading.doubt]
    if difference is not None:
        doubts.append(Doubt(DrainRule.READ_BACK, "the two drains differ"))
    return doubts


def _end_marker_offset(first: _QueueReading, second: _QueueReading) -> int:
    """Return the highest offset at which two readings of a queue found its end marker; -1 if neither did."""
    return max(-1, first.sentinel_offset, second.sentinel_offset)


def _healing_doubts(faults: Sequence[RecordedFault], gone_nodes: frozenset[str]) -> list[Doubt]:
    """Return a reason to distrust the final read if a fault may still act. Faults of `gone_nodes` cannot."""
    open_faults = unhealed(faults, gone_nodes)
    if not open_faults:
        return []
    names = ", ".join(f"{fault.kind} ({fault.id})" for fault in open_faults)
    return [Doubt(DrainRule.HEALED, f"the healing of {names} is not proven")]


def _exclusion_doubts(faults: Sequence[RecordedFault], excluded: frozenset[str]) -> list[Doubt]:
    """Return a reason to distrust the final read if it `excluded` nodes that may still have messages."""
    intact = sorted(excluded - _destroyed_nodes(faults))
    if not intact:
        return []
    return [Doubt(DrainRule.ALL_RUNNING, f"{', '.join(intact)} left out, though no fault destroyed it permanently")]


def _destroyed_nodes(faults: Sequence[RecordedFault]) -> set[str]:
    """Return the nodes that a fault wiped or removed from their group (`TAKES_STORE`), and left that way."""
    lasting = [fault for fault in faults if fault.permanent or not fault.heal_seen]
    return {node for fault in lasting if fault.has(*TAKES_STORE) for node in fault.targets}


def _last_activity(faults: Sequence[RecordedFault], load_end: int) -> _Ending:
    """Return when the load and all faults were over, and a clause that names what ended last."""
    endings = [_Ending(load_end, "the load had ended")]
    for fault in faults:
        ended_at = fault.heal_end if fault.heal_seen else fault.inject_end
        endings.append(_Ending(ended_at, f"{fault.kind} ({fault.id}) was over"))
    return max(endings)


def _final_reads(reads: Reads) -> tuple[Mask, tuple[int, int]]:
    """Mark the reads of the last read-back of all queues (drain), and return the numbers of its two rounds.

    Each drain reads every queue twice. A second drain happens if the lab had to restart the cluster.
    """
    drain_pass = (reads.round.astype(np.int64) + 1) // 2  # rounds 1 and 2 are pass 1, rounds 3 and 4 are pass 2
    is_drain = reads.kind == DRAIN
    last_pass = int(drain_pass[is_drain].max()) if bool(is_drain.any()) else 1
    return is_drain & (drain_pass == last_pass), (2 * last_pass - 1, 2 * last_pass)


def _last_acknowledged_sentinels(history: History) -> dict[int, int]:
    """Return by queue number the row of the send of its last acknowledged end marker (sentinel)."""
    rows = np.flatnonzero((history.sends.sentinel == 1) & promises(history))  # `promises` marks acknowledged sends
    return dict(zip(history.sends.queue[rows].tolist(), rows.tolist(), strict=True))  # a queue's last row wins


def _precondition_doubts(steps: Mapping[tuple[str, str], Step], queue_name: str) -> list[Doubt]:
    """Return a reason to distrust a queue's final read (`Doubt`) for each precondition, such as "all faults healed",
    that failed or was never reported. `steps` has the lab's reports."""
    doubts = []
    for rule in RULES:
        reported = _reports_on_rule(steps, rule, queue_scopes(queue_name))
        if not reported:
            doubts.append(Doubt(rule, "never reported"))
        elif failures := _failures_text(reported):
            doubts.append(Doubt(rule, failures))
    return doubts


def _end_marker_doubts(history: History, marker_row: int | None, last_activity: _Ending) -> list[Doubt]:
    """Return a reason to distrust a queue's final read if its end marker, the message at which the read stops, was
    never acknowledged or was sent before the load and all faults had ended."""
    if marker_row is None:
        return [Doubt(DrainRule.END_MARKER, f"no end marker of this queue was {history.meta.words.acknowledged}")]
    sent_at = history.time_of(int(history.sends.invoked[marker_row]))
    if sent_at < last_activity.time:
        return [Doubt(DrainRule.END_MARKER, f"the end marker was sent before {last_activity.clause}")]
    return []


@dataclass(frozen=True, slots=True, eq=False)
class _QueueReading:
    """One of the two rounds in which the drain reads a queue.

    It either has a `doubt`, which says why it proves nothing, or it reached the sentinel at `sentinel_offset`.
    """

    attempt_rows: Int  # its rows of `Reads`
    complete_rows: Int  # those that ran to their end
    doubt: Doubt | None
    sentinel_offset: int


def _evaluate_reading(history: History, read_rows: Int, round_number: int, marker_send: int | None) -> _QueueReading:
    """Evaluate one of a queue's two final readings: where it found the end marker, or why it proves nothing (`doubt`).

    The end marker is a message that the lab sent last. `marker_send` is its row in `history.sends`, or None.
    """
    reads = history.reads
    attempt_rows = read_rows[reads.round[read_rows] == round_number]
    complete_rows = attempt_rows[(reads.complete[attempt_rows] == 1) & (reads.type[attempt_rows] == OK)]
    marker_offset, problem = _find_end_marker(history, complete_rows, marker_send)
    doubt = Doubt(DrainRule.READ_BACK, f"drain {round_number} {problem}") if problem else None
    return _QueueReading(attempt_rows, complete_rows, doubt, marker_offset)


def _find_end_marker(history: History, complete_reads: Int, marker_send: int | None) -> tuple[int, str]:
    """Return (offset, "") if a queue's finished reads found its end marker, and otherwise (-1, what went wrong).

    The end marker is a message that the lab sent last. `marker_send` is its row in `history.sends`, or None.
    """
    if not len(complete_reads):
        return -1, "did not run to its end"
    offset = None if marker_send is None else _highest_offset_read(history, complete_reads, marker_send)
    if marker_send is None or offset is None:
        return -1, "never saw the end marker"
    last_read_began = history.reads.begin[complete_reads].max()
    if last_read_began < history.sends.end[marker_send]:
        return -1, "had begun before the end marker was answered"
    return offset, ""


def _highest_offset_read(history: History, read_rows: Int, send_row: int) -> int | None:
    """Return the highest offset at which some reads returned the message of a send; None if they did not return it."""
    entries = history.entries
    returned = _entry_rows(history.reads, read_rows)
    matching = returned[entries.value[returned] == history.sends.value[send_row]]
    return int(entries.offset[matching].max()) if len(matching) else None


def _compare_readings(
    history: History, queue: int, first: _QueueReading, second: _QueueReading, gone_from: Int | None
) -> Unstable | None:
    """Return where the two final readings of a queue differ, up to its end marker. None if they agree, or if one of
    them proves nothing. `gone_from` has for each value the time from which retention may have removed it."""
    if first.doubt or second.doubt:
        return None
    offsets, values = _differing_entries(history, first, second)
    is_relevant = offsets <= _end_marker_offset(first, second)
    if gone_from is not None:
        is_relevant &= ~_may_have_expired(history, values, gone_from, reading=second)
    if not is_relevant.any():
        return None
    return _describe_difference(history, queue, (first, second), offsets[is_relevant], values[is_relevant])


def _may_have_expired(history: History, values: Int, expiry_by_value: Int, reading: _QueueReading) -> Mask:
    """Mark the messages (`values`, -1 if unreadable) that retention may have removed by the end of a reading."""
    completions = history.reads.returned[reading.complete_rows]
    reading_end = int(history.events.time[completions].max())
    is_expired: Mask = (values >= 0) & (expiry_by_value[values] <= reading_end)
    return is_expired


def _describe_difference(
    history: History, queue: int, readings: Sequence[_QueueReading], offsets: Int, values: Int
) -> Unstable:
    """Return the record of readings that differ at these offsets and values. It keeps 8 values as examples."""
    read_events = tuple(int(history.reads.returned[row]) for reading in readings for row in reading.attempt_rows)
    read_last = history.entries.value[_entry_rows(history.reads, readings[-1].attempt_rows)]
    vanished = tuple(np.setdiff1d(values, read_last).tolist())
    return Unstable(queue, int(offsets[0]), values=tuple(map(int, values[:8])), ops=read_events, vanished=vanished)


def _differing_entries(history: History, first: _QueueReading, second: _QueueReading) -> tuple[Int, Int]:
    """Return the offsets and message numbers in which two readings of a queue differ, ordered by offset.

    Unfinished attempts are compared too. `attempt_rows` includes `complete_rows`, so they can only add entries.
    """
    expected = _content_keys(history, first.complete_rows)  # one integer for each (offset, value)
    differences = [
        _symmetric_difference(expected, _content_keys(history, read_rows))
        for read_rows in (first.attempt_rows, second.complete_rows, second.attempt_rows)
    ]
    return _offsets_and_values(history, keys=distinct(np.concatenate(differences)))


def _symmetric_difference(left: Int, right: Int) -> Int:
    """Return the numbers that only one of two arrays has. Neither may have duplicates."""
    if np.array_equal(left, right):  # the usual case, and much faster
        return np.zeros(0, dtype=left.dtype)
    return np.setxor1d(left, right, assume_unique=True)


def _entry_rows(reads: Reads, rows: Int) -> Int:
    """Return the messages that the reads at `rows` returned, as row numbers of the table `Entries`."""
    ranges = [np.arange(reads.start[row], reads.stop[row]) for row in rows]
    return np.concatenate(ranges) if ranges else np.zeros(0, dtype=np.int64)


def _content_keys(history: History, read_rows: Int) -> Int:
    """Pack each distinct (offset, message number) that some reads returned into one integer, and return them sorted.

    That lets readings be compared as sets of integers.
    """
    entries = history.entries
    rows = _entry_rows(history.reads, read_rows)
    shifted_values = entries.value[rows] + 1  # `value` is the message number, or -1 if unreadable
    return distinct(entries.offset[rows] * (len(history.values) + 1) + shifted_values)


def _offsets_and_values(history: History, keys: Int) -> tuple[Int, Int]:
    """Unpack keys of the form `offset * (number of values + 1) + (value + 1)`."""
    offsets, shifted_values = np.divmod(keys, len(history.values) + 1)
    return offsets, shifted_values - 1


def promises(history: History) -> Mask:
    """Mark the sends that were acknowledged with a promise to keep the message.

    That is the status SEND_OK. A success without a status counts too, unless its acknowledgement is recorded as "weak".
    """
    sends = history.sends
    no_match = -2  # the columns have indices of names, or -1 for none
    send_ok = list(history.statuses).index("SEND_OK") if "SEND_OK" in history.statuses else no_match
    weak_level = list(history.acks).index("weak") if "weak" in history.acks else no_match
    is_plain_success = (sends.status < 0) & (sends.ack != weak_level)
    result: Mask = (sends.type == OK) & ((sends.status == send_ok) | is_plain_success)
    return result
