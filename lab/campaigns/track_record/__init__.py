"""`make track-record`: runs the plan of every known defect until it shows, and then its control.

* `defects`: the known defects of all systems; `prepared_runs`: the plan for the arguments of `lab run`
* `endings`: whether a run has shown a defect; `results`: what all runs say of a defect; `agenda`: which run is due
"""
