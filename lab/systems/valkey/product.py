"""Valkey with Sentinel as a product."""

from typing import Final

from lab.systems.interface.refusals import RefusalLines
from lab.systems.system_files.product import ShippedProduct


class Valkey(ShippedProduct):
    """A Sentinel that gets no votes logs only that the master is down."""

    keeps_messages_in_memory = True
    refusal_lines = RefusalLines(
        at_start=(r"Unable to AUTH to \w+", r"(?:Error|Unexpected) reply to \w+ from \w+: '?-(?:DENIED|NOAUTH)"),
        at_failover=(r"-failover-abort-(?!not-elected)", r"\+failover-state-wait-promotion", r"\+sdown master"),
    )


PRODUCT: Final = Valkey("valkey")
