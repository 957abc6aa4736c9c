"""Parses --reach and --alias, which let a user's application reach local ports and use its usual host names. Pure."""

import ipaddress
import re
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from lab.errors import PlanError

LOCALHOST: Final = "127.0.0.1"
_ALIAS: Final = re.compile(r"(?P<name>\w[\w.-]{0,252})(?::(?P<port>[0-9]{1,5}))?", re.ASCII)
_PORTS: Final = range(1, 2**16)


class Alias(Struct, frozen=True):
    """A further name of localhost, or an IPv4 address. Without a ``port`` it has the usual ones."""

    name: str
    port: int | None = None

    @property
    def is_address(self) -> bool:
        """Whether the name needs no resolver."""
        try:
            ipaddress.IPv4Address(self.name)
        except ValueError:
            return False
        return True

    @property
    def address(self) -> str:
        """The IPv4 address to which a program connects."""
        return self.name if self.is_address else LOCALHOST

    def __str__(self) -> str:
        return self.name if self.port is None else f"{self.name}:{self.port}"


class Addresses(Struct, frozen=True):
    """The values of --reach and --alias."""

    reached: tuple[int, ...] = ()
    aliases: tuple[Alias, ...] = ()


def parse_addresses(reach: int | Iterable[int], aliases: str | Iterable[str]) -> Addresses:
    """Return the checked values of these options. Raises PlanError."""
    ports = [reach] if isinstance(reach, int | str) else list(reach)
    for port in ports:
        if isinstance(port, bool) or not isinstance(port, int) or port not in _PORTS:
            raise PlanError(f"reach: {port!r} is not a port; write a number from 1 to 65535")
    parsed = tuple(map(_parse_alias, [aliases] if isinstance(aliases, str) else aliases))
    for alias in parsed:
        if alias.address != LOCALHOST and alias.port in ports:
            raise PlanError(f"alias {alias}: a port of this machine is reached only at localhost, or by a name")
    return Addresses(tuple(dict.fromkeys(ports)), parsed)


def _parse_alias(text: str) -> Alias:
    match = _ALIAS.fullmatch(str(text))
    if match is None or int(match["port"] or 1) not in _PORTS:
        raise PlanError(f"alias {text!r}: write NAME or NAME:PORT, such as kafka:9092")
    return Alias(match["name"], int(match["port"]) if match["port"] else None)
