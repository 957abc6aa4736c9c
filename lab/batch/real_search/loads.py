"""Builds the client loads that `lab search` draws from: workloads, consumer groups and retries that suit the broker.

A load is the user's plan with further keys. The ordinary checks of a plan decide whether the clients can run it, so a
new workload needs no entry here.
"""

import contextlib
import dataclasses
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.check_names import CheckCode, name_of
from checkers.declarations.claims import Claims
from lab.errors import PlanError, SetupError
from lab.plan.aging_table import ROLLED_FILE, AgingSigns
from lab.plan.mistakes import OPTIONS
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.schedules.search_plans import RATE, narrowed
from lab.plan.schedules.situations.catalogue import BY_ID
from lab.plan.schedules.tolerated_faults import Envelope
from lab.plan.system_names import is_compose_file
from lab.plan.workload_catalogue import WORKLOADS
from lab.plan.workload_needs import NEED_BY_KEY, unavailable_load_keys
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.checking.remedied import with_changes
from lab.stages.checking.slow_consumers import backlog_load
from lab.systems.registry import driver_of
from nemesis.catalogue import kind_of
from nemesis.injectors.consumer_deployments import DEPLOY
from nemesis.targets import CONSUMER

Tables = Mapping[str, Any]

FAST_HANDLING_OPTIONS: Final = {"handling": "1ms"}
FIXED_LAG_OPTIONS: Final = {"consumer_lag": "500ms"}
"""Such consumers hold messages at any time, and still catch up at once after a fault."""
MAX_CONFIRMED_RATE: Final = 100
"""A confirmation is a replicated write of 10 ms or more, so at a higher rate a consumer would never catch up."""
REJECTION_OPTIONS: Final = {"reconsume_share": 0.3}
PUSH_OPTIONS: Final = {"consume": "push"}
SLOW_HANDLING_OPTIONS: Final = {"handling": "1s"}
"""Push consumers work on many messages at once, and so hold them like those of `FIXED_LAG_OPTIONS`."""
_LOAD_OPTIONS_FOR_REJECTING: Final[tuple[Tables, ...]] = (
    REJECTION_OPTIONS,
    {**REJECTION_OPTIONS, **PUSH_OPTIONS, **SLOW_HANDLING_OPTIONS},
    {**REJECTION_OPTIONS, **PUSH_OPTIONS},
)
"""Keys of [load], the preferred ones first. In some client libraries only push consumers can reject a message."""
_LAGGING_CONSUMERS: Final = {**FAST_HANDLING_OPTIONS, **FIXED_LAG_OPTIONS}
BACKLOG_DRAIN_OPTIONS: Final = {"consume_within": "120s", "skip_handling": True}
"""The backlog grows with the length of the run, so no fixed limit is enough for consumers that stay slow."""
_KEYS_OF_PACE: Final = frozenset(
    {"rate", "message_bytes", "handling", "consumer_lag", "reconsume_share", "poison_share"}
)
"""With the user's values for these, a short retention might overtake the consumers, which is no defect."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchLoad:
    """A checked plan from which runs are drawn, with the faults that it tolerates and the signs of its aging."""

    base: Plan
    envelope: Envelope
    signs: AgingSigns
    has_retries: bool = False  # the system promises to drop their duplicates
    tolerates_consumer_faults: bool = False
    has_short_retention: bool = False  # the search has added the settings for it
    free_keys: frozenset[str] = frozenset()  # of [load]: features that its clients have, and the user has not set
    short_timers: Mapping[str, str] = dataclasses.field(default_factory=dict)  # for runs that drop followers

    @property
    def workload(self) -> str:
        """The name or the file of its workload."""
        return self.base.load.workload

    @property
    def own_checks(self) -> frozenset[str]:
        """The checks that have something to judge only with such a workload."""
        load = self.base.load
        is_active = {
            CheckCode.HANDLED_IN_ORDER: load.traits.is_ordered,
            CheckCode.HELD_MESSAGES_RELEASED: load.traits.is_delayed,
        }
        return frozenset((*load.declared.checks, *(name_of(code) for code in is_active if is_active[code])))

    @property
    def has_rejections(self) -> bool:
        """Whether its consumers reject messages, which the system must then deliver again."""
        return self.envelope.claims.consumers_can_reject and self.base.load.reconsume_share > 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Loads:
    """All loads of a search. The first five have the plan's workload, and may be equal."""

    plain: SearchLoad  # as the user has described it
    with_consumers: SearchLoad
    with_retries: SearchLoad  # and with consumers
    with_rejections: SearchLoad  # by consumers
    with_retention: SearchLoad  # and with consumers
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
    def plan(self) -> Plan:
        return self.checked.plan

    @property
    def claims(self) -> Claims:
        """The guarantees that the system under test gives with this plan's settings."""
        return driver_of(self.checked.plan).claims(self.checked.plan)

    def user_has_set_none_of(self, settings: Mapping[str, str]) -> bool:
        """Return whether the user has set none of these settings."""
        values = map(self.checked.settings.in_force, settings)
        return not any(value is not None and value.is_given for value in values)


class LoadMaker:
    """Makes the loads of a search. ``check`` returns the checked plan of some tables or raises PlanError, and
    ``envelope_of`` the faults that are drawn for a plan."""

    def __init__(self, check: Callable[[Tables], CheckedPlan], envelope_of: Callable[[Plan], Envelope]) -> None:
        self._check = check
        self._envelope_of = envelope_of
        self._added_settings: dict[str, str] = {}

    def loads(self, tables: Tables, checked: CheckedPlan) -> Loads:
        """Return the variants of the user's load that a search runs.

        Each variant adds options to the user's TOML (`tables`), whose validated plan is `checked`.
        """
        plain = _Draft(tables, checked)
        consuming, why_no_consumers = self._with_consumers(plain)
        confirming = self._with_confirmed_progress(consuming)
        retrying = self._with_safe_retries(confirming)
        rejecting = self._with_rejections(plain) or consuming  # ordinary consumers, if none can reject
        others, left_out = self._other_workloads(plain)
        return Loads(
            plain=self._to_search_load(plain),
            with_consumers=self._to_search_load(confirming),
            with_retries=self._to_search_load(retrying),
            with_rejections=self._to_search_load(rejecting),
            with_retention=self._with_retention(plain, consuming),
            others=tuple(others),
            left_out=left_out,  # {workload: why it cannot run}
            why_no_consumers=why_no_consumers,
            assumed=self._remarks_on_added_settings(),  # tells the user which settings the search has added
        )

    def _with_confirmed_progress(self, draft: _Draft) -> _Draft:
        """Return the load with consumers whose acknowledgements the server confirms, so that a check can demand that it
        keeps them. The loads with retention or another workload test the library's default instead."""
        rate = draft.tables.get("load", {}).get("rate", RATE)
        if not draft.plan.load.consumes or not 0 < rate <= MAX_CONFIRMED_RATE:
            return draft
        return self._with_settings(draft, draft.claims.to_confirm_progress.settings)

    def _with_safe_retries(self, draft: _Draft) -> _Draft:
        """Return a copy of the load (`draft`) with the settings that deduplicate retried sends, where possible.

        The system lists these settings among its guarantees (`claims`).
        """
        if not draft.plan.load.sends_messages:
            return draft
        return self._with_settings(draft, draft.claims.to_retry_safely.settings)

    def _remarks_on_added_settings(self) -> tuple[str, ...]:
        """Return a sentence with all settings that `_with_settings` has added so far; none if there are none."""
        added = _assignments_text(self._added_settings)
        return (
            (f"The search adds these settings to runs with consumers, retries or retention: {added}.",) if added else ()
        )

    def _other_workloads(self, plain: _Draft) -> tuple[list[SearchLoad], dict[str, str]]:
        """Try the user's load (`plain`) with each other workload, built-in or specific to the system.

        Return (the loads that can run, {workload name: why it cannot run}).
        """
        plan = plain.plan
        loads = []
        left_out = {}
        unique_names = dict.fromkeys((*WORKLOADS, *driver_of(plan).own_workloads(plan)))
        unique_names.pop(plan.load.workload, None)
        for name in unique_names:
            try:
                loads.append(self._to_search_load(self._with_workload(plain, name)))
            except (PlanError, SetupError) as refusal:
                last_line = str(refusal).splitlines()[-1].strip()
                left_out[name] = last_line.removeprefix(f"{OPTIONS}: ").removesuffix(".")  # only the reason itself
        return loads, left_out

    def _to_search_load(self, draft: _Draft) -> SearchLoad:
        """Convert a draft into a finished load, with what a search must know to choose faults for it."""
        plan = draft.plan
        tolerated_faults = self._envelope_of(plan)
        # How the system shows that its stores have grown old, for runs that fill them before the faults.
        signs_of_aged_store = driver_of(plan).aging_signs(plan) if plan.load.sends_messages else {}
        return SearchLoad(
            base=replace(plan, versions={}),  # each run records its own software versions
            envelope=tolerated_faults,
            signs=signs_of_aged_store,
            has_retries=_has_safe_retries(draft),
            tolerates_consumer_faults=_tolerates_consumer_faults(draft),
            free_keys=_free_feature_keys(draft),
            short_timers=_short_timers(draft),
        )

    def _with_workload(self, plain: _Draft, name: str) -> _Draft:
        """Return the user's load (`plain`), switched to the workload `name` and given consumers if possible.

        Raises PlanError if the search must skip this workload: the client cannot run it, the system does not promise
        what it checks, it cannot pre-fill the stores as requested (aging), or it lacks the consumers that it needs.
        """
        _refuse_unavailable_workload(plain, name)
        switched = self._with_defaults(plain, table="load", keys={"workload": name})
        if reason := _why_not_promised(switched) or _why_no_aging(plain.plan, switched):
            raise PlanError(reason)
        with_consumers, why_no_consumers = self._with_consumers(switched)
        needs_consumers = with_consumers.plan.load.declared.has_routes  # it tests several topics or subscriptions
        if needs_consumers and why_no_consumers:
            raise PlanError(why_no_consumers)
        return with_consumers

    def _with_consumers(self, plain: _Draft) -> tuple[_Draft, str]:
        """Add consumers to the user's load (`plain`), with the settings under which they miss no message.

        Return (a load with consumers, ""), or else (the unchanged load, why it can have none).
        """
        if reason := _why_consumers_unwanted(plain):
            return plain, reason
        try:
            # A handling time turns consumers on.
            consuming = self._with_defaults(plain, table="load", keys=FAST_HANDLING_OPTIONS)
        except PlanError:  # no handling time is allowed here, but the user's own consumers will do
            already_has_consumers = plain.plan.load.consumes
            return plain, "" if already_has_consumers else "this client has none"
        return self._with_reliable_consumers(consuming, original=plain)

    def _with_reliable_consumers(self, consuming: _Draft, original: _Draft) -> tuple[_Draft, str]:
        """Add settings to the load `consuming` so that its consumers miss no message and get redeliveries sooner.

        Return (the new load, ""), or (the user's `original` load, the reason) if the settings cannot be added.
        """
        draft = self._with_settings(consuming, _lacking_consumer_settings(consuming))
        if still_lacking := _lacking_consumer_settings(draft):  # the user's values or the validation forbid them
            return original, f"they may miss messages without {_assignments_text(still_lacking)}"
        # A shorter redelivery timeout might expire within a handling time that the user has chosen.
        if "handling" in original.tables.get("load", {}):
            return draft, ""
        return self._tuned_for_redelivery(draft), ""

    def _tuned_for_redelivery(self, draft: _Draft) -> _Draft:
        """Return the load with shorter redelivery timers and, if possible, with consumers that lag behind."""
        draft = self._with_settings(draft, draft.claims.to_redeliver_sooner.settings)
        with contextlib.suppress(PlanError):  # only consumers that pull can lag
            draft = self._with_slow_consumers(draft)
        return draft

    def _with_rejections(self, plain: _Draft) -> _Draft | None:
        """Return the user's load (`plain`) with consumers that reject (nack) some messages; None if that is impossible.

        Clients need different options for this, so the first set of options that works is used.
        """
        for options in _LOAD_OPTIONS_FOR_REJECTING:
            with contextlib.suppress(PlanError):  # the client does not support these keys, so try the next
                rejecting = self._with_defaults(plain, table="load", keys=options)
                draft, why_no_consumers = self._with_consumers(rejecting)
                if draft.claims.consumers_can_reject and not why_no_consumers:
                    return draft
        return None

    def _with_retention(self, plain: _Draft, consuming: _Draft) -> SearchLoad:
        """Return the load `consuming` with settings that soon delete its oldest files. Only consumers can show that
        the deleted messages were kept until then.

        It stays as it is if the system names no such settings, or if the user's load (`plain`) does not suit them.
        """
        unchanged = self._to_search_load(consuming)
        sign = unchanged.signs.get(ROLLED_FILE)
        if sign is None or not unchanged.tolerates_consumer_faults or consuming.claims.consuming_removes:
            return unchanged
        has_usual_pace = plain.plan.load.declared.is_plain and _KEYS_OF_PACE.isdisjoint(plain.tables.get("load", {}))
        if not has_usual_pace or not plain.user_has_set_none_of(sign.sooner):
            return unchanged
        expiring = self._with_settings(consuming, sign.retention)
        if expiring is consuming or not expiring.claims.limits:
            return unchanged
        return dataclasses.replace(self._to_search_load(expiring), has_short_retention=True)

    def _with_slow_consumers(self, draft: _Draft) -> _Draft:
        """Return the load with consumers that stay behind the producers.

        If consuming deletes messages, they must leave a growing backlog: a fault can lose nothing from an empty queue.
        """
        if not draft.claims.consuming_removes:
            return self._with_defaults(draft, table="load", keys=FIXED_LAG_OPTIONS)  # a small, fixed lag
        load_table = {**draft.tables["load"], **_slow_consumer_options(draft)}
        slowed = _Draft({**draft.tables, "load": load_table}, draft.checked)  # validated by the next call
        # Time to consume the backlog at the end.
        return self._with_defaults(slowed, table="drain", keys=BACKLOG_DRAIN_OPTIONS)

    def _with_defaults(self, draft: _Draft, table: str, keys: Mapping[str, Any]) -> _Draft:
        """Return the load with `keys` as defaults in one table of its plan; existing keys win. Raises PlanError."""
        tables = {**draft.tables, table: {**keys, **draft.tables.get(table, {})}}
        return _Draft(tables, self._check(tables))

    def _with_settings(self, draft: _Draft, settings: Mapping[str, str]) -> _Draft:
        """Return a copy of the load (`draft`) with these settings, and remember the added ones for the report.

        Return `draft` itself if the user has set one of them differently, or the resulting plan is invalid.
        """
        missing = draft.checked.settings.lacking(settings)  # those that do not have the wanted value yet
        if missing and draft.user_has_set_none_of(missing):
            with contextlib.suppress(PlanError):
                tables = with_changes(draft.tables, missing)
                changed = _Draft(tables, self._check(tables))
                self._added_settings |= missing
                return changed
        return draft


def with_named_consumers(tables: Tables) -> Tables:
    """Return the user's TOML tables, with consumers added if a requested fault needs some and the load has none.

    The added consumers lag, so that they always hold messages when a fault hits. An invalid plan is left as it is.
    """
    plan, mistakes = plan_from_tables(tables)
    if mistakes or not _requests_consumer_fault(plan) or plan.load.consumes:
        return tables
    return {**tables, "load": {**_LAGGING_CONSUMERS, **tables.get("load", {})}}


def without_named_situations(tables: Tables) -> tuple[Tables, tuple[str, ...]]:
    """Return the user's tables without the situations that they name, and those names. The user's own load need not
    suit them, since the search chooses a load for each. A plan with mistakes or with faults is left as it is."""
    plan, mistakes = plan_from_tables(tables)
    if mistakes or narrowed(plan).nemesis.faults or not plan.nemesis.adaptive:
        return tables, ()
    names = plan.nemesis.situations
    if not names or not BY_ID.keys() >= set(names):
        return tables, ()
    nemesis = {key: value for key, value in tables["nemesis"].items() if key not in ("situations", "adaptive")}
    return {**tables, "nemesis": nemesis}, names


def _requests_consumer_fault(plan: Plan) -> bool:
    """Return whether the user has requested a fault that hits a consumer or deploys new consumers."""
    requested_faults = narrowed(plan).nemesis.faults  # both scheduled and random ones, such as "kill:busy-consumer"
    return any(CONSUMER in fault_text or kind_of(fault_text) == DEPLOY for fault_text in requested_faults)


def _assignments_text(settings: Mapping[str, str]) -> str:
    return ", ".join(f"{key}={value}" for key, value in settings.items())


def _free_feature_keys(draft: _Draft) -> frozenset[str]:
    """Return the keys of [load] for batches and the like that can work in this load, and that the user has not set."""
    unavailable = unavailable_load_keys(draft.plan, driver_of(draft.plan).unmet_needs(draft.plan))
    return frozenset(NEED_BY_KEY).difference(unavailable, draft.tables.get("load", {}))


def _short_timers(draft: _Draft) -> dict[str, str]:
    """Return the settings by which leaders drop followers sooner, except those that the user has set."""
    if is_compose_file(draft.plan.cluster.system):  # that runs as it is
        return {}
    timers = draft.claims.to_drop_followers_sooner.settings
    return {key: value for key, value in timers.items() if draft.user_has_set_none_of({key: value})}


def _has_safe_retries(draft: _Draft) -> bool:
    """Return whether the load has all the settings with which the system deduplicates retried sends."""
    deduplication_settings = draft.claims.to_retry_safely.settings if draft.plan.load.sends_messages else {}
    # A system that names no such settings does not deduplicate.
    return bool(deduplication_settings) and not draft.checked.settings.lacking(deduplication_settings)


def _tolerates_consumer_faults(draft: _Draft) -> bool:
    """Return whether a search may crash this load's consumers and still expect every message to be handled."""
    load = draft.plan.load
    handles_messages = load.consumes and load.handling is not None  # `handling`: the time spent on each message
    return handles_messages and not _lacking_consumer_settings(draft) and not load.traits.in_transactions


def _slow_consumer_options(draft: _Draft) -> Mapping[str, Any]:
    """Return the [load] options that make consumers leave a backlog.

    The backlog must stay within the queue's retention limits, which are part of the system's guarantees.
    """
    plan = draft.plan
    system_guarantees = driver_of(plan).claims_without_server(plan, draft.checked.settings)
    rate = draft.tables["load"].get("rate", RATE)  # the user's, or else the default of a search
    return backlog_load(system_guarantees, plan.load.consumers, rate, plan.load.message_bytes)


def _refuse_unavailable_workload(draft: _Draft, name: str) -> None:
    """Raise PlanError if the user has fixed the workload, or the client lacks a feature that this one needs."""
    if "workload" in draft.tables.get("load", {}):
        raise PlanError("another workload was asked for")
    unmet = driver_of(draft.plan).unmet_needs(draft.plan)
    if name in WORKLOADS and any(need in unmet for need in WORKLOADS[name].needs):
        raise PlanError("this client cannot run that")


def _why_no_aging(user_plan: Plan, draft: _Draft) -> str:
    """Return why a load cannot fill (age) the stores before the faults, if the user asks for that; else empty."""
    if user_plan.aging.until and not draft.plan.load.sends_messages:
        return "the stores cannot be aged without messages"
    return ""


def _why_consumers_unwanted(draft: _Draft) -> str:
    """Return how the user or the workload rules consumers out; empty if neither does."""
    if draft.tables.get("load", {}).get("consumers") == 0:
        return "the plan has load.consumers = 0"
    return "" if draft.plan.load.declared.has_consumers else "the workload has none"


def _lacking_consumer_settings(draft: _Draft) -> dict[str, str]:
    """Return the settings that a load still lacks for at-least-once consumption; {} if it has them all.

    They make consumers acknowledge only after handling a message, and make the system keep a group's progress.
    """
    claims = draft.claims
    return {**claims.to_acknowledge_late, **claims.to_keep_progress}


def _why_not_promised(draft: _Draft) -> str:
    """Return why the system does not promise what the load's workload checks; empty if it does."""
    if draft.plan.load.traits.in_transactions and draft.claims.transactions == "not-atomic":
        return "this cluster does not promise atomic transactions"
    return _disclaimer_of_custom_workload(draft.plan)


def _disclaimer_of_custom_workload(plan: Plan) -> str:
    """Return a custom workload's own warning that the plan's settings do not guarantee what it checks; "" if none."""
    driver = driver_of(plan)
    workload = driver.workload(plan)
    adapter = driver.system_file(plan)
    if workload is None or adapter is None:  # a built-in workload has no disclaimer
        return ""
    return workload.traits(adapter.workload_settings(plan)).disclaimer
