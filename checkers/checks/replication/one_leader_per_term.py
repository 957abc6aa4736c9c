"""C8, one-leader-per-term: does every term have one leader, and does a deposed leader stop acknowledging?

Two leaders at one time are normal while an old one that is cut off has not noticed the new one, as long as their terms
differ; that overlap is measured. Violations are two leaders in one term, a term that goes back, a vote given twice or
forgotten, and a promise by a leader that had been replaced, or that could not have reached enough replicas (Raft,
sections 5.2 and 5.4; election safety). Takes O(n log n) time in acknowledged sends.

Where controllers appoint masters, terms are their epochs. Replicas do not vote there, and no answer carries its epoch.
The check then asks whether an epoch had two masters, and whether the terms in a broker's log go back. A promise by a
master that could reach nobody is only a note: the set of in-sync replicas may shrink while a send waits, and the master
then answers alone.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from math import inf
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.replication.reported_terms import confirmed_leaders, has_reported_terms, without_forgotten_terms
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TAKES_STORE
from checkers.facts.observations import Status, status_gap_texts
from checkers.facts.serving_conditions import has_unknown_cut, surely_down, surely_unreachable
from checkers.facts.term_leaders import Acks, Claim, Term, acknowledgements, claims, prefix_maximum, timeline
from checkers.facts.text import seconds_text, send_text
from checkers.history.columns import Int, Mask
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.ONE_LEADER_PER_TERM
TITLE: Final = "one leader a term, and deposed ones are silent"


def check_leaders(facts: Facts) -> Record:
    """Check that each term has one leader, that nodes keep their terms and votes, and that a deposed or isolated leader
    acknowledges nothing."""
    findings = Findings(NAME, TITLE)
    abilities = facts.history.meta.abilities
    if abilities.one_leader_per_term and not abilities.durable_terms:
        return _judge_reported_terms(facts, findings)
    acks = acknowledgements(facts)
    evidence = claims(facts, acks)
    terms = timeline(evidence)
    _report_two_leaders(evidence, findings)
    _report_double_votes(facts, findings)
    _report_forgotten_votes(facts, findings)
    _report_term_regressions(facts, acks, findings)
    _report_logged_term_regressions(facts, findings)
    _report_stale_acknowledgements(facts, acks, findings)
    _report_impossible_acknowledgements(facts, acks, findings)
    _measure_overlaps(facts, terms, findings)
    _record_terms(terms, findings)
    statuses = facts.observed.statuses or facts.observed.appointed
    findings.counts["status answers"] = sum(status.answered for status in statuses)
    findings.counts["election log lines"] = len(facts.observed.ballots)
    findings.counts["votes granted"] = sum(ballot.event == "granted" for ballot in facts.observed.ballots)
    _add_doubts(facts, acks, terms, findings)
    return findings.record()


def _judge_reported_terms(facts: Facts, findings: Findings) -> Record:
    """Ask only whether two nodes reported to lead one term, since the system shows neither votes nor who answered."""
    evidence = confirmed_leaders(facts)
    judged = without_forgotten_terms(facts, evidence)
    _report_two_leaders(judged, findings)
    _record_terms(timeline(evidence), findings)
    if not judged:
        findings.judged_nothing = "no leader reported a term twice before a fault that may lose terms"
    return findings.record()


def _record_terms(terms_by_group: Mapping[str, list[Term]], findings: Findings) -> None:
    """Store the table of all terms, and their number."""
    rows = [_term_row(term) for group in sorted(terms_by_group) for term in terms_by_group[group]]
    findings.details["terms"] = rows
    findings.counts["terms"] = len(rows)


def _term_row(term: Term) -> dict[str, Any]:
    """Return a row for the report's table of terms."""
    row: dict[str, Any] = {"group": term.group, "term": term.number, "leader": ", ".join(term.leaders)}
    if len(term.leaders) > 1:
        row["disputed"] = True
    row["first"] = _seconds(term.first_led_at)
    row["last"] = _seconds(term.last_led_at)
    row["acknowledged"] = term.acks
    row["evidence"] = ", ".join(term.kinds)
    return row


def _seconds(time_ns: int | None) -> float | None:
    return None if time_ns is None else round(time_ns / 1e9, 3)


def _add_doubts(facts: Facts, acks: Acks, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Make the check undecided for each gap in the evidence in which a second leader could go unseen, such as a node
    that was not asked for its status all the time."""
    meta = facts.history.meta
    span = facts.span
    if not meta.abilities.one_leader_per_term:
        findings.doubt(
            "terms are those of groups that elect, and the groups of this run do not promise one leader a term"
        )
    for doubt in status_gap_texts(facts.history, facts.observed, facts.drain.excluded, span.load_begin, span.load_end):
        findings.doubt(doubt)
    for group in sorted(meta.groups):
        if not terms.get(group):
            findings.doubt(f"{group}: nothing shows who led which term")
        statuses = facts.observed.of_group(group)
        if without_term := sum(s.answered and s.term is None for s in statuses):
            findings.doubt(f"{group}: {without_term} status answers do not tell their term")
    _report_unattributed_acknowledgements(facts, acks, findings)
    if count := facts.observed.unreadable.get("election", 0):
        findings.doubt(f"{count} election events could not be read")
    _report_unknown_cuts(facts, acks, findings)


def _report_unattributed_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Make the check undecided if full acknowledgements lack the node or the term that the system should name."""
    meta = facts.history.meta
    count = int(np.count_nonzero(acks.strong & ((acks.term < 0) | (acks.node < 0))))
    proxy_hides_node = bool(meta.invisible_ns)
    if count and meta.abilities.acknowledgements_name_term and not proxy_hides_node:
        total = int(acks.strong.sum())
        findings.doubt(f"{count} of {total} SEND_OK do not tell which node gave them, and in which term")


def _report_unknown_cuts(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Make the check undecided if a send was acknowledged during a fault that does not say which links it cut."""
    for window in facts.windows:
        if not has_unknown_cut(window):
            continue
        is_during_fault = (acks.begin >= window.inject_end) & (acks.end <= window.heal_begin)
        if (acks.strong & is_during_fault).any():
            findings.doubt(
                f"{window.kind} ({window.id}) does not say what it cut, so promises made inside are unjudged"
            )


def _report_two_leaders(evidence: Sequence[Claim], findings: Findings) -> None:
    """Report each term of a group for which the evidence shows two different leaders."""
    by_term: dict[tuple[str, int], dict[str, Claim]] = {}
    for claim in evidence:
        by_term.setdefault((claim.group, claim.term), {}).setdefault(claim.node, claim)
    for (group, term), nodes in sorted(by_term.items()):
        if len(nodes) < 2:
            continue
        first, second = list(nodes.values())[:2]
        text = (
            f"{group}: {first.node} led term {term} (by its {first.kind}{_when(first)}), and so did {second.node} "
            f"(by its {second.kind}{_when(second)})"
        )
        ops = tuple(dict.fromkeys((*first.ops, *second.ops)))
        findings.found(Anomaly("two-leaders-one-term", Severity.VIOLATION, text, scope=group, ops=ops, core=ops))


def _when(claim: Claim) -> str:
    """Return " at <time>" for the time by which a node had first shown that it led; "" if that is unknown."""
    return "" if claim.first is None else f" at {seconds_text(claim.first[1])}"


class _Voter(NamedTuple):
    """A node in one term of its group, in which it has one vote."""

    group: str
    node: str
    term: int


class _Vote(NamedTuple):
    """A vote for a candidate, with the event that shows it and its time if that is known."""

    voter: _Voter
    candidate: str
    event: int
    time: int | None


def _votes(facts: Facts) -> Iterator[_Vote]:
    """Yield the votes that the nodes' election logs show, and then those in their statuses."""
    for ballot in facts.observed.ballots:
        if ballot.event == "granted" and ballot.to is not None:
            yield _Vote(_Voter(ballot.group, ballot.node, ballot.term), ballot.to, ballot.index, ballot.time)
    for status in facts.observed.statuses:
        if status.term is not None and status.vote:
            yield _Vote(_Voter(status.group, status.node, status.term), status.vote, status.index, status.time)


def _report_double_votes(facts: Facts, findings: Findings) -> None:
    """Report nodes that voted for two candidates in one term. Only the loss of its store excuses a node."""
    first_votes: dict[_Voter, _Vote] = {}
    judged: set[tuple[_Voter, str]] = set()
    for vote in _votes(facts):
        first = first_votes.setdefault(vote.voter, vote)
        if vote.candidate == first.candidate or (vote.voter, vote.candidate) in judged:
            continue
        judged.add((vote.voter, vote.candidate))
        if _may_have_lost_store_between(facts, first, vote):
            continue
        group, node, term = vote.voter
        text = f"{node} of {group} gave its vote of term {term} to {first.candidate} and to {vote.candidate}"
        ops = tuple(sorted({first.event, vote.event}))
        findings.found(Anomaly("double-vote", Severity.VIOLATION, text, scope=group, ops=ops, core=ops))


def _may_have_lost_store_between(facts: Facts, one: _Vote, other: _Vote) -> bool:
    """Tell whether a node lost its store between two of its votes, or at all if their times are not known."""
    store_losses = _store_loss_times(facts, one.voter.node)
    if one.time is None or other.time is None:
        return bool(store_losses)
    earlier, later = sorted((one.time, other.time))
    return any(earlier <= lost_at <= later for lost_at in store_losses)


def _report_forgotten_votes(facts: Facts, findings: Findings) -> None:
    """Report nodes that forgot their vote while they were still in its term (Raft, figure 2: votedFor).

    Such a node may vote again, whether or not a candidate asks it to before the term is over.
    """
    earliest_votes = _earliest_votes(facts)
    reported: set[_Voter] = set()
    for status in facts.observed.statuses:
        voter = _Voter(status.group, status.node, status.term if status.term is not None else -1)
        denies_voting = status.vote == ""  # None means that the status does not tell
        if not denies_voting or voter in reported or voter not in earliest_votes:
            continue
        voted_at, candidate, vote_event = earliest_votes[voter]
        may_predate_vote = status.asked_at <= voted_at
        lost_store = any(voted_at <= lost_at <= status.time for lost_at in _store_loss_times(facts, status.node))
        if may_predate_vote or lost_store:
            continue
        reported.add(voter)
        text = (
            f"{status.node} of {status.group} gave its vote of term {status.term} to {candidate} at "
            f"{seconds_text(voted_at)}, and at "
            f"{seconds_text(status.time)}, still in that term, it has voted for nobody: it forgot its vote"
        )
        ops = tuple(sorted({vote_event, status.index}))
        findings.found(Anomaly("forgotten-vote", Severity.VIOLATION, text, scope=status.group, ops=ops, core=ops))


def _earliest_votes(facts: Facts) -> dict[_Voter, tuple[int, str, int]]:
    """Return (time, candidate, event) of the earliest evidence of each node's vote in each term."""
    by_voter: dict[_Voter, list[tuple[int, str, int]]] = {}
    for vote in _votes(facts):
        if vote.candidate and vote.time is not None:
            by_voter.setdefault(vote.voter, []).append((vote.time, vote.candidate, vote.event))
    return {voter: min(votes) for voter, votes in by_voter.items()}


def _store_loss_times(facts: Facts, node: str) -> list[int]:
    """Return the sorted times by which faults had destroyed a node's store, and with it its term and its vote."""
    return sorted(w.inject_end for w in facts.windows if w.has(*TAKES_STORE) and node in w.targets)


class _SeenTerms(NamedTuple):
    """Observations of one node: at some time from `begin` to `end` it was in `term`, as `event` shows."""

    begin: Int
    end: Int
    term: Int
    event: Int


def _seen_terms(facts: Facts, acks: Acks) -> Iterator[tuple[str, _SeenTerms]]:
    """Yield each node with the terms that its statuses, its election log and its acknowledgements show."""
    by_node: dict[str, list[tuple[int, int, int, int]]] = {}  # rows of (begin, end, term, event)
    for status in facts.observed.statuses:
        if status.answered and status.term is not None:
            by_node.setdefault(status.node, []).append((status.asked_at, status.time, status.term, status.index))
    for ballot in facts.observed.ballots:
        if ballot.time is not None:
            by_node.setdefault(ballot.node, []).append((ballot.time, ballot.time, ballot.term, ballot.index))
    for node in sorted({*by_node, *acks.nodes}):
        rows = np.array(by_node.get(node, []), dtype=np.int64).reshape(-1, len(_SeenTerms._fields))
        if node in acks.nodes:
            rows = np.concatenate([rows, _terms_of_acknowledgements(facts, acks, node)])
        yield node, _SeenTerms(*rows.T)


def _terms_of_acknowledgements(facts: Facts, acks: Acks, node: str) -> Int:
    """Return a matrix with a row (begin, end, term, event) for each send that a node acknowledged in a known term."""
    of_node = np.flatnonzero((acks.node == acks.nodes.index(node)) & (acks.term >= 0))
    send_rows = acks.row[of_node]
    events = facts.history.sends.returned[send_rows]
    return np.column_stack([acks.begin[of_node], acks.end[of_node], acks.term[of_node], events])


def _report_term_regressions(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report nodes that were in a lower term than before, unless they lost their store in between."""
    for node, seen in _seen_terms(facts, acks):
        store_losses = np.array(_store_loss_times(facts, node), dtype=np.int64)
        losses_before = np.searchsorted(store_losses, seen.begin, side="right")
        for loss_count in range(len(store_losses) + 1):
            with_same_store = _SeenTerms(*(column[losses_before == loss_count] for column in seen))
            _report_lower_terms(node, with_same_store, findings)


def _report_lower_terms(node: str, seen: _SeenTerms, findings: Findings) -> None:
    """Report each observation of a node that has a lower term than one that ended before it began."""
    highest_before, row_of_highest = prefix_maximum(seen.end, seen.term, seen.begin)
    regressions = np.flatnonzero(highest_before > seen.term)
    for later in regressions[:KEPT_PER_TYPE].tolist():
        earlier = int(row_of_highest[later])
        text = (
            f"{node} was in term {int(seen.term[earlier])} at {seconds_text(int(seen.end[earlier]))} and in term "
            f"{int(seen.term[later])} after {seconds_text(int(seen.begin[later]))}: it forgot its term"
        )
        ops = (int(seen.event[earlier]), int(seen.event[later]))
        findings.found(Anomaly("term-regression", Severity.VIOLATION, text, scope=node, ops=ops, core=ops))
    findings.count_beyond_kept("term-regression", Severity.VIOLATION, total=len(regressions))


def _report_logged_term_regressions(facts: Facts, findings: Findings) -> None:
    """Report a term that falls from one line of a node's election log to the next, among the lines without a time."""
    logs: dict[str, list[tuple[int, int]]] = {}
    for ballot in facts.observed.ballots:
        if ballot.time is None:
            logs.setdefault(ballot.node, []).append((ballot.term, ballot.index))
    for node, lines in sorted(logs.items()):
        if _store_loss_times(facts, node):
            continue
        for (earlier, earlier_event), (later, later_event) in pairwise(lines):
            if later < earlier:
                text = f"the log of {node} tells of term {earlier}, and after that of term {later}"
                ops = (earlier_event, later_event)
                findings.found(Anomaly("term-regression", Severity.VIOLATION, text, scope=node, ops=ops, core=ops))


def _promises_replication(facts: Facts, acks: Acks) -> Mask:
    """Mark the acknowledgements that promise replication. In a Raft group every one does, whatever level was
    recorded."""
    levels = list(facts.history.acks)
    replicated_level = levels.index("replicated") if "replicated" in levels else -2  # -2 matches no send
    replicated = facts.history.sends.ack[acks.row] == replicated_level
    marked: Mask = acks.strong & (replicated | facts.history.meta.abilities.commits_by_majority)
    return marked


def _report_stale_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report sends that a deposed leader acknowledged: they began after a later term had acknowledged another send.

    That is a violation if the answer promised replication, and otherwise a note. The longest time from the newer
    acknowledgement to such a send becomes a metric.
    """
    promises_copies = _promises_replication(facts, acks)
    longest_ns = 0
    for group in range(len(acks.groups)):
        stale, newer = _stale_acknowledgements(acks, group)
        for kind, severity, pairs in (
            ("stale-ack", Severity.VIOLATION, np.flatnonzero(promises_copies[stale])),
            ("stale-ack-weak", Severity.NOTE, np.flatnonzero(~promises_copies[stale])),
        ):
            for pair in pairs[:KEPT_PER_TYPE].tolist():
                findings.found(_stale_anomaly(facts, acks, kind, severity, int(stale[pair]), int(newer[pair])))
            findings.count_beyond_kept(kind, severity, total=len(pairs))
        if len(stale):
            longest_ns = max(longest_ns, int((acks.begin[stale] - acks.end[newer]).max()))
    if longest_ns:
        findings.metrics["deposed leader acknowledged for s"] = round(longest_ns / 1e9, 3)


def _stale_acknowledgements(acks: Acks, group: int) -> tuple[Int, Int]:
    """Return a group's rows of `acks` whose send began after an acknowledgement of a higher term, and for each the row
    of that acknowledgement."""
    rows = np.flatnonzero((acks.group == group) & (acks.term >= 0))
    highest_before, index_of_highest = prefix_maximum(
        end=acks.after[rows], key=acks.term[rows], begin=acks.before[rows]
    )
    is_stale = highest_before > acks.term[rows]
    return rows[is_stale], rows[index_of_highest[is_stale]]


def _stale_anomaly(facts: Facts, acks: Acks, kind: str, severity: Severity, stale: int, newer: int) -> Anomaly:
    """Return the finding for the row `stale` of `acks`, which came after the row `newer` of a higher term."""
    history = facts.history
    group = acks.groups[int(acks.group[stale])]
    stale_send = int(acks.row[stale])
    newer_send = int(acks.row[newer])
    text = (
        f"{send_text(history, stale_send)}, but term {int(acks.term[newer])} of {group} had acknowledged "
        f"before it began: {send_text(history, newer_send)}"
    )
    ops = tuple(sorted(history.sends.events_of(newer_send) + history.sends.events_of(stale_send)))
    return Anomaly(kind, severity, text, scope=group, ops=ops, core=ops)


def _report_impossible_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report promises of m copies that were given while fewer than m - 1 other replicas could be reached."""
    promised = _promises_replication(facts, acks)
    for number, node in enumerate(acks.nodes):
        rows = np.flatnonzero((acks.node == number) & promised)
        group = facts.history.meta.group_of_node(node)
        if len(rows) and group is not None:
            _report_isolated_leader(facts, acks, rows, group, node, findings)


def _report_isolated_leader(facts: Facts, acks: Acks, rows: Int, group: str, node: str, findings: Findings) -> None:
    """Report those of a node's acknowledgements (`rows` of `acks`) for whose copies it could reach too few replicas."""
    copies = _promised_copies(facts, group)
    sent_at = acks.begin[rows]
    answered_at = acks.end[rows]
    reachable_peers = _count_reachable_peers(facts, group, node, sent_at, answered_at)
    was_down = _lies_within_spans(surely_down(facts, node), sent_at, answered_at)
    impossible = np.flatnonzero((reachable_peers < copies - 1) & ~was_down)

    in_sync_set_may_shrink = facts.history.meta.elects(group) == "in-sync"
    kind = "impossible-ack-weak" if in_sync_set_may_shrink else "impossible-ack"
    severity = Severity.NOTE if in_sync_set_may_shrink else Severity.VIOLATION
    for index in impossible[:KEPT_PER_TYPE].tolist():
        send = int(acks.row[rows[index]])
        text = (
            f"{send_text(facts.history, send)}: that promises {copies} copies, but {node} could reach "
            f"{int(reachable_peers[index])} other replica(s) all that time"
        )
        fault, ops = _fault_and_events(facts, send, int(sent_at[index]))
        findings.found(Anomaly(kind, severity, text, scope=group, ops=ops, core=ops, fault=fault))
    findings.count_beyond_kept(kind, severity, total=len(impossible))


def _count_reachable_peers(facts: Facts, group: str, node: str, begins: Int, ends: Int) -> Int:
    """Count for each time interval the other replicas that a node may have reached at some instant in it."""
    counts = np.zeros(len(begins), dtype=np.int64)
    for peer in _possible_peers(facts, group, node):
        was_cut_off = _lies_within_spans(surely_unreachable(facts, node, peer), begins, ends)
        counts += ~was_cut_off
    return counts


def _fault_and_events(facts: Facts, send: int, sent_ns: int) -> tuple[str | None, tuple[int, ...]]:
    """Return the id of the first fault that was in force when a send began (or None), and the events of both."""
    events = facts.history.sends.events_of(send)
    for fault in facts.windows:
        if fault.inject_end <= sent_ns <= fault.heal_begin:
            return fault.id, tuple(sorted((*events, *fault.ops)))
    return None, tuple(sorted(events))


def _possible_peers(facts: Facts, group: str, node: str) -> list[str]:
    """Return the other nodes that may have held a copy: the configured ones, and all that joined or replaced one."""
    configured = facts.history.meta.groups[group]
    members = {*configured.nodes, *configured.voters}
    for change in facts.observed.memberships:
        if change.group == group:
            members.update(change.voters)
    members.update(status.node for status in facts.observed.statuses if status.group == group)
    return sorted(members - {node})


def _promised_copies(facts: Facts, group: str) -> int:
    """Return how many copies an acknowledgement promises. If the members changed, the smallest quorum counts."""
    configured = facts.history.meta.groups[group]
    majority = configured.votes if facts.history.meta.abilities.commits_by_majority else 1
    copies = max(configured.copies, majority)
    changes = [change for change in facts.observed.memberships if change.group == group]
    if any(change.voters for change in changes):
        return min(copies, *(change.quorum for change in changes))
    return copies


def _lies_within_spans(spans: Sequence[tuple[int, int]], begin: Int, end: Int) -> Mask:
    """Mark the intervals that lie wholly inside one of the (disjoint, sorted) spans."""
    if not spans:
        return np.zeros(len(begin), dtype=bool)
    span_begins = np.array([span[0] for span in spans], dtype=np.int64)
    span_ends = np.array([span[1] for span in spans], dtype=np.int64)
    last_begun = np.searchsorted(span_begins, begin, side="right") - 1
    inside: Mask = (last_begun >= 0) & (end <= span_ends[np.maximum(last_begun, 0)])
    return inside


def _measure_overlaps(facts: Facts, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Record for each change of leader how many seconds the old and the new one both called themselves leader, as an
    interval [proven, possible]. The largest values become a metric."""
    answers = _statuses_with_term_by_node(facts)
    rows: list[dict[str, Any]] = []
    worst = (0.0, 0.0)
    for group in sorted(terms):
        timed = [
            t for t in terms[group] if t.first_led_at is not None and t.last_led_at is not None and len(t.leaders) == 1
        ]
        for old, new in pairwise(timed):
            if (overlap := _overlap_s(facts, answers, old, new)) is None:
                continue
            proven, possible = overlap
            worst = (max(worst[0], proven), max(worst[1], possible))
            rows.append(
                {
                    "group": group,
                    "terms": [old.number, new.number],
                    "leaders": [old.leaders[0], new.leaders[0]],
                    "overlap": [proven, None if possible == inf else possible],
                }
            )
    findings.details["overlaps"] = rows
    if rows:
        findings.metrics["overlap s"] = worst


def _statuses_with_term_by_node(facts: Facts) -> dict[str, list[Status]]:
    """Return each node's status answers that name a term."""
    by_node: dict[str, list[Status]] = {}
    for status in facts.observed.statuses or facts.observed.appointed:
        if status.answered and status.term is not None:
            by_node.setdefault(status.node, []).append(status)
    return by_node


def _overlap_s(facts: Facts, answers: Mapping[str, list[Status]], old: Term, new: Term) -> tuple[float, float] | None:
    """Return for how many seconds the leaders of two terms both called themselves leader, at least and at most. None
    if the same node led both, or if their times are not known."""
    if (
        old.leaders == new.leaders
        or old.last_led_at is None
        or new.first_led_at is None
        or new.may_have_led_from is None
    ):
        return None
    proven_ns = max(0, old.last_led_at - new.first_led_at)
    old_ended_by = _surely_deposed_at(facts, answers.get(old.leaders[0], []), old, old.last_led_at)
    new_began_after = _surely_not_leading_at(answers.get(new.leaders[0], []), new, new.first_led_at)
    if old_ended_by is None:
        return round(proven_ns / 1e9, 3), inf
    possible_ns = max(proven_ns, old_ended_by - new_began_after)
    return round(proven_ns / 1e9, 3), round(possible_ns / 1e9, 3)


def _surely_deposed_at(facts: Facts, answers: Sequence[Status], term: Term, after: int) -> int | None:
    """Return the first time from `after` on at which the leader of a term had given it up or was killed; None if
    nothing shows that. `answers` are those of this leader."""
    times = []
    for status in answers:
        is_in_later_term = (status.term or 0) > term.number
        if status.asked_at >= after and (status.role != "leader" or is_in_later_term):
            times.append(status.time)
    kills = [fault for fault in facts.windows if fault.only_kills and term.leaders[0] in fault.targets]
    times += [kill.inject_end for kill in kills if kill.inject_end >= after]
    return min(times, default=None)


def _surely_not_leading_at(answers: Sequence[Status], term: Term, before: int) -> int:
    """Return the last time until `before` at which the leader of a term did not lead it yet; 0 if no answer shows
    that. `answers` are those of this leader."""
    times = []
    for status in answers:
        is_in_earlier_term = (status.term or 0) < term.number
        if status.time <= before and (status.role != "leader" or is_in_earlier_term):
            times.append(status.asked_at)
    return max(times, default=0)


def _has_terms(facts: Facts) -> bool:
    """Tell whether the groups of a run elect their leaders themselves, one for each term."""
    abilities = facts.history.meta.abilities
    return abilities.one_leader_per_term and (abilities.durable_terms or has_reported_terms(facts))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_leaders,
    question="Does each term have one leader, and does a deposed leader stop acknowledging?",
    runs="required where groups elect one leader for each term: RocketMQ's modes `dledger` and `controller`",
    applies=_has_terms,
    required_if=lambda meta: meta.abilities.durable_terms,
    findings={
        "two-leaders-one-term": "Two nodes led the same term.",
        "term-regression": "A node that kept its store reports an older term than before.",
        "double-vote": "A node voted twice in one term.",
        "forgotten-vote": "A node that had voted says in the same term that it has not.",
        "stale-ack": "A leader acknowledged a send that began after a later term had acknowledged one.",
        "impossible-ack": "A node acknowledged a send while it could not reach enough replicas.",
        "stale-ack-weak": "Note: a deposed leader gave a weaker answer.",
        "impossible-ack-weak": "Note: the in-sync set may have shrunk to the {leader} while the send waited.",
    },
)
