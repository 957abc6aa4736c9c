"""Plugs Valkey into `lab audit` and `lab assess`: names its file readers, client libraries and patch rules."""

from typing import Final

from checkers.declarations.loss_bounds import Outlook
from lab.advice.advisors import ShippedAdvisor
from lab.advice.brokers.valkey.configuration import READER
from lab.advice.brokers.valkey.dump_commands import DUMP_COMMANDS
from lab.advice.brokers.valkey.dumps import unwrap as unwrap_dumps
from lab.advice.brokers.valkey.editing import EDITING
from lab.advice.brokers.valkey.libraries import LIBRARIES
from lab.advice.brokers.valkey.loss_bounds import stated
from lab.advice.brokers.valkey.manifests import unwrap as unwrap_manifests
from lab.plan.settings.resolved import Resolved
from lab.systems.system_files.api import Promise


class ValkeyAdvisor(ShippedAdvisor):
    """It reads the files of servers and Sentinels."""

    reader = READER
    unwrappers = (unwrap_dumps, unwrap_manifests)
    dump_commands = DUMP_COMMANDS
    libraries = LIBRARIES
    editing = EDITING
    uncompared_settings = (
        r"down-after-milliseconds|failover-timeout|repl-.*|replica-.*|aof-load-truncated|stop-writes-on-bgsave-error"
        r"|client\.min-idle-time"
    )

    def stated(self, values: Resolved) -> tuple[Promise, Outlook]:
        return stated(values)


ADVISOR: Final = ValkeyAdvisor()
