"""The failure scenarios ("events"), such as a killed leader, that `lab audit` predicts and `lab assess` runs.

Each is one *row* in the table of an assessment. The *claims* are the guarantees that a broker gives with a topic's
settings.

`catalogue` defines each event as one value, from the faults of `lab.apps.fault_steps`, `promises` and `evidence`.
`forecasts` and `claimed_advice` derive what follows from the claims of a `user_topic`.
"""
