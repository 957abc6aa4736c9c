"""Plugs NATS into `lab audit` and `lab assess`: names its file readers, client libraries and patch rules."""

from typing import Final

from checkers.declarations.loss_bounds import Outlook
from lab.advice.advisors import ShippedAdvisor
from lab.advice.brokers.nats.configuration import READER
from lab.advice.brokers.nats.dump_commands import DUMP_COMMANDS
from lab.advice.brokers.nats.dumps import unwrap as unwrap_dumps
from lab.advice.brokers.nats.editing import EDITING
from lab.advice.brokers.nats.libraries import LIBRARIES
from lab.advice.brokers.nats.loss_bounds import stated
from lab.advice.brokers.nats.manifests import unwrap as unwrap_manifests
from lab.plan.settings.resolved import Resolved
from lab.systems.system_files.api import Promise


class NatsAdvisor(ShippedAdvisor):
    """It reads the files of servers, streams and consumers."""

    reader = READER
    unwrappers = (unwrap_dumps, unwrap_manifests)
    dump_commands = DUMP_COMMANDS
    libraries = LIBRARIES
    editing = EDITING
    uncompared_settings = "lame_duck_duration|max_(file|memory)_store"

    def stated(self, values: Resolved) -> tuple[Promise, Outlook]:
        return stated(values)


ADVISOR: Final = NatsAdvisor()
