"""The known losses of Valkey, as docs/valkey.md lists them."""

from typing import Final

from lab.systems.known_losses import KnownLoss

KNOWN_LOSSES: Final = (
    KnownLoss(
        ("9.1.0",),
        "what a cut-off master acknowledged",
        "valkey-partition",
        "`--set wait=2`",
        "aphyr.com, posts 283 and 307",
    ),
    KnownLoss(
        ("9.1.0",),
        "the newest messages of a killed master",
        "valkey-failover",
        "`--set wait=2`",
        "Redis' manual, `WAIT`",
    ),
    KnownLoss(
        ("9.1.0",),
        "the last second, when a single node loses power",
        "valkey-power",
        "`--set appendfsync=always`",
        "Redis' manual, persistence",
    ),
    KnownLoss(
        ("9.1.0",),
        "what a killed consumer had read with `NOACK`",
        "valkey-noack",
        "`--set client.noack=false`",
        "Redis' manual, `XREADGROUP`",
    ),
)
