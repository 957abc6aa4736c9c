"""`lab run --vary`: one plan with several settings, each with the same seeds. `lab compare`: two stored runs."""
