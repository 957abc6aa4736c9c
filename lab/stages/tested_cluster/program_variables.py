"""Builds the environment variables that give the cluster's addresses and logins to users' applications and commands."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Protocol

from lab.errors import PlanError
from lab.infrastructure import Hosts
from lab.plan.plan import Plan
from lab.plan.synonyms import nearest
from lab.plan.topology import Topology
from lab.systems.interface.contract import System
from nemesis.command_step import TARGET_VARIABLES, expanded_arguments, variable_names


class StartedCluster(Protocol):
    """The parts of a `TestCluster` that programs are told about."""

    plan: Plan
    topology: Topology
    hosts: Hosts
    system: System

    def address_of(self, node: str) -> str:
        """Return the address ``ip:port`` at which a node serves."""
        ...


@dataclass(frozen=True, slots=True)
class Invocation:
    """A command for one target. Both fields may have secrets."""

    argv: tuple[str, ...]
    variables: dict[str, str]


def program_variables(cluster: StartedCluster) -> dict[str, str]:
    """Return the environment variables that tell a program the cluster's addresses and logins, without empty ones."""
    guide = cluster.system.abilities.guide  # tells users how to connect; None if the system has none
    brokers = ",".join(map(cluster.address_of, cluster.topology.brokers))
    variables = {**(guide().environment if guide else {}), "BROKERS": brokers, **cluster.system.environment()}
    return {name: value for name, value in variables.items() if value}


def invocation(cluster: StartedCluster, argv: Iterable[str], target_node: str) -> Invocation:
    """Return a command's arguments with their variables expanded, and all variables for its environment.

    ``target_node`` is empty for a command without a target. Raises PlanError for a variable that the cluster does not
    have.
    """
    argv = tuple(argv)
    load = cluster.plan.load
    variables = {**program_variables(cluster), "TOPIC": load.topic, "GROUP": load.group}
    if target_node:
        address = cluster.address_of(target_node)
        host, _, port = address.rpartition(":")
        variables |= dict(zip(TARGET_VARIABLES, (target_node, address, host, port), strict=True))
    for name in variable_names(argv):
        if name not in variables:
            raise PlanError(f"${{{name}}} is no variable of this cluster{nearest(name, sorted(variables))}")
    return Invocation(expanded_arguments(argv, variables), variables)
