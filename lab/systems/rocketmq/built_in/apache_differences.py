"""Lists where Apache RocketMQ's default release guarantees less than the built-in broker, for the same test plan.

Pure.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from checkers.declarations.claims import Claims
from checkers.declarations.vendor_differences import FaultPattern, PossibleDefect, VendorClaims
from lab.plan.plan import COPIED, DLEDGER, EMPTY, MASTER_SLAVE, ROCKETMQ, Plan
from lab.plan.schedules.faults import fault_schedule
from lab.plan.system_names import ENTRIES
from lab.plan.topology import has_effect
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.rocketmq.apache.known_losses import KNOWN_LOSSES
from lab.systems.rocketmq.built_in.own_settings import ELECTION_KEYS
from lab.systems.rocketmq.claims import claims_of
from lab.systems.rocketmq.setting_values import settings_of, values_of
from nemesis.effects import Effect, Need
from nemesis.vocabulary import target_of

RELEASE: Final = ENTRIES[ROCKETMQ].default_release

_PROMOTION: Final = FaultPattern((Effect.PROMOTES,))
_TWO_PROMOTIONS: Final = replace(_PROMOTION, count=2)
_CUT: Final = FaultPattern((Effect.CUTS_NETWORK,))
_LAG: Final = FaultPattern((Effect.CUTS_NETWORK, Effect.DEGRADES_NETWORK, Effect.FREEZES_PROCESS))
_PAUSE: Final = FaultPattern((Effect.FREEZES_PROCESS,))
_CRASH: Final = FaultPattern((Effect.ENDS_PROCESS,), without=(Effect.LOSES_STORE,))
_KILL: Final = FaultPattern((Effect.ENDS_PROCESS,), without=(Effect.LOSES_STORE, Effect.LOSES_UNSYNCED))
_POWER_CUT: Final = FaultPattern((Effect.LOSES_UNSYNCED,))
_LOST_STORE: Final = FaultPattern((Effect.LOSES_STORE,))
_FULL_DISK: Final = FaultPattern((Effect.FAILS_DISK,), asked="how=full")


def apache_claims(plan: Plan, own_claims: Claims) -> VendorClaims:
    """Return the weaker promises and the known defects that Apache's servers have for a plan of our own nodes."""
    on_apache = replace(plan, cluster=replace(plan.cluster, system=ROCKETMQ, version=RELEASE), versions={})
    possible = {loss.id for loss in KNOWN_LOSSES if _is_possible(loss, on_apache, own_claims)}
    defects = (*_failover_defects(plan), *_dledger_defects(), *_store_defects(plan))
    return VendorClaims(
        release=f"Apache's {RELEASE}",
        options=_options(plan),
        weaker_promises=tuple(_weaker_promises(own_claims, claims_of(on_apache))),
        defects=tuple(defect for defect in defects if defect.id in possible),
    )


def _weaker_promises(own: Claims, apaches: Claims) -> Iterator[str]:
    if apaches.copies < own.copies:
        yield f"waits for no slave without inSyncReplicas={own.copies}"
    if own.leader_synced and not apaches.leader_synced:
        yield "answers SEND_OK without an fsync"


def _is_possible(loss: KnownLoss, on_apache: Plan, own_claims: Claims) -> bool:
    """Return whether release, mode and settings allow a defect. One that breaks a promise counts only if our nodes
    make that promise."""
    if RELEASE not in loss.affects or not loss.fits_mode(on_apache.cluster.mode):
        return False
    if any(remedy.settings and remedy.settings.items() <= values_of(on_apache).items() for remedy in loss.remedies):
        return False
    return own_claims.replicas >= loss.least_replicas and (loss.breaks is None or loss.breaks_promise_of(own_claims))


def _failover_defects(plan: Plan) -> Iterator[PossibleDefect]:
    """Yield the defects of masters and slaves that fit the plan's load and its procedure for a failover."""
    load = plan.load
    cluster = plan.cluster
    lagging_loads = {
        "retries-not-copied": load.rejects,
        "delays-after-lag": load.traits.is_delayed,
        "transactions-after-lag": load.traits.in_transactions,
    }
    for defect in (defect for defect, has_load in lagging_loads.items() if has_load):
        yield PossibleDefect(defect, (_LAG, _PROMOTION))
    if cluster.returns not in (COPIED, EMPTY):
        absences = [_CRASH, _PAUSE]
        if not has_effect(plan, Effect.LOSES_STORE):  # a master that is cut off and destroyed does not return
            absences += [replace(_CUT, asked="isolate"), replace(_CUT, asked="blackhole")]
        for absence in absences:
            yield PossibleDefect("returning-slave-ahead", (absence, _PROMOTION))
    if cluster.returns == EMPTY or not _loses_only_last_master(plan):
        emptying = () if cluster.returns == EMPTY else (_LOST_STORE,)
        yield PossibleDefect("emptied-slave-lacks-files", (*emptying, _TWO_PROMOTIONS))
        yield PossibleDefect("emptied-slave-lacks-files", (replace(_LOST_STORE, asked="rejoin=yes"), _PROMOTION))
    if not cluster.topic_on_slaves:
        yield PossibleDefect("topic-not-on-slave", (_PROMOTION,))
    if load.lag_ns:
        yield PossibleDefect("slave-refuses-reads", (_CRASH,))


def _loses_only_last_master(plan: Plan) -> bool:
    """Return whether the only store that a plan loses is that of the master which its last step replaces. No broker
    that began empty is promoted then."""
    if plan.nemesis.faults or len(plan.fault) < 2:
        return False
    *earlier, loss, promotion = fault_schedule(plan, plan.seed or 0)
    is_of_master = target_of(loss.spec).rpartition("/")[2] in ("leader", "master")
    is_first_loss = not any(step.effects.has(Effect.LOSES_STORE) for step in earlier)
    return is_of_master and is_first_loss and promotion.during == loss.id and promotion.effects.has(Effect.PROMOTES)


def _dledger_defects() -> Iterator[PossibleDefect]:
    yield PossibleDefect("dledger-power-cut", (_POWER_CUT,))
    yield PossibleDefect("dledger-miscounted-log", (_CRASH,))
    yield PossibleDefect("dledger-uncommitted-entries", (_CRASH,))
    yield PossibleDefect("dledger-stale-comparison", (replace(_LAG, count=2),))
    yield PossibleDefect("dledger-leader-without-topics", (_LOST_STORE,))
    yield PossibleDefect("dledger-woken-leader", (_PAUSE,))
    yield PossibleDefect("dledger-forgotten-vote", (_POWER_CUT,))


def _store_defects(plan: Plan) -> Iterator[PossibleDefect]:
    yield PossibleDefect("full-disk", (_FULL_DISK,))
    yield PossibleDefect("full-ext4", (_FULL_DISK,))
    if plan.cluster.mode == MASTER_SLAVE:
        yield PossibleDefect("checkpoint-after-kill", (_KILL, _POWER_CUT))
        yield PossibleDefect("unsynced-log-folder", (replace(_POWER_CUT, asked="state="),))


def _options(plan: Plan) -> tuple[str, ...]:
    """Return the options that run the plan on Apache's servers; none if it names one of our releases, or uses something
    that those servers lack."""
    cluster = plan.cluster
    changes_members = cluster.mode == DLEDGER and has_effect(plan, Need.MEMBERSHIP)
    sets_election_timers = not settings_of(plan, master=True).keys().isdisjoint(ELECTION_KEYS)
    if cluster.version or cluster.promote_by == "switch" or changes_members or sets_election_timers:
        return ()
    has_faults = plan.fault or plan.nemesis.faults  # an experiment chooses them later
    may_promote = cluster.mode == MASTER_SLAVE and (has_effect(plan, Effect.PROMOTES) or not has_faults)
    by_restart = ("--set", "cluster.promote_by=restart") if may_promote and cluster.promote_by == "call" else ()
    return ("--system", ROCKETMQ, *by_restart)
