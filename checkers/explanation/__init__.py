"""Explains a verdict in sentences: how messages were lost, which setting would have kept them, and why a run is
unknown. Nothing here can change the verdict.

`explain_verdict` puts the sentences together, from `losses`, `defects`, `warnings` and the modules beside it.
"""
