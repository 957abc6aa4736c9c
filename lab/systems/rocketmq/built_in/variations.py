"""Draws a variant of a plan from a seed, for `lab search`: faults, their timing, clients and settings. Pure.

Only keys that the plan leaves out are drawn, and no drawn setting changes what SEND_OK promises. A plan that must be
valid must therefore be valid in all its variants.
"""

import random
from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any, Final

from lab.plan.plan import DLEDGER, MASTER_SLAVE, POP, SAME, SWITCH, Judge, Nemesis, Plan
from lab.plan.schedules.fault_combinations import (
    FOR_CONSUMERS,
    FOR_COPIES,
    FOR_ELECTIONS,
    FOR_PROMOTIONS,
    FOR_SWITCHES,
    Draw,
    combined_faults,
)
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.tolerated_faults import Reach
from lab.systems import envelope_of
from lab.systems.rocketmq.send_ok import flush_of, send_ok_guarantee
from lab.systems.rocketmq.setting_values import settings_of, values_of
from nemesis.catalogue import effects_of
from nemesis.effects import Effect, Need

FAULTS: Final = (
    "kill:leader",
    "kill:follower",
    "kill:all",
    "kill:one,signal=TERM",
    "kill:namesrv",
    "pause:leader",
    "pause:one",
    "blackhole:leader",
    "partition:halves",
    "partition:isolate-leader,clients=split",
    "partition:isolate-client",
    "partition:replication",
    "partition:one-way-in:leader",
    "partition:one-way-out:leader",
    "line:leader,delay=40ms,jitter=20ms",
    "line:one,loss=20%",
    "clock:leader,step=-30s",
    "clock:one,step=60s",
    "disk:one,how=slow",
    "disk:one,how=hung",
)
"""The faults for a plan that has none: every configuration must survive them."""
DLEDGER_FAULTS: Final = (
    "kill:leader-majority",
    "kill:leader,every=1500ms",
    "partition:isolate-leader-minority,clients=split",
    "partition:bridge",
    "partition:ring",
    "transfer:follower",
    "add,back=yes",
    "remove:follower,back=yes",
)
"""Further ones for groups that elect their leader."""
SYNC_FLUSH_FAULTS: Final = (
    "power:leader",
    "power:all",
    "power:all,tail=torn",
    "power:follower",
    "disk:leader,how=fail-syncs",
    "disk:one,how=fail-writes",
    "disk:one,how=full",
)
"""Further ones where SEND_OK promises that the message is on disk."""
WITH_HOLDS: Final = ("hold:clients", "hold:client", "hold:leader", "hold:all", "kill:leader", "pause:leader")
"""The faults of one seed in `HOLDS_EVERY`. They last for twice the clients' timeout at least."""
HOLDS_EVERY: Final = 12
OPERATIONS_EVERY: Final = 4
"""One seed in so many has an operation, and adaptive faults as in a search on real servers."""
BESIDE_OPERATIONS: Final = ("kill", "pause", "partition")

Choices = Mapping[str, Sequence[Any]]
LOAD: Final[Choices] = {
    "clients": (24, 32),  # enough to go on sending while a fault holds some of them up
    "consumers": (1, 2, 3),
    "consume": ("pull", "push"),
    "queues": (1, 2, 4),
    "hosts": (2, 3),
    "message_bytes": (64, 300, 2000),
    "retries": (0, 0, 2),
    "route_poll": ("2s", "30s"),
    "poll_pause": ("20ms", "100ms", "250ms"),
    "commit_every": ("200ms", "500ms", "2s"),
}
WORKLOADS: Final[Sequence[Choices]] = (
    *9 * ({},),
    {"consume": (POP,)},
    {"consume": (POP,), "workload": ("transactions",), "transaction_time": ("0s", "100ms")},
    {"consume": (POP,), "workload": ("timers",)},
)
"""Most seeds have plain sends, which cost half as much as the others."""
POP_LOAD: Final[Choices] = {"queues": (1,), "retries": (0,), "invisible_for": ("2s", "2s", "4s")}
"""With short invisible times, redeliveries meet the faults, and the drain does not wait long for them."""
REDELIVERIES: Final[Sequence[Choices]] = (
    {},
    {"reconsume_share": (0.05,)},
    *2 * ({"reconsume_share": (0.05, 0.2), "reconsume_times": (3,)},),
)
"""What POP consumers leave unacknowledged: nothing, first deliveries, or also redeliveries."""
CONSUMER_LOAD: Final[Choices] = {"handling": ("0s", "0s", "10ms")}
"""A consumer that takes time for a message can be killed while it holds one."""
FILLING_TOPICS: Final = 60
"""The records of so many topics fill the smallest log file, which can then be deleted before the load."""
BROKER: Final[Choices] = {
    "mappedFileSizeCommitLog": (16_384, 16_384, 131_072, 2**30),
    "mappedFileSizeConsumeQueue": (400, 6_000_000),
    "flushIntervalCommitLog": (50, 500),
    "flushConsumerOffsetInterval": (500, 5000),
}
SIMULATION: Final[Choices] = {
    "slow_syncs": (0.0, 0.03, 0.1, 0.3),
    "trial_crashes": (True,),
    "checkpoint_every": ("700ms", "3s", "60s"),
    "slower_polls": (4,),  # at the usual rate, the polls take a quarter of a seed's time
}
DLEDGER_REPLICAS: Final = (3, 3, 3, 3, 5)
AFTER_FAILURE: Final = ("call", "restart")
"""The promotions that need no answer from the master."""
DLEDGER_BROKER: Final[Choices] = {"minElectTimeIntervalMs": (300, 500)}
ELECTION_KEYS: Final = ("heartBeatTimeIntervalMs", "maxElectTimeIntervalMs")
"""If the plan sets one of them, a drawn election timer could contradict it."""
FAULT_COUNTS: Final = (2, 3, 5)
FAULT_MS: Final = (300, 1000, 2000, 4000)
COMBINED_MS: Final = (1500, 2000)
SINGLE_FAULTS_EVERY: Final = 3
"""Every third seed draws single faults from all that must be survived; the others draw combinations."""
SENDS_IN_FAULT: Final = 40
"""A fault during which fewer messages are sent may not meet the gate attempts_per_fault, and then proves nothing."""


def variant(tables: Mapping[str, Any], plan: Plan, seed: int, attempt: int = 0) -> dict[str, Any]:
    """Return the tables of the variant that this seed draws; `plan` is that of `tables`.

    A drawn value may contradict the plan. The next `attempt` then draws other values.
    """
    drawn = deepcopy({**tables, "seed": seed})
    elects = plan.cluster.mode == DLEDGER
    properties = {**plan.broker, **plan.master, **plan.slave}

    def draw(table: str, choices: Choices, unless: Mapping[str, Any] = {}) -> None:
        for key, values in choices.items():
            if key not in unless:
                drawn.setdefault(table, {}).setdefault(key, random_stream(seed, "variant", attempt, key).choice(values))

    if _leaves_load_open(drawn, plan):
        draw("load", random_stream(seed, "variant", attempt, "workload").choice(WORKLOADS))
    if drawn.get("load", {}).get("consume") == POP:
        draw("load", POP_LOAD)
        draw("load", random_stream(seed, "variant", attempt, "redeliveries").choice(REDELIVERIES))
    draw("load", LOAD, {"hosts": 0} if plan.sites.hosts or plan.fault else {})  # such plans may name client hosts
    if plan.load.consumes:
        draw("load", CONSUMER_LOAD)
    if plan.load.message_bytes < min(BROKER["mappedFileSizeCommitLog"]) // 4:
        draw("broker", BROKER, properties)
    if elects and not any(key in properties for key in ELECTION_KEYS):
        draw("broker", DLEDGER_BROKER, properties)
    draw("simulation", SIMULATION)
    if drawn.get("broker", {}).get("mappedFileSizeCommitLog") == min(BROKER["mappedFileSizeCommitLog"]):
        draw("simulation", {"delete_first_files": (False, True)})
        if drawn["simulation"]["delete_first_files"]:
            draw("cluster", {"more_topics": (FILLING_TOPICS,)})
    if not plan.fault and not plan.nemesis.faults:
        if elects and not plan.sites.hosts:
            draw("cluster", {"replicas": DLEDGER_REPLICAS})
        may_adapt = plan.nemesis == Nemesis() and not plan.sets("nemesis.adaptive")
        has_operation = may_adapt and seed % OPERATIONS_EVERY == OPERATIONS_EVERY - 1
        draw("cluster", _promotions(plan, has_operation=has_operation))
        if has_operation:
            _draw_operation(drawn, plan, seed)
            return drawn
        _draw_faults(drawn, plan, seed, attempt)
    if drawn.get("nemesis", {}).get("faults") and plan.nemesis.interval is None:
        long_enough = [ms for ms in FAULT_MS if ms * plan.load.rate >= SENDS_IN_FAULT * 1000] or [max(FAULT_MS)]
        draw("nemesis", {"count": FAULT_COUNTS, "lasting": [f"{ms}ms" for ms in long_enough]})
    return drawn


def _promotions(plan: Plan, *, has_operation: bool) -> Choices:
    """Return the ways to promote the plan's slave without a loss; none unless the cluster is a pair."""
    if not _is_pair(plan):
        return {}
    if not _slave_has_all(plan):
        return {"promote_by": (SWITCH,)}
    return {"promote_by": AFTER_FAILURE if has_operation else (SWITCH, *AFTER_FAILURE)}


def _draw_operation(drawn: dict[str, Any], plan: Plan, seed: int) -> None:
    """Add one operation to the drawn tables of a plan without faults. Those that the plan allows take turns."""
    envelope = envelope_of(plan)
    may_promote = _safe_promotion(plan, drawn.get("cluster", {})) in AFTER_FAILURE
    allowed = [operation for operation in envelope.operations if may_promote or not operation.has_own_runs]
    operation = allowed[seed // OPERATIONS_EVERY % len(allowed)]
    faults = [kind for kind in BESIDE_OPERATIONS if envelope.reach.get(kind) is Reach.ANY]
    if operation.has_own_runs:
        drawn["cluster"].setdefault("returns", operation.returns)
        faults = []
    drawn.setdefault("nemesis", {}).update(adaptive=True, faults=[*faults, *operation.words])


def _draw_faults(drawn: dict[str, Any], plan: Plan, seed: int, attempt: int) -> None:
    """Add faults to the drawn tables of a plan that has none: combinations, or single ones."""
    promotion = _safe_promotion(plan, drawn.get("cluster", {}))
    kills_consumers = plan.load.consumes and _all_consumers_get_messages(drawn["load"])
    drawn.setdefault("nemesis", {}).setdefault("skip_missed", True)
    takes_turn = seed % SINGLE_FAULTS_EVERY != 1 and plan.nemesis == Nemesis()
    rng = random_stream(seed, "variant", attempt, "combinations")
    if takes_turn and (steps := _combined_faults(plan, promotion, rng, kills_consumers=kills_consumers)):
        drawn["fault"] = steps
    elif seed % HOLDS_EVERY == HOLDS_EVERY - 2 and plan.nemesis == Nemesis():
        times = random_stream(seed, "variant", attempt, "lasting").choice((2, 3, 4))
        drawn["nemesis"]["faults"] = list(WITH_HOLDS)
        drawn["nemesis"].setdefault("lasting", f"{times * (plan.load.operation_timeout.ns // 1_000_000)}ms")
    else:
        # Invisible times and timers follow the wall clock, so a step of it delays messages beyond the drain.
        left_out = [Effect.SHIFTS_CLOCK] if drawn["load"]["consume"] == POP else []
        faults = _survivable_faults(plan, promotion, kills_consumers=kills_consumers)
        drawn["nemesis"]["faults"] = [fault for fault in faults if not effects_of(fault).has(*left_out)]


def _leaves_load_open(tables: Mapping[str, Any], plan: Plan) -> bool:
    """Return whether the plan's load may as well be one of POP consumers."""
    is_plain = not any(key in tables.get("load", {}) for key in ("workload", "consume", "client", "queues", "retries"))
    return is_plain and plan.load.consumers > 0 and len(plan.cluster.nodes) == 1 and plan.judge == Judge()


def _all_consumers_get_messages(load: Mapping[str, Any]) -> bool:
    """Return whether no consumer of the drawn table `load` is left without a queue; its kill would prove nothing."""
    return bool(load["consume"] == POP or load["consumers"] <= load["queues"])


def _is_pair(plan: Plan) -> bool:
    return plan.cluster.mode == MASTER_SLAVE and plan.cluster.nodes == (2,)


def _slave_has_all(plan: Plan) -> bool:
    """Return whether SEND_OK means that the slave has the message, too."""
    return send_ok_guarantee(plan, values_of(plan))[0] > 1


def _safe_promotion(plan: Plan, cluster: Mapping[str, Any]) -> str:
    """Return `promote_by` of the drawn table `cluster` if such a promotion must keep every acknowledged message, and
    the new master promises the same as the old one; otherwise nothing."""
    master, slave = ({**settings_of(plan, master=is_master), "brokerRole": ""} for is_master in (True, False))
    if not _is_pair(plan) or master != slave or plan.cluster.promote_as != SAME:
        return ""
    promote_by: str = cluster["promote_by"]
    return promote_by if promote_by == SWITCH or _slave_has_all(plan) else ""


def _combined_faults(plan: Plan, promotion: str, rng: random.Random, *, kills_consumers: bool) -> list[dict[str, Any]]:
    """Return the tables of faults that overlap on purpose; none if the plan's cluster is not made for them."""
    cluster = plan.cluster
    if min(cluster.nodes) == 1 or len(cluster.nodes) > 1 or cluster.disk == "folder":
        return []
    crashes = ("kill", "power", "power") if _syncs(plan) else ("kill",)
    lasting_ms = max(rng.choice(COMBINED_MS), SENDS_IN_FAULT * 1000 // plan.load.rate)
    makers = [*FOR_COPIES, *(FOR_ELECTIONS if cluster.mode == DLEDGER else ())]
    if kills_consumers:
        makers += FOR_CONSUMERS
    if promotion:
        makers += FOR_SWITCHES if promotion == SWITCH else FOR_PROMOTIONS
    return combined_faults(Draw(rng, crashes, lasting_ms), makers, plan.time_limit.ns // 1_000_000)


def _syncs(plan: Plan) -> bool:
    return flush_of(values_of(plan), plan.cluster) == "SYNC_FLUSH"


def _survivable_faults(plan: Plan, promotion: str, *, kills_consumers: bool) -> list[str]:
    """Return the faults that are possible in the plan's cluster, and that must not cost an acknowledged message."""
    cluster = plan.cluster
    faults = list(FAULTS)
    if cluster.mode == DLEDGER and cluster.replicas > 1:
        faults += DLEDGER_FAULTS
    if _syncs(plan):
        faults += SYNC_FLUSH_FAULTS
    if kills_consumers:
        faults.append("kill:consumer")
    if promotion == SWITCH:
        faults.append("promote:slave")
    needs_more = ("follower", "halves", "replication") if min(cluster.nodes) == 1 else ()
    if cluster.disk == "folder":
        faults = [fault for fault in faults if not effects_of(fault).has(Need.OWN_DISK)]
    return [fault for fault in faults if not any(word in fault for word in needs_more)]
