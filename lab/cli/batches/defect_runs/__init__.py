"""Tries to reproduce the known bugs of brokers, for `lab defects` and `make track-record`.

* `defects`: the known defects of all systems; `builds`: the server to test; `prepared_runs`: the plan of a run
* `endings`: whether a run has shown a defect; `results`: what all runs say of a defect; `agenda`: which run is due
* `build_check`: carries out `lab defects`; `expected_absence`: whether each defect fails the build
"""
