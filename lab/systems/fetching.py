"""Downloads what a plan needs before it runs, unless the user has forbidden that.

This happens before the lab enters its namespaces, which have no route to a registry.
"""

import contextlib
import os
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final

from lab.errors import SetupError
from lab.plans.plan import Plan
from lab.show import Show
from lab.systems.downloads.downloading import Needed, only_download, reporting_to
from lab.systems.interface.changes import changes_of
from lab.systems.registry import product_named, product_of
from lab.systems.toolchains.jdk import fetched_jdk, java_program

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
    rolled = [change.version for _, change in changes_of(plan) if change.version]
    for version in (product_of(plan).with_needs(plan).cluster.version, *rolled, *further_versions):
        for needed in product_of(plan).needed_downloads(plan, version):
            _obtain(needed)
    if plan.load.client == "java" and not java_program("javac") and (fetches := _fetches.get()):
        with _download("a JDK for the Java client", fetches):
            fetched_jdk()


def _obtain(needed: Needed) -> bool:
    download, fetches = product_named(needed.system).download(), _fetches.get()
    if download is None or download.is_complete(needed.version, needed.parts):
        return True
    if fetches is None:
        return False
    if needed in fetches.failures:
        raise fetches.failures[needed]
    title = f"{needed.system} {needed.version or download.default_version}"
    try:
        with _download(title, fetches):
            download.fetch(needed.version, needed.parts)
    except SetupError as error:
        advice = "--version takes another version, or the path of your own server"
        fetches.failures[needed] = SetupError(f"cannot fetch {title}: {error}\n{advice}")
        raise fetches.failures[needed] from None
    return True


@contextlib.contextmanager
def _download(title: str, fetches: Fetches) -> Iterator[None]:
    fetches.show.line(f"fetching {title}; this happens once")
    with reporting_to(fetches.show.progress), only_download():
        yield
