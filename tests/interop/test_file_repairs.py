"""Tries each repair of RocketMQ that the manual advises or warns of, on an aged store (see `aged_store`).

The tests of pairs share one store of 5.5.1, which older releases open for the defects that only they have. DLedger and
controllers have other files, so their tests write the same history anew. Most tests write the damage into the files;
the plans of the defects show how faults cause it.
"""

import asyncio
import shutil
import sys

import pytest

from lab.systems.rocketmq.apache import lower_offsets
from lab.systems.rocketmq.promotion import reset_progress
from nodes.remoting.client import RemotingClient
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import request
from nodes.remoting.message import decode_record
from nodes.remoting.transactions import HalfMessage, Resolution
from tests.interop.aged_store import (
    BACKLOG_BEGIN,
    IDLE_QUEUE_END,
    KEPT,
    PENDING,
    STOPPED_GROUP,
    assert_repaired,
    expire,
    write_history,
)
from tests.interop.apache_broker import FILE_BYTES, IDLE_QUEUE, TOPIC, ApacheBroker, ApacheServer, StartFailed, until
from tests.interop.conftest import release_or_skip

pytestmark = [pytest.mark.interop, pytest.mark.thorough]

NEWEST = "5.5.1"
MASTER = {"brokerId": 0, "brokerRole": "SYNC_MASTER", "totalReplicas": 2, "inSyncReplicas": 2}
LONE_MASTER = MASTER | {"brokerRole": "ASYNC_MASTER", "inSyncReplicas": 1}
SLAVE = {"brokerId": 1, "brokerRole": "SLAVE", "haSendHeartbeatInterval": 200}


def run_story(story, folder, count=1, version=NEWEST, *, stores=(), has_controller=False):
    """Run an asynchronous function with new brokers as its arguments, beside a name server, and kill all after it.

    The brokers have copies of `stores`, and are not started.
    """
    release = release_or_skip(version, "server")
    brokers = [ApacheBroker(release, folder / f"n{index}") for index in range(count)]
    name_server = ApacheServer(release, folder / "namesrv", "namesrv")
    for broker in brokers:
        broker.settings["namesrvAddr"] = name_server.address
    for broker, store in zip(brokers, stores, strict=False):
        broker.replace_store(store)
    if has_controller:
        add_controller(name_server, brokers)

    async def run_and_end():
        try:
            await name_server.start(bindAddress="127.0.0.1")
            await story(*brokers)
        finally:
            name_server.kill()
            for broker in brokers:
                broker.kill()
                await broker.client.close()

    asyncio.run(run_and_end())


def add_controller(name_server, brokers):
    name_server.settings |= {
        "enableControllerInNamesrv": "true",
        "controllerDLegerGroup": "controllers",
        "controllerDLegerPeers": f"n0-{name_server.raft_address}",
        "controllerDLegerSelfId": "n0",
        "controllerStorePath": name_server.store,
        "mappedFileSize": 1 << 26,
    }
    for broker in brokers:
        broker.settings |= {"enableControllerMode": "true", "controllerAddr": name_server.raft_address}


async def start_pair(master, slave, **settings):
    """Start both, and wait until the slave is connected."""
    await master.start(**MASTER, **settings)
    await slave.start(**SLAVE, **settings)

    async def is_connected():
        return b"slaveAckOffset" in (await master.ask(RequestCode.GET_BROKER_HA_STATUS)).body

    await until(is_connected, "the slave is connected")


@pytest.fixture(scope="module")
def aged(tmp_path_factory):
    """The aged stores of a master and of its slave, which both were stopped in order."""
    stores = []

    async def story(master, slave):
        await start_pair(master, slave, timerWheelEnable="true")
        await write_history(master, slave, has_pending=True)
        await asyncio.gather(master.stop(), slave.stop())
        for broker in (master, slave):
            expire(broker)
            stores.append(broker.store)

    run_story(story, tmp_path_factory.mktemp("aged"), 2)
    return stores


async def assert_start_fails(broker):
    with pytest.raises(StartFailed):
        await broker.start()


async def copy_to_slave(master, slave):
    await asyncio.gather(master.stop(), slave.stop())
    slave.replace_store(master.store)
    await start_pair(master, slave)


async def assert_failover_keeps(master, slave, numbers):
    await master.send(range(500, 510))
    await master.send(range(510, 530), queue=IDLE_QUEUE)
    master.kill()
    await slave.stop()
    await slave.start(**LONE_MASTER)
    await assert_repaired(slave, [*numbers, *range(500, 530)])


async def reset_offsets(broker, time_ms):
    """Reset the stopped group to a time, as `mqadmin resetOffsetByTime --force false` asks a broker to."""
    fields = {"topic": TOPIC, "group": STOPPED_GROUP, "timestamp": time_ms, "isForce": "false", "offset": -1}
    answer = await broker.ask(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, **fields)
    assert answer.code == ResponseCode.SUCCESS, answer.remark


def stored_ms(broker, number):
    """Return when a message was stored."""
    records = broker.log_file_of(number).read_bytes()
    while int((message := decode_record(records)).body) != number:
        records = records[message.size :]
    return message.store_timestamp


# Rebuilding the consume queues, which the manual warns of


def test_a_rebuild_hides_new_messages_of_an_idle_queue_from_a_stopped_group_and_on_the_slave(aged, tmp_path):
    """It ends with what the manual says to those who have rebuilt the queues already."""
    new = range(400, 420)

    async def story(master, slave):
        shutil.rmtree(master.store / "consumequeue")
        await start_pair(master, slave, commitLogRecoverMaxNum=1000)
        assert await master.readable() == [*KEPT]
        assert (await master.queue_ends())[IDLE_QUEUE] == 0
        await master.send(new, queue=IDLE_QUEUE)
        await slave.await_readable(new[-1:])
        assert await master.readable(STOPPED_GROUP) == [*KEPT[BACKLOG_BEGIN:], *new[IDLE_QUEUE_END:]]
        assert len({*new} - {*await slave.readable()}) == IDLE_QUEUE_END

        await copy_to_slave(master, slave)
        await reset_offsets(master, time_ms=0)
        assert await master.readable(STOPPED_GROUP) == [*KEPT, *new]
        await slave.await_readable([*KEPT, *new])

    run_story(story, tmp_path, 2, stores=aged)


def test_a_rebuild_indexes_only_the_last_ten_log_files(aged, tmp_path):
    async def story(broker):
        shutil.rmtree(broker.store / "consumequeue")
        await broker.start()
        assert 0 < len(await broker.readable()) <= 110

    run_story(story, tmp_path, stores=aged)


def test_a_rebuild_deletes_the_log_after_a_damaged_record(aged, tmp_path):
    async def story(broker):
        damaged = broker.log_file_of(50)
        first = decode_record(damaged.read_bytes())
        with damaged.open("r+b") as file:
            file.write(bytes(first.size))
        shutil.rmtree(broker.store / "consumequeue")
        await broker.start(commitLogRecoverMaxNum=1000)
        assert await broker.readable() == [*range(int(first.body))]
        assert len(broker.log_files()) <= 8

    run_story(story, tmp_path, stores=aged)


def test_recovery_limit_a_higher_limit_keeps_all_queues_after_a_crash(aged, tmp_path):
    async def story(broker):
        (broker.store / "abort").touch()
        (broker.store / "checkpoint").write_bytes(bytes(4096))
        await broker.start(commitLogRecoverMaxNum=1000)
        await assert_repaired(broker, KEPT)

    run_story(story, tmp_path, stores=aged)


# Copies of a store, and failovers


def test_master_behind_slave_a_copy_repairs_the_slave(aged, tmp_path):
    async def story(master, slave):
        await start_pair(master, slave)
        await master.send(range(900, 904))
        master.kill()
        master.replace_store(aged[0])
        await master.start(**LONE_MASTER)
        await master.send(range(245, 260))
        await slave.await_readable([258, 259])
        assert 245 not in await slave.readable()
        await copy_to_slave(master, slave)
        await assert_failover_keeps(master, slave, range(260))

    run_story(story, tmp_path, 2, stores=aged)


def test_slave_behind_retention_a_copy_repairs_the_slave(aged, tmp_path):
    async def story(master, slave):
        for missed in slave.log_files()[2:]:
            missed.unlink()
        expire(master, first_kept=50)
        oldest = int(decode_record(master.log_files()[0].read_bytes()).body)
        await copy_to_slave(master, slave)
        await assert_failover_keeps(master, slave, KEPT[oldest:])

    run_story(story, tmp_path, 2, stores=aged)


def test_a_former_master_returns_with_a_copy_of_the_promoted_slave(aged, tmp_path):
    async def story(former, promoted):
        await copy_to_slave(promoted, former)
        await assert_failover_keeps(promoted, former, KEPT)

    run_story(story, tmp_path, 2, stores=aged)


def test_lowered_offsets_keep_a_backlog_and_meet_the_next_message(aged, tmp_path):
    """The group lags in all queues but the idle one, in which it has read five messages that this store lacks."""

    async def story(_, promoted):
        script = ("-I", lower_offsets.__file__, promoted.store)
        await promoted.start(**LONE_MASTER)
        ahead = {"consumerGroup": STOPPED_GROUP, "topic": TOPIC, "queueId": IDLE_QUEUE}
        await promoted.ask(RequestCode.UPDATE_CONSUMER_OFFSET, **ahead, commitOffset=IDLE_QUEUE_END + 5)
        assert await (await asyncio.create_subprocess_exec(sys.executable, *script)).wait() == 1, "it runs"
        await promoted.stop()
        assert await (await asyncio.create_subprocess_exec(sys.executable, *script)).wait() == 0
        await promoted.start(**LONE_MASTER)
        await promoted.send(range(400, 420), queue=IDLE_QUEUE)
        await promoted.await_readable([419])
        assert await promoted.readable(STOPPED_GROUP) == [*KEPT[BACKLOG_BEGIN:], *range(400, 420)]

    run_story(story, tmp_path, 2, stores=aged)


def test_retries_not_copied_a_reset_of_the_offsets_must_reach_back_beyond_the_backlog(aged, tmp_path):
    async def story(_, promoted):
        await promoted.start(**LONE_MASTER)
        await reset_offsets(promoted, stored_ms(promoted, 200))
        assert BACKLOG_BEGIN not in await promoted.readable(STOPPED_GROUP)
        await reset_offsets(promoted, stored_ms(promoted, 50))
        await promoted.send(range(400, 420), queue=IDLE_QUEUE)
        await promoted.await_readable([419])
        assert {*KEPT[50:], *range(400, 420)} <= {*await promoted.readable(STOPPED_GROUP)}

    run_story(story, tmp_path, 2, stores=aged)


def test_a_reset_of_the_progress_releases_delays_timers_and_transactions_again(aged, tmp_path):
    """The master releases the three messages. Its slave gets that progress, but not the released copies."""

    def commit(connection, check):
        if check.code == RequestCode.CHECK_TRANSACTION_STATE:
            fields = HalfMessage.from_check(check.ext).end_fields("producers", Resolution.COMMIT, from_check=True)
            connection.send(request(RequestCode.END_TRANSACTION, fields))

    async def start_and_release(broker):
        broker.client = RemotingClient(on_request=commit)
        await broker.start(
            timerWheelEnable="true", messageDelayLevel="1s", transactionCheckInterval=1000, transactionCheckMax=1000
        )
        heartbeat = b'{"clientID": "test", "producerDataSet": [{"groupName": "producers"}], "consumerDataSet": []}'
        await broker.ask(RequestCode.HEART_BEAT, heartbeat)
        await broker.ask(RequestCode.UPDATE_BROKER_CONFIG, b"timerStopEnqueue=false")
        await broker.await_readable(PENDING)

    async def story(master, slave):
        await start_and_release(master)
        await master.stop()
        shutil.copytree(master.store / "config", slave.store / "config", dirs_exist_ok=True)
        reset_progress(slave.store)
        await start_and_release(slave)
        await slave.send(range(400, 420), queue=IDLE_QUEUE)
        await slave.await_readable([419])
        assert {*await slave.readable(STOPPED_GROUP)} == {*KEPT[BACKLOG_BEGIN:], *PENDING, *range(400, 420)}

    run_story(story, tmp_path, 2, stores=aged)


# DLedger


def join_group(*members):
    """Give the brokers the settings of one DLedger group, which the first one leads whenever it can."""
    peers = ";".join(f"n{index}-{member.raft_address}" for index, member in enumerate(members))
    for index, member in enumerate(members):
        member.settings |= {
            "enableDLegerCommitLog": "true",
            "dLegerGroup": "broker-a",
            "dLegerPeers": peers,
            "dLegerSelfId": f"n{index}",
            "preferredLeaderId": "n0",
        }


async def kill_aged_member(member):
    """Give the only member of a DLedger group an aged store, and leave it killed."""
    join_group(member)
    await member.start(recheckReputOffsetFromCq="true")
    await write_history(member)
    member.kill()
    expire(member)


def test_dledger_uncommitted_entries_a_start_without_the_abort_file(tmp_path):
    async def story(first, *others):
        join_group(first, *others)
        await asyncio.gather(*(member.start(recheckReputOffsetFromCq="true") for member in (first, *others)))
        await write_history(first, *others)
        for member in others:
            member.kill()
        await asyncio.gather(*(first.try_send(number) for number in range(900, 904)))
        first.kill()
        assert first.log_file_of(900)
        for member in (first, *others):
            expire(member)
            (member.store / "abort").unlink()
        await asyncio.gather(*(member.start() for member in others))

        async def leaders():
            return [member for member in others if await member.is_master()]

        await until(leaders, "another member leads")
        await (await leaders())[0].send(range(245, 260))
        await first.start()
        await assert_repaired(first, range(260))

    run_story(story, tmp_path, 3)


def test_dledger_a_rebuild_begins_an_idle_queue_again(tmp_path):
    async def story(member):
        await kill_aged_member(member)
        shutil.rmtree(member.store / "consumequeue")
        await member.start()
        await until(member.is_master, "it leads")
        await member.await_readable(KEPT[-2:])  # some starts leave out the older files
        assert (await member.queue_ends())[IDLE_QUEUE] == 0
        assert (await member.committed(STOPPED_GROUP))[IDLE_QUEUE] == IDLE_QUEUE_END

    run_story(story, tmp_path)


# Files that prevent a start


async def assert_empty_log_file_can_be_deleted(broker):
    last = broker.log_files()[-1]
    empty = last.with_name(f"{int(last.name) + FILE_BYTES:020}")
    empty.touch()
    await assert_start_fails(broker)
    empty.unlink()
    await broker.start()
    await assert_repaired(broker, KEPT)


def test_dledger_empty_file_is_deleted(tmp_path):
    async def story(member):
        await kill_aged_member(member)
        await assert_empty_log_file_can_be_deleted(member)

    run_story(story, tmp_path)


def test_empty_log_file_is_deleted(aged, tmp_path):
    async def story(broker):
        (broker.store / "abort").touch()
        await assert_empty_log_file_can_be_deleted(broker)

    run_story(story, tmp_path, version="5.1.1", stores=aged)


def test_damaged_config_the_file_is_restored_and_a_lost_topic_is_created_again(aged, tmp_path):
    async def story(broker):
        broker.settings["autoCreateTopicEnable"] = "false"
        (broker.store / "abort").touch()
        files = [broker.store / "config" / name for name in ("topics.json", "topics.json.bak")]
        intact = files[0].read_bytes()
        for file in files:
            file.write_bytes(intact[:100] + bytes(512))
        await assert_start_fails(broker)
        files[0].write_bytes(intact)
        await broker.start()
        assert await broker.readable(STOPPED_GROUP) == [*KEPT[BACKLOG_BEGIN:]]
        broker.kill()
        for file in files:
            file.unlink()
        await broker.start()
        assert (await broker.try_send(900)).code == ResponseCode.TOPIC_NOT_EXIST
        await broker.create_topic()
        await assert_repaired(broker, KEPT)

    run_story(story, tmp_path, version="5.3.3", stores=aged)


@pytest.mark.parametrize("has_backup", [True, False])
def test_an_empty_epoch_file_is_deleted(tmp_path, has_backup):
    async def story(master, slave):
        for broker in (master, slave):
            await broker.start(brokerId=-1, brokerRole="SLAVE", registerNameServerPeriod=10000)
            await until(master.is_master, "the first broker is appointed")
        await write_history(master, slave)
        slave.kill()
        expire(slave)
        epochs, backup = slave.store / "epochFileCheckpoint", slave.store / "epochFileCheckpoint.bak"
        epochs.replace(backup)
        epochs.touch()
        if not has_backup:
            backup.unlink()
        await assert_start_fails(slave)
        epochs.unlink()
        await slave.start()
        await master.send(range(245, 260))
        await slave.await_readable(range(260))

        async def may_be_elected():
            status = (await master.ask(RequestCode.GET_BROKER_HA_STATUS)).body
            return b'"inSync":true' in status

        await until(may_be_elected, "the slave is in the in-sync set")
        master.kill()
        await assert_repaired(slave, range(260))

    run_story(story, tmp_path, 2, has_controller=True)
