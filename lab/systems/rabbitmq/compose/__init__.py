"""Recognizes RabbitMQ 3.10 to 4.2 among the running services of a user's Docker Compose file.

It asks the nodes in Erlang, so it needs their cookie and no plugin.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from lab.systems.compose.drivers.interface import ComposeDriver, Survey
from lab.systems.compose.drivers.phrases import listed
from lab.systems.compose.drivers.probing import first_answer
from lab.systems.compose.services import RunningService, Service
from lab.systems.rabbitmq.compose.definitions import cookies, port_mapper, written_accounts
lazy from lab.systems.rabbitmq.compose.survey import survey_of
lazy from lab.systems.rabbitmq.compose.system import System


class RabbitMQComposeDriver(ComposeDriver):
    """Its survey and its system need the library aio-pika."""

    name = "rabbitmq"
    words = ("rabbit",)
    programs = "rabbitmq-server"

    def recognize(self, running: RunningService, port: int) -> bool:
        """See `ComposeDriver`. A proxy in front of the nodes answers AMQP too, but has no port mapper of Erlang."""
        is_erlang = port_mapper(running.service) in running.ports
        return is_erlang and first_answer(running.address, port, b"AMQP\x09\x09\x09\x09").startswith(b"AMQP")

    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """See `ComposeDriver`."""
        return survey_of(recognized, running)

    def system(self, survey: Survey, services: Mapping[str, Service]) -> Any:
        """See `ComposeDriver`."""
        return System(survey, services)

    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """See `ComposeDriver`."""
        if key.startswith(("topic.", "client.")):
            return ""
        return (
            f"Set `{key} = {value}` in the file rabbitmq.conf of {listed(services[name] for name in survey.members)}."
        )

    def passwords(self, service: Service) -> set[str]:
        """See `ComposeDriver`. The cookie gives all rights on a node."""
        return {*cookies(service, service.text_of), *(account.password for account in written_accounts(service))}


COMPOSE_DRIVER: Final = RabbitMQComposeDriver()
