"""Each planted flaw beside each step that should excuse nothing: a flaw that is caught alone never becomes valid.

`simulated_flaws` and `model_flaws` have the rows, `steps` the columns, and `cells` the rule. `make flaw-matrix` runs
all cells, and the tests a sample.
"""
