"""Plugs RabbitMQ into `lab audit` and `lab assess`: names its file readers, client libraries and patch rules."""

from typing import Final

from checkers.declarations.loss_bounds import Outlook
from lab.advice.advisors import ShippedAdvisor
from lab.advice.brokers.rabbitmq.configuration import READER
from lab.advice.brokers.rabbitmq.dump_commands import DUMP_COMMANDS
from lab.advice.brokers.rabbitmq.dumps import unwrap as unwrap_dumps
from lab.advice.brokers.rabbitmq.editing import EDITING
from lab.advice.brokers.rabbitmq.libraries import LIBRARIES
from lab.advice.brokers.rabbitmq.loss_bounds import stated
from lab.advice.brokers.rabbitmq.manifests import unwrap as unwrap_manifests
from lab.plan.plan import Plan
from lab.plan.settings.resolved import Resolved
from lab.systems.system_files.api import Promise


class RabbitMQAdvisor(ShippedAdvisor):
    """It reads the files of nodes, and definitions with their policies."""

    reader = READER
    unwrappers = (unwrap_dumps, unwrap_manifests)
    dump_commands = DUMP_COMMANDS
    libraries = LIBRARIES
    editing = EDITING
    uncompared_settings = r"net_ticktime|client\.heartbeat|topic\.ha-sync-batch-size"

    def stated(self, values: Resolved) -> tuple[Promise, Outlook]:
        return stated(values)

    def light_load_suffices(self, plan: Plan) -> bool:
        """Only the backlog of a queue is at risk, and that grows with the rate."""
        return False


ADVISOR: Final = RabbitMQAdvisor()
