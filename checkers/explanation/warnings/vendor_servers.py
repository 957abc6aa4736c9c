"""For a run on brokerlab's built-in broker, lists the weaknesses that the vendor's real servers could have shown."""

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.declarations.vendor_differences import FaultPattern, VendorDifferences
from checkers.explanation.remedy_command import command_with
from checkers.explanation.run_changes import on_real_cluster
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault

NEED_ROOT: Final = (Effect.LOSES_UNSYNCED, Effect.FAILS_DISK, Effect.SLOWS_DISK)


def vendor_differences(facts: Facts, folder: Path | None) -> VendorDifferences | None:
    """Return where the vendor's servers are weaker for this run; None if they are not, or if the run used them."""
    meta = facts.history.meta
    vendor = meta.claims.vendor
    if vendor is None or meta.flaws:
        return None
    brokers = [node for group in meta.groups.values() for node in group.nodes]
    faults = [fault for fault in facts.faults if fault.touches(brokers)]
    met = [defect.id for defect in vendor.defects if all(_is_matched(pattern, faults) for pattern in defect.faults)]
    if not (vendor.weaker_promises or met):
        return None
    return VendorDifferences(
        release=vendor.release,
        weaker_promises=vendor.weaker_promises,
        defects=tuple(dict.fromkeys(met)),
        command=_real_command(vendor.options, facts, folder) if vendor.options else None,
    )


def _is_matched(pattern: FaultPattern, faults: Sequence[RecordedFault]) -> bool:
    count = 0
    for fault in faults:
        effects = {effect.value for effect in fault.effects}
        has_effects = not effects.isdisjoint(pattern.effects) and effects.isdisjoint(pattern.without)
        count += has_effects and pattern.asked in fault.title
    return count >= pattern.count


def _real_command(options: Sequence[str], facts: Facts, folder: Path | None) -> str | None:
    """Return the `lab run` that repeats the run on real servers, with these options; None if there is none."""
    meta = facts.history.meta
    words = shlex.split(command_with(meta, Remedy(), folder) or "")
    if words[:2] != ["lab", "run"]:
        return None
    words = on_real_cluster(words, meta)
    if "--sudo" not in words and any(fault.has(*NEED_ROOT) for fault in facts.faults):
        words.append("--sudo")
    return shlex.join([*words, *options])
