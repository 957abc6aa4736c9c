"""Recognizes Apache Kafka, with KRaft or ZooKeeper, among the running services of a user's Docker Compose file."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from lab.plan.settings.declared import Scope
from lab.systems.compose.drivers.interface import ComposeDriver, Survey
from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.drivers.phrases import all_of, listed, sentence, shown_path
from lab.systems.compose.drivers.probing import first_answer
from lab.systems.compose.services import RunningService, Service
from lab.systems.kafka.compose.first_bytes import API_VERSIONS, TLS_ALERT
from lab.systems.kafka.compose.passwords import logins
from lab.systems.kafka.settings import DECLARED
lazy from lab.systems.kafka.compose.survey import survey as survey_of
lazy from lab.systems.kafka.compose.system import KafkaInContainers

OWN_VARIABLE: Final = re.compile(r"(KAFKA_(?:CFG_)?)(?:\w*LISTENERS|NODE_ID|BROKER_ID|PROCESS_ROLES|ZOOKEEPER_CONNECT)")


class KafkaComposeDriver(ComposeDriver):
    """ZooKeeper alone is not recognized, since other products use it, too. The brokers tell where theirs is."""

    name = "kafka"
    words = ("kafka", "zookeeper", "kraft")
    programs = r"(kafka|zookeeper)-server-start(\.sh)?|zkServer\.sh|(confluent|kafka)/docker/run"

    def recognize(self, running: RunningService, port: int) -> bool:
        """See `ComposeDriver`. A listener with TLS counts if Kafka runs there, so that the survey can explain its
        refusal."""
        answer = first_answer(running.address, port, API_VERSIONS)
        if answer.startswith(TLS_ALERT):
            return any("kafka.Kafka" in command for command in running.commands)
        return len(answer) > 14 and answer[:2] == bytes(2) and answer[4:10] == b"\0\0\0\1\0\0"

    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """See `ComposeDriver`."""
        return survey_of(recognized, running)

    def system(self, survey: Survey, services: Mapping[str, Service]) -> Any:
        """See `ComposeDriver`."""
        return KafkaInContainers(survey, services)

    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """See `ComposeDriver`. Controllers get the line, too, because they create topics and elect leaders."""
        if DECLARED.scope_of(key) is not Scope.SERVER:
            return ""
        if DECLARED[key].feature:
            return sentence([f"change the cluster's feature with `kafka-features.sh`, to `--feature {key}={value}`"])
        files = []
        groups = dict[str, list[Service]]()
        for service in (services[name] for name, member in survey.members.items() if member.role != "zookeeper"):
            prefixes = [found[1] for name in service.environment if (found := OWN_VARIABLE.fullmatch(name))]
            mounted = [path for path, text in mounted_texts(service) if re.search(r"(?m)^\s*[\w.]*listeners\s*=", text)]
            if mounted and not prefixes and (file := service.mounted_file(mounted[0])):
                files.append(shown_path(file))
                continue
            spelled = key.upper().replace("_", "__").replace("-", "___").replace(".", "_")
            variable = max(prefixes, key=len, default="KAFKA_") + spelled
            line = f'`{variable}: "{value}"`'
            step = f"change {variable} to {line} in" if variable in service.environment else f"add {line} to"
            groups.setdefault(step, []).append(service)
        steps = [f"add `{key}={value}` to the end of {all_of(files)}"] if files else []
        return sentence([*steps, *(f"{step} the environment of {listed(group)}" for step, group in groups.items())])

    def passwords(self, service: Service) -> set[str]:
        """See `ComposeDriver`."""
        return {login.password for login in logins(service)} - {""}


COMPOSE_DRIVER: Final = KafkaComposeDriver()
