"""Finds in captured packets the addresses that a user's application failed to reach, and suggests options. Pure."""

import contextlib
import socket
import struct
from collections.abc import Collection, Iterator, Sequence
from typing import Final

KEPT_MAX: Final = 256
SHOWN_MAX: Final = 3
SYN: Final = 0x02
ACK: Final = 0x10
DNS_PORT: Final = 53
_DNS_QUESTION_AT: Final = 8 + 12
_TYPE_A: Final = b"\0\1"
SYSTEMS_BY_PORT: Final = {9092: "kafka", 9876: "rocketmq", 5672: "rabbitmq", 4222: "nats", 6379: "valkey"}

Address = tuple[str, int]


class MissedAddresses:
    """The destinations of connections that were never accepted, and the names that were asked of a name server."""

    def __init__(self) -> None:
        self._answered: dict[Address, bool] = {}
        self._names: dict[str, None] = {}

    def add(self, packet: bytes, *, is_outgoing: bool) -> None:
        """Take one packet of IPv4."""
        segment = packet[(packet[0] & 0x0F) * 4 :]
        with contextlib.suppress(IndexError, struct.error):  # it is cut short
            source_port, port = struct.unpack_from(">HH", segment)
            if packet[9] == socket.IPPROTO_UDP and port == DNS_PORT and len(self._names) < KEPT_MAX:
                self._names.update(dict.fromkeys(_asked_names(segment[_DNS_QUESTION_AT:])))
            elif packet[9] == socket.IPPROTO_TCP and segment[13] & SYN:
                source = socket.inet_ntoa(packet[12:16]), source_port
                if segment[13] & ACK and source in self._answered:
                    self._answered[source] = True
                elif not segment[13] & ACK and is_outgoing and len(self._answered) < KEPT_MAX:
                    self._answered.setdefault((socket.inet_ntoa(packet[16:20]), port), False)

    def addresses(self) -> list[Address]:
        """Return the addresses, without those of name servers."""
        return [one for one, is_answered in self._answered.items() if not is_answered and one[1] != DNS_PORT]

    def names(self, search_domains: Collection[str]) -> list[str]:
        """Return the names as the programs have given them, before a resolver added one of the ``search_domains``."""
        given = (
            min((name.removesuffix(f".{domain}") for domain in search_domains), key=len, default=name)
            for name in self._names
        )
        return list(dict.fromkeys(given))


def _asked_names(question: bytes) -> Iterator[str]:
    labels = []
    at = 0
    while size := question[at]:
        labels.append(question[at + 1 : at + 1 + size].decode("ascii", errors="replace"))
        at += 1 + size
    if labels and question[at + 1 : at + 3] == _TYPE_A:
        yield ".".join(labels)


def missed_address_texts(addresses: Sequence[Address], names: Sequence[str], *, in_python: bool) -> list[str]:
    """Return a sentence for each address or name, with the option of `lab try` or the argument of `cluster()`."""

    def alias(text: str) -> str:
        return f'aliases=["{text}"]' if in_python else f"--alias {text}"

    texts = []
    for address, port in addresses[:SHOWN_MAX]:
        if address.startswith("127."):
            reach = f"reach=[{port}]" if in_python else f"--reach {port}"
            cluster = alias(f"localhost:{port}")
            if system := SYSTEMS_BY_PORT.get(port):
                cluster = f'system="{system}"' if in_python else f"--system {system}"
            remedy = f"For a server of this machine, add {reach}; for the cluster, {cluster}."
            texts.append(f"A program tried localhost:{port}, which the lab does not offer. {remedy}")
        else:
            remedy = f"If that means the cluster, add {alias(f'{address}:{port}')}."
            texts.append(f"A program tried {address}:{port}, which the lab does not offer. {remedy}")
    for name in names[:SHOWN_MAX]:
        remedy = f"If that means the cluster or a server of this machine, add {alias(name)}."
        texts.append(f"A program looked up the name {name}, which the lab does not know. {remedy}")
    return texts
