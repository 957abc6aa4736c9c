"""Changes a test plan so that its nodes and clients need less CPU, for `lab assess`, `lab search` and `save_cpu`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.plan import Load, Plan
from lab.plan.settings.assignments import Layer, Origin, Origins
from lab.plan.settings.resolved import Resolved
from lab.systems.driver import FULL_POLL
from lab.systems.interface.changes import changes_of
from lab.systems.registry import driver_of
lazy from lab.stages.checking.remedied import with_changes

BATCHED_POLLS: Final = {"poll_pause": "100ms", "poll_batch": FULL_POLL}
"""With 200 ms, a message was often still unread when its broker failed, which changed the consumers' downtime."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CpuSavings:
    """The changes, and a sentence about each change of the servers for the assumptions of a result."""

    settings: Mapping[str, str]  # by the names under which --set takes them
    cluster_keys: Mapping[str, str]
    load_keys: Mapping[str, Any]
    assumed: Sequence[str]

    @property
    def has_changes(self) -> bool:
        """Whether `apply` may change anything."""
        return bool(self.settings or self.cluster_keys or self.load_keys)

    def apply(self, tables: Mapping[str, Any]) -> dict[str, Any]:
        """Return the tables of a plan with these changes."""
        cluster = {**self.cluster_keys, **tables.get("cluster", {})}
        load = {**self.load_keys, **tables.get("load", {})}
        return with_changes({**tables, "cluster": cluster, "load": load}, self.settings)


def cpu_savings(plan: Plan, values: Resolved, *, is_upgraded: bool = False) -> CpuSavings:
    """Return the changes that let a plan's nodes and clients need less CPU time: coarser timers, no unused features,
    and batched polls.

    `values` are the plan's settings; what the user has set stays as it is. A cluster that `is_upgraded` keeps its idle
    features, since the other version has to read their files, too.
    """
    driver = driver_of(plan)
    settings: dict[str, str] = {}
    cluster_keys: dict[str, str] = {}
    assumed = []
    if driver.timer_slack is not None and plan.cluster.timer_slack is None:
        cluster_keys["timer_slack"] = str(driver.timer_slack)
        assumed.append(
            f"The servers' timers fired up to {driver.timer_slack} late (`cluster.timer_slack` in the plans), since "
            "their idle threads would otherwise take much of this machine's CPU time."
        )
    idle_features = () if is_upgraded else driver.idle_features(plan)
    for feature in idle_features:
        value = values.in_force(feature.setting)
        if value is None or not value.is_given:
            settings[feature.setting] = feature.off
            assumed.append(
                f"The servers ran without {feature.name}, which the load does not need. On one machine its work would "
                f"lengthen every stall; `--set {feature.setting}={feature.on}` keeps it."
            )
    load_keys = BATCHED_POLLS if driver.has_costly_polls(plan) else {}
    return CpuSavings(settings=settings, cluster_keys=cluster_keys, load_keys=load_keys, assumed=assumed)


def with_saved_cpu(plan: Plan, origins: Origins) -> tuple[Plan, Origins]:
    """Return a plan that has `save_cpu` with the `cpu_savings` of its servers in place of that key, and the origins of
    its settings. The savings depend on the release, so a user's plan gets them only when it is run."""
    if not plan.save_cpu:
        return plan, origins
    driver = driver_of(plan)
    is_upgraded = any(change.version for _, change in changes_of(plan))
    savings = cpu_savings(plan, driver.resolved_settings(plan, origins), is_upgraded=is_upgraded)
    if savings.cluster_keys:
        plan = replace(plan, cluster=replace(plan.cluster, timer_slack=driver.timer_slack))
    for key, value in savings.settings.items():
        table = driver.table_of_setting(key)
        plan = replace(plan, **{table: {**getattr(plan, table), key: value}})
        origins = {**origins, (table, key): Origin(Layer.LAB)}
    return replace(plan, save_cpu=False), origins


# --- Slows down the polls of consumers that ask many queues one by one, since nearly all their answers are empty.

FEW_QUEUES: Final = 4
IDLE_POLLS_PER_S: Final = 100
"""Of one consumer without a backlog."""
FULL_ANSWER: Final = 32
"""So many messages in one round may all come from one queue with a backlog."""
DELIVERY_BOUNDS: Final = ("consumer_rto_s", "timer_lateness_s")
POLLS_PER_BOUND: Final = 10


def with_paced_polls(plan: Plan) -> Plan:
    """Return the plan with a `poll_pause` and a `poll_batch` that fit its queues, unless it has a pause."""
    polls = driver_of(plan).polls_per_round(plan)
    if polls <= FEW_QUEUES or plan.sets("load.poll_pause"):
        return plan
    measurable_s = [plan.judge.bounds[name] / POLLS_PER_BOUND for name in DELIVERY_BOUNDS if name in plan.judge.bounds]
    pause_s = min(polls / IDLE_POLLS_PER_S, 0.5, *measurable_s)  # a longer one would show as the consumers' downtime
    pause = Duration.seconds(max(pause_s, plan.load.poll_pause.s))
    return plan.with_absent("load", poll_pause=pause, poll_batch=min(polls, FULL_ANSWER))


def pause_caveats(plan: Plan) -> list[str]:
    """Return a sentence for the result of a real run if the pause between polls of many queues delays deliveries."""
    pause = plan.load.poll_pause
    if plan.simulated or pause.ns <= Load().poll_pause.ns or driver_of(plan).polls_per_round(plan) <= FEW_QUEUES:
        return []
    return [f"The time to delivery includes up to {pause} between polls (load.poll_pause)."]
