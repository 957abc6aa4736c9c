"""Lists and logs what brokerlab's own broker and proxy accept, or do sooner, than those of Apache RocketMQ 5.3.3.

A test that relies on one of these passes here and fails in production. So a node logs a warning when a client meets
one, and with strictCompatibility=true it does what Apache's does.
"""

from collections import defaultdict
from enum import Enum
from typing import Final

from nodes.log import EventLog

__all__ = ["EVENT", "REDELIVERY_LAG_S", "STRICT_KEY", "Difference", "Differences"]

STRICT_KEY: Final = "strictCompatibility"
"""The setting of brokers and proxies that makes them do what Apache's do."""
EVENT: Final = "differs-from-apache"
REDELIVERY_LAG_S: Final = 5.0
"""How long after the end of its invisible time Apache's broker delivers an unordered message again, as measured."""
_SUBJECTS_MAX: Final = 32
"""For how many topics, groups, properties or filters one difference is logged. Clients choose these names."""
_SUBJECT_LENGTH_MAX: Final = 300


class Difference(Enum):
    """A difference. Its value says what Apache's does."""

    SHORT_POLL = (
        "Apache's proxy holds a receive for 5 s at least (grpcClientConsumerMinLongPollingTimeoutMillis), so a call "
        "with an earlier deadline fails with 40018 or DEADLINE_EXCEEDED; wait 5 s or longer (await_duration)"
    )
    RESERVED_PROPERTY = "Apache's proxy refuses the send with 40007, since RocketMQ reserves this name; choose another"
    CONTROL_CHARACTER = "Apache's proxy refuses the send, since U+0080 to U+009F count as control characters"
    MIXED_BATCH = "Apache's proxy refuses a send with messages of several topics with 40016"
    LONG_RECOVERY = "Apache's proxy refuses a recovery duration above maxTransactionRecoverySecond (1 h) with 40000"
    SYSTEM_GROUP = "Apache's proxy refuses a consumer group whose name begins with CID_RMQ_SYS_ with 40003"
    SYSTEM_TOPIC = "Apache's proxy refuses RocketMQ's own topics, and names that begin with rmq_sys_, with 40002"
    UNKNOWN_TRANSACTION = (
        "Apache's proxy refuses a commit or rollback with 50001 unless it is the first one, and this proxy passed the "
        "half message on within transactionDataExpireMillis (30 s); the transaction then waits for a check-back"
    )
    MIXED_TOPIC = "Apache's broker refuses the message type MIXED unless enableMixedMessageType=true"
    NUMBER_OUT_OF_RANGE = (
        "Apache's broker cannot compile a filter with 0.0, or with a number beyond Java's long or double; "
        "write `price > 1e-300` for `price > 0.0`"
    )
    NUMBER_CUT_SHORT = (
        "Apache's broker reads a filter only as far as the first 0 of a whole number such as 010 or 0L, "
        "so it selects other messages or cannot compile the filter"
    )
    PADDED_WILDCARD = (
        "Apache's RocketMQ takes only a bare * or an empty text for all tags; with blanks it selects nothing"
    )
    REPLACED_HANDLE = (
        "Apache's broker answers an acknowledgement with a replaced receipt handle with success, and delivers the "
        "message again; use the handle of the last receive or change of the invisible time"
    )
    LATE_DECISION = (
        "Apache's broker ignores a commit or rollback after the message's own immunity time (its recovery duration), "
        "although the client gets OK; only the answer to a check-back ends the transaction"
    )
    EARLY_REDELIVERY = (
        "Apache's broker delivers a message again about 5 s after its invisible time is over, not at once: "
        "after 15 s for an invisible time of 10 s"
    )
    EARLY_CHECK_BACK = (
        "Apache's broker looks for open transactions only every transactionCheckInterval (30 s), so the first "
        "check-back comes up to that much later than transactionTimeOut (6 s)"
    )


class Differences:
    """Logs the differences that the clients of one node meet."""

    def __init__(self, log: EventLog, *, strict: bool) -> None:
        self.strict = strict
        """Whether the node does what Apache's does."""
        self._log = log
        self._logged: defaultdict[Difference, set[str]] = defaultdict(set)

    def note(self, difference: Difference, subject: str) -> None:
        """Log a difference, once for each ``subject``, which names what the client used: "the property TTL".

        On a strict node it is an ordinary event, which explains the node's answer, and no warning.
        """
        logged = self._logged[difference]
        subject = subject[:_SUBJECT_LENGTH_MAX]
        if subject not in logged and len(logged) < _SUBJECTS_MAX:
            logged.add(subject)
            write = self._log.event if self.strict else self._log.warning
            write(EVENT, difference=difference.name.lower().replace("_", "-"), text=f"{subject}: {difference.value}")
