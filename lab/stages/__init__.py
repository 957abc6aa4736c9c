"""The stages of one test run: validate the plan, start the cluster, apply load and faults, read back, and judge.

`new_run` prepares a run, and `planned_run` carries it out. In their order the stages are `checking`, `starting`,
`loading` with `faults`, `draining` (the final read) and `judging_phase`. They share `tested_cluster`, `operations`,
`observing`, `journaling`, `extensions` and `waits`. `results` reads stored runs.

A "group" is a set of replicas with one leader. A "gate" is the least activity that a valid run needs, such as 100
acknowledged sends. A "journal" is the event log of one process; the journals are merged into the history.
"""
