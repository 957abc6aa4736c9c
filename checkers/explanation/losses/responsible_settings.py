"""Says which settings let a broker acknowledge a message before it was replicated or synced, and what to set instead.

The advice comes with the guarantees that the broker declares (`Claims`).
"""

import re
import shlex
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.facts.causes.loss_evidence import Loss
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.history.meta import GroupMeta, Meta, StartedSetting
from checkers.text.formatting import joined

UNLIMITED: Final = str(2**63 - 1)  # how Java's servers write "never"


@dataclass(frozen=True, slots=True)
class Weakness:
    """Something that an acknowledgement does not wait for; `copies` replicas have a message by then.

    `because` ends a sentence and names the responsible settings. `change` has the settings with which the
    acknowledgement would wait. Both are empty if no setting is known.
    """

    copies: int
    because: str
    change: Remedy = field(default_factory=Remedy)


@dataclass(frozen=True, slots=True)
class Weaknesses:
    """An acknowledgement may not wait for a copy on the next leader (`to_copy`), for the disk (`to_sync`), or even for
    the write to a file (`to_write`). Each is None if it does wait."""

    to_copy: Weakness | None = None
    to_sync: Weakness | None = None
    to_write: Weakness | None = None


def responsible_settings(meta: Meta, group: GroupMeta, *, is_promoted: bool = False) -> Weaknesses:
    """Return what an acknowledgement of a group does not wait for. `is_promoted` asks about a leader that an operator
    promoted, which may have other settings than the first one."""
    claims = meta.claims_of(group)
    to_copy = _weakness(meta, group, claims.to_copy_after_promotion if is_promoted else claims.to_copy)
    return Weaknesses(
        to_copy if to_copy is not None and _successor_may_lack(group, to_copy) else None,
        None if group.is_synced else _weakness(meta, group, claims.to_sync),
        None if claims.leader_synced else _weakness(meta, group, claims.to_write),
    )


def weakness_of_copies(facts: Facts, loss: Loss, group: GroupMeta) -> Weakness | None:
    """Return what let the holder of lost messages acknowledge them before its successor had them; None if nothing."""
    is_promoted = any(
        fault.has(Effect.PROMOTES) and loss.holder in fault.targets and fault.inject_begin <= loss.last_ack
        for fault in facts.faults
    )
    return responsible_settings(facts.history.meta, group, is_promoted=is_promoted).to_copy


def promising_settings(meta: Meta) -> list[str]:
    """Return KEY=VALUE for each setting of the run that its promise names, other than those about the disk."""
    claims = meta.claims
    of_disk = {key for remedy in (claims.to_sync, claims.to_write) if remedy is not None for key in remedy.settings}
    given = (f"{one.name}={one.value}" for one in meta.started.settings if one.name not in of_disk)
    named = re.findall(r"[^\s(),]+", meta.promise or "")
    return [setting for setting in dict.fromkeys(given) if setting in named]


def _successor_may_lack(group: GroupMeta, to_copy: Weakness) -> bool:
    if group.elects == "majority":
        return to_copy.copies <= len(group.nodes) // 2
    # A replica that is in sync lacks a message only if some setting says so.
    return to_copy.copies < len(group.nodes) and (group.elects != "in-sync" or bool(to_copy.change or to_copy.because))


def _weakness(meta: Meta, group: GroupMeta, remedy: Remedy | None) -> Weakness | None:
    if remedy is None:
        return None
    if remedy.because:
        places = next(filter(None, (_places(meta, *setting, group.nodes) for setting in remedy.settings.items())), ())
        because = remedy.because + (f" ({joined([*dict.fromkeys(one.source for one in places)])})" if places else "")
        change = remedy.settings
    else:
        because, change = missing_settings(meta, remedy)
    lacking = Remedy(change, version=remedy.version, client=remedy.client, topology=remedy.topology)
    return Weakness(remedy.copies or group.copies, because, lacking)


def missing_settings(meta: Meta, advice: Remedy) -> tuple[str, dict[str, str]]:
    """Return the end of a sentence that names the values which the run had instead of the advised ones, and the advised
    settings that it did not have."""
    settings = meta.settings or {}
    change = {}
    values = []
    for key, advised in advice.settings.items():
        places = _places(meta, key, advised)
        if settings.get(key) != advised or any(one.node for one in places):
            change[key] = advised
            values += [
                f"{_value_text(key, one.value)}{f' on {one.node}' if one.node else ''} ({one.source})" for one in places
            ] or ([_value_text(key, settings[key])] if key in settings else [])
    return f" because {joined(values)}" if values else "", change


def _value_text(key: str, text: str) -> str:
    return f"{key} is unlimited" if text == UNLIMITED else f"{key}={shlex.quote(text)}"


def _places(meta: Meta, key: str, advised: str, nodes: Collection[str] = ()) -> list[StartedSetting]:
    """Return the values other than the advised one that single nodes or a user's files give a setting. With `nodes`,
    the values of other nodes do not count."""
    return [
        one
        for one in meta.started.settings
        if one.name == key
        and one.value.lower() != advised.lower()
        and ((not nodes or one.node in nodes) if one.node else one.origin == "file")
    ]
