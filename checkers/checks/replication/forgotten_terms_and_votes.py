"""Finds nodes that voted twice in a term, forgot their vote, or went back to an older term.

Raft requires a node to persist its term and its vote. The check one-leader-per-term reports these as violations, unless
a fault destroyed the node's store in between.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from checkers.checks.fault_exemptions import exemption_by_faults, report_unless_excused, store_losses
from checkers.checks.replication.leader_acknowledgements import term_decreases
from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import Acks
from checkers.facts.text import seconds_text
from checkers.history.columns import Int, Mask
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type


class _NodeInTerm(NamedTuple):
    """A node in one term of its group, in which it has one vote."""

    group: str
    node: str
    term: int


class _Vote(NamedTuple):
    """A vote for a candidate, with the event that shows it and its time if that is known."""

    voter: _NodeInTerm
    candidate: str
    event: int
    time: int | None


def _observed_votes(facts: Facts) -> Iterator[_Vote]:
    """Yield the votes that the nodes' election logs show, and then those in their statuses."""
    for ballot in facts.observed.ballots:
        if ballot.event == "granted" and ballot.to is not None:
            yield _Vote(_NodeInTerm(ballot.group, ballot.node, ballot.term), ballot.to, ballot.index, ballot.time)
    for status in facts.observed.statuses:
        if status.term is not None and status.vote:
            yield _Vote(_NodeInTerm(status.group, status.node, status.term), status.vote, status.index, status.time)


def double_votes(facts: Facts) -> Iterator[tuple[Anomaly, Exemption | None]]:
    """Yield a violation, with its exemption, for each node that voted for two candidates in one term."""
    first_votes: dict[_NodeInTerm, _Vote] = {}
    judged: set[tuple[_NodeInTerm, str]] = set()
    for vote in _observed_votes(facts):
        first = first_votes.setdefault(vote.voter, vote)
        if vote.candidate == first.candidate or (vote.voter, vote.candidate) in judged:
            continue
        judged.add((vote.voter, vote.candidate))
        group, node, term = vote.voter
        text = f"{node} of {group} gave its vote of term {term} to {first.candidate} and to {vote.candidate}"
        ops = tuple(sorted({first.event, vote.event}))
        violation = Anomaly("double-vote", Severity.VIOLATION, text, scope=group, ops=ops, core=ops)
        yield violation, _lost_store_exemption(facts, violation, node, first.time, vote.time)


def _lost_store_exemption(
    facts: Facts, violation: Anomaly, node: str, one: int | None, other: int | None
) -> Exemption | None:
    """Return the exemption for a violation if a fault destroyed a node's store between two times, since that store had
    its term and its vote. If either time is unknown, any such fault counts."""
    losses = store_losses(facts, node)
    if one is not None and other is not None:
        losses = [fault for fault in losses if min(one, other) <= fault.inject_end <= max(one, other)]
    return exemption_by_faults(ExemptionKind.LOST_STORE, violation.type, losses)


def forgotten_votes(facts: Facts) -> Iterator[tuple[Anomaly, Exemption | None]]:
    """Yield a violation, with its exemption, for a node that voted in a term, and later in it said that it had not.

    Raft must persist `votedFor`, or the node could vote twice. Each node is reported once per term.
    """
    earliest_votes = _earliest_votes(facts)
    reported: set[_NodeInTerm] = set()
    for status in facts.observed.statuses:
        # An unknown term becomes -1, which matches no vote.
        node_in_term = _NodeInTerm(status.group, status.node, status.term if status.term is not None else -1)
        denies_voting = status.vote == ""  # None means that the status does not tell
        if not denies_voting or node_in_term in reported or node_in_term not in earliest_votes:
            continue
        voted_at, candidate, vote_event = earliest_votes[node_in_term]
        may_predate_vote = status.asked_at <= voted_at
        if may_predate_vote:
            continue
        reported.add(node_in_term)
        text = (
            f"{status.node} of {status.group} gave its vote of term {status.term} to {candidate} at "
            f"{seconds_text(voted_at)}, and at "
            f"{seconds_text(status.time)}, still in that term, it has voted for nobody: it forgot its vote"
        )
        events = tuple(sorted({vote_event, status.index}))
        violation = Anomaly("forgotten-vote", Severity.VIOLATION, text, scope=status.group, ops=events, core=events)
        yield violation, _lost_store_exemption(facts, violation, status.node, voted_at, status.time)


def _earliest_votes(facts: Facts) -> dict[_NodeInTerm, tuple[int, str, int]]:
    """Return (time, candidate, event) of the earliest evidence of each node's vote in each term."""
    by_voter: dict[_NodeInTerm, list[tuple[int, str, int]]] = {}
    for vote in _observed_votes(facts):
        if vote.candidate and vote.time is not None:
            by_voter.setdefault(vote.voter, []).append((vote.time, vote.candidate, vote.event))
    return {voter: min(votes) for voter, votes in by_voter.items()}


class _SeenTerms(NamedTuple):
    """Observations of one node: at some time from `begin` to `end` it was in `term`, as `event` shows."""

    begin: Int
    end: Int
    term: Int
    event: Int

    def select(self, is_selected: Mask) -> _SeenTerms:
        """Return only the marked observations."""
        return _SeenTerms(
            self.begin[is_selected], self.end[is_selected], self.term[is_selected], self.event[is_selected]
        )


def _seen_terms(facts: Facts, acks: Acks) -> Iterator[tuple[str, _SeenTerms]]:
    """Yield each node with the terms that its statuses, its election log and its acknowledgements show."""
    reported_by_node = _reported_terms_by_node(facts)
    for node in sorted({*reported_by_node, *acks.nodes}):
        rows = np.array(reported_by_node.get(node, []), dtype=np.int64).reshape(-1, 4)  # four columns even if empty
        if node in acks.nodes:
            rows = np.concatenate([rows, _terms_of_acknowledgements(facts, acks, node)])
        begin, end, term, event = rows.T
        yield node, _SeenTerms(begin, end, term, event)


def _reported_terms_by_node(facts: Facts) -> dict[str, list[tuple[int, int, int, int]]]:
    """Return for each node (earliest time, latest time, term, event) of its statuses and timed election log lines."""
    by_node: dict[str, list[tuple[int, int, int, int]]] = {}
    for status in facts.observed.statuses:
        if status.answered and status.term is not None:
            by_node.setdefault(status.node, []).append((status.asked_at, status.time, status.term, status.index))
    for line in facts.observed.ballots:
        if line.time is not None:
            by_node.setdefault(line.node, []).append((line.time, line.time, line.term, line.index))
    return by_node


def _terms_of_acknowledgements(facts: Facts, acks: Acks, node: str) -> Int:
    """Return a matrix with a row (begin, end, term, event) for each send that a node acknowledged in a known term."""
    of_node = np.flatnonzero((acks.node == acks.nodes.index(node)) & (acks.term >= 0))
    send_rows = acks.row[of_node]
    events = facts.history.sends.returned[send_rows]
    return np.column_stack([acks.begin[of_node], acks.end[of_node], acks.term[of_node], events])


def report_term_regressions(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report nodes that were in a lower term than before, unless they lost their store in between."""
    for node, observations in _seen_terms(facts, acks):
        loss_times = sorted(fault.inject_end for fault in store_losses(facts, node))
        for with_same_store in _split_at(observations, loss_times):
            _report_lower_terms(node, with_same_store, findings)
        if loss_times:
            report_unless_excused(facts, findings, _regressions_across_losses(facts, node, observations))


def _regressions_across_losses(facts: Facts, node: str, seen: _SeenTerms) -> Iterator[tuple[Anomaly, Exemption]]:
    """Yield each fall of a node's term that the loss of its store excuses, with that exemption."""
    lower_rows, higher_rows = term_decreases(seen.term, begin=seen.begin, end=seen.end)
    for later, earlier in zip(lower_rows.tolist(), higher_rows.tolist(), strict=True):
        violation = _regression_anomaly(node, seen, earlier, later)
        if exemption := _lost_store_exemption(facts, violation, node, int(seen.begin[earlier]), int(seen.begin[later])):
            yield violation, exemption


def _split_at(observations: _SeenTerms, sorted_times: Sequence[int]) -> list[_SeenTerms]:
    """Split observations by their beginning: before the first time, between each two times, and from the last on."""
    part_numbers = np.searchsorted(np.array(sorted_times, dtype=np.int64), observations.begin, side="right")
    return [observations.select(part_numbers == number) for number in range(len(sorted_times) + 1)]


def _report_lower_terms(node: str, seen: _SeenTerms, findings: Findings) -> None:
    """Report each time that a node's term went backwards. Observations that overlap in time are not compared."""
    lower_rows, higher_rows = term_decreases(seen.term, begin=seen.begin, end=seen.end)
    for later, earlier in zip(
        lower_rows[: kept_per_type()].tolist(), higher_rows[: kept_per_type()].tolist(), strict=True
    ):
        findings.found(_regression_anomaly(node, seen, earlier, later))
    findings.count_beyond_kept("term-regression", Severity.VIOLATION, total=len(lower_rows))


def _regression_anomaly(node: str, seen: _SeenTerms, earlier: int, later: int) -> Anomaly:
    """Return the violation for a node whose `later` observation has a lower term than its `earlier` one."""
    text = (
        f"{node} was in term {int(seen.term[earlier])} at {seconds_text(int(seen.end[earlier]))} and in term "
        f"{int(seen.term[later])} after {seconds_text(int(seen.begin[later]))}: it forgot its term"
    )
    events = (int(seen.event[earlier]), int(seen.event[later]))
    return Anomaly("term-regression", Severity.VIOLATION, text, scope=node, ops=events, core=events)


def logged_term_regressions(facts: Facts) -> Iterator[tuple[Anomaly, Exemption | None]]:
    """Yield a violation, with its exemption, for a term that falls from one line of a node's election log to the next.

    Lines with a timestamp are checked elsewhere. Each loss of the node's store excuses one fall.
    """
    logs: dict[str, list[tuple[int, int]]] = {}  # {node: [(term, event index)]}
    for ballot in facts.observed.ballots:
        if ballot.time is None:
            logs.setdefault(ballot.node, []).append((ballot.term, ballot.index))
    for node, lines in sorted(logs.items()):
        unused_losses = store_losses(facts, node)
        for (earlier_term, earlier_event), (later_term, later_event) in pairwise(lines):
            if later_term < earlier_term:
                text = f"the log of {node} tells of term {earlier_term}, and after that of term {later_term}"
                ops = (earlier_event, later_event)
                violation = Anomaly("term-regression", Severity.VIOLATION, text, scope=node, ops=ops, core=ops)
                yield violation, exemption_by_faults(ExemptionKind.LOST_STORE, violation.type, unused_losses[:1])
                del unused_losses[:1]
