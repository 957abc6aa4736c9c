"""Lists the external commands that a test plan would run and the ports that it would open, to show them beforehand.

Plans are passed on between people: a run's folder contains its plan, and `lab replay` runs that plan again.
"""

import shlex
from collections.abc import Iterator

from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_program_arguments, masked_shell_command
from lab.plan.plan import OWN_MONITOR, Plan, names_folder
from lab.plan.system_names import is_system_file
from lab.stages.checking.checked_plan import check_plan
from lab.systems import driver_of


def render_foreign_programs(plan: Plan, *, watched: bool = True) -> list[str]:
    """Return a notice for the user about each external program that a plan runs, and each port that it opens.

    ``watched`` is False if only the cluster is started. Monitoring and clients do not run then, and are left out.
    """
    return [visible_line(sentence) for sentence in _notice_sentences(plan, is_full_run=watched)]


def render_before_batch(plan: Plan) -> list[str]:
    """Return notices about the external programs, ports and Docker Compose services that a plan uses.

    A batch of runs prints them once at its start, since each run's own output is hidden. Raises PlanError and
    SetupError.
    """
    is_compose_file = driver_of(plan).survey is not None
    # Only the check of the plan reads a compose file's services.
    service_sentences = check_plan(plan).about_services if is_compose_file else ()
    return [*render_foreign_programs(plan), *service_sentences]


def needs_own_machine(plan: Plan) -> bool:
    """Return whether another run at the same time could change the verdict of this plan. That includes each bound: a
    longer outage also means more failed sends and redeliveries."""
    return bool(plan.judge.bounds) or _may_share_resources(plan)


def _may_share_resources(plan: Plan) -> bool:
    """Return whether two runs of a plan at once could collide: the user's commands and code may use fixed paths, and
    a webhook has a fixed port."""
    has_commands = any(_monitor_sentences(plan)) or any(_step_sentences(plan))
    has_code = plan.files or plan.load.has_workload_file or is_system_file(plan.cluster.system)
    return bool(has_commands or has_code or plan.monitor.webhook)


def _notice_sentences(plan: Plan, *, is_full_run: bool) -> Iterator[str]:
    """Yield a sentence for each command, file of code and open port that a plan brings along.

    Only a full run has monitoring and clients; a cluster that is merely started has none.
    """
    if is_full_run:
        yield from _monitor_sentences(plan)
    yield from _step_sentences(plan)
    yield from (f"the plan runs the code in the file {path}" for path in plan.files)
    if is_full_run and plan.monitor.webhook:
        yield f"the plan accepts alerts from other machines at {plan.monitor.webhook}"
    for program in driver_of(plan).foreign_programs(plan):
        yield f"the plan runs {program}"
    yield from _load_sentences(plan, starts_clients=is_full_run)


def _monitor_sentences(plan: Plan) -> Iterator[str]:
    """Yield a sentence about the plan's monitoring command, unless it has none or uses the lab's built-in one."""
    monitor = plan.monitor
    if monitor.command not in ("", OWN_MONITOR):
        frequency = "once, and it stays" if monitor.stays else f"every {monitor.every}"
        yield f"the plan runs a command of its own, {frequency}: {masked_shell_command(monitor.command)}"


def _step_sentences(plan: Plan) -> Iterator[str]:
    """Yield a sentence for each step that runs a command."""
    for step in plan.fault:
        if step.run is not None:
            yield f"the plan runs a command of its own, as a step: {shlex.join(masked_program_arguments(step.run))}"


def _load_sentences(plan: Plan, *, starts_clients: bool) -> Iterator[str]:
    """Yield a sentence for the user's workload file, and one for a Java client that comes from a folder."""
    load = plan.load
    if load.has_workload_file:
        yield f"the plan runs the code in the workload file {load.workload}"
    if starts_clients and load.client == "java" and load.client_version and names_folder(load.client_version):
        yield f"the plan runs the client in the folder {load.client_version}"
