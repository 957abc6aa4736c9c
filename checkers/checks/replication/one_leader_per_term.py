"""The check one-leader-per-term: does every term have one leader, and does a deposed leader stop acknowledging?

Two leaders at one time are normal while an old one that is cut off has not noticed the new one, as long as their terms
differ; `leader_overlap_times` measures that overlap. Violations are two leaders in one term, a term that goes back, a
vote given twice or forgotten (`forgotten_terms_and_votes`), and a promise by a leader that had been replaced, or that
could not have reached enough replicas (Raft, sections 5.2 and 5.4; election safety). Takes O(n log n) time in
acknowledged sends.

Where controllers appoint masters, terms are their epochs. Replicas do not vote there, and no answer carries its epoch.
The check then asks whether an epoch had two masters, and whether the terms in a broker's log go back.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

import msgspec
import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.fault_exemptions import exemption_by_faults, report_unless_excused
from checkers.checks.replication.forgotten_terms_and_votes import (
    double_votes,
    forgotten_votes,
    logged_term_regressions,
    report_term_regressions,
)
from checkers.checks.replication.impossible_acknowledgements import (
    IMPOSSIBLE_ACK_FINDINGS,
    report_impossible_acknowledgements,
)
from checkers.checks.replication.leader_acknowledgements import report_stale_acknowledgements
from checkers.checks.replication.leader_overlap_times import measure_overlaps
from checkers.checks.replication.reported_leaders import confirmed_leaders, has_reported_terms
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.term_leaders import Acks, Claim, Term, acknowledgements, claims, timeline
from checkers.facts.machine.stalls import excused_ns
from checkers.facts.observations import status_gap_texts
from checkers.facts.service.serving_conditions import has_unknown_cut
from checkers.facts.text import seconds_text
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity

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
    measure_overlaps(facts, terms_by_group, findings)
    _record_terms(terms_by_group, findings)
    _count_evidence(facts, findings)
    _report_missing_evidence(facts, acks, terms_by_group, findings)


def _report_violations(facts: Facts, acks: Acks, leadership_claims: Sequence[Claim], findings: Findings) -> None:
    """Report every breach of the rules for leaders, votes, terms and acknowledgements."""
    for first, second in _rival_leaders(leadership_claims):
        findings.found(_two_leaders_anomaly(first, second))
    report_unless_excused(facts, findings, double_votes(facts))
    report_unless_excused(facts, findings, forgotten_votes(facts))
    report_term_regressions(facts, acks, findings)
    report_unless_excused(facts, findings, logged_term_regressions(facts))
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
