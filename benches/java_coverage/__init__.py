"""Measures with JaCoCo which code of Apache RocketMQ or Apache Kafka the runs of the lab have executed.

`servers` names the measured code, `builds` adds probes to a copy of a release and collects them, and `reports` renders
the result.
"""
