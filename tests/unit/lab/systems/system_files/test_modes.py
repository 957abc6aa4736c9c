"""The modes that a system file declares."""

import random

import pytest

from lab.errors import PlanError
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.systems.registry import driver_of
from lab.systems.system_files.shipped_classes import system_in_mode
from nemesis.targets import resolve
from nemesis.world import Part, Role, RoleReport

SOURCE = """
from brokerlab.system import Mode, Program, Promise, Role

class System:
    election_s = 5
    roles = [Role("broker", after=["keeper"]), Role("keeper")]
    modes = [Mode("plain"), Mode("kept", roles={"keeper": 2}, hosted_role="chief", default_version="1.5", since="1.2")]
    def in_mode(self, mode): return Kept() if mode == "kept" else self
    def promise(self, settings, node_count): return Promise(2 if settings.mode == "kept" else 1, False)
    def program(self, node): return Program(["true"], 1, b"x")
    def create(self, node, topic): pass
    def status(self, node, topic): pass
    def client(self, nodes): pass

class Kept(System):
    election_s = 7
    def leads(self, node): return False
"""


@pytest.fixture
def checked(tmp_path):
    (tmp_path / "mine.py").write_text(SOURCE)

    def check(fault="kill:leader", **cluster):
        tables = {"cluster": {"system": str(tmp_path / "mine.py"), **cluster}, "nemesis": {"faults": [fault]}}
        return check_tables(tables, NOWHERE)

    return check


def test_a_mode_brings_its_roles_claims_and_version(checked):
    for one, expected in (
        (checked("kill:chief/leader", mode="kept"), (["keeper", "chief"], "1.5", 2, 7)),
        (checked(), ([], "", 1, 5)),
    ):
        claims = driver_of(one.plan).claims(one.plan)
        assert (one.topology.further_roles, one.plan.cluster.version, claims.copies, claims.election_s) == expected


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ({"mode": "kep"}, "kept"),
        ({"mode": "kept", "version": "1.1"}, "needs version 1.2"),
        ({"roles": {"keeper": 1}}, "no further role"),
        ({"fault": "kill:chief/leader"}, "chief"),
    ],
)
def test_what_a_mode_lacks_is_refused(checked, keys, words):
    with pytest.raises(PlanError, match=words):
        checked(**keys)


def test_a_subclass_keeps_its_changes_in_an_inherited_mode(checked):
    plan = checked().plan

    class Mine(type(driver_of(plan).system_file(plan).system)):
        start_s = 99

    system = system_in_mode(Mine(), "kept")
    assert (system.start_s, system.election_s) == (99, 7)


@pytest.mark.parametrize(("word", "node"), [("chief/leader", "b"), ("chief", "b"), ("leader", "a"), ("follower", "b")])
def test_the_active_broker_of_a_hosted_role_need_not_lead_the_partition(word, node):
    roles = {
        "a": RoleReport("a", "a", "g", Role.MASTER, hosted=Part("chief", Role.SLAVE)),
        "b": RoleReport("b", "b", "g", Role.SLAVE, hosted=Part("chief", Role.MASTER)),
    }
    assert resolve(word, roles, random.Random(0)) == (node,)
