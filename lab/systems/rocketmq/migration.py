"""Rewrites a RocketMQ test plan's node counts and settings for another replication mode, such as DLedger. Pure."""

from typing import Any, Final

from lab.plan.plan import CONTROLLER, CONTROLLERS, DLEDGER, DLEDGER_REPLICAS, DLEDGER_SIZES, MASTER_SLAVE
from lab.plan.promotions import without_promotions
from lab.plan.settings.assignments import assignments_in
from lab.systems.rocketmq.send_ok import MASTER_AND_ONE_SLAVE
from lab.systems.rocketmq.settings import DECLARED

OF_CONTROLLERS_SAMPLES: Final = {"allAckInSyncStateSet": "true"}
"""What Apache's sample files for that mode set, although it is not the default."""
NO_SHARED_STORE: Final = (
    "DLedger has its own format of the commit log, so plan this move with new brokers, and let consumers drain the old."
)


def brokers_after_move(mode: str, brokers: int) -> int:
    """Return the size of a group that can fail over in this mode, and that keeps its brokers if it can."""
    if mode == DLEDGER:
        return min(max(DLEDGER_REPLICAS, _odd(brokers)), max(DLEDGER_SIZES))
    return max(MASTER_AND_ONE_SLAVE, brokers)


def controllers_after_move(name_servers: int) -> int:
    """Return the number of controllers, each of which runs in a name server."""
    return max(CONTROLLERS, _odd(name_servers))


def move_tables(tables: dict[str, Any], mode: str) -> None:
    """Take out of the unchecked tables of another mode the settings that this mode lacks, and fit their numbers of
    nodes. In a mode that elects, all brokers get the settings of the masters, and no operator promotes one."""
    cluster, common, of_masters = (tables.get(name, {}) for name in ("cluster", "broker", "master"))
    if not all(isinstance(table, dict) for table in (cluster, common, of_masters)):
        return
    if mode not in (MASTER_SLAVE, DLEDGER, CONTROLLER) or cluster.get("mode", MASTER_SLAVE) == mode:
        return
    if mode != MASTER_SLAVE:
        tables.pop("slave", None)
        if tables.pop("master", None):
            tables["broker"] = common | of_masters
        tables |= {key: value for key, value in without_promotions(tables).items() if key in ("fault", "nemesis")}
    for one in assignments_in(tables):
        if one.slot and (only_in := DECLARED[one.key].modes) and mode not in only_in:
            del tables[one.slot[0]][one.slot[1]]
    if mode == DLEDGER and _is_even(cluster.get("replicas")):
        cluster["replicas"] = brokers_after_move(mode, cluster["replicas"])
    if mode == CONTROLLER and _is_even(cluster.get("namesrvs")):
        cluster["namesrvs"] = controllers_after_move(cluster["namesrvs"])


def _is_even(count: object) -> bool:
    return isinstance(count, int) and count % 2 == 0


def _odd(count: int) -> int:
    return count + 1 if _is_even(count) else count
