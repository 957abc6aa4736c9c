"""The faults that a search may draw on each shipped system.

A column is a kind of fault. `any` hits any nodes, `one` the same node in a whole run, `fol` one that does not lead, and
`-` none. With `*` the fault begins only while all replicas have caught up, and no other node is hit meanwhile.
"""

import pytest

from lab.plan.planfile import build_plan
from lab.plan.schedules.tolerated_faults import Reach, envelope_for
from lab.systems.registry import ENTRIES, driver_of
from lab.systems.system_files import programs

TABLE = """
system                 settings    pause  partition  line  kill  power  corrupt  disk  destroy  transfer
kafka                  defaults    any    any        any   any   one*   one*     one*  one*     any
kafka                  weakest     fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
kafka                  acks=1      fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
kafka                  safest      any    any        any   any   any    one*     one   one*     any
kafka                  1-of-3      any    any        any   any   -      -        -     -        -
nats                   defaults    any    any        any   any   one*   one      one*  one*     any
nats                   weakest     any    any        any   one*  one*   one      one*  one*     any
nats                   safest      any    any        any   any   any    one      one   one*     any
nats                   1-of-3      any    any        any   any   -      -        -     -        -
nats                   3-of-5      any    any        any   any   one*   one      one*  one*     any
valkey                 defaults    fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
valkey                 weakest     fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
valkey                 safest      fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
valkey                 1-everysec  any    any        any   -     -      -        -     -        -
valkey                 1-always    any    any        any   any   any    -        any   -        -
rabbitmq               defaults    any    any        any   any   any    one      one   -        any
rabbitmq               weakest     any    any        any   -     -      -        -     -        -
rabbitmq               safest      any    any        any   any   any    one      one   -        any
rabbitmq               1-of-3      any    any        any   any   any    -        any   -        -
rabbitmq               1-of-3-v2   any    any        any   any   -      -        -     -        -
rabbitmq               1-in-4.2    any    any        any   any   -      -        -     -        -
python/master-slave    defaults    any    any        any   any   fol*   fol      fol*  fol*     -
python/master-slave    weakest     any    any        any   fol*  fol*   fol      fol*  fol*     -
python/master-slave    safest      any    any        any   any   any    fol      fol*  fol*     -
python/master-slave    1-of-3      any    any        any   any   -      -        -     -        -
python/dledger         defaults    any    any        any   any   any    one      one   one*     any
python/dledger         weakest     fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
python/dledger         safest      any    any        any   any   any    one      one   one*     any
python/dledger         1-of-3      any    any        any   any   any    -        any   -        -
rocketmq/master-slave  defaults    any    any        any   any   fol*   fol      fol*  fol*     -
rocketmq/master-slave  weakest     any    any        any   fol*  fol*   fol      fol*  fol*     -
rocketmq/master-slave  safest      any    any        any   any   any    fol      fol*  fol*     -
rocketmq/master-slave  1-of-3      any    any        any   any   -      -        -     -        -
rocketmq/dledger       defaults    any    any        any   any   one*   one      one*  one*     any
rocketmq/dledger       weakest     fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
rocketmq/dledger       safest      any    any        any   any   one*   one      one*  one*     any
rocketmq/dledger       1-of-3      any    any        any   any   -      -        -     -        -
rocketmq/controller    defaults    fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
rocketmq/controller    weakest     fol*   fol*       fol*  fol*  fol*   fol*     fol*  fol*     -
rocketmq/controller    safest      any    any        any   any   one*   one*     one*  one*     any
rocketmq/controller    min-1       any    any        any   any   one*   one*     one*  one*     any
rocketmq/controller    1-of-3      any    any        any   any   -      -        -     -        -
"""
SAFE_KAFKA = {"min.insync.replicas": 2, "log.flush.interval.messages": 1}
CLASSIC = {"x-queue-type": "classic"}
SYNC_MASTER = {"brokerRole": "SYNC_MASTER", "flushDiskType": "SYNC_FLUSH", "inSyncReplicas": 2}
ALL_IN_SYNC = {"allAckInSyncStateSet": True, "minInSyncReplicas": 2, "flushDiskType": "SYNC_FLUSH"}
UNWAITED = {"load": {"wait_store_msg_ok": False}}
THREE_GROUPS_OF_ONE = {"cluster": {"groups": 3, "replicas": 1}}
ROCKETMQ = {
    "master-slave": {"weakest": {"broker": {"transientStorePoolEnable": True}}, "safest": {"broker": SYNC_MASTER}},
    "dledger": {"weakest": UNWAITED, "safest": {"broker": {"flushDiskType": "SYNC_FLUSH"}}},
    "controller": {
        "weakest": {**UNWAITED, "namesrv": {"enableElectUncleanMaster": True}},
        "safest": {"broker": ALL_IN_SYNC},
        "min-1": {"broker": {"allAckInSyncStateSet": True}},
    },
}
SETTINGS = {
    "kafka": {
        "weakest": {"broker": {"acks": 1, "unclean.leader.election.enable": True}},
        "acks=1": {"broker": {"acks": 1}},
        "safest": {"broker": SAFE_KAFKA},
        "1-of-3": {"broker": {"default.replication.factor": 1}},
    },
    "nats": {
        "weakest": {"topic": {"storage": "memory"}},
        "safest": {"broker": {"sync_interval": "always"}},
        "1-of-3": {"topic": {"num_replicas": 1}},
        "3-of-5": {"cluster": {"replicas": 5}, "topic": {"num_replicas": 3}},
    },
    "valkey": {
        "weakest": {"broker": {"appendonly": "no"}},
        "safest": {"broker": {"appendonly": "yes", "appendfsync": "always", "wait": 2}},
        "1-everysec": {"cluster": {"replicas": 1}, "broker": {"appendonly": "yes", "appendfsync": "everysec"}},
        "1-always": {"cluster": {"replicas": 1}, "broker": {"appendonly": "yes", "appendfsync": "always"}},
    },
    "rabbitmq": {
        "weakest": {"topic": CLASSIC, "client": {"confirms": False, "delivery_mode": 1}},
        "safest": {"broker": {"cluster_partition_handling": "pause_minority"}},
        "1-of-3": {"cluster": {"version": "3.10.8"}, "topic": CLASSIC},
        "1-of-3-v2": {
            "cluster": {"version": "3.10.8"},
            "topic": CLASSIC,
            "broker": {"classic_queue.default_version": 2},
        },
        "1-in-4.2": {"cluster": {"replicas": 1, "version": "4.2.5"}, "topic": CLASSIC},
    },
    **{
        f"{system}/{mode}": tables | {"1-of-3": THREE_GROUPS_OF_ONE}
        for system in ("python", "rocketmq")
        for mode, tables in ROCKETMQ.items()
        if (system, mode) != ("python", "controller")
    },
}
HEAD, *ROWS = (line.split() for line in TABLE.strip().splitlines())
WORDS = {Reach.ANY: "any", Reach.ONE: "one", Reach.FOLLOWER: "fol", None: "-"}


def drawn(name, settings):
    system, _, mode = name.partition("/")
    tables = {} if settings == "defaults" else SETTINGS[name][settings]
    cluster = {"system": system, **({"mode": mode} if mode else {}), **tables.get("cluster", {})}
    plan = build_plan({**tables, "cluster": cluster}, "test")
    envelope = envelope_for(driver_of(plan).claims(plan))
    return [WORDS[envelope.reach.get(kind)] + "*" * (kind in envelope.alone) for kind in HEAD[2:]]


@pytest.fixture(autouse=True)
def _without_servers(monkeypatch):
    """What a file cannot do is found by writing a node's configuration, which needs its server."""
    monkeypatch.setattr(
        programs, "refused_faults", lambda file, plan: {} if file.has("hand_over") else {"transfer": "no method"}
    )


@pytest.mark.slow
@pytest.mark.parametrize("row", ROWS, ids=lambda row: "-".join(row[:2]))
def test_a_search_draws_what_the_system_promises_to_survive(row):
    assert drawn(*row[:2]) == row[2:]


def test_the_table_has_every_shipped_system_with_all_its_settings():
    assert {name.partition("/")[0] for name in SETTINGS} == set(ENTRIES)
    listed = [(name, settings) for name in SETTINGS for settings in ("defaults", *SETTINGS[name])]
    assert [tuple(row[:2]) for row in ROWS] == listed
