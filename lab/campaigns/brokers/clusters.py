"""The clusters that the page compares: each broker in its newest tested version, with its vendor's defaults."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from lab.campaigns.brokers import announcements


@dataclass(frozen=True, slots=True)
class Cluster:
    """One column of the page."""

    title: str
    system: str
    version: str
    plan_lines: str = ""  # continue the table [cluster] of its plan
    announcements: Mapping[str, str] = field(default_factory=dict)  # by event: what the manual says about its loss

    @property
    def chapter(self) -> str:
        """The file of the system's chapter in the manual."""
        return f"{self.system}.md"

    def write_plan(self, path: Path) -> Path:
        """Write the plan that `lab assess` takes for this cluster, and return its path."""
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'[cluster]\nsystem = "{self.system}"\nversion = "{self.version}"\n{self.plan_lines}', "utf-8")
        return path


# These lines restore the vendors' defaults where the lab's differ.
_KAFKA: Final = '[broker]\n"unclean.leader.election.interval.ms" = 300000\n'
_VALKEY: Final = """\
[broker]
appendonly = "no"
save = "3600 1 300 100 60 10000"
repl-diskless-sync-delay = 5
down-after-milliseconds = 30000
failover-timeout = 180000
"""
_ROCKETMQ: Final = '[broker]\nflushDiskType = "ASYNC_FLUSH"\nregisterNameServerPeriod = 30000\n'
_MASTER_AND_SLAVE: Final = f'mode = "master-slave"\nreplicas = 2\n{_ROCKETMQ}[master]\nbrokerRole = "ASYNC_MASTER"\n'
_DLEDGER: Final = f'mode = "dledger"\nreplicas = 3\n{_ROCKETMQ}'
_CONTROLLERS: Final = f'mode = "controller"\nreplicas = 3\n{_ROCKETMQ}'
CLUSTERS: Final[Mapping[str, Cluster]] = {
    "kafka": Cluster("Kafka", "kafka", "4.4.0", _KAFKA, announcements.KAFKA),
    "rabbitmq": Cluster("RabbitMQ, quorum queue", "rabbitmq", "4.2.5"),
    "nats": Cluster("NATS JetStream", "nats", "2.15.3", "", announcements.NATS),  # the newest that Go 1.26 builds
    "valkey": Cluster("Valkey with Sentinel", "valkey", "9.1.0", _VALKEY, announcements.VALKEY),
    "master-slave": Cluster(
        "Apache RocketMQ, master and slave", "rocketmq", "5.5.1", _MASTER_AND_SLAVE, announcements.MASTER_AND_SLAVE
    ),
    "dledger": Cluster("Apache RocketMQ, DLedger", "rocketmq", "5.5.1", _DLEDGER, announcements.DLEDGER),
    "controllers": Cluster(
        "Apache RocketMQ, controllers", "rocketmq", "5.5.1", _CONTROLLERS, announcements.CONTROLLERS
    ),
}
