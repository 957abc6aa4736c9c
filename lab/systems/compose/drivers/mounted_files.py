"""Reads the small text files that are mounted into a Docker Compose service, such as its configuration."""

import itertools
import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Final

from lab.systems.compose.services import Service

ENTRIES_MAX: Final = 200  # of a mounted folder; one with more holds data
CONFIGURATION_BYTES_MAX: Final = 200_000


def mounted_texts(service: Service) -> Iterator[tuple[str, str]]:
    """Yield the path in the container and the content of each small text file that is mounted, alone or directly in a
    mounted folder."""
    for volume in service.volumes:
        if volume.kind == "content":
            yield volume.target, volume.content
        if volume.kind != "bind":
            continue
        source = Path(volume.source)
        names = [""]
        try:
            if source.is_dir():
                with os.scandir(source) as entries:
                    names = sorted(entry.name for entry in itertools.islice(entries, ENTRIES_MAX))
            for name in names:
                if (file := source / name).is_file() and file.stat().st_size <= CONFIGURATION_BYTES_MAX:
                    text = file.read_text(errors="replace")
                    if "\0" not in text:
                        yield str(PurePosixPath(volume.target, name)), text
        except PermissionError:  # a container has taken over the folder, so it holds data
            continue
