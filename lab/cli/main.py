"""The command `lab` with all its subcommands, and their order in `lab --help`."""

from collections.abc import Mapping
from typing import Final

import click

from lab.cli.console import LazyCommands, Overview
lazy from lab.version import VERSION, commit

MODULES: Final = {
    "assess": "assess",
    "audit": "audit",
    "audit_log": "audit-log",
    "bisect": "bisect",
    "cluster_commands": "up status inject heal promote exec down serve admin",
    "defects": "defects",
    "docs": "docs",
    "export": "export",
    "fetch": "fetch",
    "logs": "logs",
    "machine_commands": "doctor clean",
    "monitor": "monitor",
    "plan_commands": "new faults",
    "run_commands": "run check show report replay",
    "search": "search",
    "shrink": "shrink",
    "stored_run_commands": "runs compare open",
    "system_commands": "try-system",
    "suite_commands": "scenario drills suite ci",
    "try_command": "try",
}
"""The modules of this package that have commands, with the names of their commands."""

SECTIONS: Final[Mapping[str, Mapping[str, str]]] = {
    "Start here": {
        "run": "Run an experiment: a plan with load, faults and a verdict",
        "audit": "In seconds: find the risks in your configuration files",
        "assess": "In minutes: break that cluster, and try what to change",
        "drills": "What happens when a part of RocketMQ fails: measured answers",
        "docs": "Read the manual, also a chapter that a message names",
    },
    "Prepare experiments": {
        "new": "Write a commented plan, or an example deployment",
        "faults": "What can be broken, with an example each",
        "search": "Search for lost messages, on real servers or in simulation",
        "try-system": "Try each method of a system file for your own broker",
    },
    "Read results": {
        "runs": "List the assessments and runs, with their verdicts",
        "show": "All tables of a run, one check in full, or one message",
        "export": "A row for each message of a run, as CSV or JSON lines",
        "open": "Show the latest assessment or run in the browser",
        "compare": "What differs between two runs: settings, then results",
        "check": "Judge a run again, or any stored history",
        "report": "Judge a run again, and rewrite its report.html",
        "replay": "Run a stored run's plan again, with its seed",
        "shrink": "Find the smallest plan that still fails as a run did",
        "bisect": "Find the first release that fails as a run did",
    },
    "Test your own program": {
        "try": "Run your program while brokers fail, and find lost messages",
        "audit-log": "Find lost messages: a producer's log against a consumer's",
        "ci": "Run plans in a pipeline: JUnit XML, Markdown, annotations",
        "defects": "Try the known defects of a broker on your build of it",
    },
    "Break a cluster by hand": {
        "up": "Start a cluster in the background",
        "status": "The nodes with their state and role, and the active faults",
        "logs": "What a node has logged, also in a finished run",
        "exec": "Run a command, such as mqadmin, on one of its hosts",
        "inject": "Inject a fault now",
        "heal": "Heal one fault, or all",
        "promote": "Make a follower the leader of its group",
        "down": "Stop it; after `up --load`, judge the run",
    },
    "For RocketMQ only": {
        "monitor": "Watch a cluster that runs elsewhere; reads only",
        "admin": "Administer a cluster with the subcommands of mqadmin",
        "scenario": "List or run the plans that have an expected verdict",
        "suite": "Run all scenarios or all drills, and write a table",
    },
    "This machine": {
        "fetch": "Download a server and its client library; list the cache",
        "doctor": "Try out what it can do",
        "clean": "Remove what labs that were killed left behind",
    },
}
"""The sections of `lab --help`, in the order in which new users need the commands."""


def _print_version(context: click.Context, _: click.Parameter, is_wanted: bool) -> None:
    if is_wanted and not context.resilient_parsing:
        click.echo(f"lab, version {VERSION} (commit {commit()})")
        context.exit()


@click.group(
    cls=Overview,
    commands=LazyCommands(MODULES),
    sections=SECTIONS,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)
@click.option(
    "--version", is_flag=True, is_eager=True, expose_value=False, callback=_print_version,
    help="Show the version and the commit, and exit.",
)  # fmt: skip
def main() -> None:
    """Find out which failures make a message broker lose acknowledged messages, and what prevents that.

    \b
    lab run cut-destroy-promote --set brokerRole=ASYNC_MASTER
    lab open                           # the report of that run
    lab new --example rocketmq conf    # or take your own files
    lab audit conf

    `lab COMMAND --help` lists the options of a command.
    """
