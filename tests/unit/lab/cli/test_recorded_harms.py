"""The first screens of real runs quote the line that decides their harm, or nothing."""

import shlex

import pytest
from click.testing import CliRunner

from benches.quotations.recorded_runs import recorded_runs
from benches.quotations.screens import Rating, first_screen, rating
from checkers.judging.judgement import judge
from checkers.results.verdict import Validity
from lab.cli.main import main
from lab.cli.screens.log_quotations import logs_command, quoted_lines
from lab.recording.rundir import RunDir

pytestmark = pytest.mark.slow
RUNS = {run.name: run for run in recorded_runs()}
WITHOUT_QUOTATION = {"rocketmq-topic-after-namesrv-restart", "rocketmq-dledger-read-only-route", "nats-smaller-payload"}
"""The deciding lines of the first two are routine but for their values, and the third has none."""


@pytest.mark.parametrize("name", [name for name, run in RUNS.items() if run.half == "tuning"])
def test_a_run_quotes_its_deciding_line_or_nothing(name, tmp_path):
    _, quoted = first_screen(RUNS[name].unpack(tmp_path))
    assert rating(RUNS[name], quoted) is (Rating.NOTHING if name in WITHOUT_QUOTATION else Rating.DECIDING)


def test_the_command_in_place_of_quotations_prints_the_deciding_line_of_the_name_server(tmp_path):
    run = RUNS["rocketmq-topic-after-namesrv-restart"]
    screen = CliRunner().invoke(main, ["check", str(run.unpack(tmp_path))]).stdout
    (command,) = (row.removeprefix("logs:") for row in screen.splitlines() if row.startswith("logs:"))
    rows = CliRunner().invoke(main, shlex.split(command)[1:]).stdout.splitlines()
    seconds = [float(row.split()[0]) for row in rows]
    assert any(f"namesrv-1 INFO {run.deciding}" in row for row in rows)
    assert seconds == sorted(seconds)
    assert seconds[-1] - seconds[0] <= 10


def test_an_unknown_run_whose_sends_only_time_out_points_to_the_logs(tmp_path):
    verdict = judge(RunDir(RUNS["rabbitmq-disk-alarm"].unpack(tmp_path)).history)
    assert (verdict.valid, verdict.known_losses) == (Validity.UNKNOWN, ())
    assert 53 < verdict.logs_at_s < 59
    assert verdict.summary.advice
    assert quoted_lines(verdict.summary) or logs_command(verdict.summary)
