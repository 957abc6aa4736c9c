"""Runs a user's producers and consumers for `lab try` and Python tests, reads their output, and records what they did.

These "programs" print a "key", such as an order number, for each message that was acknowledged or processed
("handled"). `checkers.programs` judges the recording.
"""
