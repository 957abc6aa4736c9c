"""Finds where an application creates a broker client without a safe option, although its other code sets that option.

Such a client keeps the library's default.
"""

import posixpath
from collections.abc import Iterator, Sequence

from lab.advice.config_parsing.libraries import Library, Option, OwnClient, Side
from lab.advice.discovery.applications.source_files import SourceFile, first_place
from lab.advice.grouping import grouped
from lab.plan.settings.formats.text_files import Place


def places_with_default(
    library: Library, option: Option, files: Sequence[SourceFile], all_files: Sequence[SourceFile]
) -> tuple[Place, ...]:
    """Return the lines that create a client which keeps a library's default for an option, even if other code sets that
    option. ``files`` are those that use the library, and ``all_files`` those of the whole application."""
    folders = grouped(files, lambda file: posixpath.dirname(file.name))
    places = (
        place
        for client in option.own_clients
        if not first_place(client.unless, all_files)
        for neighbours in folders.values()
        for place in _default_client_places(library, option, client, neighbours)
    )
    return tuple(dict.fromkeys(places))


def _default_client_places(
    library: Library, option: Option, client: OwnClient, files: Sequence[SourceFile]
) -> Iterator[Place]:
    """Yield the lines in the ``files`` of one folder that create a client, as ``client.pattern`` shows, without setting
    ``option``. Such a client has the library's default.

    A file that both creates and uses a client is judged alone. A file that only creates it is judged together with the
    rest of its folder.
    """

    def has_side(side: Side, searched: Sequence[SourceFile]) -> bool:
        """Return whether the files have code that produces, or that consumes, as ``side`` says."""
        return any(first_place(pattern, searched) for pattern in library.patterns_of(side))

    def keeps_default(searched: Sequence[SourceFile]) -> bool:
        """Return whether the files have a producer or consumer to which the option applies, and nothing in them may set
        the option."""
        may_set = any(first_place(pattern, searched) for pattern in (*option.signs, client.unless_in_file))
        return not may_set and has_side(option.side, searched)

    creations = {file: place for file in files if (place := first_place(client.pattern, [file]))}
    folder_keeps_default = bool(creations) and keeps_default(files)
    for file, place in creations.items():
        if keeps_default([file]) or (folder_keeps_default and not any(has_side(side, [file]) for side in Side)):
            yield place
