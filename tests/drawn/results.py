"""Judges a drawn history, and keeps checksums of the results."""

import zlib
from dataclasses import replace
from pathlib import Path
from unittest import mock

import msgspec

from checkers.checks.performance import nodes_stay_steady
from checkers.checks.performance.delivery_delay import deliveries
from checkers.checks.performance.partial_slowdown import courses
from checkers.checks.performance.replication_lag import replication_lags
from checkers.checks.performance.response_times import response_times, unanswered_requests
from checkers.checks.service.consumer_standstill import Standstills, waiting_scopes
from checkers.checks.service.follower_catch_up import catch_up_text, longest_without_commit
from checkers.checks.service.owed_progress import obligations
from checkers.checks.soundness.history_sound import unanswered_outside_faults
from checkers.facts import deliveries_under_way, message_order, serving_conditions, term_leaders
from checkers.facts.cleanup import possible_cleanup
from checkers.facts.client_waits import ClientWaits
from checkers.facts.command_effects import command_effects
from checkers.facts.crash_outcomes import crash_outcomes
from checkers.facts.facts import gather
from checkers.facts.fault_risks import fault_risks
from checkers.facts.group_members import members_of
from checkers.facts.leaderships import leaderships
from checkers.facts.load_shortfall import shortfall_of
from checkers.facts.loss_causes import loss_causes
from checkers.facts.machine_pauses import machine_pauses
from checkers.facts.processor_waits import longest_processor_wait, starved
from checkers.facts.text import describe_event
from checkers.history import build_history
from checkers.judgement import judge
from tests.drawn.history import drawn_events

STORED = Path(__file__).with_name("results.txt")
OPERATIONS = 200
"""From so many operations on, growth is judged in these short histories."""


def _facts_of_messages(facts):
    history = facts.history
    promised = facts.promised.nonzero()[0]
    drain = facts.drain
    return {
        "logs": facts.logs,
        "lost": facts.lost,
        "drain": [drain.decided, drain.sentinel, drain.asked, drain.unstable],
        "retention": facts.retention,
        "causes if lost": loss_causes(facts, promised),
        "under way": deliveries_under_way.under_way(history, facts.windows, facts.send_queue, promised),
        "caught": deliveries_under_way.caught_by_fault_of_consumer(history, facts.windows, facts.send_queue, promised),
        "risks if nothing is lost": fault_risks(replace(facts, lost=replace(facts.lost, lost=(), vanished=()))),
        "passed": message_order.passed_by_consumers(history, facts.send_queue, promised),
        "skipped": message_order.skipping_reads(history, facts.send_queue, promised),
    }


def _facts_of_clients(facts):
    waits = ClientWaits(facts)
    members = members_of(facts.history)
    spans = list(map(waits.loaded_span, facts.windows))
    return {
        "members": [members, *(members.in_vain_ns(*span) for span in spans)],
        "waits": [waits.rate, *map(waits.held_back, facts.windows)],
        "busy": [round(waits.busy_share(span), 9) for span in spans],  # from Python 3.12 on, sum() rounds differently
        "unanswered": unanswered_outside_faults(facts),
        "standstills": list(map(Standstills(facts).of, waiting_scopes(facts))),
        "shortfall": shortfall_of(facts),
    }


def _response_times(facts):
    calm = nodes_stay_steady.outside_faults(facts)
    times = response_times(facts, calm)
    delays = [deliveries(facts, calm), replication_lags(facts, calm)]
    slowdowns = [replace(course, ms=course.ms.round(9)) for course in courses(facts, calm, facts.span.load_begin)]
    return [times, delays, unanswered_requests(facts, calm, times), slowdowns]


def _facts_of_nodes(facts):
    history = facts.history
    middle = (facts.span.load_end // 4, facts.span.load_end * 3 // 4)
    claims = term_leaders.claims(facts, term_leaders.acknowledgements(facts))
    results = {
        "faults": [facts.windows, command_effects(facts)],
        "observed": facts.observed,
        "response times": _response_times(facts) if history.lab("node-samples") else None,
        "terms": [claims, term_leaders.timeline(claims)],
        "starts": [serving_conditions.restarts(facts), serving_conditions.exits(facts), crash_outcomes(facts)],
        "machine": [machine_pauses(facts), longest_processor_wait(facts, *middle)],
        "events": [describe_event(history, index) for index in range(1, len(history), len(history) // 12 + 1)],
    }
    for name, group in history.meta.groups.items():
        results[f"group {name}"] = {
            "leaders": [leaderships(facts, name), serving_conditions.leadership_spans(facts, name, group.nodes[1:])],
            "unreachable": serving_conditions.surely_unreachable(facts, group.nodes[0], group.nodes[-1]),
            "obligations": [obligations(facts, name), obligations(facts, name, every_client=True)],
            "cleanup": possible_cleanup(history, facts.windows, facts.observed.of_group(name)),
            "starved": starved(facts, name, *middle),
            "without commit": longest_without_commit(facts, name, group.nodes, len(group.nodes) // 2 + 1, middle),
            "catching up": catch_up_text(facts, name, facts.span.end),
        }
    return results


def results_of(seed, folder):
    """Return the results for a seed as JSON, by the code of each check and under `verdict` and `facts`. The facts are
    included since a wrong one changes a finding only in few histories."""
    history = build_history(drawn_events(seed, folder))
    facts = gather(history, folder)
    with (
        mock.patch.object(nodes_stay_steady, "OPERATIONS", OPERATIONS),
        mock.patch("checkers.judgement.gather", return_value=facts),
    ):
        verdict = judge(history, folder).to_json(with_cost=False)
    results = {record["checker"]: record for record in verdict.pop("records")}
    results["verdict"] = verdict
    results["facts"] = _facts_of_messages(facts) | _facts_of_clients(facts) | _facts_of_nodes(facts)
    encoder = msgspec.json.Encoder(enc_hook=lambda array: array.tolist(), order="deterministic")
    return {name: encoder.encode(result).replace(bytes(folder), b"") for name, result in results.items()}


def checksums_of(results):
    return {f"{name}={zlib.crc32(result) & 0xFFF:03x}" for name, result in results.items()}


def stored_checksums():
    """Return the checksums of each seed in `results.txt`."""
    lines = map(str.split, STORED.read_text().splitlines())
    return {int(seed): set(checksums) for seed, *checksums in lines}
