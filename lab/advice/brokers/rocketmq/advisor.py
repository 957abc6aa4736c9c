"""Plugs RocketMQ into `lab audit` and `lab assess`: names its file readers, client libraries and patch rules."""

from collections.abc import Sequence
from typing import Any, Final

from checkers.results.result_warnings import WarningKind
from lab.advice.advisors import ARCHIVED_START
from lab.advice.brokers.rocketmq.configuration import READER
from lab.advice.brokers.rocketmq.dump_commands import DUMP_COMMANDS
from lab.advice.brokers.rocketmq.dumps import unwrap as unwrap_dumps
from lab.advice.brokers.rocketmq.editing import EDITING
from lab.advice.brokers.rocketmq.libraries import LIBRARIES
from lab.advice.brokers.rocketmq.manifests import unwrap as unwrap_manifests
from lab.advice.brokers.rocketmq.mode_choice import MODE_CHOICE
from lab.advice.brokers.rocketmq.own_advisor import RocketMQAdvisor
from lab.advice.brokers.rocketmq.rules import own_rules
from lab.advice.findings.rule import Rule
from lab.plan.plan import AS_JAVA, DLEDGER, Plan
from lab.systems.registry import driver_of

DEPRECATED: Final = (
    "Apache has deprecated DLedger for brokers in 5.5.1. Neither it nor controllers have passed the lab's tests."
)
NO_FSYNC: Final = "No setting makes DLedger fsync before it acknowledges, so give its members separate power supplies."
OWN_CLIENT: Final = (
    "The stalls are those of the lab's own client, which asks for routes as soon as a request fails. RocketMQ's "
    "Java client asks every 30 s by default, and may stall that much longer after a failover."
)
AS_JAVA_CLIENT: Final = (
    "Like RocketMQ's Java client, the producers retry at another broker group, and ask for routes every {poll}. So a "
    "downtime includes the wait for their next request. The lab's consumers ask as soon as a request fails; Java's "
    "wait too, and before 5.3.0 they may need minutes if the old master's address is silent."
)


class ApacheAdvisor(RocketMQAdvisor):
    """Apache's releases have users, whose files it reads."""

    reader = READER
    unwrappers = (unwrap_dumps, unwrap_manifests)
    dump_commands = DUMP_COMMANDS
    libraries = LIBRARIES
    editing = EDITING
    mode_choice = MODE_CHOICE
    usual_routing = AS_JAVA
    start_note = ARCHIVED_START
    uncompared_settings = (
        r"controllerHeartBeatTimeoutMills|scanNotActiveBrokerInterval|haMaxTimeSlaveNotCatchup|\w+Period"
        r"|enableSlaveActingMaster|timerWheelEnable|client\..*([tT]imeout.*|LatencyFault.*)"
    )

    def audit_rules(self) -> Sequence[Rule[Any]]:
        return own_rules()

    def assessment_notes(self, plan: Plan) -> Sequence[str]:
        of_client = (
            AS_JAVA_CLIENT.format(poll=f"{plan.load.route_poll.s:g} s") if plan.load.only_polls_routes else OWN_CLIENT
        )
        applies = {
            DEPRECATED: driver_of(plan).is_deprecated(plan),
            NO_FSYNC: plan.cluster.mode == DLEDGER,
            of_client: plan.load.client == "python",
        }
        return [note for note in applies if applies[note]]

    def noted_remarks(self, plan: Plan) -> tuple[WarningKind, ...]:
        return (WarningKind.ROUTE_POLL, WarningKind.QUICK_ROUTING) if plan.load.client == "python" else ()

    def light_load_suffices(self, plan: Plan) -> bool:
        return True


ADVISOR: Final = ApacheAdvisor()
