"""The rules that hold for every system: their ids, and what each says. docs/audit-rules.md lists them."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from checkers.explanation.formatting import listed
from checkers.remedy import Remedy
from lab.events.subject import Subject
from lab.findings.finding import Finding, Severity

KNOWN_DEFECT: Final = "known-defect"
"""The id of such a finding goes on with the name of the plan that shows the defect."""
NOT_AUDITED: Final = "not-audited"
PROMISES_LESS: Final = "promises-less"  # than the baseline


class Rule(NamedTuple):
    """The texts are clauses, and {amount} stands for the size of a limit."""

    about: str  # the key of its source in `Outlook.sources`
    cost: str
    change: str  # for a cluster in which no setting helps


_AWAY: Final = "consumers may be away for at most {amount}"
_HIGHER: Final = "raise it above the largest backlog that you expect"
_LONGER: Final = "raise it above the longest absence of your consumers"
_THREE: Final = "run at least three nodes, with a replica on each"
RULES: Final = {
    "single-copy": Rule("replication", "if that node loses its disk, all messages are lost", _THREE),
    "failover-loses": Rule(
        "replication",
        "when the leader fails or is cut off, acknowledged messages may be lost",
        "no setting rules this out; accept it if producers can send such messages again",
    ),
    "lone-leader": Rule(
        "replication",
        "if the followers fall behind and the leader is then lost, so are these messages",
        "alert when a follower falls behind",
    ),
    "unsynced": Rule(
        "sync", "a power cut of all replicas may lose {amount}", "give the replicas separate power supplies or zones"
    ),
    "early-acknowledgement": Rule(
        "consumers", "a consumer that dies loses the messages that it holds", "acknowledge after the handling"
    ),
    "fragile-quorum": Rule("quorum", "one failed node stops the service until it is back", _THREE),
    "fragile-failover": Rule(
        "quorum", "while one of them is away, a failed leader is not replaced", "run three, on separate hosts"
    ),
    "manual-failover": Rule(
        "quorum", "sends stop until an operator promotes a follower", "set up an automatic failover"
    ),
    "fragile-offsets": Rule("consumers", "a consumer group cannot join or commit while its broker is away", _THREE),
    "fragile-transaction-state": Rule(
        "producers", "a transactional producer cannot commit while its broker is away", _THREE
    ),
    "age-limit": Rule("limits", _AWAY, _LONGER),
    "length-limit": Rule("limits", "consumers may be away until {amount} wait for them", _HIGHER),
    "size-limit": Rule("limits", "consumers may be away until {amount} wait for them", _HIGHER),
    "idle-limit": Rule("limits", _AWAY, _LONGER),
    "progress-expires": Rule("consumers", "after an absence of {amount}, a group repeats or skips messages", _LONGER),
    "delivery-limit": Rule(
        "limits", "a consumer that keeps crashing leaves it unhandled", "add a dead-letter exchange for such messages"
    ),
    "eviction": Rule("limits", "consumers may be away until {amount} are in use", "refuse writes instead"),
    "disk-cleanup": Rule("limits", "consumers may be away until the disk is {amount} full", "watch the disk"),
    "compaction": Rule(
        "limits", "a consumer that falls behind misses the earlier ones", "keep events in a topic without compaction"
    ),
    "not-persistent": Rule("store", "a restart of all replicas loses every message", "store the messages on disk"),
    "progress-in-memory": Rule(
        "consumers", "after a restart of all replicas, the consumer begins anew", "store the offsets on disk"
    ),
    "no-acknowledgement": Rule(
        "producers", "any failure may lose messages without an error", "wait for the acknowledgement"
    ),
    "new-group-skips": Rule(
        "consumers", "without stored offsets, it skips the messages that wait", "begin with the oldest message"
    ),
    "partition-handling": Rule(
        "quorum", "the sides may diverge, and one loses its changes when they are joined", "pause the minority"
    ),
    "unsynchronised-follower": Rule(
        "replication", "if the leader then fails, they are lost or unavailable", "synchronise it after each restart"
    ),
    "restart-promotes-empty": Rule(
        "replication", "a rolling restart loses the messages that wait", "synchronise it after each restart"
    ),
    "unsynced-metadata": Rule(
        "metadata", "a power cut may lose topics, or make an outdated replica the leader", "sync it"
    ),
    "late-disk-alarm": Rule("store", "the disk may fill up first, and the node then crashes", "raise it"),
    "temporary-store": Rule(
        "store",
        "a reboot or a cleaner may empty it, on every node that has this setting",
        "move the store to a durable folder, for example below /var/lib",
    ),
    "ephemeral-store": Rule(
        "store",
        "each replaced pod or container starts empty, so an update may lose every message",
        "mount a persistent volume at the store; one above a VOLUME of the image does not count",
    ),
    "changing-node-name": Rule(
        "names",
        "a replaced container starts empty beside its old data",
        "give each container a fixed hostname, or use a StatefulSet",
    ),
    "shared-host": Rule(
        "placement", "they fail together with it", "put each on its own host, as a required anti-affinity does"
    ),
    "shared-zone": Rule("placement", "they fail together with it", "spread the nodes over three zones"),
    "ordered-start": Rule(
        "quorum", "after a stop of all pods, the first may wait for the others forever", "podManagementPolicy: Parallel"
    ),
    "left-out": Rule("", "no run and no forecast covers its effect", "test it with your own programs under `lab try`"),
    NOT_AUDITED: Rule("", "nothing is known about its messages", "correct it, or add the missing files"),
    KNOWN_DEFECT: Rule("", "{amount}", "no remedy is known"),
}


def finding(
    subject: Subject,
    kind: str,
    severity: Severity,
    problem: str,
    setting: str = "",
    *,
    remedy: Mapping[str, str] | None = None,
    amount: str = "",
) -> Finding:
    """Return a finding of the rule with the id ``kind``, at the line of a setting or else at the number of nodes.

    A ``remedy`` that needs more replicas or another mode gives no fixes, since its settings alone would not work.
    """
    rule, change = RULES[kind], Remedy.from_table(remedy or {})
    fixes = subject.fixes(change.settings)
    where, location = subject.place_of(setting)
    return Finding(
        kind,
        severity,
        problem,
        where,
        rule.cost.format(amount=amount),
        listed([*Remedy(topology=change.topology).phrases(), *map(str, fixes)]) if change else rule.change,
        location=location,
        fixes=() if change.needs_other_members else fixes,
        source=subject.claims.outlook.sources.get(rule.about, ""),
        is_error=severity <= Severity.OUTAGE,
    )


def as_assumed(found: Finding, subject: Subject, setting: str) -> Finding:
    """Return the finding with its condition, if it rests on a setting that no file shows."""
    if not setting or not subject.is_assumed(setting):
        return found
    return replace(found, condition=f"if {subject.shown(setting)}, which is assumed")
