"""Patterns by which `lab audit` spots RabbitMQ in Helm charts, templates, scripts and Terraform."""

from typing import Final

from lab.advice.brokers.rabbitmq.scripted_policies import scripted_definitions
from lab.advice.config_parsing.detection_patterns import DecidingWords, Declaration, DetectionPatterns
from lab.advice.config_parsing.mentions import (
    GAP,
    NOTHING,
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
from lab.advice.config_parsing.saved_files import Saved

_CLIENT_KEYS: Final = r"publisher[._-]?confirm(?:s|[._-]?type)|acknowledge[._-]?mode|auto[._-]?ack|delivery[._-]?mode"
_REMOVALS: Final = (
    r"\b(?:(?:delete|purge)[\W_]+(?:queue|stream|vhost|policy)|(?:queues|streams|vhosts|policies)\W+(?:delete|purge))\b"
)
_RESET: Final = rf"rabbitmqctl{GAP}\b(?:force_)?reset\b"
_THEN_JOINS: Final = r"[\s\S]{0,400}?\bjoin_cluster\b"
_MENTIONS: Final = (
    resources(
        r"rabbitmq\.com",
        "rabbitmqcluster|user|permission|topicpermission|schemareplication",
        minor="exchange|binding|shovel|federation",
    ),
    command(rf"rabbitmqctl{GAP}\b(?:set|clear)_(?:operator_)?policy", "sets a policy"),
    command(
        rf"rabbitmqadmin{GAP}\b(?:declare\W+(?:queue|stream|(?:operator_)?policy)|(?:queues|streams|policies)\W+declare"
        rf"|import)\b|rabbitmqctl{GAP}\b(?:import_definitions|default-queue-type)|\bcurl\b{GAP}put{GAP}/api/(?:queues|policies)/",
        "creates a queue or a policy",
    ),
    declaration(
        r'resource +"rabbitmq_(?:queue|(?:operator_)?policy)"|^[ \t-]*(?:[\w.]+\.)?rabbitmq_(?:queue|policy):',
        "a queue or a policy",
    ),
    start_options(r"server_(?:additional_erl|start)_args.*(?:partition_handling|net_ticktime|consumer_timeout)"),
    file_edits("partition_handling|default_queue_type|consumer_timeout|initial_cluster_size"),
    indirect_command(
        "rabbitmq(?:ctl|admin)",
        r"\b(?:(?:set|clear)_(?:operator_)?policy|declare\W+(?:queue|stream|policy)|import_definitions)\b",
        _REMOVALS,
    ),
    Mention(
        rf"{_RESET}(?={_THEN_JOINS})",
        Surroundings.COMMAND,
        "a node is reset before it joins the cluster, which is harmless on a new node",
        deciding=NOTHING,
        next_step="check that a restart does not repeat it, since it deletes the node's messages",
    ),
    removal(
        rf"rabbitmq(?:ctl|admin){GAP}{_REMOVALS}|{_RESET}(?!{_THEN_JOINS})"
        rf"|rabbitmq-(?:queues|streams){GAP}\b(?:shrink|delete_member|delete_replica)"
        rf"|\bcurl\b{GAP}delete{GAP}/api/(?:queues|policies|vhosts)/"
    ),
    *client_settings("rabbit(?:mq)?", _CLIENT_KEYS, ("confirm", "ack", "delivery")),
    Mention(
        r"cloud(?::\s+|\.)stream[:.]", Surroundings.VALUE, "the clients of Spring Cloud Stream are not read", "rabbit"
    ),
    weak_setting(r"(?:auto|no)[._-]?ack", "true", beside="rabbit|amqp"),
    weak_setting(r"durable|publisher[._-]?confirms?", "false", beside="rabbit|amqp"),
)

_QUORUM_QUEUE: Final = r"queue[-_]type\W{1,40}quorum\b|\bQueueTypeQuorum\b|\.quorum\(\)"
_DECIDING_WORDS: Final = DecidingWords(
    own=rf"{_CLIENT_KEYS}|no_?ack|acks_late|basic_?(?:publish|consume|get|ack)|confirm_?(?:delivery|select|channel|publish)"
    r"|wait_?for_?confirms|send_?to_?queue|queue_?declare|assert_?queue|queue[_-]?type|publisher_?confirm\w*"
    r"|x-(?:message-ttl|max-length|overflow|expires|quorum|delivery-limit|dead-letter)|rabbit_?template\.\w*send",
    common=r"persistent|transient|(?:non_?)?durable|auto_?delete|mandatory|confirms?|(?:manual_?)?ack(?:_?mode)?|requeue"
    r"|tx_?(?:select|commit)|transacted|quorum|notify_publish|correlation_data|get_future|create_channel|new queue",
    calls=r"publish|(?:convert_and_)?send|consume|n?ack|reject|declare_queue",
    libraries=("amqp", "bunny", "lapin"),
)
SIGNS: Final = DetectionPatterns(
    title="RabbitMQ",
    words=("rabbitmq", "rabbit"),
    servers=r"rabbitmq(?:-(?:ha|cluster|server))?",
    topic_kinds=("Queue", "Policy", "OperatorPolicy", "Vhost"),
    kinds=r"rabbitmqcluster",
    keys=r"cluster_partition_handling|cluster_formation\.|loopback_users|vm_memory_high_watermark|listeners\.tcp",
    identity=r"^[ \t]*cluster_formation\.(?:classic_config\.nodes\.\w+|dns\.hostname)\s*=\s*(\S+)",
    options=r"server_(?:additional_erl|start)_args.*-(?:rabbit|kernel|ra) |rabbitmqctl.* (?:set_policy|join_cluster)",
    mentions=_MENTIONS,
    clients=r"rabbit|amqp|aiormq|^(?:bunny|sneakers|kicks|hutch|march_hare|rascal|lapin|easynetq)$",
    hints=("/api/queues/", "/api/policies/", "amqp"),
    client_keys=_CLIENT_KEYS,
    judged_commands=scripted_definitions,
    archive=r"rabbitmq(?:[-_]server[-_](?:generic-unix-)?|:)([34]\.\d+(?:\.\d+)?)",
    managed={
        "Amazon MQ": r"aws_mq_broker|aws::amazonmq::broker|/mq-broker/",
        "CloudAMQP": r"cloudamqp_instance",
    },
    managed_note="Without rabbitmqctl, save the answer of https://HOST/api/definitions, and add --replicas.",
    copies=r"topic\.x-quorum-initial-group-size|topic\.(.+\.)?ha-params",
    stopped_by=(Saved.AS_UTF_16, Saved.IN_CODE_PAGE),
    sound_servers={"rabbitmq.conf": "default_queue_type = quorum"},
    releases=("3.10.8", "3.12.13", "3.13.7", "4.1.3", "4.2.5"),
    clients_are_rivals=False,
    declarations=(
        Declaration(
            r"queue[-_]type\W{1,40}classic\b|\bQueueTypeClassic\b", "topic.x-queue-type", "classic", is_weak=True
        ),
        Declaration(_QUORUM_QUEUE, "topic.x-queue-type", "quorum"),
        Declaration(r"""queue-type["']\]?\s*+(?:=>|[:,=])\s*+(?![\w.]*QueueType[A-Z])\w""", "topic.x-queue-type", ""),
    ),
    deciding_words=_DECIDING_WORDS,
)
