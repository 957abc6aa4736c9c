"""Finds when a restarted broker was in the routes again. Until then neither clients nor its master may know of it.

A broker of Apache RocketMQ 5.5.1 often omits the registration at its start, and registers only by its timer.
"""

from __future__ import annotations

from checkers.facts.facts import Facts
from checkers.facts.observations import Route


def registered_at(facts: Facts, node: str, started: int, ready: int) -> int:
    """Return when a restarted broker was first listed by a name server, given when it `started` and when it was
    `ready`.

    The result is no earlier than `ready`, and no later than the timer of registrations allows. It is `ready` itself for
    a node that had not answered by then or is in no group, and in a run that has recorded no routes.
    """
    meta = facts.history.meta
    routes = facts.observed.routes
    if not routes or meta.group_of_node(node) is None:
        return ready
    if not facts.answers.statuses(node, started, ready + 1):
        return ready
    timer_deadline = ready + round(meta.routing.up_s * 1e9)
    listing_times = (route.time for route in routes if route.asked_at > started and _lists_node(route, node))
    first_listed = next(listing_times, timer_deadline)
    return max(ready, min(first_listed, timer_deadline))


def _lists_node(route: Route, node: str) -> bool:
    return any(node in listing.brokers.values() for listing in route.groups.values())
