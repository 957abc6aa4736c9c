"""Injects the faults of `lab try`, into the brokers and into the user's own producers and consumers.

To crash a consumer in the middle of a message, the lab "holds" it: it blocks one of its writes, such as that to its
database. That write is the consumer's "work", and a crash or an orderly shutdown is a "stop".
"""
