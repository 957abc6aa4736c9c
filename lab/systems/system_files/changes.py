"""Applies the version and settings of a rolling upgrade to each node, through the broker's Python adapter.

It then lets the nodes confirm them.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from lab.errors import SetupError
from lab.plan.plan import Plan
from lab.plan.settings import resolved
from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import difference_sentence
from lab.plan.topology import Topology
from lab.systems.system_files.node_calls import NodeCalls
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from nemesis.injectors.planned_restarts import Change, Reported
from nemesis.world import InjectorError

ASK_S: Final = 20.0


class FileChanges:
    """Implements `Changes` and `Features` of the contract. ``call`` calls a method of the file about a node, and
    ``version_of`` returns the version with which a node is prepared: in a compose file, the name of its image."""

    def __init__(
        self,
        file: SystemFile,
        topology: Topology,
        calls: NodeCalls,
        call: Callable[..., Awaitable[Any]],
        version_of: Callable[[str], str],
    ) -> None:
        self._file = file
        self._topology = topology
        self._calls = calls
        self._call = call
        self._version_of = version_of

    def use(self, node: str, plan: Plan) -> None:
        """See `Changes`."""
        self._calls.use(node, plan)

    def version_of(self, node: str) -> str:
        """See `Changes`."""
        return self._version_of(node)

    async def reported(self, node: str, change: Change) -> Reported:
        """See `Changes`. A file's version() and read_settings() may be made for its brokers only."""
        is_broker = self._topology.role_of(node) == self._topology.broker_role
        version = ""
        differences = []
        untold = []
        if change.version:
            try:
                version = str(await self._call(node, "version", ASK_S))
            except CallFailedError as failure:
                if is_broker:
                    raise InjectorError(str(failure)) from None
                untold.append("version")
            else:
                if not names_version(version, self.version_of(node)):
                    differences.append(f"{node} reports the version {version}, not {self.version_of(node)}")
        if change.settings and self._reports_settings(node):
            plan = self._calls.plan_of(node)
            role = self._topology.role_of(node)
            settings = self._settings_of(node)
            name_of = self._file.declared.name_of
            values = await self._ask(node, "read_settings", plan.load.topic)
            values = values if isinstance(values, Mapping) else {}
            changed = {name_of(role_and_key(key, settings.context.roles)[1]): key for key in change.settings}
            values = {name_of(str(key)): value for key, value in values.items() if name_of(str(key)) in changed}
            untold += [key for name, key in changed.items() if name not in values and is_broker]
            found = resolved.differences(settings, values, role)
            differences += [difference_sentence(settings, node, difference) for difference in found]
        return Reported(version, tuple(differences), tuple(untold))

    async def odd_settings(self, node: str) -> list[str]:
        """See `Abilities`. Raises SetupError for a given setting that the server does not know, since the run would
        test another configuration than the user believes."""
        plan = self._calls.plan_of(node)
        settings = self._settings_of(node)
        has_expectations = any(settings.declared) or any(one.is_given for one in settings.assignments)
        if not has_expectations or not self._reports_settings(node):
            return []
        try:
            reported = await self._mapping(node, "read_settings", plan.load.topic)
        except InjectorError as failure:
            return [f"{node} did not report its settings: {failure}"]
        found = self._differences(node, reported)
        if unknown := [one.key for one in found if one.reported is None and settings.is_given(one.key)]:
            raise SetupError(f"{node} has no setting {', '.join(map(repr, unknown))}")
        return [difference_sentence(settings, node, difference) for difference in found]

    async def changed_settings(self, node: str) -> dict[str, str]:
        """See `Abilities`."""
        reported = await self._mapping(node, "read_settings", self._calls.plan_of(node).load.topic)
        return resolved.reported_values(self._differences(node, reported))

    def _differences(self, node: str, reported: Mapping[str, object]) -> list[resolved.Difference]:
        """Compare what a node reports with its settings. The defaults for topics do not hold for one that the workload
        creates itself."""
        settings = self._settings_of(node)
        found = resolved.differences(settings, reported, self._topology.role_of(node))
        workload = self._file.workload(self._calls.plan_of(node))
        if workload is None or not workload.has("create"):
            return found

        def is_expected(key: str) -> bool:
            is_of_topic = settings.declared.scope_of(key) is Scope.TOPIC
            return not is_of_topic or settings.is_given(key) or key in workload.settings

        return [difference for difference in found if is_expected(difference.key)]

    def _settings_of(self, node: str) -> Resolved:
        number = list(self._calls.node(node).peers).index(node)
        return self._file.resolved(self._calls.plan_of(node)).of_node(number)

    def _reports_settings(self, node: str) -> bool:
        reporting = (role.name for role in self._file.roles if role.reports_settings)
        return self._topology.role_of(node) in (self._topology.broker_role, *reporting)

    def why_unsupported(self, version: str, next_version: str) -> str:
        """See `Changes`."""
        if not self._file.has("why_unsupported"):
            return ""
        method = getattr(self._file.system, "why_unsupported")  # noqa: B009 - it is optional
        return str(self._file.call_now("why_unsupported", lambda: method(_tag(version), _tag(next_version))) or "")

    @property
    def final_step(self) -> str:
        """See `Features`."""
        return str(getattr(self._file.system, "final_step", "raising the features"))

    async def levels(self, node: str) -> Mapping[str, str]:
        """See `Features`."""
        return await self._table(node, "features")

    async def finalize(self, node: str) -> Mapping[str, str]:
        """See `Features`."""
        return await self._table(node, "finalize")

    async def step_down(self, node: str) -> str:
        """See `Abilities.step_down`."""
        await self._ask(node, "step_down", self._calls.plan_of(node).load.topic)
        return f"asked {node} to step down"

    async def _table(self, node: str, method: str) -> dict[str, str]:
        return {str(name): str(level) for name, level in (await self._mapping(node, method)).items()}

    async def _mapping(self, node: str, method: str, *arguments: object) -> Mapping[str, object]:
        if not isinstance(table := await self._ask(node, method, *arguments), Mapping):
            raise InjectorError(str(self._file.wrong_result(getattr(self._file.system, method), table, "a dict")))
        return table

    async def _ask(self, node: str, method: str, *arguments: object) -> Any:
        try:
            return await self._call(node, method, ASK_S, *arguments)
        except CallFailedError as failure:
            raise InjectorError(str(failure)) from None


def _tag(version: str) -> str:
    """Return the tag if the version is the name of an image, and else the version."""
    return version.partition("@")[0].rpartition(":")[2]


def names_version(reported: str, wanted: str) -> bool:
    """Return whether a node's answer names a version. It may say more: "(Redis 7.2.11)" names redis-7.2.11, and 4.1.0
    names 4.1; but 2.1.0 does not name 1.0. Of an image the tag counts, and one without a number, such as latest, fits
    any answer."""
    if wanted != _tag(wanted):
        if not (found := re.search(r"\d+(\.\d+)*", _tag(wanted))):
            return True
        wanted = found[0]
    numbers = re.search(r"\d+(\.\d+)+", wanted)
    return re.search(rf"(?<![\d.]){re.escape(numbers[0] if numbers else wanted)}(?!\d)", reported) is not None
