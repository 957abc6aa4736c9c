"""The message brokers that the lab can test: how each is downloaded, configured, started, observed and put under load.

Each broker has a folder of its own. The `registry` finds them; the lab uses all of them through `driver` before a
cluster exists, and through `interface.contract` while it runs.

* A *plan* is the TOML file with the cluster, the load and the faults of a test run.
* A *system file* is a Python file that tells the lab how to start and use a broker, like Jepsen's DB and client.
* A *promise*, or the *claims*, are the guarantees that a broker gives with the settings in force.
* A *mode* is one topology of a broker, such as Kafka with ZooKeeper.

`kafka`, `nats`, `rabbitmq` and `valkey` each have a `system.py`, whose method `program` returns the command of a node;
that which starts Kafka is built in `kafka.servers`. `lab.hosts.processes.supervisor` runs such a command.
`system_files` adapts such system files to the contract, also those of users. Only a driver acts on the name of a mode,
and only this package and `lab.plan` may ask which kind of system a plan names.
"""

from lab.systems.registry import driver_of as driver_of
lazy from lab.plan.plan import Plan
lazy from lab.plan.schedules.tolerated_faults import Envelope, envelope_for, with_operations


def envelope_of(plan: Plan) -> Envelope:
    """Return the faults and operations that the system of a checked plan promises to survive with its settings."""
    claims = driver_of(plan).claims(plan)
    return with_operations(envelope_for(claims), plan, claims)
