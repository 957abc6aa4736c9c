"""A marked secret with which real servers run reaches neither the screen nor any result."""

import pytest

from lab.errors import SetupError
from lab.plan.planfile import tables_text
from lab.systems.registry import driver_named
from tests.live.judged import lab
from tests.marked_secrets import SECRET, SERVER_SECRETS, cluster_table, marked_files, marked_lines
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.thorough]


@pytest.mark.parametrize(("system", "key"), SERVER_SECRETS.items())
def test_an_assessment_and_its_runs_show_no_secret(system, key, tmp_path):
    cluster = cluster_table(system) | {"replicas": 1}
    try:
        driver_named(system).download().fetch(cluster["version"], ())
    except SetupError as error:
        pytest.skip(f"this machine lacks the server {system}: {error}")
    (plan := tmp_path / "plan.toml").write_text(tables_text({"cluster": cluster, "broker": {key: SECRET}}))
    options = ("--only", "power-all", "--no-advice", "--no-latency", "--set", f"{key}={SECRET}-2")
    judged = lab(tmp_path, "assess", str(plan), *options)
    assert judged.code in (0, 1), str(judged)
    assert list(tmp_path.rglob("report.html"))
    assert (marked_lines(judged.out + judged.err), marked_files(tmp_path)) == ([], {})


def test_a_secret_that_a_server_refuses_in_a_roll_and_quotes_in_its_log_is_not_shown(tmp_path):
    server_or_skip("valkey")
    roll = f"roll:follower,set=primaryauth=two {SECRET}"
    judged = lab(tmp_path, "run", "--system", "valkey", "--time-limit", "15s", "--rate", "50", "--nemesis", roll)
    assert judged.code == 1, str(judged)
    assert any(SECRET in path.read_text() for path in judged.run.glob("nodes/*/stderr"))
    assert (marked_lines(judged.out + judged.err), marked_files(tmp_path)) == ([], {})
