"""Other versions and settings for the nodes of a system file."""

import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from lab.plans.plan import Plan
from lab.plans.topology import Topology
from lab.systems.files.node_calls import NodeCalls
from lab.systems.files.system_file import CallFailedError, SystemFile
from nemesis.restarting import Change, Reported
from nemesis.world import LeverError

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
        version, differences, untold = "", [], []
        if change.version:
            try:
                version = str(await self._call(node, "version", ASK_S))
            except CallFailedError as failure:
                if is_broker:
                    raise LeverError(str(failure)) from None
                untold.append("version")
            else:
                if not names_version(version, self.version_of(node)):
                    differences.append(f"{node} reports the version {version}, not {self.version_of(node)}")
        if change.settings and is_broker:
            values = await self._ask(node, "read_settings", self._calls.plan_of(node).load.topic)
            values = values if isinstance(values, Mapping) else {}
            untold += [key for key in change.settings if key not in values]
            differences += [
                f"{node} has no setting {key}" if values[key] is None else f"{node} runs with {key}={values[key]}"
                for key, value in change.settings.items()
                if key in values and str(values[key]).casefold() != value.casefold()
            ]
        return Reported(version, tuple(differences), tuple(untold))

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
        if not isinstance(table := await self._ask(node, method), Mapping):
            raise LeverError(str(self._file.wrong_result(getattr(self._file.system, method), table, "a dict")))
        return {str(name): str(level) for name, level in table.items()}

    async def _ask(self, node: str, method: str, *arguments: object) -> Any:
        try:
            return await self._call(node, method, ASK_S, *arguments)
        except CallFailedError as failure:
            raise LeverError(str(failure)) from None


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
