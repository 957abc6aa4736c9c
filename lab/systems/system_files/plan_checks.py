"""Validates and completes a test plan against its broker's Python adapter (system file): roles, settings and faults.

Keys that only RocketMQ has are mistakes here.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from lab.errors import PlanError, SetupError
from lab.load.workloads.flaws import ClientFlaw
from lab.load.workloads.transactions import INPUTS_MAX, MESSAGES, input_count
from lab.plan.mistakes import SYSTEM, Mistake, ParsedToml, Place, value_at
from lab.plan.plan import DIGEST_KEY, OWN_MONITOR, POP, SYSTEM_FILE_DEFAULTS, Plan
from lab.plan.planfile import plan_tables, value_text, with_located_system
from lab.plan.settings.assignments import ROLE_TABLES, key_of, role_and_key, slots_in
from lab.plan.settings.declared import Scope
from lab.plan.synonyms import nearest
from lab.plan.topology import Topology, topology_of
from lab.plan.workload_needs import need_mistakes
from lab.systems.driver import NEEDS_OWN_NODES
from lab.systems.interface.plan_settings import setting_tables
from lab.systems.interface.secret_settings import with_masked_settings
from lab.systems.interface.topic_changes import step_refusal
from lab.systems.system_files.mode_plans import mode_mistakes, with_mode_defaults
from nemesis.catalogue import CatalogueError, kind_of, parse, without_pattern
from nemesis.targets import WORDS
from nemesis.world import Lag, Moment
lazy from lab.systems.system_files import programs
lazy from lab.systems.system_files.calls.plan_checks import with_default_workload, workload_mistakes
lazy from lab.systems.system_files.load_clients.client_needs import unmet_needs
lazy from lab.systems.system_files.system_file import SystemFile, system_file_of

ROCKETMQ_KEYS: Final[tuple[Place, ...]] = (
    *(
        ("cluster", key)
        for key in ("groups", "java", "sizes", "more_topics", "proxies", "topic_types", "ordered_groups")
    ),
    *(("load", key) for key in ("client", "retries", "routing", "wait_store_msg_ok")),
    *((table,) for table in (*ROLE_TABLES, "flaws")),
)
"""Keys that must keep their defaults, because only RocketMQ's nodes or clients have what they set."""
ROCKETMQ_FLAWS: Final = (
    ClientFlaw.COMMIT_BEFORE_HANDLING, ClientFlaw.COMMIT_AT_END, ClientFlaw.CONTRARY_CHECK_BACK, ClientFlaw.LATE_TIMER,
)  # fmt: skip
_NEEDS_LEADER: Final = re.compile(rf"\b({'|'.join((Moment.ELECTED, *Lag))})\b")
_LEADER_OF_ROLE: Final = re.compile(r"([\w-]+)/(?:leader|master)")


def with_declared_roles(plan: Plan, source: ParsedToml) -> Plan:
    """Execute the plan's system file, and return the plan with the roles and secrets that it declares, so that the plan
    alone tells them. If the file cannot be executed, the plan is returned as it is: a later check says why."""
    try:
        file = system_file_of(replace(with_located_system(plan, source), versions={}))
    except PlanError, SetupError:
        return replace(plan, versions={})
    plan = with_default_workload(plan, file)
    (broker_role, _), *others = file.role_counts(plan).items()
    plan = with_mode_defaults(plan, file.mode)
    cluster = replace(plan.cluster, broker_role=broker_role, roles=plan.cluster.roles | dict(others))
    return with_masked_settings(replace(plan, cluster=cluster, versions={DIGEST_KEY: file.digest}), file.declared)


def rocketmq_only_keys(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each key that sets something which the plan's system does not have. The system file is not
    executed."""
    name = Path(plan.cluster.system).name
    tables = plan_tables(plan)
    defaults = plan_tables(Plan())
    for table, values in SYSTEM_FILE_DEFAULTS.items():
        defaults[table] |= values
    for place in ROCKETMQ_KEYS:
        value: Any = value_at(tables, place)
        if value != value_at(defaults, place):
            shown = value_text(msgspec.to_builtins(list(value) if isinstance(value, tuple) else value))
            words = f"{'.'.join(map(str, place))} = {shown} is for RocketMQ; leave it out with the system {name}"
            yield Mistake(words, place, (SYSTEM,))
    if plan.load.consumers and plan.load.handling is None:
        words = f'load.consumers = {plan.load.consumers} needs load.handling, such as "5ms", with the system {name}'
        yield Mistake(words, ("load", "consumers"), (SYSTEM,))
    if plan.load.consume == POP:
        words = f"load.consume = {value_text(POP)} is for RocketMQ; leave it out with the system {name}"
        yield Mistake(words, ("load", "consume"), (SYSTEM,))
    for flaw in (flaw for flaw in ROCKETMQ_FLAWS if flaw in plan.client_flaws):
        yield Mistake(f"client flaw {flaw} affects RocketMQ's clients only", ("client_flaws",), (SYSTEM,))
    if plan.monitor.command == OWN_MONITOR:
        yield Mistake(f"`lab monitor` watches RocketMQ, and not {name}", ("monitor", "command"), (SYSTEM,))


def with_possible_readers(plan: Plan) -> Plan:
    """Return the plan without readers if reading would change its queues, if consumers remove messages from them, or
    if all its clients read."""
    file = system_file_of(plan)
    is_emptied = plan.load.consumes and file.promise(plan).consuming_removes
    if file.has_positions and not plan.load.traits.senders_read and not is_emptied:
        return plan
    return replace(plan, load=replace(plan.load, readers=0))


def system_file_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Execute the plan's system file, and yield a mistake for each setting and each fault that it does not allow.

    Raises PlanError for a mistake in the file itself, and SetupError if its server is not on this machine.
    """
    file = system_file_of(plan)
    is_known = True
    if of_workload := [*workload_mistakes(plan, file)]:
        yield from of_workload
        return
    for mistake in (*mode_mistakes(plan, file.modes), *_setting_mistakes(plan, file)):
        is_known = False
        yield mistake
    others = [role.name for role in file.roles[1:]]
    for role in (role for role in plan.cluster.roles if role not in others):
        hint = nearest(role, others) if others else "; it declares none"
        hint = "; cluster.replicas is their number" if role == file.roles[0].name else hint
        is_known = False
        yield Mistake(f"cluster.roles: {file.name} has no further role {role!r}{hint}", ("cluster", "roles", role))
    if plan.load.queues > 1 and not file.is_partitioned:
        is_known = False
        yield Mistake(f"load.queues = {plan.load.queues}: a topic of {file.name} has one partition", ("load", "queues"))
    if is_known:  # the file is asked about these settings
        yield from need_mistakes(plan, unmet_needs(file, plan))
    if plan.load.handling is not None and not file.has("consumer"):
        is_known = False
        header = "consumer(self, nodes, topic, group, name)"
        yield Mistake(f"load.handling needs consumers, and {file.name} has no method {header}", ("load", "handling"))
    yield from _transaction_mistakes(plan)
    if not is_known:
        return
    file.promise(plan)
    if (workload := file.workload(plan)) is not None:
        workload.traits(file.workload_settings(plan))
    refused = programs.refused_faults(file, plan)
    led = (*others, plan.cluster.hosted_role)
    faults: dict[Place, str] = {("nemesis", "faults", number): text for number, text in enumerate(plan.nemesis.faults)}
    for number, step in enumerate(plan.fault):
        options = (f"{key}={value}" for key, value in step.options.items())
        faults["fault", number, "kind"] = ",".join([":".join(filter(None, (step.kind, step.target))), *options])
    for place, text in faults.items():
        if reason := fault_refusal(text, refused, topology_of(plan)):
            yield Mistake(reason, place)
        elif not file.has_leaders and (found := _NEEDS_LEADER.search(without_pattern(text))):
            yield Mistake(f"{text}: {found[1]!r} needs a leader, and no node of {file.name} leads", place)
        elif not file.has("leads") and (found := _LEADER_OF_ROLE.search(text)) and found[1] in led:
            yield Mistake(f"{text}: {file.name} has no method leads(), which tells the leading {found[1]}", place)


def _setting_mistakes(plan: Plan, file: SystemFile) -> Iterator[Mistake]:
    """Yield a mistake for each setting that the file does not have, or that no node would get."""
    tables = setting_tables(plan)
    counts = file.role_counts(plan)
    without_settings = replace(plan, **{table: {} for table in tables})
    for slot in slots_in(tables):
        table, key = slot
        role, own_key = role_and_key(key_of(slot), counts)
        # A file without declarations may have its own settings whose names begin with "role.".
        is_mistyped_role = any(file.declared) and role_and_key(own_key)[0] and own_key not in file.declared
        if (role or table == "role" or is_mistyped_role) and not counts.get(role):
            roles = ", ".join(name for name, count in counts.items() if count)
            yield Mistake(f"{key_of(slot)}: write role.ROLE.KEY with a role that has nodes: {roles}", slot)
        elif role and (scope := file.declared.scope_of(own_key)) is not Scope.SERVER:
            yield Mistake(f"{own_key} is a setting of the {scope}, and so of no role", slot)
        else:
            try:
                file.settings(replace(without_settings, **{table: {key: tables[table][key]}}))
            except PlanError as error:
                yield Mistake(str(error), slot)


def _transaction_mistakes(plan: Plan) -> Iterator[Mistake]:
    workload = plan.load.workload
    place = ("load", "workload")
    traits = plan.load.traits
    if traits.processes_inputs and (count := input_count(plan)) > INPUTS_MAX:
        words = f"each stage of the pipeline would need {count:,} inputs, and the lab writes {INPUTS_MAX:,} at most"
        yield Mistake(f"{words}: lower load.rate, or raise load.clients", ("load", "rate"), (place,))
    if traits.in_transactions and plan.load.clients < MESSAGES * plan.load.hosts:
        words = "each transaction takes two clients of one host, so load.clients must be twice load.hosts at least"
        yield Mistake(words, ("load", "clients"), (place, ("load", "hosts")))
    if traits.in_transactions and plan.load.consumers:
        words = f"workload {workload} of a system file has no consumer group; the final read judges it"
        yield Mistake(words, ("load", "handling"), (place, ("load", "consumers")))


def fault_refusal(text: str, refused: Mapping[str, str], topology: Topology) -> str:
    """Return why a fault cannot work with a system file, or an empty string. ``refused`` has the reasons by kind."""
    kind = kind_of(text)
    words = set(re.split(r"[][:/+,= ]+|isolate-", without_pattern(text).replace("namesrvs=", "")))
    if kind in refused:
        return f"the fault {kind} is refused: {refused[kind]}"
    if refusal := step_refusal(text, refused):
        return refusal
    if kind != "partition" and (helpers := sorted(words.intersection(topology.helpers).difference(WORDS))):
        return f"{text}: {helpers[0]} is no part of the cluster; only a partition can name it"
    if words & {"namesrv", "namesrvs"} and "namesrv" not in (*topology.others, *topology.nodes):
        return f"{text}: this system has no name servers"
    if Moment.VOTER in words:
        return f"{text}: {NEEDS_OWN_NODES}"
    if kind == "destroy" and "add" in refused and _is_permanent(text):
        return f"{text}: no other node can take its place, because {refused['add']}; write {text},rejoin=yes"
    return ""


def _is_permanent(text: str) -> bool:
    try:
        return parse(text).permanent
    except CatalogueError:  # another check reports that
        return False
