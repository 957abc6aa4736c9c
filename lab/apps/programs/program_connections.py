"""Captures the first bytes of an application's TCP connections, from which a driver tells how it sends and consumes.

The bytes are copied from a packet socket in the network of each client host. They stay in memory, and nothing is sent.
"""

import asyncio
import contextlib
import re
import socket
import struct
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from lab.apps.programs.missed_addresses import ACK, SYN, MissedAddresses
from lab.hosts.kernel.netns import inside
from lab.systems.interface.programs import ANY_PROGRAM, HABIT_KINDS, Habit

KEPT_BYTES: Final = 32_768  # of each direction
CONNECTIONS_MAX: Final = 512
"""The first half of them stay, and the others make room for newer ones. Those of no program go first, since the lab
opens many when it asks the brokers for positions."""
POLL_S: Final = 0.02
PACKETS_PER_POLL: Final = 200
"""Limits the work under a heavy load. The kernel drops the other copies, and a connection is kept up to its gap."""
BUFFER_BYTES: Final = 4_000_000
ALL_PROTOCOLS = 0x0003
IPV4 = 0x0800
LOOPBACK_NETWORK = 127


@dataclass(slots=True)
class Direction:
    """The bytes that one side has sent, from the first one on and without a gap."""

    first_number: int  # the sequence number of the first byte
    data: bytearray = field(default_factory=bytearray)

    def add(self, number: int, payload: bytes) -> None:
        """Append what is new in a segment, unless an earlier one is missing."""
        known = len(self.data) - (number - self.first_number) % 2**32
        if known >= 0:
            self.data += payload[known : known + KEPT_BYTES - len(self.data)]


class ProgramConnections:
    """The connections that were opened from the watched hosts. ``program_of`` takes a host and a port, and returns the
    name of the program that is connecting from there, or an empty string."""

    def __init__(self, program_of: Callable[[str, int], str] = lambda host, port: "") -> None:
        self._program_of = program_of
        self._sockets: dict[str, socket.socket] = {}
        self._directions: dict[tuple[bytes, bytes], Direction] = {}  # by address and port of sender and receiver
        self._opened: dict[tuple[bytes, bytes], str] = {}  # each with its program
        self._missed = MissedAddresses()
        self._polling: asyncio.Task[None] | None = None

    def watch(self, host: str, namespace: int) -> None:
        """Begin to watch a host, whose network namespace has this descriptor. Without packet sockets in the kernel,
        nothing is seen."""
        if host in self._sockets:
            return
        with contextlib.suppress(OSError), inside(namespace):
            packets = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ALL_PROTOCOLS))
            packets.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            packets.setblocking(False)
            self._sockets[host] = packets
        self._polling = self._polling or asyncio.create_task(self._poll())

    def beginnings(self) -> list[tuple[str, bytes, bytes]]:
        """Return the program of each connection, what it has sent and what it has received."""
        self._read()
        nothing = Direction(0)
        return [
            (program, bytes(self._directions[ends].data), bytes(self._directions.get((ends[1], ends[0]), nothing).data))
            for ends, program in self._opened.items()
        ]

    def missed(self) -> MissedAddresses:
        """Return what was tried in vain until now."""
        self._read()
        return self._missed

    def close(self) -> None:
        """Watch no host any more, and forget all connections."""
        if self._polling is not None:
            self._polling.cancel()
        for packets in self._sockets.values():
            packets.close()
        self._sockets = {}
        self._directions = {}
        self._opened = {}
        self._missed = MissedAddresses()
        self._polling = None

    def add(self, packet: bytes, *, is_outgoing: bool, host: str = "") -> None:
        """Take one packet of IPv4 that was seen on a host."""
        self._missed.add(packet, is_outgoing=is_outgoing)
        segment = packet[(packet[0] & 0x0F) * 4 : int.from_bytes(packet[2:4]) or None]
        if len(segment) < 20 or packet[9] != socket.IPPROTO_TCP or packet[16] == LOOPBACK_NETWORK:
            return
        ends = packet[12:16] + segment[:2], packet[16:20] + segment[2:4]
        number, header_words, flags = struct.unpack_from(">4xI4xBB", segment)
        if not flags & SYN:
            if direction := self._directions.get(ends):
                direction.add(number, segment[(header_words >> 4) * 4 :])
        elif ends not in self._directions:
            if is_outgoing and not flags & ACK:
                self._make_room()
                self._opened[ends] = self._program_of(host, int.from_bytes(segment[:2]))
            elif (ends[1], ends[0]) not in self._directions:
                return
            self._directions[ends] = Direction(number + 1)

    def _make_room(self) -> None:
        if len(self._opened) >= CONNECTIONS_MAX:
            later = list(self._opened)[CONNECTIONS_MAX // 2 :]
            sender, receiver = min(later, key=lambda ends: bool(self._opened[ends]))
            del self._opened[sender, receiver]
            self._directions.pop((sender, receiver))
            self._directions.pop((receiver, sender), None)

    async def _poll(self) -> None:
        while True:
            self._read()
            await asyncio.sleep(POLL_S)

    def _read(self) -> None:
        for host, packets in self._sockets.items():
            with contextlib.suppress(OSError):  # there is no further packet, or a fault has taken the interface down
                for _ in range(PACKETS_PER_POLL):
                    packet, (_, protocol, kind, *_) = packets.recvfrom(KEPT_BYTES + 120)
                    if protocol == IPV4:
                        self.add(packet, is_outgoing=kind == socket.PACKET_OUTGOING, host=host)


def joins_topic(behaviour: Habit, topic: str) -> bool:
    """Return whether a behaviour shows a consumer group of this topic. A pattern that Python cannot read shows none."""
    try:
        return behaviour.kind == "joins" and bool(
            re.fullmatch(behaviour.topic, topic) if behaviour.is_pattern else behaviour.topic == topic
        )
    except re.error:
        return False


def with_program(behaviour: Habit, program: str) -> Habit:
    """Return a behaviour of sending or receiving with the name of its program in its sentence, if that is known."""
    if not program or behaviour.kind not in ("sends", "receives"):
        return behaviour
    predicate = behaviour.text.removeprefix(ANY_PROGRAM)
    return replace(
        behaviour, text=f"{program}: {behaviour.text}" if predicate == behaviour.text else f"{program} {predicate}"
    )


def relevant_texts(behaviours: Iterable[Habit], topics: Collection[str], keys: Sequence[str]) -> dict[str, list[str]]:
    """Return, by their kind, the sentences of those behaviours that concern these topics and acknowledged keys. A
    framework also sends messages of its own, such as heartbeats, whose loss nobody asks about."""
    any_key = re.compile(rb"(?<![0-9])(?:%s)(?![0-9])" % b"|".join(re.escape(key.encode()) for key in keys))
    texts: dict[str, list[str]] = {kind: [] for kind in HABIT_KINDS}
    for behaviour in behaviours:
        if behaviour.text in texts[behaviour.kind] or behaviour.topic not in ("", *topics):
            continue
        if not behaviour.message or (keys and any_key.search(behaviour.message)):
            texts[behaviour.kind].append(behaviour.text)
    del texts["joins"]
    if texts.pop("reaches"):
        texts["bypasses"] = []
    return texts
