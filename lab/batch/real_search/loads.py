"""The loads from which a search draws: workloads, consumer groups and retries, within the system's claims.

A load is the user's plan with further keys. The ordinary checks of a plan decide whether the clients can run it, so a
new workload needs no entry here.
"""

import contextlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from msgspec.structs import replace

from checkers.claims import Claims
from lab.errors import PlanError, SetupError
from lab.generator.search_plans import RATE, narrowed
from lab.generator.tolerated_faults import Envelope
from lab.plan_checks.checked_plan import CheckedPlan
from lab.plan_checks.remedied import with_changes
from lab.plan_checks.slow_consumers import backlog_load
from lab.plans.aging_table import AgingSigns
from lab.plans.mistakes import OPTIONS
from lab.plans.plan import Plan
from lab.plans.plan_from_tables import plan_from_tables
from lab.systems.registry import tested_product
from lab.workload_catalogue.lookup import WORKLOADS
from nemesis.catalogue import kind_of
from nemesis.consumer_lever import DEPLOY
from nemesis.targets import CONSUMER

Tables = Mapping[str, Any]

HANDLING: Final = {"handling": "1ms"}
HOLDING: Final = {"consumer_lag": "500ms"}
"""Such consumers hold messages at any time, and still catch up at once after a fault."""
REJECTING: Final = {"reconsume_share": 0.3}
PUSHED: Final = {"consume": "push"}
SLOW_HANDLING: Final = {"handling": "1s"}
"""Push consumers work on many messages at once, and so hold them like those of `HOLDING`."""
BACKLOG_DRAIN: Final = {"consume_within": "120s", "skip_handling": True}
"""The backlog grows with the length of the run, so no fixed limit is enough for consumers that stay slow."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchLoad:
    """A checked plan from which runs are drawn, with the faults that it tolerates and the signs of its aging."""

    base: Plan
    envelope: Envelope
    signs: AgingSigns
    has_retries: bool = False  # the system promises to drop their duplicates
    tolerates_consumer_faults: bool = False

    @property
    def workload(self) -> str:
        """The name or the file of its workload."""
        return self.base.load.workload

    @property
    def has_rejections(self) -> bool:
        """Whether its consumers reject messages, which the system must then deliver again."""
        return self.envelope.claims.consumers_can_reject and self.base.load.reconsume_share > 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Loads:
    """All loads of a search. The first four have the plan's workload, and may be equal."""

    plain: SearchLoad  # as the user has described it
    with_consumers: SearchLoad
    with_retries: SearchLoad  # and with consumers
    with_rejections: SearchLoad  # by consumers
    others: tuple[SearchLoad, ...]  # one for each further workload
    left_out: Mapping[str, str]  # the remaining workloads, each with the reason
    why_no_consumers: str
    assumed: tuple[str, ...]  # sentences about the settings that the search adds


@dataclass(frozen=True, slots=True)
class _Draft:
    """The tables of a load, and the plan that their check has returned."""

    tables: Tables
    checked: CheckedPlan

    @property
    def claims(self) -> Claims:
        return tested_product(self.checked.plan).claims(self.checked.plan)

    def is_free(self, settings: Mapping[str, str]) -> bool:
        """Return whether the user has set none of these settings."""
        values = map(self.checked.settings.in_force, settings)
        return not any(value is not None and value.is_given for value in values)


class LoadMaker:
    """Makes the loads of a search. ``check`` returns the checked plan of some tables or raises PlanError, and
    ``envelope_of`` the faults that are drawn for a plan."""

    def __init__(self, check: Callable[[Tables], CheckedPlan], envelope_of: Callable[[Plan], Envelope]) -> None:
        self._check = check
        self._envelope_of = envelope_of
        self._added: dict[str, str] = {}

    def loads(self, tables: Tables, checked: CheckedPlan) -> Loads:
        """Return the variants of the user's load that a search runs: plain, with consumers, with retries, with
        rejections, and with other workloads. `tables` is the user's TOML, whose keys all stay, and `checked` is its
        plan."""
        plain = _Draft(tables, checked)
        consuming, why_no_consumers = self._with_consumers(plain)
        retrying = consuming
        if checked.plan.load.sends_messages:
            retrying = self._with_settings(consuming, consuming.claims.to_retry_safely.settings)
        rejecting = self._with_rejections(plain) or consuming
        others, left_out = self._other_workloads(plain)
        added = ", ".join(f"{key}={value}" for key, value in self._added.items())
        return Loads(
            plain=self._load(plain),
            with_consumers=self._load(consuming),
            with_retries=self._load(retrying),
            with_rejections=self._load(rejecting),
            others=tuple(others),
            left_out=left_out,
            why_no_consumers=why_no_consumers,
            assumed=(f"The search adds these settings to runs with consumers or retries: {added}.",) if added else (),
        )

    def _other_workloads(self, plain: _Draft) -> tuple[list[SearchLoad], dict[str, str]]:
        """Return a load for each further workload that can run, and by name the reasons why the others cannot."""
        plan = plain.checked.plan
        loads = []
        left_out = {}
        names = dict.fromkeys((*WORKLOADS, *tested_product(plan).own_workloads(plan)))
        names.pop(plan.load.workload, None)
        for name in names:
            try:
                loads.append(self._load(self._with_workload(plain, name)))
            except (PlanError, SetupError) as refusal:
                last_line = str(refusal).splitlines()[-1].strip()
                left_out[name] = last_line.removeprefix(f"{OPTIONS}: ").removesuffix(".")
        return loads, left_out

    def _load(self, draft: _Draft) -> SearchLoad:
        """Return a checked plan as a load of the search, with the faults that it tolerates and whether its retries are
        safe."""
        plan = draft.checked.plan
        retry_settings = draft.claims.to_retry_safely.settings if plan.load.sends_messages else {}
        has_safe_consumers = (
            plan.load.consumes and plan.load.handling is not None and not _lacking_consumer_settings(draft)
        )
        return SearchLoad(
            base=replace(plan, versions={}),
            envelope=self._envelope_of(plan),
            signs=tested_product(plan).aging_signs(plan) if plan.load.sends_messages else {},
            has_retries=bool(retry_settings) and not draft.checked.settings.lacking(retry_settings),
            tolerates_consumer_faults=has_safe_consumers and not plan.load.traits.in_transactions,
        )

    def _with_workload(self, plain: _Draft, name: str) -> _Draft:
        """Return the load with another workload. Raises PlanError with the reason why the search does not draw it."""
        plan = plain.checked.plan
        product = tested_product(plan)
        if "workload" in plain.tables.get("load", {}):
            raise PlanError("another workload was asked for")
        unmet = product.unmet_needs(plan)
        if name in WORKLOADS and any(need in unmet for need in WORKLOADS[name].needs):
            raise PlanError("this client cannot run that")
        draft = self._with_keys(plain, "load", {"workload": name})
        if disclaimer := _disclaimer(draft):
            raise PlanError(disclaimer)
        if plan.aging.until and not draft.checked.plan.load.sends_messages:
            raise PlanError("the stores cannot be aged without messages")
        draft, why_no_consumers = self._with_consumers(draft)
        if why_no_consumers and draft.checked.plan.load.declared.has_routes:
            raise PlanError(why_no_consumers)
        return draft

    def _with_consumers(self, plain: _Draft) -> tuple[_Draft, str]:
        """Add slow consumers to a load, with the settings under which they miss no message.

        Return the new load and "", or else the unchanged load and the reason why it can have no consumers.
        """
        user_keys = plain.tables.get("load", {})
        if user_keys.get("consumers") == 0:
            return plain, "the plan has load.consumers = 0"
        if not plain.checked.plan.load.declared.has_consumers:
            return plain, "the workload has none"
        try:
            draft = self._with_keys(plain, "load", HANDLING)
        except PlanError:
            return plain, "" if plain.checked.plan.load.consumes else "this client has none"
        draft = self._with_settings(draft, _lacking_consumer_settings(draft))
        if lacking := _lacking_consumer_settings(draft):
            needed = ", ".join(f"{key}={value}" for key, value in lacking.items())
            return plain, f"they may miss messages without {needed}"
        if "handling" in user_keys:  # shorter timers might end while such consumers are at work
            return draft, ""
        return self._tuned_for_redelivery(draft), ""

    def _tuned_for_redelivery(self, draft: _Draft) -> _Draft:
        """Return the load with shorter redelivery timers and, if possible, with consumers that lag behind."""
        draft = self._with_settings(draft, draft.claims.to_redeliver_sooner.settings)
        with contextlib.suppress(PlanError):  # only consumers that pull can lag
            draft = self._with_held_messages(draft)
        return draft

    def _with_rejections(self, plain: _Draft) -> _Draft | None:
        """Return the load with consumers that reject some messages; None if they cannot. In some client libraries only
        push consumers can."""
        for keys in (REJECTING, {**REJECTING, **PUSHED, **SLOW_HANDLING}, {**REJECTING, **PUSHED}):
            with contextlib.suppress(PlanError):
                draft, why_no_consumers = self._with_consumers(self._with_keys(plain, "load", keys))
                if draft.claims.consumers_can_reject and not why_no_consumers:
                    return draft
        return None

    def _with_held_messages(self, draft: _Draft) -> _Draft:
        """Return the load with slower consumers. If consuming deletes messages, they are slow enough to leave a
        backlog, since a fault could otherwise lose none."""
        if not draft.claims.consuming_removes:
            return self._with_keys(draft, "load", HOLDING)
        plan = draft.checked.plan
        load = draft.tables["load"]
        claims = tested_product(plan).stated_claims(plan, draft.checked.settings)
        slower = backlog_load(claims, plan.load.consumers, load.get("rate", RATE), plan.load.message_bytes)
        slowed = _Draft({**draft.tables, "load": {**load, **slower}}, draft.checked)
        return self._with_keys(slowed, "drain", BACKLOG_DRAIN)

    def _with_keys(self, draft: _Draft, table: str, keys: Mapping[str, Any]) -> _Draft:
        """Return the load with `keys` as defaults in one table of its plan; existing keys win. Raises PlanError."""
        tables = {**draft.tables, table: {**keys, **draft.tables.get(table, {})}}
        return _Draft(tables, self._check(tables))

    def _with_settings(self, draft: _Draft, settings: Mapping[str, str]) -> _Draft:
        """Return the load with all of these settings; the same load if the user has set one, or rules one out."""
        settings = draft.checked.settings.lacking(settings)
        if not settings or not draft.is_free(settings):
            return draft
        try:
            tables = with_changes(draft.tables, settings)
            changed = _Draft(tables, self._check(tables))
        except PlanError:
            return draft
        self._added |= settings
        return changed


def with_named_consumers(tables: Tables) -> Tables:
    """Return the user's tables with consumers in every run, if one of their faults is aimed at a consumer."""
    plan, mistakes = plan_from_tables(tables)
    faults = () if mistakes else narrowed(plan).nemesis.faults
    if plan.load.consumes:
        return tables
    if any(CONSUMER in fault or kind_of(fault) == DEPLOY for fault in faults):
        consumer_defaults = {**HANDLING, **HOLDING}
        return {**tables, "load": {**consumer_defaults, **tables.get("load", {})}}
    return tables


def _lacking_consumer_settings(draft: _Draft) -> dict[str, str]:
    """Return the settings that a load still lacks for the system to promise that consumers handle every message."""
    claims = draft.claims
    return {**claims.to_acknowledge_late, **claims.to_keep_progress}


def _disclaimer(draft: _Draft) -> str:
    """Return why the system does not promise what the load's workload checks; empty if it does."""
    plan = draft.checked.plan
    if plan.load.traits.in_transactions and draft.claims.transactions == "not-atomic":
        return "this cluster does not promise atomic transactions"
    product = tested_product(plan)
    workload = product.workload(plan)
    file = product.system_file(plan)
    if workload is None or file is None:
        return ""
    return workload.traits(file.workload_settings(plan)).disclaimer
