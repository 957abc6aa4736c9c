"""Makes the hosts of a background cluster behave like machines: each has its own processes and RocketMQ folders.

A host gets a PID namespace, so `ps`, `jps` and `mqshutdown` there see only its processes, and all of them end with the
lab. In its mount namespace, folders below the cluster's folder are mounted over those in which RocketMQ's programs
write by default. Everything else in the file system, and the disks that the lab mounts later, look as they do outside.

Each host has a thread that starts its processes. A thread can choose the PID namespace of its children, but without
root it cannot undo that choice; and children get their death signal when the thread that started them ends.
"""

import contextlib
import os
import pwd
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from lab.hosts.kernel.death_signal import with_death_signal
from lab.hosts.kernel.mount_points import MountPoints
from lab.hosts.kernel.netns import CLONE_NEWNS, CLONE_NEWPID, unshare
from lab.hosts.kernel.parent_thread import MS_BIND, MS_REC, MS_SHARED, MS_SLAVE, ParentThread, mount
from lab.hosts.networking.hosts import Hosts
from lab.interpreter import ROOT
from lab.permissions import make_folders
from nodes.commands.process_records import HOST_INIT, ProcessRecord, start_time, write_record

END_WAIT_S: Final = 5.0
TEMPORARY: Final = Path("/tmp")  # RocketMQ's examples and the JVM ignore TMPDIR
HOSTS_FILE: Final = Path("/etc/hosts")
JVM_COUNTERS: Final = "hsperfdata"

# Process 1 of a host. A shell that waits for a command also collects the exit status of orphans. `cat` ends with 0 only
# when the lab has closed the pipe; the kernel then kills all processes of the namespace.
_INIT: Final = "trap '' INT; mount -n -t proc -o nosuid,nodev,noexec proc /proc && echo && until cat; do :; done"


def private_folders() -> dict[Path, str]:
    """Return the folders of which each host has its own, with their names below the host's folder.

    Java takes the home folder from the user database and not from HOME. It names its files of counters after process
    ids, which repeat from host to host.
    """
    homes = [os.environ.get("HOME", "")]
    folders = {TEMPORARY / "rmqstore": "rmqstore"}
    with contextlib.suppress(KeyError):
        user = pwd.getpwuid(os.geteuid())
        homes.append(user.pw_dir)
        folders[TEMPORARY / f"{JVM_COUNTERS}_{user.pw_name}"] = JVM_COUNTERS
    for home in filter(os.path.isabs, homes):
        folders |= {Path(os.path.realpath(home), name): name for name in ("store", "logs")}
    return folders


def reason_to_share(folder: Path, needed: Sequence[Path]) -> str:
    """Return why nothing may be mounted over this folder, or an empty text. ``needed`` are paths that must stay
    visible."""
    with contextlib.suppress(OSError):
        if folder.is_symlink() and folder.lstat().st_uid not in (0, os.geteuid(), folder.parent.stat().st_uid):
            return "it is a link of another user"
    target = os.path.realpath(folder)
    for path in needed:
        if path.is_relative_to(folder) or Path(os.path.realpath(path)).is_relative_to(target):
            return f"it contains {path}"
    return ""


class Machine:
    """The namespaces of one host. Create it in the parent thread, whose mounts it follows. Raises OSError."""

    def __init__(
        self, enter_network: Callable[[], None], folder: Path, covered: Mapping[Path, str], keep_open: Sequence[int]
    ) -> None:
        self.folder = folder
        self._hosts_file: str | None = None  # as it was before `name_localhost`
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix=f"host-{folder.name}")
        try:
            self._init = self.call(lambda: self._boot(enter_network, covered, keep_open))
        except BaseException:
            self._thread.shutdown()
            raise

    @property
    def init_pid(self) -> int:
        """The id that the host's first process has outside; its namespaces are the host's."""
        return self._init.pid

    def call[T](self, function: Callable[[], T]) -> T:
        """Run the function in the host's thread, so that the processes it starts are the host's. Blocking."""
        return self._thread.submit(function).result()

    def record(self, program: str, pid: int, argv: Sequence[str]) -> None:
        """Let `mqshutdown PROGRAM` on this host find a process; ``pid`` is its id outside. Raises OSError."""
        inner_ids = Path(f"/proc/{pid}/status").read_text(errors="replace").partition("\nNSpid:")[2].partition("\n")[0]
        record = ProcessRecord(program, int(inner_ids.split()[-1]), start_time(pid) or 0, list(argv), "")
        write_record(self.folder, record)

    def name_localhost(self, names: Sequence[str]) -> None:
        """Let these further names mean 127.0.0.1, in place of those of the last call. Raises OSError."""
        own = self.folder / HOSTS_FILE.name
        if self._hosts_file is None and names:
            text = self.call(lambda: HOSTS_FILE.read_text(errors="replace"))
            own.touch()
            own.chmod(0o644)
            self.call(lambda: mount(str(own), HOSTS_FILE, MS_BIND))
            self._hosts_file = text
        if self._hosts_file is not None:
            taken = {name.lower() for name in names}
            rows = (line.partition("#")[0].split() for line in self._hosts_file.splitlines())
            kept = ([word for word in row if word.lower() not in taken] for row in rows)
            lines = [" ".join(row) for row in (*kept, *(["127.0.0.1", name] for name in names)) if len(row) > 1]
            if (text := "\n".join([*lines, ""])) != own.read_text():  # a running program may be reading it
                own.write_text(text)

    def power_off(self) -> None:
        """Kill all processes of the host, without waiting for their end."""
        self._init.kill()

    def close(self) -> None:
        """Wait for the end of the host's processes, and remove those of its folders in which nothing was written."""
        assert self._init.stdin is not None
        self._init.stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):  # a stopped `lab exec` has not collected its program yet
            self._init.wait(END_WAIT_S)
        self._thread.shutdown()
        with contextlib.suppress(OSError):
            for file in (*self.folder.glob("run/*.json"), *self.folder.glob(f"{JVM_COUNTERS}/*")):
                file.unlink()
        for folder in (*self.folder.glob("*"), self.folder):
            with contextlib.suppress(OSError):
                folder.rmdir()

    def _boot(
        self, enter_network: Callable[[], None], covered: Mapping[Path, str], keep_open: Sequence[int]
    ) -> subprocess.Popen[bytes]:
        # Before `unshare`: this may start a process, which would be the first one of the new PID namespace.
        command = with_death_signal(["sh", "-c", _INIT, HOST_INIT, str(self.folder)])
        enter_network()
        unshare(CLONE_NEWNS | CLONE_NEWPID)
        mount("none", Path("/"), MS_REC | MS_SLAVE)  # mounts arrive from the parent thread, and none go back
        make_folders(self.folder)
        for target, name in covered.items():
            make_folders(self.folder / name)
            mount(str(self.folder / name), target, MS_BIND)
        init = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            pass_fds=keep_open,
            cwd="/",
        )
        assert init.stdout is not None
        with init.stdout:
            answer = init.stdout.readline()
        if answer != b"\n":
            with init:
                raise OSError(f"a host cannot mount its /proc: {answer.decode(errors='replace').strip()}")
        return init


class Machines:
    """The machines of one lab; each is made at its first use, with its files in ``folder/HOST``. Raises OSError.

    ``programs`` names, for nodes, the word by which `mqshutdown` stops them. Without ``covered`` the hosts get the
    `private_folders`.
    """

    def __init__(
        self,
        hosts: Hosts,
        parent_thread: ParentThread,
        folder: Path,
        programs: Mapping[str, str],
        covered: Mapping[Path, str] | None = None,
    ) -> None:
        self._hosts = hosts
        self._parent_thread = parent_thread
        self._folder = folder.absolute()
        self._programs = programs
        self._machines: dict[str, Machine] = {}
        if not parent_thread.private_mounts:
            raise OSError("no right to a private mount namespace")
        parent_thread.call(mount, "none", Path("/"), MS_REC | MS_SHARED)  # with the hosts only, since it was private
        covered = private_folders() if covered is None else covered
        needed = [self._folder, Path.cwd(), Path(ROOT), Path(sys.prefix), Path(sys.base_prefix)]
        self.shared = {path: reason for path in covered if (reason := reason_to_share(path, needed))}
        """The folders that the hosts share with the user after all, each with the reason."""
        self._mount_points = MountPoints(path for path in covered if path not in self.shared)
        self._covered = {path: covered[path] for path in self._mount_points.folders}

    async def init_pid(self, host: str) -> int:
        """Return the id of a process whose PID and mount namespaces are the host's. Raises OSError."""
        return (await self._parent_thread.run(self._machine, host)).init_pid

    async def name_localhost(self, host: str, names: Sequence[str]) -> None:
        """See `Machine.name_localhost`."""
        await self._parent_thread.run(lambda: self._machine(host).name_localhost(names))

    def start(
        self, host: str, node: str, argv: Sequence[str], popen: Callable[[], subprocess.Popen[bytes]]
    ) -> subprocess.Popen[bytes]:
        """Call ``popen``, which starts the node with the command ``argv``, on the host; use it in the parent thread."""
        machine = self._machine(host)
        process = machine.call(popen)
        if node in self._programs:
            with contextlib.suppress(OSError):  # the disk is full; the node runs all the same
                machine.record(self._programs[node], process.pid, argv)
        return process

    def close(self) -> None:
        """End all processes of all hosts, after the supervisor has collected its own. Blocking; may be called twice."""
        machines = self._machines.values()
        self._machines = {}
        for machine in machines:
            machine.power_off()
        for machine in machines:
            machine.close()
        self._mount_points.close()
        with contextlib.suppress(OSError):
            self._folder.rmdir()

    def _machine(self, host: str) -> Machine:
        if host not in self._machines:
            self._machines[host] = Machine(
                lambda: self._hosts.enter(host), self._folder / host, self._covered, self._mount_points.descriptors
            )
        return self._machines[host]
