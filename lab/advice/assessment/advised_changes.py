"""The data types for the setting changes that `lab assess` recommends, with their places in the user's files."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path
from typing import Any

from checkers.declarations.remedy import ChangeKind, Remedy, topology_phrase
from lab.advice.config_parsing.configuration import Location
from lab.advice.patches.hunks import Hunk


@dataclass(frozen=True, slots=True)
class Change:
    """One setting to change. `setting` is its name for --set, and `places` is empty if no file is known for it.

    A change of the topology has the key of a remedy's flat form instead, such as "--replicas".
    """

    setting: str
    value: str
    _: KW_ONLY
    current: str | None = None  # None if the user's settings leave it at its default
    places: tuple[Location, ...] = ()
    edit: str = ""  # what to write into the user's files, if no option changes the setting
    vendor: str = ""  # what the vendor recommends instead, if anything
    kind: ChangeKind = ChangeKind.SERVER
    has_groups: bool = False  # of a change of the topology: the advised cluster has several groups of brokers
    hunks: tuple[Hunk, ...] = ()  # the lines of the patch, or else the setting in the syntax of its native file
    needs_of_clients: str = ""  # of another mode: what the application must change with it
    restart_warning: str = ""  # a sentence, if a restart that deploys the change loses messages
    needed_release: str = ""  # a sentence, if only some releases of the servers or clients have the setting

    def __str__(self) -> str:
        """Return "setting=value", or a phrase such as "3 replicas" for a change of the topology."""
        if self.kind is ChangeKind.TOPOLOGY:
            return topology_phrase(self.setting.removeprefix("--"), self.value, has_groups=self.has_groups)
        return f"{self.setting}={self.value}"

    def to_json(self) -> dict[str, Any]:
        """Return the change as plain JSON values."""
        return {
            "setting": self.setting,
            "value": self.value,
            "current": self.current,
            "places": [{"file": str(place.file), "line": place.line, "key": place.key} for place in self.places],
            "edit": self.edit or None,
            "vendor": self.vendor or None,
            "kind": self.kind.value,
            "lines": [{"where": hunk.where, "removed": hunk.removed, "added": hunk.added} for hunk in self.hunks],
            "needs_of_clients": self.needs_of_clients or None,
            "restart_warning": self.restart_warning or None,
            "needed_release": self.needed_release or None,
        }


@dataclass(frozen=True, slots=True)
class Advice:
    """The smallest change with which a row lost nothing when it was tried. Without changes, `text` says why there are
    none: no setting avoids the loss, or the change could not be tried."""

    changes: tuple[Change, ...] = ()
    _: KW_ONLY
    text: str = ""
    is_confirmed: bool = False  # a run with these changes lost nothing
    is_unavoidable: bool = False  # no known setting avoids the loss
    report: Path | None = None  # of the last run that tried a change
    command: str = ""  # repeats that run
    failures: str = ""  # of an unavoidable loss: the sentences of `text` about the changes that were tried in vain
    version: str = ""  # the version and the client library that are needed beside the changes, if any
    client: str = ""
    topology: Mapping[str, str] = field(default_factory=dict)  # as a `Remedy` has it

    @property
    def remedy(self) -> Remedy:
        """All that is advised, without its places in the user's files."""
        settings = {change.setting: change.value for change in self.changes}
        return Remedy(settings, version=self.version, client=self.client, topology=dict(self.topology))

    def to_json(self) -> dict[str, Any]:
        """Return the advice as plain JSON values."""
        return {
            "changes": [change.to_json() for change in self.changes],
            "version": self.version or None,
            "client": self.client or None,
            "topology": dict(self.topology),
            "text": self.text,
            "confirmed": self.is_confirmed,
            "unavoidable": self.is_unavoidable,
            "report": None if self.report is None else str(self.report),
            "command": self.command or None,
        }
