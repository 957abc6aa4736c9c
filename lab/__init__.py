"""The lab: from a plan to a run, its recording and its verdict. Begin to read at `run.py`, where every run begins.

Each line imports only from those below it:

* `cli`: the commands
* `advice`: the audit, the assessment and patches; no run needs it
* `apps`: tests of users' applications, and background clusters; `batch`: many runs
* `run.py`: one run
* `stages`: checking a plan, start, load, faults, drain, judging, and stored results
* `systems`: a driver for each broker, which starts it, as `systems/kafka/servers.py` does for Kafka;
  `simulation`: hosts and nodes in virtual time
* `load`: the lab's own clients; `monitor`: watches a RocketMQ cluster
* `plan`: reads plans; `hosts`: namespaces, processes and disks; `recording`: journals and a run's folder

The faults themselves are in the package `nemesis`, and the checks in `checkers`.
"""
