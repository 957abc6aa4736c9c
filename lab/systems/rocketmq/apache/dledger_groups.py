"""A RocketMQ release in DLedger mode: groups that elect their leader with DLedger 0.3.1.2, as RocketMQ 4.9 and 5.x do.

Role and term come from the Raft port, the commit position from the broker's runtime information, and log ends and votes
from the store's files. A member serves once the broker has taken over the role to which it was elected.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from lab.infrastructure import Hosts
from lab.plan.plan import Plan
from lab.plan.topology import MEMBER_PORT, Group, Topology
from lab.recording.rundir import RunDir
from lab.systems.rocketmq.apache import raft_port
from lab.systems.rocketmq.apache.dledger_files import LedgerFiles, LedgerSnapshot, ledger_entries
from lab.systems.rocketmq.apache.property_keys import APPOINTED
from lab.systems.rocketmq.apache.system import RocketMQSystem, delayed_of, ends_of
from lab.systems.rocketmq.calls import LogPiece, NodeStatus, RaftView
from lab.systems.rocketmq.dledger import LEADER, member_id, member_settings, node_of
from lab.systems.rocketmq.log_entries import LogEntry
from nemesis.world import InjectorError
from nodes.remoting.command import Command

TRIES: Final = 3  # attempts for a status, if the term changes meanwhile
TRANSFER_TIMEOUT_S: Final = 10.0
FIXED: Final = "the members of Apache's DLedger group are those of its configuration"
STARTS_AS_SLAVE: Final = {"brokerRole": "SLAVE", "brokerId": "1"}  # a slave with the default id does not start
LOG_FILES: Final = ("broker-release.log", "home/logs/rocketmqlogs/broker_default.log")
"""Where 4.x writes with the lab's logging configuration, and where 5.x writes with its own."""
_CHANGES: Final = {"Leader": "elected", "Candidate": "candidate", "Follower": "follows"}
_CHANGE: Final = re.compile(
    r"\[(?P<member>\w+)\] ?\[ChangeRoleTo(?P<role>Leader|Candidate|Follower)\] from term: -?\d+"
    r"(?: leaderId: (?P<leader>\w+))? and currTerm: (?P<term>-?\d+)"
)


class RocketMQWithDLedger(RocketMQSystem):
    """A release of Apache RocketMQ whose brokers form DLedger groups."""

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        super().__init__(plan, topology, folder, hosts)
        self._log_files: dict[str, LedgerFiles] = {}
        self._log_sizes: dict[str, list[dict[str, int]]] = {}  # of each node's logs, whenever it got another plan

    # --- configuration

    def use(self, node: str, plan: Plan) -> None:
        """Also note where the node's logs end, since its next release may write to another file."""
        paths = {name: self._folder.node(node) / name for name in LOG_FILES}
        sizes = {name: path.stat().st_size for name, path in paths.items() if path.is_file()}
        self._log_sizes.setdefault(node, []).append(sizes)
        super().use(node, plan)

    def _settings(self, node: str) -> dict[str, str]:
        settings = super()._settings(node)
        group = self._topology.group_of(node)
        if group is None:
            return settings
        kept = {key: value for key, value in settings.items() if key not in APPOINTED}
        if self.plan_of(node).broker.get("brokerRole") == "SLAVE":  # it holds until the member's first election
            kept |= STARTS_AS_SLAVE
        return kept | member_settings(group, node, self._hosts.address)

    def _compared_keys(self, node: str) -> set[str]:
        return super()._compared_keys(node) - set(APPOINTED)

    # --- requests

    async def unlike(self, node: str) -> list[str]:
        """Compare the effective settings, and the peers that the Raft port reports, which show the mode that really
        runs."""
        differences = await super().unlike(node)
        if self._kind(node) == "namesrv":
            return differences
        group = self._group(node)
        peers = raft_port.read_peers(await self._raft(node, raft_port.ask_peers(group.name, member_id(node))))
        expected = {member_id(peer): f"{self._hosts.address(peer)}:{MEMBER_PORT}" for peer in group.nodes}
        if peers is None:
            differences.append(f"{node}: its Raft port does not answer, so it is not in mode dledger")
        elif dict(peers.addresses) != expected:
            differences.append(
                f"{node}: its Raft port knows the peers {dict(peers.addresses)}, its file says {expected}"
            )
        return differences

    async def _status(self, node: str) -> NodeStatus | None:
        """Return a status whose parts all belong to one term: the term is read before and after all other parts.

        Positions are read after the role. Otherwise the status of a serving leader could have the commit position from
        before it served, without messages that had already been acknowledged.
        """
        for _ in range(TRIES):
            term = await self._term(node)
            if term is None:
                return None
            peers = await self._peers(node)
            is_leader = peers is not None and peers.leader == member_id(node)
            effective = (
                await self._effective(node) if is_leader else {}
            )  # a long answer, which only the role of a leader needs
            runtime = await self._runtime(node)
            if peers is None or effective is None or runtime is None:
                return None
            files = await self._read(self._files(node).look, ends_of(runtime)[1])
            if await self._term(node) == term:
                return self._build_status(node, term, peers, effective, runtime, files)
        return None

    def _build_status(
        self,
        node: str,
        term: int,
        peers: raft_port.Peers,
        effective: Mapping[str, str],
        runtime: Mapping[str, str],
        files: LedgerSnapshot,
    ) -> NodeStatus:
        group = self._group(node)
        leader = self._name(group, peers.leader)
        role = "candidate" if leader is None else LEADER if leader == node else "follower"
        serving = role == LEADER and effective.get("brokerRole") == "SYNC_MASTER"
        begin, commit = ends_of(runtime)
        vote = files.vote
        view = RaftView(
            role=role,
            term=term,
            vote=self._name(group, vote.to) if vote is not None and vote.term == term else None,
            tells_vote=vote is not None
            and vote.term <= term,  # a vote of a later term was given after the term was read
            leader=leader,
            accepts=serving,
            commit=commit,
            durable=None,
            applied=None,
            terms=(),
            voters=tuple(self._name(group, member) or member for member in peers.addresses),
        )
        return NodeStatus(
            node=node,
            master=role == LEADER,
            broker_id=0 if serving else -1,
            epoch=(term, leader or ""),
            epochs=(),
            begin=begin,
            end=max(begin, files.end),
            slave_ack=None,
            slaves=(),
            serving=serving,
            queues=files.queues,
            raw={"role": role},
            delayed=delayed_of(runtime, files.queues),
            raft=view,
        )

    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Read the elections that DLedger wrote to the broker's logs, which do not use the run's clock."""
        del start_ns, starts
        return elections_in(self._folder.node(node), node, self._group(node), self._log_sizes.get(node, ()))

    async def hand_over(self, leader: str, node: str) -> str:
        """Send LEADERSHIP_TRANSFER with the present term."""
        group = self._group(leader)
        term = await self._term(leader)
        if term is None:
            raise InjectorError(f"{leader} does not answer on its Raft port")
        transfer = raft_port.ask_transfer(group.name, member_id(leader), member_id(node), term)
        answer = await self._raft(leader, transfer, TRANSFER_TIMEOUT_S)
        if reason := raft_port.refusal(answer):
            raise InjectorError(f"{leader} did not hand over to {node}: {reason}")
        return f"{leader} was asked to hand over to {node}"

    async def add_member(self, leader: str, node: str) -> str:
        """Raise InjectorError: the members of a DLedger group are fixed by its configuration."""
        raise InjectorError(f"{leader} cannot add {node}: {FIXED}")

    async def remove_member(self, leader: str, node: str) -> str:
        """Raise InjectorError: the members of a DLedger group are fixed by its configuration."""
        raise InjectorError(f"{leader} cannot remove {node}: {FIXED}")

    async def read_log(self, node: str, offset: int) -> LogPiece | None:
        """Read the log from the member's files, up to its present end."""
        ends = await self._ends(node)
        if ends is None:
            return None
        files = self._files(node)
        committed = ends[1]
        return await self._unless_gone(lambda: files.read_log(offset, files.end(committed)))

    def entries(self, data: bytes, offset: int) -> Iterator[LogEntry]:
        """Return the entries of a DLedger log, each with its term."""
        return ledger_entries(data, offset)

    # --- inside

    def _indexed_goal(self, status: NodeStatus) -> int:
        """Return 0: the dispatcher itself reports how far it is behind the commit position."""
        del status
        return 0

    def _group(self, node: str) -> Group:
        group = self._topology.group_of(node)
        if group is None:
            raise KeyError(node)
        return group

    def _name(self, group: Group, member: str | None) -> str | None:
        return node_of(group, member) or member if member else None

    def _files(self, node: str) -> LedgerFiles:
        if node not in self._log_files:
            self._log_files[node] = LedgerFiles(self.store_of(node), member_id(node))
        return self._log_files[node]

    async def _peers(self, node: str) -> raft_port.Peers | None:
        peers_request = raft_port.ask_peers(self._group(node).name, member_id(node))
        return raft_port.read_peers(await self._raft(node, peers_request))

    async def _term(self, node: str) -> int | None:
        group = self._group(node)
        other_member = next((member for member in group.nodes if member != node), node)
        term_request = raft_port.ask_term(group.name, member_id(node), member_id(other_member))
        return raft_port.read_term(await self._raft(node, term_request))

    async def _raft(self, node: str, question: Command, timeout_s: float | None = None) -> Command | None:
        return await self._call(node, question, timeout_s, port=MEMBER_PORT)


def elections_in(
    folder: Path, node: str, group: Group, sizes: Sequence[Mapping[str, int]] = ()
) -> Iterator[dict[str, Any]]:
    """Yield the election events in one node's logs in ``folder``, in their order: which node led which term.

    The logs have only wall-clock times, so the events have none. Votes are not in the voter's log, but in the member's
    status. Source: DLedger 0.3.1.2, class DLedgerLeaderElector. ``sizes`` has those of the files at each change of the
    node's release, by which the parts of several files are put in order.
    """
    logs = {name: (folder / name).read_bytes() for name in LOG_FILES if (folder / name).is_file()}
    for begins, ends in pairwise([{}, *sizes, {name: len(log) for name, log in logs.items()}]):
        for name, log in logs.items():
            for match in _CHANGE.finditer(log[begins.get(name, 0) : ends.get(name, 0)].decode(errors="replace")):
                if match["member"] == member_id(node) and int(match["term"]) >= 0:
                    yield _event(match, node, group)


def _event(match: re.Match[str], node: str, group: Group) -> dict[str, Any]:
    value = {"node": node, "group": group.name, "event": _CHANGES[match["role"]], "term": int(match["term"])}
    leader = match["leader"]
    return value if leader in (None, "null") else {**value, "leader": node_of(group, leader) or leader}
