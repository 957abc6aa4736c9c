"""Lets a user's broker adapter (system file) inherit from the lab's own adapter for Kafka, NATS, RabbitMQ or Valkey."""

from importlib import import_module
from typing import Any

from lab.errors import PlanError, SetupError
from lab.plan.synonyms import nearest
from lab.plan.system_names import SHIPPED_SYSTEMS
lazy from lab.systems import servers
lazy from lab.systems.servers import missing_text


def check_shipped(name: str) -> None:
    """Raise PlanError unless a system file of this name comes with the lab."""
    if name not in SHIPPED_SYSTEMS:
        raise PlanError(f"no shipped system is called {name}{nearest(name, SHIPPED_SYSTEMS)}")


def shipped_system(name: str) -> Any:
    """Return the class ``System`` of a shipped system such as "kafka". A subclass may rely on the members that the
    manual describes for system files. Raises PlanError for an unknown name, and SetupError without its library."""
    check_shipped(name)
    if not servers.has_client_library(name):
        raise SetupError(missing_text(name, ""))
    return import_module(f"lab.systems.{name}.system").System


def system_in_mode(system: Any, mode: str) -> Any:
    """Return the object with the methods of a system in one of its modes. If the system only inherits ``in_mode``, what
    its class overrides also holds in that mode."""
    own_class = type(system)
    of_mode = system.in_mode(mode) if hasattr(system, "in_mode") else system
    if isinstance(of_mode, own_class) or "in_mode" in vars(own_class):
        return of_mode
    return type(own_class.__name__, (own_class, type(of_mode)), {})()
