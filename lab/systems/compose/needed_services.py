"""Decides whether the cluster is still the user's when a service of the compose file does not run.

Without a dashboard it is. Without a job that sets it up, or without one of the product's servers, it is another
cluster, and no verdict on that may be valid. A service that shows no sign of being dispensable counts as needed.
"""

import re
from collections.abc import Collection, Sequence
from typing import Final

from lab.plan.plan import HELPER
from lab.systems.compose.drivers.interface import ComposeDriver
from lab.systems.compose.services import Service

TO_EXCLUDE: Final = (
    "A cluster without {names} is not the one in the file, so no run is valid. To test it all the same, write "
    "`x-brokerlab: {{role: helper}}` into {them}."
)
JOB_WORDS: Final = re.compile(
    r"\b(init(iali[sz]e?r?)?|set ?up|config(ure|urator)?|create|creator|provision\w*|bootstrap|migrat\w+|seed|job"
    r"|prepare|topics?)\b"
)
TOOL_WORDS: Final = re.compile(
    r"\b(ui|gui|web|app|api|frontend|backend|worker|producer|consumer|manager|connect|registry|rest|nginx|traefik"
    r"|grafana|prometheus|kafdrop|akhq|surveyor)\b|(console|dashboard|exporter|commander|insight|proxy)\b"
)
ROLE_WORDS: Final = ("broker", "controller")
_BEFORE_PROGRAM: Final = r"(?:^|[;&|\n]|\b(?:exec|then|do)\s|\s-c\s|\.sh\s|\bsh\s)\s*(?:[\w./-]*/)?"


def is_needed(service: Service, drivers: Sequence[ComposeDriver], member_images: Collection[str]) -> bool:
    """Return whether the cluster is another one without this service. ``drivers`` are all that the file may mean."""
    if is_excluded(service):
        return False
    if is_job(service) or starts_server(service.argv, drivers):
        return True
    return not is_tool(service) and (is_of_product(service, drivers, member_images) or not service.published)


def is_excluded(service: Service) -> bool:
    """Return whether x-brokerlab says that a service is no part of the cluster."""
    return bool(service.options.get("role") == HELPER)


def is_job(service: Service) -> bool:
    """Return whether the name of a service says that it sets something up."""
    return bool(JOB_WORDS.search(_words(service.key)))


def is_tool(service: Service) -> bool:
    """Return whether a service or its image is named like a dashboard, a proxy or an application."""
    return bool(TOOL_WORDS.search(_names(service)))


def is_of_product(service: Service, drivers: Sequence[ComposeDriver], member_images: Collection[str]) -> bool:
    """Return whether a service has the image of a member, or whether it or its image is named after the product."""
    words = (*ROLE_WORDS, *(word for driver in drivers for word in driver.words))
    return service.image in member_images or any(word in _names(service) for word in words)


def starts_server(command: Sequence[str], drivers: Sequence[ComposeDriver]) -> bool:
    """Return whether a command, which may be a shell's script, starts a server of one of these products."""
    programs = "|".join(driver.programs for driver in drivers if driver.programs)
    return bool(programs and re.search(rf"{_BEFORE_PROGRAM}(?:{programs})(?![\w:.-])", " ".join(command)))


def _names(service: Service) -> str:
    repository = service.image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    return _words(f"{service.key} {repository}")


def _words(name: str) -> str:
    return re.sub(r"[^a-z]+", " ", name.lower())
