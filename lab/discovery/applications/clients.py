"""Gives the reading of a cluster the producers and consumers that its applications' libraries and code show."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checkers.text.formatting import listed
from lab.settings.formats.dependencies import Ecosystem
from lab.settings.formats.entries import Part
from lab.settings.formats.text_files import TextFile, places_text
from lab.systems.config_parsing.client_values import ClientValue, Evidence, LibraryUse, default_values
from lab.systems.config_parsing.file_reading import Reading
from lab.systems.config_parsing.inventory import Client, Guess
from lab.systems.config_parsing.libraries import CHECKS_RESULT, Side
from lab.systems.interface.versions import version_numbers


def add_library_clients(reading: Reading) -> None:
    """Complete the clients of the files with their libraries, and add those that no file describes. An assessment
    runs other clients, and only says so."""
    inventory, uses = reading.inventory, reading.inventory.libraries
    if reading.builds:
        reading.conditions += _other_defaults(reading)
        return
    use_of = {client: _use_of(client, uses) for client in inventory.clients}
    clients = [
        _completed(client, use) if use else _with_assumed_library(client, reading) for client, use in use_of.items()
    ]
    for use in uses:
        described = {client.side for client, its in use_of.items() if its is use}
        clients += _own_clients(use, [client for client, its in use_of.items() if its is use])
        if use.shown_sides or not described:
            clients += [_client_in_code(use, side) for side in use.sides if side not in described]
    inventory.clients = clients
    inventory.declared_topic = next(filter(None, (use.declared_topic for use in uses)), None)
    weak = (value for use in uses for value in use.weak_values if value.setting.startswith("topic."))
    inventory.weak_topics = [*dict.fromkeys(weak)]
    places = [place for client in clients for value in client.values for place in value.places]
    places += inventory.declared_topic.places if inventory.declared_topic else ()
    places += (place for value in inventory.weak_topics for place in value.places)
    inventory.paths |= {place.name: place.path for place in places}
    if uses:
        inventory.guesses.pop(Guess.CLIENT, None)
        reading.used |= {use.place.name for use in uses}
        titles = places_text(use.title for use in uses)
        reading.conditions.append(f"Clients have the defaults of {titles}, unless their files or code show others.")
    reading.conditions += _assumptions(
        [value for client in clients if not client.is_assumed for value in client.values]
    )


def _assumptions(values: Sequence[ClientValue]) -> Iterator[str]:
    """Yield what the forecast takes for granted about the code that has these values."""
    signs = [value for value in values if value.evidence is Evidence.SIGN]
    if options := [str(value.places[0]) for value in signs if value.setting != CHECKS_RESULT]:
        yield f"The options in {places_text(options)} are assumed to hold for all their clients."
    if waits := [str(value.places[0]) for value in signs if value.setting == CHECKS_RESULT]:
        yield f"Producers are assumed to wait for the result of each send, and to check it ({places_text(waits, 1)})."
    unknown = (value for value in values if value.evidence is Evidence.UNKNOWN)
    if names := [f"{value.setting.removeprefix('client.')} in {value.places[0]}" for value in unknown]:
        yield f"The lab cannot resolve {places_text(names)}; the forecast holds only for a safe value."


def _use_of(client: Client, uses: Sequence[LibraryUse]) -> LibraryUse | None:
    """Return the library of the application in which a client's file lies, or else that of the only one in Java."""
    name, on_jvm = client.part.file.place().name, [use for use in uses if use.library.ecosystem is Ecosystem.MAVEN]

    def depth(use: LibraryUse) -> int:
        return max((len(folder) for folder in use.folders if name.startswith(f"{folder}/".lstrip("/"))), default=-1)

    deepest = max(map(depth, on_jvm), default=-1)
    if deepest < 0 and len({use.folders for use in on_jvm}) > 1:
        return None
    nearest = [use for use in on_jvm if depth(use) == deepest]
    same = [use for use in nearest if use.library is client.library]
    return next(iter(same or [use for use in nearest if use.library.base is client.library]), None)


def _completed(client: Client, use: LibraryUse) -> Client:
    """Return the client of a file with the values of its library. The source code tells which sides it has."""
    side = Side(client.side)
    is_assumed = client.is_assumed
    if use.shown_sides and client.is_implied:
        is_assumed = side not in use.shown_sides
    values = {value.setting: value for value in client.values}
    for value in use.values[side]:
        if value.evidence in (Evidence.SIGN, Evidence.CALL) or value.setting not in values:
            values[value.setting] = value
    return replace(_with_values(client, tuple(values.values())), is_assumed=is_assumed)


def _with_assumed_library(client: Client, reading: Reading) -> Client:
    """Return a client without a build file, with the defaults of the library that reads such a file."""
    library, values = client.library, {value.setting: value for value in client.values}
    if library is not None and not client.is_implied:
        version = version_numbers(reading.version) if library.follows_server and reading.has_version else ()
        for value in default_values(library, version, Side(client.side), client.part.file.place()):
            values.setdefault(value.setting, value)
    return _with_values(client, tuple(values.values()))


def _with_values(client: Client, values: tuple[ClientValue, ...]) -> Client:
    texts = frozenset((value.setting, value.text) for value in values)
    return replace(client, values=values, signature=(client.signature, texts))


def _client_in_code(use: LibraryUse, side: Side) -> Client:
    part = Part(TextFile(use.place.name, "", path=use.place.path), {})
    name = f"{use.library.name} in {use.folders[0] or '.'}"
    client = Client(side.value, name, part, use.library.name, library=use.library, is_in_code=True)
    return _with_values(client, use.values[side])


def _own_clients(use: LibraryUse, described: Sequence[Client]) -> Iterator[Client]:
    """Yield the clients that the code makes without a setting that the application's files give to the others."""
    for side in use.sides:
        stated = {name for client in described if client.side == side for name in _stated_names(client)}
        if values := tuple(value for value in use.values[side] if value.is_of_own_client and value.setting in stated):
            yield _with_values(_client_in_code(use, side), values)


def _stated_names(client: Client) -> Iterator[str]:
    yield from (name for name, entry in client.part.entries.items() if entry.line)
    yield from (value.setting for value in client.values if value.evidence is Evidence.FILE)


def _other_defaults(reading: Reading) -> Iterator[str]:
    """Yield a sentence for each library whose deciding defaults the clients of a run do not have."""
    settings = reading.settings
    for use in reading.inventory.libraries:
        differing = [
            value.meaning or f"{value.setting}={value.text}"
            for side in use.sides
            for value in use.values[side]
            if value.evidence is Evidence.DEFAULT and settings.declared[value.setting].deciding
            if not settings.has(value.setting, value.text) and not settings.is_given(value.setting)
        ]
        if differing:
            yield (
                f"The lab's clients lack the defaults of {use.title} ({use.place}): {listed(differing)}. "
                "`lab audit` judges these."
            )
