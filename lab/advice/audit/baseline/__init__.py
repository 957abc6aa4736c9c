"""`lab audit --baseline`: tells whether a change to a user's configuration files has weakened a cluster's guarantees.

The *baseline* is the earlier version of the files, such as a git revision.

* `sources`: finds the baseline's clusters, and pairs them with the present ones
* `revisions`: reads a baseline from git; `moves`: finds its files if they have been moved
* `clusters`: compares two versions of a cluster; `topics`: of its topics and clients
* `regressions`: finds the lines by which one topic guarantees less; `node_values`: those of single nodes
* `code`: compares programs and build files
* `guesses`: gives both versions the same guess for what neither states
* `pairing`: decides which topics, clients and clusters of two versions are the same
* `rules`: the findings; `result`: the answer; `report`: its text
"""
