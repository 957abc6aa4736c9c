"""Hosts, network, disks and node processes on this machine; the implementation of `lab.infrastructure`.

* `networking`: hosts, partitions, degraded links, and the probes that prove them
* `processes`: the nodes' processes; `containers`: nodes that run as containers
* `storage`: disks, power cuts and flipped bits; `failing`: disks that fail on command
* `file_calls`: holds a node at a file operation
* `clocks`: wall clocks that can be wrong
* `manifest`: records what a lab has created; `cleanup_process`: removes it, even after the lab was killed
* `privileges`: what this user may do on this machine
* `kernel`: namespaces, cgroups and mounts

A host is an unnamed network namespace, connected through a switch namespace. A killed lab therefore leaves no network
behind, and several labs can run at once. The hosts of a background cluster also have a PID and a mount namespace.
"""
