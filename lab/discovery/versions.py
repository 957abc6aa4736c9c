"""Which release of its system a user's cluster gets."""

import re
from collections.abc import Iterable
from typing import Final

from lab.discovery.found import Found
from lab.discovery.layout import environments_of
from lab.discovery.listing import Listing
from lab.discovery.unread import plain_text
from lab.settings.deployment import Fact
from lab.settings.formats.text_files import Place, TextFile
from lab.systems.downloads.downloading import VERSION, cache_root
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import product_named, readers

_CHART: Final = re.compile(r"chart|helm")
"""A chart is named like a release, and has a version of its own."""


def current_release(system: str) -> str:
    """Return the version for a cluster whose files name none; empty for a system without releases."""
    product = product_named(system)
    reader, download = product.reader(), product.download()
    return (reader.signs.current if reader else "") or (download.default_version if download else "")


def fetched_instead_of(system: str, assumed: str) -> str | None:
    """Return the release that a plain `lab fetch` has brought, if it can spare the download of an assumed one.

    This concerns a system whose current release is not that of `lab fetch`. Releases that were fetched by their number
    may be there for an upgrade or an old defect, and never stand for a user's cluster.
    """
    download = product_named(system).download()
    if download is None or (usual := download.default_version) in (assumed, current_release(system)):
        return None
    return usual if download.is_complete(usual, ()) and not download.is_complete(assumed, ()) else None


def version_in_names(found: Found, listing: Listing, files: Iterable[TextFile]) -> Fact[str] | None:
    """Return the version in the names of archives and folders, such as kafka_2.13-3.9.1, and in the paths and images
    that these files name. None unless all of them agree."""
    archive = re.compile(readers()[found.system].signs.archive)
    environments = environments_of([name for name in listing.names if archive.search(name.lower())])
    names = [name for name, environment in environments.items() if environment in ("", found.environment)]
    texts = [(name.lower(), Place(name, listing.source / name)) for name in names]
    texts += [(f"{step}/", Place(f"the folder {step}", listing.source)) for step in listing.source.resolve().parts[-3:]]
    for file in files:
        if archive.search(text := f"{plain_text(file)}\n"):
            texts += [(f"{line}\n", file.place(number)) for number, line in enumerate(text.split("\n"), 1)]
    texts = [(text, place) for text, place in texts if not _CHART.search(text)]
    places: dict[str, Place] = {}
    for text, place in texts:
        for match in archive.finditer(text):
            places.setdefault(next(filter(None, match.groups())).replace(":", "-"), place)
    return Fact(*places.popitem()) if len(places) == 1 else None


def nearest_releases(system: str, version: str) -> list[str]:
    """Return the other releases that are known or on this machine, the most similar first."""
    folders = cache_root().glob(f"{system}/*")
    known = {*readers()[system].signs.releases, *(path.name for path in folders if VERSION.fullmatch(path.name))}
    wanted = version_numbers(version)

    def distance(other: str) -> tuple[bool, list[int], str]:
        numbers = version_numbers(other)
        is_other_server = other.rpartition("-")[0] != version.rpartition("-")[0]
        gaps = [abs(one - its) for one, its in zip(wanted, numbers, strict=False)]
        return is_other_server, gaps, other

    return sorted(known - {version}, key=distance)


def former_major_release(system: str, version: str) -> str | None:
    """Return the last known release of an earlier major version."""
    earlier = [one for one in readers()[system].signs.releases if version_numbers(one) < version_numbers(version)[:1]]
    return max(earlier, key=version_numbers, default=None)
