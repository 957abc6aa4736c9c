"""The action ``idle``: the lab's producers send nothing for a while."""

from typing import Final

from nemesis.effects import Effect, Effects
from nemesis.fault import Done, Proof, UnsupportedError
from nemesis.kind import Kind
from nemesis.parsing.option_values import CatalogueError
from nemesis.parsing.request import FaultSpec, Request
from nemesis.world import Producers, World


class Idle:
    """Stops the load until it is healed. The sends that are due meanwhile are left out, and are not made up for."""

    kind = "idle"
    permanent = False

    def __init__(self, asked: str) -> None:
        """`asked` is the step's text for the history."""
        self.asked = asked
        self._fault_id = ""  # the fault id, set by `inject`

    async def inject(self, world: World, fault_id: str) -> Done:
        """Tell the producers to begin no further send. Raises UnsupportedError without the lab's own load."""
        self._fault_id = fault_id
        hosts = _producers(world).stop(fault_id)
        return Done(tuple(hosts), "the producers send nothing", world.now_ns())

    async def prove_injected(self, world: World) -> Proof:
        """Return the proof that every running client host has got the order to stop sending."""
        return await _prove_producers_confirmed(world)

    async def heal(self, world: World) -> Done:
        """Let the producers send again, unless an overlapping idle step still pauses them."""
        if world.producers is None:
            return Done((), "nothing to heal", world.now_ns())
        hosts = world.producers.resume(self._fault_id)  # empty if they stay paused
        return Done(tuple(hosts), "the producers send again" if hosts else "another step stays", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return the proof that every running client host has got the order to send again."""
        return Proof.of(True) if world.producers is None else await _prove_producers_confirmed(world)


def _producers(world: World) -> Producers:
    """Return the lab's own producers. Raises UnsupportedError in a cluster without them."""
    if world.producers is None:
        raise UnsupportedError("idle: the lab's own clients do not run in this cluster")
    return world.producers


async def _prove_producers_confirmed(world: World) -> Proof:
    """Verify that every running producer host has confirmed the last command to stop or resume sending."""
    silent_hosts = await _producers(world).silent_hosts()
    return Proof.of(False, reason=f"{', '.join(silent_hosts)} did not confirm it") if silent_hosts else Proof.of(True)


def _parse_idle(request: Request) -> FaultSpec:
    """Parse the step ``idle``, which pauses the lab's producers. Raises CatalogueError if it names a target."""
    if request.stated_target:
        raise CatalogueError(f"{request.text}: idle takes no target; pause:{request.stated_target} freezes a process")
    return request.spec_without_nodes(Idle)


IDLE: Final = Kind(
    word=Idle.kind,
    phrase="break in the load",
    says="the lab's producers send nothing, and its consumers go on; at 0s, the topic stays empty",
    healing="lets them send again",
    proven="every client host confirms it",
    example="idle",
    effects=Effects.of(Effect.STOPS_LOAD),
    parse=_parse_idle,
)
