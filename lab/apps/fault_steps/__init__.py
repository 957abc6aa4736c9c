"""Builds the faults for everyday failures, such as a killed leader, for `lab assess`, `lab try` and users' tests.

The code calls such a failure scenario an "event". `faults` derives its faults from a description of the cluster
(`target`), and `program_steps` adapts them to users' applications. They read the cluster's topology and the guarantees
that it claims, and never ask which broker it is.
"""
