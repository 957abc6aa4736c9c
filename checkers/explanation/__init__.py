"""Explains a verdict in sentences: how messages were lost, which setting would have kept them, why a run is unknown.

Nothing here can change the verdict. `explain_verdict` puts the sentences together, from `losses`, `defects`, `warnings`
and the modules beside it. A *harm* is anything that made a run invalid, such as a loss or an outage, and a *remedy* is
a change of settings that would have prevented it.
"""
