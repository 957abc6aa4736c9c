"""README's first experiment in Python. The argument is the master's role: ASYNC_MASTER or SYNC_MASTER."""

import sys

import brokerlab

with brokerlab.cluster("cut-destroy-promote", settings={"brokerRole": sys.argv[1]}) as cluster:
    with cluster.load() as load:
        with cluster.fault("partition:replication"):
            load.wait(seconds=3)
            cluster.fault("destroy:master")
        cluster.fault("promote:slave")
    verdict = cluster.judge()
print(verdict.valid.word, *verdict.told, cluster.report, sep="\n")
sys.exit(verdict.exit_code)
