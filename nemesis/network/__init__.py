"""Faults of the network: partitions, degraded links, blocked ports, held connections and unplugged interfaces."""
