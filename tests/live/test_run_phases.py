"""A real run tells its batch which phases have ended. Otherwise it would keep the low CPU priority of its start."""

import pytest

from lab.batch.process import RunProcess
from lab.recording.phases import Phase

pytestmark = pytest.mark.live

PLAN = """time_limit = "10s"
load = {rate = 20, clients = 4, hosts = 1}
fault = [{kind = "pause:slave", at = "1s", for = "1s"}]
"""


def test_a_run_reports_the_phases_that_its_batch_waits_for(tmp_path):
    (tmp_path / "plan.toml").write_text(PLAN)
    with RunProcess(tmp_path / "plan.toml", tmp_path / "runs") as run:
        run.verdict()
        assert {Phase.START, Phase.FAULTS, Phase.RECOVERY} <= run.ended_phases()
