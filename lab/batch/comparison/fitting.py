"""For `lab run --vary`: adapts one test plan to each broker, release and topology by dropping what that lacks."""

import copy
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from checkers.text.formatting import joined
from lab.batch.comparison.combinations import Combination
from lab.errors import LabError
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import VARY, plan_from_tables
from lab.plan.planfile import with_located_system
from lab.plan.promotions import without_promotions
from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.declared import ByVersion
from lab.systems.registry import driver_of


@dataclass(frozen=True)
class Draft:
    """The unchecked tables of a cell, and a sentence for each way in which they depart from what was asked for."""

    combination: Combination
    tables: dict[str, Any]
    source: ParsedToml
    notes: tuple[str, ...] = ()

    @cached_property
    def plan(self) -> Plan:
        """The plan with defaults in place of wrong values. Raises PlanError."""
        plan = plan_from_tables(self.tables)[0]
        driver = driver_of(plan)
        return with_located_system(driver.with_roles(driver.with_needs(plan), self.source), self.source)

    @property
    def servers(self) -> tuple[str, str, str]:
        """Its system, release and mode."""
        return self.plan.cluster.system, self.plan.cluster.version, self.plan.cluster.mode

    @cached_property
    def keys(self) -> set[str]:
        """The keys of its settings."""
        return {given.key for given in assignments_in(self.tables)}

    @cached_property
    def lacking_keys(self) -> set[str]:
        """Those that have no effect in its mode, or that its servers refuse and have no default for."""
        driver = driver_of(self.plan)
        given = assignments_in(self.tables)
        try:
            values = driver.resolved_settings(self.plan)
        except LabError:  # the checks of the cell report it
            return set()
        try:
            reviews = (driver.settings_review(self.plan), driver.installed_review(self.plan))
            places = {mistake.at for review in reviews for mistake in review.mistakes}
            refused = {one.key for one in given if one.slot in places}
        except LabError:  # without the release on this machine, only the declarations tell
            refused = {key for key in self.keys if isinstance(values.declared[key].default, ByVersion)}
        return {key for key in self.keys if not values.applies(key) or (key in refused and values.default(key) is None)}

    @cached_property
    def elects(self) -> bool:
        """Whether its cluster replaces a leader without an operator."""
        try:
            return driver_of(self.plan).claims(self.plan).fails_over
        except LabError, ValueError:  # a wrong setting, which the checks of the cell report
            return False


def fitted(drafts: Sequence[Draft]) -> tuple[list[Draft], list[str]]:
    """Return the cells without what they lack, and a sentence for each mode that is left out as a whole.

    What no cell has stays in all of them, so that their checks refuse it. A plan with its own key `vary` is written for
    more cells than a command may select, so its declared settings and its promotions need no such cell.
    """
    is_for_many = VARY in drafts[0].source.tables
    if not is_for_many and len({draft.servers for draft in drafts}) == 1:
        return list(drafts), []
    possible = [draft for draft in drafts if not _missing_mode(draft)]
    if not possible:
        return list(drafts), []
    cells = [_without_settings(draft, _known_keys(draft, possible)) for draft in possible]
    if any(_has_promotions(tables) for cell in cells for tables in (cell.tables, cell.source.tables)):
        has_operator = is_for_many or not all(cell.elects and _has_promotions(cell.tables) for cell in cells)
        cells = [_without_operator(cell) if has_operator and cell.elects else cell for cell in cells]
    return cells, [f"Left out: {reason}." for reason in dict.fromkeys(map(_missing_mode, drafts)) if reason]


def _missing_mode(draft: Draft) -> str:
    """Return why the cell's servers lack its value of a varied mode; nothing if they have it."""
    return driver_of(draft.plan).missing_mode(draft.plan) if draft.combination.varies("mode") else ""


def _known_keys(draft: Draft, drafts: Sequence[Draft]) -> set[str]:
    """Return the keys that only the servers of other cells have. If a cell with the same servers accepts a key, this
    cell does not lack it, but has a wrong value."""
    own: set[str] = set()
    known: set[str] = set()
    for other in drafts:
        (own if other.servers == draft.servers else known).update(other.keys - other.lacking_keys)
    if VARY in draft.source.tables:
        declared = driver_of(draft.plan).declared_settings()
        known |= {given.key for given in assignments_in(draft.source.tables) if given.key in declared}
    return known - own


def _without_settings(draft: Draft, known_keys: set[str]) -> Draft:
    """Remove the known settings that the cell lacks. Its note also has those that the move to its mode has removed."""
    lacking = draft.lacking_keys & known_keys
    tables = copy.deepcopy(draft.tables)
    for given in assignments_in(tables):
        if given.slot and given.key in lacking:
            table, key = given.slot
            del tables[table][key]
    of_file = {given.key for given in assignments_in(draft.source.tables)}
    names = sorted(lacking | ((of_file & known_keys) - draft.keys))
    notes = (f"Runs without {joined(names, len(names))}, which this mode or release lacks.",) if names else ()
    return Draft(draft.combination.without(lacking), tables, draft.source, notes)


def _has_promotions(tables: Mapping[str, Any]) -> bool:
    return without_promotions(tables) != tables


def _without_operator(draft: Draft) -> Draft:
    note = "Runs without the promotion, since the cluster elects its leader."
    return replace(draft, tables=without_promotions(draft.tables), notes=(*draft.notes, note))
