"""Did the run test what it says? Its history, the proofs of its faults, its processes and its invariants."""
