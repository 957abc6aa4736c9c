"""The commands on a cluster in the background: `up`, `status`, `inject`, `heal`, `promote`, `exec`, `down`, `admin`."""

import contextlib
import os
import shlex
import sys
from pathlib import Path
from typing import Any, Final

import click

from lab.apps.control.control_socket import newest_cluster, running_clusters
from lab.apps.control.fault_requests import Arm, Heal, Inject
from lab.cli.background_cluster import change_faults, exec_in, newest_status, stop_newest, watched_statuses
from lab.cli.console import RUNS, end, enter_namespace, out_option, verbose_option
from lab.errors import ExitCode, PlanError
from lab.plan.system_names import names_text
from lab.recording.rundir import META
lazy from lab.apps.background.server import serve_folder
lazy from lab.cli.background_start import bring_up
lazy from lab.cli.background_verdict import judge_and_stop
lazy from lab.hosts.privileges import abilities
lazy from lab.show import can_redraw
lazy from lab.stages.checking.options import RunOptions
lazy from lab.stages.tested_cluster.local_infrastructure import FUSE, LIMITS, MACHINES, PRELOAD
lazy from nodes.commands.admin import mqadmin
lazy from nodes.terminal import own_style

CLEAR_SCREEN: Final = "\x1b[H\x1b[J"


@click.command()
@click.argument("plan", required=False, type=click.Path(path_type=Path))
@click.option("--system", help=f"The brokers: {names_text()}.")
@click.option("--version", help="The system's release.")
@click.option("--mode", help="The system's topology, such as master-slave, dledger or zookeeper.")
@click.option("--replicas", type=int, metavar="N", help="Nodes of each broker group, the master included.")
@click.option("--groups", type=int, metavar="N", help="Broker groups.")
@click.option("--namesrvs", type=int, metavar="N", help="Name servers.")
@click.option("--proxies", type=int, metavar="N", help="Proxies for gRPC clients.")
@click.option(
    "--set", "settings", multiple=True, metavar="KEY=VALUE", help="Override a setting of the system; repeatable."
)
@click.option("--load", "with_load", is_flag=True, help="Start the lab's clients, too; `lab down` then judges the run.")
@click.option("--rate", type=int, metavar="N", help="Sends a second; implies --load.")
@click.option("--workload", metavar="NAME|FILE.py", help="What the clients do, as for `lab run`; implies --load.")
@click.option("--disk", metavar="ext4|xfs", help="Give each node a disk of its own, for power cuts and disk faults.")
@click.option("--prepare-for", multiple=True, metavar="FAULT", help="Set up what this fault needs; repeatable.")
@click.option("--file-moments", is_flag=True, help="Watch the nodes' file operations, for faults with when=file:.")
@out_option
def up(plan: Path | None, out: Path, with_load: bool, **options: Any) -> None:
    """Start a cluster for experiments by hand; it runs in the background until `lab down`.

    A plan gives the cluster and the load. Its faults are not injected.
    """
    with_load = with_load or options["rate"] is not None or options["workload"] is not None
    end(ExitCode.VALID, bring_up(plan, RunOptions(**options), out, with_load=with_load))


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print the status as JSON.")
@click.option("--watch", is_flag=True, help="Show it again after each change, until Ctrl-C or `lab down`.")
@out_option
def status(out: Path, as_json: bool, watch: bool) -> None:
    """Show the nodes with their state and role, and the active faults."""
    if not watch:
        end(ExitCode.VALID, newest_status(out, as_json=as_json))
    separator = "" if as_json else "\n"
    with contextlib.suppress(KeyboardInterrupt, BrokenPipeError):
        for text in watched_statuses(out, as_json=as_json):
            is_redrawn = can_redraw(sys.stdout) and not as_json
            click.echo(own_style(CLEAR_SCREEN) + text if is_redrawn else text + separator)


@click.command(context_settings={"allow_extra_args": True})
@click.argument("fault", metavar="FAULT[:TARGET]")
@click.option("--arm", is_flag=True, help="Return as soon as a fault with when= waits for its moment.")
@out_option
def inject(out: Path, fault: str, arm: bool) -> None:
    """Inject a fault now, for example kill:leader or partition:halves.

    A fault that cannot work is refused with exit code 2, and leaves no trace in the run. One that was attempted and
    could not be proven has exit code 3, and makes the run unknown.
    """
    if extra := click.get_current_context().args:
        kind, *parts = [word.strip(":,") for word in (*fault.split(":", 1), *extra)]
        meant = f"{kind}:{','.join(filter(None, parts))}"
        raise PlanError(f"a fault is one word, with a colon before its target: lab inject {shlex.quote(meant)}")
    end(*change_faults(out, Arm(fault) if arm else Inject(fault)))


@click.command()
@click.argument("fault", required=False, metavar="[ID]")
@out_option
def heal(out: Path, fault: str | None) -> None:
    """Heal one fault by its id, or all of them, newest first."""
    end(*change_faults(out, Heal(fault)))


@click.command()
@click.argument("node")
@out_option
def promote(out: Path, node: str) -> None:
    """Make a follower the leader of its group, in a system without automatic failover."""
    end(*change_faults(out, Inject(f"promote:{node}")))


@click.command("exec", context_settings={"allow_interspersed_args": False})
@click.argument("host")
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED)
# Users of docker and kubectl type these two.
@click.option("-i", "--interactive", "--stdin", is_flag=True, expose_value=False, hidden=True, help="Always on.")
@click.option("-t", "--tty", is_flag=True, expose_value=False, hidden=True, help="Always on.")
@out_option
@click.pass_context
def exec_(context: click.Context, out: Path, host: str, command: tuple[str, ...]) -> None:
    """Run a command on a host: lab exec HOST [--] COMMAND. NAMESRV_ADDR leads to the cluster there.

    A host has its own network, processes, ~/store, ~/logs and /tmp/rmqstore. What runs there ends with `lab down`.
    `lab admin` has the subcommands of RocketMQ's mqadmin.
    """
    if command[0].startswith("-") and "--" in command:  # options may stand between the host and "--", as for kubectl
        end_of_options = command.index("--")
        arguments = ["--out", str(out), *command[:end_of_options], "--", host, *command[end_of_options + 1 :]]
        with exec_.make_context("exec", arguments, context.parent) as again:
            out = again.params["out"]
            command = again.params["command"]
    os.umask(context.obj)  # the lab's own umask does not apply to the user's command
    exec_in(out, host, command)


@click.command()
@click.option("--no-verdict", is_flag=True, help="Stop a cluster with load at once, and judge nothing.")
@verbose_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
@out_option
def down(out: Path, no_verdict: bool, verbose: bool, as_json: bool) -> None:
    """Stop the cluster that `lab up` started.

    After `lab up --load`, first heal all faults and read all messages back; then print the verdict, and exit as
    `lab run` does.
    """
    folder = newest_cluster(out)
    if no_verdict or not folder.journal(META).exists():
        end(ExitCode.VALID, stop_newest(out, as_json=as_json))
    end(*judge_and_stop(folder, out, as_json=as_json, verbose=verbose))


@click.command("serve", hidden=True)
@click.argument("folder", type=click.Path(path_type=Path))
@click.option("--owner", metavar="PID-START", help="Stop the cluster when this process ends.")
@click.option("--plan", type=click.Path(path_type=Path), help="Use this plan instead of the one in the folder.")
@click.option("--typed", default="", help="The command that has started the cluster, for advice.")
def serve(folder: Path, owner: str | None, plan: Path | None, typed: str) -> None:
    """The background process of `lab up`."""
    enter_namespace()
    available = [name for name in (FUSE, PRELOAD, LIMITS, MACHINES) if abilities.missing(name) is None]
    serve_folder(folder, owner, available, plan, typed)


@click.command("admin", context_settings={"ignore_unknown_options": True, "help_option_names": []})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def admin(arguments: tuple[str, ...]) -> None:
    """Administer a cluster with the subcommands of RocketMQ's mqadmin: clusterList, topicRoute, updateTopic, …"""
    try:
        mqadmin.main(args=list(arguments), prog_name="lab admin")
    except SystemExit as ended:
        if ended.code == ExitCode.SETUP_FAILED:
            _suggest_exec(arguments)
        raise


def _suggest_exec(arguments: tuple[str, ...]) -> None:
    """Suggest `lab exec` after a failed connection if a cluster of `lab up` runs: only its own hosts can reach it."""
    if any(running_clusters(RUNS)):
        names = ("-n", "--namesrvAddr")  # not needed on a host, where NAMESRV_ADDR is set
        pairs = zip(("", *arguments), arguments, strict=False)
        command = shlex.join(word for previous, word in pairs if previous not in names and not word.startswith(names))
        click.echo(
            f"the cluster of `lab up` can be reached only from its own hosts: lab exec client-1 mqadmin {command}",
            err=True,
        )
