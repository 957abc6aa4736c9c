"""Plugs Kafka into `lab audit` and `lab assess`: names its file readers, client libraries and patch rules."""

from collections.abc import Sequence
from typing import Final

from checkers.declarations.loss_bounds import Outlook
from lab.advice.advisors import ARCHIVED_START, ShippedAdvisor
from lab.advice.brokers.kafka.configuration import READER
from lab.advice.brokers.kafka.dump_commands import DUMP_COMMANDS
from lab.advice.brokers.kafka.dumps import unwrap as unwrap_dumps
from lab.advice.brokers.kafka.editing import EDITING
from lab.advice.brokers.kafka.libraries import LIBRARIES
from lab.advice.brokers.kafka.loss_bounds import stated
from lab.advice.brokers.kafka.manifests import unwrap as unwrap_manifests
from lab.plan.plan import Plan
from lab.plan.settings.resolved import Resolved
from lab.systems.kafka.settings import ZOOKEEPER
from lab.systems.system_files.api import Promise

REMOVED: Final = (
    "Kafka 4.0 has removed ZooKeeper; `--mode zookeeper,kraft` shows your settings in both modes. A new controller "
    "reads all partitions from ZooKeeper, so with thousands of them your failover takes longer than the lab's."
)
SUPERVISED: Final = (
    "A broker exits if it starts before its last session with ZooKeeper has expired. The lab then starts it again, as "
    "systemd or Kubernetes would."
)


class KafkaAdvisor(ShippedAdvisor):
    """It reads the files of brokers, controllers and ZooKeeper."""

    reader = READER
    unwrappers = (unwrap_dumps, unwrap_manifests)
    dump_commands = DUMP_COMMANDS
    libraries = LIBRARIES
    editing = EDITING
    uncompared_settings = (
        r".*(timeout|heartbeat\.interval|election\.interval|lag\.time\.max|refresh\.interval|max\.age)(\.max)?\.ms"
        r"|tickTime|(init|sync)Limit|m(in|ax)SessionTimeout|auto\.leader\.rebalance\.enable|group\.protocol"
    )
    start_note = ARCHIVED_START

    def stated(self, values: Resolved) -> tuple[Promise, Outlook]:
        return stated(values)

    def assessment_notes(self, plan: Plan) -> Sequence[str]:
        return (REMOVED, SUPERVISED) if plan.cluster.mode == ZOOKEEPER else ()


ADVISOR: Final = KafkaAdvisor()
