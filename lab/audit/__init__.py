"""Finds the single points of failure of a cluster as its owner runs it: hosts, disks and other things that several
nodes share.

The cluster is read from configuration files or a saved topology (`lab.systems.rocketmq.deployment`), or from running
nodes. `findings` judges its settings, `proof` lets each failure domain fail in the lab, and `rendering` writes the
report.
"""
