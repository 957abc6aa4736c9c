"""Runs a test plan: starts a broker cluster, applies load and faults, records a history, and has it checked.

Begin to read at `run.py`, where every run begins. Each line imports only from those below it:

* `cli`: the commands
* `advice`: `lab audit`, `lab assess` and their patches; no run needs it
* `apps`: tests of users' applications, and clusters that run in the background; `batch`: many runs
* `run.py`: one run
* `stages`: checking a plan, start, load, faults, final read, verdict, and stored results
* `systems`: a driver for each broker, which starts it, as `systems/kafka/servers.py` does for Kafka;
  `simulation`: hosts and nodes in virtual time
* `load`: the lab's own clients; `monitor`: watches a RocketMQ cluster
* `plan`: reads plans; `hosts`: namespaces, processes and disks; `recording`: event logs and a run's folder

The faults themselves are in the package `nemesis`, and the checks in `checkers`.
"""
