"""Anonymous network namespaces, each kept alive by a file descriptor.

A namespace without a name exists as long as a process has a descriptor of it or runs in it. So there are no entries in
/run/netns, labs with the same addresses can run side by side, and a lab that is killed leaves nothing behind.
"""

import ctypes
import fcntl
import os
import socket
import struct
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

lazy from pyroute2 import IPRoute

CLONE_NEWNS = 0x00020000
CLONE_NEWUSER = 0x10000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000

IPV4_SETTINGS: Final = Path("/proc/sys/net/ipv4")
TCP_CHILD_TABLE: Final = "tcp_child_ehash_entries"
TCP_TABLE_BUCKETS: Final = 2048
TCP_TABLE_LIMITS: Final = ("tcp_max_tw_buckets", "tcp_max_syn_backlog")
"""The kernel derives these from the size of the table. Hosts keep the values that the machine's table gives."""

_libc = ctypes.CDLL(None, use_errno=True)


class NamespaceError(OSError):
    """The kernel refused a namespace call; the message says which and what is needed."""


def is_linux() -> bool:
    """Return whether this is Linux. Other systems have neither namespaces nor /proc."""
    return sys.platform == "linux"


def unshare(flags: int) -> None:
    """Give the calling thread fresh namespaces of these kinds (unshare(2)). Raises NamespaceError."""
    if not is_linux():
        raise NamespaceError("only Linux has namespaces")
    if _libc.unshare(flags):
        number = ctypes.get_errno()
        raise NamespaceError(number, f"unshare({flags:#x}): {os.strerror(number)}; needs root or a user namespace")


def setns(fd: int, kind: int = CLONE_NEWNET) -> None:
    """Move the calling thread into the namespace that ``fd`` refers to (setns(2)). Raises NamespaceError."""
    if _libc.setns(fd, kind):
        number = ctypes.get_errno()
        raise NamespaceError(number, f"setns({fd}): {os.strerror(number)}")


def in_user_namespace() -> bool:
    """Return whether this process runs in a user namespace of its own, where root is not the machine's root."""
    try:
        return Path("/proc/self/uid_map").read_text().split() != ["0", "0", "4294967295"]
    except FileNotFoundError:  # the kernel has no user namespaces
        return False


def is_machine_root() -> bool:
    """Return whether this process is root for the whole machine, and so can act as any user."""
    return os.geteuid() == 0 and not in_user_namespace()


def own_netns() -> int:
    """Return a new descriptor of the calling thread's network namespace; the caller closes it."""
    return os.open(f"/proc/self/task/{threading.get_native_id()}/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def new_netns(count: int) -> list[int]:
    """Return descriptors of ``count`` new, empty network namespaces. Raises NamespaceError.

    Since Linux 6.1 each has a TCP table of its own, so that listing its connections does not walk the machine's table.
    """
    fds: list[int] = []
    failures: list[OSError] = []

    def make() -> None:
        try:
            unshare(CLONE_NEWNET)  # the settings of the caller's namespace must not change
            limits = _tcp_settings(TCP_TABLE_LIMITS)
            for _ in range(count):
                _set_tcp_settings({TCP_CHILD_TABLE: str(TCP_TABLE_BUCKETS)} if limits else {})
                unshare(CLONE_NEWNET)
                fds.append(own_netns())
                _set_tcp_settings(limits)
        except OSError as error:
            failures.append(error)

    # In a temporary thread, so that the caller's own namespace does not change.
    maker = threading.Thread(target=make, name="netns-maker")
    maker.start()
    maker.join()
    if failures:
        for fd in fds:
            os.close(fd)
        raise failures[0]
    return fds


def _tcp_settings(names: Sequence[str]) -> dict[str, str]:
    """Return these settings of the calling thread's network; none at all if one of them cannot be read."""
    try:
        return {name: (IPV4_SETTINGS / name).read_text() for name in names}
    except OSError:
        return {}


def _set_tcp_settings(settings: Mapping[str, str]) -> None:
    """Change settings of the calling thread's network, as far as the kernel has them and allows it."""
    for name, value in settings.items():
        with suppress(OSError):
            (IPV4_SETTINGS / name).write_text(value)


@contextmanager
def inside(fd: int) -> Iterator[None]:
    """Run the body in that namespace: this thread only, and never across an ``await``."""
    old = own_netns()
    try:
        setns(fd)
        try:
            yield
        finally:
            setns(old)
    finally:
        os.close(old)


IFF_UP: Final = 0x1
IFF_RUNNING: Final = 0x40


def interface_up(name: str, *, up: bool = True) -> None:
    """Set an interface of the calling thread's namespace up or down, by one ioctl, which is much cheaper than
    netlink."""
    set_flags = 0x8914
    flags = interface_flags(name)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as handle:
        request = struct.pack("16sH14x", name.encode(), flags | IFF_UP if up else flags & ~IFF_UP)
        fcntl.ioctl(handle, set_flags, request)


def interface_flags(name: str) -> int:
    """Return the flags of an interface of the calling thread's namespace; without ``IFF_RUNNING`` it has no carrier."""
    get_flags = 0x8913
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as handle:
        request = struct.pack("16sH14x", name.encode(), 0)
        return int(struct.unpack_from("H", fcntl.ioctl(handle, get_flags, request), 16)[0])


def open_netlink(fd: int) -> IPRoute:
    """Return a netlink handle for that namespace. Use it only in the calling thread, and close it after use.

    IPRoute is given a socket that was made inside the namespace. By itself it keeps one socket for each thread, and
    would silently open the next one in the caller's own namespace.
    """
    with inside(fd):
        netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, 0)
    netlink.bind((0, 0))
    return IPRoute(use_socket=netlink)
