"""A fake RocketMQ cluster whose brokers answer `lab monitor` as real ones do, for benchmarks and tests."""

import time
from collections.abc import Mapping
from functools import partial
from typing import Final

import msgspec

from nodes.log import EventLog
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection
from nodes.remoting.server import Handler, RemotingServer, by_code

LOOPBACK: Final = "127.0.0.1"
REPLICAS: Final = 2
QUEUES: Final = 8


class SimulatedCluster:
    """A name server and broker groups of a master and a slave, on loopback. Tests can change their answers."""

    def __init__(self, brokers: int) -> None:
        self.count = brokers
        self.names: dict[str, dict[int, str]] = {}
        self.figures: list[dict[str, str] | None] = []
        """Runtime statistics by number of the broker; even numbers are masters. A broker with None does not answer."""
        self.consumers: list[dict[str, object]] | None = []
        """Answer of the masters to requests for consumer progress; with None they do not answer."""
        self.queue_ends: dict[int, tuple[int, int]] = {}
        """By number of the broker: the end of each queue and the store time of its last message, if not 0."""
        self.settings: dict[str, str] | None = {"brokerRole": "ASYNC_MASTER"}
        """The settings that all brokers report; with None they refuse to."""
        self.slaves_in_sync: int | None = None
        """What the masters report; with None they lack that request, as 4.9 does."""
        self.confirmed_end = 1 << 62
        """How far these slaves have confirmed the log."""
        self.asked: list[int] = []
        self.address = ""
        self.servers: dict[str, RemotingServer] = {}

    async def start(self) -> str:
        """Start all servers and return the address of the name server."""
        for number in range(self.count):
            address = await self._serve(
                {
                    RequestCode.GET_BROKER_RUNTIME_INFO: partial(self._runtime, number),
                    RequestCode.GET_BROKER_CONFIG: self._settings,
                    RequestCode.GET_BROKER_HA_STATUS: self._links,
                    RequestCode.GET_BROKER_CONSUME_STATS: self._consumption,
                    RequestCode.GET_ALL_CONSUMER_OFFSET: self._committed_offsets,
                    RequestCode.GET_ALL_TOPIC_CONFIG: self._topic_settings,
                    RequestCode.GET_TOPIC_STATS_INFO: partial(self._topic_statistics, number),
                }
            )
            group, broker_id = divmod(number, REPLICAS)
            self.names.setdefault(f"broker-{group}", {})[broker_id] = address
            self.figures.append(runtime(master=broker_id == 0))
        self.address = await self._serve(
            {
                RequestCode.GET_BROKER_CLUSTER_INFO: self._clusters,
                RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER: self._topics,
            }
        )
        return self.address

    async def stop(self) -> None:
        """Stop all servers."""
        for server in self.servers.values():
            await server.stop()

    async def _serve(self, handlers: Mapping[int, Handler]) -> str:
        answer = by_code(handlers)

        def handle(connection: Connection, command: Command) -> Command | None:
            self.asked.append(command.code)
            return answer(connection, command)

        server = RemotingServer(handle, log=EventLog("simulated"))
        address = f"{LOOPBACK}:{await server.start(LOOPBACK, 0)}"
        self.servers[address] = server
        return address

    def _clusters(self, connection: Connection, command: Command) -> Command:
        table = {
            name: {
                "cluster": "c",
                "brokerName": name,
                "brokerAddrs": {str(key): address for key, address in members.items()},
            }
            for name, members in self.names.items()
        }
        return _reply(command, {"brokerAddrTable": table, "clusterAddrTable": {"c": list(self.names)}})

    def _topics(self, connection: Connection, command: Command) -> Command:
        return _reply(command, {"topicList": ["orders"]})

    def _runtime(self, number: int, connection: Connection, command: Command) -> Command | None:
        figures = self.figures[number]
        return None if figures is None else _reply(command, {"table": figures})

    def _settings(self, connection: Connection, command: Command) -> Command:
        if self.settings is None:
            return command.reply(ResponseCode.NO_PERMISSION)
        return command.reply(body="".join(f"{key}={value}\n" for key, value in self.settings.items()).encode())

    def _links(self, connection: Connection, command: Command) -> Command:
        if (count := self.slaves_in_sync) is None:
            return command.reply(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
        slaves = [{"slaveAckOffset": self.confirmed_end}] * count
        return _reply(command, {"master": True, "inSyncSlaveNums": count, "haConnectionInfo": slaves})

    def _consumption(self, connection: Connection, command: Command) -> Command | None:
        return None if self.consumers is None else _reply(command, {"consumeStatsList": self.consumers})

    def _committed_offsets(self, connection: Connection, command: Command) -> Command:
        groups = [group for by_group in self.consumers or () for group in by_group]
        return _reply(
            command, {"offsetTable": {f"orders@{group}": dict.fromkeys(range(QUEUES), 0) for group in groups}}
        )

    def _topic_settings(self, connection: Connection, command: Command) -> Command:
        return _reply(command, {"topicConfigTable": {"orders": {}}})

    def _topic_statistics(self, number: int, connection: Connection, command: Command) -> Command:
        end, last_ms = self.queue_ends.get(number, (0, 0))
        row = {"minOffset": 0, "maxOffset": end, "lastUpdateTimestamp": last_ms}
        keys = (_queue_key(f"broker-{number // REPLICAS}", "orders", queue) for queue in range(QUEUES))
        return _reply(command, {"offsetTable": dict.fromkeys(keys, row)})


def runtime(*, master: bool, end: int = 1_000_000, puts: int = 1000) -> dict[str, str]:
    """Return runtime statistics of a broker, with as many entries as a RocketMQ release has."""
    statistics = {
        "brokerRole": "ASYNC_MASTER" if master else "SLAVE",
        "bootTimestamp": "1766000000000",
        "brokerVersionDesc": "V5_3_3",
        "commitLogDiskRatio": "0.31",
        "commitLogMaxOffset": str(end),
        "commitLogMinOffset": "0",
        "consumeQueueDiskRatio": "0.31",
        "getTransferredTps": "10.0 10.0 10.0",
        "putMessageTimesTotal": str(puts),
        "putTps": "10.0 10.0 10.0",
    }
    return statistics | {f"putLatency{number}": "0" for number in range(60)}


def consumption(group: str, topic: str, left: int, broker: str = "broker-0") -> dict[str, object]:
    """Return a master's statistics of one consumer group, in the JSON format of Java brokers."""
    rows = {
        _queue_key(broker, topic, queue): {
            "brokerOffset": left,
            "consumerOffset": 0,
            "lastTimestamp": int(time.time() * 1000),
        }
        for queue in range(QUEUES)
    }
    return {group: [{"consumeTps": 0.0, "offsetTable": rows}]}


def _queue_key(broker: str, topic: str, queue: int) -> str:
    return msgspec.json.encode({"brokerName": broker, "queueId": queue, "topic": topic}).decode()


def _reply(command: Command, value: object) -> Command:
    return command.reply(body=msgspec.json.encode(value))
