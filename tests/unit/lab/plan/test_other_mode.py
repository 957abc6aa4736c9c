"""`--mode` fits a plan of another mode as `--vary mode=…` does."""

from pathlib import Path

import pytest

from lab.cli.options.plan_with_options import plan_of
from lab.errors import PlanError
from lab.stages.checking.options import RunOptions

PLAN = """
[cluster]
mode = "master-slave"
replicas = 2
[broker]
brokerRole = "SYNC_MASTER"
inSyncReplicas = 2
maxMessageSize = 100000
[[fault]]
kind = "destroy:master"
at = "5s"
[[fault]]
kind = "promote:slave"
at = "8s"
"""


@pytest.fixture
def path(tmp_path) -> Path:
    (tmp_path / "plan.toml").write_text(PLAN)
    return tmp_path / "plan.toml"


def test_the_settings_and_promotions_of_the_plans_own_mode_are_left_out(path):
    plan = plan_of(path, RunOptions(mode="dledger"))
    assert dict(plan.broker) == {"maxMessageSize": 100000}
    assert [step.kind for step in plan.fault] == ["destroy:master"]


def test_the_same_mode_keeps_them(path):
    plan = plan_of(path, RunOptions(mode="master-slave"))
    assert (len(plan.broker), len(plan.fault)) == (3, 2)


def test_a_setting_of_the_command_line_is_still_refused(path):
    with pytest.raises(PlanError, match="inSyncReplicas"):
        plan_of(path, RunOptions(mode="dledger", settings=("inSyncReplicas=2",)))
