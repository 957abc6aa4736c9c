"""Deterministic simulation: runs brokerlab's own broker cluster and its clients in one process, in virtual time.

A run is a function of the plan and its seed. Nodes, clients, faults and checks are the code of real runs. This package
replaces what they stand on (see `lab.infrastructure`): event loops, TCP, disks and clocks.
"""

import nodes  # noqa: F401 - from here on, compiled modules are found, also those of this package
