"""A user's cluster with or without changed settings: its claims, and its plan for each event. Nothing runs here."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, Final

import msgspec

from checkers.claims import Claims
from checkers.remedy import MODE, ChangeKind, is_of_topology
from lab.assessment.added_settings import added_settings, origins_with_added
from lab.assessment.aged_log import aged_log
from lab.assessment.chosen_load import RATE_OF_CONSUMER, consumers_for
from lab.errors import PlanError
from lab.events import Event, Step, Target
from lab.events.claimed_advice import without_mode_for_other_clients
from lab.events.timers import time_limit_for
from lab.generator.aged_plans import LONGEST_PERIOD_S
from lab.plan_checks.checked_plan import CheckedPlan, check_tables
from lab.plan_checks.cpu_savings import cpu_savings
from lab.plan_checks.remedied import lacking_changes, present_topology, with_changes
from lab.plan_checks.slow_consumers import BACKLOG_S, CONSUMED_SHARE, backlog_load
from lab.plans.aging_table import CHECKPOINT
from lab.plans.mistakes import Source
from lab.plans.node_values import NO_FAILOVER
from lab.plans.plan import EMPTY, SAME, Drain, Plan
from lab.plans.plan_from_tables import plan_from_tables
from lab.plans.planfile import without_consumers
from lab.settings.assignments import Origins
from lab.settings.declared import Scope
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.interface.modes import mode_named
from lab.systems.registry import product_of

Changes = Mapping[str, str]
"""Settings by the names under which --set takes them, and a topology: the flat form of a `Remedy`."""

SEED: Final = 1
COMMON_LOAD: Final = {"rate": 50, "clients": 16, "hosts": 2, "message_bytes": 300}
"""The same for all candidates. A cluster that syncs every message keeps up with this rate on a slow disk."""
LIGHT_LOAD: Final = {"rate": 20, "clients": 6}
"""Fewer producers at the same pace, which saves a third of a run's CPU time. Slower ones would lengthen downtimes."""
MOST_LIGHT_PARTITIONS: Final = 4
BUSY_SHARE: Final = 0.5
"""The consumer that is killed works for this share of the time at any rate, so that its backlog lasts until then."""
BRIEF_DRAIN: Final = "40s"
"""The time for the end markers and the final reads where a leader may hang. If it is too short, the run is unknown."""
BRIEF_DRAIN_RATE: Final = 200  # sends a second; a higher load may leave more than can be read in that time
OWN_LOAD: Final = {"operation_timeout": "3s"}  # a JVM that has just started needs more than a second
OWN_CLUSTER: Final = {"slower_polls": 3}  # downtimes come from the clients' history, and not from polls
CONSUMERS: Final = {"consumers": 2, "handling": "1ms"}
BY_HAND: Final = {"promote_as": SAME, "promote_by": "restart", "returns": EMPTY}
"""An operator gives the promoted node the settings of the old leader. That one comes back with an empty store, since
the end of its log may differ from the new leader's, and Apache's slaves never repair that. An empty slave
gets only the newest file of the log, which is all that a young store has. An event with an aged store sets its own."""

_KINDS: Final = {Scope.SERVER: ChangeKind.SERVER, Scope.TOPIC: ChangeKind.TOPIC, Scope.CLIENT: ChangeKind.APPLICATION}


def common_load(configurations: Sequence[Configuration], *, is_thorough: bool = False) -> dict[str, Any]:
    """Return the load for all candidates: the first one that sets a key decides it."""
    chosen: dict[str, Any] = {}
    for configuration in reversed(configurations):
        chosen |= {key: value for key, value in configuration.tables.get("load", {}).items() if key in COMMON_LOAD}
    is_light = (
        not is_thorough and chosen.keys().isdisjoint(LIGHT_LOAD) and all(map(_light_load_suffices, configurations))
    )
    return {**COMMON_LOAD, **(LIGHT_LOAD if is_light else {}), **chosen}


def _light_load_suffices(configuration: Configuration) -> bool:
    """A downtime is only as exact as the pauses between the sends to one partition."""
    plan, _ = plan_from_tables(configuration.tables)
    partitions = plan.load.queues * len(plan.cluster.nodes)
    return partitions <= MOST_LIGHT_PARTITIONS and product_of(plan).light_load_suffices(plan)


class Variant:
    """The cluster of `tables`, which are those of a plan without faults. Raises PlanError and SetupError."""

    def __init__(
        self,
        tables: Mapping[str, Any],
        changes: Changes | None = None,
        no_consumers: str = "",
        origins: Origins | None = None,
    ) -> None:
        self.changes = dict(changes or {})
        self._tables = with_changes(tables, self.changes)
        self._no_consumers = no_consumers
        self._changed: dict[tuple[tuple[str, str], ...], Variant] = {}
        self._source = Source("", tables, origins=origins or {})
        self.checked: CheckedPlan = check_tables({"seed": SEED, **self._tables}, self._source)
        self.claims: Claims = _claims_with_outlook(self.checked)

    @property
    def plan(self) -> Plan:
        """The checked plan without faults."""
        return self.checked.plan

    def changed(self, changes: Changes) -> "Variant":
        """Return the user's cluster with just these changes. Raises PlanError if the system refuses them."""
        key = tuple(changes.items())
        if key not in self._changed:
            self._changed[key] = Variant(self._source.tables, changes, self._no_consumers, self._source.origins)
        return self._changed[key]

    @cached_property
    def target(self) -> Target:
        """What the events need to know."""
        plan, product = self.plan, product_of(self.plan)
        file = product.system_file(plan)
        has_leading_roles = file is not None and file.has("leads")
        return Target(
            product.claims(without_consumers(plan)),
            self.checked.topology,
            plan.load.route_poll.s,
            self._no_consumers,
            frozenset(self.checked.topology.others if has_leading_roles else ()),
            changed=frozenset(self.changes),
            consuming_removes=self.claims.consuming_removes,
            cannot_fail_over=NO_FAILOVER in plan.cluster.node_values,
            takeover_load=product.takeover_load(plan),
        )

    @property
    def needs_backlog(self) -> bool:
        """Whether the consumers have to be slowed down, so that an event finds messages in the queue."""
        load = self.plan.load
        keep_up = load.consumers > CONSUMED_SHARE * load.rate * load.handling_s
        return self.claims.consuming_removes and load.rate > 0 and keep_up

    @property
    def has_costly_start(self) -> bool:
        """Whether its runs are bound by CPU time rather than by timers."""
        return product_of(self.plan).has_costly_start

    def plan_of(self, event: Event, *, holds_fsyncs: bool = True) -> Plan:
        """Return the checked plan of an event. Raises NotApplicableError, and PlanError if the lab cannot build it."""
        steps = event.steps(replace(self.target, holds_fsyncs=holds_fsyncs))
        raised = self._raised_load(event)
        load, consume_within = {**event.load, **event.load_for(self.target), **raised}, Drain().consume_within.s
        settings, tables = dict(event.settings(self.target)), dict[str, Any]()
        if event.ages_log:
            aged = aged_log(self.plan)
            load |= aged.load
            settings |= aged.settings
            tables["aging"] = dict(aged.aging)
        elif event.awaits_checkpoint and self.checkpoint_period_s:
            tables["aging"] = {"until": CHECKPOINT}
        rate = raised.get("rate", self.plan.load.rate)
        if event.victim.is_consumer:  # it catches up with what was sent while the group waited for it
            consume_within += self.claims.redelivery_s or 0.0
            rate = min(rate, RATE_OF_CONSUMER)
            load = {"rate": rate, "handling": f"{1000 * BUSY_SHARE / rate:.3f}ms", **load}
        elif self.needs_backlog:
            size = load.get("message_bytes", self.plan.load.message_bytes)
            load = backlog_load(self.claims, self.plan.load.consumers, rate, size) | load
            consume_within += BACKLOG_S
        drain = {"consume_within": f"{consume_within:.0f}s", **self._tables.get("drain", {})}
        if event.may_hang_leader and rate <= BRIEF_DRAIN_RATE:
            drain = {"budget": BRIEF_DRAIN, **drain}
        cluster = self.changed({**self.changes, **settings}) if settings else self
        if own_keys := event.cluster(self.target):
            tables["cluster"] = {**cluster._tables.get("cluster", {}), **own_keys}
        return cluster._checked_plan(event.name, f"{event.title}.", steps, load, drain=drain, **tables)

    @cached_property
    def checkpoint_period_s(self) -> float:
        """How long an event may have to wait for the brokers' next checkpoint; 0 if none waits for it."""
        sign = product_of(self.plan).aging_signs(self.plan).get(CHECKPOINT)
        return sign.period_s if sign is not None and sign.period_s <= LONGEST_PERIOD_S else 0.0

    def calm_plan(self, seed: int) -> Plan:
        """Return a short plan without faults, which measures latencies. Its servers' timers fire on time."""
        cluster = {key: value for key, value in self._tables.get("cluster", {}).items() if key != "timer_slack"}
        return self._checked_plan("latency", "Load without faults.", (), {}, seed=seed, cluster=cluster)

    def tables_for_programs(self, name: str, steps: Sequence[Step]) -> tuple[dict[str, Any], Source]:
        """Return the unchecked tables of a plan with these faults, and their source. It has none of the lab's
        consumers, whose timers would lengthen every wait for a user's programs."""
        load = {key: value for key, value in self._tables["load"].items() if key not in CONSUMERS} | {"consumers": 0}
        plan = {"name": name, "time_limit": time_limit_for(steps), "load": load, "fault": list(steps)}
        return self._tables | plan, self._source

    def given_value(self, setting: str) -> str | None:
        """Return the value that the user's files or options give a setting; None if they leave its default."""
        if is_of_topology(setting):
            return present_topology(self.plan).get(setting)
        value = self.checked.settings.in_force(setting)
        return value.text if value is not None and value.is_given else None

    def lacking(self, settings: Changes) -> dict[str, str]:
        """See `lacking_changes`."""
        return lacking_changes(self.plan, self.checked.settings, settings)

    def kind_of(self, key: str) -> ChangeKind:
        """Return what the change with this key applies to."""
        return ChangeKind.TOPOLOGY if is_of_topology(key) else _KINDS[self.checked.settings.declared.scope_of(key)]

    def needs_of_clients(self, key: str, value: str) -> str:
        """Return what the application must change with a change of the topology, as a clause."""
        mode = mode_named(product_of(self.plan).modes(), value) if key == f"--{MODE}" else None
        return mode.needs_of_clients if mode else ""

    def without_application(self, changes: Changes) -> dict[str, str]:
        """Return those of these changes that an unchanged application works with."""
        kept = {key: value for key, value in changes.items() if self.kind_of(key) is not ChangeKind.APPLICATION}
        return without_mode_for_other_clients(kept, product_of(self.plan).modes(), self.checked.settings.declared)

    def _raised_load(self, event: Event) -> dict[str, int]:
        """Return the keys of the load of which the event needs more than the common load has."""
        least = {"rate": event.least_group_rate * len(self.plan.cluster.nodes), **event.least_load}
        return {key: value for key, value in least.items() if 0 < getattr(self.plan.load, key) < value}

    def _checked_plan(self, name: str, text: str, steps: Sequence[Step], load: Mapping[str, Any], **keys: Any) -> Plan:
        tables = {**self._tables, "name": name, "text": text, "seed": SEED, "time_limit": time_limit_for(steps), **keys}
        judge = tables.get("judge", {})  # a node that needs a repair fails its row, whatever the vendor documents
        tables["judge"] = {**judge, "bounds": {"repairs": 0, **judge.get("bounds", {})}}
        return check_tables(tables | {"load": {**tables["load"], **load}, "fault": list(steps)}, self._source).plan


def users_variant(
    configuration: Configuration, load: Mapping[str, Any], *, is_upgraded: bool = False
) -> tuple[Variant, Configuration]:
    """Return the user's cluster under the common load, and the configuration with what the lab has assumed for it.

    A cluster that `is_upgraded` keeps its idle features, since the other version has to read their files, too. A
    compose file is started once to learn its nodes. Raises PlanError and SetupError.
    """
    tables, origins = dict(configuration.tables), configuration.value_origins
    tables["load"] = {**OWN_LOAD, **tables.get("load", {}), **load}
    if not tables.get("simulated"):
        tables["cluster"] = {**OWN_CLUSTER, **tables["cluster"]}
    variant, no_consumers = Variant(tables, origins=origins), ""
    assumed = [*configuration.assumed]
    tables["load"] = {**product_of(variant.plan).usual_load(variant.plan), **tables["load"]}
    if variant.claims.successor == "by-hand":  # also without a follower, since the advice may add one
        tables["cluster"] = {**BY_HAND, **tables["cluster"]}
    consumers = CONSUMERS | {"consumers": consumers_for(variant.plan.load.rate)}
    try:
        variant = Variant(tables | {"load": {**consumers, **tables["load"]}}, origins=origins)
        tables["load"] = {**consumers, **tables["load"]}
        no_consumers = "" if variant.plan.load.consumes else "The load has no consumer group."
    except PlanError as error:
        no_consumers = f"The lab has no consumers for this cluster: {error}"
    if variant.needs_backlog:
        assumed.append(
            "The consumers stay behind the producers, within the limits of the queue, since an empty queue has nothing "
            "to lose. If a whole queue is lost, your loss is as large as your backlog. They work on what they have "
            "fetched while the cluster is down, so faster consumers may stall some seconds longer."
        )
    added = added_settings(variant.plan, variant.checked.settings, variant.claims)
    savings = cpu_savings(variant.plan, variant.checked.settings, is_upgraded=is_upgraded)
    tables = savings.apply(with_changes(tables, added.changes))
    conditions = (*configuration.conditions, *added.conditions)
    completed = replace(configuration, assumed=(*assumed, *added.assumed, *savings.assumed), conditions=conditions)
    origins = origins_with_added(configuration, tables)
    variant = Variant(tables, no_consumers=no_consumers, origins=origins)
    return variant, completed.with_settings(variant.checked.settings)


def _claims_with_outlook(checked: CheckedPlan) -> Claims:
    product = product_of(checked.plan)
    claims = product.claims(checked.plan)
    try:
        return msgspec.structs.replace(claims, outlook=product.stated_claims(checked.plan, checked.settings).outlook)
    except (ValueError, ArithmeticError) as error:
        raise PlanError(str(error)) from None
