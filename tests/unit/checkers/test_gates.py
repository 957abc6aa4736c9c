"""The gates of history-sound where clients wait for answers, and the advice if one is not met."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from checkers.facts.facts import gather
from checkers.facts.serving.node_starts import restarts
from checkers.judging.judgement import judge
from checkers.results.verdict import Validity, Verdict
from tests.unit.checkers.story import QUEUE, Story

SECOND = 1_000_000_000
TIME_LIMIT_S = 12
Answer = Callable[[float], tuple[float, str] | None]
"""Returns when and how a send ends that begins at a time; None if the client sends nothing then."""


def outage(begin: float, end: float, outcome: str = "ok") -> Answer:
    """Sends wait from `begin` to `end`; others are acknowledged at once."""
    return lambda at: (end, outcome) if begin <= at < end else (at + 0.001, "ok")


def run(answer: Answer, fault=(5.0, 8.0), *, clients=4, rate=30, gates=None, injection=None, f="send", **meta) -> Story:
    """Return a run whose clients make one send at a time, with a kill between the two times of `fault`."""
    meta = {"threads": clients + 10, "rate": float(rate), "time_limit_ns": TIME_LIMIT_S * SECOND, **meta}
    story = Story(gates={"attempts_per_fault": 20, **(gates or {})}, **meta)
    free = [0.0] * clients
    processes = list(range(clients))
    stored = []
    for number in range(TIME_LIMIT_S * rate):
        client = number % clients
        at = number / rate
        name = f"m{number}"
        if free[client] > at or (answered := answer(at)) is None:
            continue
        (free[client], outcome), process = answered, processes[client]
        if f == "end" and fault[0] - 0.2 <= at < fault[1]:
            story.at(at).tell(f"{process}>end").at(free[client] - 0.001).tell(f"{process}<end={len(stored)}")
            continue
        story.at(at).add(process, "invoke", "send", f"r/0/{name}", queue=QUEUE)
        if outcome == "ok":
            story.at(free[client] - 0.001).tell(f"{process}<s({name})@{len(stored)}")
            stored.append(name)
        elif outcome:
            story.at(free[client]).add(process, outcome, "send", f"r/0/{name}", error={"code": "BUSY"})
        processes[client] += meta["threads"] * (outcome == "info")
    for at, action, more in zip(fault, ("inject", "heal"), (injection or {}, {}), strict=False):
        story.at(at).fault("f1", "kill", action, **{"targets": ["broker-a-0"], "lasts": 0, **more})
    story.at(max(TIME_LIMIT_S, *(at for at in free if at < 100), *fault) + 0.1)
    story.events = [replace(event, index=index) for index, event in enumerate(sorted(story.events, key=time_of))]
    return story.drain(f"[{','.join(stored)}]")


def time_of(event) -> int:
    return event.time


def told(story: Story) -> str:
    verdict = judge(story.events)
    assert verdict.valid is Validity.UNKNOWN
    return " ".join(verdict.told)


def tried(verdict: Verdict) -> int:
    return next(gate["actual"] for gate in verdict.records[0].details["gates"] if "attempts" in gate["gate"])


@pytest.mark.parametrize(("clients", "rate"), [(1, 30), (4, 30), (6, 300)])
def test_a_full_outage_gets_a_verdict_although_all_clients_wait(clients, rate):
    verdict = judge(run(outage(4.9, 9), clients=clients, rate=rate, operation_timeout_ns=9 * SECOND).events)
    assert verdict.valid is Validity.VALID, verdict.why
    assert 0.9 * 3 * rate <= tried(verdict) <= 3 * rate


def test_waiting_is_not_estimated_in_a_history_that_does_not_say_until_when_sends_were_due():
    verdict = judge(run(outage(4.9, 9), operation_timeout_ns=9 * SECOND, time_limit_ns=0).events)
    assert (verdict.valid, tried(verdict)) == (Validity.UNKNOWN, 4)


def test_sends_under_way_count_as_tried():
    story = run(outage(4, 5.01, "fail"), (5, 5.02), gates={"attempts_per_fault": 4})
    assert judge(story.events).valid is Validity.VALID


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(lambda at: None if 4.9 < at < 8.1 else (at + 0.001, "ok"), id="nobody sends"),
        pytest.param(lambda at: None if 5 <= at < 8.1 else outage(3, 5.002)(at), id="answers were on their way"),
        pytest.param(lambda at: (1000, "") if at > 4 else (at + 0.001, "ok"), id="clients died in a send"),
        pytest.param(outage(1, 9, "info"), id="clients hang beyond their time limit"),
    ],
)
def test_a_fault_without_load_proves_nothing(answer):
    verdict = judge(run(answer, clients=24).events)
    assert (verdict.valid, tried(verdict)) == (Validity.UNKNOWN, 0)


def test_sends_are_held_back_in_a_load_that_goes_on_beyond_its_time_limit():
    story = run(outage(4.9, 7), (5, 6.5), operation_timeout_ns=9 * SECOND, time_limit_ns=3 * SECOND)
    assert tried(judge(story.events)) >= 20


def test_waiting_after_the_end_of_the_load_is_no_load():
    assert "The load ended at 12.0 s. Begin the fault earlier" in told(run(outage(11.9, 14.5), (11.9,)))


@pytest.mark.parametrize("simulated", [False, True])
def test_waiting_clients_prove_no_fault(simulated):
    text = told(run(outage(4.9, 9), injection={"verified": False}, simulated=simulated))
    assert "had no effect" in text
    assert ("lab doctor" in text) is not simulated


def test_a_fault_that_is_too_short_for_the_rate_asks_for_more():
    assert "Lengthen the fault, or raise --rate." in told(run(outage(4.9, 5.4), (5, 5.3)))


@pytest.mark.parametrize(
    ("answer", "options"),
    [
        pytest.param(outage(4.8, 8), {"f": "end"}, id="they wait in reads"),
        pytest.param(lambda at: (at + 1, "ok"), {"rate": 300}, id="each send takes a second"),
        pytest.param(lambda at: (at + 1, "ok"), {"fault": (), "gates": {"send_ok": 100}}, id="without a fault"),
    ],
)
def test_busy_clients_ask_for_more_clients_and_no_other_rate(answer, options):
    text = told(run(answer, **options))
    assert "--clients" in text
    assert "--rate" not in text


@pytest.mark.parametrize(("gate", "since"), [("send_ok", 0), ("warm_send_ok", 0), ("recovered_send_ok", 5)])
def test_refused_sends_are_named_and_ask_for_no_more_load(gate, since):
    text = told(run(lambda at: (at + 0.001, "fail" if at >= since else "ok"), gates={gate: 20}))
    assert "sends ended with BUSY" in text
    assert "--rate" not in text


@pytest.mark.parametrize(
    ("begin", "wait_s", "advice"),
    [
        (8, 0.001, "recovered from a fault. Raise --time-limit"),
        (1, 3, "load.operation_timeout"),
        (1, 0.001, "their errors"),
    ],
)
def test_a_simulated_run_names_unanswered_requests_and_not_the_machine(begin, wait_s, advice):
    def answer(at):
        return (at + wait_s, "info") if begin < at < begin + 0.9 else (at + 0.001, "ok")

    text = told(run(answer, gates={"info_ratio": 0.01}, simulated=True))
    assert "× send, made " in text
    assert advice in text
    assert "machine" not in text


def test_a_real_run_that_is_overloaded_blames_the_machine():
    story = run(
        lambda at: (at + 0.5, "info" if 1 < at < 3 else "ok"), gates={"info_ratio": 0.05, "attempts_per_fault": 0}
    )
    assert "The machine did not keep up" in told(story)


@pytest.mark.parametrize(("start_s", "over_s"), [(30, 10), (0.5, 8.5)])
def test_a_restart_lasts_until_the_node_answers_or_its_time_is_over(start_s, over_s):
    story = run(lambda at: (at + 0.001, "info" if 5 < at < 10 else "ok"), gates={"info_ratio": 0.05}, start_s=start_s)
    proof = next(event for event in reversed(story.events) if event.process == "nemesis")
    events = sorted(
        (replace(event, time=10 * SECOND) if event is proof else event for event in story.events), key=time_of
    )
    story.events = [replace(event, index=index) for index, event in enumerate(events)]
    assert restarts(gather(story.history())) == [("broker-a-0", 8 * SECOND, over_s * SECOND)]
    assert judge(story.events).valid is (Validity.VALID if over_s == 10 else Validity.UNKNOWN)


def late_registration(listed_s, silent_until_s, *, answers=True, has_routes=True, kind="kill"):
    """broker-a-1 is started at 4 s, answers at 5 s, and must be in the routes by 9 s. Its master answers no send from
    3 s on."""
    meta = {"routing": {"register_s": 3, "slack_s": 1}, "start_s": 1, "gates": {"info_ratio": 0.05}}
    story = run(lambda at: (at + 0.001, "info" if 3 < at < silent_until_s else "ok"), fault=(), **meta)
    story.at(3).fault("f1", kind, targets=["broker-a-1"], lasts=0)
    story.at(4).fault("f1", kind, "heal", targets=["broker-a-1"], lasts=0)
    status = {"node": "broker-a-1", "group": "broker-a", "role": "SLAVE", "answered": answers}
    story.at(5).add("lab", "info", "status", {**status, "t_asked": 5 * SECOND})
    for at in range(1, TIME_LIMIT_S) if has_routes else ():
        brokers = {"0": "broker-a-0", **({"1": "broker-a-1"} if not 3 <= at < listed_s else {})}
        route = {"ns": "namesrv-1", "t_asked": at * SECOND, "topic": "t", "groups": {"broker-a": {"brokers": brokers}}}
        story.at(at).add("lab", "info", "route", route)
    events = sorted(story.events, key=time_of)
    story.events = [replace(event, index=index) for index, event in enumerate(events)]
    return story


@pytest.mark.parametrize(
    ("listed_s", "silent_until_s", "more", "is_met"),
    [
        (8, 8, {}, True),
        (6, 8, {}, False),  # silent although it is in the routes
        (99, 9, {}, True),
        (11, 11, {}, False),  # silent beyond its timer
        (8, 8, {"answers": False}, False),
        (8, 8, {"has_routes": False}, False),
        (8, 8, {"kind": "pause"}, False),
    ],
)
def test_a_restart_excuses_sends_until_the_broker_has_registered_or_is_overdue(listed_s, silent_until_s, more, is_met):
    gates = judge(late_registration(listed_s, silent_until_s, **more).events).record("C0").details["gates"]
    assert [gate["met"] for gate in gates if gate["gate"] == "info_ratio"] == [is_met]


@pytest.mark.parametrize(("meta", "over_s"), [({}, 9), ({"described": {}}, 22), ({"described": {}, "start_s": 5}, 13)])
def test_a_node_of_a_described_system_starts_until_it_names_a_leader(meta, over_s):
    story = Story(**{"start_s": 30, **meta})
    story.at(5).fault("f1", "kill", targets=["broker-a-0"], lasts=0)
    story.at(8).fault("f1", "kill", "heal", targets=["broker-a-0"], lasts=0)
    for at, leader in ((9, None), (22, "broker-a-1")):
        status = {"node": "broker-a-0", "group": "broker-a", "t_asked": at * SECOND, "answered": True}
        story.at(at).add("lab", "info", "status", {**status, "role": "follower", "term": 1, "leader": leader})
    assert restarts(gather(story.history())) == [("broker-a-0", 8 * SECOND, over_s * SECOND)]


@pytest.mark.parametrize("is_requested", [True, False])
def test_a_skipped_injection_is_no_fault_and_leaves_the_earlier_one_of_its_name(is_requested):
    story = Story(skip_missed=True).fault("f1", "kill", targets=["broker-a-0"]).at(5)
    if is_requested:
        story.fault("f1", "kill", ends=False)
    story.add("nemesis", "info", "kill", {"id": "f1", "skipped": True, "verified": False})
    assert [list(fault.targets) for fault in gather(story.history()).faults] == [["broker-a-0"]]
