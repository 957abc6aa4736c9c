"""`lab run --vary`: one plan with several settings, each with the same seeds, and the table of their results."""
