"""Injects faults into a cluster, heals them, and verifies that both took effect. The package `lab` decides when.

Begin to read at `fault` and `kind`. The faults are grouped by what they break: `network`, `processes`, `resources`,
`restarts`, `topology` and `clients`; `command_step` and `user_fault` run those of users. They share `parsing`, `timing`
and `injectors`, and these terms:

* world: the interface to the cluster under test (`world`)
* injector: a tool that acts on the cluster, such as nftables
* proof: an independent observation that a fault, or its healing, took effect
* target: the nodes or hosts that a fault hits, such as ``leader``
* step: an operator's action, such as a restart, which is scheduled and recorded like a fault
* moment: an event that a fault waits for, such as an election
"""
