"""The table [sites] of a test plan: availability zones, and the latency between them."""

from typing import Annotated, Final

from msgspec import Struct

from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc

FARTHEST: Final = Duration.seconds(2)


class Sites(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Availability zones, and the latency between them."""

    hosts: Annotated[
        dict[str, tuple[str, ...]],
        key_doc(
            "the hosts of each zone, whose name begins with site-; a host that is in none has no added latency",
            {"site-a": ["namesrv-1", "broker-a-0"], "site-b": ["broker-a-1"]},
        ),
    ] = {}
    latency: Annotated[
        Duration,
        key_doc(
            "the round trip time between any two zones, as ping measures it",
            "20ms",
            least=Duration(0),
            most=FARTHEST,
        ),
    ] = Duration(0)
    latencies: Annotated[
        dict[str, Duration], key_doc("the round trip time of single pairs that differ", {"site-a site-b": "2ms"})
    ] = {}
