"""Validates the names of failure scenarios in the options --only and --accept of `lab assess`."""

from collections.abc import Collection, Iterator, Sequence

from lab.advice.assessment.program_result import CONSUMER_START
from lab.advice.audit.catalogue import rules_by_id
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.catalogue import EVENTS
from lab.errors import PlanError
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from lab.stages.checking.checked_plan import NOWHERE, plan_to_show
from lab.systems.registry import driver_of


def refuse_unknown_events(known: Sequence[str], only: Collection[str], accepted: Collection[str]) -> None:
    """Raise PlanError with a line for each event name in --only or --accept that is not among the `known` ones.
    --accept also takes the ids of the audit."""
    named = [("--only", name) for name in only]
    named += [("--accept", name) for name in accepted if name != CONSUMER_START and not _is_of_audit(name)]
    mistakes = [
        f"{option}: no event is called {name!r}{nearest(name, known)}" for option, name in named if name not in known
    ]
    if mistakes:
        raise PlanError("\n".join(mistakes))


def _is_of_audit(accepted: str) -> bool:
    """Return whether a value of --accept names a rule of the audit or one of its findings, with or without topics."""
    name = accepted.partition(":")[0]
    return any(f"{name}-".startswith(f"{rule}-") for rule in rules_by_id())


def refuse_impossible_events(
    configurations: Sequence[Configuration], only: Collection[str], accepted: Collection[str], *, is_upgraded: bool
) -> None:
    """Raise PlanError if --only or --accept names an event that none of these clusters can have. This needs no server,
    so a typing error is refused before any download."""
    known = [event.name for event in EVENTS]
    if is_upgraded:
        known += ["upgrade", "rollback"]
    if unknown := [name for name in (*only, *accepted) if name not in known]:
        for configuration in configurations:
            known += _role_kill_events(configuration, unknown)
        refuse_unknown_events(known, only, accepted)


def _role_kill_events(configuration: Configuration, asked: Sequence[str]) -> Iterator[str]:
    """Yield the event name kill-ROLE, such as "kill-namesrv", for each role that the cluster has beside its brokers.

    If the roles are known only once the cluster has started, yield every name in `asked` that begins with "kill-", so
    that an event which may exist is not refused.
    """
    plan = plan_to_show(configuration.tables, NOWHERE)
    if driver_of(plan).knows_nodes(plan):
        topology = topology_of(plan)
        yield from (f"kill-{role}" for role in topology.further_roles)
    else:
        yield from (name for name in asked if name.startswith("kill-"))
