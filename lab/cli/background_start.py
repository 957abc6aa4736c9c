"""Carries out `lab up`: starts a cluster that runs in the background, and says how to use it."""

import contextlib
import re
from pathlib import Path
from typing import Final

from checkers.text.passwords import masked_command
from lab.apps.background.startup import start_cluster, with_spare_hosts
from lab.apps.control.cluster_requests import GetStatus, LocateHost
from lab.apps.control.control_socket import ask
from lab.apps.control.load_requests import StartLoad
from lab.cli.background_cluster import status_text, still_running_text
from lab.cli.options.plan_with_options import tables_of
from lab.hosts.privileges.sudo_user import lab_command, typed_command
from lab.interrupts import sigterm_as_interrupt
from lab.show import progress_display
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.machine import refuse_lacking
from lab.stages.checking.options import RunOptions
from lab.stages.foreign_programs import render_foreign_programs

_ROUTES_USAGE: Final = """
These addresses exist inside the lab only. A program reaches them from one of its hosts, where NAMESRV_ADDR is set:
  lab exec {client} mqadmin clusterList
  lab exec {client} YOUR-PROGRAM
Inject a fault: `lab inject kill:master` (`lab faults` lists all). Heal it: `lab heal`. Stop the cluster: `lab down`."""

_USAGE: Final = """
These addresses exist inside the lab only. A program reaches them from one of its hosts:
  lab exec {client} YOUR-PROGRAM
It gets the variables {variables}.
Inject a fault: `lab inject kill:leader` (`lab faults` lists all). Heal it: `lab heal`. Stop the cluster: `lab down`."""

_WITH_LOAD: Final = """
The lab's clients are running. `lab inject idle` stops the producers, and `lab down` prints the verdict."""


def bring_up(path: Path | None, options: RunOptions, out: Path, *, with_load: bool = False) -> str:
    """Start a background process with a cluster, wait until the cluster serves, and return its status and usage."""
    checked = check_tables(*tables_of(path, options), with_spare_hosts)
    refuse_lacking(checked.plan)
    topology = checked.topology
    before = still_running_text(out)
    show = progress_display()
    for sentence in (*render_foreign_programs(checked.plan, watched=with_load), *checked.about_services):
        show.line(sentence)
    show.line(f"starting {topology.size_text()}")
    with contextlib.closing(show), sigterm_as_interrupt(), start_cluster(checked, out) as folder:
        location = ask(folder, LocateHost(topology.clients[0]))
        for warning in location.warnings:
            show.line(warning)
        if with_load:
            show.line(f"load begins: {checked.plan.load.rate} {checked.plan.load.declared.unit}/s")
            for line in ask(folder, StartLoad(command=masked_command(typed_command()))).lines:
                show.line(line)
        usage = (_ROUTES_USAGE if location.has_routes else _USAGE).format(
            client=topology.clients[0], variables=", ".join(location.environment)
        )
        usage += _WITH_LOAD if with_load else ""
        usage = re.sub(r"lab (exec|inject|heal|down)", lambda match: " ".join(lab_command(match[1])), usage)
        return f"{status_text(ask(folder, GetStatus()))}\n{usage}{before}"
