"""The cache folder of downloaded servers, and the helpers with which `lab fetch` fills it.

The module ``download`` in each broker's folder is made of these.
"""

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Protocol

lazy import psutil

from lab.errors import SetupError
from lab.interrupts import interrupts_deferred
from lab.permissions import OTHERS_WRITE, make_folders
from lab.show import Live, Show

VERSION: Final = re.compile(r"\d+(\.\d+)+")
OWN_VERSION: Final = re.compile(rf"{VERSION.pattern}\+own-[a-z]+")
DOWNLOAD_S: Final = 1200.0
REASON_MAX: Final = 800
SCRATCH_PREFIX: Final = ".download-"
_show: Final[ContextVar[Show | None]] = ContextVar("show", default=None)


@dataclass(frozen=True, slots=True)
class Needed:
    """Something to download, as the arguments of `lab fetch`."""

    system: str
    version: str
    parts: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class UsersServer:
    """A user's own server, and how a folder of the cache that stands for it is laid out."""

    system: str
    release: str
    links: Mapping[str, Path]
    files: Mapping[str, bytes] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Server:
    """How the server of a shipped system is had, and the client library that its system file imports."""

    default_version: str
    download: Callable[[str, Path], None]  # makes the folder `server` in the given one
    module: str
    requirement: str  # as in the extra of pyproject.toml that has the system's name
    origin: str  # as `Download.origin`
    published: Callable[[Path], list[str]]  # asks the registry for all versions; gets an empty folder
    recognize: Callable[[Path], UsersServer] | None = None  # gets the path that --version names; raises PlanError
    oldest_java: Callable[[str], int] | None = None  # for a version, if the server needs Java


class Download(Protocol):
    """How `lab fetch` gets the servers of one product into its folder of the cache, which has one for each version."""

    default_version: str
    origin: str
    """Where they come from, for the help: "built from its Go module"."""
    parts: tuple[str, ...]
    """What can be downloaded separately; empty if all comes together."""

    def fetch(self, version: str, parts: Sequence[str]) -> Path:
        """Download what is missing, and return the version's folder. An empty version or no parts mean the default
        ones. Raises PlanError and SetupError."""

    def is_complete(self, version: str, parts: Sequence[str]) -> bool:
        """Return whether these parts can run without a download. Raises PlanError."""

    def version_named(self, text: str) -> str:
        """Return the version that plans have for the text of --version, which may be a path. Raises PlanError."""
        return text

    def published(self, like: str) -> list[str]:
        """Ask the registry for the releases of the same server as the version `like`. Returns them as plans name them,
        the oldest first, without previews. Raises SetupError."""

    def checksum(self, version: str) -> str:
        """Return the SHA-256 of the user's own build that a plan names as its version; nothing for a published release.
        Raises PlanError and SetupError."""

    def cached_parts(self, folder: Path) -> list[str]:
        """Return what this machine has of the version in this folder, such as its client and its server."""


class ToolFailed(Exception):
    """A tool ended with an error; the text is all of its output."""

    @property
    def reason(self) -> str:
        """The lines that are marked as errors, or else the end of the output. Maven's first line may lack the cause."""
        errors = re.findall(r"\[ERROR\]\s(.*)", str(self).partition("-> [Help")[0])
        text = " ".join(" ".join(dict.fromkeys(errors)).split()) or str(self).strip()[-REASON_MAX:]
        text = re.sub(r"(?<=//)[^/@\s]+@", "", text)  # the login of a proxy or a mirror
        return text if len(text) <= REASON_MAX else f"{text[: REASON_MAX // 2]} … {text[-REASON_MAX // 2 :]}"


def cache_root() -> Path:
    """Return the folder of everything that brokerlab downloads."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "brokerlab"


def releases_among(versions: Iterable[str]) -> list[str]:
    """Return those of a registry's versions that consist of numbers, the oldest first."""
    releases = {version for version in versions if VERSION.fullmatch(version)}
    return sorted(releases, key=lambda release: [int(number) for number in release.split(".")])


def fill_cache(folder: Path, download: Callable[[Path], None]) -> None:
    """Make a folder of the cache, completely or not at all. ``download`` gets an empty folder, and makes the folder
    ``server`` in it."""
    with scratch_folder() as scratch:
        download(scratch)
        make_folders(folder.parent)
        try:
            (scratch / "server").rename(folder)
        except OSError:
            if not folder.is_dir():  # otherwise another process was faster, with the same files
                raise


@contextlib.contextmanager
def scratch_folder() -> Iterator[Path]:
    """Provide an empty folder on the file system of the cache, and remove it afterwards."""
    make_folders(cache_root())
    with tempfile.TemporaryDirectory(prefix=SCRATCH_PREFIX, dir=cache_root()) as name, _locked(Path(name)):
        yield Path(name)


def remove_abandoned_downloads() -> None:
    """Remove what downloads left that were killed by SIGKILL or a power cut. A download under way holds a lock, and an
    empty folder may be one that is about to take it."""
    for scratch in cache_root().glob(f"{SCRATCH_PREFIX}*"):
        with contextlib.suppress(OSError):
            if any(scratch.iterdir()):
                with _locked(scratch):
                    shutil.rmtree(scratch)


@contextlib.contextmanager
def only_download() -> Iterator[None]:
    """Wait until no other process downloads, since pip and Maven do not lock what they write. Raises SetupError if the
    cache cannot be written."""
    try:
        make_folders(cache_root())
        with contextlib.ExitStack() as held:
            try:
                held.enter_context(_locked(cache_root()))
            except BlockingIOError:
                if (show := _show.get()) is not None:
                    show.line("waiting for the download of another process")
                held.enter_context(_locked(cache_root(), fcntl.LOCK_EX))
            remove_abandoned_downloads()
            yield
    except OSError as error:
        raise SetupError(
            f"{error.filename or cache_root()}: {error.strerror}; XDG_CACHE_HOME moves the cache"
        ) from None


@contextlib.contextmanager
def _locked(folder: Path, operation: int = fcntl.LOCK_EX | fcntl.LOCK_NB) -> Iterator[None]:
    """Hold the lock of a folder. By default this raises BlockingIOError if another process has it."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, operation)
        yield
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def reporting_to(show: Show) -> Iterator[None]:
    """Show the progress of the downloads within the block. What their tools print is shown only if they fail."""
    token = _show.set(show)
    try:
        yield
    finally:
        _show.reset(token)


def _report_activity(tool: str, lines: int) -> None:
    """Renew the live line of a terminal. Elsewhere each report would stay as a further line."""
    if isinstance(show := _show.get(), Live):
        show.progress(f"{tool} is working{f' (step {lines:,})' if lines else ''}")


def run_tool(argv: Sequence[str], needs: str, folder: Path, env: Mapping[str, str] | None = None) -> str:
    """Run a command in a folder, and return its output. Raises SetupError; ``needs`` names its package."""
    try:
        return tool_output(argv, folder, env)
    except FileNotFoundError:
        raise SetupError(f"{argv[0]} is not on this machine; the download needs {needs}") from None
    except ToolFailed as failure:
        raise SetupError(f"{Path(argv[0]).name} could not download it: {failure.reason}") from None


def tool_output(argv: Sequence[str], folder: Path, env: Mapping[str, str] | None = None, *, name: str = "") -> str:
    """Run a command in a folder, and return its output. Raises ToolFailed and FileNotFoundError. An interrupt or the
    time limit ends the command with its children. Their temporary files are in the folder, too."""
    lines = []
    with contextlib.ExitStack() as running:
        with interrupts_deferred():  # an interrupt before the clean-up is registered would leave the command running
            tool = running.enter_context(subprocess.Popen(
                argv, cwd=folder, env={**os.environ, "TMPDIR": str(folder), **(env or {})}, stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", umask=OTHERS_WRITE,
            ))  # fmt: skip
            running.callback(_kill_with_children, tool)
        time_limit = threading.Timer(DOWNLOAD_S, _kill_with_children, [tool])
        time_limit.daemon = True
        running.callback(time_limit.cancel)
        time_limit.start()
        _report_activity(name or Path(argv[0]).name, 0)
        for line in tool.stdout or ():
            lines.append(line)
            _report_activity(name or Path(argv[0]).name, len(lines))
        code = tool.wait()
    if code < 0:
        lines.append(f"[ERROR] it was killed, or did not finish within {DOWNLOAD_S:.0f} s")
    if code:
        raise ToolFailed("".join(lines))
    return "".join(lines)


def _kill_with_children(tool: subprocess.Popen[str]) -> None:
    if tool.poll() is not None:
        return
    with contextlib.suppress(psutil.NoSuchProcess):
        parent = psutil.Process(tool.pid)
        parent.suspend()  # so that it starts no further child
        for process in [*parent.children(recursive=True), parent]:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()
