"""Simulates the fault ``hold``: open TCP connections deliver nothing for a time, while new ones work.

Implements ``nemesis.injectors.network_injectors.HeldConnections``.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from lab.simulation.network import INJECTOR_S
from lab.simulation.tcp import RETRANSMIT_MAX_S, Connection, HostLoop, Tcp
from nemesis.injectors.network_injectors import Arrivals
from nemesis.world import Pair

CONNECT_S: Final = 3.5


class SimulatedProbe(asyncio.Protocol):
    """Implements ``nemesis.injectors.network_injectors.HoldProbe``. It is the protocol of the receiving ends, too."""

    old: Connection

    def __init__(self, sender: HostLoop, receiver: HostLoop) -> None:
        self._sender = sender
        self._receiver = receiver
        self._received = b""
        self._sending: asyncio.Future[None] | None = None
        self.address = ("", 0)

    async def open(self) -> None:
        """Open the old connection. Raises TimeoutError."""
        self.address = (await self._receiver.create_server(lambda: self)).getsockname()
        async with asyncio.timeout(CONNECT_S):
            self.old = await self._connect()

    def send(self) -> None:
        """See `HoldProbe`."""

        async def send_anew() -> None:
            (await self._connect()).write(b"n")

        self.old.write(b"o")
        self.old.close()
        self._sending = asyncio.ensure_future(send_anew())

    def data_received(self, data: bytes) -> None:
        """Keep what has arrived."""
        self._received += data

    def arrivals(self) -> Arrivals:
        """See `HoldProbe`."""
        return Arrivals(old=b"o" in self._received, new=b"n" in self._received)

    def close(self) -> None:
        """End both processes of the probe."""
        if self._sending is not None:
            self._sending.cancel()
        self._sender.kill()
        self._receiver.kill()

    async def _connect(self) -> Connection:
        return (await self._sender.create_connection(asyncio.Protocol, *self.address))[0]


class SimulatedHeldConnections:
    """The held connections of one simulated run. `new_process` returns the event loop of a new process on a host."""

    def __init__(self, tcp: Tcp, new_process: Callable[[str], HostLoop]) -> None:
        self._tcp = tcp
        self._new_process = new_process
        self._probes: dict[str, list[SimulatedProbe]] = {}  # by the id of a fault
        self._held: dict[str, list[Connection]] = {}  # the clients' ends, without those of probes

    async def probe(self, fault_id: str, pair: Pair) -> SimulatedProbe | None:
        """See `HeldConnections`."""
        probe = SimulatedProbe(*map(self._new_process, pair))
        try:
            await probe.open()
        except TimeoutError:
            probe.close()
            return None
        self._probes.setdefault(fault_id, []).append(probe)
        return probe

    async def hold(self, fault_id: str, pairs: frozenset[Pair]) -> int:
        """See `HeldConnections`."""
        await asyncio.sleep(INJECTOR_S)
        probed = {probe.address for probes in self._probes.values() for probe in probes}
        self._held[fault_id] = [
            end
            for end in self._tcp.client_ends
            if (end.pair in pairs or end.peer.pair in pairs) and end.get_extra_info("peername") not in probed
        ]
        for end in self._ends(fault_id):
            end.hold(fault_id)
        return len(self._held[fault_id])

    async def abandoned(self, fault_id: str) -> int:
        """See `HeldConnections`."""
        return sum(end.is_abandoned for end in self._held.get(fault_id, ()))

    async def release(self, fault_id: str) -> str:
        """See `HeldConnections`."""
        await asyncio.sleep(INJECTOR_S)
        for end in self._ends(fault_id):
            end.holds.discard(fault_id)
        return "the packets of the held connections pass again"

    def retransmission_s(self, fault_id: str) -> float:
        """See `HeldConnections`."""
        return RETRANSMIT_MAX_S

    async def end(self, fault_id: str) -> None:
        """See `HeldConnections`."""
        for probe in self._probes.pop(fault_id, ()):
            probe.close()
        self._held.pop(fault_id, None)

    def _ends(self, fault_id: str) -> list[Connection]:
        """Return both ends of the connections of a fault, with those of its probes."""
        client_ends = [*self._held.get(fault_id, ()), *(probe.old for probe in self._probes.get(fault_id, ()))]
        return [end for client_end in client_ends for end in (client_end, client_end.peer)]
