"""`lab monitor`: watches any RocketMQ cluster, brokerlab's own or Apache's. It only reads, and changes nothing.

One poll goes through read_only_client, polling, cluster_history, rules and alerts. Results are shown by screen and
rendering, sent by webhook, and exported by metrics and endpoint.
"""
