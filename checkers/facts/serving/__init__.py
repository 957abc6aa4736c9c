"""Works out when a replica group was able to serve, given the faults and the broker's guarantees, to judge its outages.

| module | says |
|---|---|
| `participants` | which nodes and clients a send needs |
| `fault_states`, `node_starts` | which of them were down, degraded, cut off or starting |
| `leaders`, `quorums` | who led, who could have been elected, and whether a majority could have served |
| `ability` | when the group was able to serve, or what kept it from that |
| `grace` | how long it may take to serve again |
| `obligations` | when it had to serve, whichever voter led it |
"""
