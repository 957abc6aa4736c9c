"""Kafka's own Java client as the producer and the consumers of the load, for ``load.client = "java"``.

Its defaults and its commits differ from librdkafka's, so the settings of a Java application only mean here what they
mean there. The lab's own readers keep librdkafka.
"""
