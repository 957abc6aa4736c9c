"""Validates the broker groups, name servers and clients of a RocketMQ test plan, and lists all such validations.

They need nothing but the plan. Those in this file check the sizes and the replication of the groups, that name servers
remember running brokers, and that the client can run the workload.
"""

import zipfile
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.plan.mistakes import MODE, SYSTEM, Mistake
from lab.plan.plan import (
    BROKER,
    CONTROLLER,
    DLEDGER,
    DLEDGER_SIZES,
    MASTER_ROLES,
    MASTER_SLAVE,
    MODES,
    ROCKETMQ,
    Plan,
)
from lab.plan.synonyms import nearest
from lab.plan.workload_catalogue import BOUND
from lab.plan.workload_needs import need_mistakes
from lab.systems.interface.node_plans import distinct
from lab.systems.interface.versions import version_numbers
from lab.systems.rocketmq.node_plans import plans_of_groups
from lab.systems.rocketmq.plan_checks.grpc_load import grpc_load_mistakes
from lab.systems.rocketmq.plan_checks.message_kinds import message_kind_mistakes
from lab.systems.rocketmq.plan_checks.proxies import proxy_mistakes
from lab.systems.rocketmq.plan_checks.workload_needs import unmet_needs
from lab.systems.rocketmq.producer_settings import java_client_version, producer_mistakes, system_properties
from lab.systems.rocketmq.send_ok import copies_of, in_sync_copies, replica_count
from lab.systems.rocketmq.setting_values import name_server_settings, values_of
lazy from lab.systems.toolchains.java_releases import Release


def _unknown_mode(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for a replication mode that RocketMQ does not have."""
    if (mode := plan.cluster.mode) not in MODES:
        yield Mistake(f"cluster.mode: unknown word {mode!r}{nearest(mode, MODES)}", MODE)


def _impossible_groups(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about broker groups whose size or settings do not fit their replication mode."""
    if plan.cluster.sizes and plan.cluster.mode != MASTER_SLAVE:
        mistake = f'cluster.sizes: groups differ in mode "{MASTER_SLAVE}" only; set groups and replicas'
        yield Mistake(mistake, ("cluster", "sizes"), (MODE,))
    shape = {DLEDGER: _elected_shape, CONTROLLER: _controlled_shape}.get(plan.cluster.mode, _appointed_shape)
    alike = distinct(one for plans in plans_of_groups(plan).values() for one in plans)
    yield from dict.fromkeys(mistake for one in alike for mistake in shape(one))


def _elected_shape(plan: Plan) -> Iterator[Mistake]:
    if not plan.load.wait_store_msg_ok:
        yield Mistake(
            "load.wait_store_msg_ok = false: a DLedger group's SEND_OK is judged as committed, which such messages do "
            f'not ask for; set cluster.mode = "{MASTER_SLAVE}"',
            ("load", "wait_store_msg_ok"),
            (MODE,),
        )
    replicas = plan.cluster.replicas
    if replicas not in DLEDGER_SIZES:
        sizes = ", ".join(map(str, DLEDGER_SIZES))
        reason = "; an even number survives no more failures than one less" if replicas % 2 == 0 else ""
        mistake = f"cluster.replicas = {replicas}: a DLedger group has {sizes} replicas{reason}"
        yield Mistake(mistake, ("cluster", "replicas"), (MODE,))
    yield from _all_alike(plan, "a DLedger group elects its leader")


def _all_alike(plan: Plan, why: str) -> Iterator[Mistake]:
    for table, settings in (("master", plan.master), ("slave", plan.slave)):
        for key in settings:
            yield Mistake(
                f"{key} in [{table}]: {why}, so its nodes differ in nothing; keys of all of them go into [broker]",
                (table, key),
                (MODE,),
            )


def _controlled_shape(plan: Plan) -> Iterator[Mistake]:
    cluster = plan.cluster
    if cluster.system != ROCKETMQ:
        yield Mistake(
            f'cluster.mode = "{CONTROLLER}": the built-in brokers have no controller; their modes are '
            f"{MASTER_SLAVE} and {DLEDGER}; for a release of Apache's: --system rocketmq",
            MODE,
            (SYSTEM,),
        )
    if cluster.namesrvs % 2 == 0:
        yield Mistake(
            f"cluster.namesrvs = {cluster.namesrvs}: each name server has a controller in it, and an even number of "
            "them survives no more failures than one less; 1, 3 or 5",
            ("cluster", "namesrvs"),
            (MODE,),
        )
    yield from _all_alike(plan, "its controllers appoint the master of a group")
    settings = values_of(plan)
    counts = ("inSyncReplicas", "minInSyncReplicas")
    wrong = [key for key in counts if key in settings and not settings[key].isdecimal()]
    for key in wrong:
        yield Mistake(f"{key} = {settings[key]!r} is not a number of copies", ("broker", key))
    if not wrong and max(in_sync_copies(settings), replica_count(settings, "minInSyncReplicas")) > cluster.replicas:
        yield Mistake(
            f"a group has {cluster.replicas} replica(s), and SEND_OK would need more copies: no message could ever be "
            "acknowledged; raise cluster.replicas, or lower inSyncReplicas and minInSyncReplicas",
            ("cluster", "replicas"),
            (MODE, ("broker",)),
        )


def _appointed_shape(plan: Plan) -> Iterator[Mistake]:
    master = values_of(plan)
    role = master["brokerRole"]
    table = "master" if "brokerRole" in plan.master else "broker"
    if role not in MASTER_ROLES:
        mistake = (
            f"brokerRole = {role!r} of masters{nearest(role, MASTER_ROLES)}; the role of slaves is set automatically"
        )
        yield Mistake(mistake, (table, "brokerRole"), (MODE,))
        return
    try:
        copies = copies_of(master)
    except ValueError:
        mistake = f"inSyncReplicas = {master['inSyncReplicas']!r} is not a number of copies"
        yield Mistake(mistake, ("master" if "inSyncReplicas" in plan.master else "broker", "inSyncReplicas"))
        return
    if copies > (nodes := min(plan.cluster.nodes)):
        fewer_copies = f"inSyncReplicas={nodes}" if nodes > 1 else "brokerRole=ASYNC_MASTER"
        yield Mistake(
            f"SEND_OK would need {copies} copies, but a group has {nodes} node(s): no message could "
            f"ever be acknowledged; raise cluster.replicas or set {fewer_copies}",
            ("cluster", "replicas"),
            (MODE, ("master",), ("broker",)),
        )


def _forgotten_brokers(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if name servers would forget running brokers between two registrations."""
    expiry = name_server_settings(plan).get("brokerChannelExpiredTime", "")
    period = values_of(plan)["registerNameServerPeriod"]
    if plan.cluster.system == ROCKETMQ or not (expiry.isdecimal() and period.isdecimal()):
        return
    if int(expiry) <= int(period):
        yield Mistake(
            f"[namesrv] brokerChannelExpiredTime = {expiry}: name servers would forget running brokers, since those "
            f"register every registerNameServerPeriod = {period} ms; set it higher",
            ("namesrv", "brokerChannelExpiredTime"),
            (SYSTEM, ("broker", "registerNameServerPeriod"), ("master", "registerNameServerPeriod")),
        )


def system_file_keys(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each key of a plan for RocketMQ that only a system file could follow."""
    given = {
        ("cluster", "roles"): plan.cluster.roles,
        ("cluster", "broker_role"): plan.cluster.broker_role != BROKER,
        ("topic",): plan.topic,
        ("role",): plan.role,
    }
    for place in (place for place, value in given.items() if value):
        yield Mistake(f"{'.'.join(place)} is for systems with a system file; leave it out", place, (SYSTEM,))
    if plan.load.sharing == BOUND:
        yield Mistake(f'load.sharing = "{BOUND}" needs an exchange, as RabbitMQ has', ("load", "sharing"), (SYSTEM,))


# --- What a load with RocketMQ's Java client needs of the client's release.

OLDEST_CLIENT: Final = "4.4.0"
_TOO_OLD: Final = f"the oldest Java client that the lab can run is {OLDEST_CLIENT}"


def _java_load_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if the plan names a release of the client that the lab cannot run."""
    if plan.load.client == "java" and java_client_version(plan) < version_numbers(OLDEST_CLIENT):
        yield Mistake(f"load.client_version = {plan.load.client_version!r}: {_TOO_OLD}", ("load", "client_version"))


def refuse_unfit_client(plan: Plan, client: Release) -> None:
    """Raise PlanError if the jars are too old, or would silently ignore a system property of the plan."""
    if (version := version_numbers(client.version)) and version < version_numbers(OLDEST_CLIENT):
        raise PlanError(f"{client.lib} has the Java client {client.version}; {_TOO_OLD}")
    for name in system_properties(plan):
        if not any(_has_constant(jar, name) for jar in sorted(client.lib.glob("rocketmq-*.jar"))):
            raise PlanError(f"client.{name}: the Java client {client.version} has no such system property")


def _has_constant(jar: Path, name: str) -> bool:
    """Return whether a class in the jar has this string, or a logging configuration this variable."""
    in_class = len(name).to_bytes(4, "big")[-2:] + name.encode()  # the length precedes it
    in_configuration = f"${{{name}:".encode()
    try:
        with zipfile.ZipFile(jar) as archive:
            return any(in_class in data or in_configuration in data for data in map(archive.read, archive.namelist()))
    except (OSError, zipfile.BadZipFile) as error:
        raise PlanError(f"{jar} cannot be read: {error}") from None


CHECKS: Final[Mapping[str, Callable[[Plan], Iterator[Mistake]]]] = {
    "mode": _unknown_mode,
    "keys of system files": system_file_keys,
    "registrations": _forgotten_brokers,
    "groups": _impossible_groups,
    "Java load": _java_load_mistakes,
    "producers": producer_mistakes,
    "proxies": proxy_mistakes,
    "workload": lambda plan: need_mistakes(plan, unmet_needs(plan)),
    "gRPC load": grpc_load_mistakes,
    "kinds of messages": message_kind_mistakes,
}
"""The most basic check comes first, as in `lab.stages.checking.checks`."""
