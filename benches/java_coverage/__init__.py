"""Measures with JaCoCo which code of Apache RocketMQ's store and broker the runs of the lab have executed.

`builds` adds probes to a copy of a release and collects them, and `reports` renders the result.
"""
