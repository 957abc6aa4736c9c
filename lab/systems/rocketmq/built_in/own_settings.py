"""Declares the built-in broker's settings that the lab interprets, with the defaults and spellings of its loader."""

from dataclasses import fields, replace
from functools import cache
from typing import Final

from lab.plan.plan import CONTROLLER, DLEDGER, MASTER_SLAVE
from lab.plan.settings.declared import Declarations, Setting
from lab.plan.topology import NAMESRV
from lab.systems.rocketmq.settings import DECLARED as OF_APACHE
from lab.systems.rocketmq.settings import OF_PRODUCERS
from nodes.config import BrokerConfig, ConfigError, NamesrvConfig, load_broker, load_namesrv, properties_of

ELECTION_KEYS: Final = (
    "heartBeatTimeIntervalMs",
    "maxHeartBeatLeak",
    "minElectTimeIntervalMs",
    "maxElectTimeIntervalMs",
)
_USUAL_KEYS: Final[dict[str, str]] = {
    alias: field.metadata["key"] for field in fields(BrokerConfig) for alias in field.metadata["aliases"]
}
_ONLY_MEMBER: Final = {"enableDLegerCommitLog": "true", "dLegerPeers": "n0-localhost:1", "dLegerSelfId": "n0"}
"""The least with which the loader applies the defaults of a DLedger group."""


@cache
def _defaults(mode: str) -> dict[str, str]:
    broker = load_broker(None, _ONLY_MEMBER).config if mode == DLEDGER else BrokerConfig()
    return properties_of(NamesrvConfig()) | properties_of(broker)


def is_modelled(key: str, text: str, mode: str, *, of_name_server: bool) -> bool:
    """Return whether our nodes accept a value of one of RocketMQ's settings in a mode, and act on it."""
    try:
        if of_name_server:
            return not load_namesrv(None, {key: text}).without_effect
        return not load_broker(None, (_ONLY_MEMBER if mode == DLEDGER else {}) | {key: text}).without_effect
    except ConfigError:
        return False


def _from_loader(setting: Setting) -> Setting:
    """Return the setting with the default and the spellings that it has in our nodes."""
    aliases = [alias for alias, key in _USUAL_KEYS.items() if key == setting.name]
    return replace(
        setting,
        default=lambda settings: _defaults(settings.context.mode).get(setting.name),
        spellings=(setting.name, *aliases),
    )


_SETTINGS: Final = (
    OF_APACHE["brokerRole"],
    Setting("inSyncReplicas", modes=[MASTER_SLAVE], meaning=int),
    Setting("flushDiskType"),
    *(Setting(key, modes=[DLEDGER], meaning=int) for key in ELECTION_KEYS),
    Setting("brokerChannelExpiredTime", role=NAMESRV, deciding=False, meaning=int),
    OF_APACHE["scanNotActiveBrokerInterval"],
    OF_APACHE["registerNameServerPeriod"],
    OF_APACHE["slaveReadEnable"],
    OF_APACHE["fileReservedTime"],
    OF_APACHE["autoCreateTopicEnable"],
)
_OF_CONTROLLERS: Final = tuple(
    Setting(key, modes=[CONTROLLER], deciding=False) for key in ("allAckInSyncStateSet", "minInSyncReplicas")
)
"""Our nodes lack that mode, so a comparison of modes leaves these out."""
DECLARED: Final = Declarations(
    *map(_from_loader, _SETTINGS), *_OF_CONTROLLERS, *OF_PRODUCERS, usual_key=lambda key: _USUAL_KEYS.get(key, key)
)
