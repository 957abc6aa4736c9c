"""The interfaces through which the nemesis cuts or degrades the network, and measures which hosts reach each other."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from nemesis.injectors.impairment import Impairment, ProbeResult

Pair = tuple[str, str]
"""An ordered pair of host names: packets from the first to the second."""


@dataclass(frozen=True, slots=True)
class Matrix:
    """One measurement of who reaches whom, for ordered pairs of hosts; measured in three ways.

    ``datagrams``: a packet of a new flow arrived (one way). ``flows``: a packet of a TCP connection that was
    established while the network was whole arrived (one way). ``connects``: a new TCP connection opened (both ways).
    """

    pairs: tuple[Pair, ...]  # all that were probed
    datagrams: frozenset[Pair]
    flows: frozenset[Pair]
    connects: frozenset[Pair]
    took_ms: float

    def mismatches(self, cut: frozenset[Pair]) -> tuple[str, ...]:
        """Return a text for each probe result that is unexpected if exactly the directed links `cut` are down.

        A packet needs only its own direction. Opening a TCP connection needs both.
        """
        differences = []
        for pair in sorted(self.pairs):
            is_open = pair not in cut
            is_open_both_ways = is_open and (pair[1], pair[0]) not in cut
            measurements = (
                ("new flow", pair in self.datagrams, is_open),
                ("established flow", pair in self.flows, is_open),
                ("connect", pair in self.connects, is_open_both_ways),
            )
            for measurement, passes, should_pass in measurements:
                if passes != should_pass:
                    differences.append(f"{pair[0]} -> {pair[1]} {measurement}: {'passes' if passes else 'lost'}")
        return tuple(differences)


class Network(Protocol):
    """The network between hosts. Cuts of several faults overlap: what is lost is the union of all cuts in force."""

    def hosts(self) -> Sequence[str]:
        """Names of all hosts, in a fixed order; clients and name servers are hosts too."""
        ...

    async def cut(self, fault_id: str, pairs: frozenset[Pair]) -> str:
        """Lose every packet of these ordered pairs from now on, as one fault; return what was done, for the record.

        A second call with the same ``fault_id`` replaces that fault's pairs. Raises InjectorError.
        """
        ...

    async def restore(self, fault_id: str) -> str:
        """Reconnect the links that this fault has cut, unless another fault cuts them too. Raises InjectorError."""
        ...

    async def matrix(self, expected_cut: frozenset[Pair]) -> Matrix:
        """Probe which hosts reach which. It may return early once exactly the links `expected_cut` stay silent."""
        ...

    async def reachable(self, src: str, dst: str) -> bool:
        """Whether a packet of a new flow gets from ``src`` to ``dst``."""
        ...

    async def flow(self, src: str, dst: str) -> bool:
        """Whether a packet of an established TCP connection gets from ``src`` to ``dst``."""
        ...

    async def baseline(self) -> Sequence[str]:
        """Return the packet filter rules that were added or removed since the start; empty if they are unchanged."""
        ...


class Links(Protocol):
    """The links between hosts, which faults can impair. Impairments of several faults on one link add up."""

    async def worsen(self, fault_id: str, lines: Mapping[Pair, Impairment]) -> str:
        """Apply delay, loss etc. to each (source host, destination host) link in `lines`, and return a description.

        It lasts until `mend` is called with the same `fault_id`. Raises InjectorError.
        """
        ...

    async def mend(self, fault_id: str) -> str:
        """End the impairments of this fault; those of other faults stay. Raises InjectorError."""
        ...

    async def cross(self, lines: Mapping[Pair, Impairment], question: Impairment) -> Mapping[Pair, ProbeResult]:
        """Send probe packets over the links in `lines`, which has the intended impairment of each; return the results.

        `question` is the impairment to test for. It decides the probes: a burst for a rate, many packets for a loss.
        """
        ...


class NetworkInterfaces(Protocol):
    """The network interfaces of hosts. The first one with a carrier is used; ``line`` is the number of one of them.

    Injectors raise InjectorError."""

    def plugged(self, host: str) -> tuple[bool, ...]:
        """Return one flag for each network interface of the host: True if it has a link signal (carrier)."""
        ...

    async def unplug(self, host: str, line: int) -> str:
        """Disconnect the host's network interface with the number `line`; return what was done."""
        ...

    async def plug(self, host: str, line: int) -> str:
        """Reconnect the host's network interface with the number `line`; return what was done."""
        ...


@dataclass(frozen=True, slots=True)
class Arrivals:
    """Whether the bytes of a probe's old connection have arrived, and those of its new one."""

    old: bool
    new: bool


class HoldProbe(Protocol):
    """A connection from one host to another that was opened before a hold."""

    def send(self) -> None:
        """Write test bytes to the stalled connection and close it, like a client that times out.

        Then write test bytes to a new connection, too.
        """
        ...

    def arrivals(self) -> Arrivals:
        """Return what the other host has received so far."""
        ...


class HeldConnections(Protocol):
    """Drops the packets of the TCP connections that are open at one moment. Injectors raise InjectorError."""

    async def probe(self, fault_id: str, pair: Pair) -> HoldProbe | None:
        """Open a test connection between two hosts that only this fault will stall; None if it does not open."""
        ...

    async def hold(self, fault_id: str, pairs: frozenset[Pair]) -> int:
        """Stall the open TCP connections between each pair of hosts. Return their number, without test connections.

        Bytes written to them are kept for later delivery, even if the sender closes the connection.
        """
        ...

    async def abandoned(self, fault_id: str) -> int:
        """Count the connections stalled by this fault that a client has closed with bytes still undelivered."""
        ...

    async def release(self, fault_id: str) -> str:
        """Let the connections that this fault stalls deliver their packets again; return what was done."""
        ...

    def retransmission_s(self, fault_id: str) -> float:
        """Return how many seconds TCP may take to retransmit the pending bytes once the fault has ended."""
        ...

    async def end(self, fault_id: str) -> None:
        """Clean up after a fault: close its test connections, and restore the hosts' handling of closed connections
        once these have delivered their bytes."""
        ...


class PortFilter(Protocol):
    """Drops the packets of TCP connections to single ports. Injectors raise InjectorError."""

    async def block(self, fault_id: str, pairs: frozenset[Pair], port: int) -> str:
        """Block the connections from the first host of each pair to this port of the second; return what was done."""
        ...

    async def unblock(self, fault_id: str) -> str:
        """Unblock the TCP port that this fault has blocked; return what was done."""
        ...

    def listens(self, host: str, port: int) -> bool:
        """Whether a program of the host accepts connections at this port."""
        ...

    async def is_answered(self, source: str, destination: str, port: int) -> bool:
        """Whether an attempt to connect is accepted or refused, and not left without an answer."""
        ...


class DatabasePorts(Protocol):
    """The ports of this machine that users' programs reach through the lab. Its methods raise InjectorError."""

    ports: tuple[int, ...]
    hosts: tuple[str, ...]  # on which the ports are offered

    async def cut(self, fault_id: str) -> int:
        """Reset the connections, refuse new ones, and return how many were open."""
        ...

    async def restore(self, fault_id: str) -> bool:
        """End this fault's cut, and return whether no other stays."""
        ...

    def listening(self) -> list[bool]:
        """Return for each host and port whether the kernel accepts connections there."""
        ...
