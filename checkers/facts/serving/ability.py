"""Says for each instant of a run whether a replica group is able to serve despite the faults, or what prevents it.

A group is able while its leader, or without one a voter that may be elected, reaches the replicas that it needs, a name
server and a client. The rule is the same for appointed, chosen and elected leaders.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import pairwise, product

import numpy as np

from checkers.declarations.claims import ELECTED
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import DEGRADES, Effect
from checkers.facts.faults.fault_sizes import FaultSize, recorded_peers
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.serving_conditions import last_effect
from checkers.facts.serving.fault_states import FaultState, fault_states
from checkers.facts.serving.grace import brief_faults, grace_s
from checkers.facts.serving.leaders import Leaders
from checkers.facts.serving.node_starts import restarts
from checkers.facts.serving.participants import Participants, membership_periods, participants, promotions, replacements
from checkers.facts.serving.quorums import (
    can_be_judged,
    clients_served_by,
    has_unclaimed_partial_cut,
    possible_leaders,
    stuck_voters,
)


class Obstacle(StrEnum):
    """What keeps a group from serving."""

    UNKNOWN_EFFECT = "unknown-effect"  # a command runs, or a fault does not say what it hits
    NO_LEADER = "no-leader"  # no node that leads or may be elected has the replicas that it needs
    NO_CLIENT = "no-client"  # no client reaches the leader, or learns of it
    CUT_LINK = "cut-link"  # a link is cut, and nothing tells whether a client needs it
    DEGRADED = "degraded"  # a node or a link that it needs works badly, and nobody knows how badly
    PARTIAL_CUT = "partial-cut"  # a one-way or partial cut between voters, for which the system promises nothing


@dataclass(frozen=True, slots=True)
class Period:
    """A span with unchanged faults and leader, in which a group can serve these `clients`; none with an `obstacle`.

    The `sure_clients` among them can be served whichever name server or broker they ask. `doubt` is what may
    hinder the others.
    `leader` is the last one known, even if it is down; empty if none is.
    """

    begin: int
    end: int
    leader: str
    obstacle: Obstacle | None = None
    clients: frozenset[str] = frozenset()
    sure_clients: frozenset[str] = frozenset()
    doubt: Obstacle | None = None


def ability(facts: Facts, group: str, end: int) -> list[Period]:
    """Return the consecutive periods of a group from the beginning of the load to `end`."""
    return list(_Timeline(facts, group).periods(end))


class _Timeline:
    """Goes through the faults of one group in the order of time."""

    def __init__(self, facts: Facts, group: str) -> None:
        # A moderate delay or a brief fault causes no lasting outage. A fault with `to=` impairs links and not nodes.
        brief = brief_faults(facts, group)
        faults = [fault for fault in facts.faults if fault.size is not FaultSize.MODERATE and fault.id not in brief]
        self._link_faults = [fault for fault in faults if _impaired_links(facts, fault)]
        self._facts = replace(facts, faults=tuple(fault for fault in faults if not _impaired_links(facts, fault)))
        self._group = group
        self._meta = facts.history.meta
        self._elects = self._meta.elects(group)
        self._leaders = Leaders(facts, group)
        self._replacements = replacements(facts, group)
        self._starts = [*restarts(facts), *((node, 0, ready_at) for node, ready_at in self._replacements.items())]
        self._promotions = promotions(facts, group)
        self._used_brokers = _brokers_used_by_clients(facts, group)
        self._led_by, self._led_until = "", 0
        self._behind_until: dict[str, int] = {}
        self._disturbed_until: int | None = None  # of any voter
        self._controlled_until = 0

    def periods(self, end: int) -> Iterator[Period]:
        """Yield the periods up to `end`."""
        changes = {time for _, *span in self._starts for time in span} | set(self._leaders.changes)
        changes |= {time for fault in self._link_faults for time in (fault.inject_begin, last_effect(fault))}
        for span in membership_periods(self._facts, self._group, end):
            members = participants(self._facts, self._group, at=span[0]).with_voters(self._replacements)
            for state in fault_states(self._facts, members.names, *span):
                inside = sorted(time for time in changes if state.begin < time < state.end)
                for since, until in pairwise([state.begin, *inside, state.end]):
                    yield self._period(replace(state, begin=since, end=until), members)

    def _period(self, state: FaultState, members: Participants) -> Period:
        """Decide one period. The group counts as degraded if it would be able without the faults that only degrade."""
        leader = self._leaders.at(state.begin)
        members = self._after_promotion(members, state.begin)
        state = replace(state, down=state.down | self._unusable_nodes(state, leader))
        if self._can_do_without_controllers(state, members, leader):
            members = replace(members, needed_roles=())
        period = self._judge(replace(state, degraded=frozenset()), members, leader)
        active = (fault for fault in self._link_faults if fault.inject_begin <= state.begin < last_effect(fault))
        impaired = frozenset(link for fault in active for link in _impaired_links(self._facts, fault))
        if period.obstacle is None and (impaired or state.degraded):
            state = replace(state, cut=state.cut | impaired)
            sure_clients = period.sure_clients
            period = self._judge(state, members, leader, has_slow_links=bool(impaired))
            if period.obstacle:
                period = replace(period, obstacle=Obstacle.DEGRADED)
            elif period.sure_clients != sure_clients:
                period = replace(period, doubt=Obstacle.DEGRADED)
        self._note_followers(state, members, leader)
        return period

    def _can_do_without_controllers(self, state: FaultState, members: Participants, leader: str) -> bool:
        """Tell whether too few of RocketMQ's controllers run, and the leader does not need them. They only change the
        leader and the in-sync set, so all voters must have worked undisturbed since a grace period before."""
        if not self._meta.abilities.has_name_servers or not members.needed_roles:
            return False
        hosts = [self._meta.host_of(voter) for voter in members.voters]
        are_linked = all(state.connected(a, b) for a, b in product(hosts, hosts))
        if state.unclear or not are_linked or not (state.down | state.degraded).isdisjoint(members.voters):
            self._disturbed_until = state.end
        if all(len(set(nodes) - state.down) >= needed for nodes, needed in members.needed_roles):
            self._controlled_until = state.end
            return False
        grace_ns = round(grace_s(self._meta, for_deliveries=False) * 1e9)
        is_settled = self._disturbed_until is None or self._disturbed_until + grace_ns <= self._controlled_until
        return bool(leader) and is_settled

    def _judge(self, state: FaultState, members: Participants, leader: str, *, has_slow_links: bool = False) -> Period:
        """Return the period with the clients that can be served, or with its obstacle."""
        period = Period(state.begin, state.end, leader)
        if not can_be_judged(state, members):
            return replace(period, obstacle=Obstacle.UNKNOWN_EFFECT)
        candidates = self._candidates(state, members, leader, has_slow_links=has_slow_links)
        if not candidates:
            return replace(period, obstacle=Obstacle.NO_LEADER)
        if has_unclaimed_partial_cut(self._facts, state, members, self._elects):
            return replace(period, obstacle=Obstacle.PARTIAL_CUT)
        # If the run shows no leaders at all, each candidate may be the one.
        choices = [[node] for node in candidates] if self._leaders.changes else [candidates]
        clients = {client for nodes in choices for client in clients_served_by(self._facts, state, members, nodes)}
        if not clients:
            is_any_reached = any(clients_served_by(self._facts, state, members, [node]) for node in candidates)
            return replace(period, obstacle=Obstacle.CUT_LINK if is_any_reached else Obstacle.NO_CLIENT)
        of_all = clients_served_by(self._facts, state, members, candidates)
        sure = {client for client in of_all if self._has_only_good_nodes(state, members, candidates, client)}
        doubt = Obstacle.CUT_LINK if sure != clients else None
        return replace(period, clients=frozenset(clients), sure_clients=frozenset(sure), doubt=doubt)

    def _candidates(self, state: FaultState, members: Participants, leader: str, *, has_slow_links: bool) -> list[str]:
        """Return the leader if it can work, and otherwise the voters that may take its place."""
        candidates = possible_leaders(self._facts, state, members)
        if leader in candidates:
            return [leader]
        stuck = stuck_voters(self._facts, state, members, self._elects)
        if has_slow_links:  # the others may still hear a leader behind such links
            stuck |= set(members.voters) - state.down - set(candidates)
        is_known_who_leads = bool(leader) or (bool(self._leaders.changes) and self._elects in ELECTED)
        if leader in stuck or (stuck and not is_known_who_leads):
            return []
        if self._elects != "in-sync":
            return candidates
        return [node for node in candidates if not self._may_be_behind(node)]

    def _may_be_behind(self, node: str) -> bool:
        """Tell whether a follower was away shortly before its leader failed, and was not listed as in sync again."""
        back_at = self._behind_until.get(node)
        if back_at is None or back_at + round(grace_s(self._meta, for_deliveries=False) * 1e9) <= self._led_until:
            return False
        answers = self._facts.answers.statuses(self._led_by, back_at, self._led_until)
        return not answers or node not in answers[-1].in_sync_nodes

    def _note_followers(self, state: FaultState, members: Participants, leader: str) -> None:
        """Note which followers a running leader may have dropped from its in-sync set, so that none is elected."""
        if self._elects != "in-sync" or not leader or leader in state.down:
            return
        host_of = self._meta.host_of
        if leader not in stuck_voters(self._facts, state, members, self._elects).union(
            possible_leaders(self._facts, state, members)
        ):
            return  # it is cut off from those who keep the set
        self._led_by, self._led_until = leader, state.end
        for node in members.voters:
            is_away = node in state.down | state.degraded or not state.connected(host_of(leader), host_of(node))
            if is_away and node != leader:
                self._behind_until[node] = state.end

    def _has_only_good_nodes(self, state: FaultState, members: Participants, leaders: list[str], client: str) -> bool:
        """Tell whether a client depends on no node that is degraded or half cut off: a name server that it reaches and
        that does not hear the leaders, or a working broker that it uses and does not reach."""
        host_of = self._meta.host_of

        def hears_leaders(node: str) -> bool:
            return all(state.connected(host_of(node), host_of(leader)) for leader in leaders)

        def is_reached(node: str) -> bool:
            return state.connected(client, host_of(node))

        asked = [node for node in members.name_servers if node not in state.down and is_reached(node)]
        used = [node for node in self._used_brokers - state.down if hears_leaders(node)]
        are_connected = all(map(hears_leaders, asked)) and all(map(is_reached, used))
        return are_connected and state.degraded.isdisjoint([*asked, *used])

    def _unusable_nodes(self, state: FaultState, leader: str) -> set[str]:
        """Return the nodes that are starting, and where only an operator appoints leaders, those that need one: a
        leader that has lost its store, and both of two running leaders."""
        starting = {node for node, since, until in self._starts if since <= state.begin < until}
        if self._elects not in ("by-hand", "never"):
            return starting
        appointed_at = max((step.inject_end for step in self._promotions if step.inject_end <= state.begin), default=0)
        wipes = (fault for fault in self._facts.faults if fault.has(Effect.LOSES_STORE) and leader in fault.targets)
        is_wiped = any(appointed_at <= fault.inject_begin <= state.begin for fault in wipes)
        rivals = self._leaders.rivals_at(state.begin) - state.down - starting
        entries = [self._meta.host_of(name) for name in (*self._meta.entry_nodes(), *self._meta.clients)]
        is_rival_heard = any(state.connected(self._meta.host_of(node), host) for node, host in product(rivals, entries))
        return starting | rivals | ({leader} if is_wiped or is_rival_heard else set())

    def _after_promotion(self, members: Participants, time: int) -> Participants:
        """Return the participants with the replicas that a promoted leader waits for, if it has another role."""
        role = self._meta.groups[self._group].promoted
        if role in ("", "same") or all(step.inject_begin > time for step in self._promotions):
            return members
        return replace(members, quorum=1 if role == "ASYNC_MASTER" else max(members.quorum, 2))


def _brokers_used_by_clients(facts: Facts, group: str) -> set[str]:
    """Return the replicas that clients may talk to although they do not lead: all in a system without name servers,
    and otherwise those that reads name."""
    history = facts.history
    replicas = {*history.meta.groups[group].nodes, *replacements(facts, group)}
    if not history.meta.abilities.has_name_servers:
        return replicas
    numbers = np.unique(history.reads.node[history.events.time[history.reads.invoked] <= facts.span.load_end])
    return replicas.intersection(history.meta.node_at(history.nodes[one]) for one in numbers.tolist() if one >= 0)


def _impaired_links(facts: Facts, fault: RecordedFault) -> frozenset[tuple[str, str]]:
    """Return the links that a fault degrades, if it names both of their ends."""
    if not fault.has_only(*DEGRADES) or not fault.may_disturb_service():
        return frozenset()
    peers = recorded_peers(fault.evidence.get("inject"))
    return frozenset(product(map(facts.history.meta.host_of, fault.targets), peers))
