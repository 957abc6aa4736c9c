"""Generates the starter test plan and the starter broker adapter (system file) that `lab new --system` writes."""

import ast
import os
import re
import shlex
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.plan.plan import DLEDGER, PLAN_NAME, ROCKETMQ
from lab.plan.plan_template import new_plan
from lab.plan.planfile import value_text
from lab.plan.system_names import OWN_NODES
from lab.recording.rundir import LATEST
from lab.systems.interface.modes import mode_named, mode_refusal
from lab.systems.registry import driver_named
from lab.systems.system_files.shipped_classes import check_shipped
from lab.systems.system_files.system_file import shipped_file

STARTER: Final = "starter"
SUBCLASS: Final = '''\
"""The lab's system "{name}" with your changes. Until you edit this file, it behaves like the shipped one.

You can override every method and attribute of docs/reference/system-files.md; delete what you do not change.
"""

from dataclasses import replace

from brokerlab.system import Node, Program, Promise, Settings, shipped_system


class System(shipped_system("{name}")):
    def program(self, node: Node) -> Program:
        """How a node runs. Add options or variables here, or start your own build of the server."""
        program = super().program(node)
        return replace(program, argv=[*program.argv], env={{**program.env}})

    def promise(self, settings: Settings, node_count: int) -> Promise:
        """What an acknowledgement promises. Correct it for your changes: replace(promise, synced=False)."""
        promise = super().promise(settings, node_count)
        return promise

    {async_}def client(self, nodes: list[Node]) -> "Client":
        return Client({await_}super().client(nodes))


class Client:
    """The shipped client with your way to send."""

    def __init__(self, shipped):
        self.shipped = shipped

    def __getattr__(self, name: str):
        return getattr(self.shipped, name)

    {async_}def send(self, topic: str, body: bytes, timeout_s: float, *partition: int) -> int | None:
        """Send as your application does, and return the message's position when it is acknowledged."""
        return {await_}self.shipped.send(topic, body, timeout_s, *partition)
'''
PLAN: Final = """\
name = {name}
text = "All nodes lose their power under load; later the leader is killed and comes back."
time_limit = "{time_limit}s"

[cluster]
system = {system}  # relative to this file
replicas = {replicas}

[broker]  # the settings of the system file; --set KEY=VALUE overrules them

[load]
rate = 50
clients = 20

[[fault]]  # `lab faults` lists all others
kind = "power:all"
at = "3s"
for = "3s"

[[fault]]
kind = "kill:leader"
at = "{kill_at}s"
for = "3s"
"""
PLAN_FOR_SYSTEM: Final = """\
name = {name}
text = "The leader is killed under load and comes back; then the leader is cut off from the other nodes."
time_limit = "60s"

[cluster]
{cluster}

[broker]  # the system's settings as it spells them; --set KEY=VALUE overrules them

[load]
rate = 50
operation_timeout = "3s"

[[fault]]  # `lab faults` lists all others
kind = "kill:leader"
at = "5s"
for = "8s"

[[fault]]
kind = "partition:isolate-leader"
after = "f1"
at = "12s"
for = "15s"
"""


def first_system_file(shipped: str | None) -> str:
    """Return the text of a system file that inherits from a shipped system; without a name, of a whole system that
    needs nothing but Python. Either imports only public names of the lab. Raises PlanError."""
    if shipped is None:
        text = shipped_file(STARTER).read_text(encoding="utf-8")
        return text.replace("from lab.systems.system_files.api import", "from brokerlab.system import")
    check_shipped(shipped)
    if _has_async_client(shipped):
        return SUBCLASS.format(name=shipped, async_="async ", await_="await ")
    return SUBCLASS.format(name=shipped, async_="", await_="")


def _has_async_client(shipped: str) -> bool:
    """This reads the source, since the client library that an import needs may not be installed yet."""
    tree = ast.parse(shipped_file(shipped).read_bytes())
    return any(isinstance(node, ast.AsyncFunctionDef) and node.name == "client" for node in ast.walk(tree))


def first_plan(plan: Path, system: Path, shipped: str | None) -> str:
    """Return the text of a plan that is stored as ``plan`` and tests the system file ``system``."""
    sizes = {"replicas": 1, "kill_at": 11, "time_limit": 20}
    if shipped is not None:
        sizes = {"replicas": 3, "kill_at": 40, "time_limit": 60}
    return PLAN.format(
        name=value_text(plan_name(plan)),
        system=value_text(os.path.relpath(system, plan.parent)),
        **sizes,
    )


def plan_for(plan: Path, system: str, mode: str = "") -> str:
    """Return the text of a plan that is stored as ``plan``, for a system of the lab or for a compose file. Raises
    PlanError for a mode that the system lacks."""
    if system == OWN_NODES:
        return new_plan(shlex.quote(str(plan)), plan.stem)
    if (download := driver_named(system).download()) is None:
        cluster = f"system = {value_text(os.path.relpath(system, plan.parent))}  # relative to this file"
    else:
        modes = driver_named(system).modes()
        mode = mode or (DLEDGER if system == ROCKETMQ else "")
        if words := mode_refusal(modes, mode, "", system):
            raise PlanError(words)
        chosen = mode_named(modes, mode)
        version = (chosen and chosen.default_version) or download.default_version
        cluster = f'system = "{system}"\nversion = "{version}"  # lab fetch {system} {version}\nreplicas = 3'
        cluster += f'\nmode = "{mode}"' if mode else ""
    return PLAN_FOR_SYSTEM.format(name=value_text(plan_name(plan)), cluster=cluster)


def plan_name(plan: Path) -> str:
    """Return a valid name for the plan that is stored in this file."""
    name = re.sub(r"[^\w.-]+", "-", plan.stem).strip("-._")
    return name if PLAN_NAME.fullmatch(name) and name != LATEST else "mine"
