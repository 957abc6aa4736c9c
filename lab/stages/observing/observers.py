"""Starts and stops what watches the cluster during a run: the status polls, and the plan's monitoring program."""

from lab.plan.topology import NAMESRV_PORT
from lab.show import Show
from lab.stages.journaling.run_recording import RunRecording
from lab.stages.observing.extent_watch import ExtentWatch
from lab.stages.observing.settings_watch import SettingsWatch
from lab.stages.observing.status_polling import StatusPoller
from lab.stages.tested_cluster.testcluster import TestCluster
lazy from lab.stages.observing.monitoring_process import MonitoringProcess


def name_server_addresses(cluster: TestCluster) -> tuple[str, ...]:
    """Return ``ip:port`` of each name server; nothing for a system without any."""
    return tuple(f"{cluster.hosts.address(node)}:{NAMESRV_PORT}" for node in cluster.topology.namesrvs)


class Observers:
    """The lab's polling of the nodes, and the plan's monitoring if it has one. Both write to the lab's journal."""

    def __init__(self, cluster: TestCluster, recording: RunRecording, show: Show) -> None:
        """Create the watchers that write the cluster's state to the run's history. None is started yet."""
        self._cluster = cluster
        self._record = recording.record
        self._machine = recording.machine
        self._show = show
        self._poller = StatusPoller(cluster, recording.record, recording.journal.now)
        self.extents = ExtentWatch(cluster, recording.record.note, recording.journal.now)  # what the topic holds
        self.settings = SettingsWatch(cluster, recording.record.note)
        self._monitoring: MonitoringProcess | None = None

    async def start_monitoring(self) -> None:
        """Start the plan's monitoring, if it has one."""
        cluster = self._cluster
        if not cluster.plan.monitor.watches:
            return
        (host,) = cluster.topology.monitors
        name_servers = ";".join(name_server_addresses(cluster))
        self._monitoring = MonitoringProcess(
            cluster.plan.monitor, cluster.hosts, host, name_servers, self._report_monitoring_event
        )
        cluster.at_close.append(self._monitoring.stop)
        await self._monitoring.start()

    def start_polling(self) -> None:
        """Begin to record what the nodes report about themselves and about the topic."""
        self._poller.start()
        self.extents.start()

    async def stop(self) -> None:
        """End the polling and the monitoring. Raises the error that ended the polling before, for example that of a
        full disk."""
        self._machine.stop()
        await self._poller.stop()
        await self.settings.finish()
        await self.extents.stop()
        if self._monitoring is not None:
            await self._monitoring.stop()

    def _report_monitoring_event(self, event_name: str, value: object) -> None:
        """Record an event of the monitoring, and show its alerts and failures."""
        self._record.note(event_name, value)
        if event_name == "alert" and isinstance(value, dict):
            self._show.line(f"monitoring: {value['name']} {value['state']}: {value['text'][:160]}")
        elif event_name == "monitor-failed":
            self._show.line(f"monitoring: {value}")
