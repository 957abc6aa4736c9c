"""Changes the membership and the leader of groups that elect their leader. Implements ``nemesis.world.Members``."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple

from lab.plan.topology import Group, majority
from lab.stages.tested_cluster.guarantees import SendGuarantees
from lab.stages.tested_cluster.lost_leaders import lost_leader
from lab.stages.tested_cluster.roles import Roles
from lab.systems.interface.contract import Membership, View
from nemesis.fault import HalfDoneError, noting_steps
from nemesis.world import Configuration, InjectorError, NodeState
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

START_S: Final = 20.0  # time limit until a node that joins answers
LEADER_S: Final = 10.0  # time limit until the group has a leader that accepts the call, elections included
PAUSE_S: Final = 0.1
LINGER_S: Final = 1.0  # between the removal of a node and its end
SHUTDOWN_GRACE_S: Final = 5.0
MAX_ERRORS_SHOWN: Final = 3

Call = Callable[[str, str], Awaitable[str]]
"""An admin call to the leader (first argument) about a node (second argument)."""
IsDone = Callable[[View, str], bool]
"""Returns whether the leader's status shows that the requested change has already been made."""


class _FailedCall(NamedTuple):
    node: str
    error: str


class _Request:
    """An admin call about one node of a group, with the failures of its attempts so far."""

    def __init__(self, group: Group, node: str, verb: str, call: Call, is_done: IsDone) -> None:
        """``verb`` names the ``call`` in messages. ``is_done`` tells from a leader's status whether it took effect."""
        self.group = group
        self._node = node
        self._verb = verb
        self._call = call
        self._is_done = is_done
        self._last_error = InjectorError("")
        self._failed_calls: list[_FailedCall] = []

    async def send_to(self, receiver: str) -> str | None:
        """Make the call once, and return what was done. If it fails, remember the error and return None."""
        try:
            return await self._call(receiver, self._node)
        except InjectorError as error:
            self._last_error = error
            self._failed_calls.append(_FailedCall(receiver, str(error)))
            return None

    async def attempt(self, leader: View | None) -> str | None:
        """Call the leader, unless an earlier call has taken effect. Return what was done; None after a failure."""
        if leader is None:
            self._last_error = InjectorError(f"{self.group.name} has no leader")
            return None
        return self._late_confirmation(leader) or await self.send_to(leader.node)

    def confirm_or_raise(self, leader: View | None) -> str:
        """Decide the outcome of an admin call after all its attempts have failed.

        Return a description if the ``leader``'s status shows the change anyway. Otherwise raise HalfDoneError, since
        the call may have partly taken effect, or a plain InjectorError if no node was ever called.
        """
        confirmation = "" if leader is None else self._late_confirmation(leader)
        if confirmation:
            return confirmation
        if not self._failed_calls:
            raise self._last_error
        steps = _unconfirmed_steps(f"{self._verb} {self._node}", self._failed_calls, leader)
        raise HalfDoneError(str(self._last_error), [self._node], steps) from self._last_error

    def _late_confirmation(self, leader: View) -> str:
        """Return a confirmation text if an attempt has failed, but the leader's status shows the requested change
        anyway. Otherwise return ""."""
        error_text = str(self._last_error)
        if error_text and self._is_done(leader, self._node):
            return f"{leader.node} reports that the change is made, after {error_text}"
        return ""


class Members:
    """The membership operations on the running cluster. Implements ``nemesis.world.Members``."""

    def __init__(self, cluster: RunningCluster, roles: Roles, guarantees: SendGuarantees, calls: Membership) -> None:
        self._cluster = cluster
        self._roles = roles
        self._guarantees = guarantees
        self._admin_api = calls
        self._added: set[str] = set()  # spares that were made voters
        # Nodes whose removal was requested, successfully or not, and that were not added again.
        self._possibly_removed: set[str] = set()

    async def configurations(self, group: str) -> Mapping[str, Configuration]:
        """Return by node the voters and learners that each running node of a replica group reports.

        Removed nodes (`left`) are not asked, because they may never learn of their removal.
        """
        broker_group = self._cluster.topology.group(group)
        nodes = [node for node in self._running_nodes(broker_group) if node not in self._roles.left]
        configurations = {}
        for status in await self._ask_statuses(broker_group, nodes):
            if status.voters is not None:
                voters = frozenset(status.voters)
                learners = frozenset(status.learners)
                configurations[status.node] = Configuration(status.node, voters, learners, self._is_committed(status))
        return configurations

    def _is_committed(self, status: View) -> bool:
        """Return whether the member list in a node's status is committed (`is_settled`).

        Where the lab has only the nodes' own reports, a node may list a new member too early. Its list then counts only
        if it also knows a leader.
        """
        has_only_self_reports = self._cluster.system.declaration.leaders_are_claimed
        if has_only_self_reports and not status.leader:
            return False
        return status.is_settled

    def _running_nodes(self, group: Group) -> list[str]:
        running = self._cluster.supervisor.running_pids()
        return [node for node in (*group.nodes, *group.spares) if node in running]

    async def spare(self, group: str) -> str | None:
        """Reserve and return one of a replica group's spare nodes; None if none is left."""
        return self._roles.take_spare(self._cluster.topology.group(group))

    async def join(self, node: str) -> str:
        """Start a node if necessary, have the leader add it as a voter, and tell the clients.

        Return a description of the steps. Raises InjectorError.
        """
        cluster = self._cluster
        with noting_steps(node) as steps:  # an error then tells which steps were done
            if cluster.supervisor.state(node) is not NodeState.RUNNING:
                cluster.supervisor.declare(cluster.system.prepare(node))  # sets how the node is started
                steps.append(await cluster.supervisor.start(node))
            await self._await_answer(node)
            steps.append(
                await self._send_to_leader(node, verb="add", call=self._admin_api.add_member, is_done=_is_voter)
            )
        self._tell_clients(node, is_member=True)
        self._added.add(node)
        self._possibly_removed.discard(node)
        if node in self._roles.left:  # it had been removed earlier
            self._roles.left.remove(node)
        return "; ".join(steps)

    async def leave(self, node: str, *, stop: bool = True, by: str = "") -> str:
        """Have the leader remove a node from its group, and return what was done. Raises InjectorError.

        From now on, an acknowledgement promises only a majority of the remaining voters. With ``stop``, the node is
        terminated a moment later. ``by`` may name a node to ask before the leader.
        """
        self._group_of_broker(node)  # raises unless the node is a broker
        self._weaken_guarantees_without(node)
        with noting_steps(node) as steps:  # an error then tells which steps were done
            steps.append(await self._request_removal(node, ask_first=by))
            self._note_removal(node)
            if stop and self._cluster.supervisor.state(node) is NodeState.RUNNING:
                await asyncio.sleep(LINGER_S)
                steps.append(await self._cluster.supervisor.terminate(node, SHUTDOWN_GRACE_S))
        return "; ".join(steps)

    async def _request_removal(self, node: str, *, ask_first: str) -> str:
        """Ask the node ``ask_first``, if any, and then the leader to remove a node. Return what was done."""
        # A removal may have several steps with an election between them, so it gets the time of a recovery.
        recover_s = self._cluster.system.declaration.recover_s
        return await self._send_to_leader(
            node,
            verb="remove",
            call=self._admin_api.remove_member,
            is_done=_is_removed,
            ask_first=ask_first,
            timeout_s=recover_s,
        )

    def _note_removal(self, node: str) -> None:
        """Tell the clients that a node is no member any more, and add it to the nodes that have left."""
        self._tell_clients(node, is_member=False)
        if node not in self._roles.left:
            self._roles.left.append(node)

    def _weaken_guarantees_without(self, node: str) -> None:
        """Before a node is removed, lower the number of copies that an acknowledgement promises in its groups.

        The new number is a majority of the remaining voters: from 4 voters to 3, it drops from 3 to 2.
        """
        self._possibly_removed.add(node)
        for group in self._cluster.topology.groups:
            if node in (*group.nodes, *group.spares):
                self._guarantees.weaken(group, majority(self._fewest_voters(group)))

    async def transfer(self, node: str) -> str:
        """Ask the present leader to transfer the leadership to this node. Raises InjectorError."""
        return await self._send_to_leader(node, "hand over to", self._admin_api.hand_over, _is_leader)

    async def replace(self, lost: str, spare: str) -> Sequence[str]:
        """Remove a node whose disk is lost from its group, and add an empty node instead; return a description of each
        step.

        May be called again after a failure. Raises InjectorError.
        """
        return [await self.leave(lost), await self.join(spare)]

    def _tell_clients(self, node: str, *, is_member: bool) -> None:
        """Tell the clients that a node has joined or left, if the system's clients need to know that."""
        if (note_member := self._cluster.system.abilities.note_member) is not None:
            note_member(node, is_member)

    def _fewest_voters(self, group: Group) -> int:
        """Return how many voters a group has if every requested removal took effect; at least 1.

        A node with a lost disk stays a voter until it is removed.
        """
        added_spares = [node for node in group.spares if node in self._added]
        voters = [*self._roles.replicas(group), *added_spares]
        remaining_voters = [node for node in voters if node not in self._possibly_removed]
        return max(1, len(remaining_voters))

    def _group_of_broker(self, node: str) -> Group:
        group = self._cluster.topology.group_of(node)
        if group is None:
            raise InjectorError(f"{node} is not a broker")
        return group

    async def _send_to_leader(
        self, node: str, verb: str, call: Call, is_done: IsDone, *, ask_first: str = "", timeout_s: float = 0.0
    ) -> str:
        """Send the admin ``call`` about ``node`` to its group's leader until it succeeds; return what was done.

        The node ``ask_first``, if any, is tried once before the leader. ``is_done`` recognizes a failed call that took
        effect. Raises InjectorError after ``timeout_s`` or `LEADER_S`, whichever is longer.
        """
        request = _Request(self._group_of_broker(node), node, verb, call, is_done)
        if ask_first:
            description = await request.send_to(ask_first)  # None if the call fails
            if description is not None:
                return description
        return await self._retry_at_leader(request, deadline=self._cluster.clock.monotonic() + max(LEADER_S, timeout_s))

    async def _retry_at_leader(self, request: _Request, deadline: float) -> str:
        """Repeat an admin request at the group's present leader until it succeeds, and return what was done.

        Attempts end at the deadline, or when the group has lost its leader for good. InjectorError is then raised,
        unless the leader's status shows that a failed attempt took effect after all.
        """
        group = request.group
        while True:
            description = await request.attempt(await self._ask_leader_status(group))
            if description is not None:
                return description
            was_last_try = self._cluster.clock.monotonic() >= deadline or lost_leader(self._cluster, self._roles, group)
            await asyncio.sleep(PAUSE_S)  # also after the last attempt, which may still take effect
            if was_last_try:
                return request.confirm_or_raise(await self._ask_leader_status(group))

    async def _ask_leader_status(self, group: Group) -> View | None:
        """Ask the running nodes of a group, and return the answer of the leader with the newest term."""
        views = await self._ask_statuses(group, self._running_nodes(group))
        leaders = [view for view in views if view.leads]
        return max(leaders, key=lambda view: view.term or 0, default=None)

    async def _ask_statuses(self, group: Group, nodes: Sequence[str]) -> list[View]:
        """Ask the nodes at the same time, and return the status in this group of each one that answers."""
        answers = await asyncio.gather(*map(self._roles.ask, nodes))
        return [views[group.name] for views in answers if views is not None]

    async def _await_answer(self, node: str) -> None:
        """Wait until a node that was just started answers. Raises InjectorError if it exits or takes too long."""
        declaration = self._cluster.system.declaration
        deadline = self._cluster.clock.monotonic() + max(START_S, declaration.start_s)
        while await self._roles.ask(node) is None:
            has_ended = self._cluster.supervisor.state(node) is NodeState.DEAD
            if has_ended or self._cluster.clock.monotonic() >= deadline:
                raise InjectorError(f"{node} was started but does not answer")
            await asyncio.sleep(PAUSE_S)


def _unconfirmed_steps(request: str, calls: Sequence[_FailedCall], leader: View | None) -> list[str]:
    """Describe a request that never succeeded: who was asked, the first different errors, and the present members."""
    asked = ", ".join(dict.fromkeys(call.node for call in calls))
    errors = list(dict.fromkeys(call.error for call in calls))[:MAX_ERRORS_SHOWN]
    steps = [f"asked {asked} to {request}, which failed and may have partly taken effect ({'; then '.join(errors)})"]
    if leader is not None and leader.voters:
        steps.append(f"{leader.node} now lists the members {', '.join(sorted(leader.voters))}")
    return steps


def _is_voter(leader: View, node: str) -> bool:
    """Return whether the leader reports a committed membership in which the node votes."""
    return leader.is_settled and node in (leader.voters or ())


def _is_removed(leader: View, node: str) -> bool:
    """Return whether the leader reports a committed membership without the node."""
    return leader.voters is not None and leader.is_settled and node not in (*leader.voters, *leader.learners)


def _is_leader(leader: View, node: str) -> bool:
    return leader.node == node
