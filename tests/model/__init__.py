"""A model broker that records what became of each message, and the comparison of the lab's answer with that record.

| module | job |
|---|---|
| `scenario` | draws a shape, behaviour, faults and defects from a seed, and writes the plan |
| `partition`, `group`, `broker` | the model: replicated logs, the consumer group, and the cluster that faults hit |
| `record` | what happened to each message, when and why; the model and its record import nothing from `checkers` |
| `system` | the model behind the contract of system files |
| `transactions`, `transaction_*` | what seeds with transactions add to the model, its file and the comparison |
| `kinds_system`, `rejecting_system` | the model with delayed, ordered or rejected messages, for single tests |
| `operations` | commands, changes of the topic, and the last step of an upgrade |
| `infrastructure`, `virtual_run` | the lab's own load, faults and drain against the model, in virtual time |
| `answer`, `truth` | what the lab says about such a run, and what the record allows it to say |
| `comparison`, `downtime`, `courses`, `takeovers` | the statements of that answer which the record contradicts |
| `assessment`, `assessment_truth` | `lab assess` for the model, and its wrong rows, advice and summary |
| `application`, `virtual_try`, `application_truth` | a user's programs, `lab try` with them, and its wrong statements |
| `baselines`, `additions`, `step_kinds` | a run, and the steps and limits that a seed adds to it |
| `exemptions` | the property that such an addition neither hides harm nor fails a sound run |
| `logs` | retries and lagging readers, and the wrong statements of the line about linearizability |
| `timing` | delays, slow tails, timeouts and stalls, and the wrong figures of a comparison |
| `machine` | a pause of the machine or a stall of its disk, and the wrong verdicts and schedules after it |
| `trial`, `commands`, `__main__` | one seed from its scenario to its wrong statements, and the command for many |

A new behaviour or defect is a field of `Scenario`, a few lines of the model that write its effect into the `Record`,
and a function in `comparison.COMPARISONS`. Draw it from a `random_stream` of its own, so that old seeds stay the same.
"""
