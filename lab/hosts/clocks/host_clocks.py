"""Gives each host a wall clock of its own, which can be wrong. Implements ``nemesis.world.Clocks``.

The kernel has one wall clock for all processes. So a small library (clock.c) is preloaded into every program of a host
and answers its calls for the time. Statically linked programs do not load it, so they are refused by name.
"""

import asyncio
import mmap
import os
import shutil
import stat
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Final

from lab.hosts.clocks.clock_page import ClockPage
from lab.hosts.privileges import remedies
from lab.hosts.processes.supervisor import Supervisor
from lab.infrastructure import NodeSpec
from lab.permissions import PRIVATE, READABLE
from nemesis.world import InjectorError, WrongTime

SOURCE: Final = Path(__file__).with_name("clock.c")
COMPILE_S: Final = 60.0
ELF: Final = b"\x7fELF"
GO_MARK: Final = b"\xff Go buildinf:"
PT_INTERP: Final = 3


def build(folder: Path) -> Path:
    """Compile the library into this folder, which takes a tenth of a second; return its path. Raises InjectorError."""
    library = folder / "clock.so"
    compiler = next((path for name in ("cc", "gcc", "clang") if (path := shutil.which(name))), None)
    if compiler is None:
        raise InjectorError(f"there is no C compiler; {remedies.install('gcc libc6-dev')}")
    argv = [compiler, "-std=gnu23", "-shared", "-fPIC", "-O2", "-o", str(library), str(SOURCE), "-ldl"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=COMPILE_S, check=False)
    if done.returncode:
        raise InjectorError(f"{' '.join(argv)}: {done.stderr.strip()[:300]}")
    return library


def new_folder() -> Path:
    """Return a new path for the files of one lab's clocks. It is short, because every program has it in its
    environment."""
    return Path(tempfile.gettempdir(), f"brokerlab-clocks-{os.getpid()}-{os.urandom(4).hex()}")


class Clocks:
    """The wall clocks of one lab's hosts. ``folder`` is created for the library, which every program of a host loads,
    and for one shared page for each host; no other user can change it."""

    def __init__(self, supervisor: Supervisor, folder: Path) -> None:
        self._supervisor = supervisor
        folder.mkdir(PRIVATE)
        self._folder = folder.resolve()
        self._library = build(self._folder)
        self._pages: dict[str, ClockPage] = {}

    def environment(self, spec: NodeSpec) -> Mapping[str, str]:
        """Return the environment variables with which a program of this node must be started. Raises InjectorError for
        a statically linked program."""
        program = static_program(spec.argv)
        if program is not None:
            raise InjectorError(f"{program} is linked statically, so its clock cannot be changed")
        if spec.name not in self._pages:
            page = self._pages[spec.name] = ClockPage(self._folder / spec.name)
            page.path.chmod(0o600)
            if spec.uid:
                os.chown(page.path, spec.uid, -1)
                self._library.chmod(READABLE)
                self._folder.chmod(PRIVATE | stat.S_IXGRP | stat.S_IXOTH)
        return self._preloaded(self._pages[spec.name])

    async def go_wrong(self, node: str, wrong: WrongTime) -> str:
        """See ``nemesis.world.Clocks``."""
        self._page(node).go_wrong(wrong.step_s, wrong.rate, wrong.limit_s)
        return f"set the clock of {node} {'right' if wrong == WrongTime() else 'wrong'}"

    async def told(self, node: str) -> float | None:
        """See ``nemesis.world.Clocks``."""
        page = self._page(node)
        pid = self._supervisor.pid(node)
        if pid is None or not _maps(pid, page.path):
            return None
        if is_go_program(Path(f"/proc/{pid}/exe")):  # it loads the library, and reads the time without it
            return None
        environment = {**os.environ, **self._preloaded(page)}
        process = await asyncio.create_subprocess_exec("date", env=environment, stdout=subprocess.DEVNULL)
        await process.wait()
        return page.told().wrong_s

    def close(self) -> None:
        """Delete the shared pages and the library, after the nodes have ended."""
        for page in self._pages.values():
            page.close()
        shutil.rmtree(self._folder, ignore_errors=True)

    def _preloaded(self, page: ClockPage) -> Mapping[str, str]:
        libraries = filter(None, (str(self._library), os.environ.get("LD_PRELOAD")))
        return {"LD_PRELOAD": " ".join(libraries), "BROKERLAB_CLOCK": str(page.path)}

    def _page(self, node: str) -> ClockPage:
        try:
            return self._pages[node]
        except KeyError:
            raise InjectorError(f"{node} was never started, and has no clock yet") from None


def _maps(pid: int, path: Path) -> bool:
    try:
        return str(path) in Path(f"/proc/{pid}/maps").read_text()
    except OSError:
        return False


def is_go_program(path: Path) -> bool:
    """Return whether the Go compiler made this program."""
    try:
        status = path.stat()
        return _has_go_mark(path, (status.st_dev, status.st_ino, status.st_size, status.st_ctime_ns))
    except OSError, ValueError:
        return False


@lru_cache(maxsize=64)
def _has_go_mark(path: Path, _revision: tuple[int, ...]) -> bool:
    """Search a whole program for Go's mark, once for each revision of the file: every check of a plan asks."""
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
        return content[:4] == ELF and content.find(GO_MARK) >= 0


def static_program(argv: Sequence[str]) -> str | None:
    """Return the path of this command's program if it is linked statically. Return None if it is not, or if that cannot
    be determined."""
    path = shutil.which(argv[0])
    if path is None:
        return None
    with Path(path).open("rb") as file:
        data = file.read(4096)
    if data[:2] == b"#!":
        interpreter = data[2:].split(b"\n", 1)[0].decode(errors="replace").split()
        return static_program(
            [interpreter[1] if Path(interpreter[0]).name == "env" and len(interpreter) > 1 else interpreter[0]]
        )
    if data[:4] != ELF or data[4] != 2 or data[5] != 1:
        return None
    table = int.from_bytes(data[32:40], "little")
    size = int.from_bytes(data[54:56], "little")
    count = int.from_bytes(data[56:58], "little")
    segment_types = {
        int.from_bytes(data[table + size * index : table + size * index + 4], "little") for index in range(count)
    }
    return None if PT_INTERP in segment_types else path
