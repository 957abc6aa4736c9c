"""Adapts the lab's Kafka clients and status queries to a user's containers, with their ids, listeners and passwords."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from lab.plan.settings.assignments import Assignment
from lab.plan.settings.resolved import Resolved
from lab.systems.compose.drivers.interface import Member, Survey
from lab.systems.compose.drivers.probing import first_answer
from lab.systems.compose.services import Service
from lab.systems.interface.versions import version_numbers
from lab.systems.kafka import system as shipped
from lab.systems.kafka.compose.passwords import logins
from lab.systems.kafka.compose.requests import create_topic
from lab.systems.kafka.compose.survey import ZOOKEEPER_PING, access
from lab.systems.kafka.protocol import active_controller
from lab.systems.kafka.settings import BROKER, CONTROLLER, DECLARED, ZOOKEEPER_SESSION
from lab.systems.kafka.topics import delete_topics, placement, topic_config
from lab.systems.kafka.voters import Voters
from lab.systems.system_files.api import REPLICA, Node, Promise, Role, Settings


class KafkaInContainers(shipped.System):
    """The system that `KafkaComposeDriver.system` returns."""

    message_files = "**/*-[0-9]*/[0-9]*.log"

    def __init__(self, survey: Survey, services: Mapping[str, Service]) -> None:
        self.settings = survey.settings
        self._members = survey.members
        self._version = survey.product.partition(" ")[2]
        self._brokers = {int(one.facts["id"]): name for name, one in survey.members.items() if one.role == "broker"}
        self._has_zookeeper = any(member.role == "zookeeper" for member in survey.members.values())
        other = "zookeeper" if self._has_zookeeper else "controller"
        self.roles = (Role("broker", after=[other], restarts=self._has_zookeeper), Role(other))
        if self._has_zookeeper:
            # Only KRaft forwards the requests to the controller.
            self.hand_over = None  # type: ignore[method-assign, assignment]
            self.election_s += int(survey.settings[ZOOKEEPER_SESSION]) / 1000
        self.access_by_node = {name: self._access(member, services[name]) for name, member in survey.members.items()}

    def _access(self, member: Member, service: Service) -> dict[str, Any]:
        facts = member.facts
        known = access(service, member.port, member.facts.get("login", ""))
        if member.role != "broker":
            return known
        host = "127.0.0.1" if facts["is_published"] == "True" else service.name
        known |= {"id": int(facts["id"]), "names": self._brokers, "server": f"{host}:{facts['client_port']}"}
        known["login"] = {"broker.address.family": "v4"}  # localhost is published without IPv6
        if facts["client_login"]:
            mechanism, number = facts["client_login"].split()
            user, password = logins(service)[int(number)]
            known["login"] |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism}
            known["login"] |= {"sasl.username": user, "sasl.password": password}
        return known

    def promise(self, settings: Settings, node_count: int) -> Promise:
        """Return the shipped promise for the lab's topic, with the voters that this cluster has."""
        promise = super().promise(self._surveyed(settings, node_count), node_count)
        needs = {REPLICA: promise.needs[REPLICA], **self._needed_voters()}
        return replace(promise, needs=needs, replication_port=None)  # the survey does not tell it

    def _surveyed(self, settings: Settings, node_count: int) -> Settings:
        """Return the settings with the servers' version. ZooKeeper's session takes the place of the controller's."""
        values = settings.resolved(DECLARED)
        assignments = list(values.assignments)
        roles = {BROKER: node_count, CONTROLLER: 0}
        if self._has_zookeeper:
            assignments.append(Assignment("broker.session.timeout.ms", values[ZOOKEEPER_SESSION]))
        context = replace(values.context, version=version_numbers(self._version), roles=roles, configures_servers=False)
        surveyed = Settings.of(settings, Resolved(DECLARED, assignments, context))
        surveyed.roles = roles
        surveyed.group = settings.group
        surveyed.library = settings.library
        surveyed.workload = settings.workload
        return surveyed

    def _needed_voters(self) -> dict[str, int]:
        """Return how many nodes of each role must work, whichever they are, so that a majority of the voters does."""
        apart = [member.role for member in self._members.values() if member.role != "broker"]
        combined = sum(member.facts.get("is_voter") == "True" for member in self._members.values())
        return Voters(self.roles[1].name, len(apart), combined).needs(len(self._brokers))

    def create(self, node: Node, topic: str) -> None:
        """Ask one broker after the other to create the topic."""
        values = self._surveyed(node.settings, len(node.peers)).resolved(DECLARED)
        brokers = placement(values, list(self._brokers), node.partitions)
        for broker in self._peers_of(node):
            if create_topic(broker, topic, brokers, topic_config(values)):
                return
        raise ConnectionError("no broker is the controller")

    def delete_topics(self, node: Node) -> None:
        delete_topics(node, self._peers_of(node))

    def _peers_of(self, node: Node) -> list[Node]:
        return [
            replace(node, name=name, address=address, access=self.access_by_node[name])
            for name, address in node.peers.items()
        ]

    def leads(self, node: Node) -> bool:
        """Return whether this is the active controller, or the leader of ZooKeeper."""
        if self._has_zookeeper:
            answer = first_answer(node.address, node.access["port"], ZOOKEEPER_PING)
            return b"Mode: leader" in answer or b"Mode: standalone" in answer
        return "login" in self._members[node.name].facts and active_controller(node) is not None

    read_settings = None  # type: ignore[assignment]  # the servers' settings are surveyed, and never changed
