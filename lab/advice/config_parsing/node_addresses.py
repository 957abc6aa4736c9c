"""The addresses in a user's configuration at which a node listens or looks for its peers, and a test for loopback."""

import re
from typing import NamedTuple

from lab.advice.config_parsing.mentions import LOOPBACK


class Address(NamedTuple):
    """Where a node listens, or where it looks for another. An empty host stands for all interfaces."""

    host: str
    port: str

    @property
    def is_loopback(self) -> bool:
        """Whether it reaches only the machine that uses it."""
        return is_loopback(self.host)


def is_loopback(host: str) -> bool:
    """Return whether a host's name or address reaches only the machine that uses it."""
    return re.fullmatch(rf"{LOOPBACK}|\[?::1\]?", host) is not None
