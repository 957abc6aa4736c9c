"""The lab: from a plan to a run, its recording and its verdict.

The packages of the lab, each of which imports only from those below it:

* `reference`: generates the tables of docs/reference from the code
* `campaigns`: programs for long batches: soak tests, planted flaws, comparisons of systems
* `commands`: the command line interface
* `assessment`: tries the same events on a user's cluster, and the advice that follows from them
* `audit`: judges the configuration of a production cluster
* `batch`: many runs, each in a process of its own, with one file of results from which an interrupted batch goes on
* `background`: a cluster that a background process keeps running, for commands, users' programs and tests
* `run`: one run, from its plan to its verdict; `run.testcluster` assembles the cluster under test
* `stored`: finished runs and their outcomes
* `plan_checks`: whether a plan can be carried out
* `simulation`: hosts, network, disks and nodes in virtual time
* `systems`: the systems under test and their contract; `workers`: the processes that the clients run in
* `workloads`: what clients do
* `generator`: the seeded schedules of operations and faults; `monitoring`: watches a running cluster
* `plans`: the plan format, topologies and durations
* `recording`: events, journals and the run's folder
* `cluster`: hosts, network links, disks and node processes of this machine
* `version`: the version number and the commit
* `infrastructure`: the interface of what a run stands on, of which `cluster` is the implementation
* `container_spec`: describes a node that runs in a container
"""

from checkers.module_aliases import serve_benches, serve_moved, serve_paths

serve_moved(
    __name__,
    {
        "reference": "plans.reference=__main__ monitoring.reference=__main__",
        "campaigns": "soak flawtable leaks compared",
        "commands": "cli byhand=background_cluster checking=check_model options doctor scenarios",
        "run": "topics=startup runner stage=testcluster schedule=fault_scheduler watch=status_polling "
        "record=lab_journal drain survivors=drain_target ready=readiness "
        "groups=consumer_group_state members dump insync=in_sync_guarantee crew=client_workers meta=meta_event judging",
        "workloads": "workloads.member=consumer_group_member "
        "workloads.pushing=push_consumer workloads.pace=load_clock workloads.log=log_workload",
        "cluster": "cluster.keeper=parent_thread cluster.guardian=cleanup_process cluster.asking=port_probe "
        "cluster.probes=reachability",
        "workers": "workers.java.actor=java.client_process workers.java.line=java.connection "
        "workers.java.pushing=java.push_consumer",
        "plan_checks": "validate=checked_plan systems.settings=properties",
        "systems": "elections systems.rocketmq.election_log=rocketmq.dledger_groups "
        "systems.rocketmq.switch_log=rocketmq.controller_mode systems.rocketmq.keys=rocketmq.property_keys "
        "systems.rocketmq.groups=rocketmq.dledger_groups systems.rocketmq.controlled=rocketmq.controller_mode "
        "systems.rocketmq.programs=rocketmq.jvm_programs systems.rocketmq.ledger_files=rocketmq.dledger_files "
        "systems.rocketmq.sources=rocketmq.java_compilation",
        "plans": "plan planfile topology duration",
        "recording": "event journal merge rundir randomness",
    },
)
serve_paths(
    {
        f"lab.{old}.{name.partition('=')[0]}": f"lab.{new}.{name.rpartition('=')[2]}"
        for old, new, names in (
            ("systems", "systems.rocketmq", "python=own_nodes system=calls dledger elections log_entries proxies"),
            ("run", "systems.rocketmq", "dump consumer_group_state in_sync_guarantee grpc_meta"),
            ("generator", "systems.rocketmq", "variations"),
            ("generator", "batch", "smaller_plans"),
            ("run", "run", "described_run=system_copy"),
            ("run", "commands", "contract_trial=system_trial"),
            ("systems.rocketmq", "systems.rocketmq.apache", "controller_mode controller_port dledger_files system"),
            ("systems.rocketmq", "systems.rocketmq.apache", "dledger_groups java_compilation jvm_programs release"),
            ("systems.rocketmq", "systems.rocketmq.apache", "mapped_files property_keys raft_port store_files"),
            ("workloads", "systems.rocketmq.clients", "actor classify library consumer_group_member consuming"),
            ("workloads", "systems.rocketmq.clients", "push_consumer"),
            ("workers", "systems.rocketmq.clients", "java grpc"),
            ("workloads", "systems.files", "described_client=clients"),
            ("systems", "systems", "described=files shipped=starter"),
            ("systems.described", "systems.files", "contract=api"),
            ("systems.shipped", "systems", "kafka_kraft=kafka.system nats_jetstream=nats.system"),
            ("systems.shipped", "systems", "valkey_sentinel=valkey.system starter=starter.system"),
            ("background", "background", "described_topics=stored_topics"),
            ("plan_checks", "systems.files", "described_systems=plan_checks system_files=plan_checks"),
            ("plan_checks", "systems.compose", "compose_files=plan_checks"),
            ("plan_checks", "systems.rocketmq.plan_checks", "grpc_load properties proxies releases"),
            ("audit", "systems.rocketmq.deployment", "application_files broker_file brokers cluster compose_files"),
            ("audit", "systems.rocketmq.deployment", "configuration_files containers embedded_files kubernetes_files"),
            ("audit", "systems.rocketmq.deployment", "source_files started_brokers unread_files yaml_documents"),
        )
        for name in names.split()
    }
)
serve_benches(
    {
        f"{package}.{name}": place
        for package in ("lab", "lab.campaigns")
        for name, place in {
            "bench": "benches",
            "bench.__main__": "benches.nodes",
            "bench.apache": "benches.rocketmq",
            "bench.compared": "benches.rocketmq",
            "bench.compared_rto": "benches.rocketmq",
            "bench.machine": "lab.campaigns.machine",
            "bench.rig": "benches.bench_cluster",
            "bench.sides": "benches.systems",
            "checker_bench": "benches",
            "checker_bench.generate": "benches.generated_histories",
            "checker_bench.__main__": "benches.engine",
            "checker_bench.own_model": "benches.engine",
            "watched": "benches.monitor",
            "matrix": "tests.partition_matrix",
        }.items()
    }
)
