"""Probes that cross links between hosts, to measure delay, loss, duplication, reordering and bandwidth.

The probes are datagrams between sockets of the lab's own. Each measurement has its own ports, so several can run at
once. The kernel records the arrival time of each probe, so that a busy lab is not mistaken for a slow link.
"""

import contextlib
import select
import socket
import struct
import time
from collections.abc import Mapping
from typing import Final

from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.packet_relay import BUFFER_BYTES, BUFFER_S
from nemesis.injectors.impairment import Impairment, ProbeResult
from nemesis.world import Pair

PROBES: Final = 2_000  # for all pairs together
EVENTS: Final = 80  # how often the rarest expected event (a loss, say) must be seen
EACH: Final = 20  # for one pair, at least
PACE_S: Final = 50e-6  # between two probes
WIRE_BYTES: Final = 28  # headers of a datagram
SHARE_OF_RATE: Final = 0.25  # the part of a slow link's bandwidth that probes may use
GRACE_S: Final = 0.03  # a packet that is later than this counts as lost
BURST_BYTES: Final = 1_200
BURST: Final = (4, 60)  # packets
BURST_S: Final = 0.1
BURSTS: Final = 2  # how many pairs in each direction have their bandwidth measured
IN_BURST: Final = 0xFFFFFFFF  # replaces the round's number in packets of a burst

_SO_TIMESTAMPNS: Final = 35
_STAMP: Final = struct.Struct("qq")
_PROBE: Final = struct.Struct("IIq")  # pair, number, when it was sent


def cross(hosts: Hosts, lines: Mapping[Pair, Impairment], expected: Impairment) -> dict[Pair, ProbeResult]:
    """Send probes over these ordered pairs, which are expected to behave like `lines`; `expected` has the properties to
    be measured. Blocking, some tenths of a second."""
    with contextlib.ExitStack() as stack:
        sources = {a: stack.enter_context(hosts.socket_in(a, socket.SOCK_DGRAM)) for a in {pair[0] for pair in lines}}
        ends = {b: stack.enter_context(_bound(hosts, b)) for b in {pair[1] for pair in lines}}
        run = _ProbeRun(lines, sources, ends)
        shares = [share for share in (expected.loss, expected.duplicate, expected.reorder) if share]
        total = max(PROBES, int(EVENTS / min(shares))) if shares else PROBES
        count = max(EACH, min(total // 2, total // len(lines)))
        run.send(count)
        rates = run.bursts(expected.rate_bps) if expected.rate_bps else {}
    return {
        pair: ProbeResult(count, tuple(run.delays[number]), run.duplicates[number], rates.get(pair, 0.0))
        for number, pair in enumerate(lines)
    }


class _ProbeRun:
    """The sockets and results of one measurement."""

    def __init__(
        self,
        lines: Mapping[Pair, Impairment],
        sources: Mapping[str, socket.socket],
        ends: Mapping[str, socket.socket],
    ) -> None:
        self._addresses = {host: end.getsockname() for host, end in ends.items()}
        self._lines = lines
        self._pairs = list(lines)
        self._sources = sources
        self._poll = select.poll()
        for end in ends.values():
            self._poll.register(end, select.POLLIN)
        self._by_fd = {end.fileno(): end for end in ends.values()}
        self._seen: set[tuple[int, int]] = set()
        self._bursts: list[list[int]] = [[] for _ in lines]  # when the packets of each pair's burst arrived
        self.delays: list[list[float]] = [[] for _ in lines]
        self.duplicates = [0] * len(lines)

    def send(self, count: int) -> None:
        """Send `count` probes over each pair, slowly and in turns; wait until all have arrived or are lost."""
        rates = [impairment.rate_bps for impairment in self._lines.values() if impairment.rate_bps]
        link_pause = (_PROBE.size + WIRE_BYTES) * 8 / min(rates) / SHARE_OF_RATE if rates else 0.0
        pause = max(PACE_S * len(self._pairs), link_pause)
        begin = time.perf_counter()
        for round_number in range(count):
            for number, pair in enumerate(self._pairs):
                self._send_probe(pair, number, round_number)
            self._collect(0)
            while (remaining_s := begin + (round_number + 1) * pause - time.perf_counter()) > 0:
                self._collect(remaining_s)
        total = count * len(self._pairs)
        duplicated = any(impairment.duplicate for impairment in self._lines.values())
        deadline = time.perf_counter() + max(map(_longest_s, self._lines.values())) + GRACE_S
        while (remaining_s := deadline - time.perf_counter()) > 0 and (duplicated or len(self._seen) < total):
            self._collect(remaining_s)
        self._collect(0)  # this process may have been paused until after the deadline

    def bursts(self, rate_bps: float) -> dict[Pair, float]:
        """Return the measured bandwidth in bits a second of some of the pairs. Only a few are measured, because a burst
        takes all the bandwidth that the link has."""
        chosen = [
            pair
            for forward in (True, False)
            for pair in [pair for pair in self._pairs if (pair[0] < pair[1]) is forward][:BURSTS]
        ]
        rates = {}
        bits = (BURST_BYTES + _PROBE.size + WIRE_BYTES) * 8
        for pair in chosen:
            number = self._pairs.index(pair)
            impairment = self._lines[pair]
            count = max(BURST[0], min(BURST[1], int(rate_bps * BURST_S / bits)))
            for _ in range(count):
                self._send_probe(pair, number, IN_BURST, BURST_BYTES)
            deadline = time.perf_counter() + _longest_s(impairment) + 2 * count * bits / rate_bps + GRACE_S
            while (remaining_s := deadline - time.perf_counter()) > 0 and len(self._bursts[number]) < count:
                self._collect(remaining_s)
            self._collect(0)
            arrivals = sorted(self._bursts[number])
            rates[pair] = (
                (len(arrivals) - 1) * bits * 1e9 / max(1, arrivals[-1] - arrivals[0]) if len(arrivals) > 1 else 1.0
            )
        return rates

    def _send_probe(self, pair: Pair, number: int, round_number: int, padding: int = 0) -> None:
        probe = _PROBE.pack(number, round_number, time.time_ns()) + bytes(padding)
        with contextlib.suppress(OSError):  # the buffer is full; the probe counts as lost
            self._sources[pair[0]].sendto(probe, self._addresses[pair[1]])

    def _collect(self, wait_s: float) -> None:
        """Read the datagrams that have arrived; wait at most `wait_s` for the first."""
        for fd, _ in self._poll.poll(wait_s * 1000):
            while True:
                try:
                    payload, ancillary, _, _ = self._by_fd[fd].recvmsg(_PROBE.size, 64)
                except OSError:
                    break
                number, round_number, sent_ns = _PROBE.unpack(payload)
                seconds, nanoseconds = _STAMP.unpack(ancillary[0][2])
                arrived_ns = seconds * 1_000_000_000 + nanoseconds
                if round_number == IN_BURST:
                    self._bursts[number].append(arrived_ns)
                elif (number, round_number) in self._seen:
                    self.duplicates[number] += 1
                else:
                    self._seen.add((number, round_number))
                    self.delays[number].append((arrived_ns - sent_ns) / 1e6)


def _longest_s(impairment: Impairment) -> float:
    """Return the longest time that a packet needs, also behind the queue that other traffic has filled."""
    queued_s = max(BUFFER_S, BUFFER_BYTES * 8 / impairment.rate_bps) if impairment.rate_bps else 0.0
    return impairment.latest_s + queued_s


def _bound(hosts: Hosts, name: str) -> socket.socket:
    new_socket = hosts.socket_in(name, socket.SOCK_DGRAM)
    new_socket.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
    new_socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
    new_socket.bind((hosts.address(name), 0))
    return new_socket
