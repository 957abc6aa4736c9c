"""The state of a cluster at an instant: the condition and the roles of each node, and the links that are cut.

`from_history.cluster_history` computes it for a whole run. The report and the terminal show the types of `state`.
"""
