"""Runs the load-generating clients: one forked "worker" process on each client host, many logical clients in each.

The lab completes the event log of a worker that a fault has killed. Its successor comes from a fork server, which
starts before the lab has threads.
"""
