"""Types for the results of single checks and for the verdict of a run, and their forms in verdict.json."""
