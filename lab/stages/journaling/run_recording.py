"""Sets up the recording that all phases of a run share: its id, the lab's event log, and copies of the user's files."""

import contextlib
import hashlib
import logging
import multiprocessing
import os
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace
lazy from multiprocessing_logging import install_mp_handler

from checkers.history.lab_events import MEMORY_KILL, MemoryKill
from checkers.safe_files import replace_file
from lab.hosts.kernel.cgroups import find_tree
from lab.hosts.kernel.machine_counters import MemoryKills
from lab.infrastructure import MACHINE_CLOCK, NodeExit
from lab.permissions import READABLE
from lab.plan.plan import Plan
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir, readable
from lab.stages.journaling.lab_journal import LabJournal
from lab.stages.journaling.machine_watch import MachineWatch
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems import driver_of
from lab.systems.interface.contract import Views
lazy from lab.stages.extensions.loading import files_of

KILLED_CHILD_CODE: Final = 137
"""The exit code of a start script or a container whose server got SIGKILL."""


class RunRecording:
    """The lab's journal and the run's id. Times in the history count from the creation of this object.

    With ``awaits_meta``, events are held back until the meta event is written.
    """

    def __init__(self, cluster: TestCluster, *, awaits_meta: bool) -> None:
        """Open the lab's event journal, and make the run's id. With ``awaits_meta``, events are held back until the
        history's header is written."""
        plan = cluster.plan
        clock = cluster.clock
        self._cluster = cluster
        self.journal = Journal(cluster.folder.journal("lab"), clock.monotonic_ns(), clock)
        self.record = LabJournal(self.journal, awaits_meta=awaits_meta)  # writes the lab's events to `journal`
        pid = 0 if plan.simulated else os.getpid()  # a simulated run depends on nothing but its plan
        self.run_id = hashlib.sha256(f"{plan.seed}/{clock.time_ns()}/{pid}".encode()).hexdigest()[:8]
        self.sizes: dict[str, int] = {}  # bytes written to each journal, by its writer
        self._statuses_at_exit: dict[str, Views] = {}  # by node: its last status in each group before it exited
        tree = find_tree() if cluster.clock is MACHINE_CLOCK else None
        self._kill_counter = MemoryKills(other_cgroup=tree.memory if tree else None)
        self.memory_kills: list[MemoryKill] = []
        self.machine = MachineWatch(self.journal, cluster.folder.path, on_reading=self._kill_counter.expire)

    def follow_nodes(self) -> None:
        """Record the exits and restarts of nodes from now on."""
        self._cluster.on_exit = self._record_exit
        self._cluster.restarts.record = self.record.note

    def ignore_exits(self) -> None:
        """Record no further exit, since the lab is about to stop nodes for its own purposes."""
        self._cluster.on_exit = None

    def present_statuses(self) -> dict[str, Views]:
        """Return each node's last status, except for nodes that have exited and not answered since."""
        last_statuses = self._cluster.roles.last.items()
        # Each answer is a new object, so the object that was saved at the exit comes from the ended process.
        return {node: status for node, status in last_statuses if status is not self._statuses_at_exit.get(node)}

    def close(self) -> None:
        """Close the lab's journal, and store the sizes of all journals, by which the merge detects damage."""
        self.journal.close()
        self.sizes["lab"] = self.journal.size
        with contextlib.suppress(OSError):  # if the disk is full, writing the larger history reports it
            replace_file(self._cluster.folder.written, msgspec.json.encode(self.sizes))

    def _record_exit(self, ended: NodeExit) -> None:
        """Record a node's exit, and save its last status so that it can be recognized as outdated."""
        if (last_status := self._cluster.roles.last.get(ended.node)) is not None:
            self._statuses_at_exit[ended.node] = last_status
        with contextlib.suppress(OSError):  # a callback cannot report this; the next journal write will
            self._record_memory_kill(ended)
            self.record.exit(ended)

    def _record_memory_kill(self, ended: NodeExit) -> None:
        """Record it if the kernel has ended a node for lack of memory."""
        is_killed = ended.signal == "SIGKILL" or ended.code == KILLED_CHILD_CODE
        if ended.expected or not is_killed or self._cluster.clock is not MACHINE_CLOCK:
            return
        shares_cgroup = self._cluster.infrastructure.limits is None
        if kill := self._kill_counter.kill_of(ended.node, ended.pid, is_counted_in_cgroup=shares_cgroup):
            self.memory_kills.append(kill)
            self.record.note(MEMORY_KILL, msgspec.to_builtins(kill))


# --- The file lab.log of a run.


class _LogFile(logging.FileHandler):
    """Ignores errors of writing to the log file: a full disk also refuses the journals, which is reported once."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 - the name is the library's
        del record


def log_workers(path: Path, *, forked: bool) -> None:
    """Collect the log records of the lab and its forked workers in one file."""
    logger = logging.getLogger("lab")
    for old in list(logger.handlers):
        logger.removeHandler(old)
        old.close()
    handler = _LogFile(path, delay=True)
    handler.setFormatter(logging.Formatter("%(asctime)s %(process)d %(name)s %(levelname)s %(message)s"))
    logger.addHandler(handler)
    logger.propagate = False
    logger.setLevel(logging.INFO)
    if forked:
        _collect_from_workers(logger)


def _collect_from_workers(logger: logging.Logger) -> None:
    """Let forked workers send their records to this process.

    The library demands that `fork` is the default start method, which it is not from Python 3.14 on. The lab forks its
    workers explicitly, so the default is changed only for this call.
    """
    default_method = multiprocessing.get_start_method(allow_none=True)
    multiprocessing.set_start_method("fork", force=True)
    try:
        install_mp_handler(logger)
    finally:
        multiprocessing.set_start_method(default_method, force=True)


# --- Keeps a copy of the files of a user's system, workload, faults and checks with their run.

SYSTEM_FOLDER: Final = "system"
WORKLOAD_FOLDER: Final = "workload"
FILES_FOLDER: Final = "files"


def with_copied_system_file(plan: Plan, folder: RunDir) -> Plan:
    """Copy the user's Python files into the run's folder, and return the plan that names the copies, so that the
    run can be repeated after the originals have changed."""
    driver = driver_of(plan)
    cluster = plan.cluster
    load = plan.load
    if (content := driver.kept_file(plan)) is not None:
        cluster = replace(cluster, system=_write_copy(folder, SYSTEM_FOLDER, cluster.system, content))
    if load.has_workload_file and (workload := driver.workload(plan)) is not None:
        load = replace(load, workload=_write_copy(folder, WORKLOAD_FOLDER, load.workload, workload.file.source))
    if plan.files:
        copies = [_write_copy(folder, FILES_FOLDER, name, file.source) for name, file in files_of(plan).items()]
        plan = replace(plan, files=tuple(copies))
    return replace(plan, cluster=cluster, load=load)


def _write_copy(folder: RunDir, subfolder: str, original: str, content: bytes) -> str:
    """Write a file under the name of its original, and return its path relative to the run's folder."""
    copy = Path(subfolder, Path(original).name)
    (folder.path / subfolder).mkdir(READABLE, exist_ok=True)
    with open(folder.path / copy, "wb", opener=readable) as out:
        out.write(content)
    return str(copy)
