"""For `lab try`: tells a user's application how to reach Kafka, in environment variables, and how to use it."""

import json
from collections.abc import Mapping
from typing import Any, Final

from lab.plan.settings.declared import Scope
from lab.systems.interface.programs import Entrance, ProgramGuide
from lab.systems.kafka.settings import DECLARED
from lab.systems.system_files.api import Settings

SEND: Final = r"(?s)\A.{4}\x00\x00\x00[\x03-\x20]"  # a length, the key of Produce, and its version
ENTRANCES: Final = (Entrance(9092),)
LATE: Final = "commit each offset only after the handling"
EARLY: Final = "let a new group start at the oldest offset"


def guide(options: Mapping[str, Any], changed_settings: dict[str, str]) -> ProgramGuide:
    """Return the guide to a cluster that librdkafka reaches with these options."""
    names = ("KAFKA_BOOTSTRAP_SERVERS", "KAFKA_BROKERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS")
    environment = dict.fromkeys(names, options["bootstrap.servers"])
    if mechanism := options.get("sasl.mechanism"):
        for key in ("security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"):
            environment[f"KAFKA_{key.upper().replace('.', '_')}"] = options[key]
        module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
        user, password = (json.dumps(options[f"sasl.{key}"], ensure_ascii=False) for key in ("username", "password"))
        environment |= {
            "SPRING_KAFKA_SECURITY_PROTOCOL": options["security.protocol"],
            "SPRING_KAFKA_PROPERTIES_SASL_MECHANISM": mechanism,
            "SPRING_KAFKA_PROPERTIES_SASL_JAAS_CONFIG": f"org.apache.kafka.common.security.{module} required "
            f"username={user} password={password};",
        }
    return ProgramGuide(
        environment,
        "each delivery report, with acks=all",
        LATE,
        ("acks",),
        changed_settings,
        EARLY,
        send_pattern=SEND,
        entrances=ENTRANCES,
    )


def server_deviations(settings: Settings) -> dict[str, str]:
    """Return the settings in which the lab's servers differ from Kafka's defaults."""
    deviations = settings.resolved(DECLARED).deviations()
    return {name: value.text for name, value in deviations.items() if DECLARED.scope_of(name) is Scope.SERVER}
