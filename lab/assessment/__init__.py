"""`lab assess`: from the files of a cluster to one table that says what it survives, and what to change."""
