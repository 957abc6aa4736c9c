"""Starts and stops the background process that runs a test's cluster, from the test's own process."""

import contextlib
import shutil
from collections.abc import Sequence
from pathlib import Path

from lab.apps.background.differences import LoggedDifferences
from lab.apps.background.startup import reap, start_cluster
from lab.apps.control.cluster_requests import LocateHost, StopCluster
from lab.apps.control.control_socket import ask, wait_for_end
from lab.apps.control.request import Request
from lab.apps.control.topic_requests import CreateTopics, RememberStart
from lab.errors import LabError, PlanError
from lab.hosts.manifest import Owner
from lab.recording.rundir import LATEST
from lab.stages.checking.checked_plan import CheckedPlan


class BackgroundProcess:
    """A process that runs a cluster, and ends with the calling process at the latest."""

    def __init__(self, checked: CheckedPlan, topics: Sequence[str], out: Path) -> None:
        """Start a cluster in a new folder below ``out``, create these topics, and leave it running.

        Raises SetupError.
        """
        self._out = out
        self.is_stopped = False
        with start_cluster(checked, out, Owner.this_process()) as folder:  # stops the cluster only if this block fails
            self.folder = folder
            self.location = self.ask(LocateHost("client-1"))  # the host on which the test's clients run
            self._create_missing_topics(checked, topics)
            self._remember_initial_state()  # the cluster is reset to this state between tests
        self._differences = LoggedDifferences(self.folder.nodes)  # calls that Apache RocketMQ would treat differently
        self._reported_difference_count = 0

    def _create_missing_topics(self, checked: CheckedPlan, topics: Sequence[str]) -> None:
        """Create those of the topics that the cluster's plan has not already created."""
        planned = (checked.plan.load.topic, *checked.plan.cluster.topics)
        if missing := [topic for topic in topics if topic not in planned]:
            self.ask(CreateTopics(missing))

    def _remember_initial_state(self) -> None:
        """Have the cluster note its state, to which it is reset between tests."""
        with contextlib.suppress(PlanError):  # if it cannot, the next test gets new nodes
            self.ask(RememberStart())

    def ask[AnswerT](self, request: Request[AnswerT]) -> AnswerT:
        """Send a request, and return its answer. Raises PlanError if it is refused, or the cluster was stopped."""
        if self.is_stopped:
            raise PlanError("the cluster was closed")
        return ask(self.folder, request)

    def has_differences(self) -> bool:
        """Return whether the lab's own brokers have logged a client call that Apache RocketMQ treats differently."""
        return bool(self._differences.read())

    def new_differences(self) -> list[str]:
        """Return the compatibility warnings that the nodes have logged since the last call.

        The lab's own brokers imitate Apache RocketMQ, and log each client call that it would treat differently.
        """
        texts = self._differences.read()[self._reported_difference_count :]
        self._reported_difference_count += len(texts)
        return texts

    def stop(self) -> None:
        """Stop the cluster with its programs, and wait until the process has ended."""
        self.is_stopped = True
        self._differences.read()  # collect the logged deviations from Apache RocketMQ while the logs exist
        with contextlib.suppress(LabError):  # it may have been stopped already, for example by `lab down`
            ask(self.folder, StopCluster())
        wait_for_end(self.location.pid)
        reap()

    def delete_folder(self) -> None:
        """Delete the cluster's folder, and the folders above it if they have nothing else."""
        shutil.rmtree(self.folder.path, ignore_errors=True)
        latest = self._out / LATEST
        if latest.is_symlink() and not latest.exists():
            latest.unlink(missing_ok=True)
        with contextlib.suppress(OSError):  # there may be folders of other clusters
            self.folder.path.parent.rmdir()
            self._out.rmdir()
