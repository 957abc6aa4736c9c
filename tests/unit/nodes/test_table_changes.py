"""A change in a large table of topics or groups is saved and replicated by itself, and none is lost."""

import asyncio
import contextlib
import io

import pytest

from nodes.broker.metadata import settings_table, table_file
from nodes.broker.metadata.subscription_groups import GroupConfig
from nodes.broker.metadata.tables import BrokerTables, TablesDamaged
from nodes.broker.metadata.topics import TopicConfig, TopicTable
from nodes.log import EventLog
from nodes.remoting.codes import RequestCode
from nodes.replication.master_slave.frame_types import TableKind
from tests.unit.nodes.broker_support import SLAVE, pair, running, settings, until
from tests.unit.nodes.forgetful_disk import Crash, ForgetfulDisk, Keep, crash_points

JOURNAL = "/store/config/topics.json.journal"


def opened(disk, text=None):
    tables = BrokerTables(disk, "/store", EventLog("broker", text=text), lambda topic, queue_id: 0)
    tables.load(frozenset())
    return tables


def with_topics(disk, count):
    tables = opened(disk)
    tables.topics.ensure((TopicConfig(f"old-{number}") for number in range(count)), 1)
    tables.save_changed_now()
    return tables


def create(tables, name):
    tables.topics.put(TopicConfig(name), 2)
    tables.save_changed_now()


@pytest.mark.parametrize("keep", Keep)
def test_saved_changes_survive_a_power_loss_at_any_moment(keep, monkeypatch):
    monkeypatch.setattr(table_file, "LARGE_BYTES", 300)

    def change_until_the_crash(disk):
        """Return the last state that was saved, and the one that was being saved."""
        states = [{}, {}]
        with contextlib.suppress(Crash):
            tables = opened(disk)
            for number in range(12):
                if number % 4 == 3:
                    tables.topics.remove(f"t{number - 2}", number)
                else:
                    tables.topics.put(TopicConfig(f"t{number}"), number)
                states[1] = tables.topics.all()
                tables.save_changed_now()
                states[0] = states[1]
            tables.fold_journals()
        return states

    whole = ForgetfulDisk()
    change_until_the_crash(whole)
    assert not whole.exists(JOURNAL), "a broker that has stopped leaves RocketMQ's files alone"
    for crash_at in crash_points(whole.steps, keep):
        disk = ForgetfulDisk(crash_at=crash_at)
        states = change_until_the_crash(disk)
        survivor = disk.survivor(keep, crash_at)
        log = io.StringIO()
        assert opened(survivor, log).topics.all() in states, f"crash at {crash_at}"
        assert all("table-journal-torn" in line for line in log.getvalue().splitlines()), f"crash at {crash_at}"
        assert not survivor.exists(JOURNAL)


def test_the_bytes_written_for_a_topic_do_not_grow_with_the_table(monkeypatch):
    disk = ForgetfulDisk()
    written = []
    replace = disk.replace_atomically
    monkeypatch.setattr(disk, "replace_atomically", lambda path, data: (written.append(len(data)), replace(path, data)))
    tables = with_topics(disk, 100)
    for number in range(400):
        create(tables, f"new-{number}")
        assert not disk.exists(JOURNAL) or len(disk.read_bytes(JOURNAL)) <= max(written)
    assert sum(written) < 5 * len(tables.snapshot(TableKind.TOPICS))
    assert opened(disk).topics.document() == tables.topics.document()


@pytest.mark.parametrize("operation", ["write", "sync"])
def test_a_change_that_the_disk_refused_is_saved_with_the_next_one(operation):
    disk = ForgetfulDisk()
    tables = with_topics(disk, 100)
    create(tables, "a")
    disk.fail_once(operation, "journal")
    with pytest.raises(OSError, match="journal"):
        create(tables, "b")
    create(tables, "c")
    create(tables, "d")
    assert opened(disk.survivor(Keep.NOTHING)).topics.all() == tables.topics.all()


def test_a_broker_does_not_start_with_a_damaged_journal():
    disk = ForgetfulDisk()
    tables = with_topics(disk, 100)
    create(tables, "first")
    create(tables, "second")
    disk.replace_atomically(JOURNAL, disk.read_bytes(JOURNAL).replace(b"first", b"firsu", 1))
    with pytest.raises(TablesDamaged, match=r"topics\.json\.journal: the checksum of line 1"):
        opened(disk)


def test_a_table_forgets_old_changes_and_those_before_it_was_replaced(monkeypatch):
    monkeypatch.setattr(settings_table, "RECENT_MAX", 2)
    topics = TopicTable()
    topics.ensure(map(TopicConfig, "ab"), 1)
    topics.remove("a", 2)
    assert topics.changes_since(0) is None
    assert topics.changes_since(1).entries == {"b": TopicConfig("b"), "a": None}
    topics.load(topics.document())
    assert topics.changes_since(3) is None
    assert topics.changes_since(4).entries == {}


def test_slaves_get_only_the_changes_of_large_tables(tmp_path, monkeypatch):
    whole_tables = []
    install = BrokerTables.install

    def counted(self, kind, payload, progress):
        whole_tables.append((self, kind))
        install(self, kind, payload, progress)

    monkeypatch.setattr(BrokerTables, "install", counted)

    async def story():
        async with pair(tmp_path) as (master, slave):
            tables = master.broker.core.tables
            copy = slave.broker.core.tables

            def is_equal(other):
                return all(
                    other.snapshot(kind) == tables.snapshot(kind) for kind in (TableKind.TOPICS, TableKind.GROUPS)
                )

            tables.topics.ensure((TopicConfig(f"old-{number}") for number in range(100)), 1)
            tables.save_changed_now()
            assert (await master.send(b"acknowledged after the slave has asked for changes")).code == 0
            whole_tables.clear()
            await master.send(b"creates its topic", "U")
            await master.ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "old-7"})
            await until(lambda: is_equal(copy))
            tables.groups.put(GroupConfig("not sent yet when another slave joins"), 3)
            config = settings(tmp_path, "c", broker_role=SLAVE, broker_id=2, ha_master_address=master.ha_address)
            async with running(config) as second:
                await until(lambda: master.in_sync == 2)
                await master.send(b"creates its topic", "V")
                await until(lambda: is_equal(copy) and is_equal(second.broker.core.tables))
            assert not {(copy, TableKind.TOPICS), (copy, TableKind.GROUPS)} & set(whole_tables)
            assert (tmp_path / "b/config/topics.json.journal").exists()
        assert not list(tmp_path.glob("*/config/*.journal"))

    asyncio.run(story())
