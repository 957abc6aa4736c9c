"""A cell of the vendors' partition matrix shows its worst run."""

import pytest

from tools.campaigns.partitions import Call, Run, render_section


@pytest.mark.parametrize(
    ("better", "worse", "shown"),
    [
        ({"verdict": "valid", "outage_s": 9.0}, {"verdict": "valid", "outage_s": 36.0}, "worse"),
        ({"verdict": "valid", "outage_s": 9.0}, {"verdict": "unknown"}, "**unknown**: worse"),
        ({"verdict": "unknown", "outage_s": 9.0}, {"verdict": "invalid"}, "**invalid**: worse"),
        ({"verdict": "invalid", "lost": 3, "outage_s": 9.0}, {"verdict": "invalid", "lost": 4}, "**invalid**: worse"),
    ],
)
def test_a_cell_shows_its_worst_run(better, worse, shown):
    runs = [Run(cut="replication", what_happened="better", **better)] * 2
    runs.insert(1, Run(cut="replication", what_happened="worse", **worse))
    assert f"| `replication` | {shown} |" in render_section({"nats": [Call(took_s=60, cells=[run]) for run in runs]})
