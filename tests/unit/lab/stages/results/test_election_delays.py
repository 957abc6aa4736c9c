"""An outage that goes on after an election names a timer or a defect for its evidence, and not for a near miss."""

from dataclasses import replace

import pytest

from checkers.declarations.claims import Claims
from checkers.history.older_meta import with_rerouting
from checkers.node_logs.traces import DELAYED, LossTrace
from checkers.results.fault_course import CourseKind
from checkers.results.result_warnings import WarningKind
from tests.simulated import SMALL, simulate
from tests.unit.lab.stages.results.loss_traces import S, logs, named

DEFECT = ["controller-stale-master-address"]
TIMER = ["registerNameServerPeriod"]


def follows(second, epoch=2):
    return f"{second} INFO Change ha to slave success, newMasterAddress:a:10911, newMasterEpoch:{epoch}"


def address(second, host):
    return f"{second} INFO update master ha address, OLD: null NEW: {host}:10912"


def delayed(min_in_sync=2, end_s=50, **of_slaves):
    """The node a has replaced b at 10 s, and sends have failed until `end_s`."""
    lines = logs(a=["10 INFO Change ha to master success, newMasterEpoch:2, startOffset:0"], **of_slaves)
    common = {"first_sent": 10 * S, "last_ack": end_s * S, "nodes": ("a",), "register_s": 10}
    common["addressees"] = frozenset({"a"})
    return LossTrace(outcome=DELAYED, cause=DELAYED, claims=Claims(min_in_sync=min_in_sync), logs=lines, **common)


MISLED = [follows(10), address(10, "b"), address(45, "a")]


@pytest.mark.parametrize(
    ("trace", "names"),
    [
        (delayed(c=MISLED), DEFECT),
        (delayed(c=MISLED[:2]), DEFECT),
        (delayed(c=MISLED, b=[follows(44), address(44, "a")]), DEFECT),  # the former master has returned
        (delayed(c=[follows(10), "40 ERROR SyncTopicConfig Exception, b:10911", address(45, "a")]), DEFECT),
        (delayed(end_s=23, c=[follows(10), address(18, "a")]), TIMER),
        (delayed(c=[follows(10), address(10, "b"), address(14, "a")]), []),  # most of the outage came later
        (delayed(c=[follows(10), address(45, "a")]), []),  # far later than its registration was due
        (delayed(end_s=16, c=[follows(10), address(10, "b"), address(11, "a")]), []),
        (delayed(c=[address(2, "b"), follows(10), address(10, "a")]), []),
        (delayed(c=MISLED, d=[follows(10), address(10, "a")]), []),  # one slave is enough
        (delayed(3, c=MISLED, d=[follows(10), address(10, "a")]), DEFECT),
        (delayed(1, c=MISLED), []),
        (delayed(c=[follows(10, epoch=1), *MISLED[1:]]), []),
        (delayed(c=[]), []),
        (replace(delayed(c=MISLED), addressees=frozenset({"b"})), []),  # no send has reached the new master
    ],
)
def test_a_slave_that_learns_late_where_to_replicate(trace, names):
    assert named(trace) == names


def listed(second, old, new):
    return f"{second} INFO cluster [c] brokerName [g] master address change from {old}:10911 to {new}:10911"


@pytest.mark.parametrize(
    ("lines", "addressee", "is_named"),
    [
        ([listed(10, "b", "a"), listed(11, "a", "a"), listed(12, "a", "b")], "", True),
        ([listed(10, "b", "a"), listed(12, "a", "b")], "a", False),
        ([listed(10, "b", "a"), listed(60, "a", "b")], "", False),  # a later election
        ([listed(2, "a", "b"), listed(10, "b", "a")], "", False),  # this election has undone an earlier one
        ([listed(10, "b", "a"), listed(12, "a", "c")], "", False),
    ],
)
def test_a_former_leader_that_takes_the_route_again(lines, addressee, is_named):
    trace = replace(delayed(namesrv=lines), addressees=frozenset({addressee}))
    assert named(trace, "rocketmq 4.9.7", "dledger") == ["dledger-late-registration"] * is_named


@pytest.mark.parametrize("system", ["python", "Kafka 4.1.0", "mine.py"])
def test_the_logs_of_another_system_show_no_delay_of_rocketmq(system):
    assert named(delayed(c=MISLED), system) == []


@pytest.mark.parametrize(
    ("system", "successor", "rerouting_s"),
    [("RabbitMQ 3.10.8", "majority", 75), ("RabbitMQ 3.13.0", "majority", 0), ("RabbitMQ 3.10.8", "any", 0)],
)
def test_an_older_recording_gets_its_time_for_rerouting(system, successor, rerouting_s):
    reason = "the lab's rabbitmq driver claims that its timers explain a stall of 95 s"
    assert with_rerouting(Claims(successor=successor), system, reason).rerouting_s == rerouting_s


@pytest.mark.slow
@pytest.mark.parametrize(("routing", "names"), [("as-java", ["route poll"]), ("pinned", None)])
def test_producers_that_keep_their_route_prolong_the_outage(routing, names, tmp_path):
    load = {**SMALL["load"], "rate": 15, "route_poll": "10s", "routing": routing, "retries": 2}
    fault = {"kind": "kill:leader", "at": "3s", "for": "12s"}
    verdict = simulate({**SMALL, "time_limit": "20s", "load": load, "fault": [fault]}, tmp_path).verdict
    course = verdict.fault_rows[0].course
    after = course.after_election
    assert course.kind is CourseKind.FAILED_OVER
    assert (after and [delay.name for delay in after.delays]) == names
    assert (after and after.answer) == (names and "Connection refused")
    assert any(warning.kind is WarningKind.AFTER_ELECTION for warning in verdict.remarks) is bool(names)
