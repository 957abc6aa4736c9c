"""Tells whether `lab search` can cause a leader failover with the user's options, and which options would let it.

Without a failover, valid runs say nothing about elections and promotions, although the cluster has them.
"""

import contextlib
import shlex
from collections.abc import Callable, Mapping
from typing import Any, Final

from checkers.declarations.claims import ELECTED
from checkers.declarations.remedy import REPLICAS, Remedy, combined
from lab.errors import PlanError, SetupError
from lab.plan.schedules.tolerated_faults import Envelope
from lab.stages.checking.remedied import with_changes

Tables = Mapping[str, Any]
TOPOLOGIES: Final = (Remedy(), Remedy(topology={REPLICAS: "3"}), Remedy(topology={REPLICAS: "2"}))
"""The user's own first. Elections may need three replicas, and a safe promotion a pair."""


def has_failover(envelope: Envelope) -> bool:
    """Return whether a search may make another replica the leader, by an election or a promotion."""
    return envelope.claims.successor_has_all or any(operation.has_own_runs for operation in envelope.operations)


def change_for_failover(tables: Tables, envelope_of: Callable[[Tables], Envelope]) -> Remedy:
    """Return the change with which a search of these tables has a failover; an empty one if none is known.

    `envelope_of` checks changed tables, and may raise PlanError or SetupError.
    """
    for topology in TOPOLOGIES:
        with contextlib.suppress(PlanError, SetupError):
            to_copy = envelope_of(with_changes(tables, topology.changes)).claims.to_copy
            change = combined([topology, to_copy or Remedy()])
            if has_failover(envelope_of(with_changes(tables, change.changes))):
                return Remedy.from_table(change.changes)
    return Remedy()


def render_no_failover(envelope: Envelope, change: Remedy, command: str) -> tuple[str, ...]:
    """Return the lines which say that a search has no failover, with its `command` after the `change` that gives it
    one. There are none for a system that has no failover with any known settings."""
    claims = envelope.claims
    could_fail_over = claims.replicas > 1 and claims.successor in (*ELECTED, "by-hand")
    if not could_fail_over and not change:
        return ()
    reason = "the next leader may lack acknowledged messages" if could_fail_over else "no replica could take over"
    statement = f"This search has no failover, since with these settings {reason}."
    return (f"{statement} This one has:", f"  {command} {shlex.join(change.arguments())}") if change else (statement,)
