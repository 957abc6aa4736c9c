"""Systems that a Python file describes: what such a file implements (`api`), and its adapter to the contract."""
