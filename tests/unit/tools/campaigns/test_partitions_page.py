"""A cell of the vendors' partition matrix shows its worst run."""

import pytest

from lab.batch.partitions.figures import Figures, Outage
from lab.stages.results.outcome import Outcome
from tools.campaigns.partitions import Call, Run, plain_words, render_section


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


@pytest.mark.parametrize(
    ("lost", "sends", "words"),
    [
        (0, Outage(), ["kept serving"]),
        (0, Outage(9.7), ["down for 10 s"]),
        (0, Outage(44.0, stops=True, is_partial=True), ["partly down during the cut"]),
        (1402, Outage(90.0, stops=True, is_endless=True), ["lost 1,402 messages", "not back after the healing"]),
        (0, None, ["sends not measured"]),
    ],
)
def test_a_run_is_told_by_its_losses_and_its_time_without_sends(lost, sends, words):
    run = Outcome(lost=lost)
    figures = Figures(
        runs=[run], shown=run, sends=sends, deliveries=None, single_copies=0, failover=None, is_unfinished=False
    )
    assert list(plain_words(figures)) == words
