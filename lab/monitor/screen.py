"""The live view of `lab monitor` in a terminal.

All texts are rich Text objects, so that names of brokers and groups are never read as markup.
"""

import sys

from rich.console import Console, Group
from rich.live import Live
from rich.table import Table
from rich.text import Text

from checkers.text.escaping import printable
from lab.monitor.alerts import Alert, time_text
from lab.monitor.cluster_monitor import ClusterMonitor
from lab.monitor.polling import Snapshot
from lab.monitor.rendering import alert_line, broker_rows, name_server_text, summary
from nodes.terminal import unprotected

BACKLOGS_MAX = 10
HEAD = ("group", "broker", "role", "sends", "behind", "disk")


class Screen:
    """Shows the state after each poll in place of the last one. Lines about alerts that begin or end stay above it."""

    def __init__(self) -> None:
        self._live = Live(
            Text("asking…"), console=Console(file=unprotected(sys.stdout), highlight=False), auto_refresh=False
        )
        self._live.start()

    def show(self, changed: list[Alert], monitor: ClusterMonitor) -> None:
        """Print the alerts that began or ended, and show the new state."""
        for alert in changed:
            style = "green" if alert.until_s is not None else "bold red"
            self._live.console.print(Text(alert_line(alert), style=style))
        self._live.update(picture(monitor), refresh=True)

    def close(self) -> None:
        """End the live view; the last state stays on the screen."""
        self._live.stop()


def picture(monitor: ClusterMonitor) -> Group:
    """Return the view of one poll: name servers, brokers, backlogs and alerts."""
    assert monitor.snapshot is not None
    parts: list[Text | Table] = [Text(f"{time_text(monitor.snapshot.wall_s)}  {summary(monitor)}", style="bold")]
    parts.append(_name_servers(monitor.snapshot))
    brokers = Table(*HEAD, box=None, padding=(0, 2, 0, 0))
    for row in broker_rows(monitor):
        brokers.add_row(*map(Text, row))
    parts.append(brokers)
    backlogs = sorted(
        ((backlog.left, name) for name, backlog in monitor.history.backlogs.items() if backlog.left), reverse=True
    )
    if backlogs:
        groups = Table("consumer group", "left", box=None, padding=(0, 2, 0, 0))
        for count, name in backlogs[:BACKLOGS_MAX]:
            groups.add_row(Text(printable(name)), Text(f"{count:,}"))
        parts.append(groups)
    parts += [Text(f"! {printable(alert.cause)}", style="red") for alert in monitor.alerts.firing]
    return Group(*parts)


def _name_servers(snapshot: Snapshot) -> Text:
    text = Text("name servers ")
    for server in snapshot.name_servers:
        text.append(
            f"{name_server_text(server)}  ",
            style="red" if server.failure else "green",
        )
    return text
