"""Rolls on real hosts, with a system file of several versions. The three runs mostly wait, so they go on at once."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.live.judged import lab

pytestmark = pytest.mark.live

PLAN = f"""
time_limit = "10s"
cluster = {{system = "{Path(__file__).with_name("versioned_system.py")}", replicas = 2, version = "1.0"}}
load = {{rate = 30, clients = 4, hosts = 1, readers = 0}}
drain = {{ready_for = "1s"}}
"""
SLOW = "broker = {catch_up = 3}\n"
RUNS = {
    "sound": (SLOW + 'fault = [{kind = "roll,version=1.1", at = "2s"}]', ()),
    "impatient": (SLOW + 'fault = [{kind = "roll,version=1.1,wait=port", at = "2s"}]', ()),
    "no way back": ("", ("--upgrade-to", "2.0")),
}


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    folders = {name: tmp_path_factory.mktemp("roll") for name in RUNS}

    def run(name):
        (plan := folders[name] / "plan.toml").write_text(PLAN + RUNS[name][0])
        return lab(folders[name] / "runs", "run", str(plan), *RUNS[name][1])

    with ThreadPoolExecutor(len(RUNS)) as pool:
        return dict(zip(RUNS, pool.map(run, RUNS), strict=True))


def test_rolls_of_a_system_file(runs):
    """One test for all, so that parallel workers do not repeat the runs."""
    sound = runs["sound"]
    assert sound.code == 0, str(sound)
    steps = sound.verdict["faults"]
    assert [step["targets"] for step in steps] == [["broker-a-1"], ["broker-a-0"]]
    assert [step["evidence"]["heal"][step["targets"][0]]["version"] for step in steps] == ["1.1", "1.1"]

    impatient = runs["impatient"]
    assert impatient.code == 1, str(impatient)
    assert [cause["name"] for cause in impatient.verdict["causes"]] == ["came-back-empty"], str(impatient)
    assert "The roll waited only for open ports: it stopped broker-a-0" in " ".join(impatient.verdict["why"])

    upgrade = runs["no way back"]
    assert upgrade.code == 1, str(upgrade)
    assert upgrade.verdict["why"][:3] == [
        "broker-a-1 did not start with 1.0 after it had run 2.0 (exit code 1).",
        "Its log says: fatal: cannot read a store of format 2",
        "Forward from 1.0 to 2.0: valid. Back to 1.0: invalid.",
    ]
    assert (upgrade.verdict["lost"], upgrade.verdict["undecided"]) == (0, 0)
