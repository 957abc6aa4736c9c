"""The second phase of a run: clients send and consume, while `lab.run.faults` breaks the cluster."""
