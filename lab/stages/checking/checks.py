"""Lists all validations of a test plan, and has the short ones. Each takes the plan and yields its mistakes.

The short checks are here, too. They refuse mistakes in zones and storage, the parts of a plan that are about messages
if its workload sends none, and a fault that waits for an election or a lagging replica which nothing can cause.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Final

from checkers.declarations.bounds import PLAN_BOUNDS
from lab.plan.fault_tables import spec_of
from lab.plan.mistakes import SYSTEM, Mistake, Place
from lab.plan.plan import (
    BROKER,
    FARTHEST,
    SYSTEM_FILE_DEFAULTS,
    Load,
    Plan,
)
from lab.plan.plan_from_tables import place_text
from lab.plan.settings.assignments import SETTING_TABLES
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from lab.plan.workload_catalogue import WORKLOADS
from lab.plan.workload_needs import WORKLOAD
from lab.stages.checking.demands import unmeasured_demands
from lab.stages.checking.differing_nodes import wrong_aim, wrong_node_settings
from lab.stages.checking.episodes import adaptive_mistakes
from lab.stages.checking.faults import NAMED_BY, impossible_faults, wrong_commands
from lab.stages.checking.simulation import not_simulated
from lab.stages.checking.values import (
    contradictory_clients,
    refused_names,
    unknown_words,
    unusable_plan_name,
    wrong_limits,
    wrong_times,
    wrong_webhook,
)
from lab.systems.registry import driver_of
from nemesis.injectors.custom_injectors import Removal
from nemesis.timing.prerequisites import USUAL_CAUSES, Prerequisite, may_disturb_nodes, prerequisite_of


def uncaused_moments(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each fault whose moment cannot come. A stored plan has none, so that its run can be
    replayed."""
    if plan.versions or plan.from_experiment or plan.nemesis.adaptive or plan.nemesis.skip_missed:
        return
    faults: dict[Place, str] = {("fault", number, "kind"): spec_of(step) for number, step in enumerate(plan.fault)}
    faults |= {("nemesis", "faults", number): text for number, text in enumerate(plan.nemesis.faults)}
    uncaused = {place: moment for place, text in faults.items() if (moment := _moment_that_needs_a_cause(text, plan))}
    if any(may_disturb_nodes(text) for place, text in faults.items() if place not in uncaused):
        return
    for place, moment in uncaused.items():
        text = f"{faults[place]} waits for {moment}, which no fault causes; add one, such as {USUAL_CAUSES[moment]}"
        yield Mistake(text, place, tuple(faults))


def _moment_that_needs_a_cause(fault: str, plan: Plan) -> Prerequisite | None:
    """Return what a fault waits for, unless that may come in this cluster without any fault."""
    moment = prerequisite_of(fault)
    if moment is None or not moment.is_awaited:
        return None
    is_unknown_server = driver_of(plan).may_elect_unprompted or bool(plan.flaws)
    if is_unknown_server or plan.sites.latency.ns or plan.sites.latencies:
        return None
    has_settings = any(getattr(plan, table) for table in SETTING_TABLES)
    may_lag = not plan.simulated and (has_settings or plan.load.rate > Load().rate)
    return None if moment is Prerequisite.LAG and may_lag else moment


def _unread_files(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for a plan that still names a folder. The commands that read it put its cluster in that place."""
    if plan.cluster.files:
        words = "cluster.files: only `lab run`, `up`, `try`, `search` and `ci` read that folder; name it instead of the"
        yield Mistake(f"{words} plan, or write its cluster down with `lab new --from`", ("cluster", "files"))


SITE_NAME = re.compile(r"site-[a-z0-9][a-z0-9-]{0,30}")


def _wrong_sites(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about zones: each host is in one of them at most, and their names must be usable in
    faults."""
    rooms = plan.sites.hosts
    topology = topology_of(plan)
    site_of: dict[str, str] = {}
    for site, hosts in rooms.items():
        place = ("sites", "hosts", site)
        if not SITE_NAME.fullmatch(site):
            yield Mistake(
                f"{site}: a zone's name is site- and lower-case letters, digits or '-', such as site-b", place
            )
        for number, host in enumerate(hosts):
            if host not in topology.hosts and driver_of(plan).knows_nodes(plan):
                yield Mistake(
                    f"{site}: no host is called {host}{nearest(host, topology.hosts)}", (*place, number), NAMED_BY
                )
            elif host in site_of:
                yield Mistake(f"{host} is in {site_of[host]} and in {site}", (*place, number))
            site_of[host] = site
    if plan.sites.latency.ns and len(rooms) < 2:
        mistake = f"sites.latency = {plan.sites.latency} is between zones, and sites.hosts names {len(rooms) or 'none'}"
        yield Mistake(f"{mistake}; the plan three-rooms has some", ("sites", "latency"), (("sites", "hosts"),))
    for pair, latency in plan.sites.latencies.items():
        names = pair.split()
        place = ("sites", "latencies", pair)
        if len(set(names)) != 2 or not set(names) <= set(rooms):
            mistake = (
                f"{pair!r}: two zones with a blank between them, of {', '.join(rooms) or 'sites.hosts, which is empty'}"
            )
            yield Mistake(mistake, place, (("sites", "hosts"),))
        if not 0 <= latency.ns <= FARTHEST.ns:
            yield Mistake(f"{pair!r} = {latency}: {FARTHEST} at most", place)


def _wrong_ephemeral_roles(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each role in cluster.ephemeral that has no nodes with a store."""
    if not plan.cluster.ephemeral or not driver_of(plan).knows_nodes(plan):
        return
    topology = topology_of(plan)
    roles = [*dict.fromkeys((BROKER, topology.broker_role, *topology.others))]
    for role in (role for role in plan.cluster.ephemeral if role not in roles):
        words = f"cluster.ephemeral: no nodes with a store have the role {role!r}{nearest(role, roles)}"
        yield Mistake(words, ("cluster", "ephemeral", role))


GENERAL_LOAD_KEYS: Final = ("workload", "rate", "clients", "hosts", "operation_timeout", "topic", "queues")
"""The keys of [load] that have an effect."""
BOUNDS_WITHOUT_MESSAGES: Final = [name for name, bound in PLAN_BOUNDS.items() if not bound.needs_messages]
"""The bounds that such a run measures."""


def _call_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes of a plan whose workload makes calls, such as get and put, and sends no messages."""
    if plan.load.sends_messages:
        return
    supports_calls = driver_of(plan).takes_own_workloads
    if not supports_calls:
        yield Mistake(_why_unsupported(plan.load), at=WORKLOAD, also=(SYSTEM,))
        return
    name = Path(plan.load.workload).name
    for key_path in _places_about_messages(plan):
        text = f"{place_text(key_path)} is about messages, and workload {name} sends none; leave it out"
        yield Mistake(text, at=key_path, also=(WORKLOAD,))


def _why_unsupported(load: Load) -> str:
    """Return why RocketMQ cannot run a workload that is not built in: it is a user's file, or an unknown name."""
    if load.has_workload_file:
        name = Path(load.workload).name
        return (
            f"workload {name} needs a system with a system file, and RocketMQ has none; run your own producers and "
            "consumers on RocketMQ with `lab try` (`lab docs your-tests`), or choose another --system"
        )
    hint = nearest(load.workload, list(WORKLOADS))
    return f"load.workload: unknown word {load.workload!r}{hint}"


def _places_about_messages(plan: Plan) -> Iterator[Place]:
    """Yield the path, such as ``("load", "consumers")``, of each key that the plan sets and that only applies to
    messages."""
    yield from _message_only_load_keys(plan.load)
    yield from _message_only_judge_keys(plan)
    for index, step in enumerate(plan.fault):
        if step.may_remove not in (None, Removal.NOTHING):
            yield ("fault", index, "may_remove")
    if plan.client_flaws:
        yield ("client_flaws",)


def _message_only_load_keys(load: Load) -> Iterator[Place]:
    """Yield the path of each [load] option that the user has set and that makes sense only for messages.

    These are all options except `GENERAL_LOAD_KEYS`, which apply to any workload.
    """
    default_loads = (Load(**SYSTEM_FILE_DEFAULTS["load"]), Load())  # of other systems, and of RocketMQ
    for key in Load.__struct_fields__:
        differs_from_defaults = all(getattr(load, key) != getattr(default, key) for default in default_loads)
        if differs_from_defaults and key not in GENERAL_LOAD_KEYS:
            yield ("load", key)


def _message_only_judge_keys(plan: Plan) -> Iterator[Place]:
    """Yield the path of each limit in the plan's [judge] table that can be measured only with messages."""
    yield from (("judge", "bounds", bound) for bound in plan.judge.bounds if bound not in BOUNDS_WITHOUT_MESSAGES)
    if plan.judge.gates.get("deliveries"):  # a required minimum of deliveries
        yield ("judge", "gates", "deliveries")


CHECKS: Final[Mapping[str, Callable[[Plan], Iterator[Mistake]]]] = {
    "plan name": unusable_plan_name,
    "words": unknown_words,
    "workload without messages": _call_mistakes,
    "product": lambda plan: driver_of(plan).mistakes(plan),
    "gates and bounds": wrong_limits,
    "measured demands": unmeasured_demands,
    "webhook": wrong_webhook,
    "times": wrong_times,
    "files": _unread_files,
    "settings of nodes": wrong_node_settings,
    "aim": wrong_aim,
    "sites": _wrong_sites,
    "ephemeral": _wrong_ephemeral_roles,
    "clients": contradictory_clients,
    "topic and group names": refused_names,
    "adaptive faults": adaptive_mistakes,
    "faults": impossible_faults,
    "moments": uncaused_moments,
    "commands": wrong_commands,
    "simulation": not_simulated,
}
"""All checks that need nothing but the plan, the most basic first.

Each yields its mistakes with their places, and names the other keys that it has read (`Mistake.also`). If one of those
keys has a mistake of its own, this check's mistake is dropped, since it may only follow from that one.
"""


def mistakes_of(plan: Plan) -> Iterator[Mistake]:
    """Yield everything in the plan that no run could carry out. The settings of servers are not checked here."""
    for check in CHECKS.values():
        yield from check(plan)
