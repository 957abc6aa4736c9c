"""The checks of a plan find its system file beside the plan, and reading a stored plan executes nothing."""

import pytest

from lab.cli.options.plan_with_options import tables_to_replay
from lab.errors import PlanError
from lab.plan.plan import DIGEST_KEY
from lab.stages.checking.checked_plan import check_tables, plan_of_tables
from tests.unit.lab.systems.system_files.in_memory import IN_MEMORY

PLAN = f"""
cluster = {{ system = "mine.py" }}
load = {{ workload = "routing", handling = "5ms" }}
fault = [{{ kind = "deploy:roll,filter=paid", at = "10s" }}]
versions = {{ "{DIGEST_KEY}" = "0" }}
"""


def test_only_the_full_check_of_a_changed_filter_loads_the_file(tmp_path):
    (tmp_path / "plan.toml").write_text(PLAN)
    assert plan_of_tables(*tables_to_replay(tmp_path)).cluster.system == str(tmp_path / "mine.py")
    (tmp_path / "mine.py").write_text(IN_MEMORY)
    with pytest.raises(PlanError, match="redelivery_s=None"):
        check_tables(*tables_to_replay(tmp_path))
