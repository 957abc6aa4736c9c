"""The clusters that `make brokers` compares: each broker's newest tested version, as shipped and as recommended."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from tools.campaigns.brokers import announcements, background


@dataclass(frozen=True, slots=True)
class ClusterColumn:
    """A cluster that is assessed for one column of the page."""

    title: str
    system: str
    version: str
    plan_lines: str = ""  # continue the table [cluster] of its plan
    announcements: Mapping[str, str] = field(default_factory=dict)  # by event: what the manual says about its loss
    background: str = ""
    is_shipped: bool = True  # it has the vendor's defaults, and so gets the lab's advice
    recommended: str = ""  # of a shipped cluster: the name of the one that its vendor recommends, which may be itself
    zones: int | None = None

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

_KAFKA_RECOMMENDED: Final = f'roles = {{ controller = 3 }}\n{_KAFKA}"min.insync.replicas" = 2\n'
_VALKEY_RECOMMENDED: Final = """\
[broker]
appendonly = "yes"
appendfsync = "always"
min-replicas-to-write = 1
min-replicas-max-lag = 10
save = "3600 1 300 100 60 10000"
repl-diskless-sync-delay = 5
down-after-milliseconds = 5000
failover-timeout = 180000
"""
_TWO_PAIRS: Final = f"""\
mode = "master-slave"
groups = 2
replicas = 2
namesrvs = 2
{_ROCKETMQ}totalReplicas = 2
inSyncReplicas = 2
slaveReadEnable = true
[master]
brokerRole = "SYNC_MASTER"
[client]
retryAnotherBrokerWhenNotStoreOK = true
"""

_SHIPPED: Final = {
    "kafka": ClusterColumn(
        "Kafka",
        "kafka",
        "4.4.0",
        _KAFKA,
        announcements.KAFKA,
        background.KAFKA,
        recommended="kafka-recommended",
    ),
    "rabbitmq-classic": ClusterColumn(
        "RabbitMQ",
        "rabbitmq",
        "4.2.5",
        '[topic]\nx-queue-type = "classic"\n',
        announcements.RABBITMQ_CLASSIC,
        background.RABBITMQ_CLASSIC,
        recommended="rabbitmq",
    ),
    # 2.15.3 is the newest that Go 1.26 builds.
    "nats": ClusterColumn(
        "NATS JetStream", "nats", "2.15.3", "", announcements.NATS, background.NATS, recommended="nats", zones=3
    ),
    "valkey": ClusterColumn(
        "Valkey with Sentinel",
        "valkey",
        "9.1.0",
        _VALKEY,
        announcements.VALKEY,
        background.VALKEY,
        recommended="valkey-recommended",
    ),
    "master-slave": ClusterColumn(
        "Apache RocketMQ, master and slave",
        "rocketmq",
        "5.5.1",
        _MASTER_AND_SLAVE,
        announcements.MASTER_AND_SLAVE,
        background.MASTER_AND_SLAVE,
        recommended="master-slave-recommended",
    ),
    "dledger": ClusterColumn(
        "Apache RocketMQ, DLedger", "rocketmq", "5.5.1", _DLEDGER, announcements.DLEDGER, background.DLEDGER
    ),
    "controllers": ClusterColumn(
        "Apache RocketMQ, controllers",
        "rocketmq",
        "5.5.1",
        _CONTROLLERS,
        announcements.CONTROLLERS,
        background.CONTROLLERS,
        recommended="controllers-recommended",
    ),
}


def _recommended(
    shipped: str, plan_lines: str, announced: Mapping[str, str], remarks: str, zones: int | None = None
) -> ClusterColumn:
    """Return the recommended cluster with the server of the shipped one of this name."""
    base = _SHIPPED[shipped]
    title = f"{base.title}, as recommended"
    return ClusterColumn(
        title, base.system, base.version, plan_lines, announced, remarks, is_shipped=False, zones=zones
    )


_QUORUM_QUEUE: Final = _recommended(
    "rabbitmq-classic", '[broker]\ncluster_partition_handling = "pause_minority"\n', {}, background.RABBITMQ_QUORUM
)
CLUSTERS: Final[Mapping[str, ClusterColumn]] = _SHIPPED | {
    "kafka-recommended": _recommended(
        "kafka", _KAFKA_RECOMMENDED, announcements.KAFKA_RECOMMENDED, background.KAFKA_RECOMMENDED, zones=3
    ),
    "rabbitmq": replace(_QUORUM_QUEUE, title="RabbitMQ, quorum queue"),
    "valkey-recommended": _recommended(
        "valkey", _VALKEY_RECOMMENDED, announcements.VALKEY_RECOMMENDED, background.VALKEY_RECOMMENDED, zones=3
    ),
    "master-slave-recommended": _recommended(
        "master-slave", _TWO_PAIRS, announcements.ROCKETMQ, background.MASTER_AND_SLAVE_RECOMMENDED
    ),
    "controllers-recommended": _recommended(
        "controllers",
        f"{_CONTROLLERS}allAckInSyncStateSet = true\n",
        announcements.ROCKETMQ,
        background.CONTROLLERS_RECOMMENDED,
    ),
}
