"""Finds the applications in a user's folder, and how their libraries and code use a broker, for `lab audit`.

Nothing is executed.

* `modules`: sorts build files and source code into applications; `deployed` and `source_files`: which code counts
* `uses`: the libraries of an application, with their defaults and with the signs of other values
* `own_clients`: the clients that such a sign does not reach; `unjudged`: those of libraries that the lab does not know
* `calls`: the unsafe calls, which need the extra ``source``
* `deciding_lines`: the lines that a baseline compares, in any language
* `finder`: all of this for one source, and the clusters to which it belongs
* `clients`: gives the reading of a cluster these clients; `stand_in`: a cluster for applications without one
"""
