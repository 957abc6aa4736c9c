"""The part of `brokerlab.cluster()` that runs generated load, searches the nodes' logs, and computes the verdict."""

import contextlib
import re
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.programs.observations import Obstacle
from checkers.programs.standstill import RESUME_MIN_S
from lab.apps.background.driven_load import Load, drain_cluster
from lab.apps.background.node_logs import ExpectedLine, Node, NodeLog, expected_line
from lab.apps.background.single_fault import ArmedFault
from lab.apps.control.cluster_requests import FindNode, HostLocation
from lab.apps.control.fault_requests import Disarm
from lab.apps.control.load_requests import StartLoad
from lab.apps.control.program_requests import CommandStep
from lab.apps.control.request import Ask
from lab.apps.programs.application_report import test_and_command
from lab.apps.programs.finishing import record_stores
from lab.apps.programs.flows_of_test import finish_programs_of_test
from lab.apps.programs.program_cluster import ProgramCluster
from lab.apps.programs.program_output import compiled
from lab.apps.programs.reporter import Reporter
from lab.errors import PlanError, ProgramError, UnprovenError
from lab.recording.rundir import RunDir
from lab.show import Silent
from lab.stages.judging_phase import judge_recording
from lab.stages.results.trusted_code import TrustedCode
from lab.stages.results.unplanned import write_unplanned
from nemesis.command_step import literal_arguments
from nemesis.injectors.custom_injectors import Removal
lazy from checkers.results.verdict import Verdict
lazy from lab.stages.results.index_page import write_index

RATES: Final = range(1, 100_001)


class Experiment:
    """One recording of a background cluster."""

    def __init__(self, folder: RunDir, ask: Ask, location: HostLocation, reporter: Reporter) -> None:
        self._reporter = reporter
        self._folder = folder
        self._ask = ask
        self._logs = {node: NodeLog(node, folder.node(node), location.log_files) for node in location.nodes}
        self._nodes_from_logs: set[str] = set()
        self._unplanned: list[str] = []
        self._sizes: Mapping[str, int] | None = None  # of the journals, after the drain
        self._are_programs_finished = False
        self.has_load = False
        self.armed: list[ArmedFault] = []  # they may still be waiting for their moments
        self._has_commands = False
        self.reads_logs = False  # whether the test may hold an object for the log of a node
        self.verdict: Verdict | None = None

    @property
    def is_under_load(self) -> bool:
        """Whether the load has begun, and the run is not over."""
        return self.has_load and self._sizes is None

    @property
    def has_used_up_cluster(self) -> bool:
        """Whether the cluster cannot be reused by another test, because healing and emptying its topics may not undo
        what this one did."""
        return self.has_load or self.verdict is not None or bool(self.armed) or self._has_commands

    def load(self, rate: int | None, *, idle: bool) -> Load:
        """Start or resume the lab's own load with ``rate`` sends a second, and return its handle; see
        `Cluster.load`."""
        if rate is not None and (not isinstance(rate, int) or isinstance(rate, bool) or rate not in RATES):
            raise PlanError(f"rate={rate!r}: write the sends a second, from {RATES[0]} to {RATES[-1]:,}")
        self.refuse_after_verdict()
        self.has_load = self._reporter.has_load = True
        self._ask(StartLoad(rate=rate, idle=bool(idle), command=test_and_command()[1]))
        return Load(self._ask)

    def node(self, word: str) -> Node:
        """Return the node that a name or a word such as "leader" means now; see `Cluster.node`."""
        self.reads_logs = True
        status = self._ask(FindNode(str(word)))
        role = status.role if status.is_running else status.state
        return Node(name=status.node, role=role, address=status.address, log=self._logs[status.node])

    def expect_log(
        self, text: str, nodes: Sequence[str | Node], timeout: float
    ) -> contextlib.AbstractContextManager[ExpectedLine]:
        """Return a context manager that waits, at the end of its block, for a matching line in these nodes' logs, or in
        any; see `Cluster.expect_log`."""
        self.reads_logs = True
        names = [self.node(str(node)).name for node in nodes] or self._logs
        return expected_line(text, {name: self._logs[name] for name in names}, timeout, self._nodes_from_logs.add)

    def command_step(
        self, run: Sequence[object], target: str | Node | None, exit_code: int | None, may_remove: str
    ) -> CommandStep:
        """Return the keys with which a plan describes an operator's command: ``run``, ``target``, ``exit_code`` and
        ``may_remove``.

        Without a ``target``, its arguments have no variables. Raises PlanError.
        """
        if may_remove not in tuple(Removal):
            raise PlanError(f"may_remove={may_remove!r}: write one of {', '.join(Removal)}")
        words = tuple(map(str, run))
        self._has_commands = True
        if target is not None:
            self.note_fault(f"command:{target}")
        return CommandStep(
            run=literal_arguments(words) if target is None else words,
            target=str(target or ""),
            exit_code=exit_code,
            may_remove=Removal(may_remove),
        )

    def note_fault(self, spec: str) -> None:
        """Mark the run as not repeatable by a plan if this fault names a node that the test took from a log line.

        In the next run, another node may log that line.
        """
        if not self._nodes_from_logs.isdisjoint(re.findall(r"[\w.-]+", spec)):
            self.note_unplanned(
                f"its code took the target of {spec} from a log line; a plan can name a role such as leader, or "
                "that-node with when=log:PATTERN"
            )

    def note_unplanned(self, reason: str) -> None:
        """Record a reason why no plan file can repeat this experiment."""
        self._unplanned.append(reason)

    def drain(self) -> None:
        """End the load, heal all faults and read all messages back, unless that is done. Raises SetupError."""
        if self._sizes is None:
            self._sizes = drain_cluster(self._ask, Silent(), self._unplanned)

    def refuse_after_verdict(self) -> None:
        """Raise PlanError if the run is judged, since its history could not record another change."""
        if self.verdict is not None:
            raise PlanError("the run is over: judge() has read its messages back")

    def finish_programs(
        self, cluster: ProgramCluster, topics: Sequence[str], keys: Mapping[str, str | None], resume_s: float | None
    ) -> None:
        """Prepare the user's programs for the verdict: heal the faults, stop the producers and consumers, and record
        what the topics contain.

        ``topics`` are those to which they may have sent. ``keys`` has, by topic or under "" for all, the pattern that
        finds the key in a message's body. ``resume_s`` is how long they may take to resume after a fault. Raises
        PlanError if there is nothing to judge.
        """
        recording = cluster.recording
        has_producer = any(program.is_producer for program in recording.programs)
        if not (self.has_load or has_producer or recording.proven_losses()):
            raise PlanError("nothing was sent that could be judged: call load(), or spawn() with acknowledged=PATTERN")
        if resume_s is not None and not resume_s > 0:
            raise PlanError(f"resume_within={resume_s!r}: write a number of seconds above 0")
        compiled("key", keys.get(""))
        self._collect_armed()
        has_patterns = any(program.is_producer or program.is_consumer for program in recording.programs)
        if has_patterns and not self._are_programs_finished:
            self._are_programs_finished = True
            topics = [topic for topic in topics if not self.has_load or topic != cluster.plan.load.topic]
            try:
                cluster.heal()
            except UnprovenError as error:
                cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=str(error)))
            try:
                finish_programs_of_test(
                    cluster, topics, keys, resume_s or max(RESUME_MIN_S, recording.recovery_s), resume_s
                )
            except (ProgramError, UnprovenError) as error:
                cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=str(error)))
            cluster.note(recording.behaviours_observation(cluster.habits()))
            if not self.has_load:  # the drain of a load examines the stores itself
                record_stores(cluster)
        if self.has_load:
            recording.write_beside_load(self._folder)

    def _collect_armed(self) -> None:
        """End the waits of all armed faults, and collect those that have struck, even if the test has not asked for
        them.

        The programs must go on after these faults, too. The history has those that are not proven.
        """
        if self.armed:
            self._ask(Disarm())
        for armed in self.armed:
            with contextlib.suppress(UnprovenError):
                armed.wait()

    def judge(self, trusted: TrustedCode, out: Path) -> Verdict:
        """Drain the load, return the verdict, and list the run in the index of the folder ``out``."""
        if self.verdict is not None:
            return self.verdict
        if self.has_load:
            self.drain()
            verdict = judge_recording(self._folder, self._sizes or {}, trusted, Silent())
        else:
            write_unplanned(self._folder, self._unplanned)
            verdict = self._reporter.judge_programs(trusted)
        write_index(out)
        self._reporter.take_verdict(verdict)
        self.verdict = replace(verdict, folder=str(self._folder.path))
        return self.verdict

    def close(self) -> None:
        """Close the nodes' logs."""
        for log in self._logs.values():
            log.close()
