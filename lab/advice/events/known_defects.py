"""Lists the reproduced bugs of a user's broker release and topology, as a sentence and as JSON.

They decide no result of an assessment.
"""

from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import Any, Final

from lab.advice.events.exposures import Configured, Exposure, all_exposures_of
from lab.plan.plan import Plan
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_named, driver_of

_LINE_CHARS: Final = 80


def known_defects_of(subjects: Iterable[Configured]) -> tuple[Exposure, ...]:
    """Return the known defects of the broker that can affect any of these topics of one cluster, and that its settings
    do not avoid.

    Each is listed once. Those that break a guarantee of the settings come first, then those with a fix, then others
    that lose messages.
    """
    exposures = [each for subject in subjects for each in all_exposures_of(subject, {}) if each.is_open_defect]
    by_id: dict[str, Exposure] = {}
    for exposure in sorted(exposures, key=_rank):
        by_id.setdefault(exposure.loss.same_as or exposure.loss.id, exposure)
    return tuple(by_id.values())


def defects_sentence(defects: Sequence[Exposure], *, names_all: bool = False, must_name: Sequence[str] = ()) -> str:
    """Return "Known defects: a (fixed in 2.1), b and 3 more.", or nothing without any.

    It names those with a fix and those whose ids are in `must_name`, and further ones as far as one line has room.
    """
    if not defects:
        return ""
    named = [each for each in defects if names_all or each.first_fixed or each.loss.id in must_name]
    for further in [each for each in defects if each not in named]:
        if named and len(_sentence([*named, further], defects)) > _LINE_CHARS:
            break
        named.append(further)
    return _sentence(named, defects)


def older_defects_sentence(plan: Plan, version: str) -> str:
    """Return a sentence with the defects that the mode of a plan has only in releases before `version`, the newest
    first; nothing without any. A cluster whose release is only assumed may have them."""
    driver = driver_of(plan)
    mode = driver.mode(plan)
    older = [
        loss
        for loss in driver_named(driver.server_system(plan)).known_losses()
        if loss.is_defect and not loss.library and not loss.same_as and loss.fits_mode(mode.name if mode else "")
        if version not in loss.affects and version_numbers(loss.affects.first) < version_numbers(version)
    ]
    older.sort(key=lambda loss: version_numbers(loss.affects.last), reverse=True)
    parts = [
        f"{', '.join(loss.id for loss in losses)} (up to {last})"
        for last, losses in groupby(older, lambda loss: loss.affects.last)
    ]
    return f"Older releases also have {'; '.join(parts)}." if parts else ""


def defects_json(defects: Sequence[Exposure]) -> list[dict[str, Any]]:
    """Return the defects as plain JSON values."""
    return [
        {
            "id": exposure.loss.id,
            "what": exposure.loss.what,
            "category": exposure.loss.effective_category.value,
            "loses_messages": exposure.loss.loses_messages,
            "reports": list(exposure.loss.reports),
            "first_fixed": exposure.first_fixed or None,
            "command": f"lab run {exposure.loss.run}",
        }
        for exposure in defects
    ]


def _rank(exposure: Exposure) -> tuple[bool, ...]:
    """Return the sort key that puts first the defects that break a guarantee, then those with a fix, then those that
    lose messages."""
    loss = exposure.loss
    return not exposure.breaks_promise, not exposure.first_fixed, not loss.loses_messages, bool(loss.same_as)


def _sentence(named: Sequence[Exposure], defects: Sequence[Exposure]) -> str:
    """Return "Known defects: …" with the `named` ones among `defects`, and with the number of the others."""
    heading = "Known defects and pitfalls" if any(each.loss.is_pitfall for each in defects) else "Known defects"
    unnamed = len(defects) - len(named)
    more = f" and {unnamed} more" if unnamed else ""
    return f"{heading}: {', '.join(map(_name_with_remark, named))}{more}."


def _name_with_remark(exposure: Exposure) -> str:
    loss = exposure.loss
    if loss.is_pitfall:
        return f"{loss.id} (pitfall)"
    return f"{loss.id} (fixed in {exposure.first_fixed})" if exposure.first_fixed else loss.id
