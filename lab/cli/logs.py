"""The command `lab logs`, which prints the logs of a node of a running cluster or a finished run."""

import contextlib
from pathlib import Path

import click

from lab.cli.console import out_option, parse_time
lazy from lab.apps.control.control_socket import running_clusters
lazy from lab.stages.results.node_output import ALL_NODES, is_client, merged_log_lines, node_log_lines
lazy from lab.stages.results.run_folders import is_running, require_run


@click.command()
@click.argument("node")
@click.argument("run", required=False)
@click.option("-f", "--follow", is_flag=True, help="Also print new lines, until Ctrl-C or the end of the cluster.")
@click.option("--at", metavar="TIME", help="Print only the lines within 5 s of this time of a finished run.")
@out_option
def logs(node: str, run: str | None, follow: bool, at: str | None, out: Path) -> None:
    """Print what a node, such as broker-a-0, has logged since its first start.

    Without RUN, it is a node of the newest cluster of `lab up` that still runs, or else of the latest run.
    The NODE `all` merges the logs of all nodes and clients of a finished run by time.
    """
    try:
        moment = None if at is None else parse_time("--at", at).ns
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--at") from None
    is_merged = node == ALL_NODES or at is not None
    if is_merged and follow:
        raise click.UsageError("--follow needs one node, and does not go with --at")
    folder = None if run or is_merged else next(running_clusters(out), None)
    if folder is None:
        folder = require_run(run or "latest", out)
        if not run:
            reason = "" if is_merged else "no cluster of `lab up` runs, so "
            click.echo(f"lab: {reason}this is from {folder.path}", err=True)
    if is_merged or (not follow and is_client(folder, node)):
        lines = merged_log_lines(folder, node, moment, lambda text: click.echo(f"lab: {text}", err=True))
    else:
        lines = node_log_lines(folder, node, lambda: follow and is_running(folder))
    with contextlib.suppress(KeyboardInterrupt, BrokenPipeError):
        for line in lines:
            click.echo(line)
