"""The outages of random histories, with faults that overlap or follow each other closely, against two oracles.

One follows the rules of outages.py send by send. The other knows when the simulated service was down. Times are
milliseconds.
"""

import random
import re
from bisect import bisect_right
from dataclasses import dataclass
from math import inf

import numpy as np
import pytest

from checkers.facts.availability.outages import find_outages
from checkers.facts.availability.timeline import Requests, Timeline
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.send_answers import PROMISED, REFUSED, UNANSWERED, WEAKER
from checkers.history.columns import NEVER
from checkers.judging.judgement import judge
from checkers.report.first_screen import first_screen
from checkers.report.terminal import recovery_text
from checkers.results.summary import RecoveryState, outage_text
from checkers.results.verdict import Validity
from lab.cli.screens.result_screen import Screen, render_screen
from tests.examples import sampled
from tests.outage_recount import disagreements
from tests.unit.checkers.story import MS, NODES, Story

HISTORIES = 3000
HISTORIES_OF_A_TEST = 300
END = 24_000
HOLD = 5000
WAIT = 500
QUEUES = ("t/broker-a/0", "t/broker-a/1")


@dataclass(frozen=True)
class Fault:
    begin: int
    injected: int
    heal: int | None
    healed: int | None


@dataclass(frozen=True)
class Send:
    queue: str
    begin: int
    end: int
    answer: int


@dataclass(frozen=True)
class Run:
    faults: list[Fault]
    downs: list[tuple[int, int]]  # when no queue acknowledged anything
    sends: list[Send]


def random_run(seed: int) -> Run:
    """Return the sends of a few clients to a service that some faults take away, at once, late or when they heal."""
    rng = random.Random(seed)
    faults = []
    downs = []
    at = 2000
    for _ in range(rng.randint(1, 4)):
        at += rng.choice((1, 20, 400, 1500, 4000)) + rng.randrange(300)
        injected = at + rng.randrange(1, 200)
        heal = injected + rng.choice((100, 1000, 3000, 8000))
        is_healed = rng.random() < 0.8 and heal + 100 < END
        faults.append(Fault(at, injected, heal, heal + 100) if is_healed else Fault(at, injected, None, None))
        starts = (rng.randint(at, injected), rng.choice((at + 6000, heal, heal + 2000)))
        downs += [(start, start + rng.choice((50, 700, 2500, 9000))) for start in starts if rng.random() < 0.45]
    how = rng.choice(((REFUSED,), (UNANSWERED,), (PROMISED,), (WEAKER,), (REFUSED, UNANSWERED, PROMISED)))
    queues = QUEUES[: rng.randint(1, 2)]
    timeout = rng.choice((300, 1000, 3000))
    flaky = rng.choice((0, 0, 0.02))
    sends = []
    for _ in range(rng.randint(1, 3)):
        begin = rng.randrange(300)
        while begin < END:
            end = begin + rng.choice((2, 10, 150))
            answer = PROMISED
            back = _back(downs, end)
            if back > end:
                answer = rng.choice(how)  # PROMISED: the client tries again until the service is back
                end = back if answer == PROMISED else begin + timeout if answer == UNANSWERED else end
            elif rng.random() < flaky:
                answer = rng.choice((REFUSED, WEAKER))
            sends.append(Send(rng.choice(queues), begin, end, answer))
            begin = end + rng.randrange(1, 700)
    return Run(faults, downs, sends)


def _back(downs: list[tuple[int, int]], at: int) -> int:
    for start, stop in sorted(downs):
        at = stop if start <= at < stop else at
    return at


def rule_outages(sends: list[Send], faults: list[Fault]) -> list[dict[str, float]]:
    """Return the outages of some sends by the documented rule."""
    acks = [0, *sorted(send.end for send in sends if send.answer == PROMISED), inf]
    gaps: dict[int, list[Send]] = {}
    for send in sorted(sends, key=lambda send: send.begin):
        gaps.setdefault(bisect_right(acks, send.begin), []).append(send)
    found: list[dict[str, float]] = []
    failing = None  # the latest outage with a failed send
    for number, begun in gaps.items():
        before = acks[number - 1]
        after = acks[number]
        bad = [send for send in begun if send.answer != PROMISED]
        failed = [
            send
            for send in ([] if [send.answer for send in bad] == [WEAKER] else bad)
            if send.end <= END and not any(send.begin < fault.begin <= send.end for fault in faults)
        ]
        waits = {send: until for send in begun if (until := min(send.end, after, END)) - send.begin >= WAIT}
        unserved = [send for send in begun if send in failed or send in waits]
        if not unserved:
            continue
        is_lone_last = after == inf and len(begun) == 1 and all(fault_end(fault) < before for fault in faults)
        until = max(waits.get(send, send.begin) for send in unserved)
        if (
            failed
            and not is_lone_last
            and failing is not None
            and failed[0].begin - failing["back"] < HOLD
            and not any(failing["until"] <= fault.begin <= failed[0].begin for fault in faults)
        ):
            del found[found.index(failing) + 1 :]
            failing |= {"until": until, "back": after}
            continue
        back = min(begun[0].end, END) if is_lone_last else after
        found.append({"since": unserved[0].begin, "until": until, "last ack": before, "back": back})
        failing = found[-1] if failed else failing
    return found


def fault_end(fault: Fault) -> int:
    return fault.healed or fault.injected + WAIT


def last_send(run: Run) -> int:
    return min(END, max(send.end for send in run.sends))


def measured_outages(run: Run) -> list[dict[str, float]]:
    """Return the outages that the lab finds, without the cost of a whole history."""
    faults = [
        RecordedFault(
            f"f{number}", "kill", "", (), "", fault.begin * MS, fault.injected * MS, (fault.heal or END) * MS,
            (fault.healed or END) * MS, Proof.TRUE, Proof.TRUE, fault.heal is not None, fault.heal is None, (), {},
            effects=frozenset({Effect.ENDS_PROCESS}),
        )
        for number, fault in enumerate(run.faults)
    ]  # fmt: skip
    begin, end, answer = np.array([(send.begin * MS, send.end * MS, send.answer) for send in run.sends]).T
    found = find_outages(Timeline(Requests.SENDS, "", begin, end, answer), faults, (0, END * MS))
    times = ([inf if time == NEVER else time / MS for time in (*one.certain, *one.possible)] for one in found)
    return [dict(zip(("since", "until", "last ack", "back"), four, strict=True)) for four in times]


@pytest.mark.parametrize("first", sampled(range(0, HISTORIES, HISTORIES_OF_A_TEST), 1))
def test_every_outage_follows_the_rule(first: int) -> None:
    long_outages = 0
    for seed in range(first, first + HISTORIES_OF_A_TEST):
        run = random_run(seed)
        outages = measured_outages(run)
        assert outages == rule_outages(run.sends, run.faults), f"seed {seed}"
        long_outages += sum(outage["until"] - outage["since"] > 2000 for outage in outages)
    assert long_outages > HISTORIES_OF_A_TEST / 2


def history_of(run: Run, bound_s: float) -> Story:
    """Return a run as a history with a bound on its recovery time."""
    story = Story(topics={"t": {"broker-a": len(QUEUES)}}, bounds={"rto_s": bound_s})
    for number, fault in enumerate(run.faults):
        kind = "kill" if fault.heal else "destroy"
        story.at(fault.begin / 1000).fault(
            f"f{number}", kind, targets=NODES, lasts=(fault.injected - fault.begin) / 1e3
        )
        if fault.heal:
            story.at(fault.heal / 1000).fault(f"f{number}", kind, "heal", targets=NODES)
    endings = {PROMISED: "<s({0})@{0}", WEAKER: "<s({0})@{0}!FLUSH_SLAVE_TIMEOUT", REFUSED: "xs({0})"}
    for number, send in enumerate(run.sends):
        story.queue = send.queue
        story.at((send.begin - 1) / 1000).tell(f"{number}>s({number})")
        story.at((send.end - 1) / 1000).tell(f"{number}{endings.get(send.answer, '?s({0})').format(number)}")
    story.at(END / 1000).phase("load-end")
    story.events.sort(key=lambda event: event.time)
    for index, event in enumerate(story.events):
        event.index = index
    return story


@pytest.mark.parametrize("seed", range(30))
def test_every_outage_is_shown_and_belongs_to_a_fault_before_it(seed: int) -> None:
    run = random_run(seed)
    bound_s = 2
    history = history_of(run, bound_s).history()
    verdict = judge(history, only=["C14"])
    assert list(disagreements(history, verdict.outages, verdict.faults)) == []
    lower, upper = verdict.summary.rto_s
    upper = inf if upper is None else upper
    downs_s = [(min(_back(run.downs, start), last_send(run)) - start) / 1000 for start, _ in run.downs]
    assert upper >= max(downs_s, default=0)
    expected = Validity.INVALID if lower > bound_s else Validity.UNKNOWN if upper > bound_s else Validity.VALID
    assert verdict.record("C14").valid is expected
    assert first_screen(verdict.summary).figures[-1][0] == outage_text(verdict.summary.rto_s)
    screen = render_screen(verdict, verdict.summary, Screen(columns=500))
    shown = [re.split(r"\s{2,}", row)[2] for row in screen.splitlines() if re.match(r"[\d.–]+ s  ", row)]
    injected_s = {fault.id: fault.injection.begin_s for fault in verdict.fault_rows}
    for outage in verdict.outages:
        least_s = f"{outage['rto'][0]:.1f}" if outage["rto"][0] else "at most"
        assert any(text.removeprefix("over ").startswith(least_s) for text in shown)
        assert outage["fault"] is None or injected_s[outage["fault"]] < outage["certain"][0] + WAIT / 1000


@pytest.mark.parametrize(("gap_s", "text"), [(0.3, "none seen (≤ 0.30 s)"), (11.55, "≤ 11.55 s")])
def test_a_long_gap_without_a_failure_is_not_called_none(gap_s: float, text: str) -> None:
    """A user's program prints no failures, so its outages look like this."""
    assert recovery_text({"state": RecoveryState.NONE_VISIBLE, "rto": (0.0, gap_s)}) == text
