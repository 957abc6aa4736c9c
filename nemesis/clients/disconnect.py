"""The fault ``disconnect``: a user's application loses its connections to a local service, such as its database."""

from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, Proof, UnsupportedError
from nemesis.injectors.network_injectors import DatabasePorts
from nemesis.kind import Kind
from nemesis.parsing.option_values import CatalogueError
from nemesis.parsing.request import FaultSpec, Request
from nemesis.world import World

DATABASE: Final = "database"
NO_PORTS: Final = "your programs reach no database: add --reach PORT to lab try, or reach=[PORT] to cluster()"


class Disconnect:
    """Cuts the lab's forwarding until it is healed. The servers behind it are not touched."""

    kind = "disconnect"
    permanent = False

    def __init__(self, asked: str) -> None:
        """`asked` is the fault's text for the history."""
        self.asked = asked
        self._fault_id = ""
        self._is_restored = False

    async def inject(self, world: World, fault_id: str) -> Done:
        """Reset the connections, and refuse new ones. Raises UnsupportedError if no port is reached."""
        database = _database(world)
        self._fault_id = fault_id
        begun_ns = world.now_ns()
        count = await database.cut(fault_id)
        addresses = ", ".join(f"localhost:{port}" for port in database.ports)
        what = f"reset {count} connection{'s' * (count != 1)} to {addresses}, and new ones are refused"
        return Done(database.hosts, what, world.now_ns(), t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """No host listens at any of the ports."""
        return Proof.of(not any(_database(world).listening()))

    async def heal(self, world: World) -> Done:
        """Accept connections again, unless an overlapping fault still refuses them."""
        self._is_restored = await _database(world).restore(self._fault_id)
        return Done((), "connections pass again" if self._is_restored else "another fault stays", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Every host listens at all ports."""
        return Proof.of(not self._is_restored or all(_database(world).listening()))


def _database(world: World) -> DatabasePorts:
    if world.database is None or not world.database.ports:
        raise UnsupportedError(f"disconnect: {NO_PORTS}")
    return world.database


def _parse_disconnect(request: Request) -> FaultSpec:
    """Parse ``disconnect:database``. Raises CatalogueError for another target."""
    if request.stated_target not in ("", DATABASE):
        raise CatalogueError(f"{request.text}: write {DISCONNECT.example}; a partition cuts off nodes or programs")
    return request.spec_without_nodes(Disconnect)


DISCONNECT: Final = Kind(
    word=Disconnect.kind,
    phrase="outage of the database",
    says="your programs lose the ports of `--reach`: their connections are reset, and new ones refused",
    healing="forwards new connections again",
    proven="the programs' hosts do not listen at those ports",
    example="disconnect:database",
    effects=Effects.of(Effect.DISCONNECTS_DATABASE, Need.REAL_HOSTS),
    parse=_parse_disconnect,
)
