"""Checks Raft's rules for one simulated member: what it sends and reports must agree with its disk and its group."""

from typing import Any

from lab.simulation.disk import Volume
from lab.simulation.invariants.disk_log import DiskLog, Record, json_in
from lab.simulation.invariants.findings import Findings
from lab.simulation.invariants.raft_group import Entry, RaftGroup
from nodes.config import BrokerConfig, FlushDiskType
from nodes.replication.raft import messages
from nodes.replication.raft.core import Raft
from nodes.replication.raft.ready import Role


class RaftMember:
    """Follows one member through all its processes, for as long as it keeps its disk."""

    def __init__(
        self, node: str, config: BrokerConfig, volume: Volume, log: DiskLog, group: RaftGroup, findings: Findings
    ) -> None:
        self.name = config.dledger_self_id
        self.promised = (0, "")
        """The newest term that it has told others, and its vote in that term if it has told that."""
        self._node = node
        self._volume = volume
        self._log = log
        self._group = group
        self._findings = findings
        self._state_path = f"{config.store_path_root_dir}/dledger/state.json"
        self._syncs = config.flush_disk_type is FlushDiskType.SYNC_FLUSH
        self._votes: dict[int, str] = {}
        self._owed: Entry | None = group.committed  # what an empty disk must hold before it says that it has joined
        self._committed: int | None = None  # as the running process last claimed
        self._voters = group.empty.voters
        self._raft: Raft | None = None
        group.last_entries[self.name] = group.empty

    def saved_state(self, *, is_synced: bool = True) -> dict[str, Any]:
        """Return the hard state that a power cut would leave, or else the one that programs read."""
        find = self._volume.find_stable if is_synced else self._volume.find
        state: dict[str, Any] = json_in(find(self._state_path), is_synced=is_synced).get("hard", {})
        return state

    def started(self, raft: Raft, config: BrokerConfig) -> None:
        """Check the state with which a new process begins. A roll may have changed its configuration."""
        self._syncs = config.flush_disk_type is FlushDiskType.SYNC_FLUSH
        self._raft = raft
        self._committed = None
        status = raft.status()
        if forgotten := forgotten_promise(self.promised, status.term, status.vote):
            self._broken("vote-forgotten", f"has started with {forgotten}")

    def log_changed(self, dropped: list[Record], added: list[Record], *, is_deliberate: bool) -> None:
        """Check a change of the log. `is_deliberate` is false if a crash or a failed disk may have dropped records."""
        group = self._group
        log = self._log
        for record in added:
            group.written(self._node, log, record)
        group.last_entries[self.name] = group.entry_before(log, log.end)
        if dropped and is_deliberate and self._raft is not None:
            self._findings.checked["truncations"] += 1
            term = self._raft.term
            needed = next((record for record in dropped if record.end > self._raft.begin), None)
            if needed is not None and group.is_in_log_of_leader(group.entry_of(needed), term):
                text = f"has cut its log at byte {needed.offset}, although the leader of term {term} has that record"
                self._broken("needless-truncation", text)

    # --- claims

    def check_claims(self) -> None:
        """Check what the Raft core holds as true; all its orders to the store must have been carried out."""
        raft = self._raft
        group = self._group
        last = self._group.last_entries[self.name]
        assert raft is not None
        durable_end = self._durable_end()
        if raft.durable > durable_end:
            text = f"counts its log as durable up to byte {raft.durable}, but its disk holds it up to {durable_end}"
            self._broken("false-sync", text)
        leads = raft.role is Role.LEADER
        if leads:
            self._elected(raft.term)
        if raft.committed != self._committed:
            self._check_commit(raft, durable_end, leads=leads)
        group.check_membership_changes()
        if last is not None:
            self._voters = last.voters
            if last.membership_end and last.voters != set(raft.membership.voter_names):
                counted, logged = (", ".join(sorted(names)) for names in (raft.membership.voter_names, last.voters))
                self._broken("wrong-membership", f"counts {counted} as voters, but its log says {logged}")
        if self._owed is not None and self.saved_state().get("joined"):
            owed = self._owed
            self._owed = None
            if last is not None and owed.term <= raft.term and not (last.holds(owed) and durable_end >= owed.end):
                text = f"votes as a full member, although its new disk lacks committed records up to byte {owed.end}"
                self._broken("joined-too-early", text)

    def _check_commit(self, raft: Raft, durable_end: int, *, leads: bool) -> None:
        before = self._committed
        self._committed = raft.committed
        if raft.committed > self._log.end or raft.committed < (before or 0):
            text = f"has moved its commit from byte {before or 0} to {raft.committed}; its log ends at {self._log.end}"
            self._broken("committed-changed", text)
        entry = self._group.entry_before(self._log, raft.committed)
        if entry is None:
            return
        if leads and before is not None and entry.term != raft.term:
            text = f"leads term {raft.term}, and commits up to byte {entry.end}, a record of term {entry.term}"
            self._broken("old-term-committed", text)
        self._group.commits(self._node, self.name, entry, durable_end, self._voters)

    def _durable_end(self) -> int:
        return self._log.synced_end() if self._syncs else self._log.end

    def _elected(self, term: int) -> None:
        if self._group.leaders.get(term) != self.name:
            self._voted(term, self.name)
            self._group.elected(self._node, self.name, term)

    # --- packets

    def sent(self, message: messages.Message) -> None:
        """Check a message at the moment at which it leaves the process."""
        match message:
            case messages.PreVote():
                self._asks(message)
                return  # its term is one that the sender has not begun
            case messages.PreVoteReply(granted=True):
                self._grants(message)
                return
            case messages.Vote():
                self._asks(message)
                self._voted(message.term, self.name)
            case messages.VoteReply(granted=True):
                self._grants(message)
                self._voted(message.term, message.to)
            case messages.AppendReply(accepted=True):
                self._acknowledges(message)
            case messages.Append() | messages.Heartbeat() | messages.InstallSnapshot():
                self._elected(message.term)
            case messages.TimeoutNow():
                return  # may be the last words of a node whose disk has failed
        if message.term > self.promised[0]:
            synced = self._group.entry_before(self._log, self._log.synced_end())
            saved_term = max(self.saved_state().get("term", 0), 0 if synced is None else synced.term)
            if saved_term < message.term:
                text = (
                    f"sent {type(message).__name__} of term {message.term}, but its disk has synced term {saved_term}"
                )
                self._broken("vote-not-synced", text)
            self.promised = (message.term, "")

    def _voted(self, term: int, candidate: str) -> None:
        self._findings.checked["votes"] += 1
        state = self.saved_state()
        saved = (state.get("term", 0), state.get("vote", ""))
        if saved[0] <= term and saved != (term, candidate):
            text = f"voted for {candidate} in term {term}, but its disk has synced term {saved[0]} with "
            self._broken("vote-not-synced", text + (f"a vote for {saved[1]}" if saved[1] else "no vote"))
        if self._votes.setdefault(term, candidate) != candidate:
            self._broken("two-votes", f"voted for {self._votes[term]} and for {candidate} in term {term}")
        self._group.votes[term, candidate].add(self.name)
        self.promised = max(self.promised, (term, candidate))

    def _asks(self, request: messages.PreVote | messages.Vote) -> None:
        group = self._group
        claimed = (request.last_term, request.end)
        key = (isinstance(request, messages.Vote), request.term, self.name, request.to)
        offered, voter_last = group.requests.get(key, (claimed, group.last_entries.get(request.to)))
        group.requests[key] = max(offered, claimed), voter_last
        last = group.last_entries[self.name]
        is_candidate = self._raft is not None and self._raft.role in (Role.PRE_CANDIDATE, Role.CANDIDATE)
        if is_candidate and last is not None and claimed > (last.term, self._log.end):
            text = f"asks for votes with {_log_text(*claimed)}, but has {_log_text(last.term, last.end)}"
            self._broken("vote-for-older-log", text)

    def _grants(self, reply: messages.PreVoteReply | messages.VoteReply) -> None:
        """The voter has decided between the request and this moment, so its log must be newer at both."""
        is_vote = isinstance(reply, messages.VoteReply)
        request = self._group.requests.get((is_vote, reply.term, reply.to, self.name))
        last = self._group.last_entries[self.name]
        if request is None or request[1] is None or last is None:
            return
        own = min((request[1].term, request[1].end), (last.term, last.end))
        if request[0] < own:
            vote = "vote" if is_vote else "pre-vote"
            text = f"has {_log_text(*own)}, and gave its {vote} to {reply.to}, which has {_log_text(*request[0])}"
            self._broken("vote-for-older-log", text)

    def _acknowledges(self, reply: messages.AppendReply) -> None:
        group = self._group
        key = (reply.term, self.name)
        durable_end = self._durable_end()
        self._findings.checked["acknowledgements of followers"] += 1
        entry = group.entry_before(self._log, reply.match)
        said = f"acknowledged the log up to byte {reply.match} in term {reply.term}"
        if self._raft is not None and self._raft.term == reply.term:  # else a later leader may have cut the log since
            if reply.match > durable_end:
                self._broken("false-acknowledgement", f"{said}, but its disk holds it up to {durable_end}")
            elif entry is not None and not group.is_in_log_of_leader(entry, reply.term):
                text = f"{said}, but it has a record of term {entry.term} there that the leader has not"
                self._broken("false-acknowledgement", text)
        group.acknowledged[key] = max(group.acknowledged.get(key, 0), reply.match)

    def _broken(self, invariant: str, text: str) -> None:
        self._findings.broken(invariant, self._node, text)


def forgotten_promise(promised: tuple[int, str], term: int, vote: str) -> str:
    """Return how a start with this term and vote falls short of `RaftMember.promised`; empty if it does not."""
    if term < promised[0]:
        return f"term {term}, after it had told others term {promised[0]}"
    if term == promised[0] and promised[1] not in ("", vote):
        return f"no memory of its vote for {promised[1]} in term {term}"
    return ""


def _log_text(term: int, end: int) -> str:
    return f"a log of {end} bytes that ends in term {term}"
