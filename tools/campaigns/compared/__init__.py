"""`make compared`: runs the same faults on brokerlab's own broker and on Apache RocketMQ, and writes runs/compared.md.

A "cell" is one combination of server, replication mode, fault and client library.
"""
