"""Runs the checks that a run needs, applies the exemptions that concern all of them, and makes the verdict."""
