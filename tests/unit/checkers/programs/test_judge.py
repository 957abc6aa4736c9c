"""The findings and figures for recordings of users' programs, in which one of several things is wrong."""

import pytest

from checkers.programs.judge import judge_programs
from checkers.programs.observations import (
    Awaited,
    Exit,
    FaultsEnd,
    Flow,
    KillAtWork,
    LastKey,
    ObservedBehaviours,
    Obstacle,
    Pending,
    Stop,
    UnprovenStore,
    Wait,
    WaitEnd,
)
from checkers.programs.recording import event_value, fault_observation, parse_observation
from checkers.programs.shared_topic import shared_topic_text
from checkers.results.risk import RiskGap
from tests.unit.checkers.programs.recordings import consumed, fault, group, ns, produced, reading, recording

KEYS = "abcdef"
END = ns(99)
UNPROVEN = ["unproven undecided"]
STANDSTILL = ["standstill undecided"]
SKIPPED = ["never-handled violation"]
PENDING = ["still-pending undecided"]
SOUND_TOPIC = [
    Flow(t_ns=0, topic="other", producers=("bystander",), handle_s=5),
    *produced("uvwxyz", name="bystander"),
    LastKey(t_ns=END, topic="other", lines=5),
    reading("uvwxyz", topic="other"),
    Pending(t_ns=END + 1, topic="other", groups=(group(9),)),
]


def judged(*more, sent=KEYS, handled=KEYS, stored=KEYS, lines=6, **flow):
    """Judge a run with a fault from 2 s to 3 s, in which the topic `t` comes after a sound one."""
    fields = {"producers": ("producer",), "consumers": ("consumer",), "handle_s": 5} | flow
    run = [Flow(t_ns=0, topic="t", **fields), fault_observation(fault(2, 3)), *produced(sent), *consumed(handled)]
    end = [] if stored is None else [reading(stored)]
    if lines is not None:
        end.append(LastKey(t_ns=END, topic="t", lines=lines))
    return judge_programs(recording(*SOUND_TOPIC, *run, *end, *more))


def kinds(result):
    return [f"{finding.kind} {finding.severity.value}" for finding in result.findings]


def pending(*groups, **fields):
    return Pending(t_ns=END, topic="t", groups=groups, **fields)


def wait(awaited, program, at=99, end=WaitEnd.TIMED_OUT, **fields):
    return Wait(t_ns=ns(at), awaited=awaited, programs=(program,), end=end, limit_s=5, **fields)


def test_a_sound_run_has_figures_and_no_finding():
    result = judged(FaultsEnd(t_ns=END))
    other, figures = result.flows
    assert kinds(result) == []
    assert (other.acknowledged, other.unchecked, other.handled_twice, other.stall_s) == (5, 1, None, None)
    assert (figures.acknowledged, figures.unchecked, figures.lost, figures.gaps) == (6, 0, (), {"f1": None})
    assert (figures.stored_twice, figures.handled_twice, figures.redelivered) == (0, 0, 0)
    assert (figures.stall_s, figures.producer_stall_s, figures.served_during) == (1, 1, ())


def test_an_unproven_store_is_a_doubt_unless_the_run_has_a_loss_or_a_violation():
    stores = [UnprovenStore(t_ns=END, text=text) for text in ("one", "two")]
    assert kinds(judged(*stores)) == UNPROVEN * 2
    assert kinds(judged(*stores, stored="abcdeff")) == [*UNPROVEN * 2, "stored-twice note"]
    assert kinds(judged(*stores, stored="abcdf")) == []
    assert kinds(judged(*stores, handled="abdef")) == SKIPPED


@pytest.mark.parametrize(
    ("earlier", "last", "lost"),
    [
        (KEYS, reading("abdf"), ("c", "e")),
        ("abdf", reading(KEYS), ()),
        (KEYS, reading("a", counts_copies=True), ()),
        (KEYS, reading("a", doubt="it broke off"), ()),
        (KEYS, reading("a", removes=True), ()),
    ],
)
def test_the_last_read_of_a_topic_decides_what_is_lost(earlier, last, lost):
    assert judged(reading(earlier), last, stored=earlier).flows[1].lost == lost


@pytest.mark.parametrize(
    ("more", "changes", "expected"),
    [
        ([], {"stored": None}, UNPROVEN),
        ([], {"lines": None}, UNPROVEN),
        (produced("k", name="stray"), {}, UNPROVEN),
        ([reading(KEYS, doubt="it broke off")], {}, UNPROVEN),
        ([reading(KEYS, doubt="it broke off", removes=True)], {}, UNPROVEN),
        ([reading(KEYS, doubt="it broke off")], {"handled": "abdef"}, SKIPPED + UNPROVEN),
        ([reading(KEYS, doubt="it broke off", removes=True)], {"handled": "abdef"}, SKIPPED),
        ([Obstacle(t_ns=1, text="one"), Obstacle(t_ns=2, text="two")], {}, UNPROVEN * 2),
        ([FaultsEnd(t_ns=1), FaultsEnd(t_ns=END, missed=((5, "kill"),))], {}, UNPROVEN),
        ([fault_observation(fault(4, 5, "f2")), FaultsEnd(t_ns=END, cut_short=("f2",))], {}, UNPROVEN),
        ([Exit(t_ns=END, program="consumer", code=1)], {}, UNPROVEN),
        ([Exit(t_ns=1, program="consumer", code=1), Exit(t_ns=END, program="consumer", code=0)], {}, []),
        ([Stop(t_ns=END, program="consumer"), Exit(t_ns=END, program="consumer", code=1)], {}, []),
        ([Exit(t_ns=1, program="consumer", code=0, is_own=True)], {"restarts": True}, ["restarted note"]),
        ([Exit(t_ns=1, program="consumer", code=0, is_own=True)], {}, []),
        (
            [ObservedBehaviours(t_ns=1), ObservedBehaviours(t_ns=2, seen={"sends": ["x"], "receives": ["y"]})],
            {},
            ["weak-acknowledgement note"] * 2,
        ),
        ([], {"handled": "abc"}, STANDSTILL),
        ([], {"handled": ""}, STANDSTILL),
        ([], {"handled": "abdef", "stored": "abdef"}, []),
        ([], {"handled": "abcde", "lines": 5}, []),
        ([], {"handled": "abcdeff"}, ["handled-twice note"]),
        ([], {"handled": "abcdeff", "once": ("handled",)}, ["handled-twice violation"]),
        ([], {"once": ("stored",)}, UNPROVEN),
        ([reading(KEYS, counts_copies=True, doubt="it broke off")], {"once": ("stored",)}, UNPROVEN),
        ([reading(KEYS, topic="other", counts_copies=True)], {"once": ("stored",)}, UNPROVEN),
        ([reading("abcdeff", counts_copies=True), reading(KEYS)], {"once": ("stored",)}, ["stored-twice violation"]),
        ([reading("aabbcc", bodies=2)], {"sent": "aabbcc", "handled": "aabbcc"}, ["unproven note"]),
        ([reading("aabbcc", bodies=2)], {"sent": "aabbcc", "handled": "aabbcc", "once": ("handled",)}, UNPROVEN),
        ([reading("aabbcc", bodies=2)], {"sent": "aabbcc", "handled": "aabbc"}, [*UNPROVEN, "unproven note"]),
        (produced("f", first=8), {}, UNPROVEN),
        (produced("f", first=8), {"stored": "abcdeff"}, [*UNPROVEN, "stored-twice note"]),
        (
            produced("f", first=8),
            {"stored": "abcdeff", "handled": "abcdeff"},
            ["stored-twice note", "handled-twice note"],
        ),
        (consumed("bcdef", first=9), {"handled": "a"}, STANDSTILL),
        ([wait(Awaited.ALL_KEYS, "consumer"), wait(Awaited.NEXT_ACKNOWLEDGEMENT, "producer")], {}, STANDSTILL),
        ([wait(Awaited.INTERRUPTED_SEND, "producer", fault="f1")], {}, STANDSTILL),
        ([wait(Awaited.ALL_KEYS, "consumer", 1), wait(Awaited.NEXT_HANDLING, "consumer", 4)], {}, STANDSTILL),
        ([wait(Awaited.NEXT_HANDLING, "consumer", 4)], {"stored": None}, STANDSTILL),
        ([wait(Awaited.NEXT_HANDLING, "consumer", 4)], {"handled": "abc"}, STANDSTILL),
        ([wait(Awaited.NEXT_HANDLING, "consumer", 4)], {"handled": "bcdef"}, SKIPPED + STANDSTILL),
        ([wait(Awaited.NEXT_HANDLING, "consumer", 4.5)], {}, []),
        ([wait(Awaited.NEXT_HANDLING, "stranger", 4), wait(Awaited.ALL_KEYS, "consumer", 4)], {}, []),
        ([wait(Awaited.GIVEN_KEYS, "consumer", keys=("a", "b"))], {}, []),
        ([wait(Awaited.GIVEN_KEYS, "consumer", keys=("k", "b"))], {}, SKIPPED),
        ([wait(Awaited.GIVEN_KEYS, "consumer", keys=("k", "b")), pending(), pending(group(1))], {}, PENDING),
        ([wait(Awaited.GIVEN_KEYS, "consumer", keys=("b", "k")), pending(group(1))], {}, STANDSTILL),
    ],
)
def test_each_gap_and_each_harm_has_its_finding(more, changes, expected):
    assert kinds(judged(*more, **changes)) == expected


@pytest.mark.parametrize(
    ("answers", "never_handled", "still_pending"),
    [
        ([], "ce", ""),
        ([pending(error="timeout")], "", "ce"),
        ([pending(group(2))], "", "ce"),
        ([pending(group(1))], "ce", ""),
        ([pending(group(0), group(1), group(1))], "", "ce"),
        ([pending(group(2)), pending(group(0))], "ce", ""),
        ([pending(group(0), group(2, (2, 4)))], "e", "c"),
        ([pending(group(2, (0, 1), (3, None)))], "c", "e"),
        ([pending(group(2, (0, 9, 0)))], "", "ce"),
        ([pending(group(2, (0, 9, 1)))], "ce", ""),
    ],
)
def test_a_key_is_skipped_only_if_no_group_can_still_get_it(answers, never_handled, still_pending):
    result = judged(*answers, handled="abdf")
    figures = result.flows[1]
    assert (figures.never_handled, figures.pending) == (tuple(never_handled), tuple(still_pending))
    assert kinds(result) == SKIPPED * bool(never_handled) + PENDING * bool(still_pending)


@pytest.mark.parametrize(("count", "expected"), [(2, SKIPPED), (3, PENDING)])
def test_keys_after_the_end_use_up_the_count_of_pending_messages(count, expected):
    assert kinds(judged(pending(group(count)), sent="abcdefgh", handled="abdef")) == expected


def test_the_findings_count_what_is_stored_and_pending():
    (finding,) = judged(pending(group(1)), reading("c", removes=True), handled="abdf").findings
    assert finding.text.splitlines()[1:] == [
        "Up to 1 of them may still be pending at the brokers, but not all.",
        "1 of them is still in the topic t.",
        (
            "The lab does not find 1 of them in t, and cannot tell whether the cluster has lost them "
            "or a consumer has taken them."
        ),
    ]
    (finding,) = judged(handled="abdf").findings
    assert finding.text.splitlines()[1:] == [
        "2 of them are still in the topic t; a consumer gets them again only if it rewinds."
    ]
    groups = (group(1, is_exact=True, redelivery_s=7), group(1, name="h", redelivery_s=30), group(0, name="i"))
    (finding,) = judged(pending(*groups), handled="abdf").findings
    assert "may be still pending for g and h:" in finding.text
    assert "after 30 s" in finding.text


def test_keys_from_before_the_first_handling_are_counted_apart():
    result = judged(*consumed("cef", first=3.5), handled="")
    assert (result.flows[1].skipped_at_start, result.flows[1].never_handled) == (("a", "b"), ("d",))
    assert [(finding.is_about_start, finding.text[:6]) for finding in result.findings] == [
        (True, "2 of 6"),
        (False, "1 of 6"),
    ]
    assert ["joined" in finding.text for finding in result.findings] == [True, False]


@pytest.mark.parametrize(
    ("first", "second", "is_stopped", "expected"),
    [
        (KEYS, "", True, ["standby-consumer note"]),
        (KEYS, "", False, ["idle-consumer undecided"]),
        ("bcdef", "a", True, ["idle-consumer undecided"]),
        ("abdef", "", True, STANDSTILL),
        ("bdef", "a", True, [*SKIPPED, "idle-consumer undecided"]),
        ("bcde", "a", True, STANDSTILL),
    ],
)
def test_one_of_two_consumers_is_silent_after_the_fault(first, second, is_stopped, expected):
    stops = [Stop(t_ns=END, program="second")] * is_stopped
    result = judged(*consumed(second, name="second"), *stops, handled=first, consumers=("consumer", "second"))
    assert kinds(result) == expected
    assert all("consumer" not in finding.stuck for finding in result.findings)


def test_the_figures_of_duplicates_and_stalls():
    figures = judged(*consumed("bcdeefff", first=6), handled="a", stored="abcdeff").flows[1]
    assert (figures.stored_twice, figures.handled_twice, figures.redelivered) == (1, 2, 3)
    assert (figures.stall_s, figures.stall_after_first_fault_s) == (4.5, 3)
    assert judged(reading("", removes=True)).flows[1].stored_twice is None
    assert judged(handled="abc").flows[1].stall_s is None
    assert judged(wait(Awaited.NEXT_ACKNOWLEDGEMENT, "producer")).flows[1].producer_stall_s is None


@pytest.mark.parametrize("held", [0, 1])
def test_one_kill_at_which_the_brokers_saw_a_held_message_is_too_few(held):
    kills = [fault_observation(fault(at, at, f"k{at}", "kill:consumer", programs=("consumer",))) for at in (4, 5)]
    states = [KillAtWork(t_ns=END, fault="k4"), KillAtWork(t_ns=END, fault="k5", at_kill=(group(held),))]
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    end = [LastKey(t_ns=END, topic="t", lines=6), reading(KEYS)]
    result = judge_programs(recording(flow, *produced(KEYS), *consumed(KEYS), *kills, *states, *end))
    assert kinds(result) == ["nothing-at-risk undecided"]
    assert result.flows[0].kills_with_messages == held
    assert result.flows[0].gaps == {"k4": RiskGap.IDLE_CONSUMER, "k5": None if held else RiskGap.IDLE_CONSUMER}


def test_no_kill_is_called_harmless_if_a_key_was_never_handled():
    kills = [fault_observation(fault(at, at, f"k{at}", "kill:consumer", programs=("consumer",))) for at in (4, 5)]
    states = [KillAtWork(t_ns=END, fault="k4"), KillAtWork(t_ns=END, fault="k5")]
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    end = [LastKey(t_ns=END, topic="t", lines=6), reading(KEYS)]
    result = judge_programs(recording(flow, *produced(KEYS), *consumed("abdef"), *kills, *states, *end))
    assert result.flows[0].gaps == {"k4": None, "k5": None}


def test_a_fault_of_an_empty_work_queue_proves_nothing():
    assert kinds(judged(reading("", removes=True))) == ["nothing-at-risk undecided"]


def test_a_run_without_a_fault_proves_nothing():
    assert kinds(judge_programs(recording(*SOUND_TOPIC, FaultsEnd(t_ns=END)))) == UNPROVEN
    assert kinds(judge_programs(recording(*produced(KEYS)))) == [], "this test has asked for no verdict"


@pytest.mark.parametrize("healed", [None, 9])
def test_a_fault_keeps_its_times_in_a_history(healed):
    times = fault(5, healed, asked_ns=ns(4), windows_ns=[(ns(1), ns(2)), (ns(3), ns(4))])
    stored = event_value(fault_observation(times))
    assert recording(parse_observation("program-fault", ns(5), stored)).faults == [times]
    assert isinstance(parse_observation("program-fault", 0, "damaged"), Obstacle)


@pytest.mark.parametrize(
    ("programs", "value", "removes", "has_commands", "culprit"),
    [
        (produced("a"), "foreign:1", False, False, "programs"),
        ([], "foreign:1", False, True, "the"),
        ([], "foreign:1", False, False, ""),
        (produced("a"), "r/0/2", True, True, ""),
        (produced("a") + consumed("a"), "r/0/2", True, False, "consumer"),
        (consumed("a"), "r/0/2", False, False, ""),
        (consumed("a", name="known"), "r/0/2", True, False, ""),
        (consumed(["a", "r/0/1"], name="known"), "r/0/2", True, False, "known"),
    ],
)
def test_who_has_used_the_topic_of_the_load(programs, value, removes, has_commands, culprit):
    flow = Flow(t_ns=0, topic="t", producers=(), consumers=("first", "known"), handle_s=5)
    seen = recording(SOUND_TOPIC[0], flow, *programs)
    text = shared_topic_text(seen, ["r/0/1", value], "r", consuming_removes=removes, has_commands=has_commands)
    assert text.partition(" ")[0] == culprit
