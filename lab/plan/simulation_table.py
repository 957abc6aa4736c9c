"""The table [simulation] of a test plan: the options of a simulated run."""

from typing import Annotated

from msgspec import Meta, Struct

from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc


class Simulation(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What makes a simulated run harder or cheaper; `lab search` draws these keys. A real run ignores them."""

    slow_syncs: Annotated[float, Meta(ge=0, le=1), key_doc("the share of fsyncs that take 5 to 150 ms", 0.1)] = 0.0
    trial_crashes: Annotated[
        bool, key_doc("crash copies of the brokers' disks between single calls, and check their recovery", True)
    ] = False
    checkpoint_every: Annotated[
        Duration | None,
        key_doc("how often stores write a checkpoint", "1s", least=Duration.seconds(0.1), without="every 64 MB"),
    ] = None
    delete_first_files: Annotated[
        bool, key_doc("brokers delete the log files that are full before the load begins, as if they had expired", True)
    ] = False
    slower_polls: Annotated[
        int,
        Meta(ge=1, le=4),
        key_doc(
            "states and routes are polled, and logs verified, so many times less often; invariants see every step", 4
        ),
    ] = 1
