"""Faults of groups that elect their leader: leadership handed over, replicas added and removed.

None of these does damage by itself. They test whether a group keeps its data while its members change under load.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, FaultError, Proof, UnsupportedError, Verified, check_removal_allowed
from nemesis.kind import Drawn, Kind, Option
from nemesis.parsing.option_values import CatalogueError, render_nearest
from nemesis.parsing.request import FaultSpec, Request
from nemesis.targets import RESTARTED, TargetError, aimed_at, has_leader, in_each_group, resolve
from nemesis.waiting import RepeatUntilTimeout, election_evidence, moment_of, roles_for
from nemesis.world import Configuration, Members, Moment, Role, RoleReport, World

LEADER = "leader"
"""Changes of a group go through its leader, so they wait for one."""


class Transfer:
    """The leader hands over to a follower, as an operator asks it to. Lasts until the next election."""

    kind = "transfer"
    permanent = True

    def __init__(self, asked: str) -> None:
        """`asked` selects the node that is to become the leader, such as "follower"."""
        self.asked = asked
        self._target_selector = asked
        self._terms_before: dict[str, dict[str, int]] = {}  # target node -> replica group -> term before the transfer
        self._already_leading_node = ""  # the restarted node, if it needed no transfer

    async def inject(self, world: World, fault_id: str) -> Done:
        """Ask the leader of each target's group to hand over to the target.

        Raises FaultError if a target is not a living follower, unless it is a restarted node that already leads again.
        """
        del fault_id
        members = _membership_api(world)
        roles = await roles_for(LEADER, world)  # waits until a leader is elected
        nodes = resolve(self._target_selector, roles, world.rng)
        _group, _, selector = self._target_selector.rpartition("/")  # as in broker-a/restarted
        if selector == RESTARTED:
            return await self._transfer_to_restarted(nodes, members, world)
        return await self._transfer_to(nodes, roles, members, world)

    async def _transfer_to_restarted(self, nodes: tuple[str, ...], members: Members, world: World) -> Done:
        """Wait until the restarted node, the first of `nodes`, answers. Make it the leader unless it is already."""
        node = nodes[0]
        roles = await _await_answer_and_leaders(node, world)
        if _leads_newest_terms(roles[node], roles):
            self._already_leading_node = node  # the proof then expects no new term
            return Done(nodes, f"{node} leads already", world.now_ns())
        return await self._transfer_to(nodes, roles, members, world)

    async def _transfer_to(
        self, nodes: tuple[str, ...], roles: Mapping[str, RoleReport], members: Members, world: World
    ) -> Done:
        """Request a leadership transfer to each of these followers, and keep their current terms for the proof."""
        for node in nodes:
            _check_is_follower(node, roles[node])
        self._terms_before = {node: _followed_terms(roles[node], roles) for node in nodes}
        begun_ns = world.now_ns()
        descriptions = [await members.transfer(node) for node in nodes]
        newest_terms = {node: max(terms.values()) for node, terms in self._terms_before.items()}
        return Done(nodes, "; ".join(descriptions), world.now_ns(), {"terms_before": newest_terms}, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Wait until every target of the leadership transfer has been seen as the leader of a newer term."""
        if self._already_leading_node:  # no transfer was needed
            return Proof.of(True, leads_already=self._already_leading_node)
        targets = set(self._terms_before)
        evidence_by_leader: dict[str, object] = {}
        async for _ in RepeatUntilTimeout(world, world.patience.promote_s):
            evidence_by_leader |= self._targets_that_lead(await world.roles.roles())
            if targets.issubset(evidence_by_leader):
                return Proof.of(bool(targets), **evidence_by_leader)  # without a target, nothing is proven
        return Proof.of(False, **evidence_by_leader)

    def _targets_that_lead(self, roles: Mapping[str, RoleReport]) -> dict[str, object]:
        """Return the nodes whose leadership transfer is complete, as ``{node: {"leads_term": newest term}}``.

        A transfer is complete when the node leads every replica group in which it was a follower before.
        """
        leaders: dict[str, object] = {}
        for node, old_term_by_group in self._terms_before.items():
            new_term_by_group = _newly_led_terms(roles.get(node), old_term_by_group)
            if all(group in new_term_by_group for group in old_term_by_group):
                leaders[node] = {"leads_term": max(new_term_by_group.values())}
        return leaders

    async def heal(self, world: World) -> Done:
        """Nothing to heal: the new leader keeps its lead."""
        return Done((), "nothing to heal: it is meant to last", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since a leadership transfer is not undone and leaves no healing to verify."""
        del world
        return Proof.of(True)


class Add:
    """A spare node with an empty disk becomes a voter of its group. Lasts, unless asked to go back."""

    kind = "add"

    def __init__(self, asked: str, *, back: bool = False) -> None:
        """`asked` is the group that gets a node; empty for a random one. With `back`, the healing removes the node."""
        self.asked = asked
        self.permanent = not back
        self._groups: Sequence[str] = ()
        self._node = ""

    async def inject(self, world: World, fault_id: str) -> Done:
        """Start a spare node, and add it to the replica group named by `asked`, or to a random one if that is empty.

        Raises FaultError if no spare node is left.
        """
        del fault_id
        membership_api = _membership_api(world)
        roles = await world.roles.roles()
        groups = list(dict.fromkeys(report.group for report in aimed_at([*roles.values()]) if report.group))
        # Groups on the same nodes, such as Kafka's partitions, all get the new node.
        self._groups = _groups_sharing_nodes(roles, self.asked or world.rng.choice(groups))
        node = await membership_api.spare(self._groups[0])  # they share their spare nodes, too
        if node is None:
            raise FaultError(f"{self._groups[0]} has no spare node left to add")
        self._node = node
        begun_ns = world.now_ns()
        description = await membership_api.join(node)
        return Done((node,), description, world.now_ns(), t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Verify that the added node and the other members report a committed configuration in which it is a voter."""
        return await _prove_membership_in_all(world, self._groups, self._node, votes=True)

    async def heal(self, world: World) -> Done:
        """Remove the added node from its replica group again, unless the addition is permanent or never happened."""
        if self.permanent:
            return Done((), "nothing to heal: it is meant to last", world.now_ns())
        if not self._node:
            return Done((), "nothing to heal: no node was added", world.now_ns())
        check_removal_allowed(world, self._node)
        what = await _membership_api(world).leave(self._node)
        return Done((self._node,), what, world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Wait until the members agree that the node no longer votes, or, after a permanent addition, that it does."""
        return await _prove_membership_in_all(world, self._groups, self._node, votes=self.permanent)


class Remove:
    """Removes a replica from its group. With ``back``, the healing adds it again.

    With ``stop``, its process is ended a moment later, as an operator would do. With ``by_elected``, the request goes
    to the next leader right after its election, when it may have committed nothing yet.
    """

    kind = "remove"

    def __init__(
        self, asked: str, *, word: str = "", back: bool = False, stop: bool = True, by_elected: bool = False
    ) -> None:
        """`asked` is the step's text for the history, and `word` the node to remove, such as "follower".

        `back`: the healing adds the node again.
        `stop`: its process is ended after the removal.
        `by_elected`: the request goes to the winner of the next election.
        """
        self.asked = asked
        self._target_selector = word or asked
        self.permanent = not back
        self._stops_process = stop
        self._asks_election_winner = by_elected
        self._was_requested = False
        self._groups: Sequence[str] = ()
        self._node = ""

    async def inject(self, world: World, fault_id: str) -> Done:
        """Remove one node from its replication groups. With ``by=elected``, wait for a new leader and ask that one.

        Raises FaultError unless the target is a single voter, and if an earlier change of members is half done.
        """
        del fault_id
        membership_api = _membership_api(world)
        await self._choose_node_and_groups(world, membership_api)
        new_leader = ""  # the node to ask first; empty for no preference
        evidence: dict[str, object] = {}
        if self._asks_election_winner:
            # Waits for the next election in the first group.
            election = await moment_of(world, Moment.ELECTED, self._groups[0])
            new_leader = election.node
            evidence = election_evidence(election)
        check_removal_allowed(world, self._node)
        begun_ns = world.now_ns()
        self._was_requested = True  # from now on, the healing may have to add the node again
        description = await membership_api.leave(self._node, stop=self._stops_process, by=new_leader)
        return Done((self._node,), description, world.now_ns(), evidence, t_begun_ns=begun_ns)

    async def _choose_node_and_groups(self, world: World, members: Members) -> None:
        """Store the node to remove in `_node`, and the replica groups (or partitions) that it must leave in `_groups`.

        Raises FaultError unless the target is exactly one node, and a voter.
        """
        roles = await roles_for(LEADER, world)  # waits for a leader, which every membership change needs
        nodes = resolve(self._target_selector, roles, world.rng)
        if len(nodes) != 1:
            raise FaultError(f"{self._target_selector} means {len(nodes)} nodes, and members are removed one at a time")
        self._node = nodes[0]
        group = roles[self._node].group
        self._groups = _groups_sharing_nodes(roles, group)
        if not await _is_voter(members, self._groups, self._node):
            raise FaultError(f"{self._node} is not a voter of {group}")

    async def prove_injected(self, world: World) -> Proof:
        """Verify that the remaining members report a committed configuration in which the node is no voter."""
        return await _prove_membership_in_all(world, self._groups, self._node, votes=False)

    async def heal(self, world: World) -> Done:
        """Add the removed node back to its replica group, unless the removal is permanent or never happened."""
        if self.permanent:
            return Done((), "nothing to heal: it is meant to last", world.now_ns())
        if not self._was_requested:
            return Done((), "nothing to heal: no node was removed", world.now_ns())
        what = await _membership_api(world).join(self._node)
        return Done((self._node,), what, world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Wait until the members agree that the node votes again, or, after a permanent removal, that it does not."""
        return await _prove_membership_in_all(world, self._groups, self._node, votes=not self.permanent)


async def _is_voter(members: Members, groups: Sequence[str], node: str) -> bool:
    """Return whether any member of these groups reports a configuration in which the node votes."""
    configurations: list[Configuration] = []
    for group in groups:
        configuration_by_member = await members.configurations(group)
        configurations.extend(configuration_by_member.values())
    return any(node in configuration.voters for configuration in configurations)


async def _await_answer_and_leaders(node: str, world: World) -> Mapping[str, RoleReport]:
    """Wait, up to a timeout, until `node` answers and every replica group has a leader. Return each node's role."""
    async for _ in RepeatUntilTimeout(world, world.patience.start_s):
        roles = await world.roles.roles()
        if roles[node].alive and has_leader(LEADER, roles):
            break
    return roles


def _leads_newest_terms(report: RoleReport, roles: Mapping[str, RoleReport]) -> bool:
    """Return whether the node of `report` is alive and leads all its replica groups, in their newest terms (epochs)."""
    for replica in in_each_group([report]):
        term = replica.epoch or 0
        if replica.role is not Role.MASTER or term < _newest_term(roles, replica.group):
            return False
    return report.alive


def _newly_led_terms(report: RoleReport | None, terms_before: Mapping[str, int]) -> dict[str, int]:
    """Return {replica group: current term} for the groups in which the node has become leader since `terms_before`."""
    if report is None or not report.alive:
        return {}
    terms = {}
    for replica in in_each_group([report]):  # the node's role and term (`epoch`) in each of its groups
        if replica.group in terms_before and _leads_in_newer_term(replica, terms_before[replica.group]):
            terms[replica.group] = replica.epoch or 0
    return terms


def _check_is_follower(node: str, report: RoleReport) -> None:
    """Raise TargetError unless the node answers and follows in at least one group."""
    if not report.alive:
        raise TargetError(f"{node} is a dead {report.role.value}, no follower")
    if not _followed_groups(report):
        raise TargetError(f"{node} is a {report.role.value}, no follower")


def _followed_terms(report: RoleReport, roles: Mapping[str, RoleReport]) -> dict[str, int]:
    """Return {replica group: its newest election term} for the groups in which the node of `report` is a follower."""
    return {group: _newest_term(roles, group) for group in _followed_groups(report)}


def _followed_groups(report: RoleReport) -> list[str]:
    """Return the replica groups (or partitions) in which the node is a follower."""
    return [replica.group for replica in in_each_group([report]) if replica.role is Role.SLAVE]


def _groups_sharing_nodes(roles: Mapping[str, RoleReport], group_name: str) -> list[str]:
    """Return the replica groups that run on the same nodes as `group_name`, and so change members together.

    Kafka's partitions share the brokers, so all are returned. A RocketMQ group has its own nodes, so only it is.
    """
    replicas = in_each_group(_nodes_hosting(roles, group_name))  # one report for each node and each group that it is in
    groups = {replica.group for replica in replicas if replica.role is not Role.UNKNOWN}  # leaders and followers
    return sorted(groups) or [group_name]  # `group_name` alone if no replica is known


def _nodes_hosting(report_by_node: Mapping[str, RoleReport], partition_or_group: str) -> list[RoleReport]:
    """Return the reports of all nodes in the node groups that host a partition, or in the node group of that name.

    `node.group` is a node group, such as "broker-a". `partition.group` is the name of a partition.
    """
    node_groups = {
        node.group
        for node in report_by_node.values()
        for partition in node.parts
        if partition.group == partition_or_group
    }
    if not node_groups:  # no partition has that name
        node_groups = {partition_or_group}
    return [node for node in report_by_node.values() if node.group in node_groups]


async def _prove_membership_in_all(world: World, groups: Sequence[str], node: str, *, votes: bool) -> Proof:
    """Prove that `node` is a voter in each group, or with ``votes=False`` in none.

    Return the first proof that fails, or else that of the last group.
    """
    proof = Proof.of(False)  # the result if there are no groups
    for group in groups:
        proof = await _prove_membership(world, group, node, votes=votes)
        if proof.verified is not Verified.TRUE:
            break
    return proof


async def _prove_membership(world: World, group: str, node: str, *, votes: bool) -> Proof:
    """Wait until the members of a group agree that `node` is a voter, or with ``votes=False`` that it is none."""
    members = _membership_api(world)
    if not node:  # the injection failed before it had chosen one
        return Proof.of(False, configurations={})
    async for _ in RepeatUntilTimeout(world, world.patience.member_s):
        last_answers = await members.configurations(group)
        have_agreed = _voters_agree(last_answers, node, votes=votes)
        if have_agreed:
            break
    evidence = {
        name: {"voters": sorted(answer.voters), "learners": sorted(answer.learners), "committed": answer.committed}
        for name, answer in last_answers.items()
    }
    return Proof.of(have_agreed, configurations=evidence)


def _voters_agree(reported: Mapping[str, Configuration], node: str, *, votes: bool) -> bool:
    """Return whether a replica group confirms that `node` was added as a voter (`votes`) or removed (not `votes`).

    `reported` has the membership configuration of each node that answered.
    """
    answers = dict(reported)
    if not votes:
        answers.pop(node, None)  # a removed node may never learn of its removal
    voters = _agreed_voters(answers)  # None unless a majority reports the same committed voters
    if voters is None:
        return False
    if votes:
        return node in voters and node in answers  # the added node must confirm it, too
    return node not in voters


def _agreed_voters(answers: Mapping[str, Configuration]) -> frozenset[str] | None:
    """Return the voter set on which a replica group agrees, given each node's reported configuration; else None.

    The nodes that list themselves as voters must all report the same committed set, and be a majority of it.
    """
    self_declared_voters = {node for node, answer in answers.items() if node in answer.voters}
    voters = _common_committed_voters([answers[node] for node in self_declared_voters])
    if voters is None:
        return None
    answering_voters = voters.intersection(answers)
    has_majority = len(answering_voters) > len(voters) // 2
    # The two sets differ if a node of `voters` has answered that it is no voter, which is a disagreement.
    return voters if has_majority and answering_voters == self_declared_voters else None


def _common_committed_voters(configurations: Sequence[Configuration]) -> frozenset[str] | None:
    """Return the voters of these configurations if all are committed and have the same ones; otherwise None."""
    voter_sets = {configuration.voters for configuration in configurations}
    all_committed = all(configuration.committed for configuration in configurations)
    return voter_sets.pop() if len(voter_sets) == 1 and all_committed else None


def _membership_api(world: World) -> Members:
    """Return the interface that changes a group's members and leader. Raises UnsupportedError without elections."""
    if world.members is None:
        raise UnsupportedError("the groups of this cluster do not elect their leader")
    return world.members


def _leads_in_newer_term(report: RoleReport, before: int) -> bool:
    """Return whether a node leads in a newer term (`epoch`) than `before`. Without terms, it only has to lead."""
    if report.role is not Role.MASTER:
        return False
    has_no_terms = report.epoch == before == 0
    return has_no_terms or (report.epoch or 0) > before


def _newest_term(roles: Mapping[str, RoleReport], group: str) -> int:
    """Return the newest term that a member of the group reports, or 0."""
    members = [report for report in in_each_group(roles.values()) if report.group == group]
    return max((member.epoch or 0 for member in members), default=0)


def _parse_transfer(request: Request) -> FaultSpec:
    """Parse a step such as ``transfer:follower``, which asks the leader to hand its leadership to the target."""
    return request.spec(Transfer)


TRANSFER: Final = Kind(
    word=Transfer.kind,
    phrase="handover to {}",
    says="the leader is asked to hand over to the target, in every partition that the target replicates. On Kafka the "
    "target becomes the preferred replica, and a preferred election follows",
    healing="",
    proven="the target leads a newer term",
    example="transfer:follower",
    target="follower",
    elected=True,
    effects=Effects.of(Effect.TRANSFERS_LEADERSHIP, Need.HAND_OVER, Need.RUNNING_TARGET, permanent=True),
    drawn=Drawn(9, "transfers of the leadership", with_restarts=True),
    parse=_parse_transfer,
)


def _parse_add(request: Request) -> FaultSpec:
    """Parse a step such as ``add:broker-a,back=yes``, which adds a spare node to a replica group."""
    group = request.stated_target  # empty for a random group
    build_step = partial(Add, group, back=request.switch("back"))  # back=yes: the healing removes the node again
    required_groups = (group,) if group else ()
    # `Add` takes the group in place of a description. ``shown={}`` keeps the options out of the history.
    return request.spec(make=lambda _description: build_step(), shown={}, names=required_groups)


_ADDITION: Final = (Effect.ADDS_MEMBER, Need.MEMBERSHIP, Need.SPARE_NODE, Need.RUNNING_TARGET)
ADD: Final = Kind(
    word=Add.kind,
    phrase="addition of a member",
    says="an empty spare node becomes a learner, then a voter, of the group that is named. On NATS, RabbitMQ and Kafka "
    "it joins the cluster and gets a further replica of the stream, the queue or every partition",
    healing="",
    proven="a majority reports it as committed, and no member that answers reports otherwise",
    example="add:broker-a",
    options=(Option("back", "yes: the healing removes it again", "add:broker-a,back=yes"),),
    elected=True,
    effects=Effects.of(*_ADDITION, permanent=True),
    effects_with={"back=yes": Effects.of(*_ADDITION)},
    parse=_parse_add,
)


def _parse_remove(request: Request) -> FaultSpec:
    """Parse a step such as ``remove:follower,back=yes``, which removes a node from its replica group."""
    build_step = partial(
        Remove,
        word=request.target_selector,  # the node to remove
        back=request.switch("back"),  # yes or no: the healing adds it again
        stop=request.switch("stop", default="yes"),  # yes or no: its process is ended, too
        by_elected=_asks_next_leader(request),  # send the request to the winner of the next election
    )
    return request.spec(build_step)


def _asks_next_leader(request: Request) -> bool:
    """Return whether the step has the option ``by=elected``. Raises CatalogueError for any other value."""
    value = request.options.get("by", "")
    if value and value != Moment.ELECTED:
        raise CatalogueError(f"{request.text}: by={value}{render_nearest(value, [Moment.ELECTED.value])}")
    return bool(value)


_REMOVAL: Final = (Effect.REMOVES_MEMBER, Need.MEMBERSHIP, Need.RUNNING_TARGET)
REMOVE: Final = Kind(
    word=Remove.kind,
    phrase="removal of {}",
    says="a voter leaves its group and is stopped a moment later. No other node gets its replicas, so add one first",
    healing="",
    proven="a majority reports it as committed, and no member that answers reports otherwise",
    example="remove:follower",
    target="follower",
    options=(
        Option("back", "yes: the healing adds it again, with its disk", "remove:follower,back=yes"),
        Option("stop", "no: its process runs on and must not disturb the group", "remove:follower,stop=no"),
        Option(
            "by",
            "elected: asks the next leader as soon as it has won, before it can have committed anything; if it "
            "refuses, whoever leads later",
            "remove:follower,by=elected",
        ),
    ),
    elected=True,
    grave=True,
    effects=Effects.of(*_REMOVAL, permanent=True),
    effects_with={"back=yes": Effects.of(*_REMOVAL)},
    parse=_parse_remove,
)
