"""Finds setup mistakes among a cluster's containers, by comparing their stores, their names and their shared secret."""

import posixpath
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace

from lab.advice.config_parsing.container_servers import Images, Server
from lab.advice.config_parsing.identities import is_literal
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake, damage_of_missing
from lab.advice.formats.container_start import Start
from lab.plan.settings.deployment import BROKER, Spread, Storage
from lab.plan.settings.formats.placed_texts import Placed
from lab.plan.settings.formats.text_files import Place


def compare_replicas(server: Server, images: Images) -> None:
    """Note whether a server starts just as it was read, and what its replicas have in common. For that, the second
    replica is read, too. An unknown image may give each replica an id of its own. Raises FormatError."""
    server.is_exact = not images.doubts(server.start)
    has_exact_files = server.is_exact and not server.has_unread_settings
    server.files = [replace(file, is_exact=has_exact_files) for file in server.files]
    if not (server.is_exact and server.has_vendors_image and server.count and server.count.value > 1):
        return
    workload = server.start.workload
    has_fixed_name = workload.nodes.has_stable_names is not None and workload.nodes.has_stable_names.value
    if workload.fixed_name and not has_fixed_name:  # Docker names each host after its container
        workload = replace(workload, fixed_name=f"{workload.fixed_name}-2")
    second = Server(Start(workload, server.start.container, 1), server.user_files, replace(server.count, value=1))
    images.read(second)
    server.second_replica = second
    if len(second.files) == len(server.files):  # otherwise each replica has a file already
        for index, (file, other) in enumerate(zip(server.files, second.files, strict=True)):
            varying = _varying_lines(file.lines, other.lines)
            server.files[index] = replace(file, replicas=server.count.value, varying_lines=varying)


def _varying_lines(lines: Sequence[str], others: Sequence[str]) -> frozenset[int]:
    """Return the numbers of the lines that another replica has less often. The first replica's own id may equal the
    sample that it overrides."""
    surplus = Counter(lines) - Counter(others)
    return frozenset(number for number, line in enumerate(lines, 1) if line in surplus)


def container_mistakes(servers: Sequence[Server]) -> Iterator[SetupMistake]:
    """Yield the mistakes of each server of one cluster, and those among them."""
    nodes = sum(map(_replicas, servers))
    own = [mistake for server in servers for mistake in server.mistakes]
    yield from _merged([mistake for mistake in own if nodes > 1 or mistake.damage is Damage.NO_SERVICE])
    yield from _read_only_stores(servers)
    if nodes == 1:
        return
    exact = [server for server in servers if server.is_exact]
    yield from _shared_stores(exact)
    if not all(server.is_link_assumed for server in servers):
        yield from _repeated_names(exact, nodes)
        yield from _different_secrets(exact, nodes)


def _merged(mistakes: Sequence[SetupMistake]) -> Iterator[SetupMistake]:
    alike: dict[SetupMistake, dict[Place, None]] = {}
    for mistake in mistakes:
        alike.setdefault(replace(mistake, places=()), {}).update(dict.fromkeys(mistake.places))
    return (replace(mistake, places=tuple(places)) for mistake, places in alike.items())


def _replicas(server: Server) -> int:
    return server.count.value if server.count else 1


def _read_only_stores(servers: Sequence[Server]) -> Iterator[SetupMistake]:
    """Brokers and separate controllers are counted apart, since each kind needs enough nodes of its own."""
    for is_broker in (True, False):
        alike = [server for server in servers if (BROKER in server.roles) == is_broker]
        if stopped := {server: places for server in alike if (places := _read_only_mounts(server))}:
            missing = sum(map(_replicas, stopped))
            nodes = sum(map(_replicas, alike))
            damage = Damage.NO_SERVICE if missing == nodes else damage_of_missing(missing, nodes)
            problem = f"{'brokers' if is_broker else 'controllers'} do not start, since their store is read-only"
            places = tuple(dict.fromkeys(place for own in stopped.values() for place in own))
            yield SetupMistake(MistakeKind.READ_ONLY_FILE, damage, problem, places, "mount the volume writable")


def _read_only_mounts(server: Server) -> tuple[Place, ...]:
    """Return the places of the mounts of a server's stores; none if it can write one of them, or need not."""
    container = server.start.container
    places = []
    for store in server.stores if server.is_exact and server.needs_store else ():
        mount = container.mount_of(store)
        storage = container.storage_at(store, server.image_volumes)
        if not (mount and mount.is_read_only and mount.storage == storage):
            return ()
        places.append(storage.place)
    return tuple(places)


def _shared_stores(servers: Sequence[Server]) -> Iterator[SetupMistake]:
    users: dict[tuple[Hashable, str], list[tuple[int, Place]]] = {}
    of_leaders = {store for server in servers if not server.is_follower for store in _shareable_stores(server)}
    for server in servers:
        of_second = _shareable_stores(server.second_replica) if server.second_replica else {}
        for store, place in _shareable_stores(server).items():
            users.setdefault(store, []).append((_replicas(server) if store in of_second else 1, place))
    for (scope, folder), uses in users.items():
        if (nodes := sum(count for count, _ in uses)) > 1:
            places = tuple(dict.fromkeys(place for _, place in uses))
            problem = f"{nodes} nodes keep their stores in one folder, {folder}"
            damage = Damage.ONE_STORE if (scope, folder) in of_leaders else Damage.ONE_STORE_OF_FOLLOWERS
            yield SetupMistake(MistakeKind.SHARED_STORE, damage, problem, places)


def _shareable_stores(server: Server) -> dict[tuple[Hashable, str], Place]:
    """Return the stores that other containers can reach, each as where its name is valid and that name, with the place
    of its volume. A claim is the same on all hosts; other volumes only on one."""
    container = server.start.container
    workload = server.start.workload
    is_on_one_host = workload.nodes.hosts is not None and workload.nodes.hosts.value is Spread.TOGETHER
    stores: dict[tuple[Hashable, str], Place] = {}
    for path in server.stores:
        mount = container.mount_of(path)
        storage = container.storage_at(path, server.image_volumes)
        folder = container.source_of(path) or ""
        if not (mount and folder and storage.value.outlives_pod and is_literal(folder + server.store_name)):
            continue
        is_local = workload.resource is None or storage.value is Storage.HOST
        if mount.is_claim or (is_local and is_on_one_host):
            host = None if mount.is_claim else workload.pins.get("hosts", "")
            stores[(host, workload.profiles, server.store_name), posixpath.normpath(folder)] = storage.place
    return stores


def _repeated_names(servers: Sequence[Server], nodes: int) -> Iterator[SetupMistake]:
    users: dict[str, list[tuple[int, Placed]]] = {}
    for server in servers:
        if (name := server.node_name) is not None and is_literal(name.text):
            is_in_all = server.second_replica is not None and server.second_replica.node_name == name
            users.setdefault(name.text, []).append((_replicas(server) if is_in_all else 1, name))
    for text, uses in users.items():
        if (count := sum(replicas for replicas, _ in uses)) > 1:
            places = tuple(dict.fromkeys(name.place for _, name in uses))
            problem = f"{count} nodes have the same {places[0].key or 'name'}, {text}"
            damage = damage_of_missing(count - 1, nodes)
            yield SetupMistake(MistakeKind.SAME_IDENTITY, damage, problem, places, role=servers[0].roles[0])


def _different_secrets(servers: Sequence[Server], nodes: int) -> Iterator[SetupMistake]:
    counts: dict[str, int] = {}
    places: dict[Place, None] = {}
    for server in servers:
        if (secret := server.common_secret) is not None and secret.text and is_literal(secret.text):
            counts[secret.text] = counts.get(secret.text, 0) + _replicas(server)
            places[secret.place] = None
    if len(counts) > 1:
        damage = damage_of_missing(sum(counts.values()) - max(counts.values()), nodes)
        problem = f"the nodes differ in {next(iter(places)).key}, and so refuse each other"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, tuple(places))
