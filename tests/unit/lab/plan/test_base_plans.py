"""A plan with ``based_on`` states only what differs from shipped plans."""

import pytest

from lab.cli.options.plan_with_options import plan_of
from lab.errors import PlanError
from lab.stages.checking.options import RunOptions


def plan_with(folder, text):
    path = folder / "mine.toml"
    path.write_text(text)
    return plan_of(path, RunOptions())


def test_own_keys_replace_those_of_the_base_and_the_others_stay(tmp_path):
    fault = 'fault = [{ kind = "pause:master", at = "3s", for = "2s" }]'
    plan = plan_with(tmp_path, f'based_on = "kill-slave"\nload.rate = 70\n{fault}')
    assert (plan.load.rate, plan.load.operation_timeout.s) == (70, 1.5)
    assert [step.at.s for step in plan.fault] == [3]
    assert (plan.name, plan.text) == ("run", "")


def test_the_later_base_counts(tmp_path):
    assert plan_with(tmp_path, 'based_on = ["kill-slave", "drills/common"]').load.rate == 40
    assert plan_with(tmp_path, 'based_on = ["drills/common", "kill-slave"]').load.rate == 200


def test_an_own_setting_replaces_that_of_the_base_in_another_table(tmp_path):
    plan = plan_with(tmp_path, 'based_on = "kill-slave"\nbroker.brokerRole = "ASYNC_MASTER"')
    assert {**plan.broker, **plan.master}["brokerRole"] == "ASYNC_MASTER"


@pytest.mark.slow
@pytest.mark.parametrize("base", ['"kill-slve"', '"../pyproject"', '"mine.toml"', '"scenarios"', "3", "[[1]]"])
def test_only_shipped_plans_are_bases(tmp_path, base):
    with pytest.raises(PlanError, match=r"mine.toml:2: based_on: .* is not a shipped plan"):
        plan_with(tmp_path, f"seed = 1\nbased_on = {base}")
