"""Derives from a run's history, once, what several checks need: its faults, its leaders, its queues and its losses.

`facts` gathers all of it into one `Facts` object, and `fates` decides what became of each message. The *drain* is the
last phase of a run: the lab heals all faults and reads every queue to its end. Only this *final read*, or a *dump* (a
listing of one replica's log), proves a loss. A *group* is a set of replicas with one leader.

The packages have the `faults`, the `leaders`, the contents of the `queues`, the `causes` of missing messages, the
`service` that clients got, when a group was able to give it (`serving`), and the trouble of the `machine`.
"""
