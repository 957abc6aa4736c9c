"""Reads the servers' own log files of a run, for any broker, to quote the lines that may explain a failure.

`kinds` groups similar lines, `reading` gives them the times of the history, `traces` describes a loss together with
these lines, and `unusual` chooses those that a verdict quotes, because healthy runs lack them.
"""
