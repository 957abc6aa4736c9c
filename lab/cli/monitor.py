"""`lab monitor`: watches any RocketMQ cluster and reports alerts."""

import contextlib
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
lazy import asyncio

import click
import msgspec

from lab.cli.console import end, parse_time
from lab.errors import ExitCode, PlanError
lazy from lab.monitor.alerts import Alert
lazy from lab.monitor.cluster_monitor import ClusterMonitor
lazy from lab.monitor.endpoint import serve
lazy from lab.monitor.metrics import Metrics
lazy from lab.monitor.read_only_client import ReadOnlyClient
lazy from lab.monitor.rendering import alert_line, name_servers_line, summary
lazy from lab.monitor.screen import Screen
lazy from lab.monitor.settings import ALERTMANAGER, Settings, Webhook, read_settings
lazy from lab.monitor.webhook import WebhookSender
lazy from lab.show import colours
lazy from nodes.client.config import ClientConfigError, parse_name_servers
lazy from nodes.remoting.client import split_address

Reporter = Callable[["list[Alert]", "ClusterMonitor"], None]


@click.command("monitor")
@click.option(
    "-n", "--namesrvAddr", "name_servers", envvar="NAMESRV_ADDR", default="127.0.0.1:9876", show_default=True,
    metavar="ADDR[;ADDR…]", help="Name servers, host:port;host:port.",
)  # fmt: skip
@click.option(
    "-c", "--config", type=click.Path(path_type=Path), metavar="FILE", help="Thresholds and other settings, as TOML."
)
@click.option("--every", metavar="TIME", help="How often the cluster is polled (5s).")
@click.option("--once", is_flag=True, help="Poll once; exit with 0 without alerts, else with 1. For cron and CI.")
@click.option("--json", "as_json", is_flag=True, help="Print alerts as lines of JSON.")
@click.option("--listen", metavar="HOST:PORT", help="Serve metrics for Prometheus at this address.")
@click.option("--webhook", metavar="URL", help="POST the start and end of each alert to this URL.")
@click.option("--alertmanager", metavar="URL", help="The same for Alertmanager: http://HOST:9093/api/v2/alerts.")
def monitor(
    name_servers: str,
    config: Path | None,
    every: str | None,
    once: bool,
    as_json: bool,
    listen: str | None,
    webhook: str | None,
    alertmanager: str | None,
) -> None:
    """Watch a RocketMQ cluster, ours or Apache's. It only reads, and never changes anything."""
    try:
        addresses = parse_name_servers(name_servers)
        interval = None if every is None else parse_time("--every", every)
    except (ClientConfigError, ValueError) as error:
        raise PlanError(str(error)) from None
    settings = Settings() if config is None else read_settings(config)
    if interval is not None:
        if interval.s < 0.1:
            raise PlanError("--every: 100ms at least")
        settings = msgspec.structs.replace(settings, every=interval)
    if webhook and alertmanager:
        raise PlanError("--webhook and --alertmanager: name one of them")
    if webhook or alertmanager:
        file = settings.webhook
        webhook_settings = (
            Webhook(url=webhook, format="" if file.format == ALERTMANAGER else file.format, template=file.template)
            if webhook
            else Webhook(url=alertmanager or "", format=ALERTMANAGER)
        )
        settings = msgspec.structs.replace(settings, webhook=webhook_settings)
    if once:
        end(*asyncio.run(_poll_once(addresses, settings, as_json=as_json)))
    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(_poll_until_signal(addresses, settings, as_json=as_json, listen=listen))


async def _poll_once(addresses: tuple[str, ...], settings: Settings, *, as_json: bool) -> tuple[ExitCode, str]:
    cluster_monitor = ClusterMonitor(addresses, settings, ReadOnlyClient(settings.timeout.s))
    with _webhook_reporter(settings) as post:  # before the first request, since it may refuse the settings
        try:
            alerts = await cluster_monitor.poll_until_certain()
        finally:
            await cluster_monitor.client.close()
        post(alerts, cluster_monitor)
    code = ExitCode.INVALID if alerts else ExitCode.VALID
    if as_json:
        return code, msgspec.json.encode([alert.to_json() for alert in alerts]).decode()
    return code, "\n".join([*map(alert_line, alerts), name_servers_line(cluster_monitor), summary(cluster_monitor)])


async def _poll_until_signal(
    addresses: tuple[str, ...], settings: Settings, *, as_json: bool, listen: str | None
) -> None:
    cluster_monitor = ClusterMonitor(addresses, settings, ReadOnlyClient(settings.timeout.s))
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()
    assert task is not None
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, task.cancel)
    with contextlib.ExitStack() as stack:
        reporters = [
            stack.enter_context(_webhook_reporter(settings)),
            stack.enter_context(_terminal_reporter(as_json=as_json)),
        ]
        if listen is not None:
            reporters.append(_serve_metrics(listen))

        def report(alerts: list[Alert]) -> None:
            for reporter in reporters:
                reporter(alerts, cluster_monitor)

        try:
            await cluster_monitor.poll_forever(report)
        finally:
            await cluster_monitor.client.close()


@contextlib.contextmanager
def _webhook_reporter(settings: Settings) -> Iterator[Reporter]:
    if not settings.webhook.url:
        yield lambda alerts, cluster_monitor: None
        return
    sender = WebhookSender(settings.webhook, _print_error)
    try:
        yield lambda alerts, cluster_monitor: sender.send(alerts, cluster_monitor.alerts.firing)
    finally:
        sender.close()


@contextlib.contextmanager
def _terminal_reporter(*, as_json: bool) -> Iterator[Reporter]:
    """Report alerts on stdout: on a terminal as a live screen, elsewhere as lines."""
    if not as_json and colours():
        screen = Screen()
        try:
            yield screen.show
        finally:
            screen.close()
        return
    is_summary_shown = False

    def report(alerts: list[Alert], cluster_monitor: ClusterMonitor) -> None:
        nonlocal is_summary_shown
        if not is_summary_shown:
            click.echo(f"{summary(cluster_monitor)}\n{name_servers_line(cluster_monitor)}", err=as_json)
        is_summary_shown = True
        for alert in alerts:
            _print_line(msgspec.json.encode(alert.to_json()).decode() if as_json else alert_line(alert))

    yield report


def _print_error(message: str) -> None:
    click.echo(f"lab: {message}", err=True)


def _print_line(line: str) -> None:
    click.echo(line)
    sys.stdout.flush()


def _serve_metrics(listen: str) -> Reporter:
    try:
        host, port = split_address(listen)
    except ValueError:
        raise PlanError(f"--listen {listen}: HOST:PORT is expected, for example 127.0.0.1:9557") from None
    if port > 65535:
        raise PlanError(f"--listen {listen}: a port is 65535 at most")
    metrics = Metrics()
    bound_port = serve(metrics, host, port, _print_error)
    click.echo(f"metrics: http://{host}:{bound_port}/metrics", err=True)
    return lambda alerts, cluster_monitor: metrics.update(cluster_monitor)
