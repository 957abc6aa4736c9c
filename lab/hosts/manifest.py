"""Records the cgroups and folders that a run creates, beforehand, so that `lab clean` can remove them after a kill.

A lab that ends normally removes its cgroups and folders itself. A lab that was killed leaves its record, and ``clean``
removes exactly what the record names, once the lab that wrote it has certainly ended: the machine has not rebooted
since, and no process has this id *and* this start time. Nothing is ever removed just because its name looks like a
lab's.

The records are in the registry, a folder that only this user can enter. The run's folder has a copy for people to read.
The lab ignores that copy, because other users may have prepared or exchanged it. Whatever a record names, only cgroups
and folders of the kinds that labs create are removed.
"""

import json
import os
import re
import tempfile
import threading
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any, Final

from lab.hosts.kernel.cgroups import Cgroup
from lab.hosts.kernel.netns import in_user_namespace, is_linux
from lab.permissions import ForeignError, is_private, read_file, remove_folder

RUN_NODES: Final = re.compile(r"(?s)/.*/\d{8}T\d{6}Z(-\d+)?/nodes")
"""The nodes' folder of a run (`lab.recording.rundir`)."""
CLOCKS: Final = re.compile(r"(?s)/.*/brokerlab-clocks-(?P<pid>\d+)-[0-9a-f]{8}")
"""The folder with the wall clocks of a lab's hosts (`lab.hosts.clocks.host_clocks`)."""
CGROUP: Final = re.compile(r"(?s)/.*/brokerlab-(?P<pid>\d+)-[0-9a-f]{8}([-/][^/]+(/processes)?)?")
"""A lab's cgroup and those of its nodes, which are inside it or beside it."""


class Kind(StrEnum):
    """The kinds of entries in a record."""

    CGROUP = "cgroup"
    FOLDER = "folder"


@dataclass(frozen=True, slots=True)
class Owner:
    """The lab process, identified so that a later process with the same id is not mistaken for it."""

    pid: int
    start_ticks: int
    boot_id: str

    @classmethod
    def this_process(cls) -> Owner:
        """Return the calling process."""
        pid = os.getpid()
        return cls(pid, start_ticks(pid) or 0, boot_id())

    def alive(self) -> bool:
        """Return whether that very process still runs."""
        return self.boot_id == boot_id() and start_ticks(self.pid) == self.start_ticks


def owner_of(manifest: Path) -> Owner | None:
    """Return the lab process that wrote this manifest; None if it cannot be read."""
    try:
        return Owner(**json.loads(read_file(manifest))["owner"])
    except OSError, ValueError, KeyError, TypeError:
        return None


def boot_id() -> str:
    """Return the id of this boot of the machine; empty on a system that cannot run clusters."""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip() if is_linux() else ""


def start_ticks(pid: int) -> int | None:
    """Return when the process started, in clock ticks since boot; None if it does not exist or is a zombie."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    fields = text.rpartition(")")[2].split()  # the program's name before the bracket may contain blanks and brackets
    return None if fields[0] in "ZX" else int(fields[19])


def registry_folder() -> Path:
    """Return the folder for the records of this user's labs. It is empty after a reboot, as are the cgroups and folders
    that the records name."""
    if os.geteuid() == 0 and os.access("/run", os.W_OK):  # root inside a user namespace may not write there
        return Path("/run/brokerlab")
    base = os.environ.get("XDG_RUNTIME_DIR")
    if base and os.access(base, os.W_OK):
        return Path(base, "brokerlab")
    is_mapped = os.geteuid() == 0 and in_user_namespace()
    outer_uid = Path("/proc/self/uid_map").read_text().split()[1] if is_mapped else os.geteuid()
    return Path(f"/tmp/brokerlab-{outer_uid}")


def own_registries(usual: Path) -> list[Path]:
    """Return the usual registry and those with replacement names, which were made while another user had the usual
    name; only private folders are returned."""
    replacements = sorted(usual.parent.glob(f"{usual.name}.registry-*")) if usual.parent.is_dir() else []
    return [folder for folder in (usual, *replacements) if is_private(folder)]


def _open_registry(usual: Path) -> Path:
    """Return a registry to write to. If another user has taken the usual name, this is one with a replacement name."""
    for folder in own_registries(usual):
        return folder
    usual.parent.mkdir(parents=True, exist_ok=True)
    try:
        usual.mkdir(0o700)
    except FileExistsError:
        if not is_private(usual):  # it is, if a lab of this user made it just now
            return Path(tempfile.mkdtemp(prefix=f"{usual.name}.registry-", dir=usual.parent))
    return usual


class Manifest:
    """The record of one lab in the registry, with a copy at ``path`` in the run's folder."""

    def __init__(self, path: Path, *, registry: Path | None = None) -> None:
        self.path = path
        self.owner = Owner.this_process()
        self._entries: list[tuple[Kind, str]] = []
        self._lock = threading.Lock()  # nodes are started in the parent thread while others are reaped in the loop's
        name = f"{self.owner.pid}-{self.owner.start_ticks}-{os.urandom(4).hex()}.json"
        self.record = _open_registry(registry or registry_folder()) / name
        self._save(finished=False)

    def will_create(self, kind: Kind, path: Path) -> None:
        """Add an entry. Call this before creating the folder or cgroup; the record is on disk when it returns."""
        entry = (kind, _recorded(kind, path))
        with self._lock:
            if entry not in self._entries:
                self._entries.append(entry)
                self._save(finished=False)

    def removed(self, kind: Kind, path: Path) -> None:
        """Delete the entry of a folder or cgroup that has been removed."""
        entry = (kind, _recorded(kind, path))
        with self._lock:
            if entry in self._entries:
                self._entries.remove(entry)
                self._save(finished=False)

    def finish(self) -> None:
        """Close the record of a lab that ends normally. Folders that are still in it are results and stay; nothing is
        left to clean up."""
        with self._lock:
            self._entries = [entry for entry in self._entries if entry[0] is not Kind.FOLDER]
            self._save(finished=True)

    def _save(self, *, finished: bool) -> None:
        created = [{"kind": kind.value, "path": path} for kind, path in self._entries]
        content = {"owner": asdict(self.owner), "finished": finished, "created": created}
        if finished and not self._entries:
            self.record.unlink(missing_ok=True)
        else:
            _write(self.record, {"manifest": str(self.path.absolute()), **content})
        self.path.parent.mkdir(parents=True, exist_ok=True)
        _write(self.path, content)


def _recorded(kind: Kind, path: Path) -> str:
    """Return the path for the record. That of a folder has its links resolved, because removal follows no links."""
    return str(path.parent.resolve() / path.name if kind is Kind.FOLDER else path.absolute())


@dataclass(frozen=True, slots=True)
class Cleaned:
    """What ``clean`` did for one record."""

    manifest: str
    alive: bool  # its lab still runs, so nothing was removed
    removed: tuple[str, ...]
    kept: tuple[str, ...]  # could not be removed, with the reason


def clean(registry: Path | None = None) -> list[Cleaned]:
    """Remove what ended labs have left, according to their records. It is safe to call this at any time, even while
    other labs run."""
    if not is_linux():  # no cluster has run here, and without /proc every lab would seem to have ended
        return []
    records = [path for folder in own_registries(registry or registry_folder()) for path in sorted(folder.iterdir())]
    return [_clean_one(record) for record in records if record.suffix == ".json"]


def _clean_one(record: Path) -> Cleaned:
    try:
        content = json.loads(record.read_text())
        manifest = str(content["manifest"])
        if "created" in content:
            owner = Owner(**content["owner"])
            entries = _entries(content)
        else:
            owner = _writer(record)
            entries = [] if owner.alive() else _entries_of_older(Path(manifest), owner)
    except FileNotFoundError:  # another lab is cleaning up, too, or the run of an older lab was deleted with its record
        if not _writer(record).alive():
            record.unlink(missing_ok=True)
        return Cleaned(str(record), False, (), ())
    except ForeignError as error:
        return Cleaned(str(record), False, (), (f"{record}: {error}",))
    except (OSError, ValueError, KeyError, TypeError) as error:
        return Cleaned(str(record), False, (), (f"{record}: not readable: {error}",))
    if owner.alive():
        return Cleaned(manifest, True, (), ())
    removed = []
    kept = []
    for kind, path in reversed(entries):
        reason = _remove(kind, path)
        if reason is None:
            removed.append(str(path))
        else:
            kept.append(f"{path}: {reason}")
    if not kept:
        record.unlink(missing_ok=True)
    return Cleaned(manifest, False, tuple(removed), tuple(kept))


def _entries(content: dict[str, Any]) -> list[tuple[Kind, Path]]:
    return [(Kind(entry["kind"]), Path(entry["path"])) for entry in content["created"]]


def _writer(record: Path) -> Owner:
    """Return the lab that wrote this record; the record's name identifies it."""
    pid, ticks, *_ = record.name.split("-")
    return Owner(int(pid), int(ticks), boot_id())


def _entries_of_older(manifest: Path, owner: Owner) -> list[tuple[Kind, Path]]:
    """Return the entries of a lab of release 7bb13e2 or older. It kept its record only in the run's folder, where other
    users may have replaced it: a record that names a path which this lab cannot have created is refused. Raises
    OSError."""
    entries = _entries(json.loads(read_file(manifest)))
    for _, path in entries:
        if path != manifest.parent / "nodes" and _pid_in(path) != owner.pid:
            raise ForeignError(
                f"{manifest} names {path}, which the lab of that run did not create; nothing of it is removed"
            )
    return [(kind, Path(_recorded(kind, path))) for kind, path in entries]


def _pid_in(path: Path) -> int | None:
    match = CLOCKS.fullmatch(str(path)) or CGROUP.fullmatch(str(path))
    return None if match is None else int(match["pid"])


def _remove(kind: Kind, path: Path) -> str | None:
    """Remove one folder or cgroup; return None if it is gone now, otherwise the reason why not."""
    is_run_folder = RUN_NODES.fullmatch(str(path)) is not None
    try:
        if kind is Kind.CGROUP and CGROUP.fullmatch(str(path)):
            return None if Cgroup(path).remove() else "still holds processes"
        if kind is Kind.FOLDER and (is_run_folder or CLOCKS.fullmatch(str(path))):
            remove_folder(path, guarded=is_run_folder)
            return None
    except OSError as error:
        return str(error)
    return "no lab creates such a path; remove it yourself if it is not needed"


def _write(path: Path, value: object) -> None:
    """Replace the file atomically, so that a reader never sees a partial record. A link at this path is not
    followed."""
    temporary = path.with_name(f".{path.name}.{os.getpid()}-{os.urandom(4).hex()}")
    try:
        with temporary.open("x", encoding="utf-8") as file:
            file.write(json.dumps(value, indent=1) + "\n")
        temporary.replace(path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


def clean_text() -> str:
    """Carry out `lab clean`: remove leftovers of labs that ended, and list them."""
    lines = []
    for cleaned in clean():
        if cleaned.alive:
            lines.append(f"{cleaned.manifest}: its lab still runs, so nothing was removed")
        lines += [f"removed {thing}" for thing in cleaned.removed]
        lines += [f"kept {thing}" for thing in cleaned.kept]
    return "\n".join(lines) or "nothing was left behind"
