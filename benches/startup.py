"""Carries out one short run and prints its timings as JSON: `python -m benches.startup FOLDER`.

Times count from the start of this process, as for a user who types the command.
"""

import json
import sys
import time
from pathlib import Path

import click
import psutil

lazy from lab.plan.mistakes import ParsedToml
lazy from lab.run import run_plan
lazy from lab.stages.checking.checked_plan import check_tables


def main(folder: Path) -> None:
    """Run the demo's topology for the shortest load, and print the time of the first acknowledged message."""
    began = time.monotonic() - (time.time() - psutil.Process().create_time())
    checked = check_tables(
        {
            "name": "startup",
            "seed": 1,
            "time_limit": "10s",
            "cluster": {"namesrvs": 3, "groups": 2, "replicas": 2},
            "master": {"brokerRole": "SYNC_MASTER"},
            "nemesis": {"faults": ["kill:one"], "count": 1},
        },
        ParsedToml("bench"),
    )
    result = run_plan(checked, folder, began=began)
    timings = result.timings
    click.echo(
        json.dumps(
            {"first_ack_s": timings.first_ack, "tear_down_s": timings.tear_down, "verdict": result.verdict.valid.word}
        )
    )


if __name__ == "__main__":
    main(Path(sys.argv[1]))
