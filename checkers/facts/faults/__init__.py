"""Reads from a history what each injected fault and each operator's action did to the cluster, and when.

A *step* is one entry in the test plan's list: a fault, or an action such as a command or a rolling restart. A fault is
*proven* if the lab has observed its effect, and *healed* when the lab has undone it.
"""
