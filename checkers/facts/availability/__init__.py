"""When service was asked for, when it was given, and the outages in between. `checkers.facts.serving` says when it was
owed, and docs/reference/verdict-rules.md states the rules.

| module | says |
|---|---|
| `timeline` | when one queue, one group or the whole cluster was asked for service, and when it gave it |
| `sends`, `deliveries` | which operations of a history make up those timelines |
| `outages` | when a timeline was asked and gave nothing |
| `attribution` | after which injection or healing an outage began |
| `backlogs` | whether consumers were only busy |
| `affected_groups` | which groups an outage hit |
| `run_availability` | all timelines and outages of a run |
"""
