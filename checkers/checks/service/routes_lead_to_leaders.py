"""The check routes-lead-to-leaders: do RocketMQ's name servers list each new leader, and drop dead brokers, in time?

Name servers are independent and may lag behind a change, up to bounds that follow from their timers. A leader that
serves must be listed within the registration interval and some slack; the view of a client may be older by its refresh
interval. A dead broker must be gone after expiry and scan. A name server that a fault separates from the leader, or
stops, is excused while that lasts and for the bound after it. Takes O(n log n) time in answers.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Final

from checkers.checks.counted_bounds import SHORTEST_TIMEOUT_NS
from checkers.checks.declaration import Checker, has_events
from checkers.checks.fault_exemptions import exemption_by_faults, report_unless_excused
from checkers.checks.service.name_server_disagreement import listing_text
from checkers.checks.service.name_server_lag import Staleness, answers_about, record_measurements
from checkers.checks.service.route_expectations import (
    GroupTerms,
    NodeDeaths,
    Obstructions,
    TermSighting,
    terms_with_earliest_begins,
)
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.group_changes import added_at
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.term_leaders import Term, acknowledgements, claims, timeline
from checkers.facts.machine.stalls import excused_spans, stalls_that_held_up_load
from checkers.facts.observations import SIDE_CHANNEL, Listing, Route
from checkers.facts.service.serving_conditions import Span, has_unknown_cut, merge_spans
from checkers.facts.text import seconds_text
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity
from checkers.text.formatting import term_text

NAME: Final = CheckCode.ROUTES_LEAD_TO_LEADERS
TITLE: Final = "routes lead to who serves"

_FINDINGS_WITHOUT_DEADLINE: Final = ("route-regression", "wrong-queues")
_REQUEST_TIME: Final = attrgetter("asked_at")


def check_routes(facts: Facts) -> Record:
    """Check that name servers list each group's current leader in time, and stop listing dead brokers."""
    findings = Findings(NAME, TITLE)
    leadership_evidence = claims(facts, acknowledgements(facts))
    terms_by_group = timeline(leadership_evidence)  # who really led, and when
    answers = _answers_in_request_order(facts)
    staleness = _judge_groups(facts, terms_by_group, answers, findings)
    record_measurements(facts, answers, staleness, findings)
    for doubt in _reasons_undecided(facts, answers, terms_by_group):
        findings.doubt(doubt)
    return findings.record()


def _answers_in_request_order(facts: Facts) -> list[Route]:
    """Return the route requests that a name server answered, sorted by when they were sent."""
    answers = [route for route in facts.observed.routes if route.answered]
    return sorted(answers, key=lambda route: (route.asked_at, route.time, route.index))


def _judge_groups(
    facts: Facts, terms_by_group: Mapping[str, Sequence[Term]], answers: Sequence[Route], findings: Findings
) -> Staleness:
    """Report the name servers' answers that list a wrong leader, a dead broker or a wrong number of queues. Return how
    long the answers lagged behind new leaders."""
    judge = _RouteJudge(facts, answers, findings)
    for group in sorted(facts.history.meta.groups):
        judge.judge_group(GroupTerms(group, terms_with_earliest_begins(facts, group, terms_by_group.get(group, ()))))
    report_unless_excused(facts, findings, judge.violations)
    findings.counts["answers"] = len(answers)
    findings.counts["held against the leader due"] = judge.judged_count  # compared with the real leader
    findings.counts["exempt"] = judge.exempt_count  # a fault excuses them if they are wrong
    return judge.staleness


def _reasons_undecided(
    facts: Facts, answers: Sequence[Route], terms_by_group: Mapping[str, Sequence[Term]]
) -> Iterator[str]:
    """Yield the reasons why the check cannot decide: the history lacks routes, leaders, or what a fault cut."""
    yield from _missing_route_doubts(facts, answers)
    for group in sorted(facts.history.meta.groups):
        if all(term.first_served_at is None for term in terms_by_group.get(group, ())):
            yield f"{group}: nothing shows who served, so its routes are not judged"
    yield from _incomplete_event_doubts(facts)


def _missing_route_doubts(facts: Facts, answers: Sequence[Route]) -> Iterator[str]:
    """Yield a reason if the expected routes are unknown, or if a name server's answers were not recorded."""
    meta = facts.history.meta
    if not meta.groups or not meta.topics:
        yield "the run does not name its groups and topics, so nobody knows what a route should say"
    answering = {answer.name_server for answer in _answers_to_lab(answers)}
    if silent := sorted(set(meta.name_servers) - answering):
        yield f"no route of {', '.join(silent)} was recorded from the side channel"
    if not answers:
        yield "no route was recorded"


def _incomplete_event_doubts(facts: Facts) -> Iterator[str]:
    """Yield a reason for unreadable route events, and for each fault that does not record which links it cut."""
    if count := facts.observed.unreadable.get("route", 0):
        yield f"{count} route events could not be read"
    for fault in facts.faults:
        if has_unknown_cut(fault):
            yield f"{fault.kind} ({fault.id}) does not say what it cut, so name servers may be exempt"


def _answers_to_lab(answers: Sequence[Route]) -> list[Route]:
    """Return the answers that the lab itself got over its side channel, without those that clients got."""
    return [answer for answer in answers if answer.source == SIDE_CHANNEL]


def _listed_leader(route: Route, group: str) -> str | None:
    """Return the node that a name server's answer lists as the leader of a group, if any."""
    listing = route.groups.get(group)
    return None if listing is None else listing.leader


def _any_answer_has_term(answers: Sequence[Route], group: str) -> bool:
    """Tell whether any answer states the term of a group's leader."""
    listings = (answer.groups.get(group) for answer in answers)
    return any(listing.term for listing in listings if listing)


def _answers_between(sorted_answers: Sequence[Route], since: int, until: int) -> list[Route]:
    """Return the answers that were requested after `since`, and had arrived by `until`."""
    first = bisect_right(sorted_answers, since, key=_REQUEST_TIME)
    stop = bisect_right(sorted_answers, until, key=_REQUEST_TIME)
    return [answer for answer in sorted_answers[first:stop] if answer.time <= until]


def _count_restarts(answers: Sequence[Route]) -> dict[str, int]:
    """Count each name server's restarts. Every start gives its answers a new `incarnation`."""
    incarnations: dict[str, set[str]] = {}
    for answer in answers:
        incarnations.setdefault(answer.name_server, set()).add(answer.incarnation)
    return {name_server: len(starts) - 1 for name_server, starts in incarnations.items()}


def _count_leader_changes(answers: Sequence[Route], group: str) -> Iterator[tuple[str, int]]:
    """Yield (name server, how often the leader that it listed for a group changed), once for each topic."""
    listed: dict[tuple[str, str], list[str | None]] = {}
    for answer in answers:
        listed.setdefault((answer.name_server, answer.topic), []).append(_listed_leader(answer, group))
    for (name_server, _topic), leaders in sorted(listed.items()):
        yield name_server, sum(before != after for before, after in pairwise(leaders))


def _lateness_text(answer: Route, term: Term) -> str:
    """Return a clause that tells how long after a leader began to serve an answer was requested."""
    delay_s = (answer.asked_at - (term.first_served_at or 0)) / 1e9
    return (
        f"at {seconds_text(answer.time)}, {delay_s:.2f} s after {term.leaders[0]} began to serve "
        f"term {term_text(term.number)}"
    )


def _disagreement_text(group: str, answer: Route, other: Route, term: Term) -> str:
    """Return a sentence about two name servers that gave different answers long after a term began."""
    return (
        f"{answer.name_server} told {listing_text(answer.groups[group])} for {group} at {seconds_text(answer.time)}, "
        f"{other.name_server} told {listing_text(other.groups[group])} at {seconds_text(other.time)}, "
        f"long after {term.leaders[0]} began to serve term {term_text(term.number)}"
    )


def _regression_text(group: str, earlier: TermSighting, later: TermSighting) -> str:
    """Return a sentence about a name server that went back to the leader of an older term."""
    return (
        f"{later.answer.name_server} named the leader of term {term_text(earlier.term)} of {group} at "
        f"{seconds_text(earlier.answer.time)}, and that of term {term_text(later.term)} at "
        f"{seconds_text(later.answer.time)}"
    )


class _LatestAnswers:
    """Each name server's latest answer to each host about each topic, with the term that it had to know by then."""

    def __init__(self) -> None:
        self._by_host_and_topic: dict[tuple[str, str], dict[str, TermSighting]] = {}  # and then by name server

    def add(self, answer: Route, expected: Term) -> None:
        """Store a name server's latest answer to a host (`source`) about a topic, with the leader term that the answer
        should have listed (`expected`)."""
        by_server = self._by_host_and_topic.setdefault((answer.source, answer.topic), {})
        by_server[answer.name_server] = TermSighting(answer, expected.number)

    def of_other_servers(self, answer: Route, expected: Term) -> list[Route]:
        """Return the other name servers' latest answers to the same host (`source`) about the same topic. Only answers
        that also had to list the leader of the term `expected` are included."""
        by_server = self._by_host_and_topic.get((answer.source, answer.topic), {})
        return [
            latest.answer
            for name_server, latest in by_server.items()
            if name_server != answer.name_server and latest.term == expected.number
        ]


class _RouteJudge:
    """Judges the answers about one group after the other."""

    def __init__(self, facts: Facts, routes: Sequence[Route], findings: Findings) -> None:
        """Prepare to judge the name servers' answers (`routes`)."""
        self._facts = facts
        self._meta = facts.history.meta
        self._routes = routes
        self._findings = findings
        self._registration_ns = round(self._meta.routing.up_s * 1e9)  # until a new leader is listed
        self._expiry_ns = round(self._meta.routing.dead_s * 1e9)  # until a dead broker is no longer listed
        self._refresh_ns = round(self._meta.routing.refresh_s * 1e9)  # until a client asks again
        self._obstructions = Obstructions(facts, routes)
        self._stalls = excused_spans(facts)
        holding = ((stall.begin, stall.settled_at) for stall in stalls_that_held_up_load(facts))
        self._long_stalls = [(begin, end) for begin, end in merge_spans(holding) if end - begin >= SHORTEST_TIMEOUT_NS]
        self._deaths_by_node: dict[str, NodeDeaths] = {}
        self.violations: list[tuple[Anomaly, Exemption | None]] = []
        self.judged_count = 0
        self.exempt_count = 0  # answers that a fault excuses
        self.staleness = Staleness()

    def _allowed_lag_ns(self, route: Route) -> int:
        """Return how long after a change of leader a name server's answer may be stale. The lab asks directly
        (`SIDE_CHANNEL`), while a client's view may be older by one refresh interval."""
        return self._registration_ns if route.source == SIDE_CHANNEL else self._registration_ns + self._refresh_ns

    def judge_group(self, terms: GroupTerms) -> None:
        """Report the name servers' stale, wrong or inconsistent answers about one broker group, and measure their lag.
        `terms` tells who really led it."""
        answers = self._routes_about(terms.group)
        returns = self._returns_of_replaced_leaders(terms.group, answers)
        self._judge_each_answer(terms, answers, returns)
        undisturbed = [answer for answer in answers if not self._return_before(terms.group, answer, returns)]
        self._report_regressions(terms, undisturbed)
        self._report_unregistered(terms, undisturbed)
        self._note_flapping(terms, undisturbed)
        self.staleness.measure(terms, undisturbed)

    def _judge_each_answer(self, terms: GroupTerms, answers: Sequence[Route], returns: Sequence[RecordedFault]) -> None:
        """Check the brokers, the number of queues and the leader in each answer about a group. `returns` are the faults
        at whose end a replaced leader came back."""
        latest_answers = _LatestAnswers()
        for answer in answers:
            listing = answer.groups.get(terms.group)
            self._report_dead_brokers(terms.group, answer, listing)
            self._report_wrong_queues(terms.group, answer, listing)
            lag_ns = self._allowed_lag_ns(answer)
            expected = terms.serving_throughout(answer.asked_at - lag_ns, answer.asked_at)
            if expected is None or self._was_interrupted(expected, answer.asked_at - lag_ns, answer.time):
                continue
            hiding_fault = self._obstructions.hiding_fault(expected.leaders[0], answer, within_ns=lag_ns)
            excused_by = hiding_fault or self._return_before(terms.group, answer, returns)
            self._report_wrong_leader(terms, expected, answer, excused_by)
            if excused_by:
                self.exempt_count += 1
                continue
            self.judged_count += 1
            self._report_disagreements(terms, expected, answer, latest_answers.of_other_servers(answer, expected))
            latest_answers.add(answer, expected)

    def _was_interrupted(self, term: Term, since: int, until: int) -> bool:
        """Tell whether a leader had become a candidate in its own term, and said between two times that it did not
        serve. Such a leader may be elected again without a new term, as in DLedger."""
        answers = self._facts.answers
        leader = term.leaders[0]
        if not any(status.serving is False for status in answers.statuses(leader, since, until)):
            return False
        earlier = answers.statuses(leader, term.first_served_at or 0, until)
        return any(status.role == "candidate" and status.term == term.number for status in earlier)

    def _routes_about(self, group: str) -> list[Route]:
        """Return the name servers' answers about a group's topics, from the start of the load on. If the group was
        added during the run, answers count only once it has had time to register."""
        routes = answers_about(self._facts, group, self._routes)
        if added := added_at(self._facts, group):
            routes = [route for route in routes if route.asked_at - self._allowed_lag_ns(route) >= added]
        return [route for route in routes if route.asked_at >= self._facts.span.load_begin]

    def _returns_of_replaced_leaders(self, group: str, answers: Sequence[Route]) -> list[RecordedFault]:
        """Return the faults after which a replaced leader may come back and register beside the new one: a node of the
        group was promoted during the fault, the fault killed no process, and it was healed.

        That misleads only name servers whose `answers` have no terms, since they list whichever node registered last.
        """
        if group not in self._meta.groups or _any_answer_has_term(answers, group):
            return []
        nodes = set(self._meta.groups[group].nodes)
        faults = [fault for fault in self._facts.faults if fault.touches(nodes)]
        promotion_times = [fault.inject_begin for fault in faults if fault.has_only(Effect.PROMOTES)]
        found = []
        for fault in faults:
            has_promotion = any(fault.inject_begin < promoted < fault.heal_begin for promoted in promotion_times)
            if has_promotion and fault.heal_seen and not fault.has(Effect.ENDS_PROCESS, Effect.PROMOTES):
                found.append(fault)
        return found

    def _return_before(self, group: str, answer: Route, faults: Sequence[RecordedFault]) -> RecordedFault | None:
        """Return the fault at whose end a replaced leader came back, if that may explain a name server's answer.

        During each of the `faults`, a follower was promoted. The answer must have arrived soon after such a fault was
        healed, and list either that fault's target or no leader.
        """
        leader = _listed_leader(answer, group)
        lag_ns = self._allowed_lag_ns(answer)
        just_healed = [fault for fault in faults if fault.heal_begin <= answer.time <= fault.heal_end + lag_ns]
        return next((fault for fault in just_healed if leader is None or fault.touches({leader})), None)

    # --- what an answer should say

    def _report_wrong_leader(
        self, terms: GroupTerms, expected: Term, answer: Route, excused_by: RecordedFault | None
    ) -> None:
        """Report an answer that names no leader, or an older one than that of the expected term."""
        listing = answer.groups.get(terms.group)
        if listing is None or listing.leader is None:
            self._report_missing_leader(terms.group, expected, answer, excused_by)
        elif not terms.names_term_or_newer(answer, expected):
            in_term = "" if listing.term is None else f" in term {term_text(listing.term)}"
            text = f"{answer.name_server} named {listing.leader} as leader of {terms.group}{in_term}"
            text += f" {_lateness_text(answer, expected)}"
            self._report_violation("stale-route", text, terms.group, answer, excused_by=excused_by)

    def _report_missing_leader(
        self, group: str, expected: Term, answer: Route, excused_by: RecordedFault | None
    ) -> None:
        """Report an answer without a leader, unless the expected one may have stopped serving before it arrived."""
        if expected.last_served_at is None or expected.last_served_at < answer.time:
            return
        missing = "no route" if answer.groups.get(group) is None else "no leader"
        text = f"{answer.name_server} had {missing} for {answer.topic} on {group} {_lateness_text(answer, expected)}"
        self._report_violation("missing-topic", text, group, answer, excused_by=excused_by)

    def _report_disagreements(self, terms: GroupTerms, expected: Term, answer: Route, others: Sequence[Route]) -> None:
        """Report the other name servers' answers that list another leader or number of queues than `answer`. All should
        show the leader term `expected`, so nothing is reported once that term may have ended."""
        group = terms.group
        listing = answer.groups.get(group)
        if listing is None or not terms.is_current(expected, answer.time):
            return
        for other in others:
            other_listing = other.groups.get(group)
            if other_listing is None or (listing.leader, listing.queues) == (
                other_listing.leader,
                other_listing.queues,
            ):
                continue
            excused_by = self._change_of_queues(other, answer) if listing.leader == other_listing.leader else None
            text = _disagreement_text(group, answer, other, expected)
            self._report_violation("disagreement", text, group, other, answer, excused_by=excused_by)

    def _change_of_queues(self, earlier: Route, later: Route) -> RecordedFault | None:
        """Return the step that may have changed a topic's number of queues between two answers, or shortly before them.
        Once queues were added, a fault can also take them away again."""
        if not requested_queue_counts(self._facts.faults, later.topic, later.time):
            return None
        since = earlier.asked_at - self._allowed_lag_ns(earlier)
        steps = [step for step in self._facts.cluster_faults if step.may_disturb_service()]
        return next((step for step in steps if step.inject_begin <= later.time and since <= end_of(step)), None)

    def _report_dead_brokers(self, group: str, answer: Route, listing: Listing | None) -> None:
        """Report each broker that a name server lists for a group although it died so long ago that its registration
        must have expired. A name server that a fault may recently have hit is excused."""
        if listing is None:
            return
        for node in sorted(set(listing.brokers.values())):
            kill = self._kill_older_than_expiry(node, answer)
            if kill is None:
                continue
            text = (
                f"{answer.name_server} still listed {node} for {group} at {seconds_text(answer.time)}, dead since "
                f"{seconds_text(kill.inject_end)}"
            )
            excused_by = self._obstructions.fault_of_server(answer, within_ns=self._expiry_ns)
            self._report_violation("route-to-dead", text, group, answer, fault=kill.id, excused_by=excused_by)

    def _kill_older_than_expiry(self, node: str, answer: Route) -> RecordedFault | None:
        """Return the fault that killed a broker so long before a name server's answer that the broker's registration
        must have expired. None if there is no such fault, or if the broker may have been started again."""
        if node not in self._deaths_by_node:
            self._deaths_by_node[node] = NodeDeaths(self._facts.faults, node)
        must_have_died_by = answer.asked_at - self._allowed_dead_listing_ns(answer)
        return self._deaths_by_node[node].cause_throughout(begin=must_have_died_by, end=answer.time)

    def _allowed_dead_listing_ns(self, route: Route) -> int:
        """Return how long after a broker's death a name server's answer may still list it. The lab asks directly
        (`SIDE_CHANNEL`), while a client's view may be older by one refresh interval."""
        return self._expiry_ns if route.source == SIDE_CHANNEL else self._expiry_ns + self._refresh_ns

    def _report_wrong_queues(self, group: str, answer: Route, listing: Listing | None) -> None:
        """Report a name server's answer with a number of queues that is neither configured nor requested by the plan.
        Answers without a leader are skipped, and so are those from the start of the load, which may still be stale."""
        configured_count = self._meta.topics.get(answer.topic, {}).get(group)
        if listing is None or listing.queues is None or configured_count is None or listing.leader is None:
            return
        if listing.queues in requested_queue_counts(self._facts.faults, answer.topic, answer.time):
            return
        if listing.queues != configured_count and answer.asked_at > self._facts.span.load_begin + self._allowed_lag_ns(
            answer
        ):
            text = f"{answer.name_server} told {listing.queues} queues of {answer.topic} on {group} "
            text += f"at {seconds_text(answer.time)}, configured are {configured_count}"
            self._report_violation("wrong-queues", text, group, answer)

    # --- how answers follow each other

    def _report_regressions(self, terms: GroupTerms, routes: Sequence[Route]) -> None:
        """Report name servers that went back to an older leader within one incarnation, that is, without a restart."""
        incarnations: dict[tuple[str, str, str, str], list[Route]] = {}
        for route in routes:
            incarnations.setdefault((route.name_server, route.incarnation, route.source, route.topic), []).append(route)
        for key in sorted(incarnations):
            self._report_older_terms(terms, incarnations[key])

    def _report_older_terms(self, terms: GroupTerms, answers: Sequence[Route]) -> None:
        """Report each answer in which a name server went back to the leader of an older term."""
        newest_sightings = terms.newest_sightings(answers)
        for answer in answers:
            earlier = newest_sightings.before(answer.asked_at)  # the answer with the highest term so far
            _, term_at_most = terms.possible_terms(answer)  # without a stated term: any that its leader led
            if earlier is not None and term_at_most is not None and term_at_most < earlier.term:
                text = _regression_text(terms.group, earlier, later=TermSighting(answer, term_at_most))
                self._report_violation("route-regression", text, terms.group, earlier.answer, answer)

    def _report_unregistered(self, terms: GroupTerms, routes: Sequence[Route]) -> None:
        """Report leaders that acknowledged sends, had time to register, and were listed by no name server."""
        for term in terms.served:
            if term.first_served_at is None or term.last_served_at is None or not term.acks:
                continue
            registration_deadline = term.first_served_at + self._registration_ns
            # A deposed leader may still report that it serves, so only the time before a newer term counts.
            until = min([term.last_served_at, *terms.begins_of_newer_terms(term)])
            answers = self._answers_unaffected_by_faults(
                term.leaders[0], _answers_between(routes, registration_deadline, until)
            )
            self._report_if_never_listed(terms.group, term, answers, until)

    def _report_if_never_listed(self, group: str, term: Term, answers: Sequence[Route], until: int) -> None:
        """Report a term's leader if none of the name servers' `answers` lists it. Without answers, report nothing."""
        leader = term.leaders[0]
        if answers and all(_listed_leader(answer, group) != leader for answer in answers):
            text = (
                f"{leader} acknowledged {term.acks} sends in term {term_text(term.number)} of {group} "
                f"until {seconds_text(until)}, and none of {len(answers)} answers of name servers named it"
            )
            self._report_violation("unregistered-leader", text, group, answers[0])

    def _answers_unaffected_by_faults(self, leader: str, answers: Sequence[Route]) -> list[Route]:
        """Keep the name servers' answers to the lab that should list `leader`: no fault had recently kept it from
        registering with that name server."""
        return [
            answer
            for answer in _answers_to_lab(answers)
            if not self._obstructions.hiding_fault(leader, answer, within_ns=self._registration_ns)
        ]

    def _note_flapping(self, terms: GroupTerms, routes: Sequence[Route]) -> None:
        """Note name servers whose answers to the lab changed more often than elections and restarts explain."""
        answers = _answers_to_lab(routes)
        elections = max(0, len(terms.served) - 1)
        restarts_by_server = _count_restarts(answers)
        for name_server, changes in _count_leader_changes(answers, terms.group):
            allowed = 2 * (elections + restarts_by_server[name_server])  # each: to "no leader", and then to a leader
            if changes > allowed:
                text = f"{name_server} named another leader of {terms.group} {changes} times"
                text += f", in {len(terms.served)} terms"
                self._findings.found(Anomaly("flapping", Severity.NOTE, text, scope=terms.group))

    def _follow_stall(self, answers: Sequence[Route], stalls: Sequence[Span]) -> bool:
        """Tell whether one of these stalls may have delayed a registration, or let one expire, before an answer."""
        return any(
            begin <= answer.time
            and answer.asked_at <= end + self._allowed_lag_ns(answer) + min(end - begin, self._expiry_ns)
            for answer in answers
            for begin, end in stalls
        )

    def _report_violation(
        self,
        kind: str,
        text: str,
        group: str,
        *routes: Route,
        fault: str | None = None,
        excused_by: RecordedFault | None = None,
    ) -> None:
        """Add a violation with these answers as evidence. If a client got the last one, the text names its host.

        A stall of the machine excuses it only if that held up the load for long enough to make a registration time out.
        After any other stall it is undecided.
        """
        has_deadline = kind not in _FINDINGS_WITHOUT_DEADLINE
        if has_deadline and self._follow_stall(routes, self._long_stalls):
            return
        source_text = "" if routes[-1].source == SIDE_CHANNEL else f" (asked from {routes[-1].source})"
        text += source_text
        severity = Severity.VIOLATION
        if has_deadline and self._follow_stall(routes, self._stalls):
            severity, text = Severity.UNDECIDED, f"{text} (a stall of this machine may be the reason)"
        ops = tuple(sorted({route.index for route in routes}))
        violation = Anomaly(kind, severity, text, scope=group, ops=ops, core=ops, fault=fault)
        exemption = exemption_by_faults(ExemptionKind.UNREGISTERED, kind, [excused_by] if excused_by else [])
        self.violations.append((violation, exemption))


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
    phrases={
        "stale-route": "route to a former leader",
        "missing-topic": "missing route",
        "wrong-queues": "route with a wrong number of queues",
        "disagreement": "disagreement between name servers",
        "unregistered-leader": "leader that no name server lists",
        "route-regression": "route that went back to a former leader",
        "route-to-dead": "route to a dead broker",
        "flapping": "route that changed back and forth",
    },
)


# --- Reads what the steps that change topics have asked for.


def requested_queue_counts(faults: Iterable[RecordedFault], topic: str, until: int) -> set[int]:
    """Return the numbers of queues that the plan had asked a topic to grow to by the time `until`.

    Failed requests count too, since they may have taken effect.
    """
    counts = set()
    for fault in faults:
        if fault.has(Effect.ADDS_PARTITIONS) and fault.inject_begin <= until:
            evidence = fault.evidence.get("inject")
            request = evidence.get("request") if isinstance(evidence, Mapping) else None
            if isinstance(request, Mapping) and request.get("topic") == topic and type(request.get("value")) is int:
                counts.add(request["value"])
    return counts
