"""The plan of one run in a search on real servers: its families of faults, its pace and its load. Pure and seeded.

A run has one to three families, since a defect that needs many faults of one kind hides among faults of all kinds
(Groce et al., Swarm Testing, ISSTA 2012). The single faults are drawn while it goes on (`lab.generator.episodes`).
Some seeds also have operations (`lab.generator.admin_operations`), which change nothing else that a seed draws, unless
they have runs of their own.
"""

import math
import random
from collections.abc import Sequence
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from lab.errors import PlanError
from lab.generator.admin_operations import Operation, drawn_operations, is_operation, promoting_cluster
from lab.generator.aged_plans import aged, drawn_milestone, fitting_sizes, milestone_for_copy
from lab.generator.faults import EVERY, spec_of
from lab.generator.full_disks import with_real_full_disks
from lab.generator.tolerated_faults import SLOW_DISK, Envelope
from lab.plans.aging_table import AgingSigns
from lab.plans.duration import Duration
from lab.plans.plan import NOISE, Drain, Load, Nemesis, Plan
from lab.plans.topology import topology_of
from lab.recording.randomness import random_stream
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect
from nemesis.vocabulary import drawn_kinds, kinds_with

Table = TypeVar("Table", bound=msgspec.Struct)

FAMILY_COUNTS: Final = (1, 2, 2, 3)
DAMAGING: Final = kinds_with(Effect.CORRUPTS_STORE, Effect.FAILS_DISK, Effect.LOSES_STORE)
"""A run has one of these at most."""
RESTARTING: Final = tuple(kind for kind in kinds_with(Effect.ENDS_PROCESS) if kind not in DAMAGING)
ROLLS: Final = kinds_with(Effect.RESTARTS_PROCESS)
"""These join no fault that damages a store, after which a node may rightly refuse to start."""
DRAWN: Final = drawn_kinds()
NEED_RESTARTS: Final = tuple(kind for kind, drawn in DRAWN.items() if drawn.with_restarts)
"""These show little unless nodes also restart, and then read their files again or catch up."""
PACE_S: Final = (0.5, 2.5)
"""The limits of a run's pace: the time that its faults typically last."""
MESSAGE_BYTES: Final = (100, 100, 4_000, 30_000, 100_000)
READ_BY_POSITION_BYTES: Final = 4_000
"""A broker limits the bytes of an answer, so reads at random positions would see too few larger messages."""
RATE: Final = 25
CLIENTS: Final = 12
CLIENTS_FOR_TAIL: Final = 36
"""A leader that is cut off stores only one send of each client in each timeout."""
SEND_TIMEOUT: Final = Duration.seconds(3)
REJOINING_TIMEOUT: Final = Duration.seconds(8)
"""After its restart, a fixed leader takes sends before its follower is back, and answers them late."""
CALL_RATE: Final = 60
CALLERS_PER_NODE: Final = 4
BYTES_PER_S: Final = 1_500_000
ELECTIONS_PER_RUN: Final = 3
LOAD_S: Final = (45, 120)
NO_SIGNS: Final[AgingSigns] = {}


def search_plan(base: Plan, envelope: Envelope, seed: int, signs: AgingSigns = NO_SIGNS) -> Plan:
    """Return the adaptive plan of this seed. Raises PlanError if the envelope has no fault.

    The faults that ``base`` names, listed or to be drawn, narrow the choice. Its other keys stay, unless they have
    their default values. ``signs`` are those by which the system shows the age of its stores.
    """
    rng = random_stream(seed, "search")
    named = narrowed(base).nemesis.faults
    pace = Duration.seconds(round(log_uniform(rng, *PACE_S), 1))
    operations = drawn_operations(envelope.operations, seed, named)
    faults = _drawn_faults(envelope, seed, named, operations)
    promotion = next((operation for operation in operations if operation.has_own_runs), None)
    restarts = any(effects_of(fault).has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS) for fault in faults)
    nemesis = Nemesis(faults=faults, lasting=base.nemesis.lasting or pace, adaptive=True, skip_missed=True)
    if base.nemesis.restarted_leads or (restarts and not named and "transfer" in envelope.reach):
        nemesis = replace(nemesis, restarted_leads=True)
    corrupts = any(effects_of(fault).has(Effect.CORRUPTS_STORE) for fault in faults)
    sizes: Sequence[int] = MESSAGE_BYTES[-2:] if corrupts else MESSAGE_BYTES  # files must fill and grow old
    if promotion is None:
        milestone = drawn_milestone(base, signs, seed, restarts=restarts)
    else:
        milestone = milestone_for_copy(base, signs) if promotion.needs_old_store else base.aging.until
    if milestone in signs and not corrupts:
        sizes = fitting_sizes(base, milestone, signs[milestone], sizes, rate_for)
    elif not corrupts:
        sizes = [min(size, largest_bytes(base.load)) for size in sizes]
    load = with_unset(base.load, Load(), message_bytes=min(sizes) if promotion else rng.choice(sizes))
    load = with_unset(
        load,
        Load(),
        rate=rate_for(load.message_bytes),
        clients=CLIENTS_FOR_TAIL if promotion else CLIENTS,
        operation_timeout=send_timeout(envelope, restarts_leader=restarts and promotion is None),
        bodies=Load().bodies if load.client == "java" else NOISE,
        **({"route_poll": Duration.seconds(1)} if topology_of(base).namesrvs else {}),
    )
    load_s = min(max(LOAD_S[0], ELECTIONS_PER_RUN * envelope.election_s), LOAD_S[1])
    plan = replace(
        with_unset(base, Plan(), time_limit=Duration.seconds(round(load_s))),
        seed=seed,
        cluster=promoting_cluster(base.cluster, promotion.returns) if promotion else base.cluster,
        fault=(),
        nemesis=nemesis,
        load=load if base.load.sends_messages else _load_without_messages(base),
        drain=with_unset(base.drain, Drain(), ready_for=Duration.seconds(1)),
        judge=replace(base.judge, expect=""),
    )
    return aged(plan, milestone, signs[milestone]) if milestone in signs else plan


def _load_without_messages(base: Plan) -> Load:
    """Return the load of a workload that a model judges. Short timeouts keep its clients active during short faults."""
    clients = CALLERS_PER_NODE * base.cluster.replicas
    return with_unset(base.load, Load(), rate=CALL_RATE, clients=clients, operation_timeout=Duration.seconds(1))


def _drawn_faults(
    envelope: Envelope, seed: int, named: Sequence[str], operations: Sequence[Operation]
) -> tuple[str, ...]:
    """Return the entries of ``nemesis.faults``: the seed's families of faults, and then its operations."""
    named_faults = [word for word in named if not is_operation(word)]
    needs_no_faults = any(operation.has_own_runs for operation in operations)
    families: tuple[str, ...] = ()
    if named_faults or not needs_no_faults:
        families = with_real_full_disks(drawn_families(envelope, seed, named_faults), seed)
    if named:
        return (*families, *filter(is_operation, named))
    corrupts = any(effects_of(fault).has(Effect.CORRUPTS_STORE) for fault in families)
    fitting = (operation for operation in operations if not (corrupts and operation.needs_sound_stores))
    return (*families, *(word for operation in fitting for word in operation.words))


def send_timeout(envelope: Envelope, *, restarts_leader: bool) -> Duration:
    """Return how long the clients of a run wait for an answer, given whether a leader may restart and lead again."""
    has_fixed_leader = envelope.claims.successor == "by-hand"
    waits_for_follower = has_fixed_leader and envelope.claims.copies > 1
    return REJOINING_TIMEOUT if restarts_leader and waits_for_follower else SEND_TIMEOUT


def largest_bytes(load: Load) -> int:
    """Return the size of the largest messages that a search draws for this load, unless a run must fill files."""
    return READ_BY_POSITION_BYTES if load.traits.senders_read else max(MESSAGE_BYTES)


def rate_for(message_bytes: int) -> int:
    return max(1, min(RATE, BYTES_PER_S // message_bytes))


def narrowed(base: Plan) -> Plan:
    """Return a plan that names faults as the adaptive plan of all of them, so that checking it checks what a search may
    draw. Any other plan is returned as it is. A listed idle step is no fault, and narrows nothing."""
    listed = (spec for spec in map(spec_of, base.fault) if not effects_of(spec).has(Effect.STOPS_LOAD))
    words = (word.partition(EVERY)[0] for word in (*base.nemesis.faults, *listed))
    if not (named := tuple(dict.fromkeys(words))):
        return base
    nemesis = Nemesis(faults=named, lasting=base.nemesis.lasting, adaptive=True)
    if any(effects_of(word).has(Effect.PROMOTES) for word in named):
        base = replace(base, cluster=promoting_cluster(base.cluster))
    return replace(base, fault=(), nemesis=replace(nemesis, restarted_leads=base.nemesis.restarted_leads))


def drawn_families(envelope: Envelope, seed: int, named: Sequence[str] = ()) -> tuple[str, ...]:
    """Return the faults of one to three kinds: of the ``named`` ones, or else of the envelope. Raises PlanError if
    there are none.

    The kinds take turns as the first one, so that a few consecutive seeds try them all.
    """
    rng = random_stream(seed, "families")
    kinds = list(dict.fromkeys(map(kind_of, named or envelope.kinds)))
    if not kinds:
        raise PlanError(f"there is no fault to try. {' '.join(envelope.assumptions)}")
    joining = [] if named else [kind for kind in kinds if DRAWN[kind].joins_every]
    kinds = [kind for kind in kinds if kind not in joining] or kinds
    chosen = [kinds[seed % len(kinds)]]
    count = rng.choice(FAMILY_COUNTS)
    if chosen[0] in NEED_RESTARTS and (restarting := [kind for kind in kinds if kind in RESTARTING]):
        chosen.append(rng.choice(restarting))
    if effects_of(chosen[0]).has(Effect.CORRUPTS_STORE):  # clients notice what a node has lost only if it leads
        chosen += [kind for kind in kinds if effects_of(kind).has(Effect.TRANSFERS_LEADERSHIP)][:1]
    while len(chosen) < count and (others := [kind for kind in kinds if _may_join(kind, chosen)]):
        chosen += rng.choices(others, [DRAWN[kind].weight if kind in DRAWN else 1 for kind in others])
    if named:
        return tuple(dict.fromkeys(word for word in named if kind_of(word) in chosen))
    cuts_power = any(effects_of(kind).has(Effect.LOSES_UNSYNCED) for kind in chosen)
    if cuts_power and len(chosen) < max(FAMILY_COUNTS) and SLOW_DISK in envelope.reach and rng.random() < 0.5:
        chosen.append(SLOW_DISK)  # so that power cuts come between the syncs of one change
    for kind in (kind for kind in joining if seed % DRAWN[kind].joins_every == 0):
        chosen += [kind] if len(chosen) < max(FAMILY_COUNTS) and _may_join(kind, chosen) else []
    return tuple(f"{kind},{DRAWN[kind].options}" if kind in DRAWN and DRAWN[kind].options else kind for kind in chosen)


def _may_join(kind: str, chosen: Sequence[str]) -> bool:
    if kind in chosen or (kind in (*DAMAGING, *ROLLS) and not set(chosen).isdisjoint(DAMAGING)):
        return False
    return kind not in NEED_RESTARTS or not set(chosen).isdisjoint(RESTARTING)


def log_uniform(rng: random.Random, low: float, high: float) -> float:
    """Return a number whose logarithm is evenly distributed, so that short times are as likely as long ones."""
    return math.exp(rng.uniform(math.log(low), math.log(high)))


def with_unset(table: Table, defaults: Table, **values: Any) -> Table:
    """Return the table with these values for the keys that still have their defaults."""
    return replace(table, **{key: values[key] for key in values if getattr(table, key) == getattr(defaults, key)})
