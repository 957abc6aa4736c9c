"""set-keeps-elements, set-elements-stay and registers-linearizable: each anomaly of a set or a register with a near
miss, and when the checks run."""

import re

import pytest

from checkers.checks.order import linearizable_sets_and_registers
from checkers.checks.order.linearizable_sets_and_registers import check_registers, check_set, check_set_full
from checkers.facts.facts import gather
from checkers.judging.judgement import judge
from checkers.linearizability.decision import Budget
from checkers.results.verdict import Severity, Validity
from tests.unit.checkers.story import MS, TYPE, Story

SET = re.compile(
    r"(?P<process>\d+)(?P<mark>[><x?])(?:\+(?P<element>\w+)|read(?:\[(?P<got>[\w,]*)\])?(?:@(?P<node>\w+))?)"
)
REGISTER = re.compile(r"(?P<process>\d+)(?P<mark>[><x?])(?P<f>r|w|cas)\((?P<key>\w+)(?:[=:](?P<value>[\w,]+))?\)")
NAME = {"r": "read", "w": "write", "cas": "cas"}


def story_of(text, **meta):
    """Tell `0>+x 0<+x 1>read 1<read[x]@n` of a set, and `0>w(k:1) 0<w(k:1) 2>cas(k:1,2) 2xcas(k:1,2)` of registers."""
    story = Story(**meta)
    for word in text.split():
        story.now += MS
        if match := SET.fullmatch(word):
            got = None if match["got"] is None else [name for name in match["got"].split(",") if name]
            f, value, more = (
                ("add", match["element"], {}) if match["element"] else ("read", got, {"node": match["node"]})
            )
        else:
            match = REGISTER.fullmatch(word)
            values = [int(number) for number in (match["value"] or "").split(",") if number]
            f = NAME[match["f"]]
            value = values if match["f"] == "cas" else values[0] if values else None
            more = {"key": match["key"], "error": {"code": "mismatch"} if match["mark"] == "x" else None}
        story.add(int(match["process"]), TYPE[match["mark"]], f, value, **more)
    return story


def judged(check, text):
    """The verdict of one check, and the kinds of its findings."""
    record = check(gather(story_of(text).history()))
    return record.valid.word, {anomaly.type for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION}


X = "0>+x 0<+x"
FAIL = "2>+y 2x+y"
INFO = "2>+y 2?+y"
ONE = "0>w(k:1) 0<w(k:1)"
CASES = [  # check, kind, what it finds, a near miss
    (check_set, "lost", f"{X} 1>read 1<read[]", f"{X} 1>read 1<read[x]"),
    (check_set, "lost", f"{X} 1>read 1<read[x] 1>read 1<read[]", "0>+x 0?+x 1>read 1<read[]"),
    (check_set, "lost", f"{X} 1>read 1<read[x]@a 1>read 1<read[]@b", f"{X} 1>read 1<read[]@a 1>read 1<read[x]@a"),
    (check_set, "unexpected", "1>read 1<read[z]", "0>+z 0?+z 1>read 1<read[z]"),
    (check_set, "unexpected", f"{FAIL} 1>read 1<read[y] 3>read 3<read[]", f"{INFO} 1>read 1<read[y] 3>read 3<read[]"),
    (check_set, "unexpected", f"{FAIL} 1>read 1?read[y] 3>read 3<read[]", f"{INFO} 1>read 1?read[y] 3>read 3<read[]"),
    (check_set, "duplicate", f"{X} 1>read 1?read[x,x] 2>read 2<read[x]", f"{X} 1>+x 1<+x 2>read 2<read[x]"),
    (check_set, "future", f"1>read 1<read[x] {X}", "1>read 0>+x 1<read[x] 0<+x"),
    (check_set_full, "lost", f"0>+y 0<+y {X} 1>read 1<read[y]", "0>+y 0<+y 0>+x 0?+x 1>read 1<read[y]"),
    (check_registers, "unexpected", f"{ONE} 1>r(k) 1<r(k=9)", f"{ONE} 1>r(k) 1<r(k=1)"),
    (check_registers, "unexpected", f"{ONE} 1>r(j) 1<r(j=1)", f"{ONE} 1>r(j) 1<r(j)"),
    (check_registers, "not-linearizable", f"{ONE} 1>cas(k:2,3) 1<cas(k:2,3)", f"{ONE} 1>cas(k:1,3) 1<cas(k:1,3)"),
    (check_registers, "not-linearizable", f"{ONE} 1>cas(k:1,3) 1xcas(k:1,3)", f"{ONE} 1>cas(k:2,3) 1xcas(k:2,3)"),
]  # fmt: skip


@pytest.mark.parametrize(("check", "kind", "caught", "passes"), CASES)
def test_each_anomaly_is_caught_and_its_near_miss_passes(check, kind, caught, passes):
    assert judged(check, caught) == ("invalid", {kind})
    assert judged(check, passes) == ("valid", set())


def test_38_to_40_what_a_set_showed_once_stays():
    assert judged(check_set_full, f"{X} 1>read 1<read[] 1>read 1<read[x]") == ("valid", set())  # it was late
    assert judged(check_set_full, f"{X} 1>read 1<read[x] 1>read 1<read[]") == ("invalid", {"lost"})
    assert judged(check_set_full, f"{X} 1>read 1<read[x,x]") == ("invalid", {"duplicate"})


@pytest.mark.parametrize(
    ("check", "text"),
    [
        (check_set, "0>+x 0<+x"),
        (check_set, "0>+x 0<+x 1>read 1?read[x]"),
        (check_set, "0>+x 1>read 0<+x 1<read[]"),  # nobody looked after it was acknowledged
        (check_set_full, "0>+x 0?+x 1>read 1<read[]"),
        (check_registers, "1>cas(k:5) 1<cas(k:5)"),  # not [from, to]
    ],
)
def test_what_proves_nothing_is_unknown(check, text):
    assert judged(check, text) == ("unknown", set())


def test_a_finding_names_the_key_and_the_events_that_prove_it():
    (anomaly,) = check_registers(
        gather(story_of("5>w(a:1) 5<w(a:1) 0>w(k:1) 0<w(k:1) 1>r(k) 1<r(k=9)").history())
    ).anomalies
    assert (anomaly.scope, anomaly.core) == ("k", (6, 7))


def test_past_its_budget_a_register_is_undecided(monkeypatch):
    monkeypatch.setattr(linearizable_sets_and_registers, "BUDGET", Budget(wall_ms=None, nodes=1))
    busy = [" ".join(f"{p}{mark}cas(k:{p % 3},{p % 2})" for p in range(9)) for mark in "><"]
    assert judged(check_registers, f"9>w(k:0) {busy[0]} {busy[1]} 9<w(k:0)") == ("unknown", set())


def test_they_run_where_sets_and_registers_were_used_or_where_they_are_required():
    def ran(text, **meta):
        verdict = judge(story_of(text, **meta).finish().events)
        return {record.checker: record.valid for record in verdict.records if record.checker in ("C2", "C3", "C13")}

    assert ran("") == {}
    assert ran("0>+x 0<+x 1>read 1<read[x]") == {"C2": Validity.VALID, "C3": Validity.VALID}
    assert ran("1>r(k) 1<r(k=1)") == {"C13": Validity.INVALID}
    assert ran("", required=["C2", "C3", "C13"]) == dict.fromkeys(("C2", "C3", "C13"), Validity.UNKNOWN)
