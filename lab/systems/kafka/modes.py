"""Declares the topologies of Kafka that --mode selects, by where the metadata is kept: in KRaft or in ZooKeeper."""

from typing import Final

from lab.systems.interface.modes import Mode
from lab.systems.kafka.settings import CONTROLLER, ENSEMBLE_SETTINGS, KRAFT, ZOOKEEPER, ZOOKEEPER_SESSION

USUAL_ENSEMBLE: Final = 3
NOT_IN_KRAFT: Final = r"zookeeper\..*|inter\.broker\.protocol\.version|log\.message\.format\.version"
"""The settings that a migration removes from the files of the brokers."""

MODES: Final = (
    Mode(KRAFT, "a quorum of controllers keeps the metadata", roles={CONTROLLER: 0}),
    Mode(
        ZOOKEEPER,
        "ZooKeeper keeps the metadata, and one broker is the controller",
        roles={ZOOKEEPER: USUAL_ENSEMBLE},
        hosted_role=CONTROLLER,
        default_version="3.9.1",
        removed_in="4.0",
        is_deprecated=True,
        chosen_by=(ZOOKEEPER_SESSION, *ENSEMBLE_SETTINGS),
    ),
)
