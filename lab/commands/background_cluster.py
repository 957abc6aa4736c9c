"""Carries out `lab status`, `hurt`, `heal`, `exec` and `down` on a cluster that runs in the background.

These commands only talk to the background process, so they import nothing of plans, faults and nodes.
"""

import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NoReturn

from lab.background.control_socket import ask, newest_cluster, running_clusters, wait_for_end
from lab.background.host_command import run_on_host
from lab.errors import ExitCode

_RUNNING: Final = "running"
"""The value of `NodeState.RUNNING`, whose package takes long to import."""


def send_command(out: Path, command: Mapping[str, Any], *, as_json: bool = False) -> tuple[ExitCode, str]:
    """Send a command to the newest running cluster. Returns its answer as text.

    The exit code is 3 (unknown) if the effect of the command could not be proven.
    """
    answer = ask(newest_cluster(out), command)
    if "pid" in answer:
        wait_for_end(int(answer["pid"]))
    code = ExitCode.VALID if answer.get("proven", True) else ExitCode.UNKNOWN
    if as_json:
        return code, json.dumps(answer)
    return code, answer_text(answer) + (still_running_text(out) if command["do"] == "down" else "")


def still_running_text(out: Path) -> str:
    """Return a line for each cluster that still runs: commands reach only the newest, and others are forgotten."""
    return "".join(
        f"\n{folder.path} is still up: `lab down` ends one cluster, the newest" for folder in running_clusters(out)
    )


def exec_in(out: Path, host: str, command: Sequence[str]) -> NoReturn:
    """Run `command` on a host, and exit as it does. NAMESRV_ADDR tells RocketMQ programs the name servers."""
    location = ask(newest_cluster(out), {"do": "where", "host": host})
    os.environ["NAMESRV_ADDR"] = ";".join(location["name_servers"])
    if endpoints := location.get("endpoints"):
        os.environ["ROCKETMQ_ENDPOINTS"] = endpoints
    os.environ["BROKERS"] = ",".join(location.get("brokers", ()))  # a cluster of an earlier release does not tell them
    run_on_host(host, location, command)


def _role(node: Mapping[str, Any]) -> str:
    """Return the role of a node; of a node that does not run, the last known one."""
    return str(node["role"]) if node["state"] == _RUNNING else f"was {node['role']}"


def answer_text(answer: Mapping[str, Any]) -> str:
    """Return an answer of the background process for a person: what it said, or its table of nodes."""
    if "said" in answer:
        return str(answer["said"])
    lines = [
        f"{node['node']:14} {node['state']:10} {_role(node):10} {node['address']:20}"
        + (f" epoch {node['epoch']}, log end {node['end']}" if node["epoch"] is not None else "")
        for node in answer["nodes"]
    ]
    lines.append(f"clients: {', '.join(answer['clients'])}")
    faults = [f"{name} {spec}" for name, spec in zip(answer["faults"], answer["broken"], strict=True)]
    lines.append(f"open faults: {', '.join(faults) or 'none'}")
    lines.append(f"folder: {answer['folder']}")
    return "\n".join(lines)
