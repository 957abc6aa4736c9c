"""The types of what `lab audit` reports: rules, their errors and warnings ("findings"), and predicted losses.

This package knows no broker, so each broker can define rules of its own.

* `rule`: a rule as one value, with its texts, its severity and its check
* `finding`: what a rule reports; `unjudged_item`: something that concerns a cluster and was not judged
* `forecast`: what an event may do; `hazards`: how severe the limits are that a system's claims name
"""
