"""The check one-leader-per-term: does every term have one leader, and does a deposed leader stop acknowledging?

Two leaders at one time are normal while an old one that is cut off has not noticed the new one, as long as their terms
differ; that overlap is measured. Violations are two leaders in one term, a term that goes back, a vote given twice or
forgotten, and a promise by a leader that had been replaced, or that could not have reached enough replicas (Raft,
sections 5.2 and 5.4; election safety). Takes O(n log n) time in acknowledged sends.

Where controllers appoint masters, terms are their epochs. Replicas do not vote there, and no answer carries its epoch.
The check then asks whether an epoch had two masters, and whether the terms in a broker's log go back.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from math import inf
from typing import Any, Final, NamedTuple

import msgspec
import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.fault_exemptions import exemption_by_faults, report_unless_excused, store_losses
from checkers.checks.replication.impossible_acknowledgements import (
    IMPOSSIBLE_ACK_FINDINGS,
    report_impossible_acknowledgements,
)
from checkers.checks.replication.leader_acknowledgements import report_stale_acknowledgements, term_decreases
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.term_leaders import STATUS, Acks, Claim, Term, acknowledgements, claims, timeline
from checkers.facts.machine.stalls import excused_ns
from checkers.facts.observations import Status, status_gap_texts
from checkers.facts.service.serving_conditions import has_unknown_cut
from checkers.facts.text import seconds_text
from checkers.history.columns import Int, Mask
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type

NAME: Final = CheckCode.ONE_LEADER_PER_TERM
TITLE: Final = "one leader a term, and deposed ones are silent"


def check_leaders(facts: Facts) -> Record:
    """Check that each term has one leader, that nodes keep their terms and votes, and that a deposed or isolated leader
    acknowledges nothing."""
    findings = Findings(NAME, TITLE)
    findings.told_first = "term-regression"
    abilities = facts.history.meta.abilities
    shows_only_reported_terms = abilities.one_leader_per_term and not abilities.durable_terms
    if shows_only_reported_terms:  # and neither votes nor the term of an acknowledgement
        _judge_reported_terms(facts, findings)
    else:
        _judge_all_evidence(facts, findings)
    return findings.record()


def _judge_all_evidence(facts: Facts, findings: Findings) -> None:
    """Judge and record who led which term, by the nodes' statuses, election logs and acknowledgements."""
    acks = acknowledgements(facts)
    leadership_claims = claims(facts, acks)
    terms_by_group = timeline(leadership_claims)
    _report_violations(facts, acks, leadership_claims, findings)
    _measure_overlaps(facts, terms_by_group, findings)
    _record_terms(terms_by_group, findings)
    _count_evidence(facts, findings)
    _report_missing_evidence(facts, acks, terms_by_group, findings)


def _report_violations(facts: Facts, acks: Acks, leadership_claims: Sequence[Claim], findings: Findings) -> None:
    """Report every breach of the rules for leaders, votes, terms and acknowledgements."""
    for first, second in _rival_leaders(leadership_claims):
        findings.found(_two_leaders_anomaly(first, second))
    report_unless_excused(facts, findings, _double_votes(facts))
    report_unless_excused(facts, findings, _forgotten_votes(facts))
    _report_term_regressions(facts, acks, findings)
    report_unless_excused(facts, findings, _logged_term_regressions(facts))
    report_stale_acknowledgements(facts, acks, findings)
    report_impossible_acknowledgements(facts, acks, findings)


def _count_evidence(facts: Facts, findings: Findings) -> None:
    """Record how many status answers, lines of election logs and votes the check has seen."""
    statuses = facts.observed.statuses or facts.observed.appointed  # of elected leaders, or else of appointed ones
    findings.counts["status answers"] = sum(status.answered for status in statuses)
    findings.counts["election log lines"] = len(facts.observed.ballots)
    findings.counts["votes granted"] = sum(ballot.event == "granted" for ballot in facts.observed.ballots)


def _judge_reported_terms(facts: Facts, findings: Findings) -> None:
    """Report terms that two nodes claimed to lead, each in two statuses in a row."""
    leaders = confirmed_leaders(facts)
    judged = []
    for first, second in _rival_leaders(leaders):
        violation = _two_leaders_anomaly(first, second)
        judged.append((violation, forgotten_term_exemption(facts, violation.type, leaders, first, second)))
    report_unless_excused(facts, findings, judged)
    _record_terms(timeline(leaders), findings)
    if not leaders:
        findings.judged_nothing = "no leader reported a term twice"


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
    row["first"] = _rounded_seconds(term.first_led_at)
    row["last"] = _rounded_seconds(term.last_led_at)
    row["acknowledged"] = term.acks
    row["evidence"] = ", ".join(term.kinds)
    return row


def _rounded_seconds(time_ns: int | None) -> float | None:
    """Convert nanoseconds to seconds with three decimals; an unknown time stays None."""
    return None if time_ns is None else round(time_ns / 1e9, 3)


def _report_missing_evidence(facts: Facts, acks: Acks, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Make the check undecided (`doubt`) for each gap in the evidence that could hide a second leader."""
    meta = facts.history.meta
    span = facts.span
    if not meta.abilities.one_leader_per_term:
        findings.doubt(
            "terms are those of groups that elect, and the groups of this run do not promise one leader a term"
        )
    # Nodes whose status was not polled throughout the load; `excluded` ones were removed for good.
    for gap in status_gap_texts(
        facts.history, facts.observed, facts.drain.excluded, span.load_begin, span.load_end, partial(excused_ns, facts)
    ):
        findings.doubt(gap)
    for group in sorted(meta.groups):
        if not terms.get(group):
            findings.doubt(f"{group}: nothing shows who led which term")
        statuses = facts.observed.of_group(group)
        if without_term := sum(status.answered and status.term is None for status in statuses):
            findings.doubt(f"{group}: {without_term} status answers do not tell their term")
    _report_unattributed_acknowledgements(facts, acks, findings)  # those that name no node or no term
    if count := facts.observed.unreadable.get("election", 0):
        findings.doubt(f"{count} election events could not be read")
    _report_unknown_cuts(facts, acks, findings)  # network faults that do not record which links they cut


def _report_unattributed_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Make the check undecided if full acknowledgements lack the node or the term that the system should name."""
    is_send_ok = acks.strong
    lacks_origin = (acks.term < 0) | (acks.node < 0)
    count = int(np.count_nonzero(is_send_ok & lacks_origin))
    if count and _should_name_node_and_term(facts):
        findings.doubt(
            f"{count} of {int(is_send_ok.sum())} SEND_OK do not tell which node gave them, and in which term"
        )


def _should_name_node_and_term(facts: Facts) -> bool:
    """Tell whether the system names the origin of each acknowledgement, and no proxy hides it from the clients."""
    meta = facts.history.meta
    uses_proxy = bool(meta.invisible_ns)  # only clients behind a proxy have an invisibility timeout
    return meta.abilities.acknowledgements_name_term and not uses_proxy


def _report_unknown_cuts(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Make the check undecided if a send was fully acknowledged (`strong`) during a network fault that does not record
    which links it cut. Nobody can then tell whether the leader could reach its replicas."""
    for fault in facts.faults:
        if not has_unknown_cut(fault):
            continue
        is_during_fault = (acks.begin >= fault.inject_end) & (acks.end <= fault.heal_begin)
        if (acks.strong & is_during_fault).any():
            findings.doubt(f"{fault.kind} ({fault.id}) does not say what it cut, so promises made inside are unjudged")


def _rival_leaders(evidence: Sequence[Claim]) -> Iterator[tuple[Claim, Claim]]:
    """Yield the first two leaders of each term that had several. Each `Claim` is evidence that a node led a term."""
    by_term: dict[tuple[str, int], dict[str, Claim]] = {}  # {(group, term): {node: its first claim}}
    for claim in evidence:
        by_term.setdefault((claim.group, claim.term), {}).setdefault(claim.node, claim)
    for _, claim_by_node in sorted(by_term.items()):
        first, *others = claim_by_node.values()
        if others:
            yield first, others[0]


def _two_leaders_anomaly(first: Claim, second: Claim) -> Anomaly:
    """Return the violation for two nodes that led the same term."""
    text = (
        f"{first.group}: {first.node} led term {first.term} (by its {first.kind}{_first_led_at_text(first)}), "
        f"and so did {second.node} (by its {second.kind}{_first_led_at_text(second)})"
    )
    events = tuple(dict.fromkeys((*first.ops, *second.ops)))
    return Anomaly("two-leaders-one-term", Severity.VIOLATION, text, scope=first.group, ops=events, core=events)


def _first_led_at_text(claim: Claim) -> str:
    """Return " at <time>" for the time by which a node had first shown that it led; "" if that is unknown."""
    if claim.first is None:
        return ""
    _asked_at, answered_at = claim.first
    return f" at {seconds_text(answered_at)}"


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


def _double_votes(facts: Facts) -> Iterator[tuple[Anomaly, Exemption | None]]:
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


def _forgotten_votes(facts: Facts) -> Iterator[tuple[Anomaly, Exemption | None]]:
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


def _report_term_regressions(facts: Facts, acks: Acks, findings: Findings) -> None:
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


def _logged_term_regressions(facts: Facts) -> Iterator[tuple[Anomaly, Exemption | None]]:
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


def _measure_overlaps(facts: Facts, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Record for each change of leader how long the old and the new leader both called themselves leader.

    Statuses are only polled, so each overlap has a lower and an upper bound (least, most). Their maxima become a
    metric. Terms without known times or with several leaders are skipped.
    """
    statuses_by_node = _statuses_with_term_by_node(facts)
    rows: list[dict[str, Any]] = []
    maxima_s = (0.0, 0.0)  # (least, most)
    for group in sorted(terms):
        usable_terms = [
            term
            for term in terms[group]
            if term.first_led_at is not None and term.last_led_at is not None and len(term.leaders) == 1
        ]
        for old, new in pairwise(usable_terms):
            if (overlap := _overlap_s(facts, statuses_by_node, old, new)) is None:
                continue
            least_s, most_s = overlap
            maxima_s = (max(maxima_s[0], least_s), max(maxima_s[1], most_s))
            rows.append(
                {
                    "group": group,
                    "terms": [old.number, new.number],
                    "leaders": [old.leaders[0], new.leaders[0]],
                    "overlap": [least_s, None if most_s == inf else most_s],  # None: no end was seen
                }
            )
    findings.details["overlaps"] = rows
    if rows:
        findings.metrics["overlap s"] = maxima_s


def _statuses_with_term_by_node(facts: Facts) -> dict[str, list[Status]]:
    """Return each node's status answers that name a term."""
    by_node: dict[str, list[Status]] = {}
    for status in facts.observed.statuses or facts.observed.appointed:
        if status.answered and status.term is not None:
            by_node.setdefault(status.node, []).append(status)
    return by_node


def _overlap_s(
    facts: Facts, statuses_by_node: Mapping[str, list[Status]], old: Term, new: Term
) -> tuple[float, float] | None:
    """Return the (least, most) seconds for which an old and a new leader both called themselves leader.

    The upper bound is infinite if the old leader was never seen deposed. The result is None if the same node led both
    terms, or if a term's times are unknown.
    """
    if old.leaders == new.leaders or new.may_have_led_from is None:
        return None
    if old.last_led_at is None or new.first_led_at is None:
        return None
    # At least: from when the new one was first seen leading, until the old one was last seen leading.
    least_ns = max(0, old.last_led_at - new.first_led_at)
    # At most: from when the new one was last seen not leading, until the old one was first seen deposed.
    old_ended_by = _first_seen_deposed(facts, statuses_by_node, old, since=old.last_led_at)
    new_began_after = _last_seen_not_leading(statuses_by_node, new, until=new.first_led_at)
    most_ns = inf if old_ended_by is None else max(least_ns, old_ended_by - new_began_after)
    return round(least_ns / 1e9, 3), round(most_ns / 1e9, 3)


def _first_seen_deposed(
    facts: Facts, statuses_by_node: Mapping[str, list[Status]], term: Term, since: int
) -> int | None:
    """Return the first time from `since` on by which a term's leader had stepped down or was killed, or None."""
    (leader,) = term.leaders
    stepped_down_at = _step_down_times(statuses_by_node.get(leader, []), term.number, since)
    killed_at = [fault.inject_end for fault in facts.faults if fault.only_kills and leader in fault.targets]
    return min([*stepped_down_at, *(time for time in killed_at if time >= since)], default=None)


def _step_down_times(statuses: Sequence[Status], term: int, since: int) -> Iterator[int]:
    """Yield the times by which a node had stopped leading `term`: one for each status that shows another role or a
    later term. Statuses requested before `since` are ignored."""
    for status in statuses:
        is_in_later_term = (status.term or 0) > term
        if status.asked_at >= since and (status.role != "leader" or is_in_later_term):
            yield status.time  # the latest instant that the status can describe


def _last_seen_not_leading(statuses_by_node: Mapping[str, list[Status]], term: Term, until: int) -> int:
    """Return the last time at which a term's future leader reported another role or an older term; 0 if it never did.
    Only statuses that had arrived by `until` count."""
    (leader,) = term.leaders
    arrived = [status for status in statuses_by_node.get(leader, []) if status.time <= until]
    not_leading = [status for status in arrived if status.role != "leader" or (status.term or 0) < term.number]
    # The request is the earliest instant that a status can describe.
    return max((status.asked_at for status in not_leading), default=0)


def _has_terms(facts: Facts) -> bool:
    """Tell whether the check applies: the system promises one leader per term, and its nodes store or report terms."""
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
        "stale-ack-weak": "Note: a deposed leader gave a weaker answer.",
        **IMPOSSIBLE_ACK_FINDINGS,
    },
    phrases={
        "two-leaders-one-term": "second leader in one term",
        "term-regression": "term that went back",
        "double-vote": "second vote in one term",
        "forgotten-vote": "forgotten vote",
        "stale-ack": "acknowledgement by a deposed leader",
        "stale-ack-weak": "weaker answer by a deposed leader",
        "impossible-ack": "acknowledgement without enough replicas",
        "impossible-ack-weak": "acknowledgement while the in-sync set may have shrunk",
    },
)


# --- Who led which term, where the only evidence is what nodes report about themselves?
#
# Such a status may have read the role and the term with two requests, between which the node was deposed. It may also
# have the term of the last committed message, which a new leader has yet to replace. So a node has led a term only if
# two answers in a row say so, and its log has grown between them. Term 0 stands for a status without a term.


def has_reported_terms(facts: Facts) -> bool:
    """Tell whether any leader has reported a term."""
    return any(status.leads and status.term for status in facts.observed.statuses)


def confirmed_leaders(facts: Facts) -> list[Claim]:
    """Return one `Claim` for each term that a node is proven to have led, ordered by group, term and time.

    The proof is two successive statuses as the leader of that term, between which its log grew (if it reports that).
    """
    proven: list[Claim] = []
    for statuses in _statuses_by_replica(facts).values():
        proven += _claims_of_replica(statuses)
    return sorted(proven, key=lambda claim: (claim.group, claim.term, claim.first))


def _statuses_by_replica(facts: Facts) -> dict[tuple[str, str], list[Status]]:
    """Group all statuses by (group, node)."""
    by_replica: dict[tuple[str, str], list[Status]] = {}
    for status in facts.observed.statuses:
        by_replica.setdefault((status.group, status.node), []).append(status)
    return by_replica


def _claims_of_replica(statuses: Sequence[Status]) -> list[Claim]:
    """Return a record (`Claim`) for each term that one node provably led. A single status may have a stale role or
    term, so the proof is a pair of successive statuses as leader."""
    status_pairs_by_term: dict[int, list[tuple[Status, Status]]] = {}
    for term, earlier, later in _pairs_that_prove_leadership(statuses):
        status_pairs_by_term.setdefault(term, []).append((earlier, later))
    return [_claim_from(term, pairs) for term, pairs in status_pairs_by_term.items()]


def _claim_from(term: int, status_pairs: Sequence[tuple[Status, Status]]) -> Claim:
    """Summarise the evidence that a node led a term as one `Claim`.

    Each pair is two successive statuses of the node as leader, since a single status may have a stale role or term.
    """
    first_status, second_status = status_pairs[0]
    _, last_status = status_pairs[-1]
    return Claim(
        first_status.group,
        term,
        first_status.node,
        kind=STATUS,
        # A status describes some instant between its request and its answer.
        first=(first_status.asked_at, first_status.time),
        last=(last_status.asked_at, last_status.time),
        count=len(status_pairs),
        ops=(first_status.index, second_status.index),  # the events to cite; one pair is enough
    )


def _pairs_that_prove_leadership(statuses: Sequence[Status]) -> Iterator[tuple[int, Status, Status]]:
    """Yield (term, earlier, later) for successive statuses of one node as the leader of the same term.

    A new leader may report the old term until it commits a message, so its log must have grown between the two, if it
    reports a log end at all. A term or log end of 0 or None means "not reported".
    """
    reports_log_end = any(status.end for status in statuses)
    for earlier, later in pairwise(statuses):
        leads_same_term = earlier.leads and later.leads and earlier.term == later.term
        has_log_grown = (later.end or 0) > (earlier.end or 0)
        if earlier.term and leads_same_term and (has_log_grown or not reports_log_end):
            yield earlier.term, earlier, later


def forgotten_term_exemption(
    facts: Facts, finding: str, leaders: Sequence[Claim], first: Claim, second: Claim
) -> Exemption | None:
    """Return the exemption for two leaders of one term; None unless a fault that may lose terms came before the second.

    It has no evidence if a lower term among all `leaders` began after those faults and before the first of the two,
    since the disputed term was then new to every node.
    """
    earlier_faults = [fault for fault in facts.cluster_faults if fault.inject_begin <= _shown_at(second)]
    losses = [fault for fault in earlier_faults if _may_lose_terms(facts, fault)]
    exemption = exemption_by_faults(ExemptionKind.FORGOTTEN_TERM, finding, losses)
    if exemption is None:
        return None
    losses_end = max(map(end_of, losses))
    lower_terms = [claim for claim in leaders if claim.group == first.group and claim.term < first.term]
    if any(losses_end < _shown_at(claim) < _shown_at(first) for claim in lower_terms):
        return msgspec.structs.replace(exemption, evidence=())
    return exemption


def _shown_at(claim: Claim) -> int:
    """Return when the first status arrived that shows a node leading a term."""
    _asked_at, answered_at = claim.first or (0, 0)
    return answered_at


def _may_lose_terms(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a `fault` may make a node forget its term and vote.

    A system that promises to fsync (`synced`) keeps them when unsynced data is lost. One that promises to survive a
    kill (`written`) keeps them when its process ends. No promise covers a damaged store.
    """
    promises = facts.history.meta.claims
    return (
        fault.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE)
        or (fault.has(Effect.LOSES_UNSYNCED) and not promises.synced)
        or (fault.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS) and not promises.written)
    )
