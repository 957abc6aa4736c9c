"""Lists the workload features that the clients of a broker's Python adapter lack, each with the reason."""

from typing import Any, Final

from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.plan.workload_catalogue import ClientNeed
from lab.plan.workload_needs import NEED_BY_KEY
from lab.systems.system_files.claims import consumers_can_reject
from lab.systems.system_files.consumer_promises import is_overridden_without
from lab.systems.system_files.load_clients.connection import as_list
from lab.systems.system_files.system_file import SystemFile

FEATURE_KEYS: Final = ("send_batch", "compress", "poison_share")
MAX_POISON_MESSAGES: Final = 500
"""They all stay unacknowledged until the load ends, and servers stop delivering at some number of those."""


def unmet_needs(file: SystemFile, plan: Plan) -> dict[ClientNeed, str]:
    """Return the features of workloads that a system file's client lacks, each with the reason."""
    only_bodies = f"{file.name} sends only bodies; RocketMQ has this workload"
    unmet = dict.fromkeys((ClientNeed.DELAYS, ClientNeed.ORDERING_KEYS), only_bodies)
    unmet |= _lacking_features(file, plan)
    if not file.has_positions:
        unmet[ClientNeed.POSITIONS] = f"{file.name} has none"
    if not file.has("transactor"):
        no_transactor = f"{file.name} has no method transactor(self, nodes, name, timeout_s)"
        unmet |= dict.fromkeys((ClientNeed.TRANSACTIONS, ClientNeed.PROGRESS_IN_TRANSACTIONS), no_transactor)
    return unmet


def _lacking_features(file: SystemFile, plan: Plan) -> dict[ClientNeed, str]:
    offered = _offered_keys(file, plan)
    reason = f"the clients of {file.name} cannot do that with these settings (`lab docs experiments`)"
    lacking = {NEED_BY_KEY[key]: reason for key in FEATURE_KEYS if key not in offered}
    if ClientNeed.POISON in lacking or not consumers_can_reject(file, plan):
        lacking[ClientNeed.POISON] = reason
    elif plan.load.poison_share * plan.load.rate * plan.time_limit.s > MAX_POISON_MESSAGES:
        lacking[ClientNeed.POISON] = f"a run of {file.name} may have at most {MAX_POISON_MESSAGES} of them"
    return lacking


def _offered_keys(file: SystemFile, plan: Plan) -> list[str]:
    """Return the result of the file's load_features(). Raises PlanError if that is no list of keys."""
    system: Any = file.system
    if not file.has("load_features") or is_overridden_without(system, "client", "load_features"):
        return []
    settings = file.settings(plan)
    keys = file.call_now("load_features", lambda: as_list(system.load_features(settings)))
    if not isinstance(keys, list) or not all(key in FEATURE_KEYS for key in keys):
        raise PlanError(f"{file.place(system.load_features)}: load_features() must return some of {list(FEATURE_KEYS)}")
    return keys
