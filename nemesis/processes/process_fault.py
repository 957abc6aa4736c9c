"""The base class of the faults that act on the process of each chosen node, such as kill, pause and disk."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from nemesis.fault import Done, FaultError, Proof
from nemesis.targets import TargetError, resolve
from nemesis.timing.risk_window import RiskWindow, WindowRequest
from nemesis.waiting import await_election_target, roles_for
from nemesis.world import InjectorError, NodeState, Pair, Role, RoleReport, World


@dataclass(frozen=True, slots=True)
class TargetNode:
    """A target with its process at the time of the injection."""

    node: str
    pid: int | None
    incarnation: int


class ProcessFault(ABC):
    """Base of the faults that act on each target's process: all targets at the same moment, with refused ones
    recorded."""

    kind = "process"
    permanent = False
    hits: tuple[NodeState, ...] = (NodeState.RUNNING, NodeState.PAUSED)  # the states of nodes on which it can be proven
    keeps_window_cut = False  # until the healing; otherwise the kernel delivers what the process had sent

    def __init__(
        self, asked: str, *, word: str = "", after_s: float = 0.0, window: WindowRequest | None = None
    ) -> None:
        """Prepare a fault on the processes of the nodes that `word` selects, such as "leader".

        `asked` is the fault's text for the history, such as "leader,signal=TERM", and the default for `word`.
        `window` asks for a short stop of the targets' replication or fsyncs just before the fault.
        """
        self.asked = asked
        self._target_selector = word or asked
        self._delay_after_election_s = after_s  # for the target "elected", the next election's winner
        self._window_request = window
        self._window: RiskWindow | None = None  # carries out that stop; set by `inject`
        self._fault_id = ""
        self._targets: list[TargetNode] = []
        self._error_by_node: dict[str, str] = {}
        self._held_by_other_faults: dict[str, str] = {}  # node -> a note on which faults will heal it
        self._clients_in_zone: list[str] = []  # clients in a zone that is hit as a whole

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the target nodes by their current roles, and inject the fault on all at once.

        With the option ``window=``, their replication or their fsyncs are stopped briefly first. Raises FaultError if
        no target could be hit.
        """
        self._fault_id = fault_id
        roles = await roles_for(self._target_selector, world)
        nodes, election_evidence = await self._await_targets(world, roles)  # "elected" waits for an election
        # For the history: also record which nodes coordinate consumer groups.
        evidence = election_evidence | _coordinator_evidence(roles)
        if self._window_request is None:
            return await self._inject_on_nodes(world, nodes, evidence)
        self._window = RiskWindow(
            self._window_request, world, fault_id, nodes=_lab_managed_nodes(world, nodes), roles=roles
        )
        return await self._inject_after_window(self._window, world, nodes, evidence)

    async def _await_targets(
        self, world: World, roles: Mapping[str, RoleReport]
    ) -> tuple[tuple[str, ...], dict[str, object]]:
        """Choose the target nodes. Return (nodes, election details).

        The targets "elected" and "voter" first wait for the next election; for all others the details are empty. If the
        test plan allows it, nodes in an unsuitable state, such as dead, are left out.
        """
        # This replaces "elected" or "voter" with a node's name, and returns any other selector at once.
        selector, election_details = await await_election_target(
            self._target_selector, world, self._delay_after_election_s
        )
        nodes = self._select_nodes(world, selector, roles)
        may_skip_down_nodes = world.ledger.skips_missed
        if may_skip_down_nodes:
            nodes = self._hittable_nodes(world, nodes)
        return nodes, election_details

    def _select_nodes(self, world: World, selector: str, roles: Mapping[str, RoleReport]) -> tuple[str, ...]:
        """Return the nodes that a target such as "leader" or the zone "site-b" selects.

        A zone's clients keep running, so they are left out. They are saved in `_clients_in_zone`, since a power cut
        must still disconnect them.
        """
        selected = resolve(selector, roles, world.rng)
        self._clients_in_zone = _clients_in_named_zones(selector, selected, roles)
        return tuple(node for node in selected if node not in self._clients_in_zone)

    async def _inject_after_window(
        self, window: RiskWindow, world: World, nodes: Sequence[str], evidence: Mapping[str, object]
    ) -> Done:
        """Stop the nodes' replication or fsyncs for a short `window`, then inject the fault. Return what was done.

        The links that the window has cut are restored, unless this kind of fault keeps them cut until its healing.
        """
        try:
            await window.run()  # returns with replication or fsyncs still stopped
            done = await self._inject_on_nodes(world, nodes, {**evidence, "window": window.evidence()})
        except Exception, asyncio.CancelledError:
            await window.abandon()  # resumes replication and fsyncs
            raise
        done = replace(done, what=f"{done.what}, {window.text()}")
        if self.keeps_window_cut:
            return replace(done, cut=done.cut | window.pairs)  # record the window's links as cut by this fault
        await window.end_cut()  # restores the links; fsyncs are stopped only before a power cut
        return done

    async def _inject_on_nodes(self, world: World, nodes: Sequence[str], evidence: Mapping[str, object]) -> Done:
        """Inject the fault on all nodes at once. Return what was done, with `evidence` added.

        Nodes that fail, or that the lab does not run, are stored in `_error_by_node`. Raises FaultError if all fail.
        """
        targets = [snapshot_target(world, node) for node in _lab_managed_nodes(world, nodes)]
        unknown_node_errors = _errors_for_unknown_nodes(world, nodes)
        begun_ns = world.now_ns()
        cut_links = await self._reserve_and_prepare(world, targets)  # only a power cut disconnects its targets
        descriptions, errors = await on_all_targets(targets, lambda target: self._inject_one(world, target))
        done_ns = world.now_ns()
        self._error_by_node = unknown_node_errors | errors
        self._keep_hit_targets_or_raise(world, targets)  # sets `_targets` to those without an error
        return Done(
            targets=self._target_names(),
            what=render_outcome(descriptions, self._error_by_node),
            evidence={**self._pid_evidence(), **evidence},
            cut=cut_links,
            t_begun_ns=begun_ns,
            t_done_ns=done_ns,
        )

    async def _reserve_and_prepare(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Register the targets among the active faults (`ledger`), then run the subclass's preparation.

        Registering keeps other faults from restarting them, and is undone on an error. Return the network links that
        the preparation has cut; only a power cut has any.
        """
        world.ledger.add_nodes(self._fault_id, [target.node for target in targets])
        try:
            return await self._apply_to_all(world, targets)  # the preparation hook, which precedes the injection
        except Exception:
            world.ledger.remove_nodes(self._fault_id)
            raise

    def _keep_hit_targets_or_raise(self, world: World, attempted: Sequence[TargetNode]) -> None:
        """Store the nodes on which the injection succeeded, in `_targets` and among the active faults (`ledger`).

        Raises FaultError if it failed on all.
        """
        nodes = [target.node for target in attempted if target.node not in self._error_by_node]
        # The injection may have waited for a restart of the node, so its process id is read again.
        self._targets = [snapshot_target(world, node) for node in nodes]
        if not nodes:
            world.ledger.remove_nodes(self._fault_id)
            raise FaultError("; ".join(self._error_by_node.values()))
        world.ledger.add_nodes(self._fault_id, nodes)  # replaces this fault's earlier list

    async def prove_injected(self, world: World) -> Proof:
        """Return the proof that the fault has taken effect on every target.

        It fails, too, if a packet got through while the option ``window=`` was to stop their replication.
        """
        if self._window is not None and (leaks := await self._window.leaks()):
            source, destination = leaks[0]
            return Proof.of(False, reason=f"packets from {source} reached {destination} during the window")
        return await self._prove(world, self._targets, self._check_injected, self._error_by_node)

    async def heal(self, world: World) -> Done:
        """Heal all targets at once, except those that a later fault affects too: its healing restores them."""
        if self._window is not None:  # the option window= may have cut their replication links before the fault
            await self._window.end_cut()
        # The next line and `prove_healed` leave out these nodes.
        self._held_by_other_faults = self._targets_of_later_faults(world)
        return await self._heal_targets(world, self._targets_free_of_other_faults())

    def _targets_of_later_faults(self, world: World) -> dict[str, str]:
        """Return the targets that a later, still active fault has hit too, each with a note such as "left to f2"."""
        faults_by_node = {node: world.ledger.later_faults(self._fault_id, node) for node in self._target_names()}
        return {node: f"left to {', '.join(faults)}" for node, faults in faults_by_node.items() if faults}

    async def _heal_targets(self, world: World, targets: Sequence[TargetNode]) -> Done:
        """Heal those targets that still need it, mark this fault as over, and return what was done or skipped."""
        skip_reasons = {target.node: self._reason_to_skip(world, target) for target in targets}
        to_heal = [target for target in targets if skip_reasons[target.node] is None]
        healed_texts, self._error_by_node = await on_all_targets(to_heal, lambda target: self._heal_one(world, target))
        done_ns = world.now_ns()
        world.ledger.remove_nodes(self._fault_id)  # from the record of active faults
        skipped_texts = [f"{node} {reason}" for node, reason in skip_reasons.items() if reason is not None]
        description = render_outcome(healed_texts + skipped_texts, self._error_by_node) or "nothing to heal"
        # The evidence lists the nodes that `heal` has left for other faults to heal.
        return Done(tuple(target.node for target in targets), description, done_ns, dict(self._held_by_other_faults))

    async def prove_healed(self, world: World) -> Proof:
        """Verify that the targets have recovered, except those under another fault. Any error in `heal` fails this."""
        return await self._prove(world, self._targets_free_of_other_faults(), self._check_healed, self._error_by_node)

    # --- what the kinds differ in

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Hook that runs once, before any target gets the fault. Return the links that it has cut; by default none."""
        del world, targets
        return frozenset()

    @abstractmethod
    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Inject the fault on one target; return what was done."""

    @abstractmethod
    async def _heal_one(self, world: World, target: TargetNode) -> str:
        """Heal one target; return what was done."""

    @abstractmethod
    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the fault has taken effect on one target, and the observations that show it."""

    @abstractmethod
    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether one target has recovered from the fault, and the observations that show it."""

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
        """Hook for subclasses: return why the target needs no healing any more. By default None, so it is healed."""
        del world, target
        return None

    # --- inside

    def _hittable_nodes(self, world: World, nodes: Sequence[str]) -> tuple[str, ...]:
        """Leave out the nodes in a state that this fault cannot hit, such as dead. Raises TargetError if all are.

        A node that the lab does not run stays, so that the injection reports it as an error.
        """
        allowed_states = self.hits
        states = {node: world.processes.state(node) for node in _lab_managed_nodes(world, nodes)}
        in_wrong_state = {node for node, state in states.items() if state not in allowed_states}
        if nodes and in_wrong_state.issuperset(nodes):
            raise TargetError(", ".join(f"{node} is {state.value}" for node, state in states.items()))
        return tuple(node for node in nodes if node not in in_wrong_state)

    async def _prove(
        self,
        world: World,
        targets: Sequence[TargetNode],
        check: Callable[[World, TargetNode], Awaitable[tuple[bool, dict[str, object]]]],
        refused: dict[str, str],
    ) -> Proof:
        """Run `check` on all targets at once, and return one proof with the observations of each.

        It holds if every check passes and `refused`, the nodes on which the action failed, is empty.
        """
        results = await asyncio.gather(*(check(world, target) for target in targets))
        evidence: dict[str, object] = {
            target.node: observed for target, (_, observed) in zip(targets, results, strict=True)
        }
        if refused:
            evidence["refused"] = dict(refused)
        if reasons := [str(observed["reason"]) for _, observed in results if "reason" in observed]:
            evidence["reason"] = " ".join(reasons)
        return Proof.of(all(holds for holds, _ in results) and not refused, **evidence)

    def _target_names(self) -> tuple[str, ...]:
        return tuple(target.node for target in self._targets)

    def _targets_free_of_other_faults(self) -> list[TargetNode]:
        """Return the targets that this fault must bring back. The others are left to another fault's healing."""
        return [target for target in self._targets if target.node not in self._held_by_other_faults]

    def _pid_evidence(self) -> dict[str, object]:
        return {"pids": {target.node: target.pid for target in self._targets}}


def _lab_managed_nodes(world: World, nodes: Sequence[str]) -> list[str]:
    """Return those of the nodes whose processes the lab controls."""
    return [node for node in nodes if node in world.processes.nodes()]


def _errors_for_unknown_nodes(world: World, nodes: Sequence[str]) -> dict[str, str]:
    """Return an error message for each of the nodes whose process the lab does not control."""
    return {node: f"{node} is not a process of this lab" for node in nodes if node not in world.processes.nodes()}


def _coordinator_evidence(roles: Mapping[str, RoleReport]) -> dict[str, object]:
    """Return for the history which nodes coordinate consumer groups; empty if none does."""
    coordinators = [node for node, report in roles.items() if report.coordinates]
    return {"coordinators": coordinators} if coordinators else {}


def snapshot_target(world: World, node: str) -> TargetNode:
    """Return a node with its current process id and its number of starts (`incarnation`)."""
    return TargetNode(node, world.processes.pid(node), world.processes.incarnation(node))


def _clients_in_named_zones(target: str, nodes: Sequence[str], roles: Mapping[str, RoleReport]) -> list[str]:
    """Return the clients among `nodes` whose whole zone is named by a target such as ``east+west``.

    The fault of a zone leaves their processes running; a power cut only disconnects them.
    """
    zones = target.split("+")
    return [node for node in nodes if roles[node].role is Role.CLIENT and roles[node].site in zones]


async def on_all_targets(
    targets: Sequence[TargetNode], act: Callable[[TargetNode], Awaitable[str]]
) -> tuple[list[str], dict[str, str]]:
    """Run `act` on all targets concurrently. Return (descriptions of the successes, error text by failed node).

    Only InjectorError, an action that could not be carried out, is collected. Any other exception is raised.
    """
    outcomes = await asyncio.gather(*(act(target) for target in targets), return_exceptions=True)
    descriptions = []
    error_by_node = {}
    for target, outcome in zip(targets, outcomes, strict=True):
        if isinstance(outcome, str):
            descriptions.append(outcome)
        elif isinstance(outcome, InjectorError):
            error_by_node[target.node] = str(outcome)
        else:
            raise outcome
    return descriptions, error_by_node


def render_outcome(descriptions: Sequence[str], refused: Mapping[str, str]) -> str:
    """Join the descriptions of successful actions and the error of each failed node (`refused`) into one text."""
    return "; ".join([*descriptions, *(f"refused: {reason}" for reason in refused.values())])
