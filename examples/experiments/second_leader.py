"""Kills a leader, and then the node that has taken over. The argument names the system, such as nats or kafka."""

import sys

import brokerlab

CLUSTERS = {
    "python": {},
    "nats": {},
    "kafka": {},
    "rabbitmq": {},
    "rocketmq": {"version": "5.5.1", "mode": "controller"},
    "valkey": {"roles": {"sentinel": 3}},
}

with brokerlab.cluster(system=sys.argv[1], **CLUSTERS[sys.argv[1]]) as cluster:
    with cluster.load(rate=100) as load:
        for _ in range(2):
            with cluster.fault("kill:leader") as fault:
                load.wait(acknowledged=50, timeout=120)
                print(f"{cluster.node('leader')} has taken over from {fault.node}")
            load.wait_for_recovery()
    verdict = cluster.judge()
print(verdict.valid.word, *verdict.told, cluster.report, sep="\n")
sys.exit(verdict.exit_code)
