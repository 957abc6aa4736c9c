"""Tells the patch writer how RocketMQ's settings are spelled in users' files, and changed in a running cluster."""

from collections.abc import Iterator
from typing import Final

from lab.advice.config_parsing.editing import RESTART, Changing, Editing, ManualStep, Spelling, StepKind
from lab.plan.settings.declared import Scope
from lab.systems.rocketmq.settings import ATTEMPT_TIMEOUT, AVOIDS_FAILED, CONNECT_TIMEOUT, RETRIES_WEAK

_IN_CODE: Final = {
    RETRIES_WEAK: "Call `setRetryAnotherBrokerWhenNotStoreOK({})` on each producer, and count only SEND_OK as sent. A "
    "message may then be stored in two groups.",
    AVOIDS_FAILED: "Call `setSendLatencyFaultEnable({})` on each producer, so that it avoids a group that has failed. "
    "A client before 5.1.4 then avoids it for ten minutes.",
    ATTEMPT_TIMEOUT: "Call `setSendMsgMaxTimeoutPerRequest({})` on each producer, so that a silent broker leaves time "
    "for a retry. With a client before 5.3.3, which lacks it, send again after a timeout.",
    CONNECT_TIMEOUT: "Start each producer's JVM with `-Dcom.rocketmq.remoting.client.connect.timeout={}`, so that a "
    "connect to a silent host leaves time for a retry. It needs the client 4.9.1 or newer.",
}


def _steps(change: Changing) -> Iterator[ManualStep]:
    if change.name in _IN_CODE:
        yield ManualStep(StepKind.APPLICATION, _IN_CODE[change.name].format(change.value))
    elif change.scope is Scope.SERVER:
        yield RESTART


def _beside(change: Changing) -> str:
    if change.scope is not Scope.SERVER:
        return ""
    return "enableElectUncleanMaster" if change.values.deciding_role(change.name) == "namesrv" else "flushDiskType"


def _spelling(change: Changing) -> Spelling | None:
    if change.name not in _IN_CODE:
        return None
    if change.name == CONNECT_TIMEOUT:
        return Spelling(f"-D{change.key}={change.value}")
    return Spelling(f"producer.set{change.key[0].upper()}{change.key[1:]}({change.value});")


EDITING: Final = Editing(
    steps=_steps,
    spelling=_spelling,
    beside=_beside,
    nodes=lambda change: "master" if change.name == "brokerRole" and change.value != "SLAVE" else "",
)
