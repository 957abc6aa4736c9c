"""`lab assess` on real hosts: from settings to the table, the advice, and the command that repeats a row."""

import json
import shlex
from pathlib import Path

import pytest

from lab.systems.system_files.templates import first_system_file
from tests.live.assessments import assessed
from tests.live.judged import lab
from tests.servers import server_or_skip

pytestmark = pytest.mark.live("private-mounts", "loop-ext4")

PLAN = """cluster = {system = "mine.py", replicas = 1}
load = {hosts = 1}

[broker]
sync = "false"
"""


@pytest.mark.sample
def test_a_system_file_loses_unsynced_messages_and_the_advice_names_its_line(tmp_path):
    (tmp_path / "mine.py").write_text(first_system_file(None))
    (tmp_path / "mine.toml").write_text(PLAN)
    code, result = assessed(tmp_path, str(tmp_path / "mine.toml"), "--only", "power-all,kill-consumer")
    power, consumer = result["rows"]
    assert (code, result["verdict"], power["verdict"]) == (1, "invalid", "invalid")
    assert power["lost"] > 0
    assert power["advice"]["confirmed"]
    ((change, (place,)),) = [(change, change["places"]) for change in power["advice"]["changes"]]
    assert (change["setting"], change["value"], place["line"]) == ("sync", "true", 5)
    assert (consumer["verdict"], consumer["applicable"]) == ("not tried", False)
    advised = result["candidates"][0]["advised_rows"][0]
    assert (advised["verdict"], advised["lost"], advised["promised"]) == ("valid", 0, True)
    assert Path(power["report"]).is_file()
    assert "sync=true" in Path(result["page"]).read_text()


@pytest.mark.thorough
@pytest.mark.headline
def test_nats_survives_a_killed_leader_and_loses_messages_without_power(tmp_path):
    server_or_skip("nats", "2.12.1")
    options = ("--system", "nats", "--version", "2.12.1", "--only", "kill-leader,power-all", "--no-advice")
    code, result = assessed(tmp_path, *options)
    kill, power = result["rows"]
    assert (code, kill["verdict"], kill["lost"], kill["promised"]) == (1, "valid", 0, True)
    assert kill["producers_down_s"][0] > 1, "the fault lasted until another node was elected"
    assert not kill["notes"]
    assert power["lost"] > 0
    assert "sync_interval" in power["reason"]
    assert lab(tmp_path / "again", *shlex.split(power["command"])[1:]).code == 1


@pytest.mark.thorough
@pytest.mark.parametrize("load", ["", 'handling = "2ms"'])
def test_a_restart_meets_messages_in_a_work_queue_however_fast_its_consumers_are(tmp_path, load):
    server_or_skip("nats", "2.12.1")
    cluster = 'cluster = {system = "nats", version = "2.12.1", replicas = 1}'
    (tmp_path / "queue.toml").write_text(f'{cluster}\ntopic = {{retention = "workqueue"}}\n[load]\n{load}\n')
    arguments = (str(tmp_path / "queue.toml"), "--only", "restart")
    (row,) = assessed(tmp_path, *arguments)[1]["rows"]
    assert row["verdict"] == "valid", row
    (fault,) = json.loads((tmp_path / row["report"]).with_name("verdict.json").read_text())["faults"]
    assert fault["backlog"] > 0
    assert "failed or got no answer" in " ".join(row["notes"])
