"""The table [drain] of a test plan: time limits for the last phase of a run, which reads all messages back."""

from typing import Annotated

from msgspec import Struct

from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc


class Drain(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Time limits for the last phase of a run, in which all faults are healed and all messages are read back. What is
    not finished in time stays undecided."""

    ready_for: Annotated[
        Duration, key_doc("how long the healed cluster must serve requests without interruption", "1s")
    ] = Duration.seconds(3)
    recover_within: Annotated[Duration, key_doc("how soon after healing that must begin", "120s")] = Duration.seconds(
        60
    )
    consume_within: Annotated[
        Duration,
        key_doc(
            "how soon consumers must have caught up",
            "60s",
            without="30s; on RocketMQ 60s with POP or gRPC, and 90s or more with Java's or orderly push consumers",
        ),
    ] = Duration.seconds(30)
    budget: Annotated[Duration, key_doc("how long the final read may go on without a newly read message", "300s")] = (
        Duration.seconds(120)
    )
    restart_all: Annotated[bool, key_doc("kill and start every node at the end, and read everything again", True)] = (
        False
    )
    stop_at_violation: Annotated[
        bool,
        key_doc(
            "once two messages are acknowledged at one position, or a crashed node fails to start, end the load and "
            "wait only briefly",
            True,
        ),
    ] = False
    skip_handling: Annotated[
        bool,
        key_doc("after the healing, consumers empty a work queue without waiting for load.handling", True),
    ] = False
