"""The broker program: creates all parts of a broker, runs them until it is stopped, and closes them in order."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from random import Random, SystemRandom

from nodes.broker.admin.admin_broker import BrokerAdmin
from nodes.broker.admin.admin_dledger import DledgerAdmin
from nodes.broker.admin.admin_groups import GroupAdmin
from nodes.broker.admin.admin_maintenance import MaintenanceAdmin
from nodes.broker.admin.admin_statistics import StatisticsAdmin
from nodes.broker.admin.admin_topics import TopicAdmin
from nodes.broker.admin.lab_requests import LabProcessor
from nodes.broker.degrading_flaws import with_degrading_flaws
from nodes.broker.header_fields import RequestError
from nodes.broker.leadership.dledger_start import join_group, known_committed, make_tables, refuse_foreign_store
from nodes.broker.leadership.master_slave_roles import MasterSlaveRoles
from nodes.broker.leadership.registration import Addresses, Registrar
from nodes.broker.leadership.replicated_tables import ReplicatedTables
from nodes.broker.leadership.roles import RoleError, Roles
from nodes.broker.metadata.tables import TablesDamaged
from nodes.broker.requests.client_requests import ClientProcessor
from nodes.broker.requests.offset_requests import OffsetProcessor
from nodes.broker.requests.pull import PullProcessor
from nodes.broker.requests.query import QueryProcessor
from nodes.broker.requests.send import SendProcessor
from nodes.broker.runtime.connected_clients import ClientTable
from nodes.broker.runtime.core import BrokerCore, ServingState
from nodes.broker.runtime.pipeline import Pipeline
from nodes.broker.runtime.store_settings import store_config
from nodes.broker.runtime.vip_channel import VipChannel, listen_reclaiming_port
from nodes.broker.visibility.deliveries import Deliveries
from nodes.clock import Clock, SystemClock
from nodes.config import BrokerConfig
from nodes.config.own_address import resolve_host
from nodes.log import EventLog
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection, Handler, unsupported
from nodes.remoting.message import parse_host
from nodes.remoting.server import RemotingServer
from nodes.replication.dledger.state import StateDamaged
from nodes.replication.master_slave.epoch_history import EpochHistory, EpochHistoryError
from nodes.replication.peers import ANY_PEER
from nodes.store.disk import Disk, RealDisk
from nodes.store.errors import StoreCorrupt, StoreFailed, StoreRefused
from nodes.store.flawed import make_store
from nodes.store.store import MessageStore
from nodes.topic_names import SCHEDULE_TOPIC
lazy from nodes.acl.access_control import AccessControl

__all__ = ["Broker", "StartRefused", "run", "store_config"]


_THREAD_SWITCH_S = 0.0002
"""How long the event loop's thread may keep the interpreter while the thread that syncs waits for it. With Python's
default of 5 ms every group commit would wait twice that long, which is more than most disks need for the sync."""


_DRAIN_TIMEOUT_S = 1.0
"""How long a clean stop waits until accepted sends are acknowledged."""

_VERIFY_INTERVAL_MS = 125
_VERIFY_STEPS = 4
"""Steps of the log's verification in one interval, each in its own turn of the event loop: together 1 MB a second."""
_VERIFY_BUSY_BYTES = 32 << 10
"""If the log has grown by more within an interval, there is only one step, so that sends need not wait for the rest."""


_ACCOUNTS_INTERVAL_MS = 2000
"""Pause between two checks whether the files of access keys have changed."""


_SERVED_OUTSIDE_GROUP = frozenset(
    {
        RequestCode.GET_BROKER_CONFIG,
        RequestCode.UPDATE_BROKER_CONFIG,
        RequestCode.GET_BROKER_RUNTIME_INFO,
        RequestCode.GROUP_CHANGE_MEMBER,
        RequestCode.GROUP_TRANSFER,
        RequestCode.LAB_STATUS,
        RequestCode.LAB_CHANGE_ROLE,
        RequestCode.LAB_READ_LOG,
        RequestCode.LAB_READ_INDEX,
    }
)
"""Requests that a broker answers even if it is no member of its DLedger group: those of operators about the broker
itself."""


class StartRefused(OSError):
    """This node must not serve: its files are damaged, or it cannot take its role.

    The text names the file or role and the reason.
    """


class Broker:
    """One broker. `open` recovers its store and begins to serve; `close` stops it cleanly."""

    def __init__(
        self,
        config: BrokerConfig,
        log: EventLog,
        *,
        config_path: str | None = None,
        disk: Disk | None = None,
        clock: Clock | None = None,
        rng: Random | None = None,
    ) -> None:
        self.config = config
        self.log = log
        self.port = 0
        self.verification_pause_s = 0.5
        """The pause after a pass over the whole log, so that a short log is not read again all the time."""
        self._config_path = config_path
        self._disk: Disk = disk if disk is not None else RealDisk()
        self._clock: Clock = clock if clock is not None else SystemClock()
        self._rng = rng if rng is not None else SystemRandom()
        self._timers: list[asyncio.TimerHandle] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._periodic: list[asyncio.Task[None]] = []
        self._end_at_verification = 0

    async def open(self) -> int:
        """Recover the store, take the role, listen, and register.

        Returns the port. Raises the error that makes a start impossible.
        """
        config = self.config
        log = self.log
        if config.flaws:
            log.warning("flaws-planted", flaws=sorted(flaw.value for flaw in config.flaws))
        store = make_store(self._disk, store_config(config), self._clock, log, config.flaws)
        self._disk.makedirs(config.store_path_root_dir)
        try:
            refuse_foreign_store(self._disk, config)
            store.open(known_committed(self._disk, config) if config.enable_dledger else 0)
        except StoreCorrupt as error:
            raise StartRefused(f"the store is damaged: {error}") from error
        except (StateDamaged, TablesDamaged) as error:
            raise StartRefused(str(error)) from error
        self.store = store
        try:
            return await self._assemble(store)
        except (TablesDamaged, EpochHistoryError, RoleError, StateDamaged, StoreFailed) as error:
            await self._abort_start()
            raise StartRefused(str(error)) from error
        except BaseException:
            await self._abort_start()
            raise

    async def _abort_start(self) -> None:
        """Close everything that a failed start has opened."""
        await self.vip_channel.stop()
        await self.server.stop()
        self.store.close()

    async def _assemble(self, store: MessageStore) -> int:
        config = self.config
        log = self.log
        self._handlers: dict[int, Handler] = {}
        handle: Handler = self._handle
        access = None
        if config.acl_enable:
            access = AccessControl(config.rocketmq_home, log)
            handle = access.guard(handle)
        idle_s = float(config.server_channel_max_idle_time_seconds)
        self.server = RemotingServer(handle, log=log, idle_timeout_s=idle_s)
        self.vip_channel = VipChannel(self._handle, log, idle_s, None if access is None else access.guard)
        tables = make_tables(config, self._disk, store, log)
        tables.load(config.flaws)
        epoch_history = None if config.enable_dledger else self._open_epoch_history(store)
        # clients may be able to resolve brokerIP1 even if this machine cannot
        host = resolve_host(config.broker_ip1) or resolve_host(config.broker_ip2) or "127.0.0.1"
        listen_address = config.bind_address, config.listen_port
        self.port = await listen_reclaiming_port(lambda: self.server.start(*listen_address), *listen_address)
        self.core = core = BrokerCore(
            config,
            self._clock,
            log,
            self._rng,
            store,
            tables,
            epoch_history,
            Pipeline(store, log, config.flush_interval_commit_log / 1000, config.send_thread_pool_queue_capacity),
            ServingState(config.broker_role, config.broker_id),
            parse_host(host, self.port),
            ClientTable(config.channel_expired_timeout / 1000),
            ANY_PEER if access is None else access.peers,
        )
        self.pulls = PullProcessor(core)
        self.delivery = Deliveries(core)
        self._waiting_pops = self.delivery.pops.waiting
        self.clients = ClientProcessor(core)
        self.roles: Roles
        if isinstance(tables, ReplicatedTables):
            self.roles = join_group(core, tables, self._disk, self.delivery, f"{config.broker_ip1}:{self.port}")
        else:
            self.roles = MasterSlaveRoles(core, self._disk, self.delivery, self._config_path)
            self.server.handle_in_bursts(core.pipeline.flush_early)  # a DLedger group gains more from large batches
        self.admin = BrokerAdmin(core, self._disk, self._config_path, self.roles.renew_promise)
        self.registrar = Registrar(
            core, Addresses(f"{config.broker_ip1}:{self.port}", lambda: self.roles.own_ha_address)
        )
        self.statistics = StatisticsAdmin(
            core, self.pulls, self._disk, lambda: self.roles.remark or self.registrar.remark
        )
        self.roles.on_change = self.pulls.wake_all
        core.pipeline.on_failed = self._store_failed
        store.on_failed = core.pipeline.fail
        store.on_dispatch = self._message_readable
        self._handlers.update(with_degrading_flaws(self._request_table(), config.flaws, config.broker_name, core.loop))
        await self.vip_channel.start(config.bind_address, config.listen_port)
        core.register_now = tables.on_topics_changed = self.registrar.register_now
        core.after_registration = self.registrar.after_registration
        await self.roles.start(self.registrar)
        self._periodic = [
            core.loop.create_task(self._run_periodically(config.flush_consumer_offset_interval, tables.save_offsets)),
            core.loop.create_task(self._run_periodically(config.clean_resource_interval, self._maintain)),
            core.loop.create_task(self._run_periodically(_VERIFY_INTERVAL_MS, self._verify)),
        ]
        if access is not None:
            self._periodic.append(
                core.loop.create_task(self._run_periodically(_ACCOUNTS_INTERVAL_MS, access.reload_if_changed))
            )
        log.event(
            "boot",
            broker=config.broker_name,
            cluster=config.broker_cluster_name,
            broker_id=core.serving.broker_id,
            role=core.serving.role.value,
            address=f"{config.broker_ip1}:{self.port}",
            text=f"The broker[{config.broker_name}, {config.broker_ip1}:{self.port}] boot success.",
        )
        return self.port

    def _open_epoch_history(self, store: MessageStore) -> EpochHistory:
        path = f"{self.config.store_path_root_dir}/config/epochs.json"
        if store.written_end > store.min_offset and not self._disk.exists(path):
            self.log.warning("epochs-missing", path=path, text="this log counts as unrelated to every other one")
        return EpochHistory.open(
            self._disk,
            path,
            log_begin=store.min_offset,
            log_end=store.written_end,
            rng=self._rng,
        )

    async def close(self) -> None:
        """Hand over to another master if possible, unregister, send the waiting replies, and save everything."""
        core = self.core
        await self.roles.hand_over()
        await self.registrar.stop()
        for task in self._periodic:
            task.cancel()
        await asyncio.gather(*self._periodic, return_exceptions=True)
        core.serving.ready = False
        core.generation += 1
        await core.pipeline.drain(_DRAIN_TIMEOUT_S)
        await self.roles.stop()
        self.pulls.stop()
        self.clients.stop()
        self.statistics.stop()
        await core.pipeline.close()
        await self.vip_channel.stop()
        await self.server.stop()
        await core.tables.save_offsets()
        core.tables.fold_journals()
        self.store.close()
        if isinstance(self._disk, RealDisk):
            self._disk.close()
        self.log.event("stopped", broker=self.config.broker_name, end=self.store.written_end)

    def _request_table(self) -> dict[int, Handler]:
        """Return the handler of each request code."""
        core = self.core
        pops = self.delivery.pops
        send = SendProcessor(core, self.delivery)
        offsets = OffsetProcessor(core, pops)
        query = QueryProcessor(core)
        topics = TopicAdmin(core, pops)
        lab = LabProcessor(core, self.roles, self.delivery, self._count_requests)
        groups = GroupAdmin(core, pops, self.statistics.consumed_rate)
        maintenance = MaintenanceAdmin(core, self.roles.replicas)
        code = RequestCode
        table: dict[RequestCode, Handler] = {
            code.SEND_MESSAGE: send.send_v1,
            code.SEND_MESSAGE_V2: send.send_v2,
            code.SEND_BATCH_MESSAGE: send.send_v2,
            code.CONSUMER_SEND_MSG_BACK: send.send_back,
            code.PULL_MESSAGE: self.pulls.pull,
            code.QUERY_MESSAGE: query.by_key,
            code.VIEW_MESSAGE_BY_ID: query.by_id,
            code.QUERY_CONSUMER_OFFSET: offsets.query,
            code.UPDATE_CONSUMER_OFFSET: offsets.update,
            code.SEARCH_OFFSET_BY_TIMESTAMP: offsets.by_time,
            code.GET_MAX_OFFSET: offsets.end,
            code.GET_MIN_OFFSET: offsets.begin,
            code.GET_EARLIEST_MSG_STORETIME: offsets.earliest_time,
            code.GET_ALL_CONSUMER_OFFSET: offsets.all_consumer_offsets,
            code.GET_ALL_DELAY_OFFSET: offsets.all_delay_offsets,
            code.INVOKE_BROKER_TO_RESET_OFFSET: offsets.reset,
            code.HEART_BEAT: self.clients.heartbeat,
            code.UNREGISTER_CLIENT: self.clients.unregister,
            code.CHECK_CLIENT_CONFIG: self.clients.check_config,
            code.GET_CONSUMER_LIST_BY_GROUP: self.clients.consumer_list,
            code.LOCK_BATCH_MQ: self.clients.lock,
            code.UNLOCK_BATCH_MQ: self.clients.unlock,
            code.UPDATE_AND_CREATE_TOPIC: topics.update,
            code.DELETE_TOPIC_IN_BROKER: topics.delete,
            code.GET_ALL_TOPIC_CONFIG: topics.all_topics,
            code.GET_TOPIC_CONFIG: topics.one_topic,
            code.GET_TOPIC_STATS_INFO: topics.statistics,
            code.QUERY_TOPIC_CONSUME_BY_WHO: topics.consumed_by,
            code.GET_SYSTEM_TOPIC_LIST_FROM_BROKER: topics.system_topic_list,
            code.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: groups.update,
            code.DELETE_SUBSCRIPTIONGROUP: groups.delete,
            code.GET_ALL_SUBSCRIPTIONGROUP_CONFIG: groups.all_groups,
            code.GET_SUBSCRIPTIONGROUP_CONFIG: groups.one_group,
            code.GET_CONSUME_STATS: groups.progress,
            code.GET_CONSUMER_CONNECTION_LIST: groups.consumers,
            code.GET_PRODUCER_CONNECTION_LIST: groups.producers,
            code.GET_ALL_PRODUCER_INFO: groups.all_producers,
            code.QUERY_TOPICS_BY_CONSUMER: groups.topics,
            code.QUERY_SUBSCRIPTION_BY_CONSUMER: groups.subscription,
            code.GET_CONSUMER_RUNNING_INFO: groups.running_info,
            code.GET_BROKER_CONSUME_STATS: groups.all_progress,
            code.CONSUME_MESSAGE_DIRECTLY: groups.consume_directly,
            code.CLONE_GROUP_OFFSET: offsets.clone,
            code.GET_BROKER_HA_STATUS: maintenance.ha_status,
            code.DELETE_EXPIRED_COMMITLOG: maintenance.delete_expired,
            code.CLEAN_EXPIRED_CONSUMEQUEUE: maintenance.nothing_to_clean,
            code.CLEAN_UNUSED_TOPIC: maintenance.nothing_to_clean,
            code.GET_BROKER_CONFIG: self.admin.get_config,
            code.UPDATE_BROKER_CONFIG: self.admin.update_config,
            code.GET_BROKER_RUNTIME_INFO: self.statistics.runtime,
            code.VIEW_BROKER_STATS_DATA: self.statistics.traffic,
            code.LAB_STATUS: lab.status,
            code.LAB_CHANGE_ROLE: lab.change_role,
            code.LAB_HOLD_SENDS: lab.hold_sends,
            code.LAB_READ_LOG: lab.read_log,
            code.LAB_READ_INDEX: lab.read_index,
            **self.delivery.handlers(),
        }
        if core.member is not None:
            members = DledgerAdmin(core, core.member)
            table[code.GROUP_CHANGE_MEMBER] = members.change
            table[code.GROUP_TRANSFER] = members.transfer
        if self.config.lite_pull_message_enable:
            table[code.LITE_PULL_MESSAGE] = self.pulls.pull
        return {int(request_code): handler for request_code, handler in table.items()}

    def _count_requests(self) -> int:
        """Return the number of requests without an answer, counting those whose client has disconnected."""
        unanswered = sum(connection.unanswered for connection in self.server.connections)
        return max(unanswered, self.core.pipeline.waiting + self.pulls.parked + len(self._waiting_pops))

    def _handle(self, connection: Connection, command: Command) -> Command | None:
        handler = self._handlers.get(command.code)
        if handler is None:
            if not self._handlers:
                return command.reply(ResponseCode.SERVICE_NOT_AVAILABLE.value, "the broker is starting")
            return unsupported(command)
        try:
            if self.core.serving.outside and command.code not in _SERVED_OUTSIDE_GROUP:
                self.core.check_group_membership()
            return handler(connection, command)
        except RequestError as error:
            return command.reply(error.code, error.remark, error.ext)

    def _message_readable(
        self, topic: str, queue_id: int, next_offset: int, tags_code: int, store_timestamp: int
    ) -> None:
        if topic == SCHEDULE_TOPIC:
            self.delivery.levels.arrived(queue_id, next_offset, store_timestamp)
        elif topic in self._waiting_pops.topics:
            self._waiting_pops.arrived(topic, queue_id)
        if (topic, queue_id) in self.pulls.waiting_queues:
            self.pulls.arrived(topic, queue_id, next_offset, tags_code)

    def _store_failed(self, reason: str) -> None:
        """Unregister because the store has failed, but keep running, so that clients and operators learn the reason."""
        self.core.serving.failed = reason
        self.core.generation += 1
        self.roles.disk_failed(reason)
        self.log.error("store-failed", reason=reason, text="no message is acknowledged any more")
        task = self.core.loop.create_task(self.registrar.withdraw())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _maintain(self) -> None:
        if self.store.failed is not None:
            return
        await self.roles.maintain(self._clock.now_ms())
        if self.store.checkpoint_due:
            await self.store.checkpoint()

    async def _verify(self) -> None:
        grown_bytes = self.store.written_end - self._end_at_verification
        self._end_at_verification = self.store.written_end
        for _ in range(1 if grown_bytes > _VERIFY_BUSY_BYTES else _VERIFY_STEPS):
            if self.store.verify_some():
                await asyncio.sleep(self.verification_pause_s)
                return
            await asyncio.sleep(0)

    async def _run_periodically(self, interval_ms: int, work: Callable[[], Awaitable[None]]) -> None:
        while True:
            await asyncio.sleep(interval_ms / 1000)
            try:
                await work()
            except (StoreFailed, StoreRefused, OSError) as error:
                self.log.error("maintenance-failed", reason=error)


async def run(
    config: BrokerConfig,
    log: EventLog,
    stop: asyncio.Event,
    ready: Callable[[str], None],
    *,
    config_path: str | None = None,
) -> None:
    """Run a broker until `stop` is set. `ready` is called with its address when it serves.

    `config_path` is the file that the settings came from; a change of role is written to it.
    """
    sys.setswitchinterval(_THREAD_SWITCH_S)
    broker = Broker(config, log, config_path=config_path)
    await broker.open()
    ready(f"{config.broker_ip1}:{broker.port}")
    try:
        await stop.wait()
    finally:
        await broker.close()
