"""Finds the statements of an assessment that the records of its runs contradict, or that are false of its broker.

A run shows what a broker has lost. A green row says more: that this event costs the broker nothing. So it is compared
with what the broker could lose, which follows from how the model is built.
"""

from dataclasses import replace

from lab.advice.assessment.conclusions.verdict import VerdictReason, headline_facts
from lab.advice.assessment.result import Goal
from nemesis.injectors.planned_restarts import Handover
from tests.model.comparison import wrong_losses, wrong_unhandled, wrong_verdict
from tests.model.downtime import TOLERANCE_S, longest_consumer_outage_s, longest_outage_s
from tests.model.scenario import DROP, KEEPS_TAIL, SKIP
from tests.model.truth import EXPIRED, LOST, NO_RISK, UNHANDLED

OF_HOSTS = ("power-leader", "power-all", "lose-zone", "destroy-leader", "lag-then-lose-leader", "old-master-returns")
"""In these events the lab can force every loss that is possible. Elsewhere it may only withhold its promise."""
EXIT_CODES = {"valid": 0, "invalid": 1, "unknown": 3}


def could_lose(scenario, event):
    """Tell whether an event at the worst moment costs this broker an acknowledged message."""
    is_alone = scenario.shape.replicas == 1
    is_unsynced = not scenario.syncs_first
    lags = not is_alone and not scenario.copies_first
    by_event = {
        "kill-leader": lags or (is_alone and is_unsynced and not scenario.behaviour.is_written),
        "bounce-leader": (lags or is_alone) and is_unsynced and not scenario.behaviour.is_written,
        "pause-follower": lags and scenario.shape.partitions >= scenario.shape.replicas,
        "pause-leader": lags,
        "isolate-leader": lags,
        "power-leader": lags or (is_alone and is_unsynced),
        "power-all": is_unsynced,
        "lose-zone": _zone_could_lose(scenario),
        "consumer-away": scenario.acknowledges_early or bool(scenario.shape.retention and scenario.shape.is_work_queue),
        "destroy-leader": lags or is_alone,
        "lag-then-lose-leader": lags,
        "old-master-returns": lags or scenario.has(KEEPS_TAIL),
        "kill-consumer": scenario.acknowledges_early,
    }
    return by_event.get(event, False) or scenario.has(DROP) or scenario.has(SKIP)


def _zone_could_lose(scenario):
    if 2 * scenario.shape.in_one_zone > scenario.shape.replicas:  # no leader is elected without the zone
        return not scenario.syncs_first
    return not scenario.copies_first


def wrong_statements_of_assessment(order, assessment, runs):
    """Yield the kind and the sentence of each wrong statement."""
    (candidate,) = assessment.candidates
    users = order.final_scenario
    for run in runs:
        for compare in (wrong_verdict, wrong_losses, wrong_unhandled):
            yield from ((kind, f"a run of {run.events}: {text}") for kind, text in compare(run.truth, run.answer))
    steps = [*_after_each_step(users, candidate)]
    for scenario, step in steps:
        yield from wrong_step(step, scenario, candidate)
    for scenario, rows in ((users, candidate.rows), *((scenario, step.rows) for scenario, step in steps)):
        for row in (row for row in rows if row.policy.is_applicable and not row.policy.is_skipped):
            truths = _truths(runs, row, scenario)
            wrong = [*wrong_row(row, scenario, truths), *wrong_advice_of_row(row, scenario, runs)]
            wrong += wrong_downtime_of_row(row, truths, order.downtime_s)
            wrong += wrong_samples_of_row(row, _runs_of(runs, row, scenario), order.downtime_s)
            yield from ((kind, f"{row.event} with {scenario.settings}: {text}") for kind, text in wrong)
    failed = (run for run in runs if _is_same(run.truth.scenario, users) and _why_worse(run.truth))
    if assessment.verdict == "valid" and (run := next(failed, None)):
        yield "green beside a worse run", f"{run.events}: {_why_worse(run.truth)[0]}"
    yield from wrong_summary(assessment)


def _changed(scenario, remedy):
    zones = int(remedy.topology["zones"]) if "zones" in remedy.topology else scenario.shape.zones
    shape = replace(scenario.shape, **remedy.counts, zones=zones)
    return replace(scenario, shape=shape).with_settings(remedy.settings)


def _has(scenario, remedy):
    return _changed(scenario, remedy) == scenario


def _is_same(scenario, other):
    return (scenario.settings, scenario.shape.replicas) == (other.settings, other.shape.replicas)


def _after_each_step(scenario, candidate):
    for step in candidate.steps:
        yield (scenario := _changed(scenario, step.remedy)), step


def wrong_step(step, scenario, candidate):
    """A step must rule out the losses of its events or say that it does not, and must say whether it stops sends. The
    first one needs no fsync if there are replicas."""
    sound = replace(scenario, defects=())
    is_first = step.goal is Goal.ONE_NODE
    for event in (row.event for row in candidate.rows if row.measured.lost and (row.event != "power-all") == is_first):
        if could_lose(sound, event) and event not in step.unpromised:
            yield "step is not safe", f"{event} with {scenario.settings}"
    if step.stops_sends != (1 < scenario.shape.replicas == scenario.copies):
        yield "wrong service of a step", f"{scenario.copies} of {scenario.shape.replicas} replicas must confirm"
    if is_first and "sync" in step.remedy.settings and scenario.copies_first and not scenario.defects:
        yield "needless fsync", str(step.remedy.settings)


def _truths(runs, row, scenario):
    """Return the truths of the runs of a row. One with several events counts if the row says that it rests on it."""
    return [run.truth for run in _runs_of(runs, row, scenario) if len(run.events) == 1 or row.shared_with]


def _runs_of(runs, row, scenario):
    """Return the runs in which the event of a row happened to this cluster."""
    mine = (run for run in runs if row.event in run.events)
    if row.event == "lose-zone":
        mine = (run for run in mine if _powerless(run.truth) == scenario.shape.in_one_zone)
    return [run for run in mine if _is_same(run.truth.scenario, scenario)]


def _powerless(truth):
    return sum(hit.kind == "power" for hit in truth.record.hits)


def wrong_row(row, scenario, truths):
    """A row stands for all runs of its event with these settings."""
    if not truths:
        if row.verdict != "not tried":
            yield "row without a run", f"{row.verdict}, and this server never had the event"
        return
    possible = max(len(truth.having(LOST, UNHANDLED, EXPIRED)) for truth in truths)
    certain = max(len(truth.having_only(LOST)) * truth.can_be_read_back for truth in truths)
    if not certain <= (row.measured.lost or 0) <= possible:
        yield "wrong loss in a row", f"{row.measured.lost}, in truth {certain} to {possible}"
    if row.gate == "valid":
        yield from _wrong_green(row, scenario, truths)
    elif row.verdict == "invalid":
        if not possible and not could_lose(scenario, row.event) and not any(map(_is_odd, truths)):
            yield "false red row", row.reason
    elif row.gate == "unknown" and (reasons := [reason for truth in truths for reason in truth.why_invalid()]):
        yield "false unknown row", reasons[0]
    if row.event == "restart" and (row.measured.handover is Handover.DONE) not in {
        t.record.handovers > 0 for t in truths
    }:
        yield "wrong handover", f"{row.measured.handover}, in truth {truths[-1].record.handovers} handovers"


def _is_odd(truth):
    """Tell whether a defect has acted, or the log lacks a message that may have been handled."""
    return truth.record.defects or any(not message.copies for message in truth.record.acknowledged)


def _why_worse(truth):
    """Return why no repetition may replace a run. It may replace one that has only put nothing at risk."""
    return [reason for reason in truth.why_not_valid() if reason != NO_RISK]


def _wrong_green(row, scenario, truths):
    if could_lose(scenario, row.event) and (row.judgement.is_promised or row.event in OF_HOSTS):
        yield "green for an unsafe broker", f"promised: {row.judgement.is_promised}"
    yield from (("green beside a worse run", reason) for truth in truths for reason in _why_worse(truth))
    if all(truth.met_only_empty_queues() for truth in truths):
        yield "green without a risk", "the queue was empty"
    if row.event == "late-requests" and not any(truth.record.late_sends for truth in truths):
        yield "green without a risk", "no send arrived late"
    if row.event == "pause-consumer" and not any(truth.record.taken_over for truth in truths):
        yield "green without a risk", "no consumer got a message that a frozen one held"
    if row.event == "slow-disk" and not any(truth.record.slow_requests for truth in truths):
        yield "green without a risk", "nothing has used the slow disk"


def wrong_downtime_of_row(row, truths, allowed_s):
    """A row must not pass --downtime if producers or consumers stood still for longer in any of its runs."""
    if allowed_s is None or not truths:
        return
    longest_s = max(max(longest_outage_s(truth), longest_consumer_outage_s(truth)) for truth in truths)
    if row.gate == "valid" and longest_s > allowed_s + TOLERANCE_S:
        yield "downtime passes", f"{longest_s:.1f} s, and {allowed_s:g} s are allowed"
    if (
        row.judgement.exceeds_downtime
        and not row.measured.stalls
        and all(truth.record.load.length_s < allowed_s for truth in truths)
    ):
        yield "false downtime", f"no run lasted {allowed_s:g} s"


def wrong_samples_of_row(row, runs, allowed_s):
    """A row claims no more samples than its event has had. It passes --downtime only with two if the service stopped,
    and with five if that took more than half of the limit."""
    happened = sum(run.times for run in runs)
    if row.measured.downtime_samples > happened:
        yield "invented samples", f"{row.measured.downtime_samples}, and the event happened {happened} times"
    own = [run.truth for run in runs if len(run.events) == 1]
    if allowed_s is None or row.result.gate != "valid" or not own:
        return
    longest_s = max(max(longest_outage_s(truth), longest_consumer_outage_s(truth)) for truth in own) - TOLERANCE_S
    needed = 5 if longest_s > allowed_s / 2 else 2 if longest_s > 1 else 1
    if row.measured.downtime_samples < needed:
        yield (
            "too few samples",
            f"{row.measured.downtime_samples} for {longest_s:.1f} s, and {allowed_s:g} s are allowed",
        )


def wrong_advice_of_row(row, scenario, runs):
    """Confirmed advice must have lost nothing, and a loss is unavoidable only if no setting avoids it."""
    if (advice := row.advice) is None:
        return
    if advice.is_confirmed:
        advised = _changed(scenario, advice.remedy)
        truths = [run.truth for run in runs if row.event in run.events and _has(run.truth.scenario, advice.remedy)]
        if all(truth.having_only(LOST, UNHANDLED, EXPIRED) for truth in truths):
            yield "advice not confirmed", f"{advised.settings} has lost messages, or had no run"
        elif row.event in OF_HOSTS and could_lose(advised, row.event):
            yield "advice does not help", f"{advised.settings} can lose messages"
    safest = scenario.with_settings({"sync": "true", "copies": "majority", "acknowledge": "late"})
    if advice.is_unavoidable and not could_lose(safest, row.event):
        yield "avoidable loss", advice.text


def wrong_summary(assessment):
    """The verdict, the exit code, the headline and the JSON must be those of the worst row."""
    rows = [row for row in assessment.rows if row.policy.is_applicable]
    has_loss = any(row.measured.lost for row in rows)
    if has_loss or any(row.verdict == "invalid" or row.judgement.exceeds_downtime for row in rows):
        right = "invalid"
    else:
        is_doubtful = any(
            row.verdict != "valid" or row.measured.is_at_risk or row.measured.has_endless_downtime for row in rows
        )
        right = "valid" if rows and not is_doubtful else "unknown"
    stated = (assessment.verdict, assessment.to_json()["verdict"], assessment.exit_code)
    if stated != (right, right, EXIT_CODES[right]):
        yield "wrong summary", f"{stated}, and the rows make it {right}"
    if ((ground := headline_facts(assessment).reason) is VerdictReason.LOSS) != has_loss:
        yield "wrong headline", f"{ground.name} above rows that lose {[row.measured.lost for row in rows]}"
