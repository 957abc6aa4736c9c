"""Decides whether a cluster's settings guarantee that a failure, such as a killed leader, loses no acknowledged send.

There is a rule for each failure scenario of `lab audit` and `lab assess`, and it also says why.
"""

from collections.abc import Callable
from dataclasses import dataclass

from msgspec.structs import replace

from checkers.declarations.claims import Claims
from lab.apps.fault_steps.faults import KILL
from lab.plan.schedules.tolerated_faults import Reach, envelope_for, family_of


@dataclass(frozen=True, slots=True)
class Promised:
    """`why` has the sentences from which follows whether the promise `holds`."""

    holds: bool
    why: str


PromiseRule = Callable[[Claims], Promised]


def always(why: str) -> PromiseRule:
    """Return the rule for an event that no setting excuses."""
    return lambda _: Promised(True, why)


def on_one_node(kind: str) -> PromiseRule:
    """Return the rule for a fault of a single broker; `kind` has {} in place of its target."""
    return lambda claims: _by_copies(claims, _reach(kind, claims) in (Reach.ANY, Reach.ONE))


def on_all_nodes(kind: str) -> PromiseRule:
    """Return the rule for a fault of all brokers."""
    return lambda claims: _by_copies(claims, _reach(kind, claims) is Reach.ANY)


def on_follower(kind: str) -> PromiseRule:
    """Return the rule for a fault of a node that follows, but that may lead other partitions, or promote itself."""

    def rule(claims: Claims) -> Promised:
        if claims.spreads_leaders or claims.may_split:
            return on_one_node(kind)(claims)
        return Promised(True, "The leader has every acknowledged message, and does not fail.")

    return rule


def with_quick_restart(claims: Claims) -> Promised:
    """A leader that may go on leading must itself keep every message, whatever its followers have."""
    of_kill = on_one_node(KILL)(claims)
    if claims.successor == "leaderless" or claims.restart_forces_election:
        return of_kill
    if not claims.written:
        return Promised(
            False, "A restarted leader may go on leading without the messages that were only in its memory."
        )
    if claims.leads_after_restart:
        return Promised(True, "The leader writes a message before it acknowledges it, and leads again after a restart.")
    return of_kill


def with_lagging_followers(claims: Claims) -> Promised:
    """The leader must never acknowledge alone, and its successor must be a replica that has everything."""
    return _by_copies(claims, claims.copies > 1 and claims.successor_has_all)


def with_late_acknowledgement(claims: Claims) -> Promised:
    """What a dead consumer held comes again only if it was not acknowledged yet."""
    if claims.to_acknowledge_late:
        return Promised(False, "A message may count as consumed before it is handled.")
    return Promised(True, "A message counts as consumed only after it is handled.")


def _reach(kind: str, claims: Claims) -> Reach | None:
    return envelope_for(replace(claims, untried_faults={})).reach.get(family_of(kind.format("leader")))


def _by_copies(claims: Claims, holds: bool) -> Promised:
    return Promised(holds, " ".join(envelope_for(claims).premises))
