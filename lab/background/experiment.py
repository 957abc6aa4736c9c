"""An experiment in Python: the lab's own load, the nodes' logs, and the verdict, as `Cluster` offers them."""

import contextlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from lab.background.driven_load import Ask, Load, drain_cluster
from lab.background.node_logs import ExpectedLine, Node, NodeLog, expected_line
from lab.errors import PlanError
from lab.programs.application_report import test_and_command
from lab.recording.rundir import RunDir
from lab.run.judging_phase import judge_recording
from lab.show import Silent

if TYPE_CHECKING:
    from checkers.verdict import Verdict

RATES: Final = range(1, 100_001)


class Experiment:
    """One recording of a background cluster. ``location`` is the cluster's answer to the command ``where``."""

    def __init__(self, folder: RunDir, ask: Ask, location: Mapping[str, Any]) -> None:
        self._folder = folder
        self._ask = ask
        self._logs = {node: NodeLog(node, folder.node(node), location["log_files"]) for node in location["nodes"]}
        self._nodes_from_logs: set[str] = set()
        self._unplanned: list[str] = []
        self._sizes: Mapping[str, int] | None = None  # of the journals, after the drain
        self.has_load = False
        self.has_armed = False  # whether a fault may still be waiting for its moment
        self.verdict: Verdict | None = None

    def load(self, rate: int | None, *, idle: bool) -> Load:
        """See `Cluster.load`."""
        if rate is not None and (not isinstance(rate, int) or isinstance(rate, bool) or rate not in RATES):
            raise PlanError(f"rate={rate!r}: write the sends a second, from {RATES[0]} to {RATES[-1]:,}")
        self.has_load = True
        self._ask({"do": "load", "rate": rate, "idle": idle, "command": test_and_command()[1]})
        return Load(self._ask)

    def node(self, word: str) -> Node:
        """See `Cluster.node`."""
        row = self._ask({"do": "node", "word": word})
        role = row["role"] if row["state"] == "running" else row["state"]
        return Node(name=row["node"], role=role, address=row["address"], log=self._logs[row["node"]])

    def expect_log(
        self, text: str, nodes: Sequence[str | Node], timeout: float
    ) -> contextlib.AbstractContextManager[ExpectedLine]:
        """See `Cluster.expect_log`."""
        names = [self.node(str(node)).name for node in nodes] or self._logs
        return expected_line(text, {name: self._logs[name] for name in names}, timeout, self._nodes_from_logs.add)

    def note_fault(self, spec: str) -> None:
        """Take note of a fault. If it names the node of a log line, that may be another one in the next run."""
        if not self._nodes_from_logs.isdisjoint(re.findall(r"[\w.-]+", spec)):
            self.note_unplanned(
                f"its code took the target of {spec} from a log line; a plan can name a role such as leader, or "
                "that-node with when=log:PATTERN"
            )

    def note_unplanned(self, reason: str) -> None:
        """Take note of something that the experiment has done and that no plan can say."""
        self._unplanned.append(reason)

    def drain(self) -> None:
        """End the load, heal all faults and read all messages back, unless that is done. Raises SetupError."""
        if self._sizes is None:
            self._sizes = drain_cluster(self._ask, Silent(), self._unplanned)

    def judge(self, without: Sequence[str], out: Path) -> "Verdict":
        """Drain the load's run, judge it without these checks, and list it in the index of the folder ``out``."""
        from lab.stored.index_page import write_index  # imported late, since tests without a verdict need no templates

        self.drain()
        verdict = judge_recording(self._folder, self._sizes or {}, without, Silent())
        write_index(out)
        self.verdict = replace(verdict, folder=str(self._folder.path))
        return self.verdict

    def close(self) -> None:
        """Close the nodes' logs."""
        for log in self._logs.values():
            log.close()
