"""Masters and name servers on loopback that store nothing, and fail in a chosen way."""

import contextlib
import json
import socket
from enum import StrEnum

from nodes.log import EventLog
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.server import RemotingServer

LOOPBACK = "127.0.0.1"


class Failure(StrEnum):
    REFUSED = "refused-connection"
    SILENT = "silent-host"
    PAUSED = "paused-broker"
    BUSY = "busy-broker"
    NO_SLAVE = "missing-slave"
    SILENT_NAME_SERVER = "silent-name-server"


class Server(RemotingServer):
    """Answers sends as a broker, and route queries as a name server."""

    def __init__(self, cluster):
        super().__init__(self._answer, log=EventLog("fake"))
        self._cluster = cluster
        self._failure = None
        self.port = 0

    @property
    def address(self):
        return f"{LOOPBACK}:{self.port}"

    async def fail(self, failure):
        self._failure = failure
        if failure is Failure.REFUSED:
            await self.stop()
        elif failure is Failure.SILENT:  # the kernel drops each SYN for a listener whose backlog is full
            self._server.close()
            self._cluster.enter_context(socket.create_server((LOOPBACK, self.port), backlog=0))
            filler = self._cluster.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex((LOOPBACK, self.port))

    def _answer(self, connection, command):
        if self._failure in (Failure.SILENT, Failure.PAUSED):
            return None
        if command.code == RequestCode.GET_ROUTEINFO_BY_TOPIC:
            self._cluster.name_server_in_use = self
            masters = self._cluster.masters.get(command.ext["topic"])
            return command.reply(body=route_to(masters)) if masters else command.reply(ResponseCode.TOPIC_NOT_EXIST)
        if command.code != RequestCode.SEND_MESSAGE_V2:
            return command.reply()
        if self._failure is Failure.BUSY:
            return command.reply(ResponseCode.SYSTEM_BUSY, "[TIMEOUT_CLEAN_QUEUE]broker busy")
        code = ResponseCode.SLAVE_NOT_AVAILABLE if self._failure is Failure.NO_SLAVE else ResponseCode.SUCCESS
        return command.reply(code, ext={"msgId": "0" * 32, "queueId": command.ext["e"], "queueOffset": "0"})


def route_to(masters):
    brokers = [{"brokerName": name, "cluster": "c", "brokerAddrs": {"0": masters[name].address}} for name in masters]
    queues = [{"brokerName": name, "readQueueNums": 2, "writeQueueNums": 2, "perm": 6} for name in masters]
    return json.dumps({"brokerDatas": brokers, "queueDatas": queues, "filterServerTable": {}}).encode()


class FailingServers(contextlib.AsyncExitStack):
    """Each topic has its own masters, so that several failures can be tried at once."""

    def __init__(self):
        super().__init__()
        self.masters = {}
        self.name_server_in_use = None

    async def new_server(self):
        server = Server(self)
        server.port = await server.start(LOOPBACK, 0)
        self.push_async_callback(server.stop)
        return server

    async def add_topic(self, topic, groups):
        self.masters[topic] = {name: await self.new_server() for name in ("broker-a", "broker-b")[:groups]}

    async def fail(self, topic, failure):
        """Let broker-a fail. A silent name server matters only if a route changes, so broker-a then moves."""
        master = self.masters[topic]["broker-a"]
        if failure is Failure.SILENT_NAME_SERVER:
            await self.name_server_in_use.fail(Failure.SILENT)
            self.masters[topic]["broker-a"] = await self.new_server()
            failure = Failure.REFUSED
        await master.fail(failure)
