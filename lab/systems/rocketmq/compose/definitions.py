"""Reads from RocketMQ's Docker Compose services what no node reports: access keys, and where settings are written."""

import contextlib
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

from lab.systems.compose.drivers.interface import Survey
from lab.systems.compose.drivers.logins import given_logins
from lab.systems.compose.drivers.phrases import all_of, listed, shown_path
from lab.systems.compose.services import Service
from nodes.acl.accounts import UnreadableAccountFile, read_accounts
from nodes.remoting.signature import AccessKey

BROKER: Final = "broker"
NAME_SERVER: Final = "nameserver"
CONTROLLER: Final = "controller"
CONTROLLER_KEYS: Final = ("enableElectUncleanMaster",)
_CONFIGURATION: Final = re.compile(
    r"(?:mq(?:broker|namesrv|controller)|Startup|\bbroker)\b.*?\s(?:-b?c|--configFile)\s+([^\s;&|'\"]+)"
)
_FIRST_USER: Final = re.compile(r"^\s*initAuthenticationUser\s*[=:]\s*(\{.*\})", re.MULTILINE)


def configuration_path(commands: Iterable[Sequence[str]]) -> str:
    """Return the file that one of these command lines gives to a node with -c; an empty string if there is none."""
    return next((found[1] for command in commands if (found := _CONFIGURATION.search(" ".join(command)))), "")


def access_keys(service: Service) -> list[AccessKey]:
    """Return the keys in a service's definition: that of x-brokerlab, the first user of RocketMQ 5.3's access control,
    and the accounts of the older one, administrators first."""
    keys = [AccessKey(*login) for login in given_logins(service)]
    path = configuration_path([service.argv])
    if found := _FIRST_USER.search((service.text_of(path) if path else None) or ""):
        with contextlib.suppress(ValueError, KeyError):  # the broker cannot read it either
            user = json.loads(found[1])
            keys.append(AccessKey(str(user["username"]), str(user["password"])))
    with contextlib.suppress(UnreadableAccountFile, OSError):  # the broker's refusal then asks for x-brokerlab
        accounts = read_accounts(_account_files(service)).by_key.values()
        keys += [AccessKey(one.key, one.secret.decode()) for one in sorted(accounts, key=lambda one: not one.admin)]
    return keys


def first_access_key(services: Iterable[Service]) -> AccessKey | None:
    """Return the key with which the lab signs its requests. A cluster without access control ignores it."""
    return next((key for service in services for key in access_keys(service)), None)


def advice_text(survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
    """Return the sentence that names the line for a property, and the files of the nodes that have another value."""
    if key.startswith(("topic.", "client.")):
        return ""
    is_for_controllers = key in CONTROLLER_KEYS
    members = {
        name: member
        for name, member in survey.members.items()
        if ("controller_port" in member.facts if is_for_controllers else member.role == BROKER)
    }
    differing = {name: member for name, member in members.items() if member.facts.get(key) != value}
    places = []
    without_file = []
    for name, member in (differing or members).items():
        if not (path := member.facts.get("configuration")):
            without_file.append(services[name])
        elif (mounted := services[name].mounted_file(path)) is not None:
            places.append(shown_path(mounted))
        else:
            places.append(f"the file {path} of {name}")
    if without_file:
        places.append(f"a new file, which you mount into {listed(without_file)} and name there with `-c FILE`")
    return f"Set `{key}={value}` in {all_of(places)}."


def _account_files(service: Service) -> list[Path]:
    """Return the mounted files that RocketMQ reads accounts from, wherever the image has its home."""
    files = []
    for volume in (volume for volume in service.volumes if volume.kind == "bind"):
        source = Path(volume.source)
        target = Path(volume.target)
        if target.name == "plain_acl.yml" or target.parent.name == "acl":
            files.append(source)
        elif target.name == "acl":
            files += sorted(source.glob("*.y*ml"))
        elif target.name == "conf":
            files += [*sorted(source.glob("acl/*.y*ml")), *source.glob("plain_acl.yml")]
    return files
