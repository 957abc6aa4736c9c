"""Finds the clients that an application makes without a safe option, although its other code has that option."""

import posixpath
from collections.abc import Iterator, Sequence

from lab.discovery.applications.source_files import SourceFile, first_place
from lab.settings.formats.text_files import Place
from lab.settings.grouping import grouped
from lab.systems.config_parsing.libraries import Library, Option, OwnClient, Side


def places_with_default(
    library: Library, option: Option, files: Sequence[SourceFile], all_files: Sequence[SourceFile]
) -> tuple[Place, ...]:
    """Return the lines at which ``files``, which use the library, make a client that keeps the default of an option.
    ``all_files`` are those of the whole application."""
    folders = grouped(files, lambda file: posixpath.dirname(file.name))
    places = (
        place
        for client in option.own_clients
        if not first_place(client.unless, all_files)
        for neighbours in folders.values()
        for place in _places_in_folder(library, option, client, neighbours)
    )
    return tuple(dict.fromkeys(places))


def _places_in_folder(
    library: Library, option: Option, client: OwnClient, files: Sequence[SourceFile]
) -> Iterator[Place]:
    """A file that makes a client and uses it counts by itself. One that only makes it counts with its folder."""

    def shows(side: Side, among: Sequence[SourceFile]) -> bool:
        return any(first_place(pattern, among) for pattern in library.patterns_of(side))

    def keeps_default(among: Sequence[SourceFile]) -> bool:
        may_set = any(first_place(pattern, among) for pattern in (*option.signs, client.unless_in_file))
        return not may_set and shows(option.side, among)

    makers = {file: place for file in files if (place := first_place(client.pattern, [file]))}
    holds_in_folder = bool(makers) and keeps_default(files)
    for file, place in makers.items():
        if keeps_default([file]) or (holds_in_folder and not any(shows(side, [file]) for side in Side)):
            yield place
