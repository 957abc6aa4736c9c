"""Lists RabbitMQ's known bugs and pitfalls, such as message losses, and recognizes them in the logs of a failed run.

`make reference` writes them into docs/reference/defects.md.

The first is the defect by which the leader of a quorum queue commits without a majority. Those from RabbitMQ's tracker
follow. Each comes with its evidence in the nodes' logs.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.facts.faults.fault_effects import HARMS_STORE, TAKES_STORE, Effect
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, UNREACHABLE, LossTrace, TracedCrash
from lab.systems.interface.known_losses import BY_DESIGN, Category, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency
from lab.systems.rabbitmq.modes import MIRRORED, QUORUM

_ROLE_CHANGE: Final = re.compile(
    r"(?P<process><[\d.]+>) (?P<queue>queue '.*'): (?P<change>candidate -> leader|leader -> follower) "
    r"in term: (?P<term>\d+) .*last applied (?P<applied>\d+)"
)
_LOG_SHORTENING_EFFECTS: Final = frozenset({*TAKES_STORE, *HARMS_STORE, Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED})


@dataclass(frozen=True, slots=True, kw_only=True)
class _Leadership:
    """The time from the election of a queue's leader until it stepped down."""

    node: str
    erlang_pid: str  # of the queue's process
    queue: str  # as the log names it
    term: int
    begin: int
    end: int
    commit_index: int
    last_line: LogEntry


def _committed_without_majority(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize the defect in which a queue's leader commits without a majority. Return its log lines, or None.

    The defect can explain two failures (``trace``): lost messages that were acknowledged before the leader stepped
    down, and an unreachable group whose former leader cannot rejoin.
    """
    if trace.outcome not in (LOST, UNREACHABLE) or trace.is_topic_gone:
        return None
    for leadership in _leaderships(trace):
        if trace.outcome == LOST:
            is_affected = trace.last_ack <= leadership.end
        else:
            is_affected = _cannot_rejoin(trace, leadership)
        if is_affected and (lines := _lines_of_early_commit(trace, leadership)):
            return lines
    return None


def _leaderships(trace: LossTrace) -> Iterator[_Leadership]:
    """Yield each finished leadership of a queue, by pairing a node's log line "candidate -> leader" with the next
    "leader -> follower" of the same Erlang process."""
    for node in trace.logs:
        elections: dict[str, tuple[int, int]] = {}  # by process: the time and the term
        for time, match, entry in trace.logged(node, _ROLE_CHANGE):
            process = match["process"]
            if match["change"].startswith("candidate"):
                elections[process] = (time, int(match["term"]))
            elif process in elections:
                begin, term = elections.pop(process)
                yield _Leadership(
                    node=node,
                    erlang_pid=process,
                    queue=match["queue"],
                    term=term,
                    begin=begin,
                    end=time,
                    commit_index=int(match["applied"]),
                    last_line=entry,
                )


def _lines_of_early_commit(trace: LossTrace, leadership: _Leadership) -> list[LogEntry]:
    """Return the four log lines that prove that a Raft leader committed without a majority; [] if one is missing.

    1. A follower has to overwrite the end of its log ("term mismatch").
    2. A candidate that lacks committed entries gets a vote.
    3. The leader steps down (`last_line`).
    4. Its `match_index` shows that it believed a follower to have those entries.
    """
    mismatch = next(_follower_lines(trace, leadership, "term mismatch"), None)
    match_index_line = _line_with_match_index(trace, leadership)
    if mismatch is None or match_index_line is None:
        return []
    mismatch_at, _, mismatch_line = mismatch
    if trace.first_sent < mismatch_at:  # the failure began before the mismatch, so it has another cause
        return []
    vote_line = _vote_for_shorter_log(trace, leadership, since=mismatch_at)
    if vote_line is None:
        return []
    return [mismatch_line, vote_line, leadership.last_line, match_index_line]


def _vote_for_shorter_log(trace: LossTrace, leadership: _Leadership, since: int) -> LogEntry | None:
    """Return the line in which a follower, after the time ``since``, voted for a candidate that lacked a committed
    entry for each lost message. A vote does not count if a fault in between may have taken those entries from a log."""
    # Matches "granting vote ... {17,3} for term": the index and term of the candidate's last entry.
    vote_pattern = rf"granting vote .* \{{(?P<index>\d+),{leadership.term}\}} for term"
    for voted_at, vote, vote_line in _follower_lines(trace, leadership, vote_pattern):
        if voted_at <= since:
            continue
        lacks_committed_entries = leadership.commit_index - int(vote["index"]) >= max(trace.messages, 1)
        faults_between = [fault for fault in trace.faults if since <= fault.begin <= voted_at]
        are_logs_intact = all(fault.effects.isdisjoint(_LOG_SHORTENING_EFFECTS) for fault in faults_between)
        if lacks_committed_entries and are_logs_intact:
            return vote_line
    return None


def _follower_lines(
    trace: LossTrace, leadership: _Leadership, beginning: str
) -> Iterator[tuple[int, re.Match[str], LogEntry]]:
    """Yield (time, match, entry) for the followers' log lines about the queue during one leader's term.

    The text after the queue's name must match the regular expression ``beginning``.
    """
    pattern = re.compile(f"{re.escape(leadership.queue)}: {beginning}")
    for node in sorted(trace.logs.keys() - {leadership.node}):
        for time, match, entry in trace.logged(node, pattern):
            if leadership.begin <= time <= leadership.end:
                yield time, match, entry


def _line_with_match_index(trace: LossTrace, leadership: _Leadership) -> LogEntry | None:
    """Return a log line that shows that a deposed leader believed a follower to have all committed entries.

    The leader's Erlang process crashes after stepping down, and logs Raft's `match_index` of each follower.
    """
    pattern = re.compile(rf"{re.escape(leadership.erlang_pid)} .*\bmatch_index => (\d+)")
    for time, found, line in trace.logged(leadership.node, pattern):
        if time >= leadership.end and int(found[1]) >= leadership.commit_index:
            return line
    return None


def _cannot_rejoin(trace: LossTrace, leadership: _Leadership) -> bool:
    """Return whether a former leader still logs a conflict at its commit index after all faults were healed.

    A Raft node never overwrites a committed entry, so such a node cannot follow the new leader.
    """
    conflict_text = f"{leadership.queue}: term mismatch - follower had entry at {leadership.commit_index} "
    lines = trace.logged(leadership.node, re.compile(re.escape(conflict_text)))  # each: (time, match, entry)
    return any(time > trace.last_ack for time, _, _ in lines)  # here, `last_ack` is the time of the last healing


EARLY_COMMIT: Final = KnownLoss(
    "confirmed messages of a quorum queue, when its leader is cut off soon after a former leader has rejoined",
    "rabbitmq-early-commit",
    seen_in=("4.2.5",),
    affects=Versions(last="4.3.2"),
    fixed_in=("4.3.3",),
    mode=QUORUM,
    reports=("ra #637",),
    mechanism="A follower that overwrites uncommitted entries still reports the former end of its log as written. "
    "The leader then commits up to that index without a majority, and cannot rejoin until it gets a snapshot.",
    mitigation="The 4.2 series has no backport up to 4.2.9.",
    breaks=Promise.COPIED,
    evidence=_committed_without_majority,
    least_replicas=3,
    is_only_named=True,
    control=Control(ControlKind.NONE, reason="The release notes of 4.3.3 name the fix; the lab has not run it."),
    frequency=Frequency(1, 1),
    found_by_search=True,
    category=Category.REDISCOVERED,
)


QUORUM_QUEUE: Final = Remedy({"topic.x-queue-type": "quorum"})
WITH_MIRRORS: Final = Versions(last="3", is_by_design=True)


# --- Defects from the tracker of RabbitMQ, with the evidence of each.

_STORE_REBUILT: Final = re.compile(r'msg_store_persistent": rebuilding indices from scratch')
_JOURNAL_SUFFIX: Final = "/journal.jif"
_SMALLEST_JOURNAL_ENTRY_BYTES: Final = 24  # a sequence number and a message id
_INDEX_SEGMENT_SUFFIX: Final = ".idx"
_FIRST_STORE_FILE: Final = "/msg_store_persistent/0.rdq"


def _journal_overlooked(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize this defect: after a crash, RabbitMQ rebuilds its message store, skips a queue whose index has only a
    journal file, and deletes that queue's messages.

    Return the log line of the first rebuild after the lost messages were acknowledged; None for any other failure.
    """
    if trace.outcome != LOST or trace.is_topic_gone or not _should_be_on_disk(trace):
        return None  # no loss, or one with another explanation
    for node in trace.nodes:
        rebuilds = [(time, entry) for time, _, entry in trace.logged(node, _STORE_REBUILT) if time > trace.last_ack]
        if not rebuilds:
            continue
        rebuilt_at, entry = rebuilds[0]
        earlier_crashes = [crash for crash in trace.crashes if crash.node == node and crash.time <= rebuilt_at]
        if _had_bodies_indexed_only_by_journal(earlier_crashes, trace.messages):
            return [entry]
    return None


def _should_be_on_disk(trace: LossTrace) -> bool:
    """Return whether the lost messages should have survived on disk: the broker promises to write them before its ack,
    and no fault can have destroyed written data."""
    is_written_before_ack = trace.claims.written
    is_fsynced_before_ack = trace.claims.synced
    destructive_effects = {*TAKES_STORE, *HARMS_STORE}  # they delete or damage a store
    if not is_fsynced_before_ack:
        destructive_effects.add(Effect.LOSES_UNSYNCED)
    return is_written_before_ack and all(fault.effects.isdisjoint(destructive_effects) for fault in trace.faults)


def _had_bodies_indexed_only_by_journal(crashes: Sequence[TracedCrash], messages: int) -> bool:
    """Return whether these crashes left message bodies in RabbitMQ's store that only the queue's journal refers to.

    That needs journals with room for so many `messages`, no segment file of the queue index, and a non-empty store.
    With an empty store, the bodies are in the journal itself.
    """
    size_by_path: dict[str, int] = {}
    for crash in crashes:
        size_by_path.update(crash.file_sizes)
    journal_bytes = sum(size for path, size in size_by_path.items() if path.endswith(_JOURNAL_SUFFIX))
    has_journal = journal_bytes >= max(messages, 1) * _SMALLEST_JOURNAL_ENTRY_BYTES
    has_segment = any(path.endswith(_INDEX_SEGMENT_SUFFIX) for path in size_by_path)
    is_store_empty = any(path.endswith(_FIRST_STORE_FILE) and not size for path, size in size_by_path.items())
    return has_journal and not has_segment and not is_store_empty


REPORTED_DEFECTS: Final = (
    KnownLoss(
        "confirmed messages of 4 KiB and more in a classic queue, when its node crashes while the queue's index has "
        "no segment file",
        "rabbitmq-journal-only",
        seen_in=("3.10.5",),
        affects=Versions(first="3.10.0", last="3.10.7"),
        remedies=(Remedy(version="3.10.8"), Remedy({"topic.x-queue-type": "quorum"})),
        reports=("#5433",),
        mechanism="The recovery of the message store skips a queue whose index has only a journal, and so deletes "
        "that queue's messages as unreferenced.",
        breaks=Promise.WRITTEN,
        evidence=_journal_overlooked,
        frequency=Frequency(1, 1),
        found_by_search=True,
    ),
)


KNOWN_LOSSES: Final = (
    KnownLoss(
        "confirmed messages that are not persistent, when the node loses power",
        "rabbitmq-transient",
        seen_in=("3.10.8",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.delivery_mode": "2"}),),
        source="RabbitMQ's manual, publisher confirms",
    ),
    KnownLoss(
        "what a killed consumer had got with automatic acknowledgement",
        "rabbitmq-auto-ack",
        seen_in=("3.10.8",),
        affects=BY_DESIGN,
        remedies=(Remedy({"client.auto_ack": "false"}),),
        source="RabbitMQ's manual, acknowledgements",
    ),
    KnownLoss(
        "confirmed persistent messages of a classic queue, when the node loses power",
        "rabbitmq-classic-power",
        seen_in=("4.2.5",),
        affects=Versions(first="3.13", is_by_design=True),
        remedies=(QUORUM_QUEUE,),
    ),
    KnownLoss(
        "what a mirrored queue has confirmed on the side of a partition that is restarted",
        "rabbitmq-autoheal",
        seen_in=("3.13.7",),
        affects=WITH_MIRRORS,
        remedies=(QUORUM_QUEUE,),
        mode=MIRRORED,
        source="RabbitMQ's manual, network partitions",
    ),
    KnownLoss(
        "the backlog of a mirrored queue, when an unsynchronised mirror takes over",
        "rabbitmq-unsynchronised",
        seen_in=("3.13.7",),
        affects=WITH_MIRRORS,
        remedies=(QUORUM_QUEUE, Remedy({"topic.ha-promote-on-failure": "when-synced"})),
        mode=MIRRORED,
        source="RabbitMQ's manual, classic queue mirroring",
    ),
    EARLY_COMMIT,
    *REPORTED_DEFECTS,
)
