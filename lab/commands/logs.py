"""The command `lab logs`."""

import contextlib
from pathlib import Path

import click

from lab.commands.console import out_option


@click.command()
@click.argument("node")
@click.argument("run", required=False)
@click.option("-f", "--follow", is_flag=True, help="Also print new lines, until Ctrl-C or the end of the cluster.")
@out_option
def logs(node: str, run: str | None, follow: bool, out: Path) -> None:
    """Print what a node, such as broker-a-0, has logged since its first start.

    Without RUN, it is a node of the newest cluster of `lab up` that still runs, or else of the latest run.
    """
    from lab.control.control_socket import running_clusters
    from lab.finished_runs.listing import is_running
    from lab.finished_runs.node_output import node_log_lines
    from lab.finished_runs.run_folders import require_run

    folder = None if run else next(running_clusters(out), None)
    if folder is None:
        folder = require_run(run or "latest", out)
        if not run:
            click.echo(f"lab: no cluster of `lab up` runs, so this is from {folder.path}", err=True)
    with contextlib.suppress(KeyboardInterrupt, BrokenPipeError):
        for line in node_log_lines(folder, node, lambda: follow and is_running(folder)):
            click.echo(line)
