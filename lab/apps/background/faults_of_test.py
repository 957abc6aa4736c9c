"""Asks the background process to inject and heal a Python test's faults, and records their times for its report."""

import time
from collections.abc import Sequence
from functools import partial

from checkers.programs.faults import FaultTimes
from checkers.results.risk import Hit
from lab.apps.background.background_process import BackgroundProcess
from lab.apps.background.experiment import Experiment
from lab.apps.background.single_fault import ArmedFault, Fault
from lab.apps.control.fault_requests import Arm, AwaitArmed, Heal, Inject, InjectIntoPrograms, Injection
from lab.apps.program_faults.program_targets import (
    PARTITION,
    checked_action,
    isolation_of,
    program_fault_phrase,
    split_client_fault,
)
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.program import Program
from lab.errors import PlanError, UnprovenError
from nemesis.effects import Effect
from nemesis.vocabulary import effects_of


class FaultsOfTest:
    """The faults of one recording. Its methods raise PlanError for a refusal, and UnprovenError if the cluster's state
    does not prove their effect."""

    def __init__(self, process: BackgroundProcess, recording: ApplicationRecording, experiment: Experiment) -> None:
        self._process = process
        self._recording = recording
        self._experiment = experiment
        self._all_healed_at_ns = 0  # when all faults were last healed

    def inject(self, spec: str, programs: Sequence[Program]) -> Fault:
        """Inject the fault `spec`, such as "kill:leader", and return the handle that heals it.

        It hits the given `programs` of the user, or else the cluster. A spec such as "kill:client-1" hits the user's
        programs on that host, unless only the lab's own load is running.
        """
        self._experiment.refuse_after_verdict()  # raises PlanError if the run is already judged
        if programs:
            return self._hit_programs(spec, programs)
        client_fault = None if self._only_load_runs() else split_client_fault(spec)
        if client_fault is None:
            return self._hit_cluster(spec)
        action, hosts = client_fault  # such as "kill" and ["client-1"]
        hosted = self._programs_on(hosts, action)  # raises PlanError if a host has none
        return self._hit_programs(action, hosted)

    def _only_load_runs(self) -> bool:
        """Return whether the lab's own load is running, and none of the user's programs."""
        return self._experiment.has_load and all(program.ended for program in self._recording.programs)

    def _hit_programs(self, action: str, programs: Sequence[Program]) -> Fault:
        """Kill, pause or isolate programs, and record that. Raises PlanError unless this cluster has spawned them."""
        if any(program not in self._recording.programs for program in programs):
            raise PlanError("after the fault, name programs that spawn() of this cluster has returned")
        asked_ns = time.monotonic_ns()
        injection = self._inject_into_programs(checked_action(action), programs)
        return self._recorded_fault(injection, programs, asked_ns)

    def _hit_cluster(self, spec: str) -> Fault:
        """Inject a fault into the cluster, and record it, also for the plan that replays the test."""
        asked_ns = time.monotonic_ns()
        for program in self._recording.programs if effects_of(spec).has(Effect.DISCONNECTS_DATABASE) else ():
            program.may_return = True  # it may crash, and is then started again
        injection = self._process.ask(Inject(spec))
        self._experiment.note_fault(spec)
        return self._recorded_fault(injection, programs=(), asked_ns=asked_ns)

    def arm(self, spec: str) -> ArmedFault:
        """Start a fault that waits for its trigger (`when=…`), and return at once with a handle to await it."""
        self._experiment.refuse_after_verdict()  # raises if the test has already been judged
        asked_ns = time.monotonic_ns()
        fault_id = self._process.ask(Arm(spec)).id
        self._experiment.note_fault(spec)
        armed = ArmedFault(partial(self._await_armed, fault_id, asked_ns))
        self._experiment.armed.append(armed)
        return armed

    def _await_armed(self, fault_id: str, asked_ns: int) -> Fault:
        """Wait until a fault that was set to fire at a trigger (armed) has been injected; record and return it.

        `asked_ns` is when the test requested the fault.
        """
        injection = self._process.ask(AwaitArmed(fault_id))
        return self._recorded_fault(injection, programs=(), asked_ns=asked_ns)  # it hits none of the user's programs

    def heal_all(self) -> None:
        """Heal all open faults, the newest first. Raises UnprovenError if the cluster's state does not confirm that."""
        healing = self._process.ask(Heal())
        self.note_all_healed()  # even without a proof, the faults are no longer open
        self._refresh_program_processes()  # the healing restarts killed programs
        if not healing.proven:
            message = healing.no_effect or f"not all faults are proven to be healed: {healing.said}"
            raise UnprovenError(message)

    def note_all_healed(self) -> None:
        """Record the present time as the end of all open faults."""
        self._all_healed_at_ns = time.monotonic_ns()
        for fault in self._recording.faults:
            fault.healed_ns = fault.healed_ns or self._all_healed_at_ns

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
        entry = self._entry_for(injection, programs, asked_ns)
        self._recording.faults.append(entry)
        if not injection.proven:
            raise UnprovenError(f"the fault is not proven to have taken effect: {injection.said}")
        return Fault(self._process.folder, entry, self._refresh_program_processes, injection.targets)

    def _entry_for(self, injection: Injection, programs: Sequence[Program], asked_ns: int) -> FaultTimes:
        """Convert the cluster's report of an injected fault into an entry of the test's recording.

        `programs` are the user's applications that it hit, if any. `asked_ns` is when the test requested it.
        """
        description_with_relative_paths = injection.done.replace(f"{self._process.folder.path}/", "")
        return FaultTimes(
            id=injection.id,
            spec=injection.spec,
            phrase=program_fault_phrase(injection.spec),
            done=description_with_relative_paths,
            lasts=injection.lasts,  # whether it is permanent
            at_ns=injection.t_ns,
            asked_ns=asked_ns,
            healed_ns=self._healing_time_ns(injection),
            programs=tuple(program.name for program in programs),
            hit=Hit.CLIENTS if programs else Hit[injection.hit],
            misses_replicas=injection.misses_replicas,  # it hit only brokers without a replica of the topic
        )

    def _healing_time_ns(self, injection: Injection) -> int | None:
        """Return the end time to record for a newly reported fault; None if it is permanent or still active.

        A fault with a trigger may be healed before the test asks for its result. Its end is then estimated as the time
        at which the test last healed all faults, or as now if it never has.
        """
        is_permanent = injection.lasts
        if is_permanent or injection.is_open:
            return None
        return self._all_healed_at_ns or time.monotonic_ns()

    def _programs_on(self, hosts: Sequence[str], action: str) -> list[Program]:
        """Return the programs that run on these hosts. Raises PlanError if one of them has none."""
        programs = [program for program in self._recording.programs if program.host in hosts and not program.ended]
        for host in hosts:
            if all(program.host != host for program in programs):
                raise PlanError(
                    f"{host} is not a host on which a program runs: name the program, fault({action!r}, app)"
                )
        return programs

    def _refresh_program_processes(self) -> None:
        """Tell each of the test's programs about a healing, which may have given it a new process."""
        for program in self._recording.programs:
            program.note_healing()
