"""A start has everything of a table, says what is missing, or refuses and keeps the files."""

import asyncio
import io
import json
import random
import shutil
from zlib import crc32

import pytest

from lab.hosts.storage.crash_states import damaged_tail
from nemesis.world import Tail
from nodes.broker.broker import StartRefused
from nodes.broker.leadership.replicated_tables import ReplicatedTables
from nodes.broker.metadata import table_file
from nodes.broker.metadata.subscription_groups import GroupConfig
from nodes.broker.metadata.tables import BrokerTables, TableFile, TablesDamaged
from nodes.broker.metadata.topics import TopicConfig
from nodes.log import EventLog
from nodes.namesrv.kv import KvConfig
from nodes.remoting.codes import RequestCode
from nodes.replication.master_slave.epoch_history import EpochHistory
from nodes.replication.master_slave.frame_types import TableKind
from nodes.replication.master_slave.progress import Marks
from nodes.store.errors import StoreCorrupt
from nodes.topic_names import HALF_TOPIC, INTERNAL_TOPICS
from tests.examples import THOROUGH
from tests.unit.nodes.broker_support import SLAVE, pair, running, settings, until
from tests.unit.nodes.forgetful_disk import ForgetfulDisk, Keep
from tests.unit.nodes.store_samples import HOST, message, new_store, open_store

FOLDER = "/store/config"
TABLE, JOURNAL, MARK = (f"{FOLDER}/topics.json{suffix}" for suffix in ("", ".journal", ".mark"))
OLD = [f"old-{number}" for number in range(8)]
NEW = ["a", "b", "c"]
SEED = 38


@pytest.fixture
def files(monkeypatch):
    """The files of a killed broker by path: the topics OLD are in the table, and NEW in the journal."""
    monkeypatch.setattr(table_file, "LARGE_BYTES", 300)
    tables, _, disk = start({})
    tables.topics.ensure(map(TopicConfig, OLD), 1_700_000_000_000)
    tables.groups.put(GroupConfig("g"), 1)
    tables.save_changed_now()
    for name in NEW:
        tables.topics.put(TopicConfig(name, 3, 3), 1_700_000_000_001)
        tables.save_changed_now()
    tables.offsets.commit("g", "a", 0, 1234)
    tables.delays.delivered(3, 77)
    asyncio.run(tables.save_offsets())
    assert disk.read_bytes(JOURNAL).count(b"\n") == len(NEW)
    return contents(disk)


def contents(disk):
    return {f"{FOLDER}/{name}": disk.read_bytes(f"{FOLDER}/{name}") for name in disk.listdir(FOLDER)}


def start(files):
    """Load tables from these files. Returns them, their log and the disk; a refusal must have changed no file."""
    disk = ForgetfulDisk()
    text = io.StringIO()
    disk.makedirs(FOLDER)
    files = {path: content for path, content in files.items() if content is not None}
    for path, content in files.items():
        disk.replace_atomically(path, content)
    tables = BrokerTables(disk, "/store", EventLog("broker", text=text), lambda topic, queue_id: 0)
    try:
        tables.load(frozenset())
    except TablesDamaged:
        assert contents(disk) == files
        raise
    return tables, text.getvalue(), disk


def everything(tables):
    return [tables.snapshot(kind) for kind in TableKind]


def flipped(content, at, bit=0):
    return content[:at] + bytes([content[at] ^ 1 << bit]) + content[at + 1 :]


def flips(content):
    """Yield the content with a flipped bit: every bit in a thorough run, else one of every byte."""
    rng = random.Random(SEED)
    for at in range(len(content)):
        for bit in range(8) if THOROUGH else [rng.randrange(8)]:
            yield f"seed {SEED}, byte {at}, bit {bit}", flipped(content, at, bit)


def as_released(files):
    """The same files as commit ea806048 wrote them: without checksums and mark."""
    plain = {path: content.rstrip() + b"\n" for path, content in files.items() if path != MARK}
    assert plain[JOURNAL] == files[JOURNAL]
    return plain


def line(text):
    return b"%08x %b\n" % (crc32(text), text)


@pytest.mark.slow
@pytest.mark.parametrize("name", [*TableFile, "topics.json.journal", "topics.json.mark"])
def test_after_a_flipped_bit_a_broker_has_everything_or_refuses(files, name):
    path = f"{FOLDER}/{name}"
    whole = everything(start(files)[0])
    refusals = []
    for case, content in flips(files[path]):
        try:
            assert everything(start(files | {path: content})[0]) == whole, case
        except TablesDamaged as error:
            refusals.append(str(error))
    assert all(text.startswith(f"{path}: ") and "replace the files" in text for text in refusals)
    assert bool(refusals) == (path != MARK)


@pytest.mark.slow
def test_the_same_holds_for_the_journal_of_a_release(files):
    files = as_released(files)
    whole = OLD + NEW
    for case, content in flips(files[JOURNAL]):
        try:
            names = start(files | {JOURNAL: content})[0].topics.names()
        except TablesDamaged:
            continue
        assert names == whole, case


@pytest.mark.slow
def test_after_a_cut_of_the_journal_a_broker_has_every_whole_line_and_says_so(files):
    journal = files[JOURNAL]
    for length in range(len(journal)):
        tables, log, disk = start(files | {JOURNAL: journal[:length]})
        assert tables.topics.names() == OLD + NEW[: journal[: length + 1].count(b"\n")], length
        assert f"ERROR table-journal-cut path={JOURNAL}" in log, length
        assert disk.read_bytes(f"{JOURNAL}.kept-1") == journal[:length]
    assert "table-journal-cut" in start(files | {JOURNAL: None})[1]


@pytest.mark.slow
def test_after_a_cut_of_the_table_a_broker_has_everything_or_refuses(files):
    table = files[TABLE]
    for length in range(len(table)):
        try:
            names = start(files | {TABLE: table[:length]})[0].topics.names()
        except TablesDamaged:
            continue
        assert (names, length >= len(table.rstrip())) == (OLD + NEW, True), length


DAMAGE = {
    "CR LF": lambda lines: [text.replace(b"\n", b"\r\n") for text in lines],
    "first line missing": lambda lines: lines[1:],
    "middle line missing": lambda lines: lines[::2],
    "lines swapped": lambda lines: [lines[0], lines[2], lines[1]],
    "bit in the last line": lambda lines: [*lines[:2], flipped(lines[2], 40)],
    "no JSON": lambda lines: [*lines, line(b"\xff{")],
    "deep JSON": lambda lines: [*lines[:2], line(lines[2][9:-2] + b',"x":' + b"[" * 10**6 + b"]" * 10**6 + b"}")],
    "negative queues": lambda lines: [*lines[:2], line(lines[2][9:-1].replace(b'Nums":3', b'Nums":-3'))],
}


@pytest.mark.slow
@pytest.mark.parametrize("release", [False, True])
@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_journal_refuses_the_start(files, damage, release):
    files = as_released(files) if release else files
    with pytest.raises(TablesDamaged, match=r"topics\.json.*replace the files"):
        start(files | {JOURNAL: b"".join(DAMAGE[damage](files[JOURNAL].splitlines(keepends=True)))})


@pytest.mark.parametrize("zeros", [2, 100, 512])
def test_zeros_in_place_of_acknowledged_lines_refuse_the_start(files, zeros):
    with pytest.raises(TablesDamaged, match="the checksum of line"):
        start(files | {JOURNAL: files[JOURNAL][:-zeros] + bytes(zeros)})


def test_a_journal_without_its_table_refuses_the_start(files):
    with pytest.raises(TablesDamaged, match="do not belong together"):
        start(files | {TABLE: None})


@pytest.mark.parametrize(
    ("tail", "release"),
    [(tail, False) for tail in Tail if tail is not Tail.GONE] + [(Tail.TORN, True), (Tail.ZEROED, True)],
)
def test_a_line_that_a_power_cut_interrupted_is_passed_over_and_logged(files, tail, release):
    files = as_released(files) if release else files
    unsynced = files[JOURNAL].splitlines(keepends=True)[-1]
    journal = files[JOURNAL] + damaged_tail(unsynced, b"", tail)
    tables, log, disk = start(files | {JOURNAL: journal})
    assert tables.topics.names() == OLD + NEW
    assert "WARNING table-journal-torn" in log
    assert disk.read_bytes(f"{JOURNAL}.kept-1") == journal


def test_a_damaged_time_stamp_in_the_table_of_a_release_does_not_drop_the_journal(files):
    files = as_released(files)
    tables, log, _ = start(files | {TABLE: files[TABLE].replace(b"1700000000000", b"1700000000400")})
    assert (tables.topics.names(), "table-journal-merged" in log) == (OLD + NEW, True)
    with pytest.raises(TablesDamaged, match="the key topicConfigTable is missing"):
        start(files | {TABLE: files[TABLE].replace(b"topicConfigTable", b"topicConfigTabld")})


def test_an_edited_table_opens_once_its_checksum_is_deleted(files):
    edited = files[TABLE].replace(b'"perm": 6', b'"perm": 4', 1)
    with pytest.raises(TablesDamaged, match="if you have edited the file, delete its last line"):
        start(files | {TABLE: edited})
    tables, log, _ = start(files | {TABLE: b"".join(edited.splitlines(keepends=True)[:-1])})
    assert (tables.topics.get(OLD[0]).perm, tables.topics.names(), log) == (4, OLD + NEW, "")


def test_a_journal_that_a_release_has_ignored_is_merged(files):
    document = json.loads(files[TABLE])
    document["dataVersion"]["counter"] += 5
    for name, queues in (("a", 1), ("b", 16), ("made by the release", 2), (HALF_TOPIC, 1)):
        document["topicConfigTable"][name] = {"topicName": name, "readQueueNums": queues, "writeQueueNums": queues}
    tables, log, disk = start(files | {TABLE: json.dumps(document).encode()})
    queues = {name: topic.queues for name, topic in tables.topics.all().items() if name not in OLD}
    assert queues == {"a": 3, "b": 16, "c": 3, "made by the release": 2}
    assert "WARNING table-journal-merged" in log
    assert json.loads(disk.read_bytes(f"{TABLE}.kept-1")) == document
    assert start(contents(disk))[0].topics.all() == tables.topics.all()


def test_internal_topics_of_an_older_master_do_not_enter_the_table():
    tables, _, _ = start({})
    entries = {name: {"topicName": name} for name in ("T", *INTERNAL_TOPICS)}
    tables.install(TableKind.TOPICS, json.dumps({"topicConfigTable": entries}).encode(), {})
    tables.change(TableKind.TOPICS, json.dumps({"before": {}, "after": {}, "entries": entries}).encode())
    tables.topics.put(TopicConfig(HALF_TOPIC), 1)
    assert tables.topics.names() == ["T"]


@pytest.mark.parametrize("name", TableFile)
def test_a_member_of_a_group_does_not_start_without_a_table_that_it_has_saved(name):
    disk = ForgetfulDisk()
    store = open_store(disk, committed_only=True)

    def loaded():
        tables = ReplicatedTables(disk, "/store", EventLog("broker"), lambda topic, queue_id: 0, store)
        tables.load(frozenset())
        return tables

    tables = loaded()
    tables.applied = store.append([message("x")], HOST).end
    store.write_pending()
    tables.save_now()
    path = f"{FOLDER}/{name}"
    disk.replace_atomically(path, disk.read_bytes(path).replace(b"{\n ", b"{\n\t", 1))
    with pytest.raises(TablesDamaged, match=f"{name}: the checksum does not match"):
        loaded()
    disk.remove(path)
    with pytest.raises(TablesDamaged, match=f"{name} is missing"):
        loaded()


def test_a_name_server_has_all_its_settings_or_refuses():
    disk = ForgetfulDisk()
    path = "/kv/kvConfig.json"
    asyncio.run(KvConfig(disk, path).put("space", "key", "value"))
    for case, content in flips(disk.read_bytes(path)):
        disk.replace_atomically(path, content)
        values = KvConfig(disk, path)
        try:
            values.load()
        except StoreCorrupt:
            continue
        assert values.namespace("space") == {"key": "value"}, case
    for content in (b'{"configTable":[]}', b'{"configTable":{"space":1}}', b'{"configTabld":{}}'):
        disk.replace_atomically(path, content)
        with pytest.raises(StoreCorrupt, match=r"kvConfig\.json.*move it away"):
            KvConfig(disk, path).load()


@pytest.mark.parametrize("name", ["queues.json", "checkpoint"])
def test_a_store_names_the_file_that_it_rebuilds(name):
    disk = ForgetfulDisk()
    store = open_store(disk)
    store.append([message("x")], HOST)
    store.close()
    after = disk.survivor(Keep.EVERYTHING)
    after.replace_atomically(f"/store/{name}", b"damaged")
    assert new_store(after).open().unreadable == (f"/store/{name}",)
    assert new_store(disk).open().unreadable == ()


def test_a_slave_does_not_start_with_damaged_progress(tmp_path):
    async def story():
        (tmp_path / "a/config").mkdir(parents=True)
        (tmp_path / "a/config/progress.json").write_bytes(Marks({"T@g": {0: 12}}).encode().replace(b"12", b"92"))
        with pytest.raises(StartRefused, match=r"progress\.json: the checksum does not match.*move the file away"):
            async with running(settings(tmp_path, broker_role=SLAVE)):
                pass

    asyncio.run(story())


def test_a_slave_keeps_its_table_if_a_restarted_master_has_lost_topics(tmp_path):
    async def story():
        async with pair(tmp_path) as (master, slave):
            await master.send(b"x")
            shutil.copy(tmp_path / "a/config/topics.json", tmp_path / "backup")
            await master.ask(
                RequestCode.UPDATE_AND_CREATE_TOPIC, {"topic": "U", "readQueueNums": 2, "writeQueueNums": 2}
            )
            await until(lambda: slave.broker.core.tables.topics.get("U") is not None)
        async with pair(tmp_path) as (master, slave):
            await master.ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "T"})
            await until(lambda: slave.broker.core.tables.topics.get("T") is None)
        assert not list(tmp_path.glob("*/config/*.kept-*")), "neither a restart nor a deletion is a loss"
        shutil.copy(tmp_path / "backup", tmp_path / "a/config/topics.json")
        async with pair(tmp_path) as (master, slave):
            await until(lambda: slave.broker.core.tables.topics.get("U") is None)
        assert "U" in json.loads((tmp_path / "b/config/topics.json.kept-1").read_bytes())["topicConfigTable"]

    asyncio.run(story())


@pytest.mark.slow
def test_a_deleted_topic_stays_deleted_on_the_master_and_on_a_promoted_slave(tmp_path):
    async def has_topics(name):
        async with running(settings(tmp_path, name)) as node:
            assert await node.bodies("stays") == [b"y"]
            return [topic for topic in ("T", "again") if node.broker.core.tables.topics.get(topic)]

    async def story():
        async with pair(tmp_path) as (master, _slave):
            for topic in ("T", "again"):
                await master.send(b"x", topic)
                await master.ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": topic})
            await master.ask(
                RequestCode.UPDATE_AND_CREATE_TOPIC, {"topic": "again", "readQueueNums": 1, "writeQueueNums": 1}
            )
            assert (await master.send(b"y", "stays")).code == 0
        for name in "aabb":
            assert await has_topics(name) == ["again"]
        (tmp_path / "a/queues.json").unlink()
        assert await has_topics("a") == ["again"]

    asyncio.run(story())


@pytest.mark.slow
def test_a_promoted_slave_without_its_table_restores_the_topics_of_its_log(tmp_path):
    async def story():
        async with pair(tmp_path) as (master, _):
            assert (await master.send(b"x")).code == 0
        (tmp_path / "b/config/topics.json").unlink()
        async with running(settings(tmp_path, "b")) as promoted:
            assert await promoted.bodies() == [b"x"]

    asyncio.run(story())


def test_what_a_start_has_read_outlives_a_power_cut(monkeypatch):
    """The process before it was killed after it had renamed the new files, and before it had synced their folder."""

    def started(disk):
        tables = BrokerTables(disk, "/store", EventLog("broker", text=io.StringIO()), lambda topic, queue_id: 0)
        tables.load(frozenset())
        return tables, EpochHistory.open(disk, f"{FOLDER}/epochs.json", log_begin=0, log_end=0, rng=random.Random(SEED))

    def change(tables, epochs):
        tables.topics.ensure([TopicConfig("orders")], 1)
        tables.save_changed_now()
        epochs.note(7)

    disk = ForgetfulDisk()
    killed = started(disk)
    with monkeypatch.context() as patch:
        patch.setattr(disk, "fsync_dir", lambda path: None)
        change(*killed)
    change(*started(disk))  # both find that nothing changes, and write nothing
    tables, epochs = started(disk.survivor(Keep.NOTHING))
    assert (tables.topics.get("orders") is not None, epochs.highest) == (True, 7)
