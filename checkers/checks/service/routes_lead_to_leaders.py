"""C18, routes-lead-to-leaders: do name servers lead clients to the leaders that serve?

Name servers are independent and may lag behind a change, up to bounds that follow from their timers. A leader that
serves must be listed within the registration interval and some slack; the view of a client may be older by its refresh
interval. A dead broker must be gone after expiry and scan. A name server that a fault separates from the leader, or
stops, is exempt while that lasts and for the bound after it. Takes O(n log n) time in answers.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Mapping, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Any, Final

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker, has_events
from checkers.checks.service.name_server_disagreement import disagreements, listing_text
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.group_changes import added_at
from checkers.facts.observations import SIDE_CHANNEL, Listing, Route
from checkers.facts.serving_conditions import has_unknown_cut, is_process_fault, last_effect
from checkers.facts.term_leaders import Term, acknowledgements, claims, timeline
from checkers.facts.text import seconds_text, term_text
from checkers.facts.time_index import FirstAnswers, RunningMaximum
from checkers.facts.topic_requests import requested_queue_counts
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.ROUTES_LEAD_TO_LEADERS
TITLE: Final = "routes lead to who serves"

_REQUEST_TIME: Final = attrgetter("asked_at")
_TERM_NUMBER: Final = attrgetter("number")


def check_routes(facts: Facts) -> Record:
    """Check that name servers list each group's current leader in time, and stop listing dead brokers."""
    findings = Findings(NAME, TITLE)
    terms = timeline(claims(facts, acknowledgements(facts)))
    routes = sorted(
        (r for r in facts.observed.routes if r.answered), key=lambda route: (route.asked_at, route.time, route.index)
    )
    judge = _Judge(facts, terms, routes, findings)
    for group in sorted(facts.history.meta.groups):
        judge.group(group)
    findings.counts["answers"] = len(routes)
    findings.counts["held against the leader due"] = judge.judged
    findings.counts["exempt"] = judge.exempted
    findings.details["staleness"] = judge.staleness
    _measure_disagreements(facts, routes, findings)
    _measure_client_view(judge.staleness, findings)
    if judge.worst is not None:
        findings.metrics["worst staleness s"] = judge.worst
    _add_doubts(facts, routes, terms, findings)
    return findings.record()


def _measure_disagreements(facts: Facts, routes: Sequence[Route], findings: Findings) -> None:
    """Record for how long name servers gave different answers during the load. This adds figures, and no findings."""
    loaded = [route for route in routes if route.asked_at >= facts.span.load_begin]
    rows: list[dict[str, Any]] = []
    for group in sorted(facts.history.meta.groups):
        rows += disagreements([r for r in loaded if group in facts.history.meta.topics.get(r.topic, {})], group)
    findings.details["disagreements"] = rows[:KEPT_PER_TYPE]
    findings.counts["disagreements measured"] = len(rows)
    if rows:
        spans = [(low, float("inf") if high is None else high) for low, high in (row["lasted"] for row in rows)]
        findings.metrics["longest disagreement s"] = max(spans)


def _measure_client_view(staleness: Sequence[Mapping[str, Any]], findings: Findings) -> None:
    """Measure by how much the answers to client hosts were staler than those to the lab, at the worst change of
    leader."""
    lab_s: dict[tuple[str, int], float] = {}
    clients_s: dict[tuple[str, int], float] = {}
    for row in staleness:
        change = (row["group"], row["term"])
        _, most_s = row["stale"]
        worst_s = lab_s if row["from"] == SIDE_CHANNEL else clients_s
        worst_s[change] = max(worst_s.get(change, 0.0), most_s)
    behind = [clients_s[change] - lab_s[change] for change in clients_s if change in lab_s]
    if behind:
        findings.metrics["clients' view later by s"] = round(max(behind), 3)


def _add_doubts(facts: Facts, routes: Sequence[Route], terms: Mapping[str, Any], findings: Findings) -> None:
    """Make the check undecided if the history lacks routes, leaders, or the links that a fault cut."""
    meta = facts.history.meta
    if not meta.groups or not meta.topics:
        findings.doubt("the run does not name its groups and topics, so nobody knows what a route should say")
    answering = {route.name_server for route in routes if route.source == SIDE_CHANNEL}
    if silent := sorted(set(meta.name_servers) - answering):
        findings.doubt(f"no route of {', '.join(silent)} was recorded from the side channel")
    if not routes:
        findings.doubt("no route was recorded")
    for group in sorted(meta.groups):
        if not any(term.first_served_at is not None for term in terms.get(group, ())):
            findings.doubt(f"{group}: nothing shows who served, so its routes are not judged")
    if count := facts.observed.unreadable.get("route", 0):
        findings.doubt(f"{count} route events could not be read")
    for window in facts.windows:
        if has_unknown_cut(window):
            findings.doubt(f"{window.kind} ({window.id}) does not say what it cut, so name servers may be exempt")


def _listed_leader(route: Route, group: str) -> str | None:
    """Return the node that a name server's answer lists as the leader of a group, if any."""
    listing = route.groups.get(group)
    return None if listing is None else listing.leader


class _Judge:
    """Judges the answers about one group after the other."""

    def __init__(
        self, facts: Facts, terms: Mapping[str, Sequence[Term]], routes: Sequence[Route], findings: Findings
    ) -> None:
        """Prepare to compare the name servers' answers (`routes`) with who really led each group (`terms`)."""
        self._facts = facts
        self._meta = facts.history.meta
        self._terms = terms
        self._routes = routes
        self._findings = findings
        self._registration_ns = round(self._meta.routing.up_s * 1e9)
        self._expiry_ns = round(self._meta.routing.dead_s * 1e9)
        self._refresh_ns = round(self._meta.routing.refresh_s * 1e9)
        self._obstruction_ends: dict[tuple[str, str], RunningMaximum[int]] = {}
        """For a name server and a leader: the ends of the faults between them, by their beginnings."""
        self._deaths: dict[str, list[tuple[Window, int]]] = {}
        self._dead_until: dict[str, RunningMaximum[int]] = {}
        self._first_answers: dict[str, FirstAnswers] = {}
        self.exempted = self.judged = 0
        self.staleness: list[dict[str, Any]] = []
        self.worst: tuple[float, float] | None = None

    def _allowed_lag_ns(self, route: Route) -> int:
        """Return how long after a change of leader an answer may be stale. A client's may be older by one refresh."""
        return self._registration_ns if route.source == SIDE_CHANNEL else self._registration_ns + self._refresh_ns

    def group(self, group: str) -> None:
        """Compare each answer of a name server about a group with the leader that it should have known by then, and
        report those that are stale, wrong or inconsistent."""
        served_terms = [
            term for term in self._terms.get(group, ()) if len(term.leaders) == 1 and term.first_served_at is not None
        ]
        self._index_terms(group, served_terms)
        routes = self._without_contested(group, self._routes_about(group))
        self._judge_each_answer(group, routes)
        self._report_regressions(group, routes)
        self._report_unregistered(group, served_terms, routes)
        self._note_flapping(group, served_terms, routes)
        self._measure_staleness(group, served_terms, routes)

    def _judge_each_answer(self, group: str, routes: Sequence[Route]) -> None:
        """Check each answer's brokers and queues. Check its leader too, if the name server had time to learn of the
        current one and no fault was in the way."""
        latest_answers: dict[tuple[str, str, str], tuple[Route, Term]] = {}
        for route in routes:
            listing = route.groups.get(group)
            self._report_dead_brokers(group, route, listing)
            self._report_wrong_queues(group, route, listing)
            due_term = self._due_term(route)
            if due_term is None:
                continue
            if self._is_exempt(
                route.name_server, due_term.leaders[0], route.asked_at - self._allowed_lag_ns(route), route.time
            ):
                self.exempted += 1
                continue
            self.judged += 1
            self._report_stale_route(group, due_term, route, listing)
            self._report_disagreement(group, due_term, route, listing, latest_answers)

    def _routes_about(self, group: str) -> list[Route]:
        """Return the answers about a group's topics since the load began and the group had time to register."""
        routes = [route for route in self._routes if group in self._meta.topics.get(route.topic, {})]
        if added := added_at(self._facts, group):
            routes = [route for route in routes if route.asked_at - self._allowed_lag_ns(route) >= added]
        return [route for route in routes if route.asked_at >= self._facts.span.load_begin]

    def _without_contested(self, group: str, routes: list[Route]) -> list[Route]:
        """Leave out the answers that name a replaced leader, or no leader, just after that node has returned.

        Until the operator stops it, two nodes register as the leader. A name server that knows no terms lists the last
        of them, and is right again only with the new leader's next registration.
        """
        listings = filter(None, (route.groups.get(group) for route in routes))
        knows_terms = any(listing.term for listing in listings)
        if group not in self._meta.groups or knows_terms:
            return routes
        faults = self._faults_around_promotions(group)
        kept = [route for route in routes if not self._is_contested(group, route, faults)]
        self.exempted += len(routes) - len(kept)
        return kept

    def _faults_around_promotions(self, group: str) -> list[Window]:
        """Return the healed faults of a group that left their nodes running, and during which a node was promoted."""
        nodes = set(self._meta.groups[group].nodes)
        faults = [fault for fault in self._facts.windows if fault.touches(nodes)]
        promotions = [fault.inject_begin for fault in faults if fault.has_only(Effect.PROMOTES)]
        found = []
        for fault in faults:
            has_promotion = any(fault.inject_begin < promoted < fault.heal_begin for promoted in promotions)
            if has_promotion and fault.heal_seen and not fault.has(Effect.ENDS_PROCESS, Effect.PROMOTES):
                found.append(fault)
        return found

    def _is_contested(self, group: str, route: Route, faults: Sequence[Window]) -> bool:
        """Tell whether an answer came just after one of the faults was healed, and names its target or no leader."""
        leader = _listed_leader(route, group)
        lag_ns = self._allowed_lag_ns(route)
        just_healed = [fault for fault in faults if fault.heal_begin <= route.time <= fault.heal_end + lag_ns]
        return any(leader is None or fault.touches({leader}) for fault in just_healed)

    def _index_terms(self, group: str, served_terms: Sequence[Term]) -> None:
        """Index a group's terms by leader and by time, so that judging an answer need not scan them all."""
        self._term_leader_pairs = {
            (term.number, leader) for term in self._terms.get(group, ()) for leader in term.leaders
        }
        self._newest_serving_term = RunningMaximum(
            ((term.first_served_at, term) for term in served_terms if term.first_served_at is not None), _TERM_NUMBER
        )
        self._terms_by_leader: dict[str, list[int]] = {}
        for term in sorted(served_terms, key=_TERM_NUMBER):
            self._terms_by_leader.setdefault(term.leaders[0], []).append(term.number)
        self._newest_term_by_leader: dict[str, RunningMaximum[int]] = {}
        for leader in self._terms_by_leader:
            led = [term for term in served_terms if term.leaders[0] == leader]
            begins = [(term.may_have_led_from, term.number) for term in led if term.may_have_led_from is not None]
            self._newest_term_by_leader[leader] = RunningMaximum(begins, rank=int)
        self._newest_term = RunningMaximum(
            ((term.may_have_led_from or 0, term.number) for term in served_terms), rank=int
        )

    # --- what an answer should say

    def _due_term(self, route: Route) -> Term | None:
        """Return the newest term that a name server must know of; None if nothing shows that its leader still served
        when the question was asked."""
        registered_by = route.asked_at - self._allowed_lag_ns(route)
        newest = self._newest_serving_term.before(registered_by)
        if newest is None:
            return None
        still_served = newest.last_served_at is not None and newest.last_served_at >= route.asked_at
        return newest if still_served else None

    def _listed_term(self, listing: Listing) -> int | None:
        """Return the term that an answer gives for its leader; None if it gives none, or a term that another node
        led."""
        return listing.term if (listing.term, listing.leader) in self._term_leader_pairs else None

    def _meant_term(self, group: str, route: Route) -> int | None:
        """Return the term that an answer refers to: the one that it gives, or else the newest that its leader had
        led by then."""
        listing = route.groups.get(group)
        if listing is None or listing.leader is None:
            return None
        listed_term = self._listed_term(listing)
        if listed_term is not None or listing.leader not in self._newest_term_by_leader:
            return listed_term
        return self._newest_term_by_leader[listing.leader].before(route.time + 1)

    def _is_exempt(self, ns: str, leader: str, begin: int, end: int) -> bool:
        """Tell whether a fault may have kept a name server from learning of a leader during a span."""
        key = (ns, leader)
        if key not in self._obstruction_ends:
            faults = [fault for fault in self._facts.windows if self._may_obstruct(fault, ns, leader)]
            spans = [(fault.inject_begin, self._obstructs_until(fault, ns, leader)) for fault in faults]
            self._obstruction_ends[key] = RunningMaximum(spans, int)
        last_end = self._obstruction_ends[key].before(end + 1)  # of the faults that had begun by `end`
        return last_end is not None and last_end >= begin

    def _may_obstruct(self, fault: Window, ns: str, leader: str) -> bool:
        """Tell whether a fault may cut the link between a name server and a leader, or acts on one of the two."""
        if has_unknown_cut(fault):
            return True
        if fault.cut:
            ns_host = self._meta.host_of(ns)
            leader_host = self._meta.host_of(leader)
            return (ns_host, leader_host) in fault.cut or (leader_host, ns_host) in fault.cut
        return not fault.has_only(Effect.PROMOTES) and fault.touches([ns, leader])

    def _obstructs_until(self, fault: Window, name_server: str, leader: str) -> int:
        """Return the last instant at which a fault may keep a leader from registering.

        A process may need long to start. A leader registers again only when it serves again, and nobody registers with
        a name server before it answers.
        """
        end = last_effect(fault)
        if not (is_process_fault(fault) and fault.heal_seen):
            return end
        restarted = [node for node in (name_server, leader) if node in fault.targets]
        first_answers = [self._answers_of(node).since(fault.heal_begin) for node in restarted]
        return max([end, *(time for time in first_answers if time is not None)])

    def _answers_of(self, node: str) -> FirstAnswers:
        """Return a cached index of the times at which a node proved to work: a name server answered with a route, or a
        broker reported to be a serving leader."""
        if node not in self._first_answers:
            statuses = self._facts.observed.statuses or self._facts.observed.appointed
            serving = [status for status in statuses if status.leads and status.serving]
            spans = [(route.asked_at, route.time) for route in self._routes if route.name_server == node]
            spans += [(status.asked_at, status.time) for status in serving if status.node == node]
            self._first_answers[node] = FirstAnswers(spans)
        return self._first_answers[node]

    def _report_stale_route(self, group: str, due: Term, route: Route, listing: Listing | None) -> None:
        """Report an answer that names no leader, or an older one than that of the term `due`."""
        leader = due.leaders[0]
        when = (
            f"at {seconds_text(route.time)}, {(route.asked_at - (due.first_served_at or 0)) / 1e9:.2f} s after "
            f"{leader} began to serve"
        )
        if listing is None or listing.leader is None:
            if due.last_served_at is not None and due.last_served_at >= route.time:
                missing = "no route" if listing is None else "no leader"
                text = (
                    f"{route.name_server} had {missing} for {route.topic} on {group} "
                    f"{when} term {term_text(due.number)}"
                )
                self._report("missing-topic", text, group, route)
            return
        listed_term = self._meant_term(group, route)
        if listed_term is None or listed_term < due.number:
            as_of = "" if listing.term is None else f" in term {term_text(listing.term)}"
            text = (
                f"{route.name_server} named {listing.leader} as leader of {group}{as_of} "
                f"{when} term {term_text(due.number)}"
            )
            self._report("stale-route", text, group, route)

    def _report_disagreement(
        self, group: str, due: Term, route: Route, listing: Listing | None,
        latest: dict[tuple[str, str, str], tuple[Route, Term]],
    ) -> None:  # fmt: skip
        """Report an answer that differs from another name server's `latest` one, although both had time to learn of the
        term `due` and no newer term has begun. Then store the answer in `latest`."""
        for (ns, source, topic), (other, term) in latest.items():
            is_comparable = (source, topic, term.number) == (route.source, route.topic, due.number)
            if ns == route.name_server or not is_comparable or not self._is_current(due, route.time):
                continue
            other_listing = other.groups.get(group)
            if listing is not None and other_listing is not None and self._conflict(listing, other_listing, route):
                text = (
                    f"{route.name_server} told {listing_text(listing)} for {group} at {seconds_text(route.time)}, {ns} "
                    f"told {listing_text(other_listing)} "
                    f"at {seconds_text(other.time)}, long after {due.leaders[0]} began to serve term "
                    f"{term_text(due.number)}"
                )
                self._report("disagreement", text, group, other, route)
        latest[route.name_server, route.source, route.topic] = (route, due)

    def _is_current(self, term: Term, time: int) -> bool:
        """Tell whether a term's leader was still seen at or after a time, by which no newer term had begun."""
        newest_begun = self._newest_term.before(time + 1) or 0
        return newest_begun <= term.number and (term.last_served_at or 0) >= time

    def _conflict(self, one: Listing, other: Listing, route: Route) -> bool:
        """Tell whether two answers differ in their leader, or in a number of queues that no step has changed."""
        may_have_grown = bool(requested_queue_counts(self._facts.windows, route.topic, route.time))
        return one.leader != other.leader or (one.queues != other.queues and not may_have_grown)

    def _report_dead_brokers(self, group: str, route: Route, listing: Listing | None) -> None:
        """Report each broker that an answer lists although it has been dead for longer than its registration lasts."""
        if listing is None:
            return
        for node in sorted(set(listing.brokers.values())):
            fault = self._death_older_than_expiry(node, route)
            # With the name server in both roles, `_is_exempt` looks for a fault of the name server itself.
            if fault is None or self._is_exempt(
                route.name_server, route.name_server, route.asked_at - self._expiry_ns, route.time
            ):
                continue
            text = (
                f"{route.name_server} still listed {node} for {group} at {seconds_text(route.time)}, dead since "
                f"{seconds_text(fault.inject_end)}"
            )
            self._report("route-to-dead", text, group, route, fault=fault.id)

    def _death_older_than_expiry(self, node: str, route: Route) -> Window | None:
        """Return the fault that, at the time of an answer, had kept a broker dead for longer than it may be listed."""
        if node not in self._deaths:
            self._index_deaths(node)
        cutoff = route.asked_at - self._allowed_dead_listing_ns(route)
        dead_until = self._dead_until[node].before(cutoff)  # the latest end of the deaths before the cutoff
        if dead_until is None or route.time >= dead_until:
            return None
        return next(fault for fault, until in self._deaths[node] if fault.inject_end < cutoff and route.time < until)

    def _index_deaths(self, node: str) -> None:
        """Store the periods in which a node was certainly dead: from each proven fault that ended it until the first
        healing that may have started it again."""
        fatal_faults = [
            fault
            for fault in self._facts.windows
            if fault.has(Effect.ENDS_PROCESS, Effect.REMOVES_MEMBER) and node in fault.targets
        ]
        starts = [fault.heal_begin for fault in fatal_faults if fault.heal_seen]
        self._deaths[node] = []
        for fault in fatal_faults:
            if fault.is_injection_proven:
                later_starts = [start for start in starts if start >= fault.inject_end]
                dead_until = min([fault.heal_begin, *later_starts])
                self._deaths[node].append((fault, dead_until))
        self._dead_until[node] = RunningMaximum(((fault.inject_end, until) for fault, until in self._deaths[node]), int)

    def _allowed_dead_listing_ns(self, route: Route) -> int:
        """Return how long after a broker's death an answer may still list it."""
        return self._expiry_ns if route.source == SIDE_CHANNEL else self._expiry_ns + self._refresh_ns

    def _report_wrong_queues(self, group: str, route: Route, listing: Listing | None) -> None:
        """Report an answer whose number of queues is neither the configured one nor one that a step has requested."""
        wanted = self._meta.topics.get(route.topic, {}).get(group)
        if listing is None or listing.queues is None or wanted is None or listing.leader is None:
            return
        if listing.queues in requested_queue_counts(self._facts.windows, route.topic, route.time):
            return
        if listing.queues != wanted and route.asked_at > self._facts.span.load_begin + self._allowed_lag_ns(route):
            text = f"{route.name_server} told {listing.queues} queues of {route.topic} on {group} "
            text += f"at {seconds_text(route.time)}, configured are {wanted}"
            self._report("wrong-queues", text, group, route)

    # --- how answers follow each other

    def _report_regressions(self, group: str, routes: Sequence[Route]) -> None:
        """Report name servers that went back to an older leader within one incarnation, that is, without a restart."""
        incarnations: dict[tuple[str, str, str, str], list[Route]] = {}
        for route in routes:
            incarnations.setdefault((route.name_server, route.incarnation, route.source, route.topic), []).append(route)
        for key in sorted(incarnations):
            self._report_older_terms(group, incarnations[key])

    def _report_older_terms(self, group: str, routes: Sequence[Route]) -> None:
        """Report each answer that names an older term than one that had arrived before it was requested. `routes` are
        the answers of one name server, in the order of the requests."""
        by_arrival = deque(sorted(routes, key=lambda answer: (answer.time, answer.index)))
        newest_answer: Route | None = None
        newest_term = 0
        for route in routes:
            while by_arrival and by_arrival[0].time < route.asked_at:
                earlier = by_arrival.popleft()
                term_at_least, _ = self._possible_terms(group, earlier)
                if term_at_least is not None and (newest_answer is None or term_at_least > newest_term):
                    newest_answer = earlier
                    newest_term = term_at_least
            _, term_at_most = self._possible_terms(group, route)
            if newest_answer is not None and term_at_most is not None and term_at_most < newest_term:
                text = (
                    f"{route.name_server} named the leader of term {term_text(newest_term)} of {group} at "
                    f"{seconds_text(newest_answer.time)}, and that of term {term_text(term_at_most)} at "
                    f"{seconds_text(route.time)}"
                )
                self._report("route-regression", text, group, newest_answer, route)

    def _possible_terms(self, group: str, route: Route) -> tuple[int | None, int | None]:
        """Return the oldest and the newest term that an answer may refer to."""
        listing = route.groups.get(group)
        if listing is None or listing.leader is None:
            return None, None
        listed_term = self._listed_term(listing)
        if listed_term is not None:
            return listed_term, listed_term
        led = self._terms_by_leader.get(listing.leader)
        return (led[0], led[-1]) if led else (None, None)

    def _report_unregistered(self, group: str, served_terms: Sequence[Term], routes: Sequence[Route]) -> None:
        """Report leaders that served for longer than the bound and that no name server listed.

        Only the time before a newer term counts: a deposed leader that does not know it yet reports that it serves, and
        no name server may list it.
        """
        for term in served_terms:
            if term.first_served_at is None or term.last_served_at is None or not term.acks:
                continue
            leader = term.leaders[0]
            until = min([term.last_served_at, *self._begins_of_newer_terms(group, term)])
            answers = self._answers_that_must_list(leader, routes, term.first_served_at + self._registration_ns, until)
            is_listed = any(_listed_leader(route, group) == leader for route in answers)
            if answers and not is_listed:
                text = (
                    f"{leader} acknowledged {term.acks} sends in term {term_text(term.number)} of {group} "
                    f"until {seconds_text(until)}, and none of {len(answers)} answers of name servers named it"
                )
                self._report("unregistered-leader", text, group, answers[0])

    def _begins_of_newer_terms(self, group: str, term: Term) -> list[int]:
        return [
            other.may_have_led_from
            for other in self._terms[group]
            if other.number > term.number and other.may_have_led_from is not None
        ]

    def _answers_that_must_list(self, leader: str, routes: Sequence[Route], since: int, until: int) -> list[Route]:
        """Return the answers to the lab between two times, from name servers that no fault kept from the leader."""
        first = bisect_right(routes, since, key=_REQUEST_TIME)
        last = bisect_right(routes, until, key=_REQUEST_TIME)
        to_lab = [route for route in routes[first:last] if route.source == SIDE_CHANNEL and route.time <= until]
        return [
            route
            for route in to_lab
            if not self._is_exempt(route.name_server, leader, route.asked_at - self._registration_ns, route.time)
        ]

    def _note_flapping(self, group: str, served_terms: Sequence[Term], routes: Sequence[Route]) -> None:
        """Note name servers whose answers changed more often than the leader did."""
        leaders_by_server_and_topic: dict[tuple[str, str], list[str | None]] = {}
        incarnations: dict[str, set[str]] = {}
        for route in routes:
            if route.source != SIDE_CHANNEL:
                continue
            leaders_by_server_and_topic.setdefault((route.name_server, route.topic), []).append(
                _listed_leader(route, group)
            )
            incarnations.setdefault(route.name_server, set()).add(route.incarnation)
        for (ns, _topic), leaders in sorted(leaders_by_server_and_topic.items()):
            changes = sum(a != b for a, b in pairwise(leaders))
            elections = max(0, len(served_terms) - 1)
            restarts = len(incarnations[ns]) - 1
            allowed = 2 * (elections + restarts)  # each may change the answer to "no leader", and then to a leader
            if changes > allowed:
                text = f"{ns} named another leader of {group} {changes} times, in {len(served_terms)} terms"
                self._findings.found(Anomaly("flapping", Severity.NOTE, text, scope=group))

    def _measure_staleness(self, group: str, served_terms: Sequence[Term], routes: Sequence[Route]) -> None:
        """Measure for how long each name server still named the last leader after a new one served."""
        by_asker: dict[tuple[str, str], list[Route]] = {}
        for route in routes:
            by_asker.setdefault((route.name_server, route.source), []).append(route)
        for old, term in pairwise(served_terms):
            if term.first_served_at is None or old.leaders == term.leaders:
                continue
            for (ns, source), answers in sorted(by_asker.items()):
                seconds = self._seconds_until_listed(group, term, term.first_served_at, answers)
                if seconds is None:
                    continue
                lower, upper = seconds
                self.staleness.append(
                    {"group": group, "term": term.number, "name server": ns, "from": source,
                     "stale": [round(lower, 3), round(upper, 3)]}
                )  # fmt: skip
                if self.worst is None or (lower, upper) > self.worst:
                    self.worst = (round(lower, 3), round(upper, 3))

    def _seconds_until_listed(
        self, group: str, term: Term, since: int, answers: Sequence[Route]
    ) -> tuple[float, float] | None:
        """Return the least and the most seconds from `since` until a name server's `answers` named the leader of this
        term or a later one; None if they never did."""
        first = bisect_right(answers, since, key=_REQUEST_TIME)
        later = (answers[index] for index in range(first, len(answers)))
        fresh = next((route for route in later if self._names_term_or_newer(group, term, route)), None)
        if fresh is None:
            return None
        stale = answers[first : bisect_left(answers, fresh.asked_at, key=_REQUEST_TIME)]
        least_s = max(0.0, (stale[-1].asked_at - since) / 1e9) if stale else 0.0
        most_s = max(least_s, (fresh.time - since) / 1e9)
        return least_s, most_s

    def _names_term_or_newer(self, group: str, term: Term, route: Route) -> bool:
        """Tell whether an answer names the leader of this term or of a later one."""
        named = self._meant_term(group, route)
        return named is not None and named >= term.number

    def _report(self, kind: str, text: str, group: str, *routes: Route, fault: str | None = None) -> None:
        """Add a violation with these answers as evidence. If a client asked for the last one, the text names its
        host."""
        source_text = "" if routes[-1].source == SIDE_CHANNEL else f" (asked from {routes[-1].source})"
        ops = tuple(sorted({route.index for route in routes}))
        self._findings.found(
            Anomaly(kind, Severity.VIOLATION, text + source_text, scope=group, ops=ops, core=ops, fault=fault)
        )


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_routes,
    question="Do name servers direct clients to the leader that serves?",
    runs="if routes were recorded",
    applies=has_events("route"),
    findings={
        "stale-route": "A route names an earlier leader for longer than registration may take.",
        "missing-topic": "A name server has no route for a topic that a leader serves.",
        "wrong-queues": "A route has the wrong number of queues.",
        "disagreement": "Two name servers differ for longer than registration may take.",
        "unregistered-leader": "No name server lists a leader that serves.",
        "route-regression": "A running name server directed clients back to an earlier leader.",
        "route-to-dead": "A killed broker is listed for longer than its registration may last.",
        "flapping": "Note: a route changed back and forth.",
    },
)
