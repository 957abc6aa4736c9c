"""Types for what is stated before a run and what the checks rely on, such as a broker's guarantees and a user's limits.

A *system* is the broker under test, and its *claims* are the guarantees that it gives with the run's settings. A *plan*
is the file with the cluster, load and faults of a run, and a *workload* is what the clients do.
"""
