"""Checks the settings in force, and turns them into the options of a stream and of its clients."""

import inspect
import re
from typing import Any, Final

lazy from nats.aio.client import Client as Connection

from checkers.text.formatting import spelling_hint
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.nats.settings import DECLARED
from lab.systems.nats.units import api_value
from lab.systems.system_files.api import (
    Settings,
)

RESERVED: Final = (  # the settings that the lab must set itself
    "server_name listen host port http http_port jetstream cluster jetstream.store_dir cluster.name cluster.listen "
    "cluster.routes topic.name client.servers"
)
USUAL_OF_STREAM: Final = (
    "num_replicas storage retention discard discard_new_per_subject duplicate_window compression persist_mode subjects "
    "max_consumers max_msgs max_bytes max_age max_msgs_per_subject max_msg_size deny_delete deny_purge description "
    "allow_direct allow_rollup_hdrs allow_msg_ttl allow_msg_counter allow_msg_schedules allow_atomic mirror_direct"
)
CLIENT_CHOICES: Final = {
    "ack_policy": ("explicit", "all", "none"),
    "deliver_policy": ("all", "last", "new"),
    "message_ids": ("true", "false"),
}
CLIENT_MINIMA: Final = {
    "retries": 0,
    "ack_wait": 1,
    "max_deliver": -1,
    "max_ack_pending": -1,
    "batch": 1,
    "inactive_threshold": 0,
}
BARE_NANOSECONDS_FROM: Final = 10**6
"""A smaller ack_wait without a unit was hardly meant as nanoseconds."""
OF_THE_LABS_CLIENTS: Final = (*CLIENT_CHOICES, *CLIENT_MINIMA)
"""All other settings of [client] are arguments of nats.connect."""


def checked_values(settings: Settings) -> Resolved:
    """Return the values in force. Raises ValueError for a key that cannot work."""
    values = settings.resolved(DECLARED)
    for key in settings.given:
        if key.lower() in RESERVED.split() or not re.fullmatch(r"[\w.-]+", key):
            raise ValueError(f"{key}: the lab cannot run NATS with this setting")
    known = {*inspect.signature(Connection.connect).parameters, *OF_THE_LABS_CLIENTS}
    for name in values.table(Scope.CLIENT).keys() - known:
        raise ValueError(f"client.{name}: nats.connect has no such argument{spelling_hint(name, known)}")
    for name in values.table(Scope.TOPIC).keys() - set(USUAL_OF_STREAM.split()):  # the server knows further ones
        if hint := spelling_hint(name, USUAL_OF_STREAM.split(), 0.8):
            raise ValueError(f"a stream has no setting {name!r}{hint}")
    return values


def stream_config(values: Resolved) -> dict[str, Any]:
    """Return the fields of the request that creates a stream."""
    return {name: api_value(text) for name, text in values.table(Scope.TOPIC).items()}


def client_options(values: Resolved) -> dict[str, Any]:
    """Return the settings of sends and consumers, defaults included. Raises ValueError for a value that cannot work."""
    options = {}
    for name in OF_THE_LABS_CLIENTS:
        text = values[f"client.{name}"]
        options[name] = value = api_value(text)
        lacks_unit = name == "ack_wait" and text.isdecimal() and int(text) < BARE_NANOSECONDS_FROM
        if name in CLIENT_MINIMA and (type(value) is not int or value < CLIENT_MINIMA[name] or lacks_unit):
            expected = (
                "a duration such as 5s"
                if name in ("ack_wait", "inactive_threshold")
                else f"a whole number from {CLIENT_MINIMA[name]} on"
            )
            raise ValueError(f"client.{name}={text}: write {expected}")
        if name in CLIENT_CHOICES and text not in CLIENT_CHOICES[name]:
            raise ValueError(f"client.{name}={text}: write {' or '.join(CLIENT_CHOICES[name])}")
    return options


def connect_arguments(values: Resolved) -> dict[str, Any]:
    """Return those settings of [client] that are arguments of nats.connect."""
    return {
        name: text if DECLARED[f"client.{name}"].secret else api_value(text)
        for name, text in values.table(Scope.CLIENT).items()
        if name not in OF_THE_LABS_CLIENTS
    }
