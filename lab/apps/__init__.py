"""Tests users' own applications against a failing cluster: `lab try`, the pytest plugin, and `lab up`.

* `background`: the process that keeps a cluster running; `control`: its requests
* `programs`: starts the applications and records their output; `program_faults`: stops them and their brokers
* `fault_steps`: the default faults

A "program" is a user's producer or consumer. It prints a "key", such as an order number, for each message that was
acknowledged to it or that it has processed ("handled"). A "trial" is one run of `lab try`.
"""
