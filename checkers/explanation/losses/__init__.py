"""Explains how acknowledged messages were lost, and which setting would have kept them.

`loss_explanations` tries the known causes in order. Most other modules have a function for each cause, which returns
sentences if the history proves that cause, and else None. The *holder* is the node that acknowledged the lost messages,
and the *successor* is the leader after it.
"""
