"""A table of the guarantees that a broker can claim, each with the checks and anomalies that would disprove it.

Every member of `Claims` and of `Abilities` either stands in `CHECKED_CLAIMS`, or promises nothing. A test fails for one
that is in neither, and for one that only a simulation could check.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from checkers.declarations.check_names import CheckCode


class CheckedClaim(NamedTuple):
    """What some `members` of the claims promise, and by check the findings that refute it."""

    members: tuple[str, ...]
    promise: str
    findings: Mapping[str, tuple[str, ...]]


_LOST: Final = {CheckCode.ACKNOWLEDGED_SURVIVE: ("lost",), CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: ("lost-promised",)}
_IMPOSSIBLE: Final = {
    CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: ("impossible-ack",),
    CheckCode.ONE_LEADER_PER_TERM: ("impossible-ack",),
}

CHECKED_CLAIMS: Final = (
    CheckedClaim(
        ("copies", "commits_by_majority"),
        "So many replicas have a message when it is acknowledged.",
        {**_IMPOSSIBLE, CheckCode.REPLICAS_AGREE: ("under-replicated",)},
    ),
    CheckedClaim(("min_in_sync",), "A leader with fewer replicas in sync refuses new sends.", _IMPOSSIBLE),
    CheckedClaim(
        ("all_in_sync",),
        "Every replica in sync has a message when it is acknowledged.",
        {**_LOST, CheckCode.ONE_LEADER_PER_TERM: ("impossible-ack",)},
    ),
    CheckedClaim(
        ("successor",),
        "The next leader has every acknowledged message.",
        {**_LOST, CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: ("lost-promised", "forbidden-election")},
    ),
    CheckedClaim(("written",), "An acknowledged message survives a kill.", _LOST),
    CheckedClaim(("synced", "leader_synced"), "An acknowledged message survives a power cut.", _LOST),
    CheckedClaim(
        ("reads_committed",),
        "Readers see only messages that a change of the leader cannot take back.",
        {CheckCode.NO_DIRTY_READS: ("unconfirmed-read", "unacked-dirty-read", "unacked-vanished-read")},
    ),
    CheckedClaim(
        ("resends",),
        "Without it, one send stores its message at most once.",
        {CheckCode.ACKNOWLEDGED_SURVIVE: ("duplicated",)},
    ),
    CheckedClaim(
        ("limits", "cleanup", "idle_limit"),
        "A message is removed only by these limits.",
        {CheckCode.ACKNOWLEDGED_SURVIVE: ("lost", "vanished")},
    ),
    CheckedClaim(
        ("transactions",),
        "A committed transaction is delivered, and no other one.",
        {CheckCode.TRANSACTIONS_HOLD: ("committed-lost", "rolled-back-visible", "torn")},
    ),
    CheckedClaim(
        ("one_leader_per_term",),
        "No two nodes lead in one term.",
        {CheckCode.ONE_LEADER_PER_TERM: ("two-leaders-one-term",)},
    ),
    CheckedClaim(
        ("durable_terms",),
        "A node keeps its term and its vote.",
        {CheckCode.ONE_LEADER_PER_TERM: ("term-regression", "double-vote")},
    ),
    CheckedClaim(
        ("has_positions", "dense_positions", "consumers_read_in_order"),
        "Each message has one position, and readers go from one to the next.",
        {CheckCode.READ_AS_WRITTEN: ("inconsistent-offsets", "hole", "poll-skip")},
    ),
    CheckedClaim(
        ("keeps_consumer_offsets",),
        "The progress of a consumer group survives faults.",
        {CheckCode.CONSUMER_OFFSETS_KEPT: ("rollback", "forgotten-acknowledgement")},
    ),
    CheckedClaim(
        ("redelivery_s", "consumer_timer", "consumers_can_reject"),
        "A message that a consumer did not finish is delivered again.",
        {CheckCode.DELIVERY: ("unfinished", "stuck")},
    ),
    CheckedClaim(
        ("owes_progress", "election_s", "recovery_s", "consumer_delay_s", "serves_during_partial_cuts"),
        "A group that has the nodes which it needs serves again in time.",
        {CheckCode.PROGRESS_WITH_QUORUM: ("stall", "never-recovered")},
    ),
    CheckedClaim(
        ("metadata_synced",),
        "A node starts after a crash, and has its topics.",
        {CheckCode.PROCESSES_HEALTHY: ("failed-start", "vanished-topic")},
    ),
    CheckedClaim(
        ("steady_without_faults",),
        "Nodes do not grow or slow down in a run without faults.",
        {CheckCode.NODES_STAY_STEADY: ("memory-growth", "file-growth", "latency-growth")},
    ),
)
