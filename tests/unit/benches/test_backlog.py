"""The benchmark of a broker with large backlogs, at a small size."""

import json

import pytest
from click.testing import CliRunner

from benches.backlog import BENCH


@pytest.mark.thorough
def test_every_phase_is_measured_in_processor_time_and_wall_time():
    words = ["--size", "20", "--runs", "1", "--only", "halves,unacknowledged,filtered,timers", "--out", "-"]
    done = CliRunner().invoke(BENCH.command(), words)
    figures = {row["name"]: row for row in json.loads(done.stdout)["figures"]}
    assert len(figures) == 2 * 10
    assert figures["half messages, restart: CPU time"]["value"] > 0
    assert figures["filtered messages, pull: wall time"]["compared_to"].endswith("s for 200")
