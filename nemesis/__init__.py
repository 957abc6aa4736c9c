"""Faults: how to inject them, how to heal them and how to prove both. When they happen is the lab's decision.

Begin to read at `fault` and `kind`. The faults are grouped by what they break: `network`, `processes`, `resources`,
`restarts`, `topology` and `clients`; `command_step` and `user_fault` run those of users.
They share `parsing`, `timing` and `injectors`.
"""
