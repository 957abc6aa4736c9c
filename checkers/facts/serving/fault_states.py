"""Divides a run into spans in which the same nodes may be down or degraded, and the same links may be cut.

A fault counts from its request to the end of its healing.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import DEGRADES, Effect
from checkers.facts.faults.group_changes import added_at
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.serving_conditions import has_unknown_cut, is_process_fault, last_effect
from checkers.facts.serving.node_starts import absences_after_exits


@dataclass(frozen=True, slots=True)
class FaultState:
    """What may be broken during one span of time: nodes that may be down, and ordered pairs of hosts that may be cut.

    `degraded` are nodes that may work badly: nobody can rely on them, and while one of them leads, nothing replaces it.
    `unclear` has the ids of faults whose effect is not known, such as a cut that is not recorded: while they last,
    nothing can be demanded of a group.
    """

    begin: int
    end: int
    down: frozenset[str]
    cut: frozenset[tuple[str, str]]
    unclear: tuple[str, ...]
    degraded: frozenset[str] = frozenset()

    def connected(self, a: str, b: str) -> bool:
        """Tell whether two hosts certainly reach each other in both directions."""
        return a == b or ((a, b) not in self.cut and (b, a) not in self.cut)


def fault_states(facts: Facts, names: Sequence[str], begin: int, end: int) -> list[FaultState]:
    """Divide a span of time wherever a fault of these nodes and hosts begins or ends. Return for each part which of
    them may be down, degraded or cut off."""
    wanted = set(names) | {facts.history.meta.host_of(name) for name in names}
    faults = [fault for fault in facts.faults if _may_disturb(fault, wanted)]
    absences = _node_absences(facts, wanted)  # (node, exited at, ready again at)
    states = []
    for since, until in pairwise(_instants_of_change(faults, absences, begin, end)):
        active = [fault for fault in faults if _may_act_between(fault, since, until)]
        exited_nodes = {node for node, exited_at, ready_at in absences if exited_at < until and ready_at > since}
        down = _stopped_nodes(active) | exited_nodes
        degraded = _degraded_names(facts, active, wanted) - down
        states.append(
            FaultState(since, until, down, _cut_pairs(active), _faults_with_unknown_targets(active), degraded)
        )
    return states


def _may_act_between(fault: RecordedFault, since: int, until: int) -> bool:
    """Tell whether a fault may have an effect in a span. A new member has one only while it joins or leaves."""
    has_joined = fault.has_only(Effect.ADDS_MEMBER) and fault.inject_end <= since and until <= fault.heal_begin
    return fault.inject_begin < until and last_effect(fault) > since and not has_joined


def _node_absences(facts: Facts, nodes: set[str]) -> list[tuple[str, int, int]]:
    """Return (node, begin, end) for each time in which one of these nodes could not serve, because it had exited or its
    group had not yet been given the topic."""
    absences = [absence for absence in absences_after_exits(facts) if absence[0] in nodes]
    for name, group in facts.history.meta.groups.items():
        topic_added_at = added_at(facts, name)
        if topic_added_at:
            absences += [(node, 0, topic_added_at) for node in group.nodes if node in nodes]
    return absences


def _may_disturb(fault: RecordedFault, names: set[str]) -> bool:
    """Tell whether a fault may keep some of these nodes and hosts from working or from reaching each other."""
    # These three effects are administrative changes, which stop no node and cut no link.
    if not fault.may_disturb_service(ignoring=[Effect.PROMOTES, Effect.ADDS_PARTITIONS, Effect.CHANGES_CONSUMERS]):
        return False
    cuts_them_apart = any(names.issuperset(link) for link in fault.cut or ())  # `cut`: the disconnected pairs
    if _only_cuts_links(fault):
        return cuts_them_apart or has_unknown_cut(fault)  # unknown links may be theirs
    return cuts_them_apart or fault.touches(names)


def _only_cuts_links(fault: RecordedFault) -> bool:
    """Tell whether a fault cuts network links, by its kind or by its recorded `cut`, and leaves processes running."""
    return (fault.has(Effect.CUTS_NETWORK) or bool(fault.cut)) and not is_process_fault(fault)


def _instants_of_change(
    faults: Iterable[RecordedFault], outages: Iterable[tuple[str, int, int]], begin: int, end: int
) -> list[int]:
    """Return the sorted times from `begin` to `end` at which the cluster's state may change, including these two.

    `faults` are the faults, and `outages` has (node, exited at, ready again at).
    """
    instants = {begin, end}
    for fault in faults:
        instants.update((fault.inject_begin, fault.inject_end, fault.heal_begin, fault.heal_end))
    for _, exited, ready in outages:
        instants.update((exited, ready))
    return sorted(instant for instant in instants if begin <= instant <= end)


def _stopped_nodes(faults: Iterable[RecordedFault]) -> frozenset[str]:
    """Return the nodes whose processes these faults keep from working."""
    return frozenset(node for fault in faults if is_process_fault(fault) for node in fault.targets)


def _degraded_names(facts: Facts, faults: Iterable[RecordedFault], names: Iterable[str]) -> frozenset[str]:
    """Return those of the nodes and hosts that these faults make work badly, directly or through their host."""
    targets = {target for fault in faults if fault.has(*DEGRADES) for target in fault.targets}
    return frozenset(name for name in names if name in targets or facts.history.meta.host_of(name) in targets)


def _cut_pairs(faults: Iterable[RecordedFault]) -> frozenset[tuple[str, str]]:
    """Return the ordered pairs of hosts between which these faults drop packets."""
    return frozenset(pair for fault in faults for pair in fault.cut or ())


def _faults_with_unknown_targets(faults: Iterable[RecordedFault]) -> tuple[str, ...]:
    """Return the ids of the faults whose records do not say which nodes or links they hit."""
    return tuple(fault.id for fault in faults if _has_unknown_targets(fault))


def _has_unknown_targets(fault: RecordedFault) -> bool:
    """Tell whether the record of a `fault` fails to say what it hit.

    A fault that stops or slows nodes must list them in `targets`. Any other fault must list the pairs of hosts that it
    disconnected in `cut`, or else its effect counts as unknown.
    """
    acts_on_nodes = is_process_fault(fault) or fault.has(*DEGRADES)
    if acts_on_nodes:
        return not fault.targets
    return not fault.cut
