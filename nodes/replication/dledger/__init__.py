"""A broker's Raft replication (DLedger mode): connects the algorithm in `nodes.replication.raft` to disk and network.

`node.GroupNode` is the entry point. The replicated log is the broker's commit log itself; positions are its byte
offsets.
"""
