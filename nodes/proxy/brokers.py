"""The proxy's view of the cluster: routes, the settings of topics and consumer groups, and requests to masters."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.exchange import CallEnded
from nodes.client.outcomes import LocalCode
from nodes.client.results import CommandFailed
from nodes.client.routes import TopicRoute
from nodes.proxy.config import ProxyConfig
from nodes.proxy.schema import MessageType
from nodes.proxy.status import Code, Refusal, refusal_for
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request
from nodes.topic_names import group_name_problem, topic_name_problem

__all__ = ["ASK_S", "Brokers", "GroupSettings", "check_group", "check_topic"]

ASK_S: Final = 3.0
"""How long a request to a broker may take if the client's call has no earlier deadline."""
_SLOW_S: Final = 0.3
"""After so long without an answer the route is queried, since the master may have changed."""
_RETRY_PAUSE_S: Final = 0.05
_IDLE_S: Final = 300.0
"""A topic or group that no client has used for so long is forgotten."""
_NOT_PROCESSED: Final = (LocalCode.CONNECT_FAILED, LocalCode.NOT_SENT, ResponseCode.SERVICE_NOT_AVAILABLE)
"""Results which prove that a request had no effect, and which a change of master explains."""
_NEVER_S: Final = 1e9
_TOPICS_TRIED: Final = 8
_TOPIC_OF_EVERY_BROKER: Final = "SELF_TEST_TOPIC"


class GroupSettings(msgspec.Struct, frozen=True, rename="camel"):
    """The part of a consumer group's settings that the proxy needs (RocketMQ class SubscriptionGroupConfig)."""

    consume_message_orderly: bool = False
    retry_max_times: int = 16
    group_retry_policy: dict[str, Any] = {}


class _TopicSettings(msgspec.Struct, frozen=True):
    attributes: dict[str, str] = {}


@dataclass(slots=True)
class _Cached:
    """Settings that a master reported, and the event loop's time at which they were last asked for."""

    value: Any
    asked_s: float


def check_topic(topic: str) -> str:
    """Return the name of a topic. Raises Refusal if it is not valid."""
    if problem := topic_name_problem(topic):
        raise Refusal(Code.ILLEGAL_TOPIC, problem)
    return topic


def check_group(group: str) -> str:
    """Return the name of a consumer group. Raises Refusal if it is not valid."""
    if problem := group_name_problem(group):
        raise Refusal(Code.ILLEGAL_CONSUMER_GROUP, problem)
    return group


class Brokers:
    """Finds the masters of topics and sends requests to them. Its methods raise Refusal.

    Deadlines are times of the event loop. Routes and settings that are known stay in use while nobody answers.
    """

    def __init__(self, config: ProxyConfig) -> None:
        self._refresh_s = config.route_refresh_s
        self.client = Client(ClientConfig(name_servers=config.name_servers, poll_name_server_interval_s=_NEVER_S))
        self._used_s: dict[str, float] = {}  # when each topic was last used
        self._settings: dict[tuple[int, str], _Cached] = {}  # by the code of the request, and the topic or group

    def now_s(self) -> float:
        """Return the time of the event loop."""
        return self.client.loop.time()

    async def route(self, topic: str, *, fresh: bool = False) -> TopicRoute:
        """Return the route of a topic. With ``fresh`` the name servers are asked even if it is known."""
        route = self.client.routes.route(topic)
        if route is None or fresh or topic not in self._used_s:
            try:
                await self.client.queries.refresh(check_topic(topic))
            except CommandFailed as error:
                if route is None or (fresh and error.code == ResponseCode.TOPIC_NOT_EXIST):
                    raise refusal_for(error.code, f"route of {topic}", error.reason) from None
            route = self.client.routes.route(topic)
            assert route is not None
        self._used_s[topic] = self.now_s()
        return route

    async def check_broker(self, broker_name: str, topic: str) -> None:
        """Make sure that the route of a topic is known, and that a broker group which a client names exists."""
        await self.route(topic)
        if not self.client.routes.addresses(broker_name):
            raise Refusal(Code.BAD_REQUEST, f"no broker group is called {broker_name[:255]!r}")

    async def any_topic(self, preferred: list[str]) -> str:
        """Return a topic whose masters can be asked about a consumer group: the first of ``preferred`` that exists, or
        else one that is in use, since a consumer may start without subscriptions."""
        for topic in [*preferred[:_TOPICS_TRIED], *list(self._used_s)[:_TOPICS_TRIED], _TOPIC_OF_EVERY_BROKER]:
            with contextlib.suppress(Refusal):
                await self.route(topic)
                return topic
        raise Refusal(Code.TOPIC_NOT_FOUND, "the name servers know none of the consumer's topics")

    async def message_types(self, topic: str, deadline_s: float, *, fresh: bool = False) -> tuple[MessageType, ...]:
        """Return the types of messages that a topic accepts: NORMAL unless its attribute message.type names another."""
        ext = {"topic": topic, "lo": "true"}
        key = (RequestCode.GET_TOPIC_CONFIG, topic)
        settings = await self._ask_settings(key, ext, _TopicSettings, topic, deadline_s, fresh)
        name = settings.attributes.get("message.type", "")
        return tuple(MessageType) if name == "MIXED" else (MessageType.__members__.get(name, MessageType.NORMAL),)

    async def group(self, group: str, topic: str, deadline_s: float, *, fresh: bool = False) -> GroupSettings:
        """Return the settings of a consumer group, as a master of the topic has them."""
        key = (RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, check_group(group))
        settings: GroupSettings = await self._ask_settings(
            key, {"group": group}, GroupSettings, topic, deadline_s, fresh
        )
        return settings

    async def call(
        self, choose: Callable[[], tuple[str, Command]], topic: str, deadline_s: float, held_s: float = 0.0
    ) -> Command:
        """Send a request to a master and return its answer, whatever the code.

        ``choose`` returns the name of a broker group and the request. It is called again, until the deadline, as long
        as the request certainly had no effect because the group has no master that serves. The broker may hold the
        request for ``held_s`` before its answer counts as slow.
        """
        client = self.client
        while True:
            broker_name, command = choose()
            address = client.routes.master(broker_name)
            if address is None:
                failure = Refusal(Code.INTERNAL_SERVER_ERROR, f"{broker_name} has no master")
                client.queries.refresh_broker(broker_name, topic)
            else:
                command.ext.setdefault("bname", broker_name)
                try:
                    answer = await client.exchange.call(
                        broker_name, address, topic, command, deadline_s, held_s + _SLOW_S
                    )
                except CallEnded as ended:
                    failure = refusal_for(ended.code, address, ended.reason)
                    if ended.code not in _NOT_PROCESSED:
                        raise failure from None
                else:
                    client.queries.handle_not_master(answer, broker_name, topic)
                    if answer.code not in _NOT_PROCESSED:
                        return answer
                    failure = refusal_for(answer.code, address, answer.remark)
            if self.now_s() + 2 * _RETRY_PAUSE_S >= deadline_s:
                raise failure
            await asyncio.sleep(_RETRY_PAUSE_S)

    async def call_ok(self, broker_name: str, topic: str, code: int, ext: dict[str, str], deadline_s: float) -> Command:
        """Send a request about a topic to the master of one broker group, and return its answer if that is SUCCESS."""
        await self.check_broker(broker_name, topic)
        answer = await self.call(lambda: (broker_name, request(code, ext)), topic, deadline_s)
        if answer.code != ResponseCode.SUCCESS:
            raise refusal_for(answer.code, broker_name, answer.remark)
        return answer

    async def _ask_settings(
        self, key: tuple[int, str], ext: dict[str, str], shape: type, topic: str, deadline_s: float, fresh: bool
    ) -> Any:
        """Return cached settings, and renew old ones in the background. Wait for a master's answer if none are cached,
        and for a moment with ``fresh``."""

        async def ask(until_s: float) -> Any:
            names = [queues.broker_name for queues in (await self.route(topic)).queues]
            if not names:
                raise Refusal(Code.TOPIC_NOT_FOUND, f"no broker has queues of {topic}")
            broker_name = next((name for name in names if self.client.routes.master(name)), names[0])
            answer = await self.call_ok(broker_name, topic, key[0], ext, until_s)
            try:
                value: Any = msgspec.json.decode(answer.body, type=shape)
            except msgspec.DecodeError as error:
                raise refusal_for(LocalCode.GARBLED_REPLY, broker_name, str(error)) from None
            self._settings[key] = _Cached(value, self.now_s())
            return value

        async def renew(until_s: float) -> None:
            with contextlib.suppress(Refusal):
                await ask(until_s)

        cached = self._settings.get(key)
        if cached is None:
            return await ask(deadline_s)
        if fresh:
            await renew(min(deadline_s, self.now_s() + _SLOW_S))
        elif self.now_s() - cached.asked_s >= self._refresh_s:
            cached.asked_s = self.now_s()
            self.client.spawn(renew(self.now_s() + ASK_S))
        return self._settings.get(key, cached).value

    async def refresh_routes(self) -> None:
        """Keep the routes of the topics in use up to date, until the task is cancelled."""
        while True:
            await asyncio.sleep(self._refresh_s)
            oldest_s = self.now_s() - max(_IDLE_S, 2 * self._refresh_s)
            self._used_s = {topic: used_s for topic, used_s in self._used_s.items() if used_s >= oldest_s}
            self._settings = {key: cached for key, cached in self._settings.items() if cached.asked_s >= oldest_s}
            for topic in list(self._used_s):
                with contextlib.suppress(CommandFailed):
                    await self.client.queries.refresh(topic)
