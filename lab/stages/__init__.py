"""The stages through which `lab.run` takes a plan. `new_run` prepares a run, and `planned_run` carries it out.

In their order they are `checking`, `starting`, `loading` with `faults`, `draining` and `judging_phase`. They share
`tested_cluster`, `operations`, `observing`, `journaling`, `extensions` and `waits`. `results` reads stored runs.
"""
