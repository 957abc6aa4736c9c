"""Gets the server of a shipped system for a test, which is skipped by the name of what this machine cannot have."""

from lab.errors import SetupError
from lab.systems.registry import driver_named
from lab.systems.servers import download
from tests.skipped_headlines import ServerMissing


def server_or_skip(system, version=""):
    try:
        if system == "rocketmq":  # it has no system file
            driver_named(system).download().fetch(version, ())
        else:
            download(system, version)
    except SetupError as error:
        raise ServerMissing(system, f"this machine lacks the server {system} {version}: {error}") from None
