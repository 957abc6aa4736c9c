"""Downloads the servers and client libraries that a test plan needs before it runs, unless the user forbids that.

This happens before the lab enters its namespaces, which have no route to a registry.
"""

import contextlib
import os
import re
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final

from checkers.safe_files import replace_file
from lab.errors import SetupError
from lab.hosts.privileges.userns import require_linux
from lab.permissions import make_folders
from lab.plan.plan import ROCKETMQ, Plan
from lab.show import Show
from lab.systems.downloads.downloading import Needed, cache_root, only_download, reporting_to
from lab.systems.interface.changes import changes_of
from lab.systems.registry import driver_named, driver_of
lazy from lab.systems.toolchains.jdk import fetch_java, fetched_jdk, java_of, java_program

OFFLINE: Final = "BROKERLAB_OFFLINE"


@dataclass(slots=True)
class Fetches:
    """The downloads within one block of `fetching`."""

    show: Show
    failures: dict[Needed, SetupError] = field(default_factory=dict)  # none is tried twice


_fetches: Final[ContextVar[Fetches | None]] = ContextVar("fetches", default=None)


def _is_offline() -> bool:
    """Return whether the environment forbids all downloads but those of `lab fetch`."""
    return os.environ.get(OFFLINE, "") not in ("", "0")


@contextlib.contextmanager
def fetching(show: Show) -> Iterator[None]:
    """Let the functions of this module download within the block, unless `_is_offline`."""
    token = _fetches.set(None if _is_offline() else Fetches(show))
    try:
        yield
    finally:
        _fetches.reset(token)


def may_fetch() -> bool:
    """Return whether missing servers are downloaded now."""
    return _fetches.get() is not None


def obtain_server(system: str, version: str) -> bool:
    """Return whether a version of a shipped system is on this machine, after a download if `may_fetch`."""
    try:
        return _obtain(Needed(system, version))
    except SetupError:
        return False


def fetch_missing(plan: Plan, further_versions: Sequence[str] = ()) -> None:
    """Download the servers, libraries and Java of a plan and its rolls, if `may_fetch`. Raises PlanError and
    SetupError."""
    if not may_fetch():
        return
    if not plan.simulated:
        require_linux()  # before minutes of downloads
    rolled = [change.version for _, change in changes_of(plan) if change.version]
    for version in (driver_of(plan).with_needs(plan).cluster.version, *rolled, *further_versions):
        for needed in driver_of(plan).needed_downloads(plan, version):
            _obtain(needed)
    number = plan.cluster.java if plan.cluster.system == ROCKETMQ else 0
    if (number or plan.load.client == "java") and (fetches := _fetches.get()):
        if plan.load.client == "java" and not java_program("javac"):
            with _download("a JDK for the Java client", fetches):
                fetched_jdk()
        if number and not java_of(number):
            with _download(f"Java {number}", fetches):
                fetch_java(number)


def published_releases(system: str, like: str) -> list[str]:
    """Return the releases of a shipped system's server that has the version `like`, the oldest first.

    They come from the registry if `may_fetch`, and else from its last answer. Raises SetupError.
    """
    download = driver_named(system).download()
    fetches = _fetches.get()
    assert download is not None
    relative = "".join(re.findall(r"^([a-z]+)-", like))  # of a version such as redis-7.2.11
    last_answer = cache_root() / "releases" / f"{relative or system}.txt"
    if fetches is None:
        if not last_answer.is_file():
            raise SetupError(f"the releases of {system} have never been listed on this machine, and downloads are off")
        return last_answer.read_text().split()
    fetches.show.line(f"asking the registry for the releases of {relative or system}")
    with reporting_to(fetches.show), only_download():
        releases = download.published(like)
        make_folders(last_answer.parent)
        replace_file(last_answer, "\n".join(releases).encode())
    return releases


def _obtain(needed: Needed) -> bool:
    download = driver_named(needed.system).download()
    fetches = _fetches.get()
    if download is None or download.is_complete(needed.version, needed.parts):
        return True
    if fetches is None:
        return False
    if needed in fetches.failures:
        raise fetches.failures[needed]
    title = f"{needed.system} {needed.version or download.default_version}"
    try:
        with _download(f"{title} ({download.origin})", fetches):
            download.fetch(needed.version, needed.parts)
    except SetupError as error:
        advice = "--version takes another version, or the path of your own server"
        fetches.failures[needed] = SetupError(f"cannot fetch {title}: {error}\n{advice}")
        raise fetches.failures[needed] from None
    return True


@contextlib.contextmanager
def _download(title: str, fetches: Fetches) -> Iterator[None]:
    fetches.show.line(f"fetching {title}; this happens once, and may take minutes")
    with reporting_to(fetches.show), only_download():
        yield
