"""The first plan for a system, and the first system file, which `lab new --system` writes."""

import os
import re
import shlex
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.plans.plan import DLEDGER, PLAN_NAME, ROCKETMQ, SHIPPED_SYSTEMS
from lab.plans.plan_template import new_plan
from lab.plans.planfile import nearest, value_text
from lab.plans.system_names import OWN_NODES
from lab.recording.rundir import LATEST
from lab.systems.files.system_file import shipped_file
from lab.systems.registry import product_named

STARTER: Final = "starter"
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
    """Return the text of a shipped system file; without a name, of the one that needs nothing but Python. Raises
    PlanError."""
    if shipped is not None and shipped not in SHIPPED_SYSTEMS:
        raise PlanError(f"no shipped system is called {shipped}{nearest(shipped, SHIPPED_SYSTEMS)}")
    text = shipped_file(shipped or STARTER).read_text(encoding="utf-8")
    return text.replace("from lab.systems.files.api import", "from brokerlab.system import")


def first_plan(plan: Path, system: Path, shipped: str | None) -> str:
    """Return the text of a plan that is stored as ``plan`` and tests the system file ``system``."""
    sizes = {"replicas": 1, "kill_at": 11, "time_limit": 20}
    if shipped is not None:
        sizes = {"replicas": 3, "kill_at": 40, "time_limit": 60}
    return PLAN.format(
        name=_name_of(plan),
        system=value_text(os.path.relpath(system, plan.parent)),
        **sizes,
    )


def plan_for(plan: Path, system: str) -> str:
    """Return the text of a plan that is stored as ``plan``, for a system of the lab or for a compose file."""
    if system == OWN_NODES:
        return new_plan(shlex.quote(str(plan)), plan.stem)
    if (download := product_named(system).download()) is None:
        cluster = f"system = {value_text(os.path.relpath(system, plan.parent))}  # relative to this file"
    else:
        version = download.default_version
        cluster = f'system = "{system}"\nversion = "{version}"  # lab fetch {system} {version}\nreplicas = 3'
        cluster += f'\nmode = "{DLEDGER}"' if system == ROCKETMQ else ""
    return PLAN_FOR_SYSTEM.format(name=_name_of(plan), cluster=cluster)


def _name_of(plan: Path) -> str:
    name = re.sub(r"[^\w.-]+", "-", plan.stem).strip("-._")
    return value_text(name if PLAN_NAME.fullmatch(name) and name != LATEST else "mine")
