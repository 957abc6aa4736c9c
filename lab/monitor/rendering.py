"""Formats the cluster's state and the alerts of `lab monitor` as plain text, with control characters made harmless."""

from collections.abc import Iterator

from checkers.text.escaping import printable
from lab.monitor.alerts import Alert, time_text
from lab.monitor.cluster_monitor import ClusterMonitor
from lab.monitor.polling import Broker, NameServer
from nodes.client.routes import MASTER_ID


def alert_line(alert: Alert) -> str:
    """Return the line for the begin or the end of an alert."""
    if alert.until_s is not None:
        lasted_s = alert.until_s - alert.since_s
        line = f"{time_text(alert.until_s)}  ended  {alert.rule} {alert.subject} after {lasted_s:.0f} s"
    else:
        line = f"{time_text(alert.since_s)}  ALERT  {alert.rule} {alert.subject}: {alert.cause}. To do: {alert.advice}"
    return printable(line)


def summary(monitor: ClusterMonitor) -> str:
    """Return the state of the cluster in one line."""
    assert monitor.snapshot is not None
    servers = monitor.snapshot.name_servers
    brokers = monitor.snapshot.brokers
    alive = sum(not server.failure for server in servers)
    answering = sum(not broker.failure for broker in brokers)
    return (
        f"{alive} of {len(servers)} name servers and {answering} of {len(brokers)} brokers answer; "
        f"groups: {len(monitor.history.groups)}; alerts: {len(monitor.alerts.firing)}"
    )


def name_server_text(server: NameServer) -> str:
    """Return the address of a name server, and how long its answer took or why there is none."""
    return printable(f"{server.address} {server.failure or f'{server.answer_s * 1000:,.1f} ms'}")


def name_servers_line(monitor: ClusterMonitor) -> str:
    """Return the answer times of all name servers in one line."""
    assert monitor.snapshot is not None
    return f"name servers: {', '.join(map(name_server_text, monitor.snapshot.name_servers))}"


def broker_rows(monitor: ClusterMonitor) -> Iterator[tuple[str, str, str, str, str, str]]:
    """Yield a row for each broker: group, address, role, messages a second, lag and disk usage."""
    assert monitor.snapshot is not None
    for broker in sorted(monitor.snapshot.brokers, key=lambda broker: (broker.identity.group, broker.identity.address)):
        cells = (
            broker.identity.group,
            broker.identity.address,
            _role(broker, monitor),
            _rate(broker),
            _lag(broker, monitor),
            _disk(broker),
        )
        yield tuple(map(printable, cells))  # type: ignore[misc]


def _role(broker: Broker, monitor: ClusterMonitor) -> str:
    if broker.failure or broker.refusal:
        return broker.failure or broker.refusal
    group = monitor.history.groups[broker.identity.group]
    if broker.identity.broker_id is None:
        return "not registered"
    if broker.identity.broker_id != MASTER_ID:
        return "replica"
    changes = group.changes_within(monitor.snapshot.at_s if monitor.snapshot else 0.0)
    term = broker.figures.get("epoch", "")
    details = [f"term {term}" if group.voters and term else "", f"changed {changes}x in 1 h" if changes else ""]
    details_text = ", ".join(word for word in details if word)
    return f"master ({details_text})" if details_text else "master"


def _rate(broker: Broker) -> str:
    rate = broker.number("putTps")
    return "" if rate is None else f"{rate:,.0f}/s"


def _lag(broker: Broker, monitor: ClusterMonitor) -> str:
    lag = monitor.history.lags.get(broker.identity.address)
    if lag is None:
        return ""
    return f"{lag.messages:,} messages, {lag.time_s:.0f} s" if lag.size else "in sync"


def _disk(broker: Broker) -> str:
    ratio = broker.number("commitLogDiskRatio")
    return "" if ratio is None else f"{ratio:.0%}"
