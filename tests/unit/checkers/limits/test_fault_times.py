"""Rules that compare an instant with the times of a fault, which is injected from 10 s to 11 s and healed from 20 s to
21 s. It is the second fault of its run."""

import pytest

from checkers.checks.messages.acknowledgement_levels_hold import check_acknowledgement_levels
from checkers.checks.service.monitoring_notices import check_monitoring
from checkers.checks.soundness.processes_healthy import check_process_health
from checkers.facts.causes.cleanup import has_only_uncopied_beginnings, possible_cleanup
from checkers.facts.faults.crash_outcomes import crash_outcomes
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.nemesis_events import Phases, Proof
from checkers.facts.service.alerts import Alert, notices
from tests.unit.checkers.limits.parts import facts_of, fault, ns, status
from tests.unit.checkers.raft import THREE, A, B, C
from tests.unit.checkers.story import GROUP

FIRST = fault("clock", C, at=(1, 1, 1, 1))
COMMAND = fault("command", at=(10, 11, 11, 11), effects=frozenset({Effect.RUNS_COMMAND}))


def findings(record):
    return [f"{anomaly.type} {anomaly.severity.value}" for anomaly in record.anomalies]


@pytest.mark.parametrize(
    ("window", "supervised", "last", "finding"),
    [
        (fault("kill", A), [], 21, []),
        (fault("destroy", A, permanent=True), [], 11, []),
        (fault("starve", A), [], 21, ["exit-of-a-hurt-node note"]),
        (fault("pause", B), [A], 24, ["supervised-exit note"]),
        (fault("destroy", B, permanent=True, heal_seen=False), [A], 14, ["supervised-exit note"]),
        (COMMAND, [], 21, ["exit-after-command note"]),
    ],
)
def test_a_fault_explains_exits_only_in_its_time(window, supervised, last, finding):
    exits = "; ".join(f"at {second} s; lab node-exit node={A} code=0" for second in (9.9, 10, last, last + 0.1))
    record = check_process_health(facts_of(f"{exits}; at 40 s; phase load-end", [FIRST, window], supervised=supervised))
    assert findings(record) == ["unexpected-exit violation"] * 2 + finding * 2


@pytest.mark.parametrize("window", [fault("kill", B), fault("kill", A, injected=Proof.FALSE), COMMAND])
def test_a_crash_needs_a_proven_fault_of_its_own_node(window):
    record = check_process_health(
        facts_of(f"at 11 s; lab node-exit node={A} code=1; at 40 s; phase load-end", [window])
    )
    assert findings(record) == ["unexpected-exit violation"]


@pytest.mark.parametrize(
    ("begin", "end", "is_noticed", "has_doubt", "is_causeless"),
    [
        (9, 10, False, False, True),
        (9, 10.5, False, True, True),
        (10, None, True, False, False),
        (36, None, True, False, False),
        (36.1, None, False, False, False),
        (51, None, False, False, False),
        (51.1, None, False, False, True),
        (60, None, False, False, True),
        (60.1, None, False, False, False),
        (2, 3, False, False, True),
        (1, 17, False, True, False),
        (1, 17.1, False, True, True),
        (1, None, False, True, True),
    ],
)
def test_an_alert_belongs_to_a_fault_for_15_s_and_is_explained_for_30_s(
    begin, end, is_noticed, has_doubt, is_causeless
):
    alert = Alert("x", "", ns(begin), end and ns(end), 0)
    load = Phases(ns(2), ns(60), ns(99), True, False, frozenset())
    (notice,), causeless = notices([Alert("start", "", 0, 1, 0), alert], [fault("kill", A)], load)
    assert (notice.alert == alert, bool(notice.doubt), causeless == [alert]) == (is_noticed, has_doubt, is_causeless)


@pytest.mark.parametrize(
    ("alert", "bound", "expected"),
    [
        (13, 3, []),
        (14, 3, ["noticed-late undecided"]),
        (14.1, 3, ["noticed-late violation"]),
        (40, 9, ["unnoticed note"]),
        (40, 8.9, ["unnoticed violation"]),
    ],
)
def test_a_bound_for_alerts_counts_from_the_end_of_the_injection(alert, bound, expected):
    facts = facts_of(
        f"lab monitor; at {alert} s; lab alert name=x state=firing", [fault("kill", A)], bounds={"detect_s": bound}
    )
    assert findings(check_monitoring(facts)) == expected


@pytest.mark.parametrize(
    ("group", "faults", "is_promised"),
    [
        ({}, [fault("destroy", B, at=(1, 4.9, 9, 9))], True),
        ({}, [fault("destroy", "stranger", B, at=(1, 5.001, 9, 9))], False),
        ({"copies": 3}, [fault("destroy", B)], True),
        ({"copies": 3}, [fault("destroy", B), fault("corrupt", C)], False),
        ({"copies": 3}, [fault("destroy")], False),
        ({"elects": "leaderless"}, [fault("power", B)], True),
        ({"elects": "leaderless"}, [fault("power", B, C)], False),
        ({"elects": "by-hand", "copies": 3}, [fault("destroy", A, B)], True),
        ({"elects": "by-hand", "copies": 3}, [fault("destroy", *THREE)], False),
        ({"elects": "by-hand", "copies": 3}, [fault("promote", B)], True),
        ({"elects": "by-hand"}, [fault("destroy", A)], False),
        ({"elects": "in-sync", "copies": 3}, [fault("destroy", A)], False),
        ({"elects": "by-hand"}, [fault("promote", "stranger", B, at=(1, 5.002, 9, 9))], False),
        ({"elects": "by-hand"}, [fault("promote", B, at=(1, 5, 9, 9)), fault("promote", "stranger")], True),
        ({}, [fault("kill", *THREE), fault("promote", B)], True),
        ({"unclean": True}, [fault("kill", A, B), fault("pause", C, at=(20, 21, 30, 31))], False),
        ({"unclean": True}, [fault("kill", A, B), fault("pause", C, at=(20, 22, 30, 31))], True),
        ({"unclean": True}, [fault("kill", A, B), fault("clock", C)], True),
        ({"unclean": True}, [fault("kill", at=(1, 2, 3, 5.002))], False),
        ({"unclean": True}, [fault("kill", at=(1, 2, 3, 5))], True),
    ],
)
def test_which_faults_a_replicated_message_was_promised_to_survive(group, faults, is_promised):
    groups = {GROUP: {"nodes": THREE, "copies": 2, **group}}
    facts = facts_of("at 5 s; c0 sends a: SEND_OK at 0; at 40 s; drain", [FIRST, *faults], groups=groups)
    assert findings(check_acknowledgement_levels(facts)) == [
        "lost-promised violation" if is_promised else "lost-weak note"
    ]


@pytest.mark.parametrize(
    ("other", "served", "claims", "exemption"),
    [
        (fault("corrupt", B), 0, {}, None),
        (fault("corrupt", A, at=(30, 31, 32, 33)), 0, {}, "plan"),
        (fault("corrupt", A, at=(30.1, 31, 32, 33)), 0, {}, None),
        (fault("destroy", A, at=(1, 2, 3, 4)), 2, {}, "plan"),
        (fault("destroy", A, at=(1, 2, 3, 4)), 5, {}, None),
        (fault("power", A, at=(1, 2, 10, 12)), 0, {}, "no-sync"),
        (fault("power", A, at=(1, 2, 9, 12)), 0, {}, None),
        (fault("power", A, at=(20, 22, 23, 24)), 0, {}, "no-sync"),
        (fault("power", A, at=(21, 22, 23, 24)), 0, {}, None),
        (fault("power", A), 0, {"metadata_synced": True}, None),
        (fault("power", A), 0, {"synced": True}, None),
    ],
)
def test_only_harm_to_its_own_store_excuses_a_failed_start(other, served, claims, exemption):
    phrases = f"at 20 s; lab crash node={A} fault=kill@10; at 30 s; lab failed-start node={A}"
    faults = [fault("power", C), fault("kill", A), other]
    (outcome,) = crash_outcomes(
        facts_of(phrases, faults, [status(A, 0), status(A, served)], claims={"synced": False} | claims)
    )
    assert outcome.exemption == exemption


@pytest.mark.parametrize(
    ("served", "named", "blamed"),
    [
        (5, "f3", ["f1", "f2", "f3"]),
        (15, "f3", ["f2", "f3"]),
        (35, "f3", ["f1", "f2", "f3"]),
        (30, '""', ["f1", "f2", "f3"]),
        (35, '""', []),
        (5, "f2", []),
    ],
)
def test_a_failed_start_follows_the_crashes_since_the_node_last_served(served, named, blamed):
    crashes = "; ".join(f"at {10 * number} s; lab crash node={A} fault=f{number}" for number in (1, 2, 3, 5))
    phrases = f"lab failed-start node={B}; {crashes}; at 40 s; lab failed-start node={A} fault={named}"
    outcomes = crash_outcomes(facts_of(phrases, statuses=[status(A, 1), status(A, served)]))
    assert [crash.fault for outcome in outcomes for crash in (*outcome.earlier, outcome.crash)] == blamed


@pytest.mark.parametrize(
    ("missing", "kind", "claims", "exemption"),
    [
        ("topic", "power", {}, None),
        ("topic", "add", {}, "tolerated-fault"),
        ("topic", "power", {"synced": False}, "no-sync"),
        ("topic", "power", {"metadata_synced": False}, "no-sync"),
        ("topic", "kill", {"synced": False}, None),
        ("topic", "kill", {"copies": 1, "replicas": 2}, "not-durable"),
        ("topic", "kill", {"copies": 1, "replicas": 1}, None),
        ("topic", "kill", {"copies": 1, "written": False, "metadata_synced": True}, None),
        ("topic", "kill", {"written": False}, "not-durable"),
        ("topic", "kill", {"idle_limit": {"setting": "x"}}, "not-durable"),
        ("topic", "kill", {"to_stop_eviction": {"x": "y"}}, "not-durable"),
        ("topic", "kill", {"groups_expire": True}, None),
        ("group", "kill", {"groups_expire": True}, "not-durable"),
    ],
)
def test_what_excuses_a_topic_or_a_group_that_has_vanished(missing, kind, claims, exemption):
    crashes = f"lab crash node={B} fault=x; at 20 s; lab crash node={A} fault={kind}@10"
    facts = facts_of(
        f"{crashes}; lab vanished node={A} missing=vanished-{missing} name=t", [FIRST, fault(kind, A)], claims=claims
    )
    assert [outcome.exemption for outcome in crash_outcomes(facts)] == [exemption]


@pytest.mark.parametrize(
    ("damaged", "successor", "exemption", "verdict"),
    [
        ([], "majority", None, "invalid"),
        ([A], "majority", "plan", "valid"),
        ([B], "majority", "tolerated-fault", "unknown"),
        ([B, C], "majority", "plan", "valid"),
        ([B], "any", "plan", "valid"),
        (["broker-b-0"], "any", "tolerated-fault", "unknown"),
    ],
)
def test_other_disks_excuse_a_vanished_topic_only_if_its_group_cannot_do_without_them(
    damaged, successor, exemption, verdict
):
    phrases = f"at 20 s; lab crash node={A} fault=kill@10; lab vanished node={A} missing=vanished-topic name=t"
    faults = [*(fault("disk", node, at=(1, 2, 3, 4)) for node in damaged), fault("kill", A)]
    facts = facts_of(phrases, faults, claims={"successor": successor})
    assert [outcome.exemption for outcome in crash_outcomes(facts)] == [exemption]
    assert check_process_health(facts).valid.word == verdict


@pytest.mark.parametrize(
    ("effects", "target", "verdict"),
    [
        ({Effect.REMOVES_MEMBER}, A, "valid"),
        ({Effect.REMOVES_MEMBER}, B, "unknown"),
        ({Effect.REMOVES_GROUP}, A, "valid"),
        ({Effect.REMOVES_GROUP}, "broker-b-0", "unknown"),
    ],
)
def test_a_removal_excuses_a_vanished_topic_only_on_the_removed_nodes(effects, target, verdict):
    phrases = f"at 20 s; lab crash node={A} fault=kill@10; lab vanished node={A} missing=vanished-topic name=t"
    removal = fault("remove", target, at=(1, 2, 3, 4), effects=frozenset(effects))
    facts = facts_of(phrases, [removal, fault("kill", A)], claims={"successor": "majority"})
    assert check_process_health(facts).valid.word == verdict


@pytest.mark.parametrize(
    ("age_s", "used", "failing", "is_possible"),
    [(31, 0.44, B, False), (30, 0.44, B, True), (31, 0.45, B, True), (31, 0.44, C, True)],
)
def test_a_cleanup_needs_old_messages_or_a_full_disk_in_the_group(age_s, used, failing, is_possible):
    history = facts_of("at 17 s; end", claims={"cleanup": {"age_s": age_s, "disk_share": 0.5}}).history
    faults = [
        fault("clock", A, evidence={"inject": {A: {"step_s": -2, "rate": -1}}}),
        fault("disk", failing, asked="how=full"),
    ]
    statuses = [status(A, 1, disk_used=0.1), status(A, 2), status(C, 1, disk_used=used)]
    assert bool(possible_cleanup(history, faults, statuses)) is is_possible


@pytest.mark.parametrize(
    ("bounds", "is_uncopied"),
    [
        ([None, (0, 0), (5, 9), (5, 12)], True),
        ([(0, 3), (5, 9)], False),
        ([(0, 0), (5, 9), (6, 9)], False),
        ([(0, 0)], False),
        ([(1, 1)], False),
    ],
)
def test_a_late_beginning_is_no_cleanup_if_the_log_was_empty_before(bounds, is_uncopied):
    assert has_only_uncopied_beginnings([status(A, 1, log_bounds=pair) for pair in bounds]) is is_uncopied
