"""The system files of Valkey and NATS without their servers: promises, configuration, and the reading of streams."""

import asyncio
import base64
import contextlib
import json
import shutil
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from nats.js.errors import NotFoundError

from lab.systems.nats import read_back as nats_read_back
from lab.systems.nats import servers as nats_servers
from lab.systems.nats import status as nats_status
from lab.systems.nats import store
from lab.systems.nats import system as nats
from lab.systems.nats.options import checked_values, stream_config
from lab.systems.system_files.api import NeverComplete, Node, NoSuchTopic, Settings
from lab.systems.valkey import read_back as valkey_read_back
from lab.systems.valkey import servers as valkey_servers
from lab.systems.valkey import system as valkey


def settings_of(module, given=None, *, version="", sentinels=0, nodes=3):
    settings = Settings({**module.System.settings, **(given or {})})
    settings.given = frozenset(given or ())
    settings.version = version
    settings.roles = {"broker": nodes, "sentinel": sentinels}
    return settings


def node_of(folder, settings, role="broker"):
    """Return the second node of a role."""
    roles = {
        "broker": {f"broker-a-{n}": f"192.0.2.{n + 1}" for n in range(3)},
        "sentinel": {f"sentinel-{n + 1}": f"192.0.2.{n + 11}" for n in range(settings.roles["sentinel"])},
    }
    name, address = list(roles[role].items())[1]
    return Node(name, address, folder, folder / "store", roles[role], settings, "9.1.0", role, roles)


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """Stand-ins for the servers. That of Valkey has the name of one further setting."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "valkey-server").write_bytes(b"\0maxmemory\0lazyfree-lazy-expire\0")
    shutil.copy(shutil.which("true"), tmp_path / "nats-server")
    for module in (valkey_servers, nats_servers):
        monkeypatch.setattr(module, "server_folder", lambda system, version: tmp_path)


@pytest.mark.parametrize(
    ("given", "sentinels", "copies", "synced", "needs", "stall_s"),
    [
        ({}, 0, 1, False, {"replica": 2}, 25),
        ({"appendfsync": "always"}, 5, 1, True, {"replica": 2, "sentinel": 3}, 25),
        ({"appendfsync": "always", "appendonly": "false"}, 0, 1, False, {"replica": 2}, 25),
        ({"appendfsync": "always", "no-appendfsync-on-rewrite": "yes"}, 0, 1, False, {"replica": 2}, 25),
        ({"min-replicas-to-write": "2"}, 0, 1, False, {"replica": 3}, 30),
        ({"min-slaves-to-write": "2"}, 0, 1, False, {"replica": 3}, 30),
        ({"replica-priority": "100,0,50"}, 0, 1, False, {"replica": 2}, 25),
        ({"replica-priority": "100,0"}, 0, 1, False, {"replica": 3}, 25),
        ({"client.wait": "2", "quorum": "3"}, 3, 3, False, {"replica": 3, "sentinel": 3}, 30),
        ({"sentinel.down-after-milliseconds": "30000"}, 0, 1, False, {"replica": 2}, 53),
    ],
)
def test_the_promise_of_valkey_follows_its_settings(given, sentinels, copies, synced, needs, stall_s):
    promise = valkey.System().promise(settings_of(valkey, given, sentinels=sentinels), 3)
    assert (promise.copies, promise.synced, promise.needs, promise.stall_s) == (copies, synced, needs, stall_s)
    assert promise.election_s == (53 if "sentinel.down-after-milliseconds" in given else 25)


def test_a_replaced_master_of_valkey_leads_in_its_old_epoch_until_it_is_a_replica(tmp_path, monkeypatch):
    system = valkey.System()
    node = node_of(tmp_path, settings_of(valkey))

    def status(role, named, epoch):
        info = {"role": role, "master_host": named, "master_link_status": "up"}
        server = SimpleNamespace(info=lambda section: info, exists=lambda topic: False, type=lambda topic: b"none")
        monkeypatch.setattr(valkey, "server_of", lambda *_: contextlib.nullcontext(server))
        monkeypatch.setattr(valkey, "master_at", lambda _: {"ip": named, "config-epoch": epoch})
        return (answer := system.status(node, "orders")).leader, answer.term

    assert status("master", node.address, 3) == (node.address, 3)
    assert status("master", "192.0.2.1", 4) == (node.address, 3)
    assert status("slave", "192.0.2.1", 4) == ("192.0.2.1", 4)
    assert status("master", "192.0.2.1", 4) == (None, 4), "it is promoted, and its Sentinel does not know yet"


@pytest.mark.parametrize(
    ("version", "given", "nodes", "copies", "synced"),
    [
        ("2.10.22", {}, 3, 2, False),
        ("2.10.22", {}, 1, 1, True),
        ("2.10.23", {}, 3, 2, True),
        ("", {}, 5, 3, True),
        ("", {"topic.num_replicas": "1"}, 3, 1, True),
        ("", {"topic.storage": "memory"}, 3, 2, False),
        ("", {"topic.persist_mode": "async"}, 1, 1, False),
        ("", {"jetstream.sync_interval": "1s"}, 3, 2, False),
    ],
)
def test_the_promise_of_nats_follows_its_version_and_its_stream(version, given, nodes, copies, synced):
    settings = settings_of(nats, {"sync_interval": "always", **given}, version=version, nodes=nodes)
    promise = nats.System().promise(settings, nodes)
    assert (promise.copies, promise.synced) == (copies, synced)
    assert bool(promise.to_sync) == (version != "2.10.22" or nodes == 1), "no advice that the version ignores"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "key", "value", "words"),
    [
        (valkey, "maxmemroy", "1", "no setting 'maxmemroy'"),
        (valkey, "dir", "elsewhere", "cannot run Valkey"),
        (valkey, "maxmemory", "1\ndir elsewhere", "cannot run Valkey"),
        (valkey, "wait", "3", "2 replicas to wait for"),
        (valkey, "wait", "all", "a whole number"),
        (valkey, "min-replicas-to-write", "3", "3 nodes have 2 replicas"),
        (valkey, "quorum", "4", "only 3 Sentinels"),
        (valkey, "replica-priority", "1,2,3,4", "more values than servers"),
        (valkey, "replica-priority", "1,,3", "a whole number"),
        (valkey, "topic.maxlen", "5", "a stream has no settings"),
        (valkey, "client.socket_timout", "5", "no such argument"),
        (nats, "jetstream.store_dir", "elsewhere", "cannot run NATS"),
        (nats, "topic.num_replicas", "4", "1 to 3 replicas"),
        (nats, "client.pign_interval", "5", "no such argument"),
    ],
)
def test_settings_that_cannot_work_are_refused_before_the_start(programs, tmp_path, module, key, value, words):
    def check(settings):
        module.System().promise(settings, 3)
        module.System().program(node_of(tmp_path, settings))

    with pytest.raises(ValueError, match=words):
        check(settings_of(module, {key: value}))


@pytest.mark.parametrize("sentinels", [0, 5])
def test_each_setting_of_valkey_reaches_its_own_program(programs, tmp_path, sentinels):
    given = {"maxmemory": "1gb", "lazyfree-lazy-expire": "false", "parallel-syncs": "2", "wait": "1"}
    settings = settings_of(valkey, given | {"sentinel.resolve-hostnames": "true"}, sentinels=sentinels)
    server = valkey.System().program(node_of(tmp_path, settings))
    assert len(server.beside) == (0 if sentinels else 1)
    if sentinels:
        sentinel = valkey.System().program(node_of(tmp_path, settings, "sentinel"))
        assert (sentinel.port, Path(sentinel.argv[1]).parent) == (26379, tmp_path / "store")
    lines = (tmp_path / "valkey.conf").read_text().splitlines()
    assert {"maxmemory 1gb", "lazyfree-lazy-expire no", 'save ""', "replicaof 192.0.2.1 6379"} <= set(lines)
    assert not [line for line in lines if line.startswith(("wait", "parallel", "sentinel", "resolve"))]
    assert {
        f"sentinel monitor lab 192.0.2.1 6379 {3 if sentinels else 2}",
        "sentinel parallel-syncs lab 2",
        "sentinel resolve-hostnames yes",
    } <= set((tmp_path / "sentinel.conf").read_text().splitlines())


def test_the_settings_of_nats_go_into_their_blocks(programs, tmp_path):
    given = {"max_payload": "2MB", "write_deadline": "5m", "cluster.pool_size": "2", "topic.max_age": "1h"}
    settings = settings_of(nats, given | {"sync_interval": "always"})
    nats.System().program(node_of(tmp_path, settings))
    top, jetstream, cluster = (tmp_path / "nats.conf").read_text().split("{")
    assert {"max_payload: 2MB", 'write_deadline: "5m"'} <= set(top.splitlines())
    assert ('sync_interval: "always"' in jetstream, "pool_size: 2" in cluster) == (True, True)
    assert stream_config(checked_values(settings))["max_age"] == 3600 * 10**9


@pytest.mark.parametrize(
    ("module", "given", "reported", "is_same"),
    [
        (valkey, "1gb", "1073741824", True),
        (valkey, "1g", "1073741824", False),
        (valkey, "true", "yes", True),
        (valkey, "replica 1mb 0 60", "normal 0 0 0 slave 1048576 0 60 pubsub 1 1 60", True),
        (valkey, "60", "3600 1 60 10000", False),
        (nats, "2MB", 2097152, True),
        (nats, "2MB", 1048576, False),
        (nats, "5", 5 * 10**9, True),
        (nats, "always", 120 * 10**9, False),
        (nats, "s2", None, False),
    ],
)
def test_a_value_in_other_units_is_the_same_setting(module, given, reported, is_same):
    assert {valkey: valkey_read_back, nats: nats_read_back}[module].means(given, reported) is is_same


def valkey_client(entries, added=None, keyspace=(), kind=b"none", version="7.2.4", calls=()):
    def xrange(topic, **bounds):
        starts = {b"-": 0} | {
            mark + name: at + len(mark) for at, (name, _) in enumerate(entries) for mark in (b"", b"(")
        }
        return entries[starts[bounds["min"]] :][: bounds["count"]]

    sections = {"server": {"redis_version": version}, "commandstats": {f"cmdstat_{one}": {"calls": 1} for one in calls}}
    client = object.__new__(valkey.Client)
    client.server = SimpleNamespace(
        xrange=xrange,
        exists=lambda topic: bool(entries),
        type=lambda topic: b"stream" if entries else kind,
        scan_iter=lambda **options: [b"order"],
        xinfo_stream=lambda topic: {"length": len(entries), "entries-added": added or len(entries)},
        info=lambda section: sections.get(section, dict.fromkeys(keyspace)),
    )
    return client


def test_valkey_reads_entries_with_any_ids_and_fields(monkeypatch):
    monkeypatch.setattr("lab.systems.valkey.clients.PAGE", 2)
    entries = [(b"17-0", {b"order": b"a"}), (b"18-0", {b"n": b"b", b"body": b"c"}), (b"18-1", {b"n": b"d", b"m": b"e"})]
    assert [(one.body, one.keys) for one in valkey_client(entries).stored("orders")] == [
        (b"a", ["17-0", "a"]),
        (b"c", ["18-0", "b", "c"]),
        (b"n=d\nm=e", ["18-1", "d", "e"]),
    ]
    _, *later = valkey_client(entries).stored("orders")
    assert list(valkey_client(entries).stored("orders", {0: later[0]})) == later


def test_valkey_takes_neither_a_trimmed_stream_nor_a_misnamed_one_for_complete():
    with pytest.raises(NeverComplete, match="trimmed or deleted 4 entries"):
        list(valkey_client([(b"17-0", {b"order": b"a"})], added=5).stored("orders"))
    with pytest.raises(NeverComplete, match=r"other keys in db1; db0 has order"):
        list(valkey_client([], keyspace=["db1"]).stored("orders"))
    with pytest.raises(NeverComplete, match="orders is a hash"):
        list(valkey_client([], keyspace=["db0"], kind=b"hash").stored("orders"))
    assert list(valkey_client([]).stored("orders")) == []


def test_redis_6_has_no_count_of_removed_entries_so_any_removal_counts():
    entries = [(b"17-0", {b"order": b"a"})]
    with pytest.raises(NeverComplete, match="XTRIM"):
        list(valkey_client(entries, version="6.2.6", calls=["xtrim"]).stored("orders"))
    assert len(list(valkey_client(entries, version="6.2.6", calls=["xadd"]).stored("orders"))) == 1
    assert len(list(valkey_client(entries, calls=["xtrim"]).stored("orders"))) == 1


def nats_client(numbers, *ends):
    """Return a client of a stream that has these messages, and whose end is each of ``ends`` in turn."""
    remaining = list(ends)

    async def stream_info(topic):
        end = remaining.pop(0) if remaining[1:] else remaining[0]
        return SimpleNamespace(state=SimpleNamespace(first_seq=1, last_seq=end - 1))

    async def get_msg(topic, seq):
        if seq not in numbers:
            raise NotFoundError(err_code=10037)
        return SimpleNamespace(seq=seq, data=b"%d" % seq, subject="orders.new", headers={"Nats-Msg-Id": f"id-{seq}"})

    stream = SimpleNamespace(stream_info=stream_info, get_msg=get_msg)
    connection = SimpleNamespace(jetstream=lambda timeout: stream, new_inbox=str, subscribe=AsyncMock())

    async def publish(subject, request, reply):
        seq = json.loads(request)["seq"]
        raw = {"data": b"%d" % seq, "hdrs": b"NATS/1.0\r\nNats-Msg-Id: id-%d\r\n\r\n" % seq}
        message = {"seq": seq, "subject": "orders.new"} | {key: base64.b64encode(raw[key]).decode() for key in raw}
        answer = {"message": message} if seq in numbers else {"error": {"err_code": 10037}}
        await connection.subscribe.call_args.kwargs["cb"](SimpleNamespace(data=json.dumps(answer).encode()))

    connection.publish = publish
    return nats.Client(connection)


def test_nats_reads_a_batch_at_once_and_single_messages_only_around_a_gap():
    client = nats_client(range(1, 40), 40)
    del client.jetstream.get_msg
    assert asyncio.run(client.read("orders", 1, 256)) == [(number, b"%d" % number) for number in range(1, 40)]
    assert asyncio.run(nats_client([1, 39], 40).read("orders", 1, 256)) == [(1, b"1"), (39, b"39")]


def test_nats_asks_for_the_end_once_for_a_read_that_follows_its_ends():
    client = nats_client(range(1, 9), 3, 6, 9)
    assert asyncio.run(client.ends("orders")) == (1, 3)
    assert [[at for at, _ in asyncio.run(client.read("orders", first, 256))] for first in (1, 3)] == [[1, 2], [3, 4, 5]]


def test_nats_reads_a_stream_with_its_headers_unless_messages_were_removed():
    stored = asyncio.run(nats_client(range(1, 300), 300).stored("orders"))
    assert (len(stored), stored[-1].body, stored[-1].keys) == (299, b"299", ["orders.new", "id-299"])
    assert asyncio.run(nats_client(range(1, 300), 300).stored("orders", {0: stored[289]})) == stored[289:]
    with pytest.raises(NeverComplete, match="has removed messages") as raised:
        asyncio.run(nats_client([2, 299], 300).stored("orders"))
    assert [message.position for message in raised.value.found] == [2, 299]


def test_nats_skips_a_gap_only_below_an_end_that_is_confirmed():
    assert asyncio.run(nats_client([1, 3], 4).read("orders", 1, 10)) == [(1, b"1"), (3, b"3")]
    with pytest.raises(LookupError, match="moved back"):
        asyncio.run(nats_client([1], 4, 2).read("orders", 1, 10))


def stored(number, body=b"", headers=b""):
    """Return one record of a stream's file."""
    rest = b"lab" + (len(headers).to_bytes(4, "little") + headers if headers else b"") + body + b"checksum"
    return store.RECORD_HEAD.pack(22 + len(rest) | (store.HAS_HEADERS if headers else 0), number, 7, 3) + rest


def test_a_replica_of_nats_is_what_its_files_hold_with_their_gaps(tmp_path, monkeypatch):
    node = node_of(tmp_path, settings_of(nats))
    (folder := node.store / "jetstream/$G/streams/lab/msgs").mkdir(parents=True)
    (node.store / "jetstream/$SYS").mkdir()
    (folder / "9.blk").write_bytes(stored(1, b"expired") + stored(2, b"b", b"NATS/1.0") + stored(3, b"torn")[:-1])
    later = [stored(5, b"deleted"), stored(6, b"f"), stored(5 | store.TOMBSTONE), stored(7 | store.ERASED, b"?")]
    (folder / "10.blk").write_bytes(b"".join(later) + bytes(512) + stored(8, b"after a hole"))
    stream = {"name": "lab", "state": {"first_seq": 2, "last_seq": 8}}
    monkeypatch.setattr(
        nats_status, "monitoring", lambda node, path: {"account_details": [{"stream_detail": [stream]}]}
    )
    assert nats.System().replica(node, "lab") == [(2, b"b"), (6, b"f")]
    with pytest.raises(LookupError):
        nats.System().replica(node, "other")


@pytest.mark.parametrize(
    ("given", "words"),
    [({}, ""), ({"topic.storage": "memory"}, "storage=memory"), ({"jetstream.key": "secret"}, "encrypted")],
)
def test_nats_says_why_a_replica_cannot_be_read(given, words):
    reason = nats.System().promise(settings_of(nats, given), 3).why_no_replica
    assert words in reason
    assert bool(reason) is bool(words)


def test_a_nats_node_has_given_up_from_a_failed_write_until_its_next_start(tmp_path, monkeypatch):
    replicas = [{"name": "broker-a-0"}, {"name": "broker-a-2"}]
    stream = {"name": "orders", "state": {"last_seq": 7}, "config": {"num_replicas": 3}}
    stream["cluster"] = {"leader": "broker-a-0", "replicas": replicas}
    report = {"account_details": [{"stream_detail": [stream]}], "meta_cluster": {"leader": "broker-a-0"}}
    monkeypatch.setattr(nats_status, "monitoring", lambda node, path: report)
    node = node_of(tmp_path, settings_of(nats))
    log = "Starting nats-server\nCritical write error: EIO\n"
    (tmp_path / "stderr").write_text(log)
    assert nats.System().status(node, "orders").gave_up
    (tmp_path / "stderr").write_text(f"{log}Starting nats-server\n")
    status = nats.System().status(node, "orders")
    assert (status.gave_up, status.leader, status.position, len(status.members)) == (False, "broker-a-0", 8, 3)
    stream["cluster"] = {"leader": node.name}
    assert nats.System().status(node, "orders").leader is None, "it has not joined its Raft group yet"
    with pytest.raises(NoSuchTopic):
        nats.System().status(node, "bills")


@pytest.mark.parametrize(
    ("version", "next_version", "is_supported"),
    [
        ("2.12.1", "2.10.22", False),
        ("2.15.3", "2.11.8", False),
        ("2.12.1", "2.11.9", True),
        ("2.12-alpine", "2.11-alpine", True),
        ("2.12", "latest", True),
        ("2.11.9", "2.10.22", True),
        ("2.10.22", "2.9.21", False),
        ("2.10.22", "2.12.1", True),
    ],
)
def test_nats_supports_a_rollback_only_to_a_release_that_knows_the_newer_data(version, next_version, is_supported):
    assert bool(nats.System().why_unsupported(version, next_version)) is not is_supported
