"""The command line of the benchmarks: `python -m benches NAME`."""

from typing import Final

import click

from benches import (
    against_commit,
    assess,
    backlog,
    checks,
    engine,
    growth,
    history_page,
    large_cluster,
    long_recording,
    monitor,
    nodes,
    proxy,
    rocketmq,
)
from benches.bench import Bench

BENCHES: Final[tuple[Bench, ...]] = (
    nodes.BENCH,
    rocketmq.BENCH,
    proxy.BENCH,
    engine.BENCH,
    checks.BENCH,
    monitor.BENCH,
    large_cluster.BENCH,
    growth.BENCH,
    long_recording.BENCH,
    history_page.BENCH,
    backlog.BENCH,
    assess.BENCH,
    against_commit.BENCH,
)

main: Final = click.Group(
    "benches", {bench.name: bench.command() for bench in BENCHES}, help="Measure a part of brokerlab."
)

if __name__ == "__main__":
    main(prog_name="python -m benches")
