"""Checks before a cluster is started that a fault will find suitable nodes among the planned roles. Pure."""

import re
from collections.abc import Mapping, Sequence
from typing import Final, Protocol, runtime_checkable
lazy import random

from nemesis.effects import Effect, Effects
from nemesis.fault import Fault, FaultError
from nemesis.processes.process import Destroy, Kill, Pause, ProcessFault, Terminate
from nemesis.targets import BROKER_ROLES, MOMENT_WORDS, THAT_NODE, in_each_group, resolve
from nemesis.timing.log_pattern import without_pattern
from nemesis.timing.moments import AtMoment
from nemesis.vocabulary import effects_of
from nemesis.world import Role, RoleReport

FOR_FOLLOWERS: Final = (Effect.PROMOTES, Effect.TRANSFERS_LEADERSHIP)
BROKER_ONLY_EFFECTS: Final = (*FOR_FOLLOWERS, Effect.CORRUPTS_STORE, Effect.REMOVES_MEMBER)
"""The effects that need stored messages or a place in a group."""
EFFECTS_WITHOUT_TARGET_NODE: Final = (
    Effect.ADDS_MEMBER,
    Effect.ADDS_GROUP,
    Effect.REMOVES_GROUP,
    Effect.STOPS_LOAD,
    Effect.ALTERS_TOPIC,
    Effect.CHANGES_CONSUMERS,
    Effect.DISCONNECTS_DATABASE,
)
"""The effects of the faults that name no node."""
_VERBS: Final[Mapping[type, str]] = {Terminate: "send SIGTERM to", Destroy: "destroy"}
_UNSUPPORTED_ON_CLIENTS: Final = (
    "the lab cannot {} clients; it can kill them with SIGKILL, pause them, or break their network"
)
_EVENT_CHOSEN_TARGET: Final = re.compile(rf"(?<!when=)(?<!by=)\b({'|'.join((*MOMENT_WORDS, THAT_NODE))})\b")


@runtime_checkable
class ChoosesTargets(Protocol):
    """A fault with its own selection of targets, such as the links of a partition."""

    def check_targets(self, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random) -> None:
        """Choose the targets, and discard them. Raises FaultError if there are none."""


@runtime_checkable
class MayDamage(Protocol):
    """A fault that can be asked to corrupt unsynced writes, as a power cut can."""

    @property
    def damages(self) -> bool:
        """Whether it was asked to."""


def has_moment_target(asked: str) -> bool:
    """Return whether a fault's target is chosen by a later event, as in kill:elected."""
    return _EVENT_CHOSEN_TARGET.search(without_pattern(asked)) is not None


def check_reach(
    fault: Fault, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random, *, all_have_stores: bool
) -> None:
    """Raise FaultError if a fault would find no suitable target among nodes with these `roles`. Nothing is injected.

    `all_have_stores` says that even name servers and proxies have a data directory that a fault could delete.
    """
    target_selector, _, _options = fault.asked.partition(",")  # as in "leader,signal=TERM"
    effects = effects_of(f"{fault.kind}:{fault.asked}")
    unwrapped = fault.inner if isinstance(fault, AtMoment) else fault  # `AtMoment` only adds the wait for a trigger
    if isinstance(unwrapped, ChoosesTargets):
        unwrapped.check_targets(hosts, roles, rng)
    elif not effects.has(*EFFECTS_WITHOUT_TARGET_NODE):  # it acts on nodes, unlike a change of the topic, for example
        targets = [roles[node] for node in resolve(target_selector, roles, rng)]
        _check_targets(unwrapped, effects, target_selector, targets)
        if _needs_stored_data(unwrapped, effects, all_have_stores=all_have_stores):
            _reject_stateless_targets(targets)


def _needs_stored_data(fault: Fault, effects: Effects, *, all_have_stores: bool) -> bool:
    """Return whether a fault needs a target that stores data, and so cannot act on a proxy or a name server.

    Corrupting unsynced writes always needs one. Deleting the data directory (store) does too, unless every node has
    such a directory (`all_have_stores`).
    """
    if isinstance(fault, MayDamage) and fault.damages:  # it corrupts unsynced writes
        return True
    deletes_store = effects.has(Effect.LOSES_STORE)
    return deletes_store and not all_have_stores


def _reject_stateless_targets(targets: Sequence[RoleReport]) -> None:
    """Raise FaultError if a target is a name server or a proxy, which has no data to lose."""
    for target in targets:
        if target.role in (Role.NAME_SERVER, Role.PROXY):
            raise FaultError(f"{target.node} stores nothing that it could lose; ask for kill")


def _check_targets(fault: Fault, effects: Effects, selector: str, targets: Sequence[RoleReport]) -> None:
    """Raise FaultError if the fault cannot act on one of its targets, or not on all of them together."""
    if isinstance(fault, ProcessFault):
        targets = _without_clients_of_zones(selector, targets)  # the fault of a whole zone spares these
        _check_process_fault_on_clients(fault, targets)
    for target in targets:
        _check_role(fault, effects, selector, target)
    _check_target_count(effects, selector, targets)


def _check_target_count(effects: Effects, selector: str, targets: Sequence[RoleReport]) -> None:
    """Raise FaultError if a fault would make two nodes of one group its leader, or remove two members at once."""
    makes_targets_leaders = effects.has(*FOR_FOLLOWERS)
    groups = {target.group for target in targets}
    if makes_targets_leaders and len(groups) < len(targets):
        raise FaultError(f"{selector} means several nodes of one group, and only one can lead")
    if effects.has(Effect.REMOVES_MEMBER) and len(targets) > 1:
        raise FaultError(f"{selector} means {len(targets)} nodes, and members are removed one at a time")


def _without_clients_of_zones(selector: str, targets: Sequence[RoleReport]) -> list[RoleReport]:
    """Leave out the clients in the zones that a selector such as ``site-a+site-b`` names.

    Such a fault hits only the zones' servers. Raises FaultError if there are none.
    """
    zones = selector.split("+")
    spared_clients = [target for target in targets if target.role is Role.CLIENT and target.site in zones]
    remaining = [target for target in targets if target not in spared_clients]
    if not remaining:
        raise FaultError(f"{selector} has only clients, which a fault of a whole zone leaves running; name them")
    return remaining


def _check_process_fault_on_clients(fault: Fault, targets: Sequence[RoleReport]) -> None:
    """Raise FaultError if a client is the target of a process fault other than kill or pause."""
    has_client = any(target.role is Role.CLIENT for target in targets)
    if has_client and type(fault) not in (Kill, Pause):
        verb = _VERBS.get(type(fault), f"apply {fault.kind} to")
        raise FaultError(_UNSUPPORTED_ON_CLIENTS.format(verb))


def _check_role(fault: Fault, effects: Effects, selector: str, target: RoleReport) -> None:
    """Raise FaultError if the fault cannot act on a node with the target's role.

    A rolling restart cannot act on a client. Faults on replicas need a broker. Faults that make their
    target the leader (`FOR_FOLLOWERS`) need one that does not yet lead all its replica groups.
    """
    if effects.has(Effect.RESTARTS_PROCESS) and target.role is Role.CLIENT:
        raise FaultError(_UNSUPPORTED_ON_CLIENTS.format(fault.kind))
    if effects.has(*BROKER_ONLY_EFFECTS) and target.role not in BROKER_ROLES:
        raise FaultError(f"{fault.kind} acts on brokers, and {target.node} is none")
    leads_all_its_groups = all(replica.role is Role.MASTER for replica in in_each_group([target]))
    if effects.has(*FOR_FOLLOWERS) and leads_all_its_groups:  # a promotion or a leadership transfer
        raise FaultError(f"{selector} includes the leader; name the follower that is to lead")
