"""The parts of checks for workloads that use a register, a lock or a similar object instead of sending messages.

A *call* is one operation of such a workload, such as `write(1)`. A check imports these modules only when it meets such
a run: `judged_calls` belongs to operations-linearizable, and `call_risks` to faults-proven.
"""
