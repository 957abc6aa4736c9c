"""Has the background process inject and heal a test's faults, and adds their times to the test's recording."""

import time
from collections.abc import Sequence

from checkers.programs.faults import FaultTimes
from checkers.risk import Hit
from lab.cluster_server.background_process import BackgroundProcess
from lab.cluster_server.experiment import Experiment
from lab.cluster_server.single_fault import ArmedFault, Fault
from lab.control.fault_requests import Arm, AwaitArmed, Heal, Inject, InjectIntoPrograms, Injection
from lab.errors import PlanError, UnprovenError
from lab.programs.application_report import ApplicationRecording
from lab.programs.program import Program
from lab.programs.program_targets import PARTITION, checked_action, isolation_of, split_client_fault


class FaultsOfTest:
    """The faults of one recording. Its methods raise PlanError for a refusal, and UnprovenError if the cluster's state
    does not prove their effect."""

    def __init__(self, process: BackgroundProcess, recording: ApplicationRecording, experiment: Experiment) -> None:
        self._process = process
        self._recording = recording
        self._experiment = experiment
        self._healed_ns = 0  # when all faults were last healed

    def inject(self, spec: str, programs: Sequence[Program]) -> Fault:
        """Inject a fault into the user's `programs`, or without any into the cluster, and return it.

        A fault of client hosts hits the programs on them, unless only the lab's own load is running.
        """
        self._experiment.refuse_after_verdict()
        spawned = self._recording.programs
        only_load_runs = self._experiment.has_load and all(program.ended for program in spawned)
        if not programs and not only_load_runs and (client_fault := split_client_fault(spec)):
            spec, hosts = client_fault
            programs = self._programs_on(hosts, spec)
        if any(program not in spawned for program in programs):
            raise PlanError("after the fault, name programs that spawn() of this cluster has returned")
        asked_ns = time.monotonic_ns()
        if programs:
            injection = self._inject_into_programs(checked_action(spec), programs)
        else:
            injection = self._process.ask(Inject(spec))
            self._experiment.note_fault(spec)
        return self._recorded_fault(injection, programs, asked_ns)

    def arm(self, spec: str) -> ArmedFault:
        """Start a fault that waits for its trigger (`when=…`), and return at once with a handle to await it."""
        self._experiment.refuse_after_verdict()
        asked_ns = time.monotonic_ns()
        fault_id = self._process.ask(Arm(spec)).id
        self._experiment.note_fault(spec)
        armed = ArmedFault(lambda: self._recorded_fault(self._process.ask(AwaitArmed(fault_id)), (), asked_ns))
        self._experiment.armed.append(armed)
        return armed

    def heal_all(self) -> None:
        """Heal all open faults, the newest first."""
        healing = self._process.ask(Heal())
        self.note_all_healed()
        self._follow_restarted_programs()
        if not healing.proven:
            raise UnprovenError(healing.no_effect or f"not all faults are proven to be healed: {healing.said}")

    def note_all_healed(self) -> None:
        """Record the present time as the end of all open faults."""
        self._healed_ns = time.monotonic_ns()
        for fault in self._recording.faults:
            fault.healed_ns = fault.healed_ns or self._healed_ns

    def _inject_into_programs(self, action: str, programs: Sequence[Program]) -> Injection:
        """Kill or pause the programs, or for a partition isolate their hosts; return the result."""
        if action == PARTITION:
            return self._process.ask(Inject(isolation_of([program.host for program in programs])))
        names = list(dict.fromkeys(program.name for program in programs))
        injection = self._process.ask(InjectIntoPrograms(action, names))
        for program in programs:
            if program.name in injection.killed:
                program.note_kill()
        return injection

    def _recorded_fault(self, injection: Injection, programs: Sequence[Program], asked_ns: int) -> Fault:
        """Add an injection, requested at `asked_ns`, to the test's recording, and return the handle that heals it.

        Raises UnprovenError, after recording it, if its effect is not proven.
        """
        folder = self._process.folder
        description = injection.done.replace(f"{folder.path}/", "")
        times = FaultTimes(
            injection.id, injection.spec, description, injection.lasts, injection.t_ns, asked_ns=asked_ns
        )
        times.programs = tuple(program.name for program in programs)
        times.hit = Hit.CLIENTS if programs else Hit[injection.hit]
        times.misses_replicas = injection.misses_replicas
        is_permanent = injection.lasts
        is_already_healed = not is_permanent and not injection.is_open
        if is_already_healed:
            times.healed_ns = self._healed_ns or time.monotonic_ns()
        self._recording.faults.append(times)
        if not injection.proven:
            raise UnprovenError(f"the fault is not proven to have taken effect: {injection.said}")
        return Fault(folder, times, self._follow_restarted_programs, injection.targets)

    def _programs_on(self, hosts: Sequence[str], action: str) -> list[Program]:
        """Return the programs that run on these hosts. Raises PlanError if one of them has none."""
        programs = [program for program in self._recording.programs if program.host in hosts and not program.ended]
        for host in hosts:
            if all(program.host != host for program in programs):
                raise PlanError(
                    f"{host} is not a host on which a program runs: name the program, fault({action!r}, app)"
                )
        return programs

    def _follow_restarted_programs(self) -> None:
        """Tell each of the test's programs about a healing, which may have given it a new process."""
        for program in self._recording.programs:
            program.note_healing()
