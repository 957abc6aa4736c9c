"""`Exemption`: a reason not to count an anomaly as a violation, and the one rule for when such a reason holds.

For example, an operator's command that may trim a topic (`may_remove`) explains why 123 messages are gone. It holds if
the topic lacked them right after the trim. If they were still there and a kill followed, the kill is a *confounder*,
and the run is unknown.

An exemption names the messages or the time that it covers, and the events that are its evidence. It holds only with
evidence and without a confounder. A check whose result needs an exemption that does not hold is unknown.
"""

from enum import StrEnum
from typing import Any, Final

import msgspec

from checkers.text.formatting import joined

LISTED: Final = 32
"""An exemption lists at most so many of its messages, and of its events."""


class ExemptionKind(StrEnum):
    """What an exemption allows, and on which evidence. The reference prints the first sentence of each."""

    MAY_REMOVE = "may-remove"
    """Messages are gone that a recorded command was allowed to remove. If another step could have lost them, the
    topic's extents must show that they outlasted that step, or were gone before it."""
    RETENTION = "retention"
    """The oldest messages are gone, a limit of the topic was reached for each, and no extent lacks one earlier. After
    each step, an extent or a read must show what that step has left."""
    NEW_TOPIC = "new-topic"
    """Positions are used again, after a command with `may_remove` has removed all messages and before any other
    fault."""
    COMMAND = "command"
    """A command counts as a fault, and starts a grace period, around each of its recorded effects: a new leader, the
    exit of a node, or the deletion of the topic. An effect that another fault may have had does not count."""
    GRACE_PERIOD = "grace-period"
    """A group serves nobody during the grace period after the start of the load, a fault or a healing."""
    DEGRADED_NODE = "degraded-node"
    """Sends go unanswered between quick answers while a node has a slight fault. This exemption never holds."""
    IDLE_TIME = "idle-time"
    """No acknowledgement is owed during a proven step `idle`, in which no send began."""
    NO_CONSUMER = "no-consumer"
    """A consumer group gets nothing while all its members for a queue have recorded that `deploy` stopped them."""
    LAST_SECOND = "last-second"
    """Consumers get nothing in the last second of the load, after all faults. The only messages that wait were
    delivered before, or were on their way during a fault."""
    EMPTIED_NODE = "emptied-node"
    """The final read leaves out a node that a proven fault has destroyed or removed."""
    CRASH_DAMAGE = "crash-damage"
    """A node does not start, or a topic or a group has vanished, and the plan or the settings account for it.
    `checkers.facts.faults.crash_outcomes.Exemption` has the cases. A failed start still leaves the run unknown."""
    NODE_EXIT = "node-exit"
    """A node exits while its disk fails or its memory is limited, or a user's fault ends it. A supervised node may exit
    during or shortly after any fault that may have disturbed it."""
    NO_PROMISE = "no-promise"
    """What the system never promised to keep is gone: a message without an acknowledgement, its position, or after a
    fault a consumer offset that is not durable."""
    KEPT_KEY = "kept-key"
    """Keys that the lab has added to a user's workload are gone or unreadable, and so is one that met no fault. A fault
    is a confounder if an older key is still there, or if the keys may have been readable before it."""
    RETRY = "retry"
    """A message is stored twice, and its send had several attempts, or the client is declared to repeat sends. A
    message with several attempts may also be stored after the next one of its producer."""
    REPEATED_RELEASE = "repeated-release"
    """A delayed or transactional message is stored twice. RocketMQ moves it into its topic at least once."""
    REMOTE_ESCAPE = "remote-escape"
    """A delayed or transactional message is in another broker group than it was sent to. A setting allows that, and a
    fault hit its own group before the message was first read."""
    LEASE = "lease"
    """A lock that nobody released is granted again. Its stated lease had ended, no fault can have erased it, or a lock
    that was no older expired without a fault."""
    CLOCK = "clock"
    """A delayed message comes too early because of a wrong clock. While it waited, the clock of a node that may have
    led its group was wrong by at least that much."""
    BACKLOG = "backlog"
    """A queue waits while one of its consumers works off other messages. That consumer must neither go on fetching
    much newer ones nor skip the queue's usual turns.

    A remark says that its delivery was not tested for that time. Beyond
    `consumer_rto_s`, all consumers must be busy, and one of them must get no newer messages at all."""
    PREFETCH = "prefetch"
    """A message comes again after its confirmed acknowledgement, from a client that may have held it since before: no
    poll has found its buffer empty. If a fault came in between, the message must have been due for a redelivery before
    the confirmation."""
    OLDER_COMMIT = "older-commit"
    """Such a message comes again after the group has acknowledged an older one, which may move a committed position
    back. No fault came in between."""
    FAILOVER = "failover"
    """A gRPC consumer gets a message twice or out of order within 30 s of an election or a fault. The kill of a client,
    or of a follower that a majority can spare, does not count; nor does a follower's clock."""
    LOST_STORE = "lost-store"
    """A node forgets a term, a vote or committed records, and a proven fault took its store in between. If a later term
    replaces committed records, a node of the group must have lost data before that term had a leader."""
    FORGOTTEN_TERM = "forgotten-term"
    """Two nodes report the same term as leaders, after a fault that may lose terms which the system does not sync. No
    lower term began between that fault and the first of the two."""
    UNREGISTERED = "unregistered"
    """A route is wrong while a fault hits the name server, the leader or the link between them, or for the time of a
    registration afterwards. Routes also differ for that long after queues were added, or a replaced master returned.
    A name server's power cut counts for at least 24 s, the default timeout of a registration that it had received."""
    DISTURBED_NODES = "disturbed-nodes"
    """A node is slow, or grows, only during faults that can change its work and the warm-up after them."""
    MACHINE_STALL = "machine-stall"
    """A silence, a timeout, a stale route or a gap between polls lies in a recorded pause of the lab or stall of its
    disk, or in an election that began with it. The rest of a silence must be within the window. Timeouts and
    stale routes need a stall that held up the load."""
    CPU_SHORTAGE = "cpu-shortage"
    """A node is slow by no more than its sampled waits for a CPU explain."""


_REMEDY_BY_KIND: Final = {
    ExemptionKind.MAY_REMOVE: "Run again without that command.",
    ExemptionKind.RETENTION: "Run again without that limit.",
    ExemptionKind.DEGRADED_NODE: "Run again without that fault, or with `pause` in its place.",
    ExemptionKind.LEASE: "Set locks_expire in the workload to the lease in seconds.",
    ExemptionKind.KEPT_KEY: "Set kept_keys in the workload: True if such keys must last, or else False.",
    ExemptionKind.DISTURBED_NODES: "Run again without faults.",
    ExemptionKind.CLOCK: "Run again without that step.",
    ExemptionKind.PREFETCH: "Run again with that fault alone, and with consumers that have no backlog.",
    ExemptionKind.OLDER_COMMIT: "Run again with one consumer.",
    ExemptionKind.CRASH_DAMAGE: "Run again with the crash alone.",
    ExemptionKind.COMMAND: "Run again without that command.",
}


class Exemption(msgspec.Struct, frozen=True, kw_only=True):
    """One use of an exemption by a check."""

    kind: ExemptionKind
    source: str  # the step or setting that gives the exemption, as sentences name it
    harm: str  # what would be a violation without it, likewise
    evidence: tuple[int, ...]  # indices of events
    steps: tuple[str, ...] = ()  # the ids of the steps in `source`
    messages: int = 0  # how many acknowledged messages it covers
    values: tuple[str, ...] = ()  # the first of the messages that it covers
    span_s: tuple[float, float] | None = None  # the time that it covers, or in which those messages were sent
    confounders: tuple[str, ...] = msgspec.field(
        default=(), name="rivals"
    )  # the ids of other steps that could have done the harm

    @property
    def holds(self) -> bool:
        """Whether the exemption is accepted: it has evidence, and no other step could have done the harm."""
        return bool(self.evidence) and not self.confounders

    @property
    def text(self) -> str:
        """A sentence that says which step or setting (`source`) justifies an apparent violation (`harm`).

        If evidence is lacking, or there are `confounders`, it says so and suggests how to find out.
        """
        if self.holds and self.kind is ExemptionKind.NO_PROMISE:
            return f"{self.harm} is allowed, since the system never promised to prevent that"
        if self.holds:
            return f"{self.source} excuses {self.harm}"
        remedy = _REMEDY_BY_KIND.get(self.kind, "Repeat the run.")
        if not self.confounders:
            return f"Only {self.source} could excuse {self.harm}, and nothing shows that it was the cause. {remedy}"
        confounders = f"{'step' if len(self.confounders) == 1 else 'steps'} {joined(list(self.confounders), 3)}"
        return f"Either {self.source} or the {confounders} may have caused {self.harm}. {remedy}"

    def render(self) -> str:
        """Return one line for the report: the kind of this justification, its time span and its text. An accepted one
        (`holds`) also cites its first events."""
        when = f", {self.span_s[0]:.1f}–{self.span_s[1]:.1f} s" if self.span_s else ""
        if not self.holds:
            return f"{self.kind}{when}, does not hold: {self.text}"
        events = joined([str(index) for index in self.evidence], 4)
        return f"{self.kind}{when}: {self.text} ({'event' if len(self.evidence) == 1 else 'events'} {events})"

    def to_json(self) -> dict[str, Any]:
        """Return the exemption as plain JSON values."""
        return {**msgspec.json.decode(msgspec.json.encode(self)), "holds": self.holds, "text": self.text}


def span_s(begin_ns: int, end_ns: int) -> tuple[float, float]:
    """Convert a span from nanoseconds to seconds, rounded to milliseconds."""
    return round(begin_ns / 1e9, 3), round(end_ns / 1e9, 3)
