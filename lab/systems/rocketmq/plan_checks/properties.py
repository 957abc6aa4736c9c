"""Checks the RocketMQ properties of a plan with the code that will read them: the loader of brokerlab's own nodes, or
the classes of a release."""

import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

import msgspec

from lab.errors import PlanError, SetupError
from lab.plan.mistakes import Mistake
from lab.plan.plan import Plan
from lab.plan.topology import property_text, topology_of
from lab.systems.rocketmq.dledger import elects, member_settings
from lab.systems.rocketmq.setting_values import name_server_settings, settings_of
from nodes.config import ConfigError, load_broker, load_namesrv, write_properties
lazy from lab.systems.rocketmq.plan_checks.releases import check_rocketmq

# Set by the lab for each node: its addresses, its name, its name servers and its folders.
BROKER_OWN: Final = (
    "brokerClusterName", "brokerName", "brokerId", "brokerIP1", "listenPort", "haListenPort", "namesrvAddr",
    "enableDLegerCommitLog", "dLegerGroup", "dLegerPeers", "dLegerSelfId", "storePathRootDir", "storePathCommitLog",
    "storePathDLedgerCommitLog", "rocketmqHome", "flaws",
)  # fmt: skip
TABLES: Final = ("broker", "master", "slave", "namesrv")
MISTAKES_MAX: Final = 20
NAMESRV_OWN: Final = ("listenPort", "bindAddress", "rocketmqHome", "flaws")


def check_settings(plan: Plan) -> list[str]:
    """Return the properties that RocketMQ has and that have no effect here. Raises PlanError, with the node's own
    message, for settings that a node would refuse."""
    _refuse_own(plan)
    if plan.cluster.system == "rocketmq":
        return check_rocketmq(plan)
    _refuse_keys(plan)
    without_effect: list[str] = []
    with tempfile.TemporaryDirectory(prefix="brokerlab-plan-") as folder:
        if elects(plan):
            group = topology_of(plan).groups[0]
            dledger_settings = member_settings(
                group, group.nodes[0], lambda node: f"10.0.0.{group.nodes.index(node) + 1}"
            )
            without_effect += _load(
                Path(folder, "broker.conf"), settings_of(plan, master=True) | dledger_settings, _broker
            )
        else:
            for table, master, role in (("master", True, "ASYNC_MASTER"), ("slave", False, "SLAVE")):
                settings = {"brokerRole": role, **settings_of(plan, master=master)}
                settings["brokerId"] = "0" if master else "1"
                without_effect += _load(Path(folder, f"{table}.conf"), settings, _broker)
        namesrv_settings = name_server_settings(plan)
        without_effect += _load(Path(folder, "namesrv.conf"), namesrv_settings, _namesrv)
    return sorted(set(without_effect))


def setting_mistakes(plan: Plan) -> tuple[list[Mistake], list[str]]:
    """Return all mistakes that `check_settings` finds, and the properties without effect.

    The property that causes an error is removed, and the others are checked again. Raises SetupError if the plan's
    release is missing, and no mistake shows without it.
    """
    mistakes: list[Mistake] = []
    for _ in range(MISTAKES_MAX):
        try:
            return mistakes, check_settings(plan)
        except PlanError as error:
            refusal = str(error)
        except SetupError:
            if not mistakes:
                raise
            break
        slots = ((table, key) for table in TABLES for key in getattr(plan, table))
        place = next((slot for slot in slots if _refusal(_without(plan, slot[1])) != refusal), None)
        if place is None:
            mistakes.append(Mistake(refusal))
            break
        mistakes.append(Mistake(refusal, place))
        plan = _without(plan, place[1])
    return mistakes, []


def _refusal(plan: Plan) -> str | None:
    try:
        check_settings(plan)
    except (PlanError, SetupError) as error:
        return str(error)
    return None


def _without(plan: Plan, removed: str) -> Plan:
    kept = {table: {key: value for key, value in getattr(plan, table).items() if key != removed} for table in TABLES}
    return msgspec.structs.replace(plan, **kept)


def _refuse_own(plan: Plan) -> None:
    """Raise PlanError for properties that the lab sets itself, instead of silently overruling them."""
    for table, settings, lab_keys in (
        ("broker", plan.broker, BROKER_OWN),
        ("master", plan.master, BROKER_OWN),
        ("slave", plan.slave, (*BROKER_OWN, "brokerRole")),
        ("namesrv", plan.namesrv, NAMESRV_OWN),
    ):
        for key in settings:
            if key.replace("DLedger", "DLeger").replace("dLedger", "dLeger") in lab_keys or key in lab_keys:
                raise PlanError(f"{key} in [{table}]: the lab gives each node its own; leave it out")


def _refuse_keys(plan: Plan) -> None:
    """Raise PlanError for access control: the lab's own clients would be refused, and a run would show nothing else."""
    for table, settings in (("broker", plan.broker), ("master", plan.master), ("slave", plan.slave)):
        if property_text(settings.get("aclEnable", "false")).lower() != "false":
            raise PlanError(f"aclEnable in [{table}]: the lab's clients have no access keys; leave it out")


def _load(path: Path, settings: Mapping[str, str], load: Callable[[Path], list[str]]) -> list[str]:
    path.write_text(write_properties(settings), encoding="utf-8")
    try:
        return load(path)
    except ConfigError as error:
        problem = error.problems[0]  # `setting_mistakes` finds the others in further calls
        if problem.startswith(str(path)):
            problem = problem[len(str(path)) :].lstrip(":0123456789 ")
        raise PlanError(problem) from None


def _broker(path: Path) -> list[str]:
    return load_broker(path).without_effect


def _namesrv(path: Path) -> list[str]:
    return load_namesrv(path).without_effect
