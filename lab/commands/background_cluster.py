"""Carries out `lab status`, `inject`, `heal`, `exec` and `down` on a cluster that runs in the background.

These commands only talk to the background process, so they import nothing of plans, faults and nodes.
"""

import fcntl
import json
import os
import shutil
import struct
import termios
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NoReturn

from lab.cluster_server.control_socket import ask, newest_cluster, running_clusters, wait_for_end
from lab.cluster_server.host_command import run_and_report, run_on_host
from lab.errors import ExitCode, LabError
from lab.recording.rundir import META

WATCH_EVERY_S: Final = 1.0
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


def watched_statuses(out: Path, *, as_json: bool = False) -> Iterator[str]:
    """Yield the status of the newest running cluster whenever it has changed, until that cluster has ended."""
    folder, shown = newest_cluster(out), ""
    while True:
        try:
            answer = ask(folder, {"do": "status"})
        except LabError:
            if folder.path in {running.path for running in running_clusters(out)}:
                raise
            return
        text = json.dumps(answer) if as_json else answer_text(answer)
        if text != shown:
            yield text
        shown = text
        time.sleep(WATCH_EVERY_S)


def still_running_text(out: Path) -> str:
    """Return a line for each cluster that still runs: commands reach only the newest, and others are forgotten."""
    return "".join(
        f"\n{folder.path} is still up: `lab down` ends one cluster, the newest" for folder in running_clusters(out)
    )


def exec_in(out: Path, host: str, command: Sequence[str]) -> NoReturn:
    """Run `command` on a host, and exit as it does. Variables such as BROKERS tell it the nodes' addresses.

    Under the lab's load it is a step of the run, and finds the vendor's tools as the command of a plan does.
    """
    folder = newest_cluster(out)
    location = ask(folder, {"do": "where", "host": host})
    os.environ.update(location.get("environment") or _released_environment(location))
    if not folder.journal(META).exists():
        run_on_host(host, location, command)
    os.environ["PATH"] = os.pathsep.join([ask(folder, {"do": "tools"})["folder"], os.environ.get("PATH", os.defpath)])
    if shutil.which(command[0]) is None:  # a mistyped name is no step
        run_on_host(host, location, command)
    program = os.path.abspath(command[0]) if os.sep in command[0] else command[0]  # a replay may run in another folder
    step_id = ask(folder, {"do": "exec", "host": host, "argv": [program, *command[1:]]})["id"]
    unread_before = _unread_input_bytes()

    def report(code: int) -> None:
        has_read_input = _unread_input_bytes() < unread_before
        ask(folder, {"do": "exec-end", "id": step_id, "code": code, "has_read_input": has_read_input})

    run_and_report(host, location, command, report)


def _unread_input_bytes() -> int:
    """Return how many bytes wait in the standard input; 0 if it is no pipe, file or terminal."""
    try:
        return int(struct.unpack("i", fcntl.ioctl(0, termios.FIONREAD, bytes(4)))[0])
    except OSError:
        return 0


def _released_environment(location: Mapping[str, Any]) -> dict[str, str]:
    """Return the variables for a cluster that an earlier release has started."""
    variables = {
        "NAMESRV_ADDR": ";".join(location["name_servers"]),
        "ROCKETMQ_ENDPOINTS": location.get("endpoints", ""),
        "BROKERS": ",".join(location.get("brokers", ())),
    }
    return {name: value for name, value in variables.items() if value}


def _node_line(node: Mapping[str, Any], status: Mapping[str, Any]) -> str:
    """Return a node's line of the status, in the system's words; of a node that does not run, with its last role."""
    titles, groups = status.get("titles", {}), node.get("groups", {})
    role, details = titles.get(node["role"], node["role"]), ""
    if len(groups) > 1 or any(group.startswith("partition-") for group in groups):
        by_title: dict[str, list[str]] = {}
        for group, part in sorted(groups.items(), key=lambda pair: pair[1]):
            by_title.setdefault(titles.get(part, part), []).append(group)
        role, details = node["kind"], "; ".join(f"{title} of {', '.join(led)}" for title, led in by_title.items())
    elif node["epoch"] is not None:
        details = f"{status.get('term', 'epoch')} {node['epoch']}, log end {node['end']}"
    elif groups.get(node["role"]) == "master":
        details = "leads its role"
    if isolation := status.get("isolated", {}).get(node["node"]):
        details = f"{details}  ({isolation})".lstrip()
    role = role if node["state"] == _RUNNING else f"was {role}"
    width = 14 if titles else 10
    return f"{node['node']:14} {node['state']:10} {role:{width}} {node['address']:20}" + (details and f" {details}")


def answer_text(answer: Mapping[str, Any]) -> str:
    """Return an answer of the background process for a person: what it said, or its table of nodes."""
    if "said" in answer:
        return str(answer["said"])
    lines = [_node_line(node, answer) for node in answer["nodes"]]
    lines.append(f"clients: {', '.join(answer['clients'])}")
    if answer.get("load"):
        lines.append(f"load: {answer['load']}")
    faults = [f"{name} {spec}" for name, spec in zip(answer["faults"], answer["broken"], strict=True)]
    lines.append(f"open faults: {', '.join(faults) or 'none'}")
    lines.append(f"folder: {answer['folder']}")
    return "\n".join(lines)
