"""Patterns by which `lab audit` spots Valkey in Helm charts, templates, scripts and Terraform."""

from typing import Final

from lab.advice.config_parsing.detection_patterns import CHANGED_SETTINGS, DecidingWords, Declaration, DetectionPatterns
from lab.advice.config_parsing.mentions import (
    GAP,
    NOTHING,
    command,
    file_edits,
    indirect_command,
    removal,
    start_options,
)
from lab.advice.config_parsing.saved_files import Saved

_DECIDING: Final = (
    r"appendonly|appendfsync|no-appendfsync|save\b|maxmemory|min-(?:replicas|slaves)|(?:replica|slave)(?:of|-priority)"
)
_SETS: Final = r"""\bconfig["',\s-]+set\W+"""
_REMOVALS: Final = r"\b(?:flushall|flushdb|xtrim|xdel|xgroup\W+destroy)\b"
_MENTIONS: Final = (
    command(rf"-cli\b{GAP}{_SETS}(?:{_DECIDING}|\$)", "changes settings"),
    command(rf"-cli\b{GAP}\bsentinel\W+set\b{GAP}(?:quorum|down-after|failover-timeout)", "changes a Sentinel"),
    command(rf"-cli\b{GAP}\bxgroup\W+create\b", "creates a consumer group", deciding=NOTHING),
    start_options(rf"(?:redis|valkey)-server\b{GAP}--(?:{_DECIDING})"),
    file_edits(r"appendonly(?![.\w])|appendfsync|maxmemory-policy|min-(?:replicas|slaves)-"),
    indirect_command(r"(?:redis|valkey)-cli\b", rf"{_SETS}(?:{_DECIDING})", _REMOVALS),
    removal(rf"-cli\b{GAP}(?:{_REMOVALS}|\s(?:del|unlink)\b)"),
)

_DECIDING_WORDS: Final = DecidingWords(
    own=r"x_?(?:add|ack|read_?group|trim|auto_?claim)|b_?[lr]_?pop|b?_?l_?move|b?_?r_?pop_?l_?push|wait_?aof|no_?ack"
    r"|acks_late|(?:super|reliable)_fetch|auto_?resend",
    common=r"max_?len|[lr]_?(?:push|pop)|stream_(?:add|acknowledge|read_group)|fire_and_forget|wait(?=[\"'])"
    r"|visibility_timeout|reject_on_worker_lost",
    calls=r"wait(?!_group|\(\))|publish",
)
_CONFIG_SET: Final = (
    r"""(?i)(?:\.config_?set\(|\bconfig["']?\s*[(,]\s*["':]set["']?\s*,)\s*+(?:ctx,\s*+)?+"""
    r"""(?:["':](?:append|save|min.(?:replicas|slaves)|maxmemory|repl)|[^"':])"""
)
"""CONFIG SET of a setting that may decide a loss, or of one that a variable names."""
SIGNS: Final = DetectionPatterns(
    declarations=(Declaration(_CONFIG_SET, CHANGED_SETTINGS, ""),),
    deciding_words=_DECIDING_WORDS,
    title="Valkey or Redis",
    may_be_cache=True,
    words=("redis", "valkey", "elasticache"),
    servers=r"(?:redis|valkey)(?:-(?:ha|cluster|server|sentinel|replication|stack|stack-server))?",
    kinds=r"(?:redis|valkey)(?:failover|replication|sentinel|cluster|enterprisecluster)?",
    unread_operators={"Opstree's operator": "redis.redis.opstreelabs.in"},
    keys=r"appendonly\b|appendfsync|replicaof |slaveof |sentinel monitor|maxmemory-policy|requirepass ",
    coordinators=r"^[ \t]*sentinel[ \t]",
    identity=r"^[ \t]*(?:sentinel\s+monitor\s+\S+|replicaof|slaveof)\s+(\S+\s+\d+)",
    options=r"--(?:appendonly|appendfsync|replicaof|slaveof|min-(?:replicas|slaves)|maxmemory)|-cli.* config set ",
    mentions=_MENTIONS,
    clients=r"^(?:rq|django-rq|arq|huey|resque|bull|bee-queue|@nestjs/bull)$|/asynq$|redis-?streams?",
    hints=("appendonly", "appendfsync"),
    archive=r"(redis[-:]\d\.\d+\.\d+)(?=\.tar\.gz|/|-alpine|\s)|valkey[-:](\d+\.\d+\.\d+)(?!\.tgz)",
    managed={
        "Amazon ElastiCache": r"aws_elasticache_(?:replication_group|cluster|serverless)|aws::elasticache::"
        r"|source\s*=.*elasticache",
        "Amazon MemoryDB": r"aws_memorydb_cluster|aws::memorydb::cluster",
        "Azure Cache for Redis": r"azurerm_(?:managed_redis|redis_cache|redis_enterprise)|microsoft\.cache/redis",
        "Google Memorystore": r"google_redis_(?:instance|cluster)|google_memorystore_instance",
        "Aiven for Valkey": r"aiven_(?:valkey|redis)\"",
    },
    managed_note="Where the provider forbids CONFIG, write its parameters into a redis.conf. Such services have "
    "replicas without Sentinels: add --mode no-sentinel --replicas N, and the lab promotes in the provider's place.",
    unbuilt={"Redis Cluster": r"cluster-enabled\s+yes"},
    copies=r"wait\w*|min-replicas-to-write",
    stopped_by=(Saved.WITH_MARK, Saved.AS_UTF_16),
    sound_servers={"valkey.conf": "appendonly yes\nappendfsync always"},
    releases=("9.0.3", "9.1.0", "redis-6.2.6", "redis-7.0.12", "redis-7.2.11", "redis-7.4.7", "redis-8.6.2"),
)
