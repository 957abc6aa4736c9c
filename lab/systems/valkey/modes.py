"""Declares the topologies of Valkey and Redis that --mode selects, such as with or without Sentinels."""

from typing import Final

from lab.systems.interface.modes import Mode

WITH_SENTINELS: Final = "sentinel"
WITHOUT_SENTINELS: Final = "no-sentinel"
MODES: Final = (
    Mode(
        WITH_SENTINELS,
        "replicas with Sentinels",
        roles={"sentinel": 0},
        needs_of_clients="let clients find the master through the Sentinels, and not at a fixed address",
    ),
    Mode(WITHOUT_SENTINELS, "replicas that an operator promotes"),
)
