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
    findings.details["terms"] = [_term_row(term) for group in sorted(terms) for term in terms[group]]
    findings.counts["terms"] = sum(len(of_group) for of_group in terms.values())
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
    terms = timeline(evidence)
    findings.details["terms"] = [_term_row(term) for group in sorted(terms) for term in terms[group]]
    findings.counts["terms"] = sum(len(of_group) for of_group in terms.values())
    if not judged:
        findings.judged_nothing = "no leader reported a term twice before a fault that may lose terms"
    return findings.record()


def _term_row(term: Term) -> dict[str, Any]:
    """Return a row for the report's table of terms."""
    row: dict[str, Any] = {"group": term.group, "term": term.number, "leader": ", ".join(term.leaders)}
    if len(term.leaders) > 1:
        row["disputed"] = True
    row["first"] = _seconds(term.first)
    row["last"] = _seconds(term.last)
    row["acknowledged"] = term.acks
    row["evidence"] = ", ".join(term.kinds)
    return row


def _seconds(time_ns: int | None) -> float | None:
    return None if time_ns is None else round(time_ns / 1e9, 3)


def _add_doubts(facts: Facts, acks: Acks, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Add what is missing for a verdict. If some node was not asked all the time, a second leader could go unseen."""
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
    strong = acks.strong
    unattributed = int(np.count_nonzero(strong & ((acks.term < 0) | (acks.node < 0))))
    if unattributed and meta.abilities.acknowledgements_name_term and not meta.invisible_ns:  # a proxy hides the node
        findings.doubt(
            f"{unattributed} of {int(strong.sum())} SEND_OK do not tell which node gave them, and in which term"
        )
    if count := facts.observed.unreadable.get("election", 0):
        findings.doubt(f"{count} election events could not be read")
    for window in facts.windows:
        if not has_unknown_cut(window):
            continue
        is_during_fault = (acks.begin >= window.inject_end) & (acks.end <= window.heal_begin)
        if (strong & is_during_fault).any():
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
        findings.found(Anomaly("two-leaders-one-term", Severity.VIOLATION, text, group, ops=ops, core=ops))


def _when(claim: Claim) -> str:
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
        findings.found(Anomaly("double-vote", Severity.VIOLATION, text, group, ops=ops, core=ops))


def _may_have_lost_store_between(facts: Facts, one: _Vote, other: _Vote) -> bool:
    """Tell whether a node lost its store between two of its votes, or at all if their times are not known."""
    store_losses = _lost_store(facts, one.voter.node)
    if one.time is None or other.time is None:
        return bool(store_losses)
    earlier, later = sorted((one.time, other.time))
    return any(earlier <= lost_at <= later for lost_at in store_losses)


def _report_forgotten_votes(facts: Facts, findings: Findings) -> None:
    """Report nodes that forgot their vote while they were still in its term (Raft, figure 2: votedFor).

    Such a node may vote again, whether or not a candidate asks it to before the term is over.
    """
    given: dict[tuple[str, str, int], list[tuple[int, str, int]]] = {}  # (time of the evidence, candidate, event)
    for vote in _votes(facts):
        if vote.candidate and vote.time is not None:
            given.setdefault(vote.voter, []).append((vote.time, vote.candidate, vote.event))
    reported: set[tuple[str, str, int]] = set()
    for status in facts.observed.statuses:
        key = (status.group, status.node, status.term if status.term is not None else -1)
        if status.vote != "" or key in reported or key not in given:
            continue
        when, to, index = min(given[key])
        if when >= status.asked or any(when <= lost_at <= status.time for lost_at in _lost_store(facts, status.node)):
            continue
        reported.add(key)
        text = (
            f"{status.node} of {status.group} gave its vote of term {status.term} to {to} at "
            f"{seconds_text(when)}, and at "
            f"{seconds_text(status.time)}, still in that term, it has voted for nobody: it forgot its vote"
        )
        ops = tuple(sorted({index, status.index}))
        findings.found(Anomaly("forgotten-vote", Severity.VIOLATION, text, status.group, ops=ops, core=ops))


def _lost_store(facts: Facts, node: str) -> list[int]:
    """Return the sorted times by which faults had destroyed a node's store, and with it its term and its vote."""
    return sorted(w.inject_end for w in facts.windows if w.has(*TAKES_STORE) and node in w.targets)


def _report_term_regressions(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report nodes that were in a lower term than before, in any incarnation that still had its store."""
    by_node: dict[str, list[tuple[int, int, int, int]]] = {}
    for status in facts.observed.statuses:
        if status.answered and status.term is not None:
            by_node.setdefault(status.node, []).append((status.asked, status.time, status.term, status.index))
    for ballot in facts.observed.ballots:
        if ballot.time is not None:
            by_node.setdefault(ballot.node, []).append((ballot.time, ballot.time, ballot.term, ballot.index))
    for node in sorted({*by_node, *acks.nodes}):
        rows = by_node.get(node, [])
        low, high, term, index = (np.array([row[n] for row in rows], dtype=np.int64) for n in range(4))
        number = acks.nodes.index(node) if node in acks.nodes else -2
        mine = np.flatnonzero((acks.node == number) & (acks.term >= 0))
        low = np.concatenate([low, acks.begin[mine]])
        high = np.concatenate([high, acks.end[mine]])
        term = np.concatenate([term, acks.term[mine]])
        index = np.concatenate([index, facts.history.sends.returned[acks.row[mine]]])
        store_losses = _lost_store(facts, node)
        life = np.searchsorted(np.array(store_losses, dtype=np.int64), low, side="right")
        for part in range(len(store_losses) + 1):
            same_store = np.flatnonzero(life == part)
            best, holder = prefix_maximum(high[same_store], term[same_store], low[same_store])
            bad = np.flatnonzero(best > term[same_store])
            for place in bad[:KEPT_PER_TYPE].tolist():
                now = int(same_store[place])
                before = int(same_store[holder[place]])
                text = (
                    f"{node} was in term {int(term[before])} at {seconds_text(int(high[before]))} and in term "
                    f"{int(term[now])} after {seconds_text(int(low[now]))}: it forgot its term"
                )
                ops = (int(index[before]), int(index[now]))
                findings.found(Anomaly("term-regression", Severity.VIOLATION, text, node, ops=ops, core=ops))
            findings.more("term-regression", Severity.VIOLATION, len(bad) - KEPT_PER_TYPE)


def _report_logged_term_regressions(facts: Facts, findings: Findings) -> None:
    """Report a term that falls from one line of a node's election log to the next, among the lines without a time."""
    logs: dict[str, list[tuple[int, int]]] = {}
    for ballot in facts.observed.ballots:
        if ballot.time is None:
            logs.setdefault(ballot.node, []).append((ballot.term, ballot.index))
    for node, lines in sorted(logs.items()):
        if _lost_store(facts, node):
            continue
        for (earlier, earlier_event), (later, later_event) in pairwise(lines):
            if later < earlier:
                text = f"the log of {node} tells of term {earlier}, and after that of term {later}"
                ops = (earlier_event, later_event)
                findings.found(Anomaly("term-regression", Severity.VIOLATION, text, node, ops=ops, core=ops))


def _promises(facts: Facts, acks: Acks) -> Mask:
    """Mark the acknowledgements that promise replication. In a Raft group every one does, whatever level was
    recorded."""
    levels = list(facts.history.acks)
    replicated = facts.history.sends.ack[acks.row] == (levels.index("replicated") if "replicated" in levels else -2)
    marked: Mask = acks.strong & (replicated | facts.history.meta.abilities.commits_by_majority)
    return marked


def _report_stale_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report sends that an earlier term acknowledged although they began after a later term had acknowledged a send."""
    promised = _promises(facts, acks)
    longest = 0
    for number, group in enumerate(acks.groups):
        mine = np.flatnonzero((acks.group == number) & (acks.term >= 0))
        best, holder = prefix_maximum(acks.after[mine], acks.term[mine], acks.before[mine])
        bad = np.flatnonzero(best > acks.term[mine])
        for strong in (True, False):
            kind, severity = ("stale-ack", Severity.VIOLATION) if strong else ("stale-ack-weak", Severity.NOTE)
            stale_rows = bad[promised[mine[bad]] == strong]
            for place in stale_rows[:KEPT_PER_TYPE].tolist():
                now = int(acks.row[mine[place]])
                before = int(acks.row[mine[holder[place]]])
                text = (
                    f"{send_text(facts.history, now)}, but term {int(best[place])} of {group} had acknowledged "
                    f"before it began: {send_text(facts.history, before)}"
                )
                sends = facts.history.sends
                core = tuple(sorted(int(i) for r in (before, now) for i in (sends.invoked[r], sends.returned[r])))
                findings.found(Anomaly(kind, severity, text, group, ops=core, core=core))
            findings.more(kind, severity, len(stale_rows) - KEPT_PER_TYPE)
        if len(bad):
            longest = max(longest, int((acks.begin[mine[bad]] - acks.end[mine[holder[bad]]]).max()))
    if longest:
        findings.metrics["deposed leader acknowledged for s"] = round(longest / 1e9, 3)


def _report_impossible_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report promises of m copies that were given while fewer than m - 1 other replicas could be reached."""
    promised = _promises(facts, acks)
    for number, node in enumerate(acks.nodes):
        rows = np.flatnonzero((acks.node == number) & promised)
        group = facts.history.meta.group_of_node(node)
        if not len(rows) or group is None:
            continue
        peers = _possible_peers(facts, group, node)
        needed = _promised_copies(facts, group)
        possible = np.zeros(len(rows), dtype=np.int64)
        for peer in peers:
            possible += ~_inside(surely_unreachable(facts, node, peer), acks.begin[rows], acks.end[rows])
        was_down = _inside(surely_down(facts, node), acks.begin[rows], acks.end[rows])
        bad = np.flatnonzero((possible < needed - 1) & ~was_down)
        kind = "impossible-ack"
        severity = Severity.VIOLATION
        if facts.history.meta.elects(group) == "in-sync":
            kind = "impossible-ack-weak"
            severity = Severity.NOTE
        for place in bad[:KEPT_PER_TYPE].tolist():
            row = int(acks.row[rows[place]])
            window = next((w for w in facts.windows if w.inject_end <= acks.begin[rows[place]] <= w.heal_begin), None)
            text = (
                f"{send_text(facts.history, row)}: that promises {needed} copies, but {node} could reach "
                f"{int(possible[place])} other replica(s) all that time"
            )
            sends = facts.history.sends
            core = (int(sends.invoked[row]), int(sends.returned[row]))
            ops = (*core, *(window.ops if window is not None else ()))
            findings.found(
                Anomaly(kind, severity, text, group, ops=tuple(sorted(ops)),
                        core=tuple(sorted(ops)), fault=window.id if window is not None else None)
            )  # fmt: skip
        findings.more(kind, severity, len(bad) - KEPT_PER_TYPE)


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


def _inside(spans: Sequence[tuple[int, int]], begin: Int, end: Int) -> Mask:
    """Mark the intervals that lie wholly inside one of the (disjoint, sorted) spans."""
    if not spans:
        return np.zeros(len(begin), dtype=bool)
    lows = np.array([span[0] for span in spans], dtype=np.int64)
    highs = np.array([span[1] for span in spans], dtype=np.int64)
    place = np.searchsorted(lows, begin, side="right") - 1
    inside: Mask = (place >= 0) & (end <= highs[np.maximum(place, 0)])
    return inside


def _measure_overlaps(facts: Facts, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Measure for how long a deposed leader still called itself leader: from what is proven to what is possible."""
    answers: dict[str, list[Status]] = {}
    for status in facts.observed.statuses or facts.observed.appointed:
        if status.answered and status.term is not None:
            answers.setdefault(status.node, []).append(status)
    rows: list[dict[str, Any]] = []
    worst = (0.0, 0.0)
    for group in sorted(terms):
        timed = [t for t in terms[group] if t.first is not None and t.last is not None and len(t.leaders) == 1]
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


def _overlap_s(facts: Facts, answers: Mapping[str, list[Status]], old: Term, new: Term) -> tuple[float, float] | None:
    """Return for how many seconds the leaders of two terms both called themselves leader, at least and at most. None
    if the same node led both, or if their times are not known."""
    if old.leaders == new.leaders or old.last is None or new.first is None or new.begun is None:
        return None
    proven = max(0, old.last - new.first)
    ended = _surely_deposed_at(facts, answers.get(old.leaders[0], []), old, old.last)
    begun = _surely_not_leading_at(answers.get(new.leaders[0], []), new, new.first)
    return round(proven / 1e9, 3), inf if ended is None else round(max(proven, ended - begun) / 1e9, 3)


def _surely_deposed_at(facts: Facts, answers: Sequence[Status], term: Term, after: int) -> int | None:
    """Return the first time from `after` on at which the leader of a term had given it up or was killed; None if
    nothing shows that. `answers` are those of this leader."""
    times = []
    for status in answers:
        is_in_later_term = (status.term or 0) > term.number
        if status.asked >= after and (status.role != "leader" or is_in_later_term):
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
            times.append(status.asked)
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
