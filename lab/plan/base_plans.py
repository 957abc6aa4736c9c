"""Lets a test plan inherit from shipped plans: merges the plans that its key ``based_on`` names into its own TOML."""

import tomllib
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from lab.plan.mistakes import Mistake, ParsedToml, refusal
from lab.plan.shipped_plans import SHIPPED, SUFFIX, is_shipped, shipped_plans, shipped_text
from lab.plan.spellings import as_meant
from lab.plan.synonyms import did_you_mean, meant_word

BASED_ON: Final = "based_on"
PARTIAL_PLANS: Final = ("drills/common",)
"""Shipped files that are no plans of their own, and serve only as a base."""
_KEYS_NOT_INHERITED: Final = ("name", "text")


def with_base_plans(source: ParsedToml) -> ParsedToml:
    """Return a plan's source with the TOML tables of its base plans merged in; its own values win.

    A base must be a plan or a fragment (`PARTIAL_PLANS`) that ships with the lab, so that a plan cannot make the lab
    read arbitrary files. Any other name raises PlanError.
    """
    if BASED_ON not in source.tables:
        return source
    for name in _base_names(source.tables):
        if name not in PARTIAL_PLANS and not (isinstance(name, str) and is_shipped(name)):
            closest_name = meant_word(str(name), shipped_plans())
            hint = did_you_mean(closest_name) if closest_name else "; `lab new --list` names them"
            mistake = Mistake(f"{BASED_ON}: {name!r} is not a shipped plan{hint}", (BASED_ON,))
            raise refusal([*source.mistakes, mistake], source)
    return replace(source, tables=_merged_with_bases(source.tables))


def _base_names(tables: Mapping[str, Any]) -> list[Any]:
    """Return the names of the plans that a plan inherits from. Its key `based_on` is one name or a list."""
    names = tables.get(BASED_ON, [])
    return names if isinstance(names, list) else [names]


def _merged_with_bases(tables: Mapping[str, Any]) -> dict[str, Any]:
    """Return a plan's tables merged over those of its `based_on` plans, recursively. Later bases override earlier
    ones."""
    merged: dict[str, Any] = {}
    for name in dict.fromkeys(_base_names(tables)):
        merged = _overlaid(merged, _merged_with_bases(_read_base_plan(name)))
    for key in _KEYS_NOT_INHERITED:
        merged.pop(key, None)
    merged = _overlaid(merged, tables)
    merged.pop(BASED_ON, None)
    return merged


def _read_base_plan(name: str) -> dict[str, Any]:
    """Return the TOML tables of a shipped plan, with the spellings of names and values normalized (`as_meant`)."""
    if name in PARTIAL_PLANS:  # `shipped_text` knows only plans that can run by themselves
        text = (SHIPPED / f"{name}{SUFFIX}").read_text("utf-8")
    else:
        text = shipped_text(name)
    return as_meant(tomllib.loads(text))


def _overlaid(base: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
    """Merge a plan's `own` tables over those of its `base`, key by key. Lists are replaced whole.

    A setting in the plan's [broker] also removes that setting from the base's [master] and [slave].
    """
    merged = dict(base)
    broker_settings = own.get("broker")
    if isinstance(broker_settings, Mapping):
        for role in {"master", "slave"} & base.keys():  # a role's value would overrule the new one
            merged[role] = {key: value for key, value in base[role].items() if key not in broker_settings}
    for name, value in own.items():
        if isinstance(value, Mapping) and isinstance(base.get(name), Mapping):
            merged[name] = {**merged[name], **value}
        else:
            merged[name] = value
    return merged
