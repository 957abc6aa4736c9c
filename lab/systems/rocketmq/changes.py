"""Gives single RocketMQ nodes another release or other settings in a rolling restart, and finds the weakest guarantee.

Such a run is judged by the releases and settings with which SEND_OK guarantees least.
"""

from msgspec.structs import replace

from lab.plan.plan import Plan
from lab.plan.topology import Topology
from lab.systems.interface.changes import later_plans
from lab.systems.registry import driver_of
from lab.systems.rocketmq import read_back
from lab.systems.rocketmq.claims import claims_of
from lab.systems.rocketmq.setting_values import resolved
from nemesis.injectors.planned_restarts import Change, Reported
lazy from lab.systems.rocketmq.node_calls import RocketMQNodes


def weakest_plan(plan: Plan) -> Plan:
    """Return the plan with those of the releases and settings of its rolls with which SEND_OK promises least."""
    later = later_plans(plan, driver_of(plan).changed)
    weakest = min([plan, *later], key=lambda stage: claims_of(stage).strength) if later else plan
    return plan if weakest is plan else replace(weakest, fault=plan.fault, nemesis=plan.nemesis)


class NodeChanges:
    """Implements `lab.systems.interface.contract.Changes`."""

    def __init__(self, topology: Topology, nodes: RocketMQNodes) -> None:
        self._topology = topology
        self._nodes = nodes

    def use(self, node: str, plan: Plan) -> None:
        """See `Changes`."""
        self._nodes.use(node, plan)

    def version_of(self, node: str) -> str:
        """See `Changes`."""
        return self._nodes.version_of(node)

    async def reported(self, node: str, change: Change) -> Reported:
        """See `Changes`. A proxy answers no question about itself."""
        if node in self._topology.proxies:
            return Reported(untold=("version",) if change.version else ())
        version, differences = await self._nodes.reported_version(node) if change.version else ("", [])
        untold = ["version"] if change.version and not version else []
        if wanted := [key for key in change.settings if self._nodes.takes(node, key)]:
            settings = resolved(self._nodes.plan_of(node))
            name_of = settings.declared.name_of
            values = {name_of(key): value for key, value in (await self._nodes.reported_settings(node)).items()}
            untold += [key for key in wanted if name_of(key) not in values]
            told = values.keys() & map(name_of, wanted)
            differences += read_back.differences(settings, node, self._nodes.role_of(node), values, told)
        return Reported(version, tuple(differences), tuple(untold))

    def why_unsupported(self, version: str, next_version: str) -> str:
        """Return nothing: RocketMQ's manual says nothing against any pair of releases."""
        return ""
