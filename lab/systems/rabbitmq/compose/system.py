"""Adapts the lab's RabbitMQ clients and status queries to a user's containers, with their names and passwords."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import quote

from lab.plan.settings.resolved import Resolved
from lab.systems.compose.drivers.interface import Survey
from lab.systems.compose.drivers.logins import Login
from lab.systems.compose.services import Service
from lab.systems.rabbitmq import erlang
from lab.systems.rabbitmq import system as shipped
from lab.systems.rabbitmq.compose.definitions import accounts, cookies, stored_cookies
from lab.systems.rabbitmq.policies import Policy
from lab.systems.system_files.api import Node, Promise, Settings


def url_of(account: Login, address: str, port: int, virtual_host: str) -> str:
    """Return the URL with which a client connects."""
    user, password, host = (quote(part, safe="") for part in (*account, virtual_host))
    return f"amqp://{user}:{password}@{address}:{port}/{host}"


class System(shipped.System):
    """See `lab.systems.system_files.api.MessageSystem`."""

    message_files = "**/mnesia/**/*"

    def __init__(self, survey: Survey, services: Mapping[str, Service]) -> None:
        self._members = survey.members
        self._services = services
        self._surveyed = survey.settings
        self._names = {member.facts["erlang_name"]: name for name, member in survey.members.items()}
        facts = next(iter(survey.members.values())).facts
        self._account = accounts(services[name] for name in survey.members)[int(facts["account"])]
        self._cookie = ""  # the last one that a node has accepted
        self.virtual_host = facts["virtual_host"]
        self.settings = {**shipped.System.settings, **survey.settings}

    def promise(self, settings: Settings, node_count: int) -> Promise:
        """Return the promise of the shipped file."""
        return replace(super().promise(settings, node_count), operated_faults={})  # the containers start as they are

    def new_policies(self, values: Resolved) -> list[Policy]:
        """Return the policies that the plan adds or changes."""
        return [
            policy
            for policy in super().new_policies(values)
            if any(self._surveyed.get(value.key) != value.text for value in policy.members.values())
        ]

    def read_settings(self, node: Node, topic: str) -> dict[str, str | None]:
        """Return those of the queue. The nodes may differ in theirs, of which the survey has taken the weakest."""
        return {key: value for key, value in super().read_settings(node, topic).items() if key.startswith("topic.")}

    def node_named(self, erlang_name: str) -> str:
        """Return the name of the service."""
        return self._names[erlang_name]

    def url(self, node: Node) -> str:
        """Return the node's address with the account that the survey has found."""
        return url_of(self._account, node.address, self._members[node.name].port, self.virtual_host)

    def evaluate(self, node: Node, expression: str) -> Any:
        """Return the value of an Erlang expression on a node."""
        port = int(self._members[node.name].facts["erlang_port"])
        for cookie in filter(None, self._cookies(node)):
            try:
                value = erlang.evaluate(node.address, port, cookie, expression, shipped.EVALUATE_S)
            except erlang.WrongCookieError:
                continue
            self._cookie = cookie
            return value
        raise erlang.WrongCookieError(f"{node.name} accepts none of the cookies in its definition and on its disk")

    def _cookies(self, node: Node) -> Iterator[str]:
        yield self._cookie
        service = self._services[node.name]
        yield from cookies(service, service.text_of)
        yield from stored_cookies(node.store)
