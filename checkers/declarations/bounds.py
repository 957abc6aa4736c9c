"""The limits that a user can set on a run's measurements, such as its downtime. Exceeding one makes the run invalid.

A new limit needs its field here, and a comparison in the check that it names.
"""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Annotated, Final, get_type_hints

import msgspec

from checkers.declarations.check_names import CheckCode


@dataclass(frozen=True, slots=True)
class Bound:
    """The code of the `check` that enforces a bound, and the bound's `meaning` for the reference."""

    check: str
    meaning: str
    _: KW_ONLY
    counts: str = ""
    """What it counts, if it is a whole number."""
    needs_messages: bool = True
    check_with_pop: str = ""
    """The check that takes over if consumers receive single messages without offsets."""
    check_with_programs: str = ""
    """The check that takes over if the user's programs make the load."""

    def check_for(self, *, pops: bool, from_programs: bool) -> str:
        """Return the code of the check that enforces the bound with such clients."""
        if from_programs:
            return self.check_with_programs or self.check
        return self.check_with_pop if pops and self.check_with_pop else self.check


class Bounds(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The limits of a run. Exceeding one is a violation; without a limit a value is only measured.

    A limit with an unknown name makes the history unreadable, since no check would enforce it.
    """

    rto_s: Annotated[
        float | None,
        Bound(CheckCode.RECOVERY_TIME, "seconds without an acknowledgement, for each queue", needs_messages=False),
    ] = None
    consumer_rto_s: Annotated[
        float | None, Bound(CheckCode.RECOVERY_TIME, "seconds without a delivery, for each queue")
    ] = None
    rpo_count: Annotated[
        int | None, Bound(CheckCode.LOSS_PER_FAULT, "acknowledged messages that are lost", counts="messages")
    ] = None
    rpo_s: Annotated[
        float | None, Bound(CheckCode.LOSS_PER_FAULT, "seconds from the oldest lost acknowledgement to the fault")
    ] = None
    detect_s: Annotated[
        float | None,
        Bound(
            CheckCode.MONITORING_NOTICES,
            "seconds until the monitoring reports a fault; alerts without a cause count then, too",
            needs_messages=False,
        ),
    ] = None
    lost_weak: Annotated[
        int | None,
        Bound(
            CheckCode.LOSS_PER_FAULT,
            "lost messages whose send got a status that promises nothing, such as FLUSH_SLAVE_TIMEOUT",
            counts="messages",
        ),
    ] = None
    never_handled: Annotated[
        int | None,
        Bound(
            CheckCode.DELIVERY,
            "acknowledged messages that a consumer group never handled; 0 unless it is set, and for your own programs",
            counts="messages",
            check_with_pop=CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED,
            check_with_programs=CheckCode.PROGRAMS_GO_ON,
        ),
    ] = None
    redelivered: Annotated[
        int | None,
        Bound(
            CheckCode.DELIVERY,
            "deliveries of a message to a consumer group that had received it before",
            counts="messages",
            check_with_programs=CheckCode.PROGRAMS_GO_ON,
        ),
    ] = None
    timer_lateness_s: Annotated[
        float | None,
        Bound(
            CheckCode.HELD_MESSAGES_RELEASED,
            "seconds from the time of a timer message to its first delivery",
            check_with_pop=CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED,
        ),
    ] = None
    repairs: Annotated[
        int | None,
        Bound(
            CheckCode.PROCESSES_HEALTHY,
            "nodes that do not start after a crash, where the claims or the plan excuse that",
            counts="nodes",
            needs_messages=False,
        ),
    ] = None
    send_ms: Annotated[dict[str, float], Bound(CheckCode.LATENCY, "quantiles of the time to acknowledge")] = {}
    delivery_ms: Annotated[dict[str, float], Bound(CheckCode.LATENCY, "quantiles of the time to delivery")] = {}

    def in_force(self) -> list[Bound]:
        """Return the declarations of the bounds that are set."""
        return [bound for name, bound in _DECLARED.items() if getattr(self, name) not in (None, {})]


_DECLARED: Final[Mapping[str, Bound]] = {
    name: hint.__metadata__[0] for name, hint in get_type_hints(Bounds, include_extras=True).items()
}
PLAN_BOUNDS: Final = {name: bound for name, bound in _DECLARED.items() if getattr(Bounds(), name) is None}
"""The bounds that are one number. Only a history can have the others."""
