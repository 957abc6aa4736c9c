"""Generates the test plan for one seed of `lab search` on real servers: its kinds of faults, its pace and its load.

A run has one to three families of faults, since a defect that needs many faults of one kind hides among faults of all
kinds (Groce et al., Swarm Testing, ISSTA 2012). The single faults are chosen while it goes on
(`lab.plan.schedules.episodes`). Some seeds also have maintenance work (`lab.plan.schedules.admin_operations`), which
changes nothing else that a seed chooses, unless it has runs of its own. Pure and seeded.
"""

import math
import random
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from lab.errors import PlanError
from lab.plan.aging_table import AgingSigns
from lab.plan.duration import Duration
from lab.plan.fault_tables import EVERY, spec_of
from lab.plan.plan import NOISE, Nemesis, Plan
from lab.plan.schedules.admin_operations import Operation, drawn_operations, is_operation, with_promotion_keys
from lab.plan.schedules.aged_plans import aged, batch_bytes, drawn_milestone, fitting_sizes, milestone_for_copy
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.tolerated_faults import SLOW_DISK, Envelope
from lab.plan.topology import topology_of
from lab.plan.workload_needs import MAX_BATCH_BYTES
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect, Need
from nemesis.injectors.disk_injectors import DiskFailure
from nemesis.vocabulary import drawn_kinds, kinds_with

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
MAX_BYTES_PER_S: Final = 5_000_000
"""At a rate that the plan sets, a search draws no messages that would exceed this."""
ELECTIONS_PER_RUN: Final = 3
LOAD_S: Final = (45, 120)
NO_SIGNS: Final[AgingSigns] = {}


def search_plan(base: Plan, envelope: Envelope, seed: int, signs: AgingSigns = NO_SIGNS) -> Plan:
    """Return the adaptive plan of this seed. Raises PlanError if the envelope has no fault.

    The faults that ``base`` names, listed or to be drawn, narrow the choice. Its other written keys stay.
    ``signs`` are those by which the system shows the age of its stores.
    """
    rng = random_stream(seed, "search")
    named = narrowed(base).nemesis.faults
    pace = Duration.seconds(round(log_uniform(rng, *PACE_S), 1))
    operations = drawn_operations(envelope.operations, seed, named)
    faults = _drawn_faults(envelope, seed, named, operations)
    promotion = next((operation for operation in operations if operation.has_own_runs), None)
    restarts = any(effects_of(fault).has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS) for fault in faults)
    plan = replace(
        base,
        seed=seed,
        fault=(),
        nemesis=replace(_adaptive(base, faults), lasting=base.nemesis.lasting or pace),
        judge=replace(base.judge, expect=""),
    )
    restarted_leads = restarts and not named and "transfer" in envelope.reach
    plan = plan.with_absent("nemesis", skip_missed=True, restarted_leads=restarted_leads)
    corrupts = any(effects_of(fault).has(Effect.CORRUPTS_STORE) for fault in faults)
    sizes: Sequence[int] = MESSAGE_BYTES[-2:] if corrupts else MESSAGE_BYTES  # files must fill and grow old
    sizes = [min(size, largest_at_rate(base)) for size in sizes]
    if promotion is None:
        milestone = drawn_milestone(base, signs, seed, restarts=restarts)
    else:
        milestone = milestone_for_copy(base, signs) if promotion.needs_old_store else base.aging.until
    if milestone in signs and not corrupts:
        sizes = fitting_sizes(base, milestone, signs[milestone], sizes, lambda size: rate_in(base, size))
    elif not corrupts:
        sizes = [min(size, largest_bytes(base)) for size in sizes]
    if base.load.sends_messages:
        plan = plan.with_absent("load", message_bytes=min(sizes) if promotion else rng.choice(sizes))
        plan = plan.with_absent(
            "load",
            rate=rate_for(plan.load.message_bytes),
            clients=CLIENTS_FOR_TAIL if promotion else CLIENTS,
            operation_timeout=send_timeout(envelope, restarts_leader=restarts and promotion is None),
            bodies=base.load.bodies if base.load.client == "java" else NOISE,
            route_poll=Duration.seconds(1) if topology_of(base).namesrvs else base.load.route_poll,
        )
    else:  # the short default timeout keeps such clients active during short faults
        plan = plan.with_absent("load", rate=CALL_RATE, clients=CALLERS_PER_NODE * base.cluster.replicas)
    if promotion:
        plan = with_promotion_keys(plan, promotion.returns)
    load_s = min(max(LOAD_S[0], ELECTIONS_PER_RUN * envelope.election_s), LOAD_S[1])
    plan = plan.with_absent(time_limit=Duration.seconds(round(load_s)))
    plan = plan.with_absent("drain", ready_for=Duration.seconds(1))
    return aged(plan, milestone, signs[milestone]) if milestone in signs else plan


def _adaptive(base: Plan, faults: tuple[str, ...]) -> Nemesis:
    """Return the table [nemesis] that draws these faults during a run, with the keys of ``base`` that apply to that."""
    own = base.nemesis
    return Nemesis(
        faults=faults,
        adaptive=True,
        lasting=own.lasting,
        restarted_leads=own.restarted_leads,
        skip_missed=own.skip_missed,
    )


def _drawn_faults(
    envelope: Envelope, seed: int, named: Sequence[str], operations: Sequence[Operation]
) -> tuple[str, ...]:
    """Return the entries of ``nemesis.faults``: the seed's families of faults, and then its operations."""
    named_faults = [word for word in named if not is_operation(word)]
    needs_no_faults = any(operation.has_own_runs for operation in operations)
    families: tuple[str, ...] = ()
    if named_faults or not needs_no_faults:
        families = _with_real_full_disks(drawn_families(envelope, seed, named_faults), seed)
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


def largest_bytes(plan: Plan) -> int:
    """Return the size of the largest messages that a search draws for this plan, unless a run must fill files."""
    largest = largest_at_rate(plan)
    return min(largest, READ_BY_POSITION_BYTES) if plan.load.traits.senders_read else largest


def largest_at_rate(plan: Plan) -> int:
    """Return the largest of `MESSAGE_BYTES` that the plan's rate and batches allow."""
    in_batches = (size for size in MESSAGE_BYTES if batch_bytes(plan, size) <= MAX_BATCH_BYTES)
    fitting = (size for size in in_batches if size * rate_in(plan, size) <= MAX_BYTES_PER_S)
    return max(fitting, default=min(MESSAGE_BYTES))


def rate_in(plan: Plan, message_bytes: int) -> int:
    """Return the rate that a search of this plan has with messages of this size."""
    return plan.load.rate if plan.sets("load.rate") else rate_for(message_bytes)


def rate_for(message_bytes: int) -> int:
    return max(1, min(RATE, BYTES_PER_S // message_bytes))


def narrowed(base: Plan) -> Plan:
    """Return a plan that names faults as the adaptive plan of all of them, so that checking it checks what a search may
    draw. Any other plan is returned as it is. A listed idle step is no fault, and narrows nothing."""
    listed = (spec for spec in map(spec_of, base.fault) if not effects_of(spec).has(Effect.STOPS_LOAD))
    words = (word.partition(EVERY)[0] for word in (*base.nemesis.faults, *listed))
    if not (named := tuple(dict.fromkeys(words))):
        return base
    if any(effects_of(word).has(Effect.PROMOTES) for word in named):
        base = with_promotion_keys(base)
    return replace(base, fault=(), nemesis=replace(_adaptive(base, named), situations=base.nemesis.situations))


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


# --- Decides which runs of a search fill their disks without FUSE. Pure and seeded.

ANY_DISK_FAILURE: Final = "disk"
FULL_WITHOUT_FUSE: Final = f"disk,how={DiskFailure.FULL_NO_FUSE}"
SHARE_WITHOUT_FUSE: Final = 0.5


def _with_real_full_disks(faults: Sequence[str], seed: int) -> tuple[str, ...]:
    """Return the faults of a run. For some seeds, disks that may fail in any way become full disks without FUSE.

    That is decided for a whole run, and only if no other fault needs FUSE, as the crash states of power cuts do.
    """
    others = [fault for fault in faults if fault != ANY_DISK_FAILURE]
    needs_fuse = any(effects_of(fault).has(Need.FAILING_DISK, Effect.LOSES_UNSYNCED) for fault in others)
    if needs_fuse or random_stream(seed, "full disks").random() >= SHARE_WITHOUT_FUSE:
        return tuple(faults)
    return tuple(FULL_WITHOUT_FUSE if fault == ANY_DISK_FAILURE else fault for fault in faults)
