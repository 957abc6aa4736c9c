"""How RocketMQ's settings are changed in users' files and in a running cluster."""

from typing import Final

from lab.settings.declared import Scope
from lab.systems.editing import RESTART, Changing, Editing


def _beside(change: Changing) -> str:
    if change.scope is not Scope.SERVER:
        return ""
    return "enableElectUncleanMaster" if change.values.deciding_role(change.name) == "namesrv" else "flushDiskType"


EDITING: Final = Editing(steps=lambda change: [RESTART] if change.scope is Scope.SERVER else [], beside=_beside)
