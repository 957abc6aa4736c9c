"""nodes-stay-steady: growth with the number of operations, slow nodes, forgotten answers; and what only looks like one
of them.

A run here has two groups of one broker each, and `RATE` sends a second that go to them in turn.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Any

import pytest

from checkers.checks.performance.nodes_stay_steady import OPERATIONS, check_nodes_steady
from checkers.facts.facts import gather
from checkers.history.event import Event
from checkers.judging.judgement import judge
from checkers.results.verdict import Record, Severity, Validity
from tests.examples import thorough
from tests.unit.checkers.story import LAX

A = "broker-a-0"
B = "broker-b-0"
RATE = 500
MS = 1_000_000
S = 1_000 * MS

META: dict[str, Any] = {
    "format": 1,
    "run": "r",
    "system": "python",
    "groups": {group: {"nodes": [node]} for group, node in (("broker-a", A), ("broker-b", B))},
    "topics": {"t": {"broker-a": 1, "broker-b": 1}},
    "clients": ["client-1"],
    "gates": LAX,
    "operation_timeout_ns": S,
}

FIGURES: Mapping[str, Callable[[float], float]] = {
    "private": lambda ops: 40e6 + 10 * ops,  # an index of all messages
    "files": lambda ops: 20 + (ops % 700) // 300,
    "threads": lambda ops: min(4 + ops // 500, 9),  # a pool that fills
    "requests": lambda ops: (ops * 7) % 11,
}


Row = tuple[int, int | str, str, str, Any, dict[str, Any]]


def in_turn(number):
    return (A, B)[number % 2]


@lru_cache(maxsize=2)
def sends(ops: int, took: Callable[[str, int], float], serving: Callable[[int], str] = in_turn) -> list[Row]:
    """Return the invocations and completions of the sends of a run; most runs have the same."""
    rows: list[Row] = []
    offsets = {A: 0, B: 0}
    for number in range(ops):
        node = serving(number)
        queue = f"t/{node[:-2]}/0"
        begin = number * S // RATE
        wait = took(node, number)
        value = f"r/0/{number}"
        process = number
        rows.append((begin, process, "invoke", "send", value, {"queue": queue}))
        done = begin + round(min(wait, 1000) * MS)
        if wait > 1000:
            rows.append((done, process, "info", "send", value, {"error": {"code": "TIMEOUT"}}))
            continue
        answer = {"queue": queue, "offset": offsets[node], "status": "SEND_OK", "ack": "local", "node": node}
        rows.append((done, process, "ok", "send", value, {**answer, "attempts": 1}))
        offsets[node] += 1
    return rows


def steady(
    *,
    ops: int = OPERATIONS + 2000,
    took: Callable[[str, int], float] = lambda node, number: 1 + number % 3,
    serving: Callable[[int], str] = in_turn,
    wait_ms: float = 0.2,
    fault: str = "",
    fault_s: tuple[int, int] = (1, 2),
    system: str = "python",
    beside: Sequence[Row] = (),
    apart: bool = False,
    clients: int = 0,
    peer_cpu_s: Callable[[float], float] = lambda ops: 0.1 * ops / RATE,
    **figures: Callable[[float], float],
) -> Record:
    """Judge a run: `took` is how many milliseconds the send of a number takes at a node (above a second: it gets no
    answer), each of `figures` what broker-a-0 uses after so many operations, and `beside` what else is seen."""
    rows: list[Row] = [*beside, *sends(ops, took, serving)]
    end = ops * S // RATE
    if fault:
        for name, at in (("inject", fault_s[0] * S), ("heal", fault_s[1] * S)):
            value = {"id": "f", "action": name, "kind": fault, "targets": [A], "t_done": at, "verified": True}
            rows.append((at, "nemesis", "info", fault, value, {}))
    times = list(range(0, end, S // 2))
    for node in (A, B):
        used = {**FIGURES, **(figures if node == A else {"cpu_s": peer_cpu_s})}
        value = {"node": node, "incarnation": 1, "t": times, "turns": [t // MS for t in times]}
        value["delayed_ns"] = [wait_ms * t for t in times]
        value["cpu_s"] = [0.1 * t / S for t in times]
        value |= {name: [figure(t * RATE / S) for t in times] for name, figure in used.items()}
        rows.append((end, "lab", "info", "node-samples", value, {}))
    rows.sort(key=lambda row: row[0])
    rows = [
        (0, "lab", "info", "meta", {**META, "system": system, "apart": apart, "threads": clients}, {}),
        (0, "lab", "info", "phase", "load-begin", {}),
        *rows,
    ]
    rows.append((end + 2 * S, "lab", "info", "phase", "load-end", {}))
    events = [Event(index, *row[:-1], **row[-1]) for index, row in enumerate(rows)]
    return check_nodes_steady(gather(build(events)))


def build(events: list[Event]) -> Any:
    from checkers.history.builder import build_history

    return build_history(events)


def types(record: Record) -> set[tuple[str, str]]:
    return {(anomaly.type, anomaly.scope) for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION}


def test_nodes_that_index_their_messages_and_fill_their_pools_are_steady() -> None:
    record = steady()
    assert record.valid is Validity.VALID, record.reasons
    assert record.counts["operations"] == OPERATIONS + 2000
    assert {row["what"] for row in record.details["growth"]} >= {"memory MB", "open files", "threads"}


GROWING: list[tuple[str, dict[str, Any], str]] = [
    (
        "memory",
        {"private": lambda ops: 40e6 + 2000 * ops},
        "memory grew from 46.5 to 63.5 MB, by 2 for 1,000 operations",
    ),
    ("file", {"files": lambda ops: 20 + ops // 30}, "open files grew from"),
    ("thread", {"threads": lambda ops: 4 + ops // 500}, "threads grew from"),
    (
        "memory",
        {"private": lambda ops: 40e6 + 140 * ops},
        "memory grew from 40.5 to 41.6 MB, by 0.14 for 1,000 operations",
    ),
    ("file", {"unstored": lambda ops: 20 + ops // 1200}, "open files beside the store's grew from"),
    (
        "memory",
        {"private": lambda ops: 40e6 + 500 * max(ops - 7500, 0)},
        "memory grew from 40.1 to 42.1 MB, by 0.5 for 1,000 operations",
    ),
    ("file", {"sockets": lambda ops: 20 + ops // 400}, "open connections grew from"),
    (
        "latency",
        {"took": lambda node, number: 4 + (node == A) * max(number - 7500, 0) / 400},
        "time for sends grew from",
    ),
    ("request", {"requests": lambda ops: (ops * 7) % 11 + ops // 200}, "waiting requests grew from"),
    ("latency", {"took": lambda node, number: 4 + (node == A) * number / 1000}, "time for sends grew from"),
    ("cost", {"cpu_s": lambda ops: 1e-4 * ops + 1e-8 * ops**2}, "CPU time for an operation grew from 0.1"),
]
FURTHER_SLOPES = (0, 9)
"""Rows of GROWING that show a steeper growth of what another row shows."""


@pytest.mark.parametrize(
    ("name", "grows", "text_part"),
    [(thorough if at in FURTHER_SLOPES else pytest.param)(*one, id=f"{one[0]}-{at}") for at, one in enumerate(GROWING)],
)
def test_growth_with_the_operations_is_found_with_its_slope(name: str, grows: dict[str, Any], text_part: str) -> None:
    record = steady(**grows)
    assert types(record) == {(f"{name}-growth", A)}
    assert f"{A}: {text_part}" in record.reasons[0]


def test_growth_is_held_against_our_nodes_alone_above_so_many_operations_and_where_no_fault_explains_it() -> None:
    leak: dict[str, Any] = {"unstored": lambda ops: 20 + ops // 500}
    assert types(steady(**leak, ops=OPERATIONS - 1000)) == set()
    for more in ({"fault": "kill", "fault_s": (1, 20)}, {"system": "rocketmq"}):
        record = steady(**leak, **more)
        assert (record.valid, record.counts["file-growth (note)"]) == (Validity.VALID, 1)
        assert [exemption.kind for exemption in record.excuses] == (["disturbed-nodes"] if "fault" in more else [])
    assert steady(**leak, fault="clock").valid is Validity.INVALID


def test_a_fault_excuses_growth_until_the_node_has_warmed_up_again_and_no_longer() -> None:
    leak = steady(unstored=lambda ops: 20 + ops // 500, fault="pause", fault_s=(10, 11))
    assert types(leak) == {("file-growth", A)}
    warm_up = steady(unstored=lambda ops: 20 + min(max(ops, 4500), 10_000) // 100, fault="pause", fault_s=(9, 15))
    assert (warm_up.valid, warm_up.counts["file-growth (note)"]) == (Validity.VALID, 1)


def test_a_fault_of_the_leader_excuses_only_the_slowdown_around_it() -> None:
    lasting = steady(
        took=lambda node, number: 4 + (node == A) * number / 1000,
        cpu_s=lambda ops: 1e-4 * ops + 1e-8 * ops**2,
        fault="pause",
    )
    assert types(lasting) == {("latency-growth", A), ("cost-growth", A)}
    warm_up = steady(took=lambda node, number: 4 + (node == A) * number / 1000, fault="pause", fault_s=(9, 16))
    assert (warm_up.valid, warm_up.counts["latency-growth (note)"]) == (Validity.VALID, 1)


NO_GROWTH: dict[str, Callable[[float], float]] = {
    "private": lambda ops: 40e6 + 4000 * min(ops, 5000) + 900 * (ops % 2500),  # fills up and stays, and is collected
    "files": lambda ops: 20 + ops // 100,  # one for each small file of the log, until old ones are closed
    "unstored": lambda ops: 20 + 40 * (ops > 7000),  # jumps once
    "threads": lambda ops: 4 + ops // 4000,  # too little
}


def test_clients_may_each_connect_once_more() -> None:
    """Who has to wait for a name server turns to the next, and keeps the connection."""
    assert steady(sockets=lambda ops: 20 + ops // 400, clients=20).valid is Validity.VALID


def test_some_sends_that_take_ever_longer_are_found_though_most_do_not() -> None:
    """A client's, or each tenth."""
    record = steady(took=lambda node, number: 2 + (number % 10 == 4) * number / 1000, clients=10)
    assert types(record) == {("latency-growth", A)}
    assert f"{A}: time for sends of client 4 beyond that of others grew from" in record.reasons[0]
    record = steady(took=lambda node, number: 2 + (number % 20 == 4) * number / 200)
    assert types(record) == {("latency-growth", A)}
    assert f"{A}: time for the slowest 5% of sends beyond the usual grew from" in record.reasons[0]
    assert steady(took=lambda node, number: 2 + number % 10 * 4, clients=10).valid is Validity.VALID


def test_a_pause_that_grows_is_found_and_a_machine_that_gets_busier_is_none() -> None:
    """A node stalls every half second, ever longer: few of its sends are late."""

    def pause(node: str, number: int) -> float:
        since_ms = number * 1000 / RATE % 500
        return 2 + (node == A) * max(number / 100 - since_ms, 0)

    assert types(steady(took=pause)) == {("latency-growth", A)}
    took = {"took": lambda node, number: (2 + number / 1500) * (1 + 5 * (number // 2 % 10 == 0))}
    busier = steady(**took, beside=states(lambda now: 2 + now / S / 3))
    assert busier.valid is Validity.VALID, busier.reasons


def client(end_s: int, **figures: Callable[[int], float]) -> Row:
    """What a client host's process used."""
    times = list(range(0, end_s * S, S // 2))
    value: dict[str, Any] = {"node": "client-1", "incarnation": 0, "t": times, "clients": [0]}
    value |= {name: [figure(t) for t in times] for name, figure in figures.items()}
    return (end_s * S, "lab", "info", "node-samples", value, {})


def test_operations_that_cost_the_clients_more_as_well_are_no_growth() -> None:
    """Another program shares the machine's caches."""
    dearer: dict[str, Any] = {"cpu_s": lambda ops: 1e-4 * ops + 1e-8 * ops**2}
    busy = client(24, cpu_s=lambda t: 1e-4 * (t / S * RATE) + 1e-8 * (t / S * RATE) ** 2)
    assert types(steady(**dearer, beside=[busy])) == set()
    assert types(steady(**dearer, beside=[client(24, cpu_s=lambda t: 0.1 * t / S)])) == {("cost-growth", A)}


def test_a_small_delay_that_grows_is_found_where_all_else_stays_as_it_was() -> None:
    growing: dict[str, Any] = {"took": lambda node, number: 0.5 + number / 4000}
    assert types(steady(**growing)) == set(), "nothing else was asked"
    assert types(steady(**growing, beside=states(lambda now: 0.5))) == {("latency-growth", A), ("latency-growth", B)}
    assert types(steady(**growing, beside=states(lambda now: 0.5 + now / S / 8))) == set(), "the machine slows down"


def test_a_load_that_the_machine_cannot_carry_is_no_growth() -> None:
    """Followers, whom no client asks, answer ever later as well."""
    growing: dict[str, Any] = {"took": lambda node, number: 4 + number / 1000}
    assert types(steady(**growing, beside=states(lambda now: 4 + now / S / 2))) == set()
    assert types(steady(**growing, beside=states(lambda now: 4))) == {("latency-growth", A), ("latency-growth", B)}


@pytest.mark.parametrize(("pressure", "waiting", "is_blamed"), [(0.9, 0.8, False), (0.9, 0.3, True), (0.2, 0.8, True)])
def test_answers_that_queue_up_in_starved_clients_are_no_growth(pressure, waiting, is_blamed):
    readings = [(t, "lab", "info", "machine-cpu", {"pressure_ns": int(pressure * t)}, {}) for t in (1, 24 * S)]
    beside = [*readings, client(24, delayed_ns=lambda t: waiting * t)]
    record = steady(took=lambda node, number: 4 + number / 200, beside=beside, clients=4)
    assert (("latency-growth", A) in types(record)) is is_blamed


def states(took: Callable[[int], float], follower: float = 1) -> list[Row]:
    """The lab asks each node for its state, and two followers more, which take so many times as long."""
    rows: list[Row] = []
    for node in (A, B, "broker-a-1", "broker-b-1"):
        role = "slave" if node.endswith("1") else "master"
        for now in range(S // 4, 24 * S, S // 8):
            wait = took(now) * (follower if role == "slave" else 1)
            value = {
                "node": node,
                "group": node[:-2],
                "role": role,
                "answered": True,
                "t_asked": now - round(wait * MS),
            }
            rows.append((now, "lab", "info", "status", value, {}))
    return rows


def test_followers_that_are_all_slow_are_found() -> None:
    """Each is compared with the other and, since both are slow, with the leaders."""
    assert types(steady(ops=4000, beside=states(lambda now: 3, follower=10))) == {
        ("slower", "broker-a-1"),
        ("slower", "broker-b-1"),
    }
    assert types(steady(ops=4000, beside=states(lambda now: 3, follower=3))) == set()


def test_what_only_looks_like_growth_is_none() -> None:
    """One node has them all at once."""
    record = steady(**NO_GROWTH)
    assert record.valid is Validity.VALID, record.reasons


def test_a_node_much_slower_than_its_fellow_is_found_unless_it_had_no_processor() -> None:
    slow = {"took": lambda node, number: 12 if node == A else 1}
    record = steady(**slow)
    assert types(record) == {("slower", A)}
    assert f"{A}: sends took 12 ms, those of its peers 1 ms (12 times as long; medians)" in record.reasons[0]
    assert steady(**slow, wait_ms=3).counts["slower (note)"] == 1
    busy = steady(took=lambda node, number: number // 2 % 3 * 6 + (8 if node == A else 1))
    assert types(busy) == {("slower", A)}
    assert "sends took 8 ms, those of its peers 1 ms (8 times as long; the quickest quarters)" in busy.reasons[0]
    assert steady(took=lambda node, number: 1 if node == A else 0.1).valid is Validity.VALID, "0.1 ms and 1 ms"
    assert types(steady(took=lambda node, number: 4 if node == A else 0.4)) == {("slower", A)}
    assert steady(**slow, apart=True).valid is Validity.VALID, "its packets travel longer"
    late = steady(took=lambda node, number: 12 if node == A and number > 2500 else 1, ops=4000)
    assert types(late) == {("slower", A)}, "most of its answers came soon"


@pytest.mark.parametrize(
    ("slow_s", "expected"), [((0, 16), Validity.UNKNOWN), ((8, 16), Validity.UNKNOWN), ((8, 14), Validity.VALID)]
)
def test_a_fault_explains_a_slow_node_only_until_it_has_warmed_up_again(slow_s, expected):
    def took(node, number):
        return 12 if node == A and slow_s[0] <= number / RATE < slow_s[1] else 1

    record = steady(ops=8000, took=took, fault="pause", fault_s=(8, 10))
    assert (record.valid, record.counts["slower (note)"]) == (expected, 1)


@pytest.mark.parametrize(
    ("fault", "slow_node", "verdict", "findings"),
    [("clock", A, "invalid", 1), ("starve", A, "valid", 1), ("starve", B, "unknown", 1), ("starve", None, "valid", 0)],
)
def test_a_fault_during_the_whole_load_excuses_only_a_node_that_it_can_delay(fault, slow_node, verdict, findings):
    record = steady(ops=2000, took=lambda node, _: 12 if node == slow_node else 1, fault=fault, fault_s=(1, 4))
    assert (record.valid.word, len(record.anomalies)) == (verdict, findings)


@pytest.mark.parametrize(
    ("serving", "is_slow"),
    [
        pytest.param(lambda number: A if number < 400 else B, False, id="alone in the warm-up"),
        pytest.param(lambda number: A if number < 1000 else B, True, id="also after the warm-up"),
        pytest.param(lambda number: in_turn(number) if number < 400 else B, True, id="beside its peer"),
    ],
)
def test_a_cold_node_is_not_compared_with_its_warm_successor(serving, is_slow):
    record = steady(ops=2000, took=lambda node, _: 12 if node == A else 1, serving=serving)
    assert types(record) == ({("slower", A)} if is_slow else set())


def test_a_slow_successor_is_compared_with_a_node_that_served_only_while_cold():
    record = steady(ops=2000, took=lambda node, _: 1 if node == A else 50, serving=lambda sent: A if sent < 400 else B)
    assert (record.valid, types(record)) == (Validity.INVALID, {("slower", B)})


@pytest.mark.parametrize(("ms_per_operation", "is_blamed"), [(0.2, False), (2, True)])
def test_the_cpu_time_of_a_node_is_compared_with_that_of_its_peer_at_work(ms_per_operation, is_blamed):
    """B uses 0.2 ms for an operation once it serves, and hardly any before."""
    record = steady(
        ops=2000,
        took=lambda node, _: 12 if node == A else 1,
        serving=lambda number: A if number < 1000 else B,
        wait_ms=3,
        cpu_s=lambda ops: ms_per_operation * ops / 1000,
        peer_cpu_s=lambda ops: 0.2 * max(ops - 1000, ops / 100) / 1000,
    )
    assert types(record) == ({("slower", A)} if is_blamed else set())


def test_answers_that_slow_down_with_the_whole_machine_are_no_growth() -> None:
    """Clients wait ever longer for a CPU, and the node does not. One that has more and more to do is found."""
    busy = client(24, turns=lambda t: t // MS, delayed_ns=lambda t: t / S * t / 6)  # 8 ms at each turn in the end
    slowing: dict[str, Any] = {"took": lambda node, number: 4 + (node == A) * number / 1000, "beside": [busy]}
    record = steady(**slowing)
    assert (record.valid, record.counts["latency-growth (note)"]) == (Validity.VALID, 1)
    scans = steady(**slowing, cpu_s=lambda ops: 0.01 * (ops / RATE) ** 2)
    assert types(scans) == {("latency-growth", A), ("cost-growth", A)}


def test_an_answer_that_never_came_while_others_were_served_is_found() -> None:
    record = steady(took=lambda node, number: 2000 if number % 2000 == 999 else 1)
    assert types(record) == {("unanswered", B)}
    assert record.counts["unanswered"] == 6
    assert "sends waited for 1.00 s" in record.reasons[0]
    late = steady(took=lambda node, number: 600 if number % 2000 == 999 else 1)
    assert types(late) == {("unanswered", B)}, "it came when the broker looked again"
    once = steady(took=lambda node, number: 2000 if number == 999 else 1)
    assert (once.valid, once.counts["unanswered (note)"]) == (Validity.VALID, 1)


@pytest.mark.parametrize(("first_s", "expected"), [(5, Validity.VALID), (34, Validity.UNKNOWN)])
def test_a_fault_excuses_missing_answers_only_for_a_while(first_s, expected):
    unanswered = {(first_s + 2 * turn) * RATE for turn in range(4)}
    record = steady(ops=44 * RATE, took=lambda node, number: 2000 if number in unanswered else 1, fault="pause")
    assert (record.valid, record.counts["unanswered (note)"]) == (expected, 4)


def test_polls_without_an_answer_are_found_though_their_host_has_no_other_reader() -> None:
    lost: list[Row] = []
    for number in range(1, 5):
        more = {"queue": "t/broker-a/0", "mode": "assign", "group": "g"}
        at = number * 2 * S
        lost.append((at, 2**20 + number, "invoke", "poll", None, more))
        lost.append((at + S, 2**20 + number, "info", "poll", None, {**more, "error": {"code": "TIMEOUT"}}))
    record = steady(beside=lost)
    assert types(record) == {("unanswered", A)}
    assert record.counts["unanswered"] == 4


def test_timeouts_of_a_node_that_answers_nobody_are_no_forgotten_answers() -> None:
    """It is overloaded, or stalls; other checks ask for how long."""

    def stands_still(_: str, number: int) -> float:
        """From 6 s to 8 s; then it answers what is still asked for."""
        left_ms = 8000 - number * 1000 / RATE
        return left_ms if 0 < left_ms <= 2000 else 1

    record = steady(took=stands_still)
    assert record.valid is Validity.VALID, record.reasons


def polls(every_ms: int, ops: int = 4000, mode: str = "subscribe", in_vain: int = 0) -> list[Row]:
    """A reader that gets at each interval what broker-a-0 has answered by then. One that asks when it likes does so as
    often as told before that, and gets nothing."""
    rows: list[Row] = []
    read = 0
    for number, now in enumerate(range(every_ms * MS, ops * S // RATE, every_ms * MS)):
        available = read if number % (in_vain + 1) < in_vain else now * RATE // S // 2
        batch = {"t/broker-a/0": [[offset, f"r/0/{2 * offset}"] for offset in range(read, available)]}
        more = {"queue": "t/broker-a/0", "mode": mode, "group": "g"}
        if available > read or mode == "assign":
            rows += [
                (now, 2**20, "invoke", "poll", None, more),
                (now + 1, 2**20, "ok", "poll", batch, {**more, "node": A}),
            ]
        read = max(read, available)
    return rows


def test_a_reader_that_waits_gets_its_message_soon() -> None:
    """Planted: the broker wakes nobody, so that each pull lasts until its end."""
    assert types(steady(ops=4000, beside=polls(1000))) == {("held-back", A)}
    assert steady(ops=4000, beside=polls(20)).valid is Validity.VALID


def test_what_a_reader_had_not_asked_for_was_not_held_back() -> None:
    """It rests after it got nothing (`poll_pause`), or has many other queues to look at first."""
    assert steady(ops=4000, beside=polls(1000, mode="assign")).valid is Validity.VALID
    assert types(steady(ops=4000, beside=polls(200, mode="assign", in_vain=4))) == {("held-back", A)}


def test_messages_that_reach_waiting_readers_ever_later_are_found() -> None:
    """A push consumer's pulls last until there is something, so nothing else shows it."""
    rows: list[Row] = []
    more = {"queue": "t/broker-a/0", "mode": "subscribe", "group": "g"}
    for offset in range((OPERATIONS + 2000) // 2):
        now = offset * 2 * S // RATE + 2 * MS + round(offset * MS / 2000)
        rows.append((now, 2**20, "invoke", "poll", None, more))
        rows.append(
            (now + 1, 2**20, "ok", "poll", {"t/broker-a/0": [[offset, f"r/0/{2 * offset}"]]}, {**more, "node": A})
        )
    record = steady(beside=[*rows, *states(lambda now: 1)], took=lambda node, number: 1)
    assert types(record) == {("latency-growth", A)}
    assert "time for messages for readers that waited grew" in record.reasons[0]


def test_commits_that_take_ever_longer_are_found() -> None:
    """They are too rare to slow down anything else."""
    rows: list[Row] = []
    more = {"queue": "t/broker-a/0", "group": "g"}
    for number in range(1, 80):
        at = number * 300 * MS
        rows.append((at, 2**20, "invoke", "commit", number, more))
        rows.append((at + MS + number * MS // 10, 2**20, "ok", "commit", number, {**more, "node": A}))
    assert types(steady(beside=rows)) == {("latency-growth", A)}


def copies(late_ms: float, found_late: int = 1) -> list[Row]:
    """A master and three slaves, of which the last has everything later; one in so many questions finds it so."""
    rows: list[Row] = []
    for number, late in enumerate((0, 3, 4, late_ms)):
        for poll_number, now in enumerate(range(S + number * 60 * MS, 9 * S, 200 * MS)):
            behind = late if number < 3 or poll_number % found_late == 0 else 3
            role = "SLAVE" if number else "SYNC_MASTER"
            end = (now - round(behind * MS)) // 1000
            value = {"node": f"broker-a-{number}", "group": "broker-a", "role": role, "max": end, "answered": True}
            rows.append((now, "lab", "info", "status", {**value, "t_asked": now - MS}, {}))
    return rows


def test_a_replica_far_behind_its_fellows_is_slow() -> None:
    """Clients ask the master alone."""
    record = steady(ops=4000, beside=copies(30))
    assert types(record) == {("slower", "broker-a-3")}
    assert "copies of what its leader wrote took" in record.reasons[0]
    assert types(steady(ops=4000, beside=copies(30, found_late=3))) == {("slower", "broker-a-3")}
    assert steady(ops=4000, beside=copies(12)).valid is Validity.VALID


def test_recordings_without_samples_keep_their_verdict() -> None:
    rows = [Event(0, 0, "lab", "info", "meta", META), Event(1, 1, "lab", "info", "phase", "load-begin")]
    assert judge(rows).record("nodes-stay-steady") is None
    for of_one in ({"node": A, "t": "?"}, {"node": A, "t": [1]}):
        record = judge([*rows, Event(2, 2, "lab", "info", "node-samples", of_one)]).record("nodes-stay-steady")
        assert record is not None
        assert record.valid is Validity.UNKNOWN
        assert B in record.reasons[-1]


def test_the_check_gets_no_tick_where_it_cannot_fail() -> None:
    records = [steady(ops=4000), steady(ops=4000, fault="kill"), steady(ops=4000, system="rocketmq")]
    assert [bool(record.judged_nothing) for record in records] == [False, True, True]
