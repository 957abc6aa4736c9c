"""Finds the outages that pass only because faults of spare followers restart the grace period. A part of C15.

Such a fault may prolong an outage, but nothing shows that it did. The run is then unknown.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.checks.service.degradation_excuses import is_as_short_as_failover
from checkers.checks.service.owed_progress import unbroken_obligations
from checkers.checks.service.stall_search import GroupSends, stalls_of_all_readers
from checkers.checks.service.stalls import Stall, is_machines_stall
from checkers.excuses import Excuse, ExcuseKind, span_s
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import CHANGES_ROLES
from checkers.facts.fault_windows import Window
from checkers.facts.leaderships import Leadership, leaderships
from checkers.facts.rivals import faults_during
from checkers.text.formatting import joined


def repeated_grace_excuses(facts: Facts, group: str, reported: Sequence[Stall]) -> Iterator[Excuse]:
    """Yield an excuse without evidence for each such outage of a group that is not among the `reported` stalls."""
    faults = [fault for fault in facts.windows if fault.may_disturb_service()]
    elects = facts.history.meta.elects(group)
    if not faults or elects not in ("majority", "in-sync") or not (leaders := leaderships(facts, group)):
        return
    of_followers = []
    changes = []
    for fault in faults:
        if _hits_only_followers(facts, group, fault, leaders):
            of_followers.append(fault)
        else:
            changes += [(fault.inject_begin, fault.inject_end + 1), (fault.heal_begin, fault.heal_end + 1)]
    if not of_followers:
        return
    owed = unbroken_obligations(facts, group, changes)
    sends = GroupSends(facts, group, owed)
    stalls = [stall for stall in sends.stalls() if stall.what == "send"]
    if len(of_followers) > 1:
        allowed_ns = sends.allowed_silence_ns + round((facts.history.meta.claims.redelivery_s or 0) * 1e9)
        others = [fault for fault in faults if fault not in of_followers]  # they may keep a consumer away
        of_readers = stalls_of_all_readers(facts, group, allowed_ns, [], owed)
        stalls += [stall for stall in of_readers if not faults_during(others, stall.onset, stall.end)]
    known = {(stall.what, stall.onset) for stall in reported}
    for stall in stalls:
        if is_as_short_as_failover(facts, stall) or (stall.what, stall.onset) in known:
            continue
        suspects = faults_during(of_followers, stall.onset, stall.end)
        # A follower in an in-sync set, or one that serves consumers, does cause one outage.
        accepted_count = 0 if stall.what == "send" and elects == "majority" else 1
        if len(suspects) > accepted_count and not is_machines_stall(facts, stall, sends.allowed_silence_ns):
            known.add((stall.what, stall.onset))
            missing = "an acknowledgement" if stall.what == "send" else "a delivery"
            yield Excuse(
                kind=ExcuseKind.GRACE_PERIOD,
                source="a new grace period after " + joined([f"{fault.title} ({fault.id})" for fault in suspects], 3),
                harm=f"{(stall.end - stall.onset) / 1e9:.1f} s without {missing} from {group}",
                evidence=(),
                steps=tuple(fault.id for fault in suspects),
                span_s=span_s(stall.onset, stall.end),
            )


def _hits_only_followers(facts: Facts, group: str, fault: Window, leaders: Sequence[Leadership]) -> bool:
    """Tell whether a fault hits or isolates only replicas that did not lead the group while it lasted."""
    meta = facts.history.meta
    leading = {one.node for one in leaders if one.after <= fault.heal_end and fault.disturbs_from <= one.before}
    followers = set(meta.groups[group].nodes) - leading
    if fault.cut is None or fault.is_command or fault.has(*CHANGES_ROLES):
        return False
    if fault.cut:
        return any(all(meta.host_of(node) in link for link in fault.cut) for node in followers)
    return bool(fault.targets) and followers.issuperset(fault.targets)
