"""Patterns by which `lab audit` spots NATS in Helm charts, templates, scripts and Terraform."""

from typing import Final

from lab.advice.config_parsing.detection_patterns import DecidingWords, Declaration, DetectionPatterns
from lab.advice.config_parsing.mentions import (
    GAP,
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

_TOOL: Final = r"(?<![\w.-])nats(?![\w.:/-])"
_SUBJECT: Final = r"""(?<![\w-])(?:stream|str|s|consumer|con|c|kv|object|obj)["',\s-]+"""
_CHANGES: Final = rf"{_SUBJECT}(?:add|create|edit|update|copy)\b"
_REMOVALS: Final = rf"{_SUBJECT}(?:rm|rmm|del|delete|purge)\b"
_STORE_OPTION: Final = r"""(?<![\w-])--?(?:sd|store_dir)["',=\s]+"""
_MENTIONS: Final = (
    resources(r"jetstream\.nats\.io", "account"),
    command(rf"{_TOOL}{GAP}{_CHANGES}", "creates or changes a stream or a consumer"),
    start_options(rf"nats-server\b{GAP}{_STORE_OPTION}", rf"{_STORE_OPTION}(?:(?:/var)?/tmp\b|/dev/shm|/run/|\$)"),
    file_edits("sync_interval|store_dir"),
    indirect_command(_TOOL, _CHANGES, _REMOVALS),
    removal(rf"{_TOOL}{GAP}{_REMOVALS}"),
    declaration(r'resource +"jetstream_(?:stream|consumer|kv_bucket|obj_bucket)"', "a stream or a consumer"),
    *client_settings(
        "nats|jetstream", r"ack[._-]?(?:policy|wait)|max[._-]?deliver|deliver[._-]?policy", ("ack", "deliver")
    ),
    weak_setting("storage", "memory", beside=r"\bsubjects\b"),
    weak_setting("(?:num_?)?replicas", "1", beside=r"\bsubjects\b"),
    weak_setting("ack_?policy", "none", beside=r"durable|subject"),
)

_IN_STREAM: Final = r"\bStreamConfig\{(?:[^{}]|\{[^{}]{0,600}\}){0,600}?\b"
_DECIDING_WORDS: Final = DecidingWords(
    own=r"ack_?(?:policy|wait|none|all|explicit)|deliver_?(?:policy|new|last|all)|max_?deliver|num_?replicas"
    r"|memory_?storage|(?:manual|auto|no)_?ack",
    common=r"jet_?stream(?:_context)?(?=\()|jetstream\.new|replicas|storage(?=\W{0,2}\s*[:=(])|retention|discard"
    r"|durable|max_?(?:age|msgs|bytes)|msg_?id",
    calls=r"publish|ack|double_ack|flush|(?:queue_|pull_)?subscribe",
)
SIGNS: Final = DetectionPatterns(
    title="NATS",
    words=("nats", "jetstream"),
    servers=r"nats(?:-(?:server|cluster|jetstream))?",
    topic_kinds=("Stream", "Consumer"),
    kinds=r"natscluster",
    keys=r"jetstream\s*[:=]?\s*\{|store_dir\b|nats-route://|max_file_store|\n  jetstream:\n",
    identity=r"\bcluster\s*[:=]?\s*\{[^{}]{0,500}?\bname\s*[:= ]\s*\"?([\w.-]+)",
    mentions=_MENTIONS,
    clients=r"(?<![a-z])j?nats(?![a-z])|jetstream",
    hints=("sync_interval", "store_dir", "subjects", "ack_policy"),
    archive=r"nats(?:-server-v|:)(2\.\d+(?:\.\d+)?)",
    copies=r"topic\.num_replicas",
    stopped_by=(Saved.WITH_MARK, Saved.AS_UTF_16),
    sound_servers={"nats.conf": "jetstream { sync_interval: always }"},
    takes_any_indentation=True,
    releases=("2.9.25", "2.10.27", "2.11.17", "2.12.1", "2.14.11", "2.15.4"),
    declarations=(
        Declaration(_IN_STREAM + r"Storage:\s*\w+\.MemoryStorage\b", "topic.storage", "memory", is_weak=True),
        *(
            Declaration(rf"{_IN_STREAM}Replicas:\s*{count}\b", "topic.num_replicas", count, count in "12")
            for count in "12345"
        ),
        Declaration(_IN_STREAM + r"Replicas:\s*+(?![0-5]\b).", "topic.num_replicas", ""),
        Declaration(_IN_STREAM + r"Storage:\s*+(?!\w+\.(?:Memory|File)Storage\b).", "topic.storage", ""),
    ),
    deciding_words=_DECIDING_WORDS,
)
