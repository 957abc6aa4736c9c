"""The action ``promote:``, a manual failover: makes a slave the master of its replica group, as an operator would."""

from collections.abc import Mapping
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, FaultError, Proof
from nemesis.kind import Kind
from nemesis.parsing.request import FaultSpec, Request
from nemesis.recorded_choices import recorded_choices
from nemesis.targets import ROLE_WORDS, resolve
from nemesis.waiting import RepeatUntilTimeout
from nemesis.world import Role, RoleReport, World


class Promote:
    """Change of role by the admin call or as operators do it by hand, whichever the lab's Roles implements. Lasts."""

    kind = "promote"
    permanent = True

    def __init__(self, asked: str) -> None:
        """`asked` selects the slaves to promote, such as "broker-a/slave"."""
        self.asked = asked
        self._epochs_before: dict[str, int] = {}  # node to the highest epoch number that its group had shown

    async def inject(self, world: World, fault_id: str) -> Done:
        """Promote each selected slave to master, and remember its group's highest epoch for the verification.

        Raises FaultError if a target is not a living slave, or if two are in the same group.
        """
        del fault_id
        roles = await world.roles.roles()
        nodes = resolve(self.asked, roles, world.rng)
        is_any_slave = ROLE_WORDS.get(self.asked) is Role.SLAVE and not recorded_choices(world.rng).targets
        if is_any_slave and (preferred := _slaves_without_master(roles)) and nodes[0] not in preferred:
            nodes = resolve(self.asked, preferred, world.rng)
        for node in nodes:
            report = roles[node]
            if report.role is not Role.SLAVE or not report.alive:
                raise FaultError(f"{node} is {'a ' if report.alive else 'a dead '}{report.role.value}, not a slave")
        groups = [roles[node].group for node in nodes]
        if len(dict.fromkeys(groups)) < len(groups):
            raise FaultError(f"{self.asked} means two slaves of one group: {', '.join(nodes)}")
        self._epochs_before = {node: _highest_epoch(roles, roles[node].group) for node in nodes}
        begun_ns = world.now_ns()
        descriptions = [await world.roles.promote(node) for node in nodes]
        evidence: dict[str, object] = {"epochs_before": dict(self._epochs_before)}
        return Done(nodes, "; ".join(descriptions), world.now_ns(), evidence, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Verify the promotion: poll until each target is master, in a newer epoch if there are epochs."""
        async for _ in RepeatUntilTimeout(world, world.patience.promote_s):
            roles = await world.roles.roles()
            all_are_masters = all(_is_new_master(roles.get(node), epoch) for node, epoch in self._epochs_before.items())
            if all_are_masters:
                break
        evidence = {node: _role_evidence(roles.get(node)) for node in self._epochs_before}
        has_targets = bool(self._epochs_before)
        return Proof.of(has_targets and all_are_masters, **evidence)

    async def heal(self, world: World) -> Done:
        """Do nothing, since a promotion is permanent."""
        return Done((), "nothing to heal: it is meant to last", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since a promotion is permanent and leaves no healing to verify."""
        del world
        return Proof.of(True)


def _slaves_without_master(roles: Mapping[str, RoleReport]) -> dict[str, RoleReport]:
    """Return the living slaves of the groups in which no master answers."""
    living = [report for report in roles.values() if report.alive]
    with_master = {report.group for report in living if report.role is Role.MASTER}
    return {report.node: report for report in living if report.role is Role.SLAVE and report.group not in with_master}


def _role_evidence(report: RoleReport | None) -> dict[str, object]:
    """Return a node's role and epoch as the history records them."""
    if report is None:
        return {"role": "unknown", "epoch": None}
    return {"role": report.role.value, "epoch": report.epoch}


def _is_new_master(report: RoleReport | None, before: int) -> bool:
    """Return whether a node is master in a newer epoch than `before`. In a system without epochs, both are 0."""
    if report is None or not report.alive:
        return False
    return (
        report.role is Role.MASTER
        and report.epoch is not None
        and (report.epoch > before or report.epoch == before == 0)
    )


def _highest_epoch(roles: Mapping[str, RoleReport], group: str) -> int:
    """Return the highest epoch that a node of the group reports, or -1 if none reports one."""
    epochs = [report.epoch for report in roles.values() if report.group == group and report.epoch is not None]
    return max(epochs, default=-1)


def _parse_promote(request: Request) -> FaultSpec:
    """Parse a step such as ``promote:broker-a/slave``, which makes a slave the master of its group."""
    return request.spec(Promote)


PROMOTE: Final = Kind(
    word=Promote.kind,
    phrase="promotion of {}",
    says="a slave becomes the master of its group, as an operator would do it (mode master-slave)",
    healing="",
    proven="it reports itself master, with a newer epoch",
    example="promote:broker-a/slave",
    target="slave",
    effects=Effects.of(Effect.PROMOTES, Need.PROMOTION, permanent=True),
    parse=_parse_promote,
)
