"""Degrades links between hosts: delay, loss, duplication, reordering and limited bandwidth.

An nftables map in the switch marks the packets of each ordered pair of hosts whose link is degraded. Marked packets are
routed through a device that delays, drops or repeats them before the switch forwards them; all other packets take the
direct route. So do the probes that prove partitions: in a full queue they would be lost, and each proof would take
seconds. Partitions work on both routes.
Implements ``nemesis.injectors.network_injectors.Links``.
"""

import asyncio
import contextlib
import json
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol

lazy from pyroute2 import NetlinkError

from lab.hosts.kernel.netns import inside, interface_up, open_netlink
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.libnftables import Nft
from lab.hosts.networking.link_probes import cross
from lab.hosts.networking.packet_relay import BUFFER_BYTES, BUFFER_S
from lab.hosts.networking.reachability import PROBE_PORT
from nemesis.injectors.impairment import UNIMPAIRED, Impairment, ProbeResult
from nemesis.world import InjectorError, Pair

TABLE: Final = "lablines"
DEVICE: Final = "line"
"""The names of the emulating devices: this word with a number."""
ROUTES: Final = 100
"""The number of the routing table for packets with mark 0; the mark is added to it."""
QUEUE: Final = 20_000
"""How many packets may wait in a device: a delay must not lose any."""
HOP: Final = "169.254.1.2"
"""The next hop of marked packets, at the far end of their device."""
PACKET_BYTES: Final = 1_500
ANSWER_S: Final = 5.0

_SET_UP: Final = f"""table ip {TABLE} {{
 map lines {{
  type ipv4_addr . ipv4_addr : mark;
 }}
 chain choose {{
  type filter hook prerouting priority -150; policy accept;
  iifname "{DEVICE}*" meta mark set 0 accept
  meta l4proto {{ tcp, udp }} th dport {PROBE_PORT} accept
  tcp sport {PROBE_PORT} accept
  meta mark set ip saddr . ip daddr map @lines
 }}
}}
"""

Addressed = Mapping[tuple[str, str], Impairment]


class LinkEmulator(Protocol):
    """A way to delay, drop and repeat packets in the switch."""

    name: str

    def apply(self, lines: Addressed) -> Mapping[tuple[str, str], int]:
        """Degrade the links between these pairs of addresses; return the mark that each pair's packets must have.
        Blocking. Raises InjectorError."""
        ...

    def close(self) -> None:
        """Stop the emulation."""
        ...


class PacketRelay:
    """Emulates links with a program that reads packets from a TUN device and writes them back (packet_relay.py)."""

    name = "packet relay"

    def __init__(self, hosts: Hosts) -> None:
        device = f"{DEVICE}0"
        with inside(hosts.switch_fd):
            self._program = subprocess.Popen(
                [sys.executable, "-I", "-S", str(Path(__file__).with_name("packet_relay.py")), device],
                stdin=subprocess.PIPE,  # the program ends when this pipe closes, so also when the lab is killed
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
                start_new_session=True,
            )
        try:
            self._answer("ready")
            route_marked(hosts.switch_fd, device, 1)
        except BaseException:
            self.close()
            raise

    def apply(self, lines: Addressed) -> Mapping[tuple[str, str], int]:
        """Send the program the table of all pairs; they all have the same mark."""
        table = [
            (
                *pair,
                impairment.delay_s,
                impairment.jitter_s,
                impairment.loss,
                impairment.duplicate,
                impairment.reorder,
                impairment.rate_bps,
            )
            for pair, impairment in lines.items()
        ]
        assert self._program.stdin is not None
        with contextlib.suppress(OSError):  # the program has ended; `_answer` reports why
            self._program.stdin.write(json.dumps(table) + "\n")
            self._program.stdin.flush()
        self._answer("done")
        return dict.fromkeys(lines, 1)

    def close(self) -> None:
        """Kill the program; its device disappears with it."""
        self._program.kill()
        self._program.communicate()

    def _answer(self, expected: str) -> None:
        assert self._program.stdout is not None
        timeout = threading.Timer(ANSWER_S, self._program.kill)
        timeout.start()
        answer = self._program.stdout.readline().strip()
        timeout.cancel()
        if answer != expected:
            self._program.kill()
            _, error = self._program.communicate()
            last_line = error.strip().splitlines()[-1:] or ["no error message"]
            raise InjectorError(f"the packet relay ended: {last_line[0]}")


class Netem:
    """Emulates links with Linux's own netem, in a pair of devices for each different kind of link."""

    name = "netem"

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        if shutil.which("tc") is None:
            raise InjectorError("tc is missing, which sets up netem")
        self._marks: dict[tuple[Impairment, tuple[str, str] | None], int] = {}
        self._marks[UNIMPAIRED, None] = self._make(UNIMPAIRED)  # raises InjectorError if the kernel has no netem
        self._disable_offload()

    def apply(self, lines: Addressed) -> Mapping[tuple[str, str], int]:
        """Return the mark of each pair. Pairs with equal properties share a device, except where each needs a bandwidth
        of its own."""
        marks = {}
        for pair, impairment in lines.items():
            kind = (impairment, pair if impairment.rate_bps else None)
            if kind not in self._marks:
                self._marks[kind] = self._make(impairment)
            marks[pair] = self._marks[kind]
        return marks

    def close(self) -> None:
        """There is nothing to free: the devices disappear with the switch."""

    def _make(self, impairment: Impairment) -> int:
        mark = len(self._marks) + 1
        self._add(impairment, f"{DEVICE}{mark}", f"{DEVICE}{mark}b")
        route_marked(self._hosts.switch_fd, f"{DEVICE}{mark}", mark, far=f"{DEVICE}{mark}b")
        return mark

    def _add(self, impairment: Impairment, near: str, far: str) -> None:
        link = open_netlink(self._hosts.switch_fd)
        try:
            link.link("add", ifname=near, kind="veth", state="up", peer={"ifname": far})
        finally:
            link.close()
        command = ["tc", "qdisc", "add", "dev", near, "root", "netem", *netem_arguments(impairment)]
        with inside(self._hosts.switch_fd):
            interface_up(far)
            done = subprocess.run(command, capture_output=True, text=True, timeout=ANSWER_S, check=False)
        if done.returncode:
            raise InjectorError(f"no netem in this kernel ({done.stderr.strip()})")

    def _disable_offload(self) -> None:
        """Make hosts send single packets instead of segments of dozens of packets, so that loss and delay affect each
        packet by itself."""
        for name in self._hosts.names():
            link = open_netlink(self._hosts.fd(name))
            try:
                with self._hosts.run_inside(name):
                    index = socket.if_nametoindex("eth0")
                link.link("set", index=index, gso_max_segs=1)
            finally:
                link.close()


def netem_arguments(impairment: Impairment) -> list[str]:
    """Return the arguments of `tc ... netem` for a link."""
    limit = QUEUE
    if impairment.rate_bps:
        queued_bytes = (
            max(BUFFER_BYTES, impairment.rate_bps / 8 * BUFFER_S) + impairment.rate_bps / 8 * impairment.delay_s
        )
        limit = max(1, round(queued_bytes / PACKET_BYTES))
    arguments = ["limit", str(limit)]
    if impairment.delay_s:
        arguments += ["delay", f"{impairment.delay_s * 1e6:.0f}us", f"{impairment.jitter_s * 1e6:.0f}us"]
    for name in ("loss", "duplicate", "reorder"):
        if share := getattr(impairment, name):
            arguments += [name, f"{share:.3%}"]
    return arguments + (["rate", f"{impairment.rate_bps:.0f}bit"] if impairment.rate_bps else [])


class LabLinks:
    """The links of one lab. Nothing is set up before the first link is degraded, or before `open`."""

    def __init__(self, hosts: Hosts, emulators: Sequence[Callable[[Hosts], LinkEmulator]] = ()) -> None:
        self._hosts = hosts
        self._emulators = emulators or (Netem, PacketRelay)
        self._faults: dict[str, Mapping[Pair, Impairment]] = {}
        self._degraded: dict[Pair, Impairment] = {}
        self._nft: Nft | None = None
        self._emulator: LinkEmulator | None = None
        self._lock = asyncio.Lock()

    async def open(self) -> str:
        """Set up the emulation; return the name of the emulator. Raises InjectorError if this machine has none."""
        async with self._lock:
            return (await asyncio.to_thread(self._open)).name

    async def worsen(self, fault_id: str, lines: Mapping[Pair, Impairment]) -> str:
        """Degrade these links, in addition to the present faults. Raises InjectorError."""
        async with self._lock:
            await asyncio.to_thread(self._change, {**self._faults, fault_id: lines})
            assert self._emulator is not None
            return f"{self._emulator.name}: {len(lines)} ordered pairs"

    async def mend(self, fault_id: str) -> str:
        """End the effects of this fault. Raises InjectorError."""
        async with self._lock:
            remaining = {other: impairments for other, impairments in self._faults.items() if other != fault_id}
            await asyncio.to_thread(self._change, remaining)
            return (
                f"{len(self._degraded)} ordered pairs are still degraded"
                if self._degraded
                else "the links are as before"
            )

    async def cross(self, lines: Mapping[Pair, Impairment], question: Impairment) -> Mapping[Pair, ProbeResult]:
        """Send probes over these pairs; return what was measured."""
        return await asyncio.to_thread(cross, self._hosts, lines, question)

    def close(self) -> None:
        """Stop the emulator. The nftables rules disappear with the switch."""
        if self._emulator is not None:
            self._emulator.close()
        if self._nft is not None:
            self._nft.close()
        self._emulator = self._nft = None

    # --- inside, blocking

    def _open(self) -> LinkEmulator:
        if self._emulator is None:
            self._nft = self._nft or Nft(self._hosts.switch_fd)
            self._nft.run(f"add table ip {TABLE}; delete table ip {TABLE}; {_SET_UP}")
            self._emulator = self._first()
        return self._emulator

    def _first(self) -> LinkEmulator:
        """Start the first emulator that works on this machine."""
        failures = []
        for emulator in self._emulators:
            try:
                return emulator(self._hosts)
            except InjectorError as error:
                failures.append(str(error))
        raise InjectorError("; ".join(failures))

    def _change(self, faults: dict[str, Mapping[Pair, Impairment]]) -> None:
        combined: dict[Pair, Impairment] = {}
        for impairments in faults.values():
            for pair, impairment in impairments.items():
                combined[pair] = combined.get(pair, UNIMPAIRED).then(impairment)
        emulator = self._open()
        assert self._nft is not None
        addressed = {
            (self._hosts.address(a), self._hosts.address(b)): impairment for (a, b), impairment in combined.items()
        }
        marks = emulator.apply(addressed)
        elements = ", ".join(f"{a} . {b} : {mark}" for (a, b), mark in marks.items())
        self._nft.run(
            f"flush map ip {TABLE} lines\n" + (f"add element ip {TABLE} lines {{ {elements} }}\n" if elements else "")
        )
        self._faults = faults
        self._degraded = combined


def route_marked(switch_fd: int, device: str, mark: int, *, far: str = "") -> None:
    """Make packets with this mark leave the switch through the device. Raises InjectorError.

    ``far`` is the device through which they come back, if it is another one.
    """
    link = open_netlink(switch_fd)
    try:
        with inside(switch_fd):
            index = socket.if_nametoindex(device)
            for interface in (
                "all",
                far or device,
            ):  # returning packets have source addresses that belong to other devices
                Path("/proc/sys/net/ipv4/conf", interface, "rp_filter").write_text("0")
        link.link("set", index=index, state="up", txqlen=QUEUE)
        hop: dict[str, object] = {}
        if far:  # all addresses are behind the far end of the device
            ends = {
                interface_data.get_attr("IFLA_IFNAME"): interface_data.get_attr("IFLA_ADDRESS")
                for interface_data in link.get_links()
            }
            link.neigh("add", dst=HOP, lladdr=ends[far], ifindex=index, state="permanent")
            hop = {"gateway": HOP, "flags": ["onlink"]}
        link.route("add", dst="0.0.0.0/0", oif=index, table=ROUTES + mark, **hop)
        link.rule("add", fwmark=mark, table=ROUTES + mark, priority=ROUTES + mark)
    except (NetlinkError, OSError) as error:
        raise InjectorError(f"packets cannot be routed by their mark: {error}") from None
    finally:
        link.close()
