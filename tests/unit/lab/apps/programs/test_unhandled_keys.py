"""Which keys the members of a consumer group have handled together, and whether a producer has gone on."""

from collections import Counter
from types import SimpleNamespace

import pytest

from checkers.programs.faults import FaultTimes
from checkers.programs.observations import Keys, Start
from lab.apps.background.cluster import Cluster
from lab.apps.control.program_requests import BeginRecording
from lab.apps.control.request import decoded_answer
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.program_output import Acknowledged
from lab.errors import UnprovenError
from tests.control_stand_ins import typed_ask


def program(name, keys, *, ended=False):
    times = dict.fromkeys(keys, 2000000000)
    handled = Acknowledged(Counter(keys))
    return SimpleNamespace(
        name=name,
        handled=handled,
        is_consumer=True,
        ended=ended,
        times=times,
        handled_ns=list(times.values()),
        pattern_doubts=list,
        observations=list,
    )


@pytest.fixture
def cluster():
    cluster_object = object.__new__(Cluster)  # nothing runs
    answer = {"start_ns": 0, "guide": {"late_acknowledgement": "commit later"}, "meta": {"claims": {}}}
    ask = typed_ask(lambda command: cluster_object.pending)
    recording = cluster_object.recording = ApplicationRecording(decoded_answer(BeginRecording(), answer), ask)
    recording.programs.append(program("shop-1", "1234"))
    recording.faults.append(FaultTimes("f1", "kill:leader", "killed", False, 1_000_000_000, 3_000_000_000))
    cluster_object.habits, cluster_object.reporter = lambda programs: {"receives": []}, SimpleNamespace()
    cluster_object.topics = ("orders",)
    cluster_object.losses = []
    cluster_object._key_patterns = {}
    cluster_object.messages = lambda topic, key: SimpleNamespace(keys_in_other_topics=lambda name, keys: {})
    cluster_object.pending = {}
    return cluster_object


def test_each_key_is_handled_by_one_member_or_another(cluster):
    assert cluster.unhandled(["1", 2, "3"], program("one", "31"), program("two", "2")) == []


@pytest.mark.parametrize(("ended", "timeout_s", "words"), [(True, 600, "exited"), (False, 0, "timeout 0 s")])
def test_what_nobody_handles_is_told_with_the_faults(cluster, ended, timeout_s, words):
    """If all members have ended, the result is returned at once."""
    members = program("one", "1", ended=ended), program("two", "2", ended=ended)
    left = cluster.unhandled([*"1234"], *members, timeout_s=timeout_s)
    assert left == ["3", "4"]
    assert left.explained.splitlines() == [
        f"2 of 4 keys were not handled by one, two ({words}): 3, 4",
        "1.0 s to 3.0 s: kill:leader: killed <- while they were acknowledged",
    ]
    assert (cluster.failed, cluster.losses) == (True, [left])


def test_keys_that_a_test_adds_to_those_of_a_program_are_checked_too(cluster):
    keys = Acknowledged(Counter("1"))
    keys += Acknowledged(Counter("2"))
    assert cluster.unhandled(keys, program("one", "1", ended=True)) == ["2"]


def test_the_loss_of_a_killed_consumer_comes_with_advice(cluster):
    cluster.recording.faults[0] = FaultTimes("f1", "kill:one", "killed", False, 1, 2, programs=("one",))
    assert "commit later" in cluster.unhandled(["1"], program("one", ""), timeout_s=0).explained


@pytest.mark.parametrize("is_sent_by_test", [False, True])
def test_the_stop_that_dropped_a_key_is_named_before_the_faults(cluster, is_sent_by_test):
    recording = cluster.recording
    recording.faults[0] = FaultTimes("f1", "kill:one", "killed", False, 25, 26, programs=("one",))
    sent_ns = {"1": 10, "2": 20, "3": 30}
    one = program("one", "13")
    one.observations = lambda: [
        *(Start(t_ns=t_ns, program="one", handles=True) for t_ns in (1, 26)),
        *(Keys(t_ns=sent_ns[key] + 1, program="one", handled=(key,)) for key in "13"),
    ]
    if is_sent_by_test:
        recording.sent_ns = sent_ns
    else:
        lines = [Keys(t_ns=t_ns, program="shop-1", acknowledged=(key,)) for key, t_ns in sent_ns.items()]
        recording.programs[0].observations = lambda: [Start(t_ns=1, program="shop-1", acknowledges=True), *lines]
    recording.programs.append(one)
    explained = cluster.unhandled([*"123"], one, timeout_s=0).explained
    assert explained.splitlines()[1] == "The crash of one (f1) dropped 2."


@pytest.mark.parametrize(("handled", "blames_kill"), [("34", False), ("4", False), ("24", True)])
def test_a_consumer_that_skips_the_first_keys_is_told_to_begin_earlier(cluster, handled, blames_kill):
    cluster.recording.faults[0] = FaultTimes("f1", "kill:one", "killed", False, 1, 2, programs=("one",))
    explained = cluster.unhandled([*"1234"], program("one", handled), timeout_s=0).explained
    assert ("sent before it joined" in explained, "commit later" in explained) == (True, blames_kill)


@pytest.mark.parametrize(("count", "blames_kill"), [(0, True), (1, False)])
def test_a_key_that_is_still_pending_gets_no_advice_about_acknowledgements(cluster, count, blames_kill):
    cluster.recording.faults[0] = FaultTimes("f1", "kill:one", "killed", False, 1, 2, programs=("one",))
    cluster.pending = {"groups": [{"group": "billing", "held": count, "unacknowledged": count}]}
    left = cluster.unhandled([*"1234"], program("one", "134"), timeout_s=0)
    assert (left, "commit later" in left.explained) == (["2"], blames_kill)


def test_a_consumer_may_print_batches(cluster):
    assert cluster.unhandled(["1", "2", "3"], program("one", ["1,2"], ended=True)) == ["3"]


def test_a_shared_key_must_be_handled_as_often_as_it_was_acknowledged(cluster):
    assert cluster.unhandled(["1"] * 9, program("one", "1" * 9, ended=True)) == []
    with pytest.raises(UnprovenError, match="more often than handled"):
        cluster.unhandled(["1"] * 9, program("one", "1" * 8, ended=True))


def test_a_batch_is_handled_if_all_of_its_keys_are(cluster):
    assert cluster.unhandled(["1,2", "3, 4"], program("one", "123", ended=True)) == ["3, 4"]


@pytest.mark.parametrize(
    ("last_s", "is_unawaited", "ended", "stands"),
    [(0.9, True, False, True), (0.9, False, False, False), (0.9, True, True, False), (2, True, False, False)],
)
def test_a_producer_that_a_fault_has_interrupted_must_go_on(cluster, last_s, is_unawaited, ended, stands):
    (shop,) = cluster.recording.programs
    cluster.resume_s = 0
    shop.acknowledged_ns = [0.8e9, last_s * 1e9]
    shop.has_unawaited_keys = is_unawaited
    shop.ended = ended
    shop.last_key_seen_ns = None
    assert cluster._standstill("shop-1").startswith("shop-1 stalled after kill:leader (f1)") is stands


def test_no_keys_or_no_programs_prove_nothing(cluster):
    for arguments in ([], program("one", "1")), (["1"],):
        with pytest.raises(UnprovenError, match="needs keys"):
            cluster.unhandled(*arguments)
