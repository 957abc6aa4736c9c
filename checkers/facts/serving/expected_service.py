"""Computes when a replica group is expected to serve: the faults allow it, and its time to recover has passed."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import CHANGES_ROLES, DEGRADES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.serving.ability import Obstacle, Period, ability
from checkers.facts.serving.grace import brief_faults, client_recoveries, elections, end_of_grace
from checkers.facts.serving.participants import end_of_requests, participants, producer_hosts, promotions, replacements
from checkers.facts.spans import subtract_spans
from checkers.history.meta import GRACE_MOST_S


class ExpectedService:
    """When one group is expected to acknowledge and to deliver.

    A grace period begins when the group becomes able, and when a fault of its leader is injected or healed. Which other
    faults begin one depends on the time at which an outage began (`onset`): the last one before it does, and those
    during it do not. Without an onset, the result covers that for every outage.
    """

    def __init__(self, facts: Facts, group: str, until: int | None) -> None:
        self.group = group
        self._facts = facts
        self._meta = facts.history.meta
        end = end_of_requests(facts, for_deliveries=True)
        self.periods = ability(facts, group, end if until is None else min(end, until))
        self._members = participants(facts, group, at=facts.span.load_begin).with_voters(replacements(facts, group))
        self._producer_hosts = producer_hosts(facts)
        self._faults = [fault for fault in facts.faults if fault.may_disturb_service()]
        self._elections = elections(facts, group)
        brief = brief_faults(facts, group)
        self._restarts_of_grace = [
            *(change for fault in self._faults if fault.id not in brief for change in self._changes_of_leader(fault)),
            *self._registrations(),
            *self._registrations_of_slaves(),
        ]

    def of_sends(self, onset: int | None, hosts: Sequence[str] = ()) -> list[Span]:
        """Return when the sends of all these client `hosts` must be acknowledged; without any, when some sends must."""
        breaks = merge_spans([*self._restarts_of_grace, *self._changes_for(onset, for_deliveries=False)])
        if hosts:
            return self._after_grace(self._periods_serving(hosts), breaks, for_deliveries=False)
        by_host = ([one for one in self.periods if host in one.clients] for host in self._producer_hosts)
        return merge_spans(span for able in by_host for span in self._after_grace(able, breaks, for_deliveries=False))

    def of_deliveries(self, onset: int | None) -> list[Span]:
        """Return when waiting messages must be delivered."""
        rebalances = (fault for fault in self._faults if fault.has(Effect.CHANGES_CONSUMERS, Effect.ADDS_PARTITIONS))
        breaks = [*self._restarts_of_grace, *client_recoveries(self._facts)]
        breaks += [(step.inject_begin, max(end for _, end in _changes(step))) for step in rebalances]
        breaks += self._changes_for(onset, for_deliveries=True)
        return self._after_grace(self._periods_serving(self._meta.clients), merge_spans(breaks), for_deliveries=True)

    def _periods_serving(self, hosts: Sequence[str]) -> list[Period]:
        return [period for period in self.periods if period.sure_clients and period.sure_clients.issuperset(hosts)]

    def _after_grace(self, able: Iterable[Period], breaks: list[Span], *, for_deliveries: bool) -> list[Span]:
        """Return the unbroken parts of the periods, each without its grace period."""
        spans = []
        for span in merge_spans((period.begin, period.end) for period in able):
            for since, until in subtract_spans(breaks, *span):
                begin = end_of_grace(self._facts, since, for_deliveries=for_deliveries)
                if since == self._facts.span.load_begin and not self._meta.abilities.owes_progress:
                    begin = self._end_of_start(begin, for_deliveries=for_deliveries)
                spans.append((begin, until))
        return merge_spans(spans)

    def _end_of_start(self, grace_end: int, *, for_deliveries: bool) -> int:
        """Return when the first sends must succeed. The timers for a recovery play no part at the start of the load."""
        if for_deliveries:  # consumers have yet to share the queues
            return grace_end
        return min(grace_end, self._facts.idle.after_load(self._facts.span.load_begin, round(GRACE_MOST_S * 1e9)))

    def _changes_for(self, onset: int | None, *, for_deliveries: bool) -> Iterator[Span]:
        """Yield the changes that begin a grace period only for the outage with this onset."""
        if onset is None:
            return
        # The last success, from which an outage counts, may be that long before the fault.
        noticed_by = self._facts.idle.after_load(onset, round(self._meta.progress.window_s * 1e9))
        changes = (change for fault in self._faults for change in _changes(fault))
        yield from (change for change in changes if change[0] <= noticed_by)
        # A slow link or disk can cause an election at any time.
        if any(fault.has(*DEGRADES) and fault.covers(onset) for fault in self._faults) and self._election_follows(
            onset
        ):
            yield onset, onset + 1
        # Each controller can delay a failover once. So can each follower, if sends wait for it or clients talk to it.
        nodes = [node for nodes, _ in self._members.needed_roles for node in nodes]
        if for_deliveries or self._meta.elects(self.group) != "majority" or not self._meta.abilities.has_name_servers:
            nodes += self._members.voters
        for node in nodes:
            faults = (fault for fault in self._faults if fault.heal_end >= onset and self._hits(fault, node))
            if first := next(faults, None):
                yield _changes(first)[0]

    def _election_follows(self, time: int) -> bool:
        """Tell whether a new leader or term was reported within the time for a failover from an instant."""
        deadline = end_of_grace(self._facts, time, for_deliveries=False) + round(self._meta.progress.window_s * 1e9)
        return any(time <= new.first and new.after <= deadline for new in self._elections)

    def _changes_of_leader(self, fault: RecordedFault) -> list[Span]:
        """Return the injection and the healing of a fault that changes roles or hits a leader. Where a majority elects,
        the return of a replaced leader counts only if an election follows."""
        group = self._meta.groups[self.group]
        if fault.has(*CHANGES_ROLES):
            return _changes(fault) if fault.touches([*group.nodes, *group.learners, *self._members.voters]) else []
        if not self._hits_leader(fault, fault.disturbs_from):
            return []
        is_replaced = self._meta.elects(self.group) == "majority" and not self._hits_leader(fault, fault.heal_begin)
        return _changes(fault)[:1] if is_replaced and not self._election_follows(fault.heal_begin) else _changes(fault)

    def _hits_leader(self, fault: RecordedFault, since: int) -> bool:
        """Tell whether a fault hits a node that led between a time and its healing. Without a known leader, any voter
        counts."""
        first = max(0, bisect_right(self.periods, since, key=lambda period: period.begin) - 1)
        last = bisect_right(self.periods, fault.heal_end, key=lambda period: period.begin)
        leaders = {period.leader for period in self.periods[first:last]} - {""}
        return any(self._hits(fault, node) for node in leaders or self._members.voters)

    def _hits(self, fault: RecordedFault, node: str) -> bool:
        """Tell whether a fault acts on a node, or cuts its links. Isolating one other host does not count."""
        host = self._meta.host_of(node)
        if not fault.cut:
            return fault.touches((node, host))
        isolated = set.intersection(*(set(link) for link in fault.cut))
        if host in isolated and len(isolated) == 1:
            return True
        peers = {self._meta.host_of(voter) for voter in self._members.voters} - isolated
        return any(host in link and peers.issuperset(link) for link in fault.cut)

    def _registrations(self) -> Iterator[Span]:
        """Yield the time for the leader's next registration, after each period in which no client had a route to it."""
        if not self._meta.abilities.has_name_servers or not self._meta.name_servers:
            return
        for period in self.periods:
            faults = (fault for fault in self._faults if fault.covers(period.begin))
            has_no_client = period.obstacle in (Obstacle.NO_CLIENT, Obstacle.CUT_LINK)
            if has_no_client and any(self._hits_all_routes(fault, period) for fault in faults):
                yield period.begin, period.end + round(self._meta.routing.up_s * 1e9)

    def _registrations_of_slaves(self) -> Iterator[Span]:
        """Yield the time after each promotion in which a needed slave may still follow the former master. The grace
        period of a vendor's nodes includes that time already."""
        needs_slave = self._members.quorum > 1 or self._meta.groups[self.group].promoted == "SYNC_MASTER"
        if needs_slave and self._meta.abilities.steady_without_faults:
            for step in promotions(self._facts, self.group):
                yield step.inject_begin, step.inject_end + round(self._meta.routing.register_s * 1e9)

    def _hits_all_routes(self, fault: RecordedFault, period: Period) -> bool:
        """Tell whether a fault acts on a name server, or cuts its link to the leader."""
        servers = self._meta.name_servers
        if not fault.cut:
            return fault.touches(servers)
        leader = self._meta.host_of(period.leader)
        return any({leader, self._meta.host_of(server)} == set(link) for link in fault.cut for server in servers)


def expected_services(facts: Facts, until: int | None = None) -> dict[str, ExpectedService]:
    """Return what is expected of each group, in the order of their names. `until` ends that before the load does."""
    return {group: ExpectedService(facts, group, until) for group in sorted(facts.history.meta.groups)}


def _changes(fault: RecordedFault) -> list[Span]:
    """Return the times of a fault's injection, with its preparation, and of its healing if it has one."""
    injection = (fault.disturbs_from, fault.inject_end + 1)
    return [injection, (fault.heal_begin, fault.heal_end + 1)] if fault.heal_seen else [injection]
