"""brokerlab's own RocketMQ-compatible message broker: name server, broker, proxy and client, written in Python.

It speaks RocketMQ's wire protocol, and is one of the systems that the lab tests (`python` in a plan). A "planted flaw"
is a bug that a test switches on to prove that the checks notice it. A module that is marked "Pure" does no I/O.
"""

from nodes.compiled import activate

activate()
