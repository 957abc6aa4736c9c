"""The shipped plan: all brokers lose their power at once, and what was synced is there afterwards."""

import pytest

from tests.examples import thorough
from tests.live.judged import LIGHT, lab, with_few_polls

pytestmark = pytest.mark.live("private-mounts", "loop-ext4")

SELDOM = ("--set", "flushDiskType=ASYNC_FLUSH", "--set", "flushIntervalCommitLog=5000")
"""So that no cut comes right after a sync."""


@pytest.mark.sample
@pytest.mark.parametrize(
    ("options", "code"),
    [
        pytest.param((), 0, id="synced", marks=[pytest.mark.thorough, pytest.mark.headline]),
        pytest.param(SELDOM, 1, id="not-synced"),
        thorough(("--lever-flaw", "no-power-cut"), 3, id="a-lever-that-lies"),
    ],
)
def test_what_was_synced_outlives_the_power(options, code, tmp_path):
    plan = with_few_polls(tmp_path, "power-loss")
    judged = lab(tmp_path, "run", plan, "--time-limit", "16s", "--namesrvs", "1", *LIGHT, *options)
    assert judged.code == code, str(judged)
    if code == 1:
        assert "flushDiskType=SYNC_FLUSH" in judged.out, "it says what avoids the loss"
    assert list((judged.run / "nodes/broker-a-0/store/commitlog").iterdir()), (
        "stores lie in the run's folder afterwards"
    )
