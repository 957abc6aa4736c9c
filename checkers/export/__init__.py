"""A run as rows, one for each message or operation: for `lab export`, `lab show ID` and users' own checks."""
