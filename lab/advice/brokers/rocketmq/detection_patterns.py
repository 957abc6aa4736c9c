"""Patterns by which `lab audit` spots RocketMQ in Helm charts, templates, scripts and Terraform."""

import re
from typing import Final

from lab.advice.config_parsing.detection_patterns import (
    CHANGED_SETTINGS,
    DecidingWords,
    Declaration,
    DetectionPatterns,
    Member,
)
from lab.advice.config_parsing.mentions import (
    GAP,
    LOOPBACK,
    NOTHING,
    Mention,
    Surroundings,
    command,
    declaration,
    file_edits,
    indirect_command,
    removal,
)


def _member(text: str) -> Member | None:
    """Return the place of a master or a slave. A broker that is elected has no fixed id, and so none."""
    settings = dict(re.findall(r"(?m)^[ \t]*(\w+)[ \t]*[=:][ \t]*(\S+)", text))
    is_elected = "true" in (settings.get("enablecontrollermode"), settings.get("enabledlegercommitlog"))
    if is_elected or "brokername" not in settings or "$" in settings["brokername"]:
        return None
    cluster = settings.get("brokerclustername", "defaultcluster")
    group = settings["brokername"]
    addresses = settings.get("namesrvaddr", "").split(";")
    name_servers = [address for address in addresses if address and not re.search(rf"{LOOPBACK}|\$", address)]
    ties = frozenset((cluster, tie) for tie in (group, *name_servers))
    return Member((group, settings.get("brokerid", "0")), ties)


_SOUND: Final = "brokerName=assumed\ninSyncReplicas=2\nflushDiskType=SYNC_FLUSH"
_IDENTITY: Final = r"^[ \t]*broker(?:name|role)[ \t]*="
_DECIDING: Final = r"brokerrole|flush|insync|transientstore|unclean|actingmaster|reservedtime|\$"
_UPDATES_TOPIC: Final = r"\bupdate(?:static)?topic(?:list|perm)?\b"
_REMOVALS: Final = r"\b(?:deletetopic|deletesubgroup|deleteexpiredcommitlog|skipaccumulatedmessage|resetoffsetbytime)\b"
_CHECK_TOPIC: Final = (
    "the lab reads no topics of RocketMQ; check that each is readable and writable on at least two broker groups "
    "(`mqadmin topicRoute`), then add --accept not-read"
)
_CHECK_GROUP: Final = (
    "the lab reads no consumer groups of RocketMQ; check their retries with `mqadmin getConsumerConfig`"
)
_MENTIONS: Final = (
    command(rf"mqadmin{GAP}{_UPDATES_TOPIC}", "creates or changes a topic")._replace(next_step=_CHECK_TOPIC),
    command(rf"mqadmin{GAP}\bupdate(?:broker|controller|namesrv)config\b", "changes settings", _DECIDING),
    command(rf"mqadmin{GAP}\bupdatesubgroup\b", "changes a consumer group", deciding=NOTHING)._replace(
        next_step=_CHECK_GROUP
    ),
    Mention(_IDENTITY, Surroundings.START, "a broker's settings in a script or template are not read"),
    Mention(_IDENTITY, Surroundings.RESOURCE, "a broker's settings in a template are not read", r"^[\w -]+: *\{\{"),
    file_edits(
        "flushdisktype|brokerrole|insyncreplicas|transientstorepool|uncleanmaster|allackinsync|filereservedtime"
    ),
    indirect_command("mqadmin", _UPDATES_TOPIC, _REMOVALS)._replace(next_step=_CHECK_TOPIC),
    indirect_command("mqadmin", r"\bupdate(?:broker|controller|namesrv)config\b", NOTHING),
    removal(rf"mqadmin{GAP}{_REMOVALS}"),
    declaration(r'resource +"alicloud_(?:ons|rocketmq)_topic"', "a topic")._replace(next_step=_CHECK_TOPIC),
    Mention(
        r"apiversion: *rocketmq\.apache\.org/",
        Surroundings.RESOURCE,
        "the resource of a topic is not read",
        r"^kind: *topic\b",
        next_step=_CHECK_TOPIC,
    ),
    Mention(
        r"^[ \t]*rocketmq:|rocketmq[._](?:producer|(?:pull-|push-)?consumer|bindings)[._]",
        Surroundings.VALUE,
        "the settings of RocketMQ's clients are not read",
        requires=r"retry|timeout|send[_-]?type|reconsume|consume[_-]?from|message[_-]?model|wait[_-]?store",
        deciding=r"one_?way|wait[_-]?store[\w-]*\W+(?:value\W+)?false|retry[\w-]*\W+(?:value\W+)?0\b",
    ),
)

_DECIDING_WORDS: Final = DecidingWords(
    own=r"send_?(?:one_?way|status|ok)|a?sync_?send|consume_?(?:from|timeout|success)|retry_?(?:times_?when|another)"
    r"|reconsume|message_?model|wait_?store_?msg",
    common=r"broadcasting|with_retry|auto_?commit|max_?attempts|invisible_?duration",
    calls=r"(?:convert_and_)?send|ack|commit",
)
SIGNS: Final = DetectionPatterns(
    declarations=(Declaration(r"\.update(?:Broker|Controller)Config\(", CHANGED_SETTINGS, ""),),
    deciding_words=_DECIDING_WORDS,
    title="RocketMQ",
    words=("rocketmq",),
    servers=r"rocketmq(?:-(?:broker|cluster|[\d.]+))?",
    keys=r"broker(?:role|clustername|ip1)\b|flushdisktype|dlegerselfid",
    identity=r"^[ \t]*namesrvaddr\s*[=:]\s*(\S+)",
    member=_member,
    options=r"mqadmin\s+updatebrokerconfig",
    mentions=_MENTIONS,
    clients=r"rocketmq|ons-client",
    hints=("mqadmin", "brokername", "brokerrole", "flushdisktype", "insync", "mqbroker", "updatetopic", "deletetopic"),
    client_keys="sendtype",
    archive=r"rocketmq(?:-all-|-|:)([45]\.\d+\.\d+)",
    managed={"ApsaraMQ for RocketMQ": r"alicloud_(?:ons|rocketmq)_instance"},
    copies=r"(?:min)?insyncreplicas|totalreplicas",
    sound_servers={
        "master.conf": f"{_SOUND}\nbrokerId=0\nbrokerRole=SYNC_MASTER",
        "slave.conf": f"{_SOUND}\nbrokerId=1\nbrokerRole=SLAVE",
    },
    releases=("4.9.8", "5.1.4", "5.2.0", "5.3.3", "5.5.1"),
    follows_containers=True,
)
