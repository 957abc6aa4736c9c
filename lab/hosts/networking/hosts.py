"""The lab's hosts: anonymous network namespaces, each with an address, connected through one switch.

Every host has a veth link into the switch namespace and a /32 address; the switch forwards packets. All traffic between
hosts passes one netfilter hook there, which is where partitions are cut.

    hosts = Hosts.build(["namesrv-1", "broker-a-0", "client-1"])
    hosts.address("broker-a-0")            # 10.77.0.2
    with hosts.run_inside("client-1"):     # this thread, this block
        socket.create_connection(...)
    hosts.close()
"""

import asyncio
import ipaddress
import os
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

lazy from pyroute2 import IPRoute, NetlinkError

from lab.container_spec import HOST_GATEWAY, Endpoint
from lab.errors import SetupError
from lab.hosts.kernel.netns import (
    IFF_RUNNING,
    NamespaceError,
    inside,
    interface_flags,
    interface_up,
    new_netns,
    open_netlink,
    setns,
)
from lab.hosts.networking.endpoints import Endpoints, publishing_rules
from lab.hosts.networking.libnftables import Nft
from nemesis.network.nft_socket import NftError
from nemesis.world import InjectorError

HOSTS_MAX = 250
"""The host's number is the last octet of its address."""

NETWORK = "10.77.0"
GATEWAY = HOST_GATEWAY
"""Next hop of every host: a link-local address for which the switch answers on every port."""

CONGESTION_CONTROLS = ("cubic", "reno")
"""The first of these that the kernel allows in a namespace is used. Packet loss must have the same effect on every
machine, and some machines use bbr by default, which ignores most of it."""

SWITCH = (
    ("net/ipv4/ip_forward", "1"),
    ("net/ipv4/conf/all/arp_ignore", "0"),
    ("net/ipv4/conf/default/arp_ignore", "0"),
)
"""The switch forwards packets, and answers ARP requests for the gateway's address on every port."""

SECOND_LINK = (("rp_filter", "0"), ("ignore_routes_with_linkdown", "1"))
"""Settings for each interface of a host with two links: routes over a dead link are ignored at once, and replies may
arrive over the other link."""

FAST_HEAL = (("net/ipv4/tcp_rto_max_ms", "1000"), ("net/ipv4/tcp_retries2", "100"))
"""TCP retransmits at least every second, and keeps an open connection through a cut of 100 s. It therefore gives up a
closed one after two seconds, so that a partition hardly ever delivers a request late."""


@dataclass(frozen=True, slots=True)
class Host:
    """One host: its name, its address, and the descriptor that keeps its network namespace alive."""

    name: str
    address: str
    fd: int
    ports: tuple[str, ...]  # the interfaces at the switch's end of its links


class Hosts:
    """All hosts of one lab, in the order in which they were made."""

    def __init__(self, switch_fd: int, *, fast_heal: bool = True, lines: int = 1) -> None:
        self.switch_fd = switch_fd
        self.lines = lines  # links of each host to the switch; the first that works carries its packets
        self.fast_heal = fast_heal
        self.without_effect: list[str] = []  # sysctls that this kernel does not have; a run reports them
        self.congestion_control = "inherited"
        self.endpoints = Endpoints()
        self._hosts: dict[str, Host] = {}
        self._closed = False

    @classmethod
    def build(cls, names: Sequence[str], *, fast_heal: bool = True, lines: int = 1) -> Hosts:
        """Make the switch and one host for each name. Blocking, < 100 ms for 12; call it from any thread.

        ``fast_heal``: TCP waits at most one second between retransmissions and does not give up during a cut, so
        that the time to recover after healing is the nodes' and not TCP's back-off. Raises NamespaceError.
        """
        (switch_fd,) = new_netns(1)
        hosts = cls(switch_fd, fast_heal=fast_heal, lines=lines)
        try:
            hosts.add(names)
        except BaseException:
            hosts.close()
            raise
        return hosts

    def add(self, names: Sequence[str]) -> None:
        """Add hosts to the switch. Raises ValueError for a name that is in use, NamespaceError."""
        for name in names:
            if name in self._hosts or names.count(name) > 1:
                raise ValueError(f"two hosts are called {name}")
        if len(self._hosts) + len(names) > HOSTS_MAX:
            raise ValueError(f"more than {HOSTS_MAX} hosts")
        _in_own_thread(lambda: self._add(names))

    def set_endpoints(self, endpoints: Mapping[str, Endpoint], folder: Path) -> None:
        """See `lab.infrastructure.HasEndpoints`."""
        try:
            self._fix_addresses({name: endpoint.address for name, endpoint in endpoints.items() if endpoint.address})
            self.endpoints.names = {
                host.address: list(dict.fromkeys([*endpoints.get(name, Endpoint()).names, name]))
                for name, host in self._hosts.items()
            }
            self.endpoints.write_files(folder / "resolver")
            targets = {
                outer: (self.address(name), inner)
                for name, endpoint in endpoints.items()
                for outer, inner in endpoint.published.items()
            }
            for name, host in self._hosts.items() if targets else ():
                if name not in endpoints:
                    self.set_sysctls(name, {"net.ipv4.conf.all.route_localnet": "1"})
                with closing(Nft(host.fd)) as nft:
                    nft.run(publishing_rules(targets, self.endpoints.names, on_localhost=name not in endpoints))
        except (ValueError, OSError, NftError) as error:
            raise SetupError(f"the containers cannot get their addresses, names and ports: {error}") from None

    def set_sysctls(self, name: str, values: Mapping[str, str]) -> None:
        """Set those of the sysctls that belong to the host's network. Raises OSError."""
        with inside(self._hosts[name].fd):
            for key, value in values.items():
                if key.startswith("net.") and not _sysctl(key.replace(".", "/"), value):
                    raise OSError(f"the sysctl {key} cannot be set to {value}")

    def names(self) -> list[str]:
        """Return the names of all hosts, in the order in which they were made."""
        return list(self._hosts)

    def address(self, name: str) -> str:
        """The host's IPv4 address. Raises KeyError for an unknown host."""
        return self._hosts[name].address

    def name_at(self, address: str) -> str | None:
        """Return the name of the host with this address, or None."""
        return next((host.name for host in self._hosts.values() if host.address == address), None)

    def fd(self, name: str) -> int:
        """Return the descriptor of the host's network namespace. This object owns and closes it."""
        return self._hosts[name].fd

    def host(self, name: str) -> Host:
        """Return the data of one host. Raises KeyError for an unknown one."""
        return self._hosts[name]

    def inside_switch(self) -> AbstractContextManager[None]:
        """Return a context that runs its body in the switch's network namespace, like `run_inside`."""
        return inside(self.switch_fd)

    @contextmanager
    def run_inside(self, name: str) -> Iterator[None]:
        """Run the body in the host's network namespace: this thread only, never across an ``await``."""
        with inside(self._hosts[name].fd):
            yield

    def enter(self, name: str) -> None:
        """Move the calling thread into the host permanently (client workers do this right after their fork)."""
        setns(self._hosts[name].fd)
        self.endpoints.use_in_this_thread()

    def socket_factory(self, name: str) -> Callable[[], socket.socket]:
        """Return a function that makes non-blocking TCP sockets in this host; any thread may call it and use them."""
        return lambda: self.socket_in(name, socket.SOCK_STREAM)

    def socket_in(self, name: str, kind: socket.SocketKind) -> socket.socket:
        """Return a new non-blocking IPv4 socket that stays in this host's network namespace."""
        with inside(self._hosts[name].fd):
            new_socket = socket.socket(socket.AF_INET, kind)
        new_socket.setblocking(False)
        return new_socket

    def exec_argv(self, name: str, argv: Sequence[str], *, mounts_of: int | None = None) -> list[str]:
        """Return the command that runs ``argv`` inside the host; it works as long as this process lives.

        ``mounts_of`` is the ``native_id`` of a thread of this process (the parent thread) whose mounts the command
        shall see, too.
        """
        lab = f"/proc/{os.getpid()}"
        options = [f"--net={lab}/fd/{self._hosts[name].fd}"]
        if mounts_of is not None:
            options.append(f"--mount={lab}/task/{mounts_of}/ns/mnt")
        return ["nsenter", *options, "--", *argv]

    def close(self) -> None:
        """Close all namespaces; the kernel removes the links in the background. May be called twice."""
        if self._closed:
            return
        self._closed = True
        for host in self._hosts.values():
            os.close(host.fd)
        os.close(self.switch_fd)

    def _add(self, names: Sequence[str]) -> None:
        fds = new_netns(len(names))
        switch = open_netlink(self.switch_fd)
        try:
            if not self._hosts:
                self._set_up_switch(switch)
            for name, fd in zip(names, fds, strict=True):
                number = len(self._hosts) + 1
                ports = tuple(f"p{number}{letter}" for letter in ("", "b")[: self.lines])
                host = Host(name, f"{NETWORK}.{number}", fd, ports)
                self._hosts[name] = host
                self.endpoints.names[host.address] = [name]
                self._connect(switch, host)
        finally:
            switch.close()
            used = [host.fd for host in self._hosts.values()]
            for fd in fds:
                if fd not in used:
                    os.close(fd)

    def _set_up_switch(self, switch: IPRoute) -> None:
        with inside(self.switch_fd):
            interface_up("lo")
            # New interfaces copy the values of `default`, which the machine may have changed for all namespaces.
            for key, value in SWITCH:
                if not _sysctl(key, value) and not _has(key, value):
                    raise NamespaceError(
                        f"/proc/sys/{key} cannot be set to {value}, so the lab's hosts would not reach each other:"
                        " /proc/sys is read-only, as in a container that is not privileged (docker run --privileged, or"
                        " podman run --security-opt unmask=ALL)"
                    )
        # Once, on the loopback interface: the switch answers ARP requests for any of its addresses on every port.
        switch.addr("add", index=1, address=GATEWAY, prefixlen=32)

    def _connect(self, switch: IPRoute, host: Host) -> None:
        for link in range(self.lines):
            peer = {"ifname": f"eth{link}", "net_ns_fd": host.fd}
            switch.link("add", ifname=host.ports[link], kind="veth", state="up", peer=peer)
        with inside(host.fd):
            interface_up("lo")
            for link in range(self.lines):
                interface_up(f"eth{link}")
                for key, value in SECOND_LINK if self.lines > 1 else ():
                    _sysctl(f"net/ipv4/conf/eth{link}/{key}", value)
            self._tune()
        self._give_address(switch, host)

    def _fix_addresses(self, fixed: Mapping[str, str]) -> None:
        """Give hosts other addresses. One that had such an address before gets a free one. Raises ValueError."""
        for address in map(ipaddress.IPv4Address, fixed.values()):
            is_special = address.is_loopback or address.is_link_local or address.is_multicast or address.is_reserved
            if is_special or address.is_unspecified or list(fixed.values()).count(str(address)) > 1:
                raise ValueError(f"{address} is not an address for a host, or two hosts have it")
        used = {*fixed.values(), *(host.address for name, host in self._hosts.items() if name not in fixed)}
        free = (f"{NETWORK}.{number}" for number in range(1, 255) if f"{NETWORK}.{number}" not in used)
        displaced = [name for name, host in self._hosts.items() if name not in fixed and host.address in fixed.values()]
        if changed := {**fixed, **dict(zip(displaced, free, strict=False))}:
            _in_own_thread(lambda: self._change_addresses(changed))

    def _change_addresses(self, addresses: Mapping[str, str]) -> None:
        with closing(open_netlink(self.switch_fd)) as switch:
            for host in map(self.host, addresses):
                with closing(open_netlink(host.fd)) as netlink:
                    netlink.flush_addr(label="eth0")  # with the routes that name it
                for line in range(self.lines):
                    switch.route("del", dst=f"{host.address}/32", priority=line)
            for name, address in addresses.items():
                self._hosts[name] = replace(self._hosts[name], address=address)
                self._give_address(switch, self._hosts[name])

    def _give_address(self, switch: IPRoute, host: Host) -> None:
        with inside(host.fd):
            indexes = [socket.if_nametoindex(f"eth{link}") for link in range(self.lines)]
        netlink = open_netlink(host.fd)
        try:
            netlink.addr("add", index=indexes[0], address=host.address, prefixlen=32)
            for link, number in enumerate(indexes):
                netlink.route(
                    "add", dst="0.0.0.0/0", gateway=GATEWAY, oif=number, flags=["onlink"],
                    priority=link, prefsrc=host.address,
                )  # fmt: skip
        finally:
            netlink.close()
        for link in range(self.lines):
            self.route_to(switch, host, link)

    def route_to(self, switch: IPRoute, host: Host, line: int) -> None:
        """Make the switch reach the host over this link (`line` is its number) if the links before it are dead."""
        with inside(self.switch_fd):  # an ioctl, which is much cheaper than a netlink request
            port = socket.if_nametoindex(host.ports[line])
        switch.route("replace", dst=f"{host.address}/32", oif=port, priority=line)

    def _tune(self) -> None:
        self.congestion_control = next(
            (name for name in CONGESTION_CONTROLS if _sysctl("net/ipv4/tcp_congestion_control", name)), "inherited"
        )
        if self.fast_heal:
            for key, value in FAST_HEAL:
                if not _sysctl(key, value) and key not in self.without_effect:
                    self.without_effect.append(key)


def _in_own_thread(work: Callable[[], None]) -> None:
    """pyroute2 runs an event loop of its own inside, which must not meet the caller's running one."""
    with ThreadPoolExecutor(1, thread_name_prefix="host-builder") as builder:
        builder.submit(work).result()


def _has(key: str, value: str) -> bool:
    """Return whether a sysctl of the calling thread's network namespace already has this value."""
    try:
        return Path("/proc/sys", key).read_text().strip() == value
    except OSError:
        return False


def _sysctl(key: str, value: str) -> bool:
    """Set a sysctl of the calling thread's network namespace; return False if this kernel does not have it or
    refuses."""
    try:
        Path("/proc/sys", key).write_text(value)
    except OSError:
        return False
    return True


# --- Unplugs and plugs in the network interfaces of hosts. Implements ``nemesis.world.NetworkInterfaces``.


class HostInterfaces:
    """The network interfaces of all hosts of one lab; a host may have two, numbered from 0."""

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts

    def plugged(self, host: str) -> tuple[bool, ...]:
        """Return for each interface of the host whether it has a carrier."""
        with self._hosts.run_inside(host):
            return tuple(bool(interface_flags(f"eth{line}") & IFF_RUNNING) for line in range(self._hosts.lines))

    async def unplug(self, host: str, line: int) -> str:
        """Take the switch's end of the link down, and its route with it: both sides use the next link at once."""
        port = self._hosts.host(host).ports[line]
        with inside(self._hosts.switch_fd):
            interface_up(port, up=False)
        return f"unplugged eth{line} of {host}"

    async def plug(self, host: str, line: int) -> str:
        """Take the switch's end up, and restore its route. Raises InjectorError."""
        await asyncio.to_thread(self._plug, host, line)
        return f"plugged in eth{line} of {host}"

    def _plug(self, host: str, line: int) -> None:
        state = self._hosts.host(host)
        with inside(self._hosts.switch_fd):
            interface_up(state.ports[line])
        switch = open_netlink(self._hosts.switch_fd)
        try:
            self._hosts.route_to(switch, state, line)
        except NetlinkError as error:
            raise InjectorError(f"{host} did not get its route over this interface back: {error}") from None
        finally:
            switch.close()
