"""Patterns by which `lab audit` spots Kafka in Helm charts, templates, scripts and Terraform."""

from typing import Final

from lab.advice.brokers.kafka.scripted_topics import scripted_topics
from lab.advice.config_parsing.detection_patterns import CHANGED_SETTINGS, DecidingWords, Declaration, DetectionPatterns
from lab.advice.config_parsing.mentions import (
    GAP,
    Mention,
    Surroundings,
    client_settings,
    command,
    declaration,
    file_edits,
    indirect_command,
    removal,
    resources,
    start_options,
    weak_setting,
)

_CLIENT_KEYS: Final = (
    r"(?<!commit[._]required[._])acks|(?:(?<=producer[._])|(?<=\s))retries|enable[._-]?(?:idempotence|auto[._-]?commit)"
    r"|auto[._-]?offset[._-]?reset"
)
_DECIDING: Final = r"insync|unclean|flush|retention|cleanup|replica|\$|config-file"
_MENTIONS: Final = (
    resources(r"kafka\.strimzi\.io", r"kafka(?:user|connect|connector|bridge|mirrormaker2?|rebalance)|kafka(?=\s)"),
    Mention(
        r"""^[ \t-]*kind: *["']?kafkatopic\b""",
        Surroundings.RESOURCE,
        "the resource of a topic is not read",
        # Inside of another resource, only one with a spec of its own is a topic.
        requires=r"""\A(?![\s\S]*^kind: *["']?customresourcedefinition)(?=[\s\S]*^spec:)"""
        r"""[\s\S]*^(?:kind: *["']?kafkatopic\b| +spec:)""",
    ),
    Mention(
        r"apiversion: *\S*kafka\S*/", Surroundings.RESOURCE, "the resource of a topic is not read", r"^kind: *topic\b"
    ),
    command(
        rf"kafka-topics{GAP}--(?:create|alter)|\b(?:rpk|kafkactl|kaf|confluent kafka) (?:topic create|create topic)",
        "creates or changes a topic",
    ),
    command(rf"kafka-configs{GAP}--alter", "changes settings", _DECIDING),
    command(rf"kafka-reassign-partitions{GAP}--execute", "moves replicas"),
    declaration(r'resource +"\w*(?:kafka|msk)_topic"|aws::msk::topic|^[ \t-]*(?:[\w.]+\.)?kafka_topics?:', "a topic"),
    start_options(r"--override\s+(?:min\.insync|default\.replication|log\.(?:flush|retention|dirs)|unclean|offsets\.)"),
    file_edits(r"min\W+insync|default\W+replication|log\W+(?:flush|retention)|unclean\W+leader|topic\W+replication"),
    indirect_command(
        "kafka-(?:topics|configs)",
        rf"--(?:create|alter)\b{GAP}--topic|--topic{GAP}--(?:create|alter)\b|--add-config",
        rf"--delete\b{GAP}--topic|--topic{GAP}--delete\b",
    ),
    removal(
        rf"kafka-(?:topics|consumer-groups){GAP}--(?:delete|reset-offsets)|kafka-delete-records"
        rf"|\b(?:rpk|kafkactl|kaf|confluent kafka) (?:topic (?:delete|trim)|delete topic)|kubectl{GAP}delete kafkatopic"
    ),
    Mention(
        r'"partitions"\s*:\s*\[\s*\{[^{}]{0,500}"replicas"\s*:\s*\[\s*\d',
        Surroundings.RESOURCE,
        "a reassignment of replicas is not read",
        requires='"topic"',
        deciding=r'"replicas"\s*:\s*\[\s*\d+\s*(?:,\s*\d+\s*)?\]',
    ),
    *client_settings(
        r"kafka|producer|consumer|mp\.messaging", _CLIENT_KEYS, ("acks", "retries", "idempotence", "commit", "reset")
    ),
    weak_setting(
        r"(?:(?:request[._-]?)?required[._-]?)?acks",
        r"[01]|none|leader|no_?response|wait_?for_?local",
        beside=r"kafka|bootstrap|broker|producer",
    ),
    weak_setting(
        r"replication(?:[._-]?factor)?|min[._-]?in_?sync[._-]?replicas",
        "1",
        beside=r"bootstrap[._-]?servers|partitions",
    ),
)

_ARGUMENT: Final = r"(?:[^,;()]|\((?:[^;()]|\([^;()]*+\))*+\)){1,200}+"
_BEFORE_REPLICAS: Final = (
    r"\.replicas\(",
    r"""(?<![\w.])replication_?factor["']?\s*+(?::=|:|=(?!=))""",
    rf"\bNewTopic\({_ARGUMENT},{_ARGUMENT},(?!\s*\w+\s*=)",
    rf"\.CreateTopics?\(\s*(?:ctx|context\.\w+\(\)),{_ARGUMENT},",
)
"""What precedes the number of replicas of a new topic, in the builders, structs and calls of the known libraries."""
_TO_NUMBER: Final = r"\s*+(?:Optional\.of\(|int16\(|\(short\)\s*+)*+"
_WITH_SETTINGS: Final = (
    rf"\.configs\(\s*+[^)]|\bTopicBuilder\b[^;]{{0,400}}?\.(?:config|assignReplicas|replicasAssignments)\("
    rf"|\bnew NewTopic\({_ARGUMENT},{_ARGUMENT}\)"
    rf"|\bNewTopic\((?:{_ARGUMENT},)+\s*(?:config|topic_configs|replica_assignments?)\s*="
    r"|\b(?:[cC]onfigEntries|[rR]eplicaAssignments?)\s*:|\bTopicSpecification\{(?:[^{}]|\{){0,400}?\bConfig\s*:"
)
"""A new topic with settings of its own, or with a list of its replicas."""
_SHORTHAND: Final = r"[{,]\s*+replicationFactor(?=\s*[,}])(?![\w\s,.]*+(?:\)|\}\s*=))"
"""A property in JavaScript's shorthand, but no argument of a call and no destructuring."""
_ALTERS: Final = (
    r"(?i)\.(?:new)?(?:ptr)?(?:incremental_?)?alter_?(?:(?:topic|broker)?configs?(?:state)?|partition_?(?:re)?assignments)"
    r"(?:request)?[({]"
)
"""A call or a request of an admin client that changes settings or moves replicas."""


def _with_replicas(number: str) -> str:
    """Return the pattern of code that creates a topic whose number of replicas matches ``number``."""
    return "(?i)" + "|".join(f"{before}{_TO_NUMBER}{number}" for before in _BEFORE_REPLICAS)


_DECLARATIONS: Final = (
    *(Declaration(_with_replicas(rf"{count}\b"), "topic.replicas", str(count), count < 3) for count in range(1, 6)),
    Declaration(_with_replicas(r"(?!-1\b|[1-5]\b|Optional\.empty|\)|(?:number|int)\b(?!\())."), "topic.replicas", ""),
    Declaration(_SHORTHAND, "topic.replicas", ""),
    Declaration(_WITH_SETTINGS, "topic.configs", ""),
    Declaration(_ALTERS, CHANGED_SETTINGS, ""),
)
_DECIDING_WORDS: Final = DecidingWords(
    own=r"(?:required_?)?acks|(?:enable_?)?idempotence|enable[._-]?auto[._-]?(?:commit|offset)|offset[._-]?reset"
    r"|replication[._-]?factor|min[._-]?in_?sync|from_?beginning|kafka_?template\.send|rd_kafka_produce\w*",
    common=r"idempotent|retries|retry\.max|max_?attempts|auto_?commit\w*|async(?=\W{0,2}\s*[:=(]\s*!?[\w.]+\W*$)|completion"
    r"|(?:no|leader|all_?isr)_?ack|ack_?mode|wait_for_(?:all|local)|no_response|require_(?:all|one|none)|replicas"
    r"|offsets\.initial|start_?offset|transactional[._]?id|max[._]?poll|delivery[._]?(?:timeout|reports?)|retention"
    r"|return\.(?:errors|successes)|new_?topic|(?:kafka|a?sync)_?producer(?=[(<])|producer(?=\()|kafka\.writer(?=\{)",
    calls=r"send|(?:try_)?produce|deliver|write_messages|flush|commit|store_offsets?|(?:read|fetch|mark)_message"
    r"|acknowledge|input",
    libraries=("sarama", "kgo", "brod"),
)
SIGNS: Final = DetectionPatterns(
    deciding_words=_DECIDING_WORDS,
    declarations=_DECLARATIONS,
    title="Kafka",
    words=("kafka", "msk"),
    servers=r"(?:cp-|strimzi-)?kafka(?:-(?:kraft|cluster|native|broker|ha|v?\d+))?|cp-(?:server|helm-charts)",
    topic_kinds=("KafkaTopic",),
    kinds=r"kafka|kafkanodepool|kafkacluster",
    keys=r"process[._]roles|log\.dirs|zookeeper[._]connect\b|advertised[._]listeners|controller[._]quorum"
    r"|offsets[._]topic[._]replication|default[._]replication[._]factor",
    coordinators=r"^[ \t]*process\.roles\s*[=:]\s*controller[ \t]*$",
    identity=r"^[ \t]*(?:controller\.quorum\.(?:voters|bootstrap\.servers)|zookeeper\.connect)\s*[=:]\s*(\S+)",
    options=r"--override\s+\w+\.|kafka_(?:cfg_)?(?:min_insync|default_replication|log_flush|unclean|offsets_topic)",
    mentions=_MENTIONS,
    clients=r"kafka|sarama|^(?:racecar|waterdrop|faust(?:-streaming)?|quixstreams)$",
    hints=(
        "acks",
        "bootstrap",
        "rpk ",
        "auto_commit",
        "offset_reset",
        "partitions",
        "--topic",
        "server.properties",
        "insync",
    ),
    client_keys=_CLIENT_KEYS,
    scripted_topics=scripted_topics,
    archive=r"kafka_2\.1\d-(\d\.\d+\.\d+)|/kafka:(\d\.\d+(?:\.\d+)?)",
    managed={
        "Amazon MSK": r"aws_msk_(?:serverless_)?cluster|aws_msk_configuration|aws::msk::|msk-(?:apache-)?kafka-cluster",
        "Confluent Cloud": r"confluent_kafka_cluster",
        "Aiven for Kafka": r"aiven_kafka\"",
        "Google's Managed Service for Kafka": r"google_managed_kafka_cluster",
        "Azure HDInsight": r"azurerm_hdinsight_kafka_cluster",
        "ApsaraMQ for Kafka": r"alicloud_alikafka_instance",
    },
    copies=r".*replication\.factor|topic\.replicas",
    reads_properties=True,
    sound_servers={"server.properties": "default.replication.factor=3\nmin.insync.replicas=2"},
    releases=("3.3.2", "3.4.1", "3.5.2", "3.6.2", "3.7.2", "3.8.1", "3.9.1", "4.0.0", "4.1.0", "4.4.0"),
)
