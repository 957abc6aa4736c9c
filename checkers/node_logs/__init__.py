"""What the nodes of a run have logged, whatever their system.

`kinds` tells lines apart, `reading` gives them the times of the history, `traces` describes a loss together with these
lines, and `unusual` chooses those that a verdict quotes, because sound runs lack them.
"""
