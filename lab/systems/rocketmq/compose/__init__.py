"""Recognizes Apache RocketMQ 4.9 and 5.x among the running services of a user's Docker Compose file.

It knows masters and slaves, DLedger groups, and groups with controllers.
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from lab.systems.compose.drivers.interface import ComposeDriver, Survey
from lab.systems.compose.drivers.probing import first_answer
from lab.systems.compose.services import RunningService, Service
from lab.systems.rocketmq.compose.definitions import access_keys, advice_text
from lab.systems.rocketmq.compose.survey import PING, survey_of
from lab.systems.rocketmq.compose.system import System
from nodes.remoting.frame import FrameDecoder, FrameError


class RocketMQComposeDriver(ComposeDriver):
    """Brokers, name servers, controllers and proxies all speak the remoting protocol; the survey tells them apart."""

    name = "rocketmq"
    words = ("rocketmq", "namesrv", "nameserver")
    programs = "mq(broker|namesrv|controller)"

    def recognize(self, running: RunningService, port: int) -> bool:
        """See `ComposeDriver`. Any response counts, also a refusal."""
        try:
            return any(one.is_response for one in FrameDecoder().feed(first_answer(running.address, port, PING)))
        except FrameError:
            return False

    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """See `ComposeDriver`."""
        return asyncio.run(survey_of(recognized, running))

    def system(self, survey: Survey, services: Mapping[str, Service]) -> System:
        """See `ComposeDriver`."""
        return System(survey, services)

    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """See `ComposeDriver`."""
        return advice_text(survey, services, key, value)

    def passwords(self, service: Service) -> set[str]:
        """See `ComposeDriver`."""
        return {key.secret for key in access_keys(service)}


COMPOSE_DRIVER: Final = RocketMQComposeDriver()
