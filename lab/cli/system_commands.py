"""The command `lab try-system`, which tests a user's own broker driver (a Python "system file") method by method."""

from pathlib import Path
from typing import Any

import click

from lab.cli.console import end, enter_namespace, out_option
from lab.errors import ExitCode
from lab.plan.system_names import SHIPPED_SYSTEMS, is_system
lazy from lab.cli.options.plan_with_options import tables_of
lazy from lab.cli.system_trial import WrongMethodError, has_idle_consumer, try_contract
lazy from lab.show import progress_display
lazy from lab.stages.checking.checked_plan import check_tables
lazy from lab.stages.checking.options import RunOptions

HELP = f"""\
Try each method of a system file: start, create, send, read, consume, kill the leader, read again.

Name the file, a shipped system ({", ".join(SHIPPED_SYSTEMS)}), or a plan that uses one. Exit code 1 means that a
method is wrong; the output names it.
"""


@click.command("try-system", help=HELP)
@click.argument("system", metavar="FILE.py|SYSTEM|PLAN")
@click.option("--version", help="The system's release.")
@click.option("--mode", help="The system's topology, such as master-slave, dledger or zookeeper.")
@click.option("--replicas", type=int, metavar="N", help="Nodes (3 by default).")
@click.option("--workload", metavar="NAME|FILE.py", help="Try this workload's operations in place of messages.")
@click.option("--set", "settings", multiple=True, metavar="KEY=VALUE", help="A setting of the system file.")
@out_option
def try_system(system: str, out: Path, **options: Any) -> None:
    """Try a system file, and end with the exit code of the trial."""
    enter_namespace()
    if is_system(system):
        tables, source = tables_of(None, RunOptions(system=system, **options))
    else:
        tables, source = tables_of(Path(system), RunOptions(**options))
    without_faults = {key: value for key, value in tables.items() if key not in ("fault", "nemesis")}
    show = progress_display()
    try:
        checked = check_tables(without_faults, source)
        if has_idle_consumer(checked.plan):
            load = {**without_faults.get("load", {}), "workload": "queue", "handling": "0s", "consumers": 1}
            checked = check_tables({**without_faults, "load": load}, source)
        try_contract(checked, out, show)
    except WrongMethodError as error:
        end(ExitCode.INVALID, f"wrong: {error}")
    finally:
        show.close()
    end(ExitCode.VALID, "ok: the system file keeps the contract")
