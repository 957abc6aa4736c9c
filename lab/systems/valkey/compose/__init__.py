"""Recognizes a Valkey or Redis master, its replicas and any Sentinels among the services of a Docker Compose file."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from lab.plan.settings.declared import Scope
from lab.systems.compose.drivers.interface import ComposeDriver, Survey
from lab.systems.compose.drivers.phrases import all_of, listed, sentence, shown_path
from lab.systems.compose.drivers.probing import first_answer
from lab.systems.compose.services import RunningService, Service
from lab.systems.valkey.compose.passwords import logins
from lab.systems.valkey.settings import DECLARED, is_of_sentinel
lazy from lab.systems.valkey.compose.survey import survey as survey_of
lazy from lab.systems.valkey.compose.system import ValkeyInContainers


class ValkeyComposeDriver(ComposeDriver):
    """Any server may become the master, so the promise follows from the weakest settings among them."""

    name = "valkey"
    words = ("valkey", "redis", "keydb", "sentinel")
    programs = r"(valkey|redis|keydb)-(server|sentinel)"

    def recognize(self, running: RunningService, port: int) -> bool:
        """See `ComposeDriver`."""
        answer = first_answer(running.address, port, b"PING\r\n")
        return answer.startswith((b"+PONG", b"-NOAUTH", b"-NOPERM", b"-DENIED", b"-LOADING", b"-MASTERDOWN"))

    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """See `ComposeDriver`."""
        return survey_of(recognized, running)

    def system(self, survey: Survey, services: Mapping[str, Service]) -> Any:
        """See `ComposeDriver`."""
        return ValkeyInContainers(survey, services)

    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """See `ComposeDriver`. An option overrules the configuration file, so a line in the file helps only without
        one."""
        if DECLARED.scope_of(key) is not Scope.SERVER:
            return ""
        if is_of_sentinel(name := DECLARED.name_of(key)):
            return f"Set {name.removeprefix('sentinel.')} to {value} in the configuration of the Sentinels."
        servers = {one: member.facts for one, member in survey.members.items() if member.role == "broker"}
        files: list[str] = []
        groups: dict[str, list[Service]] = {}
        for one in [one for one, facts in servers.items() if facts.get(name) != value] or servers:
            service = services[one]
            path = servers[one].get("configuration")
            flags = "VALKEY_EXTRA_FLAGS" if "valkey" in survey.product.lower() else "REDIS_EXTRA_FLAGS"
            if re.search(rf"--{re.escape(key)}\b", " ".join(service.argv)):
                step = f"change `--{key}` to `--{key} {value}` in the command"
            elif path and (file := service.mounted_file(path)):
                files.append(shown_path(file))
                continue
            elif service.command is None and "BITNAMI_APP_NAME" in service.environment:
                step = f"add `--{key} {value}` to the variable {flags}"
            else:
                step = f"add `--{key} {value}` to the command"
            groups.setdefault(step, []).append(service)
        steps = [f"add `{key} {value}` to the end of {all_of(files)}"] if files else []
        return sentence([*steps, *(f"{step} of {listed(group)}" for step, group in groups.items())])

    def passwords(self, service: Service) -> set[str]:
        """See `ComposeDriver`."""
        return {login.password for login in logins(service)} - {""}


COMPOSE_DRIVER: Final = ValkeyComposeDriver()
