"""Works out who led which term where the only evidence is the nodes' own status, for the check one-leader-per-term.

Such a status may have read the role and the term with two requests, between which the node was deposed. It may also
have the term of the last committed message, which a new leader has yet to replace. So a node has led a term only if two
answers in a row say so, and its log has grown between them. Term 0 stands for a status without a term.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import STATUS, Claim
from checkers.facts.observations import Status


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
