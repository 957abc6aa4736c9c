"""The Protocols of `nemesis.world` through which faults act on a cluster and observe it, and their values."""
