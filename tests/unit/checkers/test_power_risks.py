"""A run whose power cuts met nothing unsynced is unknown if its settings allow a loss."""

import shlex

import pytest

from checkers.explanation.risk_explanations import QUIET_SHARE
from checkers.facts.facts import gather
from checkers.facts.faults.fault_risks import fault_risks
from checkers.results.risk import lacks_risk
from lab.plan import fault_pace
from tests.typed_commands import typed
from tests.unit.checkers.partitioned import BROKERS, PartitionedStory

LATE_CUT = """
simulated = true
seed = 1
time_limit = "10s"
master = {{ brokerRole = "SYNC_MASTER" }}
broker = {{ flushDiskType = "{flush}" }}
load = {{ rate = 30, clients = 4, consumers = 1, queues = 1 }}
fault = [
    {{ kind = "partition:replication", at = "2s", for = "3s" }},
    {{ kind = "power:{target}", at = "4s", for = "1s" }},
]
"""


def run(tmp_path, flush, target):
    (tmp_path / "plan.toml").write_text(LATE_CUT.format(flush=flush, target=target))
    return typed("lab", "run", str(tmp_path / "plan.toml"), "--out", str(tmp_path / "runs"))


def test_a_late_power_cut_is_unknown_and_the_advised_command_shows_the_loss(tmp_path):
    done = run(tmp_path, "ASYNC_FLUSH", "all")
    assert done.code == 3, done
    command = done.output.partition("Try:\n")[2].splitlines()[0]
    decided = typed(*shlex.split(command), "--out", str(tmp_path / "runs"))
    assert (decided.code, "not yet synced" in " ".join(decided.output.split())) == (1, True), decided


@pytest.mark.parametrize(
    ("flush", "target", "code"), [("SYNC_FLUSH", "all", 0), ("ASYNC_FLUSH", "slave", 0), ("ASYNC_FLUSH", "master", 3)]
)
def test_a_late_power_cut_passes_if_the_settings_rule_out_a_loss(flush, target, code, tmp_path):
    done = run(tmp_path, flush, target)
    assert done.code == code, done


@pytest.mark.parametrize(
    ("cuts", "is_untested"),
    [
        ([(BROKERS, 4)], True),
        ([(BROKERS, 2.2)], False),
        ([(BROKERS, 2.2), (BROKERS, 5)], False),
        ([(BROKERS[:1], 4)], False),
        ([(BROKERS[:1], 2.2), (BROKERS, 5)], True),
        ([([node], 4) for node in BROKERS], True),
    ],
    ids=[
        "late",
        "under load",
        "one of two under load",
        "one of three replicas",
        "only a harmless one under load",
        "each replica by its own fault",
    ],
)
def test_which_power_cuts_leave_unsynced_data_untested(cuts, is_untested):
    story = PartitionedStory(1, 3, {"flush": "ASYNC_FLUSH", "copies": 2}).load(1, 2)
    for number, (nodes, at_s) in enumerate(cuts):
        story.at(at_s).fault(f"cut-{number}", "power", targets=nodes)
    risks = list(fault_risks(gather(story.history())).values())
    assert len(risks) == len(cuts)
    assert lacks_risk(risks) is is_untested
    assert not lacks_risk(risks, needed=0)


def test_the_advice_knows_when_drawn_faults_begin():
    assert QUIET_SHARE == fault_pace.QUIET_SHARE
