"""The protocol by which commands such as `lab inject`, and tests, talk to a cluster's background process.

Requests and responses are JSON lines over a Unix socket, the "control socket".
"""
