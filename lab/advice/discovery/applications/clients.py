"""Adds the producers, consumers and topics found in applications' libraries and code to the cluster being audited.

It also notes what is assumed about them, and which of their values cannot be read.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from checkers.text.formatting import listed
from lab.advice.config_parsing.client_values import ClientValue, Evidence, LibraryUse, default_values
from lab.advice.config_parsing.detection_patterns import CHANGED_SETTINGS
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.inventory import Client, Guess, Inventory
from lab.advice.config_parsing.libraries import CHECKS_RESULT, Side
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind
from lab.advice.formats.dependencies import Ecosystem
from lab.plan.settings.assignments import Layer
from lab.plan.settings.formats.entries import Part
from lab.plan.settings.formats.text_files import TextFile, places_text
from lab.systems.interface.versions import version_numbers


def add_library_clients(reading: Reading) -> None:
    """Add to ``reading``, the result of reading a cluster's files, what the applications show: their libraries' values
    for the clients in those files, the clients that exist only in code, and the topics that code declares.

    If the cluster is read for a run (`lab assess`), the lab's own clients are used. Then only a sentence is added about
    the library defaults that the lab's clients lack.
    """
    if reading.builds:
        reading.conditions += _differing_default_sentences(reading)
        return
    inventory = reading.inventory
    uses = inventory.libraries
    weak_topics = (value for use in uses for value in use.weak_values if value.setting.startswith("topic."))
    inventory.weak_topics = [*dict.fromkeys(weak_topics)]
    inventory.clients = _all_clients(reading)
    inventory.declared_topic = next(filter(None, (use.declared_topic for use in uses)), None)
    inventory.unjudged_items += _unread_value_items(reading)
    _register_code_files(inventory)
    if uses:
        inventory.guesses.pop(Guess.CLIENT, None)
        reading.used |= {use.place.name for use in uses}
        titles = places_text(use.title for use in uses)
        reading.conditions.append(f"Clients have the defaults of {titles}, unless their files or code show others.")
    values = [value for client in inventory.clients if not client.is_assumed for value in client.values]
    reading.conditions += _assumption_sentences(values)


def _all_clients(reading: Reading) -> list[Client]:
    """Return all producers and consumers of a cluster: those that configuration files describe, completed with their
    libraries' values, and then those that only source code shows."""
    uses = reading.inventory.libraries
    use_by_client = {client: _find_library_use(client, uses) for client in reading.inventory.clients}
    clients = [
        _add_library_values(client, use) if use else _add_assumed_defaults(client, reading)
        for client, use in use_by_client.items()
    ]
    for use in uses:
        file_clients = [client for client, its_use in use_by_client.items() if its_use is use]
        described_sides = {client.side for client in file_clients}
        clients += _clients_bypassing_files(use, file_clients)
        if use.shown_sides or not described_sides:
            clients += [_client_in_code(use, side) for side in use.sides if side not in described_sides]
    return clients


def _register_code_files(inventory: Inventory) -> None:
    """Add to `Inventory.paths` the programs and build files that give clients or topics a value, so that findings can
    point at them."""
    values = [value for client in inventory.clients for value in client.values]
    if inventory.declared_topic:
        values.append(inventory.declared_topic)
    values += inventory.weak_topics
    inventory.paths |= {place.name: place.path for value in values for place in value.places}


def _assumption_sentences(values: Sequence[ClientValue]) -> Iterator[str]:
    """Yield the sentences that tell the user what the audit assumes about uncertain client ``values``: those that only
    a text search has found in the code."""
    text_matches = [value for value in values if value.evidence is Evidence.SIGN]
    if options := [str(value.places[0]) for value in text_matches if value.setting != CHECKS_RESULT]:
        yield f"The options in {places_text(options)} are assumed to hold for all their clients."
    if waits := [str(value.places[0]) for value in text_matches if value.setting == CHECKS_RESULT]:
        yield f"Producers are assumed to wait for the result of each send, and to check it ({places_text(waits, 1)})."


def _unread_value_items(reading: Reading) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each line of code that gives a known option of a client or a topic a value which
    the lab cannot read. It keeps the audit from passing, unless --set states that value."""
    for use in reading.inventory.libraries:
        for value in use.unread_values:
            in_force = reading.settings.in_force(value.setting)
            if in_force is not None and in_force.origin.layer is Layer.OPTION:
                continue
            noun = reading.inventory.noun
            if value.setting == CHANGED_SETTINGS:
                what = "the code changes settings of the running cluster to values that the lab does not read"
                step = "audit a dump of the running cluster"
            elif value.setting in reading.settings.declared or not value.setting.startswith("topic."):
                option = value.setting.removeprefix("client.")
                what = f"the code sets {option} to a value that the lab cannot read"
                step = f"if it is the same everywhere, pass --set {value.setting}=VALUE"
            else:
                what = f"the code creates a {noun} with settings that the lab does not read"
                step = "audit a dump of the running cluster"
            cost = "the forecast holds only for a safe value"
            for place in value.places:
                yield UnjudgedItem(UnjudgedKind.SOURCE, place, what, Relevance.DECIDING, step, cost=cost)


def _find_library_use(client: Client, uses: Sequence[LibraryUse]) -> LibraryUse | None:
    """Return the Java library that reads a client's file of settings: that of the application in which the file lies,
    or else that of the only application. None if none fits."""
    file_name = client.part.file.place().name
    jvm_uses = [use for use in uses if use.library.ecosystem is Ecosystem.MAVEN]

    def depth(use: LibraryUse) -> int:
        """Return the length of the application's longest folder that contains the file; -1 if none does."""
        containing = [folder for folder in use.folders if file_name.startswith(f"{folder}/".lstrip("/"))]
        return max(map(len, containing), default=-1)

    deepest = max(map(depth, jvm_uses), default=-1)
    if deepest < 0 and len({use.folders for use in jvm_uses}) > 1:
        return None
    nearest = [use for use in jvm_uses if depth(use) == deepest]
    same_library = [use for use in nearest if use.library is client.library]
    frameworks = [use for use in nearest if use.library.base is client.library]
    return next(iter(same_library or frameworks), None)


def _add_library_values(client: Client, use: LibraryUse) -> Client:
    """Return a client from a configuration file with the values added that its library and its code give it. If the
    file only implies that the client exists, the code decides whether it counts as real or as assumed."""
    side = Side(client.side)
    is_assumed = client.is_assumed
    if use.shown_sides and client.is_implied:
        is_assumed = side not in use.shown_sides
    values = {value.setting: value for value in client.values}
    for value in use.values[side]:
        # A value set in code overrides the file; any other only fills a gap.
        if value.evidence in (Evidence.SIGN, Evidence.CALL) or value.setting not in values:
            values[value.setting] = value
    return replace(_set_values(client, tuple(values.values())), is_assumed=is_assumed)


def _add_assumed_defaults(client: Client, reading: Reading) -> Client:
    """Return a client that belongs to no known application, with the defaults of the library that reads such a file."""
    library = client.library
    values = {value.setting: value for value in client.values}
    if library is not None and not client.is_implied:
        version = version_numbers(reading.version) if library.follows_server and reading.has_version else ()
        for value in default_values(library, version, Side(client.side), client.part.file.place()):
            values.setdefault(value.setting, value)
    return _set_values(client, tuple(values.values()))


def _set_values(client: Client, values: tuple[ClientValue, ...]) -> Client:
    """Return the client with these ``values``. They also become part of its signature, so that it is not taken for an
    equal client with other values."""
    texts = frozenset((value.setting, value.text) for value in values)
    return replace(client, values=values, signature=(client.signature, texts))


def _client_in_code(use: LibraryUse, side: Side) -> Client:
    """Return the producer or the consumer of an application that no file of settings describes."""
    part = Part(TextFile(use.place.name, "", path=use.place.path), {})
    name = f"{use.library.name} in {use.folders[0] or '.'}"
    client = Client(side.value, name, part, use.library.name, library=use.library, is_in_code=True)
    return _set_values(client, use.values[side])


def _clients_bypassing_files(use: LibraryUse, file_clients: Sequence[Client]) -> Iterator[Client]:
    """Yield the producers and consumers that the code creates directly, with options of their own. They lack a setting
    that the application's configuration files give to ``file_clients``, and so must be judged separately."""
    for side in use.sides:
        stated = {name for client in file_clients if client.side == side for name in _stated_settings(client)}
        if values := tuple(value for value in use.values[side] if value.is_of_own_client and value.setting in stated):
            yield _set_values(_client_in_code(use, side), values)


def _stated_settings(client: Client) -> Iterator[str]:
    """Yield the names of the settings that a client's file states."""
    yield from (name for name, entry in client.part.entries.items() if entry.line)
    yield from (value.setting for value in client.values if value.evidence is Evidence.FILE)


def _differing_default_sentences(reading: Reading) -> Iterator[str]:
    """Yield a sentence for each of the user's client libraries whose defaults differ from those of the lab's clients in
    a setting that affects message loss. A run with the lab's clients does not test these defaults."""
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
