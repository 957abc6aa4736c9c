"""Runs a proxy for RocketMQ 5's gRPC clients: as a program, or in the process of a broker."""

import asyncio
import sys
from collections.abc import Mapping
from pathlib import Path

from nodes import proxy
from nodes.commands.run_node import EXIT_MACHINE, Ready, print_line, run_node
from nodes.config import BrokerConfig, ConfigError, Loaded
from nodes.config.load import ALL_INTERFACES
from nodes.differences import STRICT_KEY
from nodes.log import EventLog
from nodes.remoting.server import ListenError
lazy from nodes.proxy.config import ProxyConfig, load_proxy
lazy from nodes.proxy.service import run

__all__ = ["announce_proxy", "run_proxy", "serve_beside_broker"]


def run_proxy(
    path: Path | None,
    overrides: Mapping[str, str],
    *,
    log_path: Path | None,
    name: str,
    ready: Ready,
    as_rocketmq: bool = False,
) -> int:
    """Run a proxy until SIGTERM or SIGINT. Returns the exit code."""
    if not proxy.is_installed():
        print_line(f"the proxy needs libraries that are missing; {proxy.INSTALL_ADVICE}")
        return EXIT_MACHINE

    def load() -> tuple[Loaded[ProxyConfig], str]:
        loaded = load_proxy(path, overrides, as_rocketmq=as_rocketmq)
        return loaded, name or f"proxy:{loaded.config.port}"

    return run_node(load, run, log_path, ready, "proxy" if as_rocketmq else "")


async def serve_beside_broker(path: Path | None, broker: BrokerConfig, log: EventLog, stop: asyncio.Event) -> None:
    """Run a proxy in a broker's process until ``stop`` is set. If it cannot start, say why; the broker serves its own
    clients all the same."""
    if not proxy.is_installed():
        print_line(f"--enable-proxy: gRPC clients cannot connect, all others can; {proxy.INSTALL_ADVICE}")
        return
    overrides = {"namesrvAddr": ";".join(broker.namesrv_addr)}
    if broker.bind_address != ALL_INTERFACES:  # otherwise the proxy's own file may name a single address
        overrides["bindAddress"] = broker.bind_address
    if broker.strict_compatibility:
        overrides[STRICT_KEY] = "true"
    try:
        loaded = load_proxy(path, overrides, as_rocketmq=True, is_public=broker.bind_address == ALL_INTERFACES)
        if loaded.without_effect:
            log.event("config-without-effect", keys=loaded.without_effect)
        await run(loaded.config, log, stop, announce_proxy)
    except (ConfigError, ListenError) as error:
        print_line(f"--enable-proxy: gRPC clients cannot connect, all others can: {error}")


def announce_proxy(address: str) -> None:
    """Print RocketMQ's message about a proxy that has started, with its address."""
    print_line(f"rocketmq-proxy startup successfully, address {address}", sys.stdout)
