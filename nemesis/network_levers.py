"""The network as the nemesis acts on it and observes it: Protocols of the `World`, and what they measure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from nemesis.impairment import Impairment, ProbeResult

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
        """Say in words, sorted, where this measurement differs from a network in which exactly ``cut`` is lost."""
        differences = []
        for pair in sorted(self.pairs):
            one_way = pair not in cut
            both_ways = one_way and (pair[1], pair[0]) not in cut
            measurements = (
                ("new flow", pair in self.datagrams, one_way),
                ("established flow", pair in self.flows, one_way),
                ("connect", pair in self.connects, both_ways),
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

        A second call with the same ``fault_id`` replaces that fault's pairs. Raises LeverError.
        """
        ...

    async def restore(self, fault_id: str) -> str:
        """End this fault's cut; pairs that other faults cut too stay lost. Raises LeverError."""
        ...

    async def matrix(self, expected_cut: frozenset[Pair]) -> Matrix:
        """Measure all ordered pairs; may stop early once it equals ``expected_cut`` and had time to differ."""
        ...

    async def reachable(self, src: str, dst: str) -> bool:
        """Whether a packet of a new flow gets from ``src`` to ``dst``."""
        ...

    async def flow(self, src: str, dst: str) -> bool:
        """Whether a packet of an established TCP connection gets from ``src`` to ``dst``."""
        ...

    async def baseline(self) -> Sequence[str]:
        """Filter rules that exist now and did not at the start (or the reverse); empty means as at the start."""
        ...


class Links(Protocol):
    """The links between hosts, which faults can impair. Impairments of several faults on one link add up."""

    async def worsen(self, fault_id: str, lines: Mapping[Pair, Impairment]) -> str:
        """Impair the links of these ordered pairs from now on, as one fault; return what was done.

        Raises LeverError.
        """
        ...

    async def mend(self, fault_id: str) -> str:
        """End the impairments of this fault; those of other faults stay. Raises LeverError."""
        ...

    async def cross(self, lines: Mapping[Pair, Impairment], question: Impairment) -> Mapping[Pair, ProbeResult]:
        """Send probe packets over the links in `lines`, which has the intended impairment of each; return the results.

        `question` is the impairment to test for. It decides the probes: a burst for a rate, many packets for a loss.
        """
        ...


class NetworkInterfaces(Protocol):
    """The network interfaces of hosts. The first one with a carrier is used; ``line`` is the number of one of them.

    Levers raise LeverError."""

    def plugged(self, host: str) -> tuple[bool, ...]:
        """For each network interface of the host whether the host sees a carrier on it."""
        ...

    async def unplug(self, host: str, line: int) -> str:
        """Unplug this network interface; return what was done."""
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
        """Write to the connection and close it, as a client does that gives up; then write to a new one."""
        ...

    def arrivals(self) -> Arrivals:
        """Return what the other host has received so far."""
        ...


class HeldConnections(Protocol):
    """Drops the packets of the TCP connections that are open at one moment. Levers raise LeverError."""

    async def probe(self, fault_id: str, pair: Pair) -> HoldProbe | None:
        """Open a connection that only this fault will hold; return None if it does not open."""
        ...

    async def hold(self, fault_id: str, pairs: frozenset[Pair]) -> int:
        """Hold the connections between the hosts of each pair, whichever has opened them; return how many they are,
        without probes. The hosts keep what is written to them, even if they are closed."""
        ...

    async def abandoned(self, fault_id: str) -> int:
        """Return how many of the connections that this fault stalls were closed by their clients with undelivered
        bytes."""
        ...

    async def release(self, fault_id: str) -> str:
        """Let the connections that this fault stalls deliver their packets again; return what was done."""
        ...

    def retransmission_s(self, fault_id: str) -> float:
        """Return how long it may take after the release until the hosts send again what they have kept."""
        ...

    async def end(self, fault_id: str) -> None:
        """Clean up after a fault: close its test connections, and restore the hosts' handling of closed connections
        once these have delivered their bytes."""
        ...


class PortFilter(Protocol):
    """Drops the packets of TCP connections to single ports. Levers raise LeverError."""

    async def block(self, fault_id: str, pairs: frozenset[Pair], port: int) -> str:
        """Block the connections from the first host of each pair to this port of the second; return what was done."""
        ...

    async def unblock(self, fault_id: str) -> str:
        """End this fault's block."""
        ...

    def listens(self, host: str, port: int) -> bool:
        """Whether a program of the host accepts connections at this port."""
        ...

    async def is_answered(self, source: str, destination: str, port: int) -> bool:
        """Whether an attempt to connect is accepted or refused, and not left without an answer."""
        ...
