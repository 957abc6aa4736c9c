"""Chooses the broker release for a user's cluster: the default, one that file names suggest, or the nearest known."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from lab.advice.advisors import readers
from lab.advice.discovery.found import FoundCluster
from lab.advice.discovery.layout import file_environments
from lab.advice.discovery.listing import Listing
from lab.advice.discovery.unread import plain_text
from lab.plan.settings.deployment import Fact
from lab.plan.settings.formats.text_files import Place, TextFile
from lab.systems.downloads.downloading import VERSION, cache_root
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_named

_CHART: Final = re.compile(r"chart|helm")
"""A chart is named like a release, and has a version of its own."""


def default_release(system: str) -> str:
    """Return the version for a cluster whose files name none; empty for a system without releases."""
    download = driver_named(system).download()
    return download.default_version if download else ""


def version_in_names(cluster: FoundCluster, listing: Listing, files: Iterable[TextFile]) -> Fact[str] | None:
    """Return a cluster's version as it appears in the names of archives and folders, such as kafka_2.13-3.9.1, and in
    the paths and images in these ``files``. None if no version appears, or if they disagree."""
    archive = re.compile(readers()[cluster.system].signs.archive)
    places: dict[str, Place] = {}
    for text, place in _texts_with_versions(archive, cluster, listing, files):
        if _CHART.search(text):
            continue
        for match in archive.finditer(text):
            version = next(filter(None, match.groups())).replace(":", "-")
            places.setdefault(version, place)
    return Fact(*places.popitem()) if len(places) == 1 else None


def _texts_with_versions(
    archive: re.Pattern[str], cluster: FoundCluster, listing: Listing, files: Iterable[TextFile]
) -> Iterator[tuple[str, Place]]:
    """Yield each text, with its place, in which the pattern ``archive`` may find a version: the names of files in the
    cluster's environment, the last folders of the source's path, and the lines of the ``files``."""
    environments = file_environments([name for name in listing.names if archive.search(name.lower())])
    for name, environment in environments.items():
        if environment in ("", cluster.environment):
            yield name.lower(), Place(name, listing.source / name)
    for step in listing.source.resolve().parts[-3:]:
        yield f"{step}/", Place(f"the folder {step}", listing.source)
    for file in files:
        if archive.search(text := f"{plain_text(file)}\n"):
            yield from ((f"{line}\n", file.place(number)) for number, line in enumerate(text.split("\n"), 1))


def nearest_releases(system: str, version: str) -> list[str]:
    """Return the other releases that are known or on this machine, the most similar first."""
    folders = cache_root().glob(f"{system}/*")
    known = {*readers()[system].signs.releases, *(path.name for path in folders if VERSION.fullmatch(path.name))}
    wanted = version_numbers(version)

    def distance(other: str) -> tuple[bool, list[int], str]:
        """Return the sort key of a release: the same server first (Redis or Valkey), then by the gaps in its
        numbers."""
        numbers = version_numbers(other)
        is_other_server = other.rpartition("-")[0] != version.rpartition("-")[0]
        gaps = [abs(number - other_number) for number, other_number in zip(wanted, numbers, strict=False)]
        return is_other_server, gaps, other

    return sorted(known - {version}, key=distance)


def former_major_release(system: str, version: str) -> str | None:
    """Return the last known release of an earlier major version."""
    earlier = [
        release
        for release in readers()[system].signs.releases
        if version_numbers(release) < version_numbers(version)[:1]
    ]
    return max(earlier, key=version_numbers, default=None)
