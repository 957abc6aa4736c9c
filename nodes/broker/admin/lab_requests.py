"""Handles the requests that this broker has beyond RocketMQ's: status, change of role, write fence, raw log and index.

The lab uses the last two to compare nodes.
"""

import asyncio
from collections.abc import Callable

from nodes.broker.header_fields import RequestError, int_field, text_field
from nodes.broker.leadership.roles import RoleError, Roles
from nodes.broker.metadata.delay_levels import scheduled_queue
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.json_bodies import encode
from nodes.broker.visibility.deliveries import Deliveries
from nodes.config import BrokerRole
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection
from nodes.replication.master_slave.primary import whole_records
from nodes.topic_names import SCHEDULE_TOPIC, SYSTEM_TOPIC

__all__ = ["LabProcessor"]

_READ_MAX = 8 * 1024 * 1024
"""Largest number of bytes in one answer to LAB_READ_LOG."""
_RECORD_MAX = 16 * 1024 * 1024
_ENTRIES_MAX = 100_000


class LabProcessor:
    """Serves LAB_STATUS, LAB_CHANGE_ROLE, LAB_HOLD_SENDS, LAB_READ_LOG and LAB_READ_INDEX."""

    def __init__(
        self,
        core: BrokerCore,
        roles: Roles,
        deliveries: Deliveries,
        requests: Callable[[], int] = lambda: 0,
    ) -> None:
        self._core = core
        self._roles = roles
        self._deliveries = deliveries
        self._requests = requests
        self._changes: set[asyncio.Task[None]] = set()

    def status(self, connection: Connection, command: Command) -> Command:
        """Request 19001: the role of this node, its log and its queues."""
        core = self._core
        roles = self._roles
        store = self._core.store
        replicas = roles.replicas()
        rule = core.pipeline.rule
        body = {
            "role": core.serving.role.value,
            "brokerId": core.serving.broker_id,
            "brokerName": core.config.broker_name,
            "min": store.min_offset,
            "max": store.written_end,
            "flushed": store.flushed_end,
            "visible": store.visible_end,
            "slaveAck": max((replica.ack for replica in replicas), default=None),
            "slaves": [
                {
                    "id": replica.broker_id,
                    "ack": replica.ack,
                    "connected": replica.connected,
                    "compared": replica.compared,
                    "lag": replica.lag,
                    "peer": replica.peer,
                }
                for replica in replicas
            ],
            "copies": rule.copies if core.serving.role.is_master else 0,
            "flush": core.config.flush_disk_type.value,
            "masterAddress": roles.master_address,
            "waiting": core.pipeline.waiting,
            "requests": self._requests(),
            "delayed": self._delayed() + self._deliveries.timers.outstanding,
            "undecided": self._deliveries.transactions.outstanding,
            "unacknowledged": self._deliveries.pops.table.unacknowledged,
            "queues": {
                f"{bounds.topic}@{bounds.queue_id}": {"min": bounds.min_offset, "max": bounds.max_offset}
                for bounds in store.queues()
                if bounds.topic != SYSTEM_TOPIC
            },
            "state": core.serving.state,
            "failed": core.serving.failed,
            "remark": roles.remark,
            "flaws": sorted(flaw.value for flaw in core.config.flaws),
            **roles.status(),
        }
        return command.reply(body=encode(body))

    def _delayed(self) -> int:
        """Return the number of delayed messages that are not yet safely stored again under their own topics."""
        core = self._core
        ends = (core.store.queue_end(SCHEDULE_TOPIC, scheduled_queue(n)) for n in range(1, len(core.delay_levels) + 1))
        return sum(max(0, end - core.tables.delays.next_offset(level)) for level, end in enumerate(ends, 1) if end)

    def change_role(self, connection: Connection, command: Command) -> Command | None:
        """Request 19002: become master or slave, durably, without a restart."""
        role_name = text_field(command.ext, "brokerRole")
        try:
            role = BrokerRole(role_name)
        except ValueError:
            known_roles = ", ".join(known_role.value for known_role in BrokerRole)
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"unknown role {role_name!r}; known: {known_roles}") from None
        broker_id = int_field(command.ext, "brokerId", 0 if role.is_master else None)
        task = self._core.loop.create_task(self._change_role(connection, command, role, broker_id))
        self._changes.add(task)
        task.add_done_callback(self._changes.discard)
        return None

    def hold_sends(self, connection: Connection, command: Command) -> Command | None:
        """Request 19007: refuse sends for `millis`, while slaves go on copying; 0 accepts sends again."""
        task = self._core.loop.create_task(
            self._fence_writes(connection, command, int_field(command.ext, "millis") / 1000)
        )
        self._changes.add(task)
        task.add_done_callback(self._changes.discard)
        return None

    async def _fence_writes(self, connection: Connection, command: Command, seconds: float) -> None:
        try:
            tables = await self._roles.fence_writes(seconds)
        except RoleError as error:
            connection.reply(command, command.reply(ResponseCode.SYSTEM_ERROR.value, str(error)))
        else:
            body = encode({"epoch": self._core.epoch, "end": self._core.store.written_end, "tables": tables})
            connection.reply(command, command.reply(body=body))

    async def _change_role(self, connection: Connection, command: Command, role: BrokerRole, broker_id: int) -> None:
        try:
            await self._roles.change(role, broker_id)
        except RoleError as error:
            connection.reply(command, command.reply(ResponseCode.SYSTEM_ERROR.value, str(error)))
        else:
            ext = {"epoch": str(self._core.epoch), "brokerId": str(broker_id), "brokerRole": role.value}
            connection.reply(command, command.reply(ext=ext))

    def read_log(self, connection: Connection, command: Command) -> Command:
        """Request 19003: whole records of the commit log from an offset on, with the fillers at the ends of its files.

        For a member of a DLedger group the answer also has the terms of its log (`term@start`, separated by semicolons)
        and the log offset up to which it knows the log to be committed.
        """
        store = self._core.store
        offset = int_field(command.ext, "offset")
        bytes_max = min(int_field(command.ext, "maxBytes", _READ_MAX), _READ_MAX)
        bounds = {"minOffset": str(store.min_offset), "maxOffset": str(store.written_end)}
        if self._core.member is not None:
            group = self._core.member.status()
            bounds["terms"] = ";".join(f"{row.term}@{row.start}" for row in group.rows)
            bounds["committed"] = str(group.committed)
        if not store.min_offset <= offset <= store.written_end:
            ext = {**bounds, "nextOffset": str(store.min_offset)}
            return command.reply(
                ResponseCode.PULL_OFFSET_MOVED.value, f"the log does not have the offset {offset}", ext
            )
        try:
            data = bytes(store.read_log(offset, max(bytes_max, 4)))
            length = whole_records(data)
            if length == 0 and data:
                data = bytes(store.read_log(offset, min(int.from_bytes(data[:4], "big"), _RECORD_MAX)))
                length = whole_records(data)
        except (OSError, ValueError) as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"the log cannot be read at {offset}: {error}") from None
        return command.reply(ext={**bounds, "nextOffset": str(offset + length)}, body=data[:length])

    def read_index(self, connection: Connection, command: Command) -> Command:
        """Request 19004: raw entries of a consume queue, 20 bytes each."""
        ext = command.ext
        store = self._core.store
        topic = text_field(ext, "topic")
        queue_id = int_field(ext, "queueId")
        begin, end = store.queue_bounds(topic, queue_id)
        entries_max = min(max(0, int_field(ext, "maxNum", _ENTRIES_MAX)), _ENTRIES_MAX)
        entries = store.index_entries(topic, queue_id, int_field(ext, "offset"), entries_max)
        return command.reply(ext={"min": str(begin), "max": str(end)}, body=entries)
