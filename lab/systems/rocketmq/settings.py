"""Declares the settings of Apache RocketMQ that the lab interprets. `own_settings` has those of the built-in broker.

The defaults are those of the classes BrokerConfig, MessageStoreConfig, NamesrvConfig and ControllerConfig.
"""

from typing import Final

from lab.plan.plan import CONTROLLER, MASTER_SLAVE, ROCKETMQ
from lab.plan.settings.declared import ByVersion, Declarations, Deviation, Setting
from lab.plan.system_names import ENTRIES
from lab.plan.topology import NAMESRV
from lab.systems.interface.versions import version_numbers

DEFAULT_VERSION: Final = ENTRIES[ROCKETMQ].default_release
NAMES_IN_4: Final = {"haMaxGapNotInSync": "haSlaveFallbehindMax"}
"""Keys of 5.x that have another name in 4.x. A plan may use either with any release."""
_USUAL_KEYS: Final = {old: new for new, old in NAMES_IN_4.items()} | {"preferredLeaderIds": "preferredLeaderId"}
_WITH_SLAVES: Final = (MASTER_SLAVE, CONTROLLER)

RETRIES_WEAK: Final = "client.retryAnotherBrokerWhenNotStoreOK"
AVOIDS_FAILED: Final = "client.sendLatencyFaultEnable"
ATTEMPT_TIMEOUT: Final = "client.sendMsgMaxTimeoutPerRequest"
CONNECT_TIMEOUT: Final = "client.com.rocketmq.remoting.client.connect.timeout"
DEFAULT_CONNECT_MS: Final = 3000
OF_PRODUCERS: Final = (
    Setting(RETRIES_WEAK, "false", deciding=False),
    Setting(AVOIDS_FAILED, "false", deciding=False),
    Setting(ATTEMPT_TIMEOUT, "-1", deciding=False, meaning=int),
    Setting(CONNECT_TIMEOUT, str(DEFAULT_CONNECT_MS), deciding=False, meaning=int),
)
"""With the defaults of the classes DefaultMQProducer and NettySystemConfig."""


def _since_5(default: str) -> ByVersion:
    return ByVersion({(5,): default})


DECLARED: Final = Declarations(
    # What SEND_OK waits for.
    Setting("brokerRole", "ASYNC_MASTER", modes=[MASTER_SLAVE]),
    Setting("inSyncReplicas", _since_5("1"), modes=_WITH_SLAVES, meaning=int),
    Setting("minInSyncReplicas", _since_5("1"), modes=_WITH_SLAVES, meaning=int),
    Setting("allAckInSyncStateSet", _since_5("false"), modes=[CONTROLLER]),
    Setting("enableAutoInSyncReplicas", _since_5("false"), modes=[MASTER_SLAVE]),
    Setting("enableSlaveActingMaster", _since_5("false"), modes=[MASTER_SLAVE]),
    Setting("flushDiskType", "ASYNC_FLUSH", modes=_WITH_SLAVES),
    Setting("transientStorePoolEnable", "false"),
    # Who takes over, and when. Times are in milliseconds.
    Setting("enableElectUncleanMaster", _since_5("false"), modes=[CONTROLLER], role=NAMESRV),
    Setting("controllerHeartBeatTimeoutMills", ByVersion({(5, 1): "10000"}), modes=[CONTROLLER], meaning=int),
    Setting("scanNotActiveBrokerInterval", _since_5("5000"), role=NAMESRV, deciding=False, meaning=int),
    Setting("syncBrokerMetadataPeriod", _since_5("5000"), modes=[CONTROLLER], deciding=False, meaning=int),
    Setting("haMaxTimeSlaveNotCatchup", _since_5("15000"), modes=[CONTROLLER], meaning=int),
    Setting("checkSyncStateSetPeriod", _since_5("5000"), modes=[CONTROLLER], deciding=False, meaning=int),
    Setting(
        "registerNameServerPeriod",
        "30000",
        lab=Deviation("10000", "so that routes return sooner after a fault", is_timer=True),
        deciding=False,
        meaning=int,
    ),
    # What consumers can read.
    Setting("slaveReadEnable", "false"),
    Setting("fileReservedTime", "72", meaning=int),
    Setting(
        "autoCreateTopicEnable",
        "true",
        lab=Deviation("false", "since it creates the topic itself", with_files=True),
        deciding=False,
    ),
    Setting("timerWheelEnable", _since_5("true"), deciding=False),
    Setting("metricsGrpcExporterHeader", secret=True, deciding=False, meaning=str),  # it carries the collector's token
    *OF_PRODUCERS,
    version=version_numbers(DEFAULT_VERSION),
    usual_key=lambda key: _USUAL_KEYS.get(key, key),
)
