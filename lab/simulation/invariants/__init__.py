"""Checks the internal invariants of simulated brokers, such as Raft's safety rules, throughout a simulation.

A client sees a defect only if a later fault turns it into a loss. These checks see it at once, because they compare
what a node says, in its packets and in the positions that it holds, with the bytes on the simulated disks. They read
those bytes themselves (`disk_log`), and use nothing of the store or of the Raft core to decide what is true.
"""
