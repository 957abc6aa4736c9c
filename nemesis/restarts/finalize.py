"""The fault finalize: the last step of an upgrade, after which the earlier version cannot run any more."""

from collections.abc import Mapping
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, MissedError, Proof, UnsupportedError
from nemesis.kind import Kind
from nemesis.parsing.request import FaultSpec, Request
from nemesis.targets import BROKER_ROLES
from nemesis.waiting import RepeatUntilTimeout
from nemesis.world import InjectorError, World


class Finalize:
    """Has the cluster use all features of its version, such as Kafka's newest metadata.version. Lasts."""

    kind = "finalize"
    permanent = True

    def __init__(self, asked: str) -> None:
        """`asked` is the step's text for the history."""
        self.asked = asked
        self._raised_levels: Mapping[str, str] = {}  # feature, such as "metadata.version" -> its new level
        self._brokers: tuple[str, ...] = ()

    async def inject(self, world: World, fault_id: str) -> Done:
        """Finish an upgrade: ask one broker to raise the cluster's feature levels, such as Kafka's metadata.version.

        Raises MissedError if no broker answers, or if no level changes.
        """
        del fault_id
        if world.restarts is None:
            raise UnsupportedError("finalize: this cluster has no features that could be raised")
        roles = await world.roles.roles()
        self._brokers = tuple(node for node, report in roles.items() if report.role in BROKER_ROLES and report.alive)
        if not self._brokers:
            raise MissedError("no broker answers")
        old_levels = await world.restarts.features(self._brokers[0])
        begun_ns = world.now_ns()
        new_levels = await world.restarts.finalize(self._brokers[0])
        self._raised_levels = {name: level for name, level in new_levels.items() if old_levels.get(name) != level}
        if not self._raised_levels:
            raise MissedError("the cluster already uses all features of its version")
        changes = (
            f"{name} from {old_levels.get(name, 'nothing')} to {level}" for name, level in self._raised_levels.items()
        )
        return Done(self._brokers, f"changed {', '.join(changes)}", world.now_ns(), t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Verify the upgrade: poll until each broker reports the raised feature levels, or until a timeout."""
        restarts = world.restarts
        confirmed_levels = dict[str, object]()  # by broker
        assert restarts is not None

        async for _ in RepeatUntilTimeout(world, world.patience.member_s):
            unconfirmed_brokers = [node for node in self._brokers if node not in confirmed_levels]
            for node in unconfirmed_brokers:
                try:
                    reported_levels = await restarts.features(node)
                except InjectorError:  # no answer; ask again in the next round
                    continue
                if self._raised_levels.items() <= reported_levels.items():  # subset test
                    confirmed_levels[node] = dict(self._raised_levels)
            if len(confirmed_levels) == len(self._brokers):
                return Proof.of(True, **confirmed_levels)
        return Proof.of(False, **confirmed_levels)

    async def heal(self, world: World) -> Done:
        """Nothing to heal: the step cannot be undone."""
        return Done((), "nothing to heal: it is meant to last", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since finalizing an upgrade is permanent and leaves no healing to verify."""
        del world
        return Proof.of(True)


def _parse_finalize(request: Request) -> FaultSpec:
    """Parse the step ``finalize``, which ends an upgrade by raising the cluster's feature levels."""
    return request.spec(Finalize)


FINALIZE: Final = Kind(
    word=Finalize.kind,
    phrase="last step of the upgrade",
    says="the last step of an upgrade, which rules out a rollback: Kafka raises its features, and RabbitMQ enables all "
    "stable feature flags",
    healing="",
    proven="every broker reports the new levels",
    example="finalize",
    target="brokers",
    effects=Effects.of(Effect.FINALIZES_UPGRADE, Need.FINAL_STEP, Need.RUNNING_TARGET, permanent=True),
    parse=_parse_finalize,
)
