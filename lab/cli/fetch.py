"""The command `fetch`, which downloads the server of a shipped system and lists those that are in the cache."""

import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

import click

from lab.cli.console import end
from lab.errors import PlanError
from lab.interrupts import sigterm_as_interrupt
from lab.plan.spellings import plain_version
from lab.plan.system_names import ENTRIES, system_named
from lab.show import progress_display
from lab.systems.downloads.downloading import (
    VERSION,
    cache_root,
    only_download,
    remove_abandoned_downloads,
    reporting_to,
)
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_named
from lab.systems.servers import ShippedDownload, relatives

DOWNLOADS: Final = {
    **{name: download for name in sorted(ENTRIES) if (download := driver_named(name).download())},
    **{name: ShippedDownload(name) for name in relatives()},
}
SYSTEMS: Final = list(DOWNLOADS)
ORIGINS: Final = "\n".join(f"{name:<10} {download.origin}" for name, download in DOWNLOADS.items())
HELP: Final = f"""\
Download a server and its client library: lab fetch nats. Without SYSTEM, list what is in the cache.

\b
{ORIGINS}

Without VERSION it is the system's default release, and for RocketMQ also that of the default Java client. The cache is
$XDG_CACHE_HOME/brokerlab; deleting a folder there removes a server. The client library is installed into the lab's own
Python environment. Java, Maven and Go come from conda-forge if the machine lacks them. `lab assess` and `lab run` fetch
what they need by themselves.
"""


@dataclass(frozen=True, slots=True)
class CachedServer:
    """One version of a system in the cache."""

    system: str
    version: str
    folder: str
    megabytes: int
    parts: list[str]  # client, server, proxy; the client of a system file is a library in the lab's environment


class _SystemChoice(click.Choice):  # type: ignore[type-arg]  # not generic in every release of Click
    """The name of a system, or another name that people have for it."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return super().convert(value if value.lower() in DOWNLOADS else system_named(value), param, ctx)


@click.command("fetch", help=HELP)
@click.argument("system", required=False, type=_SystemChoice(SYSTEMS, case_sensitive=False), metavar="[SYSTEM]")
@click.argument("version", required=False, default="")
@click.option(
    "--part",
    "parts",
    multiple=True,
    type=click.Choice(sorted({part for download in DOWNLOADS.values() for part in download.parts})),
    help="Of RocketMQ; by default client and server. gRPC clients need the proxy, too.",
)
@click.option("--json", "as_json", is_flag=True, help="The result as JSON on stdout.")
def fetch(system: str | None, version: str, parts: tuple[str, ...], as_json: bool) -> None:
    """Download a server, or list the cache."""
    for part in (part for part in parts if system is None or part not in DOWNLOADS[system].parts):
        name, download = next((name, download) for name, download in DOWNLOADS.items() if part in download.parts)
        raise PlanError(f"--part is for {name}: lab fetch {name} {download.default_version} --part {part}")
    remove_abandoned_downloads()
    if system is None:
        cached = [_described(name, folder) for name in SYSTEMS for folder in _cached_versions(name)]
        end(0, json.dumps([asdict(server) for server in cached]) if as_json else _listing(cached))
    fetched = _described(system, _downloaded(system, plain_version(version), parts))
    end(0, json.dumps(asdict(fetched)) if as_json else f"{system} {fetched.version} is in {fetched.folder}")


def _downloaded(system: str, version: str, parts: tuple[str, ...]) -> Path:
    """Download what is missing, with progress, and return the version's folder."""
    show = progress_display()
    try:
        with sigterm_as_interrupt(), reporting_to(show), only_download():
            show.line(f"fetching {system} {version}".strip())
            return DOWNLOADS[system].fetch(version, parts)
    finally:
        show.close()


def _cached_versions(system: str) -> list[Path]:
    """Return the folders of a system's versions, the oldest first."""
    folders = [path for path in (cache_root() / system).glob("*") if VERSION.fullmatch(path.name)]
    return sorted(folders, key=lambda folder: version_numbers(folder.name))


def _described(system: str, folder: Path) -> CachedServer:
    size = sum(os.lstat(os.path.join(parent, name)).st_size for parent, _, names in os.walk(folder) for name in names)
    return CachedServer(system, folder.name, str(folder), round(size / 1e6), DOWNLOADS[system].cached_parts(folder))


def _listing(cached: list[CachedServer]) -> str:
    rows = [f"{one.system:<9} {one.version:<8} {one.megabytes:>5} MB  {', '.join(one.parts)}" for one in cached]
    heading = f"servers in {cache_root()}:" if rows else f"{cache_root()} has no server"
    return "\n".join([heading, *rows, f"`lab fetch SYSTEM [VERSION]` downloads one of: {', '.join(SYSTEMS)}"])
