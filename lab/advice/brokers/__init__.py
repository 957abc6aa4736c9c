"""The broker-specific parts of `lab audit` and `lab assess`: how each one's configuration is read, checked and edited.

A folder's `advisor` names its other modules. A *reader* parses a user's files into the test plan of a similar cluster.

Before a reader replaces ids and passwords, it compares them across the nodes. Mistakes that the lab can build become
the plan's `cluster.node_values`: numbers that are equal where the user's values are, so that no secret reaches a plan.
"""
