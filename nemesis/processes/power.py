"""The fault ``power:``, a power cut: the host falls silent, its unsynced writes are lost, and its processes die."""

import asyncio
import dataclasses
import itertools
import re
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, Proof, UnsupportedError, Verified
from nemesis.injectors.disk_injectors import Canaries
from nemesis.kind import Drawn, Kind, Option
from nemesis.network import grudge
from nemesis.network.degraded_link import prove_deferred_links
from nemesis.network.partition import prove_matrix
from nemesis.parsing.option_values import CatalogueError, render_nearest
from nemesis.parsing.request import FaultSpec, Request
from nemesis.processes.process import Kill, TargetNode
from nemesis.recorded_choices import recorded_choices
from nemesis.timing.risk_window import FSYNC_AND_OUTSIDE, WindowRequest
from nemesis.timing.window_options import spec_after_window, window_options
from nemesis.world import (
    FIRST_JOURNALED_STATE,
    CrashState,
    Disks,
    InjectorError,
    NodeState,
    Pair,
    Tail,
    World,
)

MAX_LISTED_FILES = 40
"""The record of a power cut describes at most so many files of each node."""
TAIL_NAMES: Final = tuple(member.value for member in Tail if member is not Tail.GONE)
CRASH_STATE_COUNT: Final = 2 * FIRST_JOURNALED_STATE
"""The numbers of crash states are below this."""
STATE_RANGE_BY_KEYWORD: Final = {
    "any": range(FIRST_JOURNALED_STATE),
    "journaled": range(FIRST_JOURNALED_STATE, CRASH_STATE_COUNT),
}
"""The words for a crash state that is drawn, each with the numbers from which it draws."""
_NOT_DRAWN_YET: Final = CrashState(0)
_STATE_NUMBER: Final = re.compile(r"1?[0-9]{1,6}")


class Power(Kill):
    """All nodes freeze at one moment, then the links are cut, so that no FIN escapes; healed by links that work
    again and a start with what the disk kept. With a range of numbers as ``tail``, one of these crash states is drawn
    at the injection; None stands for those of ``state=any``."""

    kind = "power"
    keeps_window_cut = True

    def __init__(
        self,
        asked: str,
        *,
        word: str = "",
        after_s: float = 0.0,
        tail: Tail | CrashState | range | None = Tail.GONE,
        window: WindowRequest | None = None,
    ) -> None:
        """Prepare a power cut of the target `word`, such as "leader". `asked` is the fault's text for the history.

        `tail` says what remains of unsynced data: a named outcome such as torn (`Tail`), a numbered one (`CrashState`),
        or a range of such numbers from which `inject` draws one (None for the default range).
        `window` asks for a short stop of replication or fsyncs just before the cut.
        """
        super().__init__(asked, word=word, after_s=after_s, window=window)
        self._crash_states_to_draw = _states_to_draw(tail)  # None if the outcome is fixed
        self._unsynced_outcome = tail if isinstance(tail, Tail | CrashState) else _NOT_DRAWN_YET
        self._cut_links: frozenset[Pair] = frozenset()
        self._paused_nodes: set[str] = set()

    @property
    def damages(self) -> bool:
        """Whether the power cut may leave partial or corrupt unsynced data on the disk, instead of dropping it."""
        return self._unsynced_outcome is not Tail.GONE

    async def inject(self, world: World, fault_id: str) -> Done:
        """Cut the targets' power, and return the record of that.

        A `CrashState` is a number that decides which unsynced data survives. If the fault uses one, fixed or drawn
        here, it is recorded so that a replay can repeat it.
        """
        candidates = self._crash_states_to_draw
        if candidates is not None:
            drawn = world.rng.randrange(candidates.start, candidates.stop)
            recorded = recorded_choices(world.rng).crash_state
            self._unsynced_outcome = CrashState(drawn if recorded is None else recorded)
        done = await super().inject(world, fault_id)
        if not isinstance(self._unsynced_outcome, CrashState):  # a named outcome, such as "torn"
            return done
        number = self._unsynced_outcome.number
        # "replay" has the option that repeats this outcome, such as state=17.
        state_evidence = {"crash_state": number, "replay": {"state": str(number)}}
        return dataclasses.replace(done, evidence={**done.evidence, **state_evidence})

    async def heal(self, world: World) -> Done:
        """Reconnect the powered-off hosts, then restart their nodes, so that no node starts while it is cut off."""
        if self._cut_links:
            async with world.ledger.network_lock:
                await world.network.restore(self._fault_id)
                world.ledger.restore(self._fault_id)
        return await super().heal(world)

    async def prove_injected(self, world: World) -> Proof:
        """Return the proof that the targets' hosts are unreachable, and that their processes and disks lost power."""
        nodes_proof = await super().prove_injected(world)  # first, since another fault may soon destroy their disks
        network_proof = await prove_matrix(world)
        return nodes_proof if network_proof.verified is Verified.TRUE else network_proof

    async def prove_healed(self, world: World) -> Proof:
        """Verify that the hosts are reachable again, and if so, that their restarted nodes answer."""
        # `prove_matrix` probes all pairs of hosts. `prove_deferred_links` adds other faults' postponed link checks.
        network_proof = await prove_deferred_links(world, await prove_matrix(world))
        return await super().prove_healed(world) if network_proof.verified is Verified.TRUE else network_proof

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Prepare a power cut: set up (`arm`) the targets' disks, pause the nodes, and cut and return their links.

        The pause keeps a node from syncing more data while its disk shuts down. An error undoes the preparation.
        """
        disks = _disk_control(world)
        armed = []
        try:
            for target in targets:
                await disks.arm(target.node, self._unsynced_outcome)
                armed.append(target)
            if self.damages:  # the nodes need time to write unsynced data that can be damaged
                await asyncio.sleep(world.patience.unsynced_s)
            self._cut_links = await self._pause_and_isolate(world, targets)
        except Exception:
            await self._undo_preparation(world, disks, armed)
            raise
        return self._cut_links

    async def _undo_preparation(self, world: World, disks: Disks, targets: Sequence[TargetNode]) -> None:
        """Resume the targets and let their disks sync again, since the power cut does not take place."""
        for target in targets:  # first, so that a disk that cannot be disarmed leaves no node paused
            await self._resume(world, target)
        for target in targets:
            await disks.disarm(target.node)

    async def _pause_and_isolate(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Pause the running targets, and disconnect them from all hosts. Return the cut (source, destination) links.

        If a whole zone loses power, its clients are disconnected, too.
        """
        pairs = grudge.isolate_each(
            list(world.network.hosts()), [*(target.node for target in targets), *self._clients_in_zone]
        )
        async with world.ledger.network_lock:
            for target in targets:
                if world.processes.state(target.node) is NodeState.RUNNING:
                    await world.processes.pause(target.node)
                    self._paused_nodes.add(target.node)
            await world.network.cut(self._fault_id, pairs)
            world.ledger.cut(self._fault_id, pairs)
        return pairs

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Cut the power of one suspended target, and return what was done. If that fails, the target is resumed."""
        try:
            return await _disk_control(world).lose_power(target.node, self._fault_id, self._unsynced_outcome)
        except InjectorError:
            await self._resume(world, target)
            raise

    async def _resume(self, world: World, target: TargetNode) -> None:
        """Resume a node whose power could not be cut."""
        if target.node in self._paused_nodes and world.processes.state(target.node) is NodeState.PAUSED:
            await world.processes.resume(target.node)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the target is dead and its disk has lost power, and the evidence.

        Of two test files that were written before the cut, only the synced one must be left. If the fault was to damage
        unsynced data, as with ``tail=torn``, the node must have had some.
        """
        is_dead, evidence = await super()._check_injected(world, target)
        disk_report = await _disk_control(world).canaries(target.node)
        has_lost_power = disk_report.synced and not disk_report.unsynced
        is_verified = is_dead and has_lost_power and self._could_damage_as_requested(disk_report.unsynced_bytes)
        return is_verified, {**evidence, **_disk_evidence(disk_report, with_damage=self.damages)}

    def _could_damage_as_requested(self, unsynced_bytes: int) -> bool:
        """Return False if an option such as ``tail=torn`` was to damage unsynced data, and the node had none."""
        outcome = self._unsynced_outcome
        needs_unsynced_data = isinstance(outcome, Tail) and outcome is not Tail.GONE
        return unsynced_bytes > 0 if needs_unsynced_data else True


def _states_to_draw(requested_outcome: Tail | CrashState | range | None) -> range | None:
    """Return the numbers from which a power cut draws its crash state, which decides what unsynced data survives.

    A range gives itself, and None the default range. A fixed outcome (`Tail`, `CrashState`) needs no draw: return None.
    """
    if requested_outcome is None:  # stands for the option state=any
        return STATE_RANGE_BY_KEYWORD["any"]
    return requested_outcome if isinstance(requested_outcome, range) else None


def _disk_evidence(kept: Canaries, *, with_damage: bool) -> dict[str, object]:
    """Return for the history which test files have survived a power cut, and optionally which files it has damaged."""
    evidence: dict[str, object] = {
        "synced_file": _render_presence(kept.synced),
        "unsynced_file": _render_presence(kept.unsynced),
    }
    if with_damage:
        evidence["unsynced_bytes"] = kept.unsynced_bytes
        evidence["files"] = dict(itertools.islice(kept.files.items(), MAX_LISTED_FILES))
        if kept.arises is not None:  # the file systems on which such damage is possible
            evidence |= {"arises": kept.arises.value, "because": kept.because}
    return evidence


def _render_presence(found: bool) -> str:
    """Return the history's word for whether a test file has survived a power cut."""
    return "there" if found else "gone"


def _disk_control(world: World) -> Disks:
    """Return the interface that cuts the power of disks. Raises UnsupportedError if the cluster has none."""
    if world.disks is None:
        raise UnsupportedError(
            "power: the nodes store on the machine's own disk, which keeps its power; a plan gives them others with "
            'cluster.disk = "ext4"'
        )
    return world.disks


def _parse_unsynced_outcome(text: str, options: Mapping[str, str]) -> Tail | CrashState | range:
    """Parse the option that says what a power cut leaves of unsynced data. Raises CatalogueError.

    ``tail=torn``: a named outcome (`Tail`). Without an option, all unsynced data is lost.
    ``state=17``: a numbered, repeatable outcome (`CrashState`).
    ``state=any``, or ``state=journaled`` for what ext4 or XFS can leave: a range of such numbers to draw from.
    """
    if "tail" not in options and "state" not in options:
        return Tail.GONE
    if "tail" in options and "state" in options:
        raise CatalogueError(f"{text}: tail and state both say what is left of unsynced data; leave one out")
    if (state := options.get("state")) is None:  # only tail= is given
        if options["tail"] not in TAIL_NAMES:
            raise CatalogueError(f"{text}: tail={options['tail']}{render_nearest(options['tail'], TAIL_NAMES)}")
        return Tail(options["tail"])
    if state in STATE_RANGE_BY_KEYWORD:
        return STATE_RANGE_BY_KEYWORD[state]
    if not _STATE_NUMBER.fullmatch(state):
        raise CatalogueError(f"{text}: state={state} is neither any, journaled nor a number below {CRASH_STATE_COUNT}")
    return CrashState(int(state))


def _parse_power(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``power:all,tail=torn``."""
    return spec_after_window(request, Power, tail=_parse_unsynced_outcome(request.text, request.options))


_POWER_CUT: Final = (Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED, Need.OWN_DISK, Need.RUNNING_TARGET)
_HELD_FSYNCS: Final = ("window=fsync", f"window={FSYNC_AND_OUTSIDE}")
POWER: Final = Kind(
    word=Power.kind,
    phrase="power cut of {}",
    says="the host loses power: it stops answering, its processes end, and writes without an fsync are lost",
    healing="restores the power, and starts the node with what its disk kept",
    proven="a silent host, no process, and of two test files only the one with an fsync is left",
    example="power:all",
    target="one",
    options=(
        Option(
            "tail",
            f"{', '.join(TAIL_NAMES)}: what is left of the newest bytes that were not synced; by default nothing",
            "power:all,tail=torn",
        ),
        Option(
            "state",
            "any: each unsynced file keeps nothing, all, a prefix, all but holes, or only its length, and a new "
            "one may lose its name; journaled: only what ext4 or XFS can leave; the record tells the drawn number, "
            "which repeats the state in place of the word",
            "power:all,state=any",
        ),
        *window_options("power:leader", f"fsync, or {FSYNC_AND_OUTSIDE}: its fsyncs do not complete meanwhile"),
    ),
    waits=True,
    grave=True,
    effects=Effects.of(*_POWER_CUT),
    effects_with=dict.fromkeys(("tail", "state", *_HELD_FSYNCS), Effects.of(*_POWER_CUT, Need.FAILING_DISK)),
    drawn=Drawn(2, "power cuts", weight=4),
    parse=_parse_power,
)
