"""Audit rules about single broker settings that give up durability or consistency. Pure."""

from checkers.declarations.claims import Claims
from lab.advice.audit.hazard_rule import HazardRule
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import Failure


def _failures_that_empty_memory(claims: Claims) -> tuple[Failure, ...]:
    """Return the failures that lose messages held in memory. Followers may copy a leader that has restarted empty."""
    return (Failure.ALL_DOWN, Failure.REPLACEMENT) if claims.successor_has_all else (Failure.PROCESS_ENDS,)


NOT_PERSISTENT = HazardRule(
    id="not-persistent",
    finds="memory storage, transient queues or messages, neither AOF nor snapshots",
    severity=Severity.LOSS,
    cost="a restart of all replicas loses every message",
    change="store the messages on disk",
    about="store",
    problem="with {setting} messages do not outlive the server's process",
    harmful_failures=_failures_that_empty_memory,
)

PROGRESS_IN_MEMORY = HazardRule(
    id="progress-in-memory",
    finds="consumer offsets that are not on disk",
    severity=Severity.RISK,
    cost="after a restart of all replicas, the consumer begins anew",
    change="store the offsets on disk",
    about="consumers",
    problem="with {setting} the consumer's offsets are in memory only",
)

NO_ACKNOWLEDGEMENT = HazardRule(
    id="no-acknowledgement",
    finds="producers that do not wait: `acks=0`, no confirms, `no_ack`",
    severity=Severity.LOSS,
    cost="any failure may lose messages without an error",
    change="wait for the acknowledgement",
    about="producers",
    harmed_by=(frozenset({Failure.BROKER_DOWN}), frozenset({Failure.ALL_DOWN})),
    problem="with {setting} producers do not wait for an acknowledgement",
)

NO_CONSUMER = HazardRule(
    id="no-consumer",
    finds="an interest stream with a subject that no consumer reads",
    severity=Severity.LOSS,
    cost="each message is acknowledged and deleted at once",
    change="create a durable consumer before producers send, or choose another retention",
    about="consumers",
    harmed_by=(frozenset(),),
    problem="with {setting} messages are kept only for consumers, and a subject has none",
)

FILTER_GAP = HazardRule(
    id="filter-gap",
    finds="an interest stream whose consumers read only a part of a subject with wildcards",
    severity=Severity.RISK,
    cost="a message that no filter matches is acknowledged and deleted at once",
    change="narrow the stream's subjects to the filters, or add a consumer for the rest",
    about="consumers",
    problem="with {setting} messages are kept only for consumers, whose filters miss a part of the stream's subjects",
)

NEW_GROUP_SKIPS = HazardRule(
    id="new-group-skips",
    finds="a new group begins with the newest message",
    severity=Severity.RISK,
    cost="without stored offsets, it skips the messages that wait",
    change="begin with the oldest message",
    is_chosen=True,
    about="consumers",
    problem="with {setting} a new consumer group does not begin with the oldest message",
)

PARTITION_HANDLING = HazardRule(
    id="partition-handling",
    finds="RabbitMQ up to 4.2 without `pause_minority`",
    severity=Severity.RISK,
    milder="a note in 4.2, whose new clusters have Khepri",
    cost="the sides may diverge, and one loses its changes when they are joined",
    change="pause the minority",
    about="quorum",
    problem="with {setting} both sides of a network partition go on",
)

UNSYNCHRONISED_FOLLOWER = HazardRule(
    id="unsynchronised-follower",
    finds="a mirrored queue with `ha-sync-mode=manual`",
    severity=Severity.RISK,
    cost="if the leader then fails, they are lost or unavailable",
    change="synchronise it after each restart",
    about="replication",
    problem="with {setting} a restarted follower lacks the messages that wait",
)

RESTART_PROMOTES_EMPTY = HazardRule(
    id="restart-promotes-empty",
    finds="the same with `ha-promote-on-shutdown=always`",
    severity=Severity.LOSS,
    cost="a rolling restart loses the messages that wait",
    change="synchronise it after each restart",
    about="replication",
    harmed_by=(frozenset({Failure.REPLACEMENT}),),
    problem="with {setting} a follower takes over although its restart has emptied it",
)

UNSYNCED_METADATA = HazardRule(
    id="unsynced-metadata",
    finds="ZooKeeper's `forceSync=no`",
    severity=Severity.LOSS,
    cost="a power cut may lose topics, or make an outdated replica the leader",
    change="sync it",
    about="metadata",
    harmed_by=(frozenset({Failure.ALL_DOWN, Failure.REBOOT}),),
    problem="with {setting} the cluster's metadata is not synced to disk",
)
