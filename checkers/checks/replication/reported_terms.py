"""Who led which term, where the only evidence is what nodes report about themselves? A part of C8.

Such a status may have read the role and the term with two requests, between which the node was deposed. It may also
have the term of the last committed message, which a new leader has yet to replace. So a node has led a term only if two
answers in a row say so, and its log has grown between them. Term 0 stands for a status without a term.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.observations import Status
from checkers.facts.term_leaders import STATUS, Claim


def has_reported_terms(facts: Facts) -> bool:
    """Tell whether any leader has reported a term."""
    return any(status.leads and status.term for status in facts.observed.statuses)


def confirmed_leaders(facts: Facts) -> list[Claim]:
    """Return one `Claim` for each term that a node is proven to have led, ordered by group, term and time.

    The proof is two successive statuses as the leader of that term, between which its log grew (if it reports that).
    """
    answers: dict[tuple[str, str], list[Status]] = {}
    for status in facts.observed.statuses:
        answers.setdefault((status.group, status.node), []).append(status)
    evidence: dict[tuple[str, int, str], Claim] = {}
    for (group, node), statuses in answers.items():
        for term, earlier, later in _pairs_that_prove_leadership(statuses):
            key = (group, term, node)
            first = (earlier.asked_at, earlier.time)
            last = (later.asked_at, later.time)
            if key in evidence:
                evidence[key] = replace(evidence[key], last=last, count=evidence[key].count + 1)
            else:
                evidence[key] = Claim(group, term, node, STATUS, first, last, count=1, ops=(earlier.index, later.index))
    return sorted(evidence.values(), key=lambda claim: (claim.group, claim.term, claim.first))


def _pairs_that_prove_leadership(statuses: Sequence[Status]) -> Iterator[tuple[int, Status, Status]]:
    """Yield (term, earlier, later) for successive statuses of one node as the leader of the same term. If the node
    reports the end of its log, that must have grown between them."""
    reports_log_end = any(status.end for status in statuses)
    for earlier, later in pairwise(statuses):
        leads_same_term = earlier.leads and later.leads and earlier.term == later.term
        has_log_grown = (later.end or 0) > (earlier.end or 0)
        if earlier.term and leads_same_term and (has_log_grown or not reports_log_end):
            yield earlier.term, earlier, later


def without_forgotten_terms(facts: Facts, evidence: Sequence[Claim]) -> list[Claim]:
    """Return the evidence from before the first fault that may have made nodes forget their terms and votes. After
    that fault, the number of a term may be used again."""
    forgotten_at = min((w.inject_begin for w in facts.windows if _may_lose_terms(facts, w)), default=None)
    return [claim for claim in evidence if forgotten_at is None or (claim.first and claim.first[1] < forgotten_at)]


def _may_lose_terms(facts: Facts, window: Window) -> bool:
    """Tell whether a fault may make a node forget its term and vote, given the durability that the system claims."""
    claims = facts.history.meta.claims
    return (
        window.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE)
        or (window.has(Effect.LOSES_UNSYNCED) and not claims.synced)
        or (window.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS) and not claims.written)
    )
