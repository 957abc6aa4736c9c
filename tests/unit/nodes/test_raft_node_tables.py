"""The tables of a group's member on disk."""

import asyncio

from nodes.broker.leadership.replicated_tables import Change, ReplicatedTables, load_applied
from nodes.broker.metadata.topics import TopicConfig
from nodes.log import EventLog
from tests.unit.nodes.forgetful_disk import ForgetfulDisk
from tests.unit.nodes.store_samples import open_store


def test_a_save_that_is_overtaken_by_a_snapshot_undoes_none_of_it() -> None:
    """The log that says what the new tables have and the old ones lack is on no disk of this member."""
    disk = ForgetfulDisk()
    store = open_store(disk, committed_only=True)

    def loaded() -> ReplicatedTables:
        tables = ReplicatedTables(disk, "/store", EventLog("broker"), store.queue_end, store)
        tables.load(frozenset())
        return tables

    snapshot_source = loaded()
    snapshot_source._committed_topics = {"New": TopicConfig("New")}
    snapshot_source.offsets.commit("g", "New", 0, 7)

    async def story() -> None:
        tables = loaded()
        tables.applied = 100
        store.flushed_end = 100
        saving = asyncio.get_running_loop().create_task(tables.save_offsets())
        for _ in range(2):
            await asyncio.sleep(0)
        assert not saving.done()
        tables.install_all(snapshot_source.snapshot_all(), 4096)
        await saving

    asyncio.run(story())
    loaded_again = loaded()
    assert loaded_again.applied == 4096
    assert loaded_again.topics.get("New") is not None
    assert loaded_again.offsets.get("g", "New", 0) == 7


def test_a_save_writes_only_the_tables_that_have_changed(monkeypatch) -> None:
    """Every message moves the applied position, and encoding thousands of unchanged offsets delayed sends."""
    disk = ForgetfulDisk()
    store = open_store(disk, committed_only=True)
    store.flushed_end = 1000
    tables = ReplicatedTables(disk, "/store", EventLog("broker"), store.queue_end, store)
    tables.load(frozenset())
    written = []
    replace = disk.replace_atomically_async

    async def noted(path, data):
        written.append(path.rpartition("/")[2])
        await replace(path, data)

    def files_saved_after(change: Change) -> set[str]:
        written.clear()
        tables._apply(change, tables.applied)
        tables.applied += 100
        asyncio.run(tables.save_offsets())
        return set(written) - {"applied.json"}

    monkeypatch.setattr(disk, "replace_atomically_async", noted)
    assert len(files_saved_after(Change())) == 4
    assert files_saved_after(Change()) == set()
    assert load_applied(disk, "/store") == 200
    assert files_saved_after(Change(offsets={"T@g": {0: 7}})) == {"consumerOffset.json"}
    assert files_saved_after(Change(delays={1: 3})) == {"delayOffset.json"}
    tables.lead(lambda lane, record: 0, 0)  # a leader has put its own topic into the table before the commit
    assert "topics.json" in files_saved_after(Change(topics={"T": TopicConfig("T")}))
