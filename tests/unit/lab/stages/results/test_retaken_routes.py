"""A deposed DLedger leader explains a wrong route from its own registration until its successor's next one."""

from dataclasses import dataclass, field, replace
from types import SimpleNamespace

import msgspec
import pytest

from checkers.checks.service.progress_with_quorum import PROVEN_OUTAGES
from checkers.checks.service.routes_lead_to_leaders import check_routes
from checkers.declarations.bounds import Bounds
from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.regression_traces import regression_traces
from checkers.explanation.defects.unexplained_checks import unexplained_checks, violations_of
from checkers.facts.facts import gather
from checkers.facts.faults.fault_effects import Effect
from checkers.history.meta import Meta
from checkers.node_logs.traces import Recognized
from checkers.results.verdict import Anomaly, Record, Severity, Validity
from lab.stages.results.known_defects import recognizer_for
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.raft import GROUP, SERVERS, THREE, RaftStory
from tests.unit.lab.stages.results.loss_traces import KILL, S, fault, logs

OLD, NEW, THIRD = THREE
WOKEN, LATE = "dledger-woken-leader", "dledger-late-registration"
RIGHT = {"0": NEW, "3": THIRD}
RETAKEN = {"0": OLD, "3": THIRD}
NO_MASTER = {"1": OLD, "3": THIRD}
PAUSE = fault({Effect.FREEZES_PROCESS}, OLD, 5, 30)
CUT = fault({Effect.CUTS_NETWORK}, OLD, 5, 30)
HOLD = fault({Effect.DEGRADES_NETWORK}, OLD, 5, 30)
MASTER, SLAVE = (f"INFO Begin to change to {role} brokerName=broker-a" for role in ("master", "slave"))
REGISTERS = "INFO Registering current broker to name server completed. TargetHost=n:9876"


def listed(second, old, new):
    return f"{second} INFO cluster [c] brokerName [broker-a] master address change from {old} to {new}"


@dataclass(frozen=True)
class Run:
    """The leader is replaced at 10 s and returns at 30 s. Its successor registers every 10 s, and next at 38 s."""

    wrong: dict = field(default_factory=lambda: {31: RETAKEN, **dict.fromkeys(range(32, 38), NO_MASTER)})
    faults: tuple = (PAUSE,)
    of_old: tuple = (f"1 {MASTER}", f"31 {SLAVE}")
    of_new: tuple = (f"10 {MASTER}", *(f"{second} {REGISTERS}" for second in (18, 28, 38, 48)))
    of_name_server: tuple = ("0 INFO The Name Server boot success",)
    restarted_s: int = 99

    def facts(self):
        story = RaftStory(routing={"register_s": 10, "slack_s": 2})
        teller = Teller(story, None)
        teller.tell(f"at 0.1 s; load until 10 s every=0.5; at 10.1 s; {NEW} leads term 2")
        for second in range(11, 55):
            teller.tell(f"load until {second} s every=0.5 first={second * 10}; at {second} s")
            for server, brokers in zip(SERVERS, (self.wrong.get(second, RIGHT), RIGHT), strict=True):
                groups = {GROUP: {"brokers": brokers, "term": None, "queues": 1}} if brokers else {}
                story.route(server, None, groups=groups, incarnation=1 + (second >= self.restarted_s))
        return gather(story.history())

    def matches(self, facts):
        started = "0 INFO The broker[broker-a, {}:10911] boot success. serializeType=JSON"
        lines = {OLD: [started.format("old"), *self.of_old], NEW: [started.format("new"), *self.of_new]}
        by_node = logs(**lines, **dict.fromkeys(SERVERS, self.of_name_server))
        verdict = SimpleNamespace(records=(check_routes(facts),))
        traces = regression_traces(facts, verdict, lambda node: by_node.get(node, ()))
        recognize = recognizer_for(Meta(system="rocketmq 5.3.3", mode="dledger"))
        return [(trace, recognize(replace(trace, faults=self.faults))) for trace in traces]

    def judged(self):
        """Return the defects that are named, and whether they explain all wrong routes."""
        facts = self.facts()
        record = check_routes(facts)
        assert record.valid is Validity.INVALID
        matches = self.matches(facts)
        left = unexplained_checks(facts, SimpleNamespace(causes=(), records=(record,)), matches)
        return {defect.id for _, defects in matches for defect in defects}, not left


RUN = Run()
UNSEEN = replace(RUN, wrong=dict.fromkeys(range(31, 38), NO_MASTER))


def test_the_sample_has_each_kind_of_finding_that_the_registration_causes():
    found = {one.type for one in violations_of(check_routes(RUN.facts()))}
    assert found == {"route-regression", "stale-route", "missing-topic", "disagreement"}


@pytest.mark.parametrize(
    ("run", "name"),
    [
        (RUN, WOKEN),
        (UNSEEN, WOKEN),
        (replace(UNSEEN, of_name_server=(listed(30, "new:10911", "old:10911"),)), WOKEN),
        (replace(RUN, of_name_server=("30 INFO the broker's channel destroyed, old:10911",)), WOKEN),
        (replace(RUN, faults=(PAUSE, fault(KILL, OLD, 33, 50)), of_old=(f"1 {MASTER}",)), WOKEN),
        (replace(RUN, faults=(CUT,), of_old=(f"1 {MASTER}", f"11 {SLAVE}")), LATE),
        (replace(RUN, faults=(HOLD, replace(PAUSE, end=35 * S)), of_old=(f"1 {MASTER}", f"35 {SLAVE}")), LATE),
    ],
    ids=["seen", "between polls", "4.x", "its own channel closes", "killed then", "partition", "held and paused"],
)
def test_a_former_leader_explains_the_routes_until_the_next_registration(run, name):
    assert run.judged() == ({name}, True)


OTHER_CAUSES = {
    "no fault": replace(RUN, faults=()),
    "a fault of another node": replace(RUN, faults=(replace(PAUSE, targets=(THIRD,)),)),
    "a kill": replace(RUN, faults=(fault(KILL, OLD, 5, 30),)),
    "a pause after the election": replace(RUN, faults=(replace(PAUSE, begin=20 * S),)),
    "long after its return": replace(RUN, faults=(replace(PAUSE, end=20 * S),), of_old=(f"1 {MASTER}", f"21 {SLAVE}")),
    "it never steps down": replace(RUN, of_old=(f"1 {MASTER}",)),
    "it steps down late": replace(RUN, of_old=(f"1 {MASTER}", f"50 {SLAVE}")),
    "it never led": replace(RUN, of_old=(f"31 {SLAVE}",)),
    "the successor gave up its role": replace(RUN, of_new=(*RUN.of_new, f"29 {SLAVE}")),
    "a third node is listed": replace(RUN, wrong={31: {"0": THIRD}}),
    "the successor is listed as a slave": replace(RUN, wrong={31: {**NO_MASTER, "2": NEW}}),
    "the former leader has not registered": replace(RUN, wrong={31: {"3": THIRD}}),
    "the topic is gone": replace(RUN, wrong={31: {}}),
    "the successor was removed": replace(UNSEEN, of_name_server=("30 INFO the broker's channel destroyed, new:10911",)),
    "the name server restarted": replace(UNSEEN, restarted_s=31),
    "the name server has no log": replace(UNSEEN, of_name_server=()),
    "4.x logs no such change": replace(UNSEEN, of_name_server=(listed(10, "old:10911", "new:10911"),)),
}


@pytest.mark.parametrize("run", OTHER_CAUSES.values(), ids=OTHER_CAUSES)
def test_a_wrong_route_with_another_cause_stays_a_finding(run):
    assert run.judged() == (set(), False)


@pytest.mark.parametrize(
    "run",
    [
        replace(RUN, wrong=dict.fromkeys(range(31, 41), NO_MASTER)),
        replace(RUN, wrong=dict.fromkeys(range(31, 41), RETAKEN)),
        replace(RUN, wrong=dict.fromkeys(range(31, 46), NO_MASTER), of_new=RUN.of_new[:3]),
        replace(RUN, wrong={**RUN.wrong, 45: RETAKEN}),
    ],
    ids=["no master", "the former one", "the successor does not register", "a second time"],
)
def test_a_wrong_route_that_outlasts_the_next_registration_stays_a_finding(run):
    assert run.judged() == ({WOKEN}, False)


def test_a_defect_of_one_group_does_not_explain_what_the_same_answer_says_about_another():
    facts = RUN.facts()
    record = check_routes(facts)
    of_other_group = replace(violations_of(record)[0], scope="broker-b")
    verdict = SimpleNamespace(causes=(), records=(replace(record, anomalies=(*record.anomalies, of_other_group)),))
    assert unexplained_checks(facts, verdict, RUN.matches(facts)) == (record.name,)


def downtime(begin_s, end_s):
    times = {"certain": [begin_s, end_s], "possible": [begin_s, end_s], "rto": [end_s - begin_s] * 2}
    exceeded = Anomaly("rto-exceeded", Severity.VIOLATION, "", "send", fault="f1")
    details = {"recoveries": [{"fault": "f1", "scope": "send", **times}]}
    return Record(CheckCode.RECOVERY_TIME, "", Validity.INVALID, anomalies=(exceeded,), details=details)


STALL = Record(CheckCode.PROGRESS_WITH_QUORUM, "", Validity.INVALID, details={PROVEN_OUTAGES: [[GROUP, 15e9, 53e9]]})


@pytest.mark.parametrize(
    ("record", "is_proven", "is_explained"),
    [
        (downtime(30, 38), True, True),
        (downtime(30, 38), False, False),
        (downtime(30, 48), True, False),
        (downtime(5, 38), True, False),
        (downtime(5, 12), True, False),
        (STALL, True, False),
    ],
)
def test_a_wrong_route_explains_only_the_downtime_in_which_it_was_seen(record, is_proven, is_explained):
    facts = RUN.facts()
    matches = RUN.matches(facts)
    if not is_proven:
        matches = [(trace, [Recognized("named by the user", ())]) for trace, _ in matches]
    meta = msgspec.structs.replace(facts.history.meta, bounds=Bounds(rto_s=4))
    facts = replace(facts, history=replace(facts.history, meta=meta))
    left = unexplained_checks(facts, SimpleNamespace(causes=(), records=(record,)), matches)
    assert left == (() if is_explained else (record.name,))
