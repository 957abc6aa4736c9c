"""The interfaces (Protocols) through which faults act on a cluster and observe it. `nemesis.world` bundles them."""
