"""Finds the user names and passwords of a Kafka broker in its Docker Compose service, so that the lab can log in."""

import re
from typing import Final

from lab.systems.compose.drivers.logins import Login, given_logins
from lab.systems.compose.drivers.mounted_files import mounted_texts
from lab.systems.compose.services import Service

JAAS_LOGIN: Final = re.compile(r"""\busername\s*=\s*["']?([^"'\s;]+)["']?[\s\\]+password\s*=\s*["']?([^"'\s;]+)""")
JAAS_USER: Final = re.compile(r"""\buser_([\w.@-]+)\s*=\s*["']?([^"'\s;]+)""")
SCRAM_USER: Final = re.compile(r"""\[name=["']?([^,"']+)["']?,password=["']?([^\]"']+)""")
VARIABLES: Final = (  # of Bitnami's image; the last two hold lists
    ("KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD"),
    ("KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD"),
    ("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"),
)


def logins(service: Service) -> list[Login]:
    """Return what a client might log in with. The brokers' own users come first, since they have all rights."""
    environment = service.environment
    found = given_logins(service)
    texts = [" ".join(service.argv), *environment.values(), *(text for _, text in mounted_texts(service))]
    for pattern in (JAAS_LOGIN, JAAS_USER, SCRAM_USER):
        found += [Login(*pair) for text in texts for pair in pattern.findall(text)]
    for names in VARIABLES:
        users, passwords = (re.findall(r"[^,;\s]+", environment.get(name, "")) for name in names)
        found += map(Login, users, passwords, strict=False)
    return list(dict.fromkeys(found))
