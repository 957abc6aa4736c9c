"""Runs the services of a user's Docker Compose file as the cluster under test.

The *survey* starts the services once, without load or faults, to learn which of them are brokers. A *compose driver*
recognizes and queries one broker product in them. `x-brokerlab` is the extension key with which a user gives hints.
"""
