"""Checks of availability: does the cluster serve whenever it must, how long was it down, and did monitoring notice?

An *outage* is a time in which clients asked for service and got none; a *downtime* is its length. A replica group
*owes* service while the faults leave it able to serve whichever node leads it, and an outage is then a violation.
Service is only *expected* if the group was able to serve but that stronger condition is not proven. A *grace period*
after each fault allows for elections and restarts.
"""
