"""Prepares the rows above the charts of a run's HTML report: the leaders of each replica group, and the faults."""

from collections.abc import Iterator, Sequence
from typing import Any

from checkers.facts.facts import Facts
from checkers.facts.leaders.leaderships import leaderships
from checkers.facts.leaders.term_leaders import Term, acknowledgements, claims, timeline
from checkers.text.escaping import clipped
from checkers.text.formatting import term_text


def _seconds(time: int) -> float:
    return time / 1e9


def faults(facts: Facts) -> list[dict[str, Any]]:
    """Return the faults in their order. `sure` is the time span in which a fault was certainly in effect; a permanent
    fault has no end (`to` is None)."""
    return [
        {
            "id": clipped(fault.id),
            "title": clipped(fault.title),
            "targets": [clipped(name) for name in fault.targets],
            "on": ", ".join(map(clipped, fault.targets)) or ("all" if fault.is_injection_proven else "no known node"),
            "from": _seconds(fault.inject_begin),
            "to": _seconds(fault.heal_end) if fault.heal_seen or not fault.permanent else None,
            "sure": [_seconds(fault.inject_end), _seconds(fault.heal_begin)],
            "healed": fault.heal_seen,
            "cuts": bool(fault.cut),
            "proven": fault.is_injection_proven and (fault.is_healing_proven or fault.permanent),
        }
        for fault in facts.faults
    ]


def leaders(facts: Facts) -> list[dict[str, Any]]:
    """Return for each group that has leaders their sequence, each with the time span in which it was observed. `term`
    is empty in a system without terms."""
    meta = facts.history.meta
    if meta.abilities.acknowledgements_name_term or meta.abilities.durable_terms:
        by_group = {
            group: _by_terms(terms) for group, terms in timeline(claims(facts, acknowledgements(facts))).items()
        }
    else:
        by_group = {group: _by_status(facts, group) for group in meta.groups if meta.elects(group) != "leaderless"}
    return [{"group": clipped(group), "spans": list(spans)} for group, spans in by_group.items()]


def _by_terms(terms: Sequence[Term]) -> Iterator[dict[str, Any]]:
    for term in terms:
        begin = term.first_served_at if term.first_served_at is not None else term.first_led_at
        end = term.last_served_at if term.last_served_at is not None else term.last_led_at
        if begin is not None and end is not None:
            yield _span(", ".join(term.leaders), term_text(term.number), begin, end)


def _by_status(facts: Facts, group: str) -> Iterator[dict[str, Any]]:
    reported = leaderships(facts, group)
    has_terms = any(leader.term for leader in reported)
    for leader in reported:
        yield _span(leader.node, term_text(leader.term) if has_terms else "", leader.first, leader.last)


def _span(node: str, term: str, begin: int, end: int) -> dict[str, Any]:
    return {"node": clipped(node), "term": term, "from": _seconds(begin), "to": _seconds(end)}
