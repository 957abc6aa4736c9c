"""Tries each advice that deletes, copies or rebuilds RocketMQ's files, on the newest release that has the defect.

Each store has more than ten log files, since a start reads only the last ten. Most tests write the damage into the
files; the plans of the defects show how faults cause it.
"""

import asyncio
import resource
import shutil

import pytest

from lab.systems.rocketmq.apache.progress_files import reset_progress
from nodes.remoting.client import RemotingClient
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import request
from nodes.remoting.message import SYS_TRANSACTION_PREPARED, decode_record, encode_properties
from nodes.remoting.transactions import HalfMessage, Resolution, half_properties
from tests.interop.apache_broker import FILE_BYTES, TOPIC, ApacheBroker, ApacheServer, StartFailed, until
from tests.interop.conftest import release_or_skip

pytestmark = [pytest.mark.interop, pytest.mark.thorough]

NEWEST = "5.5.1"
MASTER = {"brokerId": 0, "brokerRole": "SYNC_MASTER", "totalReplicas": 2, "inSyncReplicas": 2}
LONE_MASTER = MASTER | {"brokerRole": "ASYNC_MASTER", "inSyncReplicas": 1}
OFFSET = {"consumerGroup": "readers", "topic": TOPIC, "queueId": 0}


@pytest.fixture
def run(tmp_path):
    """Runs an asynchronous function with new brokers as its arguments, beside a name server, and kills all after it."""

    def run_story(story, count=1, version=NEWEST, *, has_controller=False):
        release = release_or_skip(version, "server")
        brokers = [ApacheBroker(release, tmp_path / f"n{index}") for index in range(count)]
        name_server = ApacheServer(release, tmp_path / "namesrv", "namesrv")
        for broker in brokers:
            broker.settings["namesrvAddr"] = name_server.address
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

    return run_story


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


async def fill(broker):
    """Send the messages 0 to 244, which end in the middle of the 25th log file."""
    await until(broker.is_master, "it is the master")
    await broker.create_topic()
    await broker.send(range(245))
    await broker.await_readable(range(245))
    assert len(broker.log_files()) > 20


async def assert_repaired(broker, numbers):
    """The master takes new messages, and delivers them and `numbers`, each once."""
    await until(broker.is_master, "it is the master")
    await broker.send(range(1000, 1020))
    await broker.await_readable(range(1018, 1020))
    assert await broker.readable() == [*numbers, *range(1000, 1020)]


async def assert_start_fails(broker):
    with pytest.raises(StartFailed):
        await broker.start()


# Consume queues


async def rebuild_queues(broker, **settings):
    await broker.stop()
    shutil.rmtree(broker.store / "consumequeue")
    await broker.start(**settings)


async def fill_and_fail_queue_writes(broker):
    """Send 260 messages. A limit on file sizes fails the queue entries of 245 and 246, as a full disk does."""
    await broker.start()
    await fill(broker)
    limits = resource.prlimit(broker.program.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(broker.program.pid, resource.RLIMIT_FSIZE, (1000, limits[1]))
    await broker.send([245, 246])
    await until(broker.has_indexed_log, "both writes have failed")
    resource.prlimit(broker.program.pid, resource.RLIMIT_FSIZE, limits)
    await broker.send(range(247, 260))
    assert await broker.readable() == [*range(245), *range(247, 260)]


def test_full_disk_a_rebuild_needs_a_higher_recovery_limit(run):
    async def story(broker):
        await fill_and_fail_queue_writes(broker)
        await rebuild_queues(broker)
        assert len(await broker.readable()) <= 110
        await rebuild_queues(broker, commitLogRecoverMaxNum=len(broker.log_files()) + 1)
        await assert_repaired(broker, range(260))

    run(story)


def test_full_disk_a_rebuild_after_a_restart_hides_other_messages(run):
    async def story(broker):
        await fill_and_fail_queue_writes(broker)
        await broker.stop()
        await broker.start()
        await broker.send(range(260, 270))
        await broker.await_readable(range(260, 270))
        await rebuild_queues(broker, commitLogRecoverMaxNum=1000)
        assert await broker.readable() == [*range(260), *range(262, 270)]

    run(story)


def test_full_ext4_a_rebuild_deletes_the_log_after_a_hole(run):
    async def story(broker):
        await broker.start()
        await fill(broker)
        with broker.log_files()[5].open("r+b") as file:
            size = decode_record(file.read()).size
            file.seek(0)
            file.write(bytes(size))
        await rebuild_queues(broker, commitLogRecoverMaxNum=1000)
        assert await broker.readable() == list(range(50))
        assert len(broker.log_files()) <= 7

    run(story)


# Copies of a store


async def start_pair(master, slave):
    """Start both, and wait until the slave is connected and has the master's log."""
    await master.start(**MASTER)
    await slave.start(brokerId=1, brokerRole="SLAVE", haSendHeartbeatInterval=200)

    async def is_connected():
        return b"slaveAckOffset" in (await master.ask(RequestCode.GET_BROKER_HA_STATUS)).body

    await until(is_connected, "the slave is connected")


async def copy_to_slave(master, slave):
    await asyncio.gather(master.stop(), slave.stop())
    slave.replace_store(master.store)
    await start_pair(master, slave)


async def assert_failover_keeps(master, slave, numbers):
    await master.send(range(500, 520))
    master.kill()
    await slave.stop()
    await slave.start(**LONE_MASTER)
    await assert_repaired(slave, [*numbers, *range(500, 520)])


def test_master_behind_slave_a_copy_repairs_the_slave(run, tmp_path):
    async def story(master, slave):
        await start_pair(master, slave)
        await slave.create_topic()
        await fill(master)
        shutil.copytree(master.store, tmp_path / "synced")
        await master.send(range(900, 904))
        master.kill()
        master.replace_store(tmp_path / "synced")
        await master.start(**LONE_MASTER)
        await master.send(range(245, 260))
        await slave.await_readable([258, 259])
        assert 245 not in await slave.readable()
        await copy_to_slave(master, slave)
        await assert_failover_keeps(master, slave, range(260))

    run(story, 2)


def test_slave_behind_retention_a_copy_repairs_the_slave(run):
    async def story(master, slave):
        await master.start()
        await fill(master)
        await master.stop()
        for expired in master.log_files()[:5]:
            expired.unlink()
        await copy_to_slave(master, slave)
        await assert_failover_keeps(master, slave, range(50, 245))

    run(story, 2)


def test_a_former_master_returns_with_a_copy_of_the_promoted_slave(run):
    async def story(former, promoted):
        await start_pair(former, promoted)
        await promoted.create_topic()
        await fill(former)
        await promoted.await_readable(range(245))
        former.kill()
        await promoted.ask(RequestCode.UPDATE_CONSUMER_OFFSET, **OFFSET, commitOffset=100)
        await copy_to_slave(promoted, former)
        await assert_failover_keeps(promoted, former, range(245))
        assert (await former.ask(RequestCode.QUERY_CONSUMER_OFFSET, **OFFSET)).ext["offset"] == "100"

    run(story, 2)


def test_a_reset_of_the_progress_releases_delays_timers_and_transactions_again(run):
    """The three messages are in the oldest log file. The log is then cut before their released copies."""

    def commit(connection, check):
        if check.code == RequestCode.CHECK_TRANSACTION_STATE:
            fields = HalfMessage.from_check(check.ext).end_fields("producers", Resolution.COMMIT, from_check=True)
            connection.send(request(RequestCode.END_TRANSACTION, fields))

    async def release_messages(broker):
        heartbeat = b'{"clientID": "test", "producerDataSet": [{"groupName": "producers"}], "consumerDataSet": []}'
        await broker.ask(RequestCode.HEART_BEAT, heartbeat)
        await broker.ask(RequestCode.UPDATE_BROKER_CONFIG, b"timerStopEnqueue=false")

    async def story(broker):
        broker.client = RemotingClient(on_request=commit)
        await broker.start(
            timerWheelEnable="true",
            timerStopEnqueue="true",
            mappedFileSizeTimerLog=FILE_BYTES,
            messageDelayLevel="1h",
            transactionCheckInterval=3_600_000,
        )
        await broker.create_topic()
        await broker.send([300], encode_properties({"DELAY": "1"}))
        await broker.send([301], encode_properties({"TIMER_DELAY_SEC": "5"}))
        half = encode_properties(half_properties("producers") | {"UNIQ_KEY": "A1"})
        assert (await broker.try_send(302, half, SYS_TRANSACTION_PREPARED)).code == ResponseCode.SUCCESS
        await fill(broker)
        await broker.stop()
        lagging = shutil.copytree(broker.store, broker.store.with_name("lagging"))
        await broker.start(messageDelayLevel="1s", transactionCheckInterval=1000, transactionCheckMax=1000)
        await release_messages(broker)
        await broker.await_readable([300, 301, 302])
        await broker.stop()
        shutil.copytree(broker.store / "config", lagging / "config", dirs_exist_ok=True)
        broker.replace_store(lagging)
        reset_progress(broker.store)
        await broker.start()
        await release_messages(broker)
        await broker.await_readable([*range(245), 300, 301, 302])

    run(story)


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


def test_dledger_uncommitted_entries_a_start_without_the_abort_file(run):
    async def story(first, *others):
        join_group(first, *others)
        await asyncio.gather(*(member.start(recheckReputOffsetFromCq="true") for member in (first, *others)))
        await fill(first)
        for member in others:
            await member.create_topic()
            await member.await_readable(range(245))
        for member in others:
            member.kill()
        await asyncio.gather(*(first.try_send(number) for number in range(900, 904)))
        first.kill()
        assert any(b"900    " in file.read_bytes() for file in first.log_files())
        for member in others:
            (member.store / "abort").unlink()
        await asyncio.gather(*(member.start() for member in others))

        async def leaders():
            return [member for member in others if await member.is_master()]

        await until(leaders, "another member leads")
        await (await leaders())[0].send(range(245, 260))
        (first.store / "abort").unlink()
        await first.start()
        await assert_repaired(first, range(260))

    run(story, 3)


def test_dledger_power_cut_a_start_without_consume_queues(run):
    async def story(member):
        join_group(member)
        await member.start()
        await fill(member)
        member.kill()
        shutil.rmtree(member.store / "consumequeue")
        await member.start()
        await assert_repaired(member, range(245))

    run(story)


# Files that prevent a start


@pytest.mark.parametrize(("defect", "version"), [("dledger-empty-file", NEWEST), ("empty-log-file", "5.1.1")])
def test_an_empty_log_file_is_deleted(run, defect, version):
    async def story(broker):
        if defect == "dledger-empty-file":
            join_group(broker)
        await broker.start()
        await fill(broker)
        broker.kill()
        last = broker.log_files()[-1]
        empty = last.with_name(f"{int(last.name) + FILE_BYTES:020}")
        empty.touch()
        await assert_start_fails(broker)
        empty.unlink()
        await broker.start()
        await assert_repaired(broker, range(245))

    run(story, version=version)


def test_damaged_config_the_file_is_restored_or_deleted(run):
    async def story(broker):
        await broker.start(autoCreateTopicEnable="false")
        await fill(broker)
        broker.kill()
        files = [broker.store / "config" / name for name in ("topics.json", "topics.json.bak")]
        intact = files[0].read_bytes()
        for file in files:
            file.write_bytes(intact[:100] + bytes(512))
        await assert_start_fails(broker)
        files[0].write_bytes(intact)
        await broker.start()
        await assert_repaired(broker, range(245))
        broker.kill()
        for file in files:
            file.unlink()
        await broker.start()
        assert (await broker.try_send(900)).code == ResponseCode.TOPIC_NOT_EXIST
        await broker.create_topic()
        assert await broker.readable() == [*range(245), *range(1000, 1020)]

    run(story, version="5.3.3")


@pytest.mark.parametrize("has_backup", [True, False])
def test_an_empty_epoch_file_is_deleted(run, has_backup):
    async def story(master, slave):
        for broker in (master, slave):
            await broker.start(brokerId=-1, brokerRole="SLAVE", registerNameServerPeriod=10000)
            await until(master.is_master, "the first broker is appointed")
            await broker.create_topic()
        await fill(master)
        await slave.await_readable(range(245))
        slave.kill()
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

    run(story, 2, has_controller=True)
