"""Works out the version and settings of the nodes after each rolling upgrade or reconfiguration in a test plan."""

from collections.abc import Callable, Iterator, Mapping

from msgspec.structs import replace

from lab.plan.fault_tables import Nemesis, spec_of
from lab.plan.mistakes import Place
from lab.plan.plan import Plan
from lab.plan.settings.assignments import PREFIXED_TABLES
from lab.plan.settings.declared import Declarations
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.plan_settings import setting_tables
from nemesis.catalogue import CatalogueError, effects_of, parse
from nemesis.effects import Effect
from nemesis.injectors.planned_restarts import Change


def changes_of(plan: Plan) -> Iterator[tuple[Place, Change]]:
    """Yield what each roll of a plan changes, with its place in the plan. Rolls with mistakes are left out."""
    texts: dict[Place, str] = {("fault", number, "kind"): spec_of(step) for number, step in enumerate(plan.fault)}
    texts |= {("nemesis", "faults", number): text for number, text in enumerate(plan.nemesis.faults)}
    for place, text in texts.items():
        if effects_of(text).has(Effect.RESTARTS_PROCESS):
            try:
                if change := parse(text).change:
                    yield place, change
            except CatalogueError:
                continue


def changed_plan(
    plan: Plan, change: Change, declared: Declarations, table_of_setting: Callable[[str], str] = lambda key: "broker"
) -> Plan:
    """Return the plan with the version and the settings of a change, which replace the plan's in any spelling. A
    setting that the plan has in a table such as [master] stays in the tables that have it."""
    tables = setting_tables(plan)
    for key, value in change.settings.items():
        slots = declared.replaced_slots(tables, key)
        for table, replaced_key in slots:
            del tables[table][replaced_key]
        holders = [table for table, _ in slots if table not in PREFIXED_TABLES]
        for table in holders or [table_of_setting(key)]:
            tables[table][key] = value
    return replace(plan, cluster=replace(plan.cluster, version=change.version or plan.cluster.version), **tables)


def later_plans(plan: Plan, changed: Callable[[Plan, Change], Plan]) -> list[Plan]:
    """Return, for each roll with a change, the plan of a cluster that runs as the nodes do after it, without faults."""
    plans = [replace(plan, fault=(), nemesis=Nemesis())]
    for _, change in changes_of(plan):
        plans.append(changed(plans[-1], change))
    return plans[1:]


def rolled_plans(plan: Plan, first: Resolved, changed: Callable[[Plan, Change], Plan]) -> list[Plan]:
    """Return the `later_plans` with the features of ``first``, the plan's own settings, since no roll changes them."""
    levels = {setting.name: first.get(setting.name) or None for setting in first.declared if setting.feature}
    return [with_features(later, levels, first.declared) for later in later_plans(plan, changed)]


def with_features(plan: Plan, levels: Mapping[str, str | None], declared: Declarations) -> Plan:
    """Return the plan of a cluster with these levels of features. None stands for the default of the plan's version."""
    tables = setting_tables(plan)
    for name, level in levels.items():
        for table, replaced_key in declared.replaced_slots(tables, name):
            del tables[table][replaced_key]
        if level is not None:
            tables["broker"][name] = level
    return replace(plan, **tables)
