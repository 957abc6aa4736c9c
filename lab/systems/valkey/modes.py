"""The topologies of Valkey and Redis."""

from typing import Final

from lab.systems.interface.modes import Mode

WITH_SENTINELS: Final = "sentinel"
WITHOUT_SENTINELS: Final = "no-sentinel"
MODES: Final = (
    Mode(WITH_SENTINELS, "replicas with Sentinels", roles={"sentinel": 0}),
    Mode(WITHOUT_SENTINELS, "replicas that an operator promotes"),
)
