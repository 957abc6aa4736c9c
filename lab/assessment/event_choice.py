"""Checks the names of events in --only and --accept."""

from collections.abc import Collection, Iterator, Sequence

from lab.assessment.program_result import CONSUMER_START
from lab.errors import PlanError
from lab.events import EVENTS
from lab.plan_checks.checked_plan import NOWHERE, plan_to_show
from lab.plans.synonyms import nearest
from lab.plans.topology import topology_of
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.registry import product_of


def refuse_unknown_events(known: Sequence[str], only: Collection[str], accepted: Collection[str]) -> None:
    """Raise PlanError with each name that is not among the known ones."""
    named = [*(("--only", name) for name in only), *(("--accept", name) for name in accepted if name != CONSUMER_START)]
    unknown = [
        f"{option}: no event is called {name!r}{nearest(name, known)}" for option, name in named if name not in known
    ]
    if unknown:
        raise PlanError("\n".join(unknown))


def refuse_impossible_events(
    configurations: Sequence[Configuration], only: Collection[str], accepted: Collection[str], *, is_upgraded: bool
) -> None:
    """Do the same before any server is needed, for the names that none of these clusters can have."""
    known = [*(event.name for event in EVENTS), *(("upgrade", "rollback") if is_upgraded else ())]
    if others := [name for name in (*only, *accepted) if name not in known]:
        known += (name for each in configurations for name in _events_of_roles(each, others))
        refuse_unknown_events(known, only, accepted)


def _events_of_roles(configuration: Configuration, asked: Sequence[str]) -> Iterator[str]:
    """Yield kill-ROLE for each further role. Where only a start tells the roles, any that is asked for may exist."""
    plan = plan_to_show(configuration.tables, NOWHERE)
    if product_of(plan).knows_nodes(plan):
        topology = topology_of(plan)
        yield from (f"kill-{role}" for role in topology.further_roles)
    else:
        yield from (name for name in asked if name.startswith("kill-"))
