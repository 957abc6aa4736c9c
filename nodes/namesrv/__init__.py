"""The name server of the built-in RocketMQ-compatible cluster: brokers register with it, clients ask it for routes."""
