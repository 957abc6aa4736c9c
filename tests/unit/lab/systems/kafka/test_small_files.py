"""The settings by which a search lets Kafka's logs roll."""

import pytest

from lab.plan.aging_table import ROLLED_FILE
from lab.plan.planfile import build_plan
from lab.systems import driver_of


@pytest.mark.parametrize(("broker", "rolls_by_time"), [({}, True), ({"log.roll.hours": 1}, False)])
def test_a_written_age_of_segments_is_not_overridden(broker, rolls_by_time):
    plan = build_plan({"cluster": {"system": "kafka"}, "broker": broker}, "")
    sign = driver_of(plan).aging_signs(plan)[ROLLED_FILE]
    assert ("log.roll.ms" in sign.smaller_files) == rolls_by_time
