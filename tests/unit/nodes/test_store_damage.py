"""A disk changes any bit of a record: a reader gets the original message or an error, never other data."""

import asyncio
import contextlib
from dataclasses import replace

import msgspec
import pytest

from nodes.broker import broker
from nodes.broker.leadership.replicated_tables import ReplicatedTables, load_applied
from nodes.broker.metadata.tables import TablesDamaged
from nodes.log import EventLog
from nodes.remoting.message import decode_record
from nodes.replication.dledger.entries import read_entries
from nodes.store.checksum import with_checksum, without_checksum
from nodes.store.errors import StoreFailed
from tests.unit.nodes.broker_support import until
from tests.unit.nodes.forgetful_disk import ForgetfulDisk
from tests.unit.nodes.group_steps import run
from tests.unit.nodes.group_support import group
from tests.unit.nodes.store_samples import HOST, SMALL, TOPIC, message, open_store

ALL = 1 << 30
READERS = {
    "by queue": lambda store, end: store.read_queue(TOPIC, 0, 0, 32, ALL),
    "by place": lambda store, end: store.message_at(0),
    "by key": lambda store, end: store.query_by_key(TOPIC, "key", 32, 0, 1 << 60),
    "by time": lambda store, end: store.offset_by_time(TOPIC, 0, 1),
    "the earliest": lambda store, end: store.earliest_time(TOPIC, 0),
    "from a place on": lambda store, end: list(store.records_of(TOPIC, 0, 0)),
    "a follower's": lambda store, end: read_entries(store, 0, end, ALL, SMALL.segment_size),
    "a follower's, piece by piece": lambda store, end: read_entries(store, 0, end, 1, SMALL.segment_size),
    "again": lambda store, end: store.verify_some(),
}


@pytest.mark.parametrize("reader", READERS)
def test_a_flipped_bit_is_a_damaged_disk_and_no_defect(reader):
    disk = ForgetfulDisk()
    store = open_store(disk)
    for number in range(3):
        store.append([message(f"body {number}", tag="tag", key="key")], HOST)
    store.write_pending()
    asyncio.run(store.sync())
    end = store.written_end
    file = disk.open(f"/store/commitlog/{0:020d}")
    for at in range(end // 3):
        for bit in range(8):
            original = file.pread(at, 1)
            file.pwrite(at, bytes([original[0] ^ 1 << bit]))
            try:
                READERS[reader](store, end)
            except OSError, StoreFailed:
                pass
            except Exception as error:
                pytest.fail(f"bit {bit} of byte {at}: {error!r}")
            file.pwrite(at, original)
            store.failed = None


def test_damage_that_is_found_while_a_sync_runs_ends_the_sync_and_is_no_defect():
    class Disk(ForgetfulDisk):
        async def sync_async(self, files, folders):
            await super().sync_async(files, folders)
            file = self.open(f"/store/commitlog/{0:020d}")
            file.pwrite(88, bytes([file.pread(88, 1)[0] ^ 1]))  # of the body
            with pytest.raises(OSError, match="CRC"):
                store.check(0, store.written_end)

    store = open_store(Disk())
    store.append([message("body")], HOST)
    store.write_pending()
    with pytest.raises(StoreFailed, match="CRC"):
        asyncio.run(store.sync())


@pytest.mark.slow
@pytest.mark.parametrize(
    "byte",
    [0, 3, 5, 15, 27, 30, 95],
    ids=["huge size", "size", "magic", "queue", "place in its queue", "place", "body"],
)
def test_a_leader_that_cannot_read_its_log_for_a_follower_hands_over(tmp_path, byte, monkeypatch):
    """This holds for any changed byte, and the broker's log reports a damaged disk and no defect of the broker."""
    monkeypatch.setattr(broker, "_VERIFY_INTERVAL_MS", 3_600_000)  # in a long log it takes a while to get there
    unhandled = []

    async def story():
        asyncio.get_running_loop().set_exception_handler(lambda _, what: unhandled.append(what))
        async with group(tmp_path) as cluster:
            leader = await cluster.leader()
            away = next(name for name in cluster.nodes if name != leader)
            await cluster.agree()
            await cluster.kill(away)
            at = cluster.member(leader).raft.end
            for number in range(3):
                await cluster.send_ok(b"x" * 100 + b"%d" % number)
            path = next((tmp_path / leader).rglob("commitlog/00000000000000000000"))
            with path.open("r+b") as log:
                log.seek(at + byte)
                was = log.read(1)
                log.seek(at + byte)
                log.write(bytes([was[0] ^ 4]))
            await cluster.start(away)
            await until(lambda: cluster.member(leader).failed is not None, "the leader finds the damage")
            await cluster.leader(other_than=leader)
            await cluster.agree(*(name for name in cluster.nodes if name != leader))

    run(story())
    assert unhandled == []


@pytest.mark.slow
@pytest.mark.parametrize("size", [136, 159], ids=["odd records", "records of 256 bytes"])
def test_a_flipped_bit_in_a_queue_serves_nothing_wrong_and_is_mended_by_a_start(size):
    """The log has every message, so none is lost permanently, and no other message is delivered in place of the damaged
    entry's."""
    disk = ForgetfulDisk()
    config = replace(SMALL, segment_size=1 << 20)
    store = open_store(disk, config)
    for number in range(40):
        store.append([message(f"{number:04d}".ljust(size, "x"), topic=("Orders", "Others")[number % 2])], HOST)
    store.close()
    file = disk.open(f"/store/consumequeue/{TOPIC}/0/{0:020d}")
    for at in range(20, 32):  # where the message lies, and its size; behind them its tag
        for bit in range(8):
            original = file.pread(at, 1)
            file.pwrite(at, bytes([original[0] ^ 1 << bit]))
            store = open_store(disk, config)
            with pytest.raises(OSError, match="the log holds no"):
                store.read_queue(TOPIC, 0, 1, 1, ALL)
            assert store.failed
            store.close()
            store = open_store(disk, config)
            records = store.read_queue(TOPIC, 0, 0, 32, ALL).records
            assert [int(decode_record(record).body[:4]) for record in records] == list(range(0, 40, 2))
            store.close()
            file = disk.open(f"/store/consumequeue/{TOPIC}/0/{0:020d}")


@pytest.mark.slow
def test_a_flipped_bit_in_the_bounds_of_queues_hides_no_message_and_gives_no_offset_twice():
    disk = ForgetfulDisk()
    store = open_store(disk)
    store.append([message(f"{number}") for number in range(6)], HOST)
    store.append([message("other", topic="bottom")], HOST)
    store.close()
    good = disk.read_bytes("/store/queues.json")
    for at in range(len(good)):
        for bit in range(8):
            bad = bytearray(good)
            bad[at] ^= 1 << bit
            disk.replace_atomically("/store/queues.json", bytes(bad))
            store = open_store(disk)
            bounds = store.queue_bounds(TOPIC, 0), store.queue_bounds("bottom", 0)
            assert bounds == ((0, 6), (0, 1)), f"bit {bit} of byte {at}: {bad.decode(errors='replace')}"
            assert len(store.read_queue(TOPIC, 0, 0, 32, ALL).records) == 6
            store.close()


def test_a_flipped_bit_in_the_applied_position_is_never_another_position():
    """All before it counts as committed."""
    disk = ForgetfulDisk()
    store = open_store(disk, committed_only=True)
    end = store.append([message("x" * 1000)], HOST).end
    store.write_pending()
    tables = ReplicatedTables(disk, "/store", EventLog("broker"), lambda topic, queue_id: 0, store)
    tables.load(frozenset())
    tables.applied = end
    tables.save_now()
    path = "/store/config/applied.json"
    good = disk.read_bytes(path)
    for bit in range(8 * len(good)):
        bad = bytearray(good)
        bad[bit // 8] ^= 1 << bit % 8
        disk.replace_atomically(path, bytes(bad))
        with contextlib.suppress(TablesDamaged):
            assert load_applied(disk, "/store") == end
    disk.replace_atomically(path, b'{"position":1234}')
    assert load_applied(disk, "/store") == 1234, "as release 0.1.0 wrote it"


def test_release_0_1_0_reads_files_that_have_a_checksum():
    """A node that goes back to it must not forget which topics were deleted, nor refuse to start."""
    text = b'{"position":1234}'
    assert msgspec.json.decode(with_checksum(text)) == {"position": 1234}
    assert without_checksum(with_checksum(text)) == text


@pytest.mark.parametrize("byte", [15, 27, 89 + 6], ids=["queue", "place in its queue", "topic"])
@pytest.mark.parametrize("found_by", ["by queue", "again"])
def test_a_start_forgets_no_message_that_the_disk_has_given_to_another_queue(byte, found_by):
    """No checksum covers the name of a record's queue. Queues that are filled from such a log would lack the
    message."""
    disk = ForgetfulDisk()
    store = open_store(disk)
    store.append([message(f"body {number}") for number in range(3)], HOST)
    at = store.append([message("body 3")], HOST).places[0].offset_log
    store.close()
    file = disk.open(f"/store/commitlog/{0:020d}")
    file.pwrite(at + byte, bytes([file.pread(at + byte, 1)[0] ^ 4]))
    for _ in range(2):
        store = open_store(disk)
        with pytest.raises((OSError, StoreFailed)):
            READERS[found_by](store, 0)
        assert store.queue_bounds(TOPIC, 0) == (0, 4)
        store.close()


def test_a_flipped_tag_in_a_queue_hides_its_message_for_a_while_only():
    """A damaged tags code would hide a message from consumers that filter by tag. The store detects it itself, and the
    next start repairs it."""
    disk = ForgetfulDisk()
    store = open_store(disk)
    store.append([message(f"body {number}", tag="red") for number in range(3)], HOST)
    store.close()
    file = disk.open(f"/store/consumequeue/{TOPIC}/0/{0:020d}")
    good = file.pread(0, 60)
    for bit in range(8 * 32, 8 * 40):
        file = disk.open(file.path)
        file.pwrite(bit // 8, bytes([good[bit // 8] ^ 1 << bit % 8]))
        store = open_store(disk)
        with pytest.raises(StoreFailed, match="message 1 of Orders@0"):
            store.verify_some()
        store.close()
        open_store(disk).close()
        assert disk.open(file.path).pread(0, 60) == good


@pytest.mark.parametrize(
    ("path", "byte", "reason"),
    [("commitlog", 88, "CRC"), ("commitlog", 15, "no message"), (f"consumequeue/{TOPIC}/0", 35, "different tag")],
    ids=["body", "queue", "tag in the queue"],
)
def test_a_later_pass_over_the_log_parses_no_record_and_still_finds_a_flipped_bit(path, byte, reason, monkeypatch):
    disk = ForgetfulDisk()
    store = open_store(disk)
    store.append([message(f"body {number}", tag="red") for number in range(3)], HOST)
    store.close()
    store = open_store(disk)
    assert store.verify_some()
    with monkeypatch.context() as patch:
        patch.setattr("nodes.store.message_reader.check_record", None)
        assert store.verify_some()
    file = disk.open(f"/store/{path}/{0:020d}")
    file.pwrite(byte, bytes([file.pread(byte, 1)[0] ^ 1]))
    with pytest.raises(StoreFailed, match=reason):
        store.verify_some()
