"""Tests which kernel features, tools and privileges this machine offers, each in a scratch namespace or folder.

A plan that needs an ability that the machine lacks is refused before anything starts. Tests are skipped by ability,
never by platform.
"""

import asyncio
import contextlib
import functools
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

lazy from pyroute2 import NetlinkError

from lab.container_spec import Container, Image, Mount, MountKind
from lab.errors import MachineError, SetupError
from lab.hosts.cleanup_process import CleanupProcess
from lab.hosts.clocks.host_clocks import build
from lab.hosts.containers.runtime import require_runtime
from lab.hosts.failing.disks import FailingDisks
from lab.hosts.file_calls.trial import why_no_call_is_held
from lab.hosts.kernel.cgroups import Cgroup, find_root, find_tree
from lab.hosts.kernel.machine_counters import group_killed_at_once
from lab.hosts.kernel.netns import NamespaceError, inside, new_netns, open_netlink
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.networking.hosts import FAST_HEAL, Hosts
from lab.hosts.networking.libnftables import load_library
from lab.hosts.networking.links import LabLinks
from lab.hosts.networking.reachability import ReachabilityProber
from lab.hosts.privileges import remedies, userns
from lab.hosts.processes.machines import Machines
from lab.hosts.processes.supervisor import Supervisor
from lab.hosts.storage.disks import DiskError, Disks, FileSystem
from lab.infrastructure import NodeSpec
from lab.permissions import PRIVATE
from nemesis.effects import Need
from nemesis.injectors.impairment import Impairment, render_deviations
from nemesis.network.nft import NftInjector
from nemesis.network.nft_socket import NftError
from nemesis.world import DiskFailure, InjectorError
from nodes import compiled
from nodes.pidfd import open_pidfd
from nodes.store.kernel_sync import KernelSync, KernelSyncUnavailable

COMMAND_TIMEOUT_S = 10.0
PROOF_S = 10.0
"""How long to wait until probes show the expected result; on a busy machine the first ones may be late."""
SCRATCH = b"written by the doctor"
TRIAL_NODE = """\
import ctypes, signal, sys
PR_GET_PDEATHSIG, number = 2, ctypes.c_int()
ctypes.CDLL(None).prctl(PR_GET_PDEATHSIG, ctypes.byref(number))
sys.exit(0 if number.value == signal.SIGKILL else "it has no death signal, so it would outlive the lab")
"""
NODE_TIMEOUT_S = 60.0


@dataclass(frozen=True, slots=True)
class Ability:
    """Whether the machine has an ability; if not, `reason` says what is missing and how to get it."""

    ok: bool
    reason: str = ""


class _LackingError(Exception):
    """The machine lacks an ability; the message says what is missing and how to get it."""


@functools.cache
def ability(name: str) -> Ability:
    """Test one ability, once in the life of this process. Raises KeyError for an unknown name."""
    trial = _TRIALS[name]
    try:
        if name not in ON_EVERY_SYSTEM:
            userns.require_linux()
        _outside_event_loop(trial)
    except (_LackingError, MachineError, NamespaceError) as lacking:
        return Ability(False, str(lacking))
    except Exception as error:  # `lab doctor` reports every failure as a missing ability
        return Ability(False, f"{type(error).__name__}: {error}")
    return Ability(True)


def _outside_event_loop(trial: Callable[[], None]) -> None:
    """Carry out a trial, which may start an event loop: in a thread of its own if this thread runs one."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        pass
    else:
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(trial).result()
    return trial()


def missing(*names: str) -> str | None:
    """Return the first of these abilities that the machine lacks, with the reason; None if it has all of them."""
    for name in names:
        result = ability(name)
        if not result.ok:
            return f"{name}: {result.reason}"
    return None


# --- hosts and network


def _netns() -> None:
    if not userns.may_make_hosts():
        userns.require_hosts()
        raise _LackingError("this process is outside of the user namespace that `lab` makes for itself")


def _userns() -> None:
    reason = userns.refusal()
    if reason is not None:
        raise _LackingError(reason)


def _hosts() -> None:
    Hosts.build(["a", "b"]).close()


def _fast_heal() -> None:
    def trial(fd: int) -> None:
        with inside(fd):
            for key, _ in FAST_HEAL:
                if not Path("/proc/sys", key).exists():
                    raise _LackingError(
                        f"needs Linux 6.15 or newer ({key}); TCP's own back-off shows in times to recover"
                    )

    _with_scratch(trial)


def _probes() -> None:
    hosts = Hosts.build(["a", "b"])
    prober = ReachabilityProber(hosts)
    try:
        prober.open()
        deadline = time.monotonic() + PROOF_S
        while mismatches := prober.measure(frozenset()).mismatches(frozenset()):
            if time.monotonic() >= deadline:
                break
    finally:
        prober.close()
        hosts.close()
    if mismatches:
        raise _LackingError(f"probes do not arrive although nothing is cut: {mismatches[0]}")


def _nft() -> None:
    def trial(fd: int) -> None:
        try:
            NftInjector(lambda: inside(fd)).close()
        except NftError as error:
            raise _LackingError(f"kernel without nf_tables parts: {error}") from None

    _with_scratch(trial)


def _iptables() -> None:
    def trial(fd: int) -> None:
        if shutil.which("iptables") is None:
            raise _LackingError(f"iptables is missing; {remedies.install('iptables')}")
        rule = ("iptables", "-w", "-A", "INPUT", "-s", "10.77.0.1", "-j", "DROP")
        with inside(fd):
            done = subprocess.run(rule, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False)
        if done.returncode:
            raise _LackingError(f"{' '.join(rule)}: {done.stderr.strip()}")

    _with_scratch(trial)


def _line() -> None:
    """Delay a link by 5 ms with whichever emulator this machine has, and check the delay with probes."""

    async def trial() -> Sequence[str]:
        hosts = Hosts.build(["a", "b"])
        links = LabLinks(hosts)
        try:
            slow = Impairment(delay_s=0.005)
            expected = {("a", "b"): slow}
            await links.worsen("doctor", expected)
            deadline = time.monotonic() + PROOF_S
            while differences := render_deviations(slow, [*(await links.cross(expected, slow)).values()]):
                if time.monotonic() >= deadline:
                    break
            return differences
        finally:
            links.close()
            hosts.close()

    try:
        wrong_delays = asyncio.run(trial())
    except InjectorError as error:
        raise _LackingError(f"{error}; {remedies.for_netem()}") from None
    if wrong_delays:
        raise _LackingError(
            f"packets are not delayed by 5 ms as they should be: {'; '.join(wrong_delays)}; try again with less load"
        )


def _netem() -> None:
    def trial(fd: int) -> None:
        link = open_netlink(fd)
        try:
            link.link("add", ifname="d0", kind="veth", peer={"ifname": "d1"})
            with inside(fd):
                index = socket.if_nametoindex("d0")
            link.tc("add", "netem", index, handle=0x10000, delay=1000)
        except NetlinkError as error:
            raise _LackingError(f"no qdisc netem in this kernel ({error}); {remedies.for_netem()}") from None
        finally:
            link.close()

    _with_scratch(trial)


# --- processes


def _cgroup2() -> None:
    root = find_root()
    if root is None:
        raise _LackingError(f"no cgroups of version 2; {remedies.VERSION_2}")
    cgroup = Cgroup(root / f"brokerlab-doctor-{os.getpid()}")
    try:
        cgroup.create()
        for name in ("cgroup.freeze", "cgroup.kill"):
            if not (cgroup.folder / name).exists():
                raise _LackingError(f"{name} is missing (Linux 5.14)")
    except OSError as error:
        raise _LackingError(f"{root}: {error.strerror}; {remedies.for_cgroups(root)}") from None
    finally:
        cgroup.remove(wait_s=0)


def _limits() -> None:
    if find_tree() is None:
        raise _LackingError(
            f"no cgroup with the controllers cpu and memory can be made; {remedies.for_cgroups(find_root())}"
        )


def _single_kills() -> None:
    if folder := group_killed_at_once():
        raise _LackingError(
            f"{folder}/memory.oom.group is 1, so the kernel kills the lab together with a node that lacks memory; "
            "write 0 into that file, or set singleProcessOOMKill for Kubernetes' kubelet"
        )


def _death_signal() -> None:
    """Start a node as a run does, in a host and a cgroup, and let it check that it would die with the lab."""
    argv = ("sh", "-c", 'exec "$@"', "sh", sys.executable, "-I", "-S", "-c", TRIAL_NODE)
    with _scratch_folder() as folder:
        try:
            failure = _failure_of_node(NodeSpec("a", "a", argv, 0, folder / "a"))
        except (InjectorError, OSError) as error:
            failure = str(error)
    if failure is not None:
        raise _LackingError(f"no node can start: {failure}")


def _failure_of_node(spec: NodeSpec) -> str | None:
    """Run a node to its end on a scratch host. Return its error output if it fails. Raises InjectorError."""

    async def exit_code(hosts: Hosts, parent_thread: ParentThread) -> int | None:
        supervisor = Supervisor(hosts, parent_thread, use_cgroups=spec.container is None)
        try:
            await supervisor.spawn(spec)
            return (await supervisor.wait_exit(spec.name, NODE_TIMEOUT_S)).code
        finally:
            await supervisor.stop()

    with contextlib.closing(Hosts.build([spec.host])) as hosts, contextlib.closing(ParentThread()) as parent_thread:
        if asyncio.run(exit_code(hosts, parent_thread)) == 0:
            return None
    return (spec.folder / "stderr").read_text(errors="replace").strip()


def _pidfd() -> None:
    try:
        os.close(open_pidfd(os.getpid()))
    except OSError as error:
        raise _LackingError(f"pidfd_open: {error.strerror}; needs Linux 5.3 or newer") from None


def _machines() -> None:
    """Start a process on a host that has its own processes, and a folder of its own over a scratch folder."""
    with _scratch_folder() as folder, contextlib.ExitStack() as stack:
        hosts = stack.enter_context(contextlib.closing(Hosts.build(["a"])))
        parent_thread = stack.enter_context(contextlib.closing(ParentThread()))
        try:
            machines = Machines(hosts, parent_thread, folder / "hosts", {}, {folder / "store": "store"})
            stack.callback(machines.close)
            asyncio.run(machines.init_pid("a"))
        except OSError as error:
            raise _LackingError(f"{error}; {remedies.for_privileges()}") from None


def _containers() -> None:
    """Run this machine's shell in a container whose image is empty but for the machine's programs and libraries."""
    shown = filter(os.path.isdir, ("/usr", "/bin", "/lib", "/lib64", "/nix"))
    mounts = tuple(Mount(MountKind.BIND, path, path, read_only=True) for path in shown)

    with _scratch_folder() as folder:
        container = Container(Image("empty", "", folder / "image"), command=("/bin/sh", "-c", ":"), mounts=mounts)
        try:
            require_runtime()
            (folder / "image").mkdir()
            failure = _failure_of_node(NodeSpec("a", "a", (), 0, folder / "a", container=container))
        except SetupError as error:
            raise _LackingError(str(error)) from None
        except InjectorError as error:
            raise _LackingError(f"{error}; without root, overlays need Linux 5.11 or newer") from None
    if failure is not None:
        raise _LackingError(f"crun says: {failure}")


def _file_filter() -> None:
    with _scratch_folder() as folder:
        if reason := why_no_call_is_held(folder):
            raise _LackingError(reason)


def _realtime() -> None:
    policy = os.sched_getscheduler(0)
    parameters = os.sched_getparam(0)
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except PermissionError:
        raise _LackingError(f"no right to use SCHED_RR; {remedies.for_realtime()}") from None
    os.sched_setscheduler(0, policy, parameters)


# --- disks


def _private_mounts() -> None:
    parent_thread = ParentThread()
    try:
        if not parent_thread.private_mounts:
            raise _LackingError(f"no right to a private mount namespace; {remedies.for_privileges()}")
    finally:
        parent_thread.close()


def _loop(file_system: FileSystem) -> None:
    async def trial(folder: Path) -> None:
        parent_thread = ParentThread()
        disks = Disks(parent_thread, folder / "images")
        try:
            disk = await disks.add(f"scratch-{os.getpid()}", folder / "mounted", file_system=file_system)
            (parent_thread.view(disk.mountpoint) / "file").write_bytes(SCRATCH)
            await disks.close()
        except DiskError as error:
            raise _LackingError(remedies.for_device(error, "loop")) from None
        finally:
            parent_thread.close()

    with _scratch_folder() as folder:
        asyncio.run(trial(folder))


def _fuse() -> None:
    """Mount a file system that passes writes on to the disk below, and that refuses them when it is told to."""

    async def trial(folder: Path) -> None:
        (folder / "below").mkdir()
        parent_thread = ParentThread()
        disks = FailingDisks(parent_thread)
        try:
            await disks.lay("scratch", folder / "below", folder / "seen")
            before = await disks.look("scratch", COMMAND_TIMEOUT_S)
            await disks.trouble("scratch", "doctor", DiskFailure.FAIL_WRITES, 0.0)
            after = await disks.look("scratch", COMMAND_TIMEOUT_S)
            await disks.close()
        except (DiskError, InjectorError) as error:
            raise _LackingError(remedies.for_device(error, "fuse")) from None
        finally:
            parent_thread.close()
        if not before.well or after.error != "EIO":
            raise _LackingError("a FUSE file system can be mounted, but does not fail writes when it should")

    with _scratch_folder() as folder:
        asyncio.run(trial(folder))


def _kernel_sync() -> None:
    async def trial() -> None:
        KernelSync(asyncio.get_running_loop()).close()

    try:
        asyncio.run(trial())
    except KernelSyncUnavailable as missing:
        raise _LackingError(f"{missing}; threads do it, which is slower") from None


def _compiled_nodes() -> None:
    modules = compiled.describe_modules()
    if modules != compiled.COMPILED:
        raise _LackingError(f"they run {modules}")


def _preload() -> None:
    if shutil.which("gcc") is None:
        raise _LackingError(f"gcc is missing, which builds the clock of a host; {remedies.install('gcc libc6-dev')}")
    with _scratch_folder() as folder:
        build(folder)


# --- Apache RocketMQ


def _program(name: str, package: str, purpose: str) -> None:
    if shutil.which(name) is None:
        raise _LackingError(f"{name} is missing, which {purpose}; {remedies.install(package)}")


# --- trying


@contextlib.contextmanager
def _scratch_folder() -> Iterator[Path]:
    """Yield a private folder that is deleted afterwards, even if this process is killed."""
    folder = Path(tempfile.gettempdir(), f"brokerlab-doctor-{os.getpid()}-{os.urandom(8).hex()}")
    with contextlib.closing(CleanupProcess(None)) as cleanup:
        cleanup.remove_temporary(folder)
        folder.mkdir(PRIVATE)
        yield folder


def _with_scratch(trial: Callable[[int], None]) -> None:
    (fd,) = new_netns(1)
    try:
        trial(fd)
    finally:
        os.close(fd)


def _nftables_library() -> None:
    try:
        load_library()
    except NftError as error:
        raise _LackingError(str(error)) from None


_TRIALS: dict[str, Callable[[], None]] = {
    "netns": _netns,
    "userns": _userns,
    "hosts": _hosts,
    "libnftables": _nftables_library,
    "nft": _nft,
    "iptables": _iptables,
    "probes": _probes,
    "fast-heal": _fast_heal,
    "netem": _netem,
    "line": _line,
    "cgroup2": _cgroup2,
    "limits": _limits,
    "single-kills": _single_kills,
    "death-signal": _death_signal,
    "pidfd": _pidfd,
    "machines": _machines,
    "containers": _containers,
    "file-filter": _file_filter,
    "private-mounts": _private_mounts,
    "loop-ext4": lambda: _loop(FileSystem.EXT4),
    "loop-xfs": lambda: _loop(FileSystem.XFS),
    "fuse": _fuse,
    "preload": _preload,
    "kernel-sync": _kernel_sync,
    "compiled-nodes": _compiled_nodes,
    "java": lambda: _program("java", "default-jre-headless", "runs releases of Apache RocketMQ"),
    "maven": lambda: _program("mvn", "maven", "brings releases of Apache RocketMQ"),
    "realtime": _realtime,
}

OF_NEEDS = {
    Need.OWN_CLOCK: "preload",
    Need.FAILING_DISK: "fuse",
    Need.RESOURCE_LIMITS: "limits",
    Need.WATCHED_FILES: "file-filter",
    Need.SLOW_LINKS: "libnftables",
}
"""The abilities that meet needs of faults and are tried before a run, besides a disk of its own for each node."""

ON_EVERY_SYSTEM = frozenset({"java", "maven", "compiled-nodes"})
"""The abilities that do not need Linux."""

IN_HOSTS = frozenset({"line", "iptables", "fast-heal", "machines", "containers"})
"""Abilities beyond the required ones that are tried in a network namespace."""

REQUIRED = ("netns", "hosts", "nft", "probes", "pidfd", "death-signal")
"""Without these abilities no lab can run. The others only decide which faults and benchmarks are available."""
