"""The interface of a compose driver, which recognizes one broker product in a user's containers and connects to it.

The lab starts a compose file once to survey it. It offers each listening port to `ComposeDriver.recognize`, and hands
what was recognized to `ComposeDriver.survey`. From the resulting `Survey`, which is plain data, `ComposeDriver.system`
makes a system like that of a system file, without ``program``.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.systems.compose.services import RunningService, Service


@dataclass(frozen=True, slots=True)
class Member:
    """A service that belongs to the cluster."""

    role: str  # the name of one of the system's roles; "broker" holds the messages
    port: int  # it counts as running when it answers `ping` here with at least one byte
    ping: bytes
    facts: Mapping[str, str] = field(default_factory=dict)  # the driver's own notes, such as a node id; no password


@dataclass(frozen=True, slots=True)
class Survey:
    """What the running services have told. It is stored and compared with a later one, so it holds no passwords and
    nothing that differs from start to start, such as addresses and leaders."""

    product: str  # with its version, as it is shown: "Redis 7.0.15"
    members: Mapping[str, Member]  # by the name of the service, in the order of the file
    settings: Mapping[str, str]  # those from which the promise follows; the defaults of the system's `settings`
    left_out: Mapping[str, str] = field(default_factory=dict)  # why a service that speaks the protocol is not a member
    remarks: tuple[str, ...] = ()  # whole sentences for the user, such as which listener the lab's clients use
    partitions: int = 0  # of the load's topic, if the file fixes their number; else the plan decides
    topic_remark: str = ""  # which topic is tested and why, unless the user has settings for it; the result repeats it
    forwarders: tuple[str, ...] = ()  # those of `left_out` that are no servers; without any other, no run is valid


class NotReadyError(Exception):
    """The services have not formed their cluster yet; the lab asks again. The message says what is missing."""


class UnsupportedError(Exception):
    """The product was recognized, but cannot be tested as it is set up. The message says why, and what to do."""


class ComposeDriver(ABC):
    """One product. An instance has no state. `recognize` and `survey` block, each for a few seconds at most."""

    name: str  # as x-brokerlab names it: "nats"
    words: tuple[str, ...] = ()  # a service or an image with one of them in its name may be a part of the product
    programs: str = ""  # a pattern for the names of the programs and scripts that start its servers

    @abstractmethod
    def recognize(self, running: RunningService, port: int) -> bool:
        """Return whether this port speaks one of the product's protocols, even if it asks for a password. Wait about a
        second at most, and raise nothing. After False the lab may ask again, since the server may still be starting."""

    @abstractmethod
    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """Ask the recognized ports of each service for roles and settings. ``running`` has all services that run, also
        those that do not listen yet. Raises NotReadyError (OSError means the same) and UnsupportedError."""

    @abstractmethod
    def system(self, survey: Survey, services: Mapping[str, Service]) -> Any:
        """Return a `lab.systems.system_files.api.MessageSystem`; its ``program`` is never called.

        Its ``roles`` include those of all members, and its ``settings`` those of the survey. Its nodes are named after
        their services, and its calls resolve the names of services; those of ``client`` and ``consumer`` also reach
        the published ports.
        """

    @abstractmethod
    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """Return one sentence with the line that gives a setting this value, and the place where the line belongs:
        "Add `KAFKA_MIN_INSYNC_REPLICAS: 2` to the environment of kafka1, kafka2 and kafka3." Return "" for a setting of
        the lab's clients or of its topic, which --set changes. The lab never changes a setting of a server."""

    def passwords(self, service: Service) -> set[str]:
        """Return the passwords in a definition that this driver might use, so that the lab can mask them."""
        return set()
