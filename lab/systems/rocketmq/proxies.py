"""The proxies of a cluster, which serve RocketMQ 5's gRPC clients: Apache's in front of a release, brokerlab's own in
front of its own nodes. Both read their settings from a JSON file."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.infrastructure import NodeSpec
from lab.plan.plan import ROCKETMQ, Plan
from lab.plan.topology import PROXY_PORT, property_text
from lab.systems.rocketmq.built_in.own_releases import node_command
from lab.systems.rocketmq.node_calls import CLUSTER
from nodes.differences import STRICT_KEY
lazy from lab.systems.rocketmq.apache.jvm_programs import java_program
lazy from lab.systems.rocketmq.apache.release import release_of
lazy from lab.systems.rocketmq.apache.system import PING_S

PROXY_OWN: Final = ("namesrvAddr", "grpcServerPort", "bindAddress", "rocketMQClusterName", "proxyMode")
"""Settings that the lab gives to each proxy, so a plan must not."""
HTTP2_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes((0, 0, 0, 4, 0, 0, 0, 0, 0))
"""The first bytes of an HTTP/2 client, with an empty SETTINGS frame. A running gRPC server answers them."""


def proxy_settings(plan: Plan, name_servers: Sequence[str]) -> dict[str, str]:
    """Return the settings of the plan's proxies as text. Our proxies are strict if the brokers are."""
    of_brokers = {STRICT_KEY: plan.broker[STRICT_KEY]} if STRICT_KEY in plan.broker else {}
    settings = {key: property_text(value) for key, value in {**of_brokers, **plan.proxy}.items()}
    if plan.cluster.system == ROCKETMQ:
        settings.pop(STRICT_KEY, None)
    return settings | {
        "namesrvAddr": ";".join(name_servers),
        "grpcServerPort": str(PROXY_PORT),
        "rocketMQClusterName": CLUSTER,
    }


def prepare_proxy(plan: Plan, node: str, folder: Path, address: str, name_servers: Sequence[str]) -> NodeSpec:
    """Write the settings of one proxy into its folder, and return how to run it on the host with this address."""
    folder.mkdir(parents=True, exist_ok=True)
    settings = proxy_settings(plan, name_servers)
    file = folder.resolve() / "proxy.json"
    if plan.cluster.system == ROCKETMQ:
        program = java_program(release_of(plan, "proxy"), "proxy", file.parent, ("-XX:TieredStopAtLevel=1",))
        argv = program.argv
        env = program.env
        ping_s = PING_S
    else:
        settings["bindAddress"] = address
        log = str(file.with_name("log.jsonl"))
        argv = node_command(plan.cluster.version, folder, "proxy", "-c", str(file), "--log", log, "--name", node)
        env = {"PYTHONDONTWRITEBYTECODE": ""}
        ping_s = 1.0
    file.write_text(json.dumps(settings, indent=2) + "\n", encoding="utf-8")
    return NodeSpec(
        node, node, argv, PROXY_PORT, folder, HTTP2_PREFACE, ping_s=ping_s, store=folder / "store", env=env, cwd=folder
    )
