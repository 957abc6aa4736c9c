"""Checks of replication: do the replicas of a group agree on their leader and on their log?"""
