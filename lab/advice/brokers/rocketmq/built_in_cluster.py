"""Moves the cluster of a user's RocketMQ files to the built-in broker, and lists the settings that this lacks."""

from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from checkers.text.escaping import printable
from lab.advice.config_parsing.configuration import Configuration
from lab.errors import PlanError
from lab.plan.plan import CONTROLLER, DLEDGER, ROCKETMQ
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.assignments import Assignment, Layer, Origin, Slot
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import shown_text
from lab.plan.spellings import as_meant
from lab.plan.system_names import OWN_NODES
from lab.plan.topology import NAMESRV
from lab.systems.rocketmq.built_in.own_settings import is_modelled
from lab.systems.rocketmq.setting_values import resolved

FLUSH: Final = "flushDiskType"


def refuse_other_brokers(source: Path, system: str | None) -> None:
    """Raise PlanError unless the `system` whose files were found in `source` is RocketMQ."""
    if system != ROCKETMQ:
        found = f"has the files of {system}" if system else "has no file of a RocketMQ broker"
        raise PlanError(printable(f"{source} {found}; the built-in broker and --simulated take only RocketMQ's"))


def on_built_in_broker(of_apache: Configuration) -> Configuration:
    """Return the same cluster with the built-in broker in place of Apache's. Raises PlanError for controller mode.

    Where the files leave a setting out, the nodes get the default of Apache's release, since theirs may be safer.
    """
    plan, _ = plan_from_tables(of_apache.tables)
    if plan.cluster.mode == CONTROLLER:
        raise PlanError(
            f"{printable(of_apache.name)} has controllers, which only Apache's servers have; leave out --simulated and "
            f"--system {OWN_NODES}, or try your settings with --mode {DLEDGER}"
        )
    apaches = resolved(plan, of_apache.value_origins)
    tables = as_meant(of_apache.tables)
    tables["cluster"] = {key: value for key, value in tables["cluster"].items() if key != "version"}
    tables["cluster"]["system"] = OWN_NODES
    lacking = [one for one in apaches.assignments if _is_left_out(one, apaches)]
    for table, key in (one.slot for one in lacking if one.slot):
        del tables[table][key]
    defaults = _apaches_defaults(apaches, tables)
    for (table, key), text in defaults.items():
        tables.setdefault(table, {})[key] = text
    conditions = [f"The built-in broker stands in for RocketMQ {plan.cluster.version}, and has its defaults."]
    if given := dict.fromkeys(  # the line of one node's file may also give the common value
        f"{one.key}={shown_text(apaches, one.key, one.text)} ({one.origin})" for one in lacking if one.is_given
    ):
        conditions.append(printable(f"It does not model these settings, and runs without them: {', '.join(given)}."))
    return replace(
        of_apache,
        tables=tables,
        conditions=[*of_apache.conditions, *conditions],
        value_origins={**of_apache.value_origins, **dict.fromkeys(defaults, Origin(Layer.DEFAULT))},
    )


def _is_left_out(one: Assignment, apaches: Resolved) -> bool:
    """A value of --set stays, so that a mistake in it is refused. Apache's DLedger never waits for an fsync, so ours
    must not either."""
    if one.origin.layer is Layer.OPTION or apaches.declared.scope_of(one.key) is not Scope.SERVER:
        return False
    mode = apaches.context.mode
    if (mode, one.key, one.text) == (DLEDGER, FLUSH, "SYNC_FLUSH"):
        return True
    return not is_modelled(one.key, one.text, mode, of_name_server=NAMESRV in (one.role, one.node.partition("-")[0]))


def _apaches_defaults(apaches: Resolved, tables: dict[str, Any]) -> dict[Slot, str]:
    """Return Apache's default for each deciding setting in which the built-in broker would keep another one."""
    own = resolved(plan_from_tables(tables)[0])
    defaults = {}
    for name in (setting.name for setting in own.declared if setting.deciding and own.applies(setting.name)):
        value = own.value(name)
        default = apaches.default(name)
        if default and (value is None or (value.slot is None and value.text != default.text)):
            defaults["broker", name] = default.text
    return defaults
