"""Indexes who led, which brokers were dead and what was cut off at each time: what a name server could have known.

The check routes-lead-to-leaders compares the answers of RocketMQ's name servers with this.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import pairwise
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.term_leaders import Term
from checkers.facts.observations import Listing, Route, Status
from checkers.facts.service.serving_conditions import has_unknown_cut, is_process_fault, last_effect
from checkers.facts.spans import FirstAnswers, RunningMaximum

_TERM_NUMBER: Final = attrgetter("number")
_REGISTRATION_TIMEOUT_NS: Final = 24_000_000_000  # RocketMQ's `registerBrokerTimeoutMills`


class TermSighting(NamedTuple):
    """A name server's answer, with the number of a term that it stands for."""

    answer: Route
    term: int


def terms_with_earliest_begins(facts: Facts, group: str, terms: Sequence[Term]) -> list[Term]:
    """Return a group's terms. One that a status poll showed first begins at the previous poll of its leader.

    A name server may learn of an election between the two polls. A long gap between them counts only for as long as a
    registration may take, so that it hides no stale route.
    """
    longest_gap_ns = round(facts.history.meta.routing.up_s * 1e9)
    polls = sorted((status.node, status.asked_at) for status in facts.observed.of_group(group))
    earliest_by_poll: dict[tuple[str, int | None], int] = {
        (node, asked_at): max(previous_at, asked_at - longest_gap_ns)
        for (previous_node, previous_at), (node, asked_at) in pairwise(polls)
        if node == previous_node
    }
    widened = []
    for term in terms:
        earliest = earliest_by_poll.get((term.leaders[0], term.may_have_led_from), term.may_have_led_from)
        widened.append(replace(term, may_have_led_from=earliest))
    return widened


class GroupTerms:
    """Who really led one group in which term, indexed by time so that judging an answer need not scan all terms."""

    def __init__(self, group: str, terms: Sequence[Term]) -> None:
        """Keep all leader terms of a broker group, and select those by which name servers are judged (`served`)."""
        self.group = group
        self._all_terms = terms
        self._term_leader_pairs = {(term.number, leader) for term in terms for leader in term.leaders}
        # Only a term whose single leader was seen to serve tells what a name server should answer.
        self.served = [term for term in terms if len(term.leaders) == 1 and term.first_served_at is not None]

    @cached_property
    def _newest_serving_term_lookup(self) -> RunningMaximum[Term]:
        """A lookup whose `before(time)` gives the newest term whose leader had begun to serve before that time."""
        starts = [(term.first_served_at, term) for term in self.served if term.first_served_at is not None]
        return RunningMaximum(starts, rank=_TERM_NUMBER)

    @cached_property
    def _highest_begun_term_lookup(self) -> RunningMaximum[int]:
        """A lookup whose `before(time)` gives the highest term number that may have begun before that time. A term with
        an unknown start counts from time 0."""
        return RunningMaximum(((term.may_have_led_from or 0, term.number) for term in self.served), rank=int)

    @cached_property
    def _terms_by_leader(self) -> dict[str, list[Term]]:
        """The terms in which each node served as the leader, the oldest first."""
        by_leader: dict[str, list[Term]] = {}
        for term in sorted(self.served, key=_TERM_NUMBER):
            by_leader.setdefault(term.leaders[0], []).append(term)
        return by_leader

    @cached_property
    def _term_range_by_leader(self) -> dict[str, tuple[int, int]]:
        """The oldest and the newest term of each node that has served. A name server may list it also in a term that
        it shared with another node, or in which it was not seen to serve."""
        ranges = {}
        for leader in self._terms_by_leader:
            numbers = [term.number for term in self._all_terms if leader in term.leaders]
            ranges[leader] = (min(numbers), max(numbers))
        return ranges

    @cached_property
    def _term_lookup_by_leader(self) -> dict[str, RunningMaximum[int]]:
        """For each node, a lookup from a time to the highest term that the node may have led by then. Terms with an
        unknown start (`may_have_led_from`) are left out."""
        timelines = {}
        for leader, terms in self._terms_by_leader.items():
            begins = [(term.may_have_led_from, term.number) for term in terms if term.may_have_led_from is not None]
            timelines[leader] = RunningMaximum(begins, rank=int)
        return timelines

    def leader_changes(self) -> Iterator[tuple[Term, int]]:
        """Yield each term that has another leader than the one before, with the time at which it began to serve."""
        for previous, term in pairwise(self.served):
            if term.first_served_at is not None and previous.leaders != term.leaders:
                yield term, term.first_served_at

    def serving_throughout(self, since: int, until: int) -> Term | None:
        """Return the term whose leader served all the time from before `since` to `until`, or None. Only the newest
        term that had begun to serve is considered."""
        newest = self._newest_serving_term_lookup.before(since)
        if newest is None or newest.last_served_at is None:
            return None
        return newest if newest.last_served_at >= until else None

    def is_current(self, term: Term, time: int) -> bool:
        """Tell whether a term's leader still served at a time, and no newer term had begun."""
        highest_number = self._highest_begun_term_lookup.before(time + 1) or 0  # + 1 includes the time itself
        still_served = (term.last_served_at or 0) >= time
        return still_served and highest_number <= term.number

    def begins_of_newer_terms(self, term: Term) -> list[int]:
        """Return the earliest possible beginning of each later term, where it is known."""
        newer = [other for other in self._all_terms if other.number > term.number]
        return [other.may_have_led_from for other in newer if other.may_have_led_from is not None]

    def _stated_term(self, listing: Listing) -> int | None:
        """Return the term in a name server's listing; None if it has none, or the listed leader never led that term."""
        return listing.term if (listing.term, listing.leader) in self._term_leader_pairs else None

    def term_of(self, answer: Route) -> int | None:
        """Return the leader term that a name server's answer refers to; None if that is unknown. If the answer states
        no valid term, it is the newest term that the listed leader had led by then."""
        listing = answer.groups.get(self.group)
        if listing is None or listing.leader is None:
            return None
        stated = self._stated_term(listing)
        return stated if stated is not None else self._newest_term_led_by(listing.leader, answer.time)

    def _newest_term_led_by(self, node: str, time: int) -> int | None:
        """Return the newest term that a node may have led up to and including a time; None without one."""
        terms_over_time = self._term_lookup_by_leader.get(node)
        return None if terms_over_time is None else terms_over_time.before(time + 1)

    def names_term_or_newer(self, answer: Route, term: Term) -> bool:
        """Tell whether an answer names the leader of this term or of a later one."""
        named = self.term_of(answer)
        return named is not None and named >= term.number

    def possible_terms(self, answer: Route) -> tuple[int | None, int | None]:
        """Return the (oldest, newest) leader term that a name server's answer may refer to; (None, None) if unknown. An
        answer without a valid term may mean any term that the listed leader has led."""
        listing = answer.groups.get(self.group)
        if listing is None or listing.leader is None:
            return None, None
        stated = self._stated_term(listing)
        if stated is not None:
            return stated, stated
        return self._term_range_by_leader.get(listing.leader, (None, None))

    def newest_sightings(self, answers: Sequence[Route]) -> RunningMaximum[TermSighting]:
        """Index a name server's answers, so that `before(time)` gives the one with the highest leader term so far.

        An answer that states no valid term counts with the lowest term that its listed leader has led.
        """
        arrivals = []
        for answer in sorted(answers, key=attrgetter("time", "index")):
            term_at_least, _ = self.possible_terms(answer)
            if term_at_least is not None:
                arrivals.append((answer.time, TermSighting(answer, term_at_least)))
        return RunningMaximum(arrivals, rank=attrgetter("term"))


class Obstructions:
    """When faults may have kept a name server from learning of a leader."""

    def __init__(self, facts: Facts, answers: Sequence[Route]) -> None:
        """Prepare to tell when faults kept leaders from registering. `answers` are the name servers' route answers."""
        self._facts = facts
        self._answers = answers
        # A cache of when the faults between a name server and a leader ended.
        self._ends_by_server_and_leader: dict[tuple[str, str], RunningMaximum[tuple[int, RecordedFault]]] = {}
        # A cache of when each node answered requests, which shows when it was back after a restart.
        self._signs_of_life_by_node: dict[str, FirstAnswers] = {}

    def hiding_fault(self, leader: str, answer: Route, *, within_ns: int) -> RecordedFault | None:
        """Return a fault that may have kept a leader from registering with the name server that gave `answer`, if any.
        It must have been in force during the request, or at most `within_ns` before it."""
        fault_ends = self._fault_end_lookup(answer.name_server, leader)
        latest = fault_ends.before(answer.time + 1)  # among the faults that had begun when the answer arrived
        if latest is None:
            return None
        end, fault = latest
        return fault if end >= answer.asked_at - within_ns else None

    def fault_of_server(self, answer: Route, *, within_ns: int) -> RecordedFault | None:
        """Return a fault that may have hit the name server itself during an answer, or `within_ns` before it."""
        # With the name server passed as the leader, too, only faults that may affect the name server match.
        return self.hiding_fault(answer.name_server, answer, within_ns=within_ns)

    def _fault_end_lookup(self, name_server: str, leader: str) -> RunningMaximum[tuple[int, RecordedFault]]:
        """Return a cached lookup of until when faults may have kept a leader from registering with a name server.

        Its `before(time)` gives the latest end among the faults that began before that time, with its fault.
        """
        key = (name_server, leader)
        if key not in self._ends_by_server_and_leader:
            faults = [fault for fault in self._facts.faults if self._may_obstruct(fault, name_server, leader)]
            ends = [(self._obstructs_until(fault, name_server, leader), fault) for fault in faults]
            by_begin = [(fault.inject_begin, (end, fault)) for end, fault in ends]
            self._ends_by_server_and_leader[key] = RunningMaximum(by_begin, rank=itemgetter(0))
        return self._ends_by_server_and_leader[key]

    def _may_obstruct(self, fault: RecordedFault, name_server: str, leader: str) -> bool:
        """Tell whether a fault may cut the link between a name server and a leader, or acts on one of the two."""
        if has_unknown_cut(fault):
            return True
        if fault.cut:
            server_host = self._facts.history.meta.host_of(name_server)
            leader_host = self._facts.history.meta.host_of(leader)
            return (server_host, leader_host) in fault.cut or (leader_host, server_host) in fault.cut
        if fault.has_only(Effect.SHIFTS_CLOCK):  # registrations expire by the name server's clock
            return fault.touches([name_server])
        may_disturb = fault.may_disturb_service(ignoring=[Effect.PROMOTES, Effect.STOPS_LOAD, Effect.CHANGES_CONSUMERS])
        return may_disturb and fault.touches([name_server, leader])

    def _obstructs_until(self, fault: RecordedFault, name_server: str, leader: str) -> int:
        """Return the last instant at which a fault may keep a leader from registering with a name server.

        That is the end of the fault. If it stopped the process of either node, it lasts until that node first answered
        again, since a process may need long to start. A name server that loses power closes no connection, so a
        registration that it had just received holds up the later ones until it times out.
        """
        end = last_effect(fault)
        if name_server in fault.targets and fault.has(Effect.LOSES_UNSYNCED):
            end = max(end, fault.inject_end + _REGISTRATION_TIMEOUT_NS)
        if not (is_process_fault(fault) and fault.heal_seen):
            return end
        restarted = [node for node in (name_server, leader) if node in fault.targets]
        first_answers = [self._signs_of_life(node).since(fault.heal_begin) for node in restarted]
        return max([end, *(time for time in first_answers if time is not None)])

    def _signs_of_life(self, node: str) -> FirstAnswers:
        """Return a cached lookup of when a node first worked again after a given time. A name server shows that by
        answering a route request, and a broker by a status as serving leader."""
        if node not in self._signs_of_life_by_node:
            responses: list[Route | Status] = [answer for answer in self._answers if answer.name_server == node]
            responses += _statuses_as_serving_leader(self._facts, node)
            self._signs_of_life_by_node[node] = FirstAnswers(
                (response.asked_at, response.time) for response in responses
            )
        return self._signs_of_life_by_node[node]


def _statuses_as_serving_leader(facts: Facts, node: str) -> list[Status]:
    """Return the status answers in which a node reported to lead and to serve."""
    statuses = facts.observed.statuses or facts.observed.appointed  # of elected leaders, or else of appointed ones
    return [status for status in statuses if status.node == node and status.leads and status.serving]


class _Death(NamedTuple):
    """A fault that certainly kept a node dead between two times."""

    fault: RecordedFault
    since: int
    until: int


class NodeDeaths:
    """The periods in which one node was certainly dead."""

    def __init__(self, faults: Sequence[RecordedFault], node: str) -> None:
        """Find the spans in which faults had provably killed or removed a node. A span ends when any of the node's
        kills is healed, since that may start the node again."""
        kills = [
            fault for fault in faults if fault.has(Effect.ENDS_PROCESS, Effect.REMOVES_MEMBER) and node in fault.targets
        ]
        self._deaths = [_dead_span_after(kill, kills) for kill in kills if kill.is_injection_proven]
        # `before(time)` gives the latest end among the spans that began before that time.
        self._latest_end_of_deaths_begun = RunningMaximum(
            ((death.since, death.until) for death in self._deaths), rank=int
        )

    def cause_throughout(self, begin: int, end: int) -> RecordedFault | None:
        """Return the first fault that kept the node dead from before `begin` until after `end`, or None."""
        latest_end = self._latest_end_of_deaths_begun.before(begin)  # among the deaths that began before `begin`
        if latest_end is None or latest_end <= end:  # the index answers the usual case without a scan
            return None
        return next(death.fault for death in self._deaths if death.since < begin and end < death.until)


def _dead_span_after(kill: RecordedFault, kills_of_node: Sequence[RecordedFault]) -> _Death:
    """Return how long a kill kept a node dead. The healing of any of the node's kills may have started it again."""
    healings = [other.heal_begin for other in kills_of_node if other.heal_seen and other.heal_begin >= kill.inject_end]
    return _Death(kill, since=kill.inject_end, until=min([kill.heal_begin, *healings]))
