"""Declares the kinds of RabbitMQ queue that --mode selects, such as quorum or mirrored.

A mode only gives the queue its default type and policy; the settings in force decide.
"""

from typing import Final

from lab.systems.interface.modes import Mode

QUORUM: Final = "quorum"
MIRRORED: Final = "mirrored"
MIRRORING: Final = (
    "ha-mode", "ha-params", "ha-sync-mode", "ha-promote-on-shutdown", "ha-promote-on-failure", "ha-sync-batch-size",
)  # fmt: skip
"""The keys of a policy that are about mirrors."""
QUEUE_TYPES: Final = {QUORUM: "quorum", MIRRORED: "classic"}
MODES: Final = (
    Mode(QUORUM, "a quorum queue, or a classic queue without mirrors"),
    Mode(
        MIRRORED,
        "a classic queue with mirrors",
        default_version="3.13.7",
        removed_in="4",
        is_deprecated=True,
        chosen_by=tuple(f"topic.{key}" for key in MIRRORING),
    ),
)
