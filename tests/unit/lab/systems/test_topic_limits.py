"""Which limits the shipped system files declare, and that no topic which they may have trimmed counts as complete."""

from types import SimpleNamespace

import pytest

from lab.systems.kafka import system as kafka
from lab.systems.nats import system as nats
from lab.systems.rabbitmq import system as rabbitmq
from lab.systems.rabbitmq.application_queues import reached_limit
from lab.systems.system_files.api import Limit, NeverComplete, Settings
from lab.systems.valkey import system as valkey


def promise(module, given):
    settings = Settings({**module.System.settings, **given})
    settings.given = frozenset(given)
    settings.topic = "lab"
    settings.roles = {"broker": 3, "controller": 0, "sentinel": 0}
    return module.System().promise(settings, 3)


@pytest.mark.parametrize(
    ("module", "setting", "others", "amount"),
    [
        (nats, "topic.max_msgs=100", {"topic.max_bytes": "-1"}, {"messages": 100}),
        (nats, "topic.max_bytes=1KB", {}, {"size": 1024, "overhead": 33}),
        (nats, "topic.max_age=2m", {"topic.max_msgs": "9", "topic.discard": "new"}, {"age_s": 120}),
        (kafka, "topic.retention.ms=5000", {"log.retention.hours": "1"}, {"age_s": 5}),
        (kafka, "log.retention.bytes=900", {"topic.retention.ms": "-1", "log.retention.hours": "1"},
         {"size": 900, "overhead": 74}),
        (rabbitmq, "topic.x-max-length=100", {}, {"messages": 100}),
        (rabbitmq, "topic.x-message-ttl=500", {"topic.x-max-length": "9", "topic.x-overflow": "reject-publish"},
         {"age_s": 0.5}),
        (valkey, "maxlen=30", {}, {"messages": 30}),
    ],
)  # fmt: skip
def test_only_settings_that_remove_old_messages_are_limits(module, setting, others, amount):
    assert promise(module, dict([setting.split("=")]) | others).limits == [Limit(setting, **amount)]
    assert not promise(module, {}).limits


def test_only_a_policy_for_all_keys_evicts_a_stream():
    assert promise(valkey, {"maxmemory-policy": "allkeys-lru"}).to_stop_eviction == {"maxmemory-policy": "noeviction"}
    assert not promise(valkey, {"maxmemory-policy": "volatile-lru"}).to_stop_eviction


def test_a_server_that_has_evicted_keys_has_no_complete_stream():
    info = {"memory": {"maxmemory_policy": "allkeys-lru"}, "stats": {"evicted_keys": 1}, "commandstats": {}}
    client = object.__new__(valkey.Client)
    client.server = SimpleNamespace(xrange=lambda *_, **__: [], exists=lambda topic: False, info=info.get)
    client.server.type = lambda topic: b"none"
    with pytest.raises(NeverComplete, match="evicted"):
        list(client.stored("orders"))


@pytest.mark.parametrize(
    ("limits", "reached"),
    [
        ({"max-length": 3}, "max-length=3"),
        ({"max-length": 4}, ""),
        ({"max-length": 3, "overflow": "reject-publish"}, ""),
        ({"max-length-bytes": 39}, "max-length-bytes=39"),
        ({"max-length-bytes": 40}, ""),
        ({"message-ttl": 5000, "uptime": 6000}, "message-ttl=5000"),
        ({"message-ttl": 604_800_000}, ""),
        ({"expired": 1}, "the expiration of messages"),
    ],
)
def test_a_queue_is_complete_unless_a_limit_was_reached(limits, reached):
    counts = {"maxlen": 0, "expired": 0, "uptime": 0}
    assert reached_limit(counts | limits, [b"0123456789"] * 3) == reached
