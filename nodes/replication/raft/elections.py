"""Raft's leader election: pre-vote, vote, leader stickiness, and early campaigns after a closed connection. Pure.

Rules (Raft 5.2, 5.4.1; dissertation 3.10, 4.2.3, 6.4, 9.6):
* nobody's term rises by asking: a campaign begins with pre-votes, granted only by those who would vote;
* one vote a term, saved before it is said (the outbox holds it back);
* a vote only for a log at least as up to date as one's own;
* no vote, and no rise of the term, while a leader is heard, unless that leader asked for the election;
* who is no voter in its log's memberships from the last committed one on does not campaign, but answers those who do,
  and when it hears no leader asks whether it is a member still;
* who asks and is no member by a committed membership is told so: it may have missed its removal, and would ask, and
  serve what it has, for ever (ours).
"""

from collections.abc import Callable

from nodes.flaws import Flaw
from nodes.replication.raft.base import SharedState
from nodes.replication.raft.messages import (
    MembershipQuery,
    NotAMember,
    PreVote,
    PreVoteReply,
    TimeoutNow,
    Vote,
    VoteReply,
)
from nodes.replication.raft.quorum import majority
from nodes.replication.raft.ready import Role

__all__ = ["Elections"]


class Elections:
    """The part of a node that wants to lead or judges those who do. `won` is called when this node leads."""

    def __init__(self, state: SharedState, won: Callable[[float], None]) -> None:
        self._state = state
        self._won = won
        self._granted: set[str] = set()
        self._conditional: set[str] = set()

    # Campaigning.

    def due(self, now: float) -> None:
        """The time to campaign has come."""
        state = self._state
        if not state.may_campaign:
            state.leader = ""  # it was not heard for long
            state.campaign_at = now + state.draw("election")
            if not state.outside:
                for peer in state.other_voters:
                    state.send(MembershipQuery(state.name, peer, state.hard.term))
            return
        state.role = Role.PRE_CANDIDATE
        state.leader = ""
        self._schedule_retry(now)
        self._granted = {state.name}
        self._conditional = set()
        state.event("asks for pre-votes", log_term=state.log.last_term, end=state.log.end)
        for peer in state.other_voters:
            state.send(
                PreVote(
                    state.name,
                    peer,
                    state.hard.term + 1,
                    state.log.last_term,
                    state.log.end,
                    state.trusted,
                )
            )
        self._count_pre_votes(now)

    def _schedule_retry(self, now: float) -> None:
        """Set the time of the next campaign. After each one without a result it is later, up to election_max: syncing a
        vote takes time."""
        state = self._state
        wait = state.draw("retry") * 2 ** min(state.attempts, 8)
        state.campaign_at = now + min(wait, state.draw("election"))
        state.attempts += 1

    def _count_pre_votes(self, now: float) -> None:
        if self._has_enough_votes():
            self._campaign(now, transfer=False)

    def _has_enough_votes(self) -> bool:
        """A majority; or everybody, when some votes count only together with those of all others."""
        voters = self._state.log.membership.voter_names
        unanimous = self._granted.union(self._conditional).issuperset(voters)
        needed = majority(len(voters)) + (Flaw.ELECTION_NEEDS_ONE_MORE in self._state.flaws)
        return unanimous or len(self._granted.intersection(voters)) >= needed

    def _campaign(self, now: float, *, transfer: bool) -> None:
        state = self._state
        state.role = Role.CANDIDATE
        state.leader = ""
        state.remember(term=state.hard.term + 1, vote=state.name)
        state.matched = 0
        self._granted = set()
        self._conditional = set()
        self._schedule_retry(now)
        state.event("asks for votes", log_term=state.log.last_term, end=state.log.end)
        for peer in state.other_voters:
            state.send(
                Vote(
                    state.name,
                    peer,
                    state.hard.term,
                    state.log.last_term,
                    state.log.end,
                    state.trusted,
                    transfer,
                )
            )

    def saved(self, now: float) -> None:
        """The hard state is durable: a candidate's own vote counts from here."""
        state = self._state
        if state.role is Role.CANDIDATE and state.hard.vote == state.name:
            self._granted.add(state.name)
            self._count_votes(now)

    def _count_votes(self, now: float) -> None:
        if self._has_enough_votes() and self._state.name in self._granted:
            self._won(now)

    def on_pre_vote_reply(self, reply: PreVoteReply, now: float) -> None:
        """Count the answer to a pre-vote."""
        state = self._state
        if state.role is Role.PRE_CANDIDATE and reply.granted and reply.term == state.hard.term + 1:
            (self._granted if reply.counts else self._conditional).add(reply.sender)
            self._count_pre_votes(now)

    def on_vote_reply(self, reply: VoteReply, now: float) -> None:
        """Count the answer to a vote."""
        state = self._state
        if state.role is Role.CANDIDATE and reply.granted and reply.term == state.hard.term:
            (self._granted if reply.counts else self._conditional).add(reply.sender)
            self._count_votes(now)

    def on_timeout_now(self, message: TimeoutNow, now: float) -> None:
        """The leader hands over to this node."""
        state = self._state
        if state.role is Role.FOLLOWER and message.sender == state.leader and state.may_campaign:
            state.event("campaigns at the leader's wish", leader=message.sender)
            self._campaign(now, transfer=True)

    # Voting.

    def leader_alive(self, now: float) -> bool:
        """This node leads, or had a message of its leader within election_min, so that it grants no vote."""
        state = self._state
        if state.role is Role.LEADER:
            return True
        return state.leader != "" and now - state.heard < state.timing.election_min

    def _would_vote(self, request: PreVote | Vote) -> bool:
        state = self._state
        hard = state.hard
        if Flaw.VOTE_BY_LENGTH in state.flaws:
            return request.end >= state.log.end
        if state.log.newer_than(request.last_term, request.end) and Flaw.VOTE_FOR_SHORTER_LOG not in state.flaws:
            return False
        return (request.last_term, request.end) >= (hard.floor_term, hard.floor_end)

    def _vote_counts(self, request: PreVote | Vote) -> bool:
        """Whether this vote counts by itself: both disks belong to a group, or neither does.

        A disk that has not joined may have held more once. So neither its vote for others nor its own vote for itself
        helps where somebody knows that the group exists already, unless all the others agree.
        """
        return self._state.trusted == request.joined

    def on_pre_vote(self, request: PreVote, now: float) -> None:
        """Answer what a vote would be; nothing changes here but that this node lets the other go first."""
        state = self._state
        if self.reject_non_member(request.sender, joined=request.joined):
            return
        granted = request.term > state.hard.term and not self.leader_alive(now) and self._would_vote(request)
        if granted:
            state.campaign_at = max(state.campaign_at, now + state.timing.retry_min * 0.9)
        term = request.term if granted else state.hard.term
        state.send(PreVoteReply(state.name, request.sender, term, granted, self._vote_counts(request)))

    def reject_non_member(self, name: str, *, joined: bool = True) -> bool:
        """Answer NotAMember if the sender is certainly no member of the group. False if it is, or may be, a member."""
        state = self._state
        if not state.excludes(name, joined=joined):
            return False
        committed = state.log.committed
        state.send(NotAMember(state.name, name, state.hard.term, state.log.table.term_at(committed), committed))
        return True

    def on_not_a_member(self, message: NotAMember) -> None:
        """A member reports that this node is no member of the group."""
        state = self._state
        state.note_exclusion(message.last_term, message.end)
        if state.outside and state.role in (Role.PRE_CANDIDATE, Role.CANDIDATE):
            state.role = Role.FOLLOWER

    def on_vote(self, request: Vote, now: float) -> None:
        """Vote, once a term. The caller has adopted the request's term if it was higher."""
        state = self._state
        granted = (
            request.term == state.hard.term
            and state.role is Role.FOLLOWER
            and state.hard.vote in ("", request.sender)
            and self._would_vote(request)
        )
        if granted:
            state.remember(vote=request.sender)
            state.campaign_at = now + state.draw("election")
            state.event("grant vote", candidate=request.sender)
        counts = self._vote_counts(request)
        state.send(VoteReply(state.name, request.sender, state.hard.term, granted, counts))

    def leader_lost(self, now: float) -> None:
        """The connection to the leader was closed: it is probably dead, so ask soon, and grant soon."""
        state = self._state
        state.heard = float("-inf")
        state.campaign_at = min(state.campaign_at, now + state.draw("early"))
