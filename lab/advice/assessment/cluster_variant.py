"""For `lab assess`: a user's cluster with or without changed settings, its guarantees, and a test plan per failure."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import MODE, ChangeKind, is_of_topology
from lab.advice.advisors import advisor_of
from lab.advice.assessment.added_settings import added_settings, origins_with_added
from lab.advice.assessment.aged_log import aged_log
from lab.advice.assessment.chosen_load import RATE_OF_CONSUMER, consumers_needed
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.claimed_advice import without_mode_for_other_clients
from lab.advice.events.event import Event
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.target import Target
from lab.apps.fault_steps.timers import time_limit_for
from lab.apps.programs.plan_demands import demands_on_programs
from lab.errors import PlanError
from lab.plan.aging_table import CHECKPOINT
from lab.plan.mistakes import ParsedToml
from lab.plan.node_values import NO_FAILOVER
from lab.plan.plan import EMPTY, Drain, Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import without_consumers
from lab.plan.schedules.aged_plans import LONGEST_PERIOD_S
from lab.plan.settings.assignments import Origins
from lab.plan.settings.declared import Scope
from lab.plan.workload_needs import refuse_without_messages
from lab.stages.checking.checked_plan import CheckedPlan, check_tables
from lab.stages.checking.cpu_savings import cpu_savings
from lab.stages.checking.remedied import lacking_changes, present_topology, with_changes
from lab.stages.checking.slow_consumers import BACKLOG_S, CONSUMED_SHARE, backlog_load
from lab.systems.interface.modes import mode_named
from lab.systems.registry import driver_of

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
BY_HAND: Final = {"promote_by": "restart", "returns": EMPTY}
"""An operator gives the promoted node the settings of the old leader. That one comes back with an empty store, since
the end of its log may differ from the new leader's, and Apache's slaves never repair that. An empty slave
gets only the newest file of the log, which is all that a young store has. An event with an aged store sets its own."""

_KINDS: Final = {Scope.SERVER: ChangeKind.SERVER, Scope.TOPIC: ChangeKind.TOPIC, Scope.CLIENT: ChangeKind.APPLICATION}


def common_load(configurations: Sequence[Configuration], *, is_thorough: bool = False) -> dict[str, Any]:
    """Return the load (rate, clients, hosts, message size, any workload) for all clusters of an assessment. It is the
    same for all, so that their results can be compared.

    The first configuration that sets a key decides it. The defaults are those of `LIGHT_LOAD` if that measures the
    downtimes of every cluster exactly enough, unless the user has set a rate or clients, or asked for --thorough.
    """
    chosen: dict[str, Any] = {}
    for configuration in reversed(configurations):
        load = configuration.tables.get("load", {})
        chosen |= {key: value for key, value in load.items() if key in (*COMMON_LOAD, "workload")}
    may_be_light = not is_thorough and chosen.keys().isdisjoint(LIGHT_LOAD)
    if may_be_light and all(map(_light_load_suffices, configurations)):
        return {**COMMON_LOAD, **LIGHT_LOAD, **chosen}
    return {**COMMON_LOAD, **chosen}


def _light_load_suffices(configuration: Configuration) -> bool:
    """Return whether `LIGHT_LOAD` measures the downtimes of a cluster exactly enough. That needs few partitions, since
    a downtime is only as exact as the pauses between the sends to one partition."""
    plan, _ = plan_from_tables(configuration.tables)
    partitions = plan.load.queues * len(plan.cluster.nodes)
    return partitions <= MOST_LIGHT_PARTITIONS and advisor_of(plan).light_load_suffices(plan)


class Variant:
    """A user's cluster with some changed settings, or with none. Raises PlanError and SetupError.

    `tables` are those of a plan without faults, before the `changes`. `no_consumers` says why the lab cannot run
    consumers on the cluster, if it cannot. `origins` says where each setting comes from.
    """

    def __init__(
        self,
        tables: Mapping[str, Any],
        changes: Changes | None = None,
        no_consumers: str = "",
        origins: Origins | None = None,
    ) -> None:
        """Apply the `changes` of settings to the TOML `tables` of a plan, check the resulting plan, and derive which
        failures the system guarantees to survive with these settings."""
        self.changes = dict(changes or {})
        self._tables = with_changes(tables, self.changes)
        self._no_consumers = no_consumers
        self._variants_by_changes: dict[tuple[tuple[str, str], ...], Variant] = {}
        self._source = ParsedToml("", tables, origins=origins or {})
        self.checked: CheckedPlan = check_tables({"seed": SEED, **self._tables}, self._source)
        refuse_without_messages(self.checked.plan, "an assessment")
        self.claims: Claims = _derive_claims(self.checked)

    @property
    def plan(self) -> Plan:
        """The checked plan without faults."""
        return self.checked.plan

    def changed(self, changes: Changes) -> Variant:
        """Return the user's original cluster with these changes, in place of those of this variant. It is cached.
        Raises PlanError if the system refuses them."""
        key = tuple(changes.items())
        if key not in self._variants_by_changes:
            self._variants_by_changes[key] = Variant(
                self._source.tables, changes, self._no_consumers, self._source.origins
            )
        return self._variants_by_changes[key]

    @cached_property
    def target(self) -> Target:
        """The facts about this cluster that a failure event needs to choose its faults, such as its nodes, its timers
        and its guarantees."""
        plan = self.plan
        driver = driver_of(plan)
        system_file = driver.system_file(plan)
        has_leading_roles = system_file is not None and system_file.has("leads")
        return Target(
            driver.claims(without_consumers(plan)),
            self.checked.topology,
            plan.load.route_poll.s,
            self._no_consumers,
            frozenset(self.checked.topology.others if has_leading_roles else ()),
            changed=frozenset(self.changes),
            consuming_removes=self.claims.consuming_removes,
            cannot_fail_over=NO_FAILOVER in plan.cluster.node_values,
            takeover_load=advisor_of(plan).takeover_load(plan),
        )

    @property
    def needs_backlog(self) -> bool:
        """Whether the consumers have to be slowed down, so that an event finds messages in the queue. That is so if
        consuming removes a message, and the consumers would keep up with the producers."""
        load = self.plan.load
        consumers_keep_up = load.consumers > CONSUMED_SHARE * load.rate * load.handling_s
        return self.claims.consuming_removes and load.rate > 0 and consumers_keep_up

    @property
    def has_costly_start(self) -> bool:
        """Whether its servers need so much CPU time to start that this, and not their timers, limits how fast runs
        go."""
        return driver_of(self.plan).has_costly_start

    def event_plan(self, event: Event, *, holds_fsyncs: bool = True) -> Plan:
        """Return the checked plan that runs an event on this cluster. `holds_fsyncs` is false on a machine that cannot
        delay fsyncs before a power cut.

        Raises NotApplicableError if the cluster cannot have the event, and PlanError if the lab cannot build it.
        """
        steps = event.steps(replace(self.target, holds_fsyncs=holds_fsyncs))
        raised_load = self._raised_load(event)
        load = {**event.load, **event.load_for(self.target), **raised_load}
        settings = dict(event.settings(self.target))
        tables: dict[str, Any] = {}
        if event.ages_log:
            aged = aged_log(self.plan)
            load |= aged.load
            settings |= aged.settings
            tables["aging"] = dict(aged.aging)
        elif event.awaits_checkpoint and self.checkpoint_period_s:
            tables["aging"] = {"until": CHECKPOINT}
        load, drain = self._load_and_drain(event, load, rate=raised_load.get("rate", self.plan.load.rate))
        variant = self.changed({**self.changes, **settings}) if settings else self
        if cluster_keys := event.cluster(self.target):
            tables["cluster"] = {**variant._tables.get("cluster", {}), **cluster_keys}
        return variant._checked_plan(event.name, f"{event.title}.", steps, load, drain=drain, **tables)

    def _load_and_drain(
        self, event: Event, load: dict[str, Any], *, rate: int
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the load of an event's run and the time limits of its drain, the last phase, in which the remaining
        messages are read. They are the plan's tables [load] and [drain]; `load` has the keys that the event sets.

        Consumers are slowed down where they would otherwise hold no message, or leave none in the queue. The drain then
        gets the time that they need to catch up.
        """
        consume_within_s = Drain().consume_within.s
        if event.victim.is_consumer:  # it catches up with what was sent while the group waited for it
            consume_within_s += self.claims.redelivery_s or 0.0
            rate = min(rate, RATE_OF_CONSUMER)
            load = {"rate": rate, "handling": f"{1000 * BUSY_SHARE / rate:.3f}ms", **load}
        elif self.needs_backlog:
            message_bytes = load.get("message_bytes", self.plan.load.message_bytes)
            load = backlog_load(self.claims, self.plan.load.consumers, rate, message_bytes) | load
            consume_within_s += BACKLOG_S
        loaded, _ = plan_from_tables({**self._tables, "load": {**self._tables.get("load", {}), **load}})
        consume_within_s = max(consume_within_s, driver_of(loaded).with_needs(loaded).drain.consume_within.s)
        drain = {"consume_within": f"{consume_within_s:.0f}s", **self._tables.get("drain", {})}
        if event.may_hang_leader and rate <= BRIEF_DRAIN_RATE:
            drain = {"budget": BRIEF_DRAIN, **drain}
        return load, drain

    @cached_property
    def checkpoint_period_s(self) -> float:
        """The seconds between two checkpoints of the brokers, for events that wait for one. It is 0 if the brokers
        write none, or too rarely to wait for it."""
        sign = driver_of(self.plan).aging_signs(self.plan).get(CHECKPOINT)
        return sign.period_s if sign is not None and sign.period_s <= LONGEST_PERIOD_S else 0.0

    def latency_plan(self, seed: int) -> Plan:
        """Return a short plan without faults, which measures latencies.

        It omits `timer_slack`, which saves CPU time by letting the servers' timers fire late, and so would distort
        them.
        """
        cluster = {key: value for key, value in self._tables.get("cluster", {}).items() if key != "timer_slack"}
        return self._checked_plan("latency", "Load without faults.", (), {}, seed=seed, cluster=cluster)

    def tables_for_programs(self, name: str, steps: Sequence[Step]) -> tuple[dict[str, Any], ParsedToml]:
        """Return a plan that runs the user's own programs through the faults `steps`, as TOML tables that are not
        checked yet. The second result tells error messages where the settings come from.

        The plan has none of the lab's consumers, whose timers would lengthen every wait for the programs.
        """
        load = {key: value for key, value in self._tables["load"].items() if key not in CONSUMERS} | {"consumers": 0}
        plan = {"name": name, "time_limit": time_limit_for(steps), "load": load, "fault": list(steps)}
        judge = demands_on_programs(self._tables.get("judge", {}))  # the run with the lab's clients judges the rest
        return self._tables | plan | {"judge": judge}, self._source

    def given_value(self, setting: str) -> str | None:
        """Return the value that the user's files or options give a setting; None if they leave its default."""
        if is_of_topology(setting):
            return present_topology(self.plan).get(setting)
        value = self.checked.settings.in_force(setting)
        return value.text if value is not None and value.is_given else None

    def lacking(self, settings: Changes) -> dict[str, str]:
        """Return those of these settings that the cluster does not have yet, by the names under which --set takes
        them."""
        return lacking_changes(self.plan, self.checked.settings, settings)

    def change_kind(self, key: str) -> ChangeKind:
        """Return whether a change with this key applies to the topology, the servers, the topic or the application."""
        if is_of_topology(key):
            return ChangeKind.TOPOLOGY
        return _KINDS[self.checked.settings.declared.scope_of(key)]

    def needs_of_clients(self, key: str, value: str) -> str:
        """Return a clause that says what the application must change if the cluster moves to another mode of its
        system.

        The change is `key`=`value`. The clause is empty unless `key` is "--mode", and that mode needs other clients.
        """
        mode = mode_named(driver_of(self.plan).modes(), value) if key == f"--{MODE}" else None
        return mode.needs_of_clients if mode else ""

    def drop_application_changes(self, changes: Changes) -> dict[str, str]:
        """Return the changes without those that need a changed application: settings of the clients, and a move to a
        mode that needs other clients."""
        kept = {key: value for key, value in changes.items() if self.change_kind(key) is not ChangeKind.APPLICATION}
        return without_mode_for_other_clients(kept, driver_of(self.plan).modes(), self.checked.settings.declared)

    def _raised_load(self, event: Event) -> dict[str, int]:
        """Return the load figures, such as {"rate": 200}, of which an event needs more than this cluster's usual load
        has.

        A figure that is 0 in the usual load is not raised.
        """
        least = {"rate": event.least_group_rate * len(self.plan.cluster.nodes), **event.least_load}
        return {key: value for key, value in least.items() if 0 < getattr(self.plan.load, key) < value}

    def _checked_plan(self, name: str, text: str, steps: Sequence[Step], load: Mapping[str, Any], **keys: Any) -> Plan:
        """Return a checked plan of this cluster with the faults `steps`. `load` is merged into its table [load], and
        `keys` replace top-level keys. Raises PlanError."""
        tables = {**self._tables, "name": name, "text": text, "seed": SEED, "time_limit": time_limit_for(steps), **keys}
        judge = tables.get("judge", {})
        # a node that needs a repair fails the event, whatever the vendor documents
        tables["judge"] = {**judge, "bounds": {"repairs": 0, **judge.get("bounds", {})}}
        tables["load"] = {**tables["load"], **load}
        tables["fault"] = list(steps)
        return check_tables(tables, self._source).plan


def baseline_variant(
    configuration: Configuration, load: Mapping[str, Any], *, is_upgraded: bool = False
) -> tuple[Variant, Configuration]:
    """Return the user's cluster as the lab runs it under `load` without any advice, which the advice is compared with.

    The second result is the `configuration` with sentences about what the lab has assumed or added for that.

    To save CPU time, the lab turns off features that the runs do not use. A cluster that `is_upgraded` keeps them,
    since the other version has to read their files, too. A compose file is started once to learn its nodes. Raises
    PlanError and SetupError.
    """
    tables, variant, no_consumers = _add_lab_defaults(configuration, load)
    assumed = [*configuration.assumed]
    if variant.needs_backlog:
        assumed.append(
            "The consumers stay behind the producers, within the limits of the queue, since an empty queue has nothing "
            "to lose. If a whole queue is lost, your loss is as large as your backlog. They work on what they have "
            "fetched while the cluster is down, so faster consumers may stall some seconds longer."
        )
    added = added_settings(variant.plan, variant.checked.settings, variant.claims)
    savings = cpu_savings(variant.plan, variant.checked.settings, is_upgraded=is_upgraded)
    tables = savings.apply(with_changes(tables, added.changes))
    baseline = Variant(tables, no_consumers=no_consumers, origins=origins_with_added(configuration, tables))
    completed = replace(
        configuration,
        assumed=(*assumed, *added.assumed, *savings.assumed),
        conditions=(*configuration.conditions, *added.conditions),
    )
    return baseline, completed.with_settings(baseline.checked.settings)


def _add_lab_defaults(configuration: Configuration, load: Mapping[str, Any]) -> tuple[dict[str, Any], Variant, str]:
    """Complete a user's configuration with the lab's load, its consumers and its way of promoting a follower, wherever
    the user has set none.

    Return the TOML tables of the resulting plan, the cluster that they describe, and a sentence that says why the lab
    runs no consumers on it. That sentence is empty if it runs some.
    """
    origins = configuration.value_origins
    tables = dict(configuration.tables)
    tables["load"] = {**OWN_LOAD, **tables.get("load", {}), **load}
    if not tables.get("simulated"):
        tables["cluster"] = {**OWN_CLUSTER, **tables["cluster"]}
    variant = Variant(tables, origins=origins)
    tables["load"] = {**advisor_of(variant.plan).usual_load(variant.plan), **tables["load"]}
    if variant.claims.successor == "by-hand":  # also without a follower, since the advice may add one
        tables["cluster"] = {**BY_HAND, **tables["cluster"]}

    consumers = CONSUMERS | {"consumers": consumers_needed(variant.plan.load.rate)}
    consuming_tables = tables | {"load": {**consumers, **tables["load"]}}
    try:
        consuming = Variant(consuming_tables, origins=origins)
    except PlanError as error:
        return tables, variant, f"The lab has no consumers for this cluster: {error}"
    return consuming_tables, consuming, "" if consuming.plan.load.consumes else "The load has no consumer group."


def _derive_claims(checked: CheckedPlan) -> Claims:
    """Return what the system guarantees with the settings of a plan.

    The member `outlook` is filled in, too: how much may be lost at most, and which other setups are known. Raises
    PlanError if a setting has a value from which that cannot be computed.
    """
    driver = driver_of(checked.plan)
    claims = driver.claims(checked.plan)
    try:
        outlook = advisor_of(checked.plan).stated_claims(checked.plan, checked.settings).outlook
        return msgspec.structs.replace(claims, outlook=outlook)
    except (ValueError, ArithmeticError) as error:
        raise PlanError(str(error)) from None
